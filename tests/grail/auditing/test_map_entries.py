"""The audit calls actions with a map's stored keys, and as the users whom their entries name."""

# ruff: noqa: ARG002 -- actions and invariants have fixed parameters

from dataclasses import dataclass
from random import Random
from typing import NamedTuple

import pytest

import grail
from grail import I64, NOBODY, U64, Hash, Map, Owner, PooledApp, Set, action
from grail.auditing import map_entries
from grail.auditing.random_steps import StepGenerator
from grail.auditing.sequences import try_step
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput

ALICE, BOB, *_ = OWNERS

CALLS = 300


class Seat(NamedTuple):
    row: U64
    column: U64


@dataclass
class Deal:
    buyer: Owner
    judge: Owner | None
    price: U64


class Registry(PooledApp):
    deals: Map[U64, Deal] = Map()
    bids: Map[U64, Map[Owner, U64]] = Map()
    ranges: Set[tuple[Owner, I64, I64]] = Set()
    seats: Map[Seat, Owner] = Map()
    guests: Map[Owner, Map[Owner, Seat]] = Map()
    claims: Set[tuple[Hash, Owner]] = Set()
    balances: Map[Owner, U64] = Map()

    @action
    def fill(self, tx, number: U64, other: Owner):
        self.deals[number] = Deal(tx.sender, other, 500)
        self.bids[number][other] = 600
        self.ranges.add((tx.sender, I64(number) - 9_000, I64(number)))
        self.seats[Seat(number + 10, number + 20)] = other
        self.guests[tx.sender][other] = Seat(7, 8)
        self.claims.add((grail.hash(number), NOBODY))
        self.balances[other] = 800

    def _get_deal(self, number):
        return self.deals[number]

    @action
    def as_buyer(self, tx, number: int):
        assert self._get_deal(number).buyer == tx.sender

    @action
    def as_judge(self, tx, fee: U64, tip: U64, refund: U64, number: U64):
        assert self.deals[number].judge == tx.sender

    @action
    def nested(self, tx, number: U64):
        assert self.bids[number][tx.sender] > 0

    @action
    def two_maps(self, tx, bidder: Owner, number: U64):
        assert self.deals[number].buyer == tx.sender
        assert self.bids[number][bidder] > 0

    @action
    def three_parts(self, tx, low: I64, high: I64):
        assert (tx.sender, low, high) in self.ranges

    @action
    def record_as_key(self, tx, seat: Seat):
        assert self.seats[seat] == tx.sender

    @action
    def key_in_record(self, tx, order: tuple[bool, U64]):
        assert self.deals[order[1]].buyer == tx.sender

    @action
    def two_owners(self, tx, owner: Owner):
        assert self.guests[owner][tx.sender].row > 0

    @action
    def claim(self, tx, digest: Hash, owner: Owner):
        assert (digest, owner) in self.claims

    @action
    def withdraw(self, tx, sats: U64):
        self.balances[tx.sender] -= sats


@pytest.fixture(scope="module")
def chain():
    return AuditChain(Registry)


@pytest.fixture(scope="module")
def state(chain):
    deployed = chain.execute(StepGenerator(chain, Random(1)).choose_deployment(), None).state
    return chain.execute(StepInput(ALICE, "fill", {"number": 4_321, "other": BOB}), deployed).state


def choose_calls(chain, state, name):
    generator = StepGenerator(chain, Random(1))
    return [generator.choose_call(name, state) for _ in range(CALLS)]


@pytest.mark.parametrize(
    "name",
    [
        "as_buyer",
        "as_judge",
        "nested",
        "two_maps",
        "three_parts",
        "record_as_key",
        "key_in_record",
        "two_owners",
    ],
)
def test_calls_often_match_an_entry(chain, state, name):
    accepted = [call for call in choose_calls(chain, state, name) if try_step(chain, call, state)]
    assert len(accepted) > CALLS / 8


def test_third_parties_and_missing_keys_are_tried_too(chain, state):
    calls = choose_calls(chain, state, "as_buyer")
    assert {call.sender for call in calls if call.args["number"] == 4_321} == set(OWNERS)
    assert sum(call.args["number"] != 4_321 for call in calls) > CALLS / 8


def test_a_key_is_passed_only_as_values_that_a_report_can_name(chain, state):
    for call in choose_calls(chain, state, "claim"):
        assert "hash" in repr(call.args["digest"])
        assert call.args["owner"] in OWNERS


def test_an_amount_is_not_replaced_by_a_key_of_an_unrelated_map(chain, state, monkeypatch):
    calls = choose_calls(chain, state, "withdraw")
    monkeypatch.setattr(map_entries, "ENTRY_RATE", 0)
    assert calls == choose_calls(chain, state, "withdraw")
