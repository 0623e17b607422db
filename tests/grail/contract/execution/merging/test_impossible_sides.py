"""Methods that compile only because the compiler skips the sides that no call takes."""

from dataclasses import dataclass
from enum import Enum, auto
from itertools import product
from random import Random

import pytest
from generators import random_records

import grail
from grail import U64, Map, Owner, PooledApp, action
from grail.contract.language.decision_diagrams import FALSE, TRUE, DecisionDiagram
from grail.contract.language.path_condition import PathCondition
from grail.zk.circuit import Circuit
from grail.zk.program import evaluate


class Size(Enum):
    SINGLE = auto()
    DOUBLE = auto()


@dataclass
class Bid:
    bidder: Owner
    amount: U64


class Auction(PooledApp):
    best: Bid | None = None
    lowest: Map[Size, U64 | None] = Map(capacity=3)

    def weight(self, size: Size):
        match size:
            case Size.SINGLE:
                return 1
            case Size.DOUBLE:
                return 2

    @action
    def bid(self, tx, size: Size, price: U64):
        amount = price * self.weight(size)
        if self.best is None or amount > self.best.amount:
            self.best = Bid(tx.sender, amount)
        if self.lowest[size] is None or price < self.lowest[size]:
            self.lowest[size] = price
        return self.best.amount, self.lowest[size] + 100


class Agent(PooledApp):
    auction: Auction

    @action
    def bid(self, tx, size: Size):
        best, _ = tx.call(self.auction.bid(Size.DOUBLE, 10))
        return best + self.auction.weight(size)


def test_an_auction_and_its_caller_run_on_a_chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        alice = net.wallet("alice")
        auction = alice.deploy(Auction())
        results = [alice.use(auction.bid(Size.SINGLE, price)).returned for price in (5, 3, 9)]
        assert results == [(5, 105), (5, 103), (9, 103)]
        assert auction.weight(Size.DOUBLE) == 2
        agent = alice.deploy(Agent(auction=auction))
        assert alice.use(agent.bid(Size.SINGLE)).returned == 21


@pytest.mark.parametrize("seed", [1, 2, 5])
def test_random_methods_keep_their_meaning(seed):
    assert random_records.judge_with_fallback(seed) in {"merged", "enums"}


def test_a_wrong_assumption_rejects_the_call():
    circuit = Circuit()
    flag = circuit.private("flag")
    path_condition = PathCondition(circuit)
    assert path_condition.resolve(flag) is None
    path_condition.assume(flag)
    assert path_condition.resolve(1 - flag) is False
    failures = [circuit.r1cs().first_failure(evaluate(circuit.program(), [n])) for n in (0, 1)]
    assert failures == [0, None]


def test_formulas_are_identical_exactly_if_their_truth_tables_are():
    diagram = DecisionDiagram()
    tables = {FALSE: (False,) * 16, TRUE: (True,) * 16}
    for column in zip(*product((False, True), repeat=4), strict=True):
        tables[diagram.add_variable()] = column
    random = Random(1)
    for _ in range(1_000):
        operands = random.choices(list(tables), k=3)
        rows = zip(*map(tables.get, operands), strict=True)
        expected = tuple(if_true if test else if_false for test, if_true, if_false in rows)
        assert tables.setdefault(diagram.select(*operands), expected) == expected
    assert len(set(tables.values())) == len(tables) > 100
