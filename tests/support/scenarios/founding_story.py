"""Strangers found a network by the commands of docs/how-to/run-an-operator.md, use it, and replace a member."""

from __future__ import annotations

import contextlib
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from generators import ptau_file
from harness.waiting import until

from grail.node.node import NodeSync
from scenarios.operator_people import Person, each

DEPTH = 2
DEPOSIT, POOLED, SWAPPED, WITHDRAWN = 1_000_000, 400_000, 10_000, 100_000


@dataclass
class Chain:
    """The people's nodes, of which the first one mines."""

    nodes: Sequence[NodeSync]
    mine: Callable[[int], object]
    pay: Callable[[Sequence[tuple[str, int]]], object]

    def grows(self, blocks: int = 1) -> None:
        """Mine what any node has in its mempool, and wait until all have the blocks."""
        miner = self.nodes[0]
        for node in self.nodes[1:]:
            until(lambda node=node: set(node.getrawmempool()) <= set(miner.getrawmempool()))
        self.mine(blocks)
        until(lambda: len({node.getbestblockhash() for node in self.nodes}) == 1)

    def pays(self, address: str, sats: int) -> None:
        self.pay([(address, sats)])
        self.grows()


@dataclass
class Story:
    """The first founder makes the charter and the proposal. The newcomer replaces the last."""

    chain: Chain
    founders: Sequence[Person]
    newcomer: Person
    user: Person
    invite: str = ""
    seconds: dict[str, float] = field(default_factory=dict)

    @property
    def cards(self) -> list[str]:
        return [founder.card for founder in self.founders]

    @contextlib.contextmanager
    def timed(self, what: str) -> Iterator[None]:
        begun = time.monotonic()
        yield
        self.seconds[what] = round(time.monotonic() - begun, 1)

    def exchange_cards(self) -> None:
        operators = [*self.founders, self.newcomer]
        each(operators, Person.init)
        for operator in operators:
            operator.sends(operator.card, operators)

    def hold_the_ceremony(self) -> None:
        first, *others = self.founders
        (first.home / "powers.ptau").write_bytes(ptau_file.quick(14))
        with self.timed("ceremony"):
            first.types("keys", "new", "--ptau", "powers.ptau", "keys")
            for founder, following in zip(self.founders, [*others, first], strict=True):
                founder.types("keys", "contribute", "keys", "--name", founder.name)
                pass_keys(founder, following)
        for other in others[:-1]:
            pass_keys(first, other)

    def make_the_charter(self) -> None:
        first = self.founders[0]
        self.chain.pays(first.asks("operator", "status")["wallet"], 100_000)
        with self.timed("charter"):
            found = "operator", "found", *self.cards, "--keys", "keys", "--depth", DEPTH
            first.types(*found, into="charter")
        first.sends("charter", self.founders)

    def start(self, founder: Person) -> None:
        founder.starts("charter", *self.cards, "--keys", "keys", "--trust-ptau")

    def found(self) -> None:
        first = self.founders[0]
        with self.timed("from run to the first roster"):
            each([founder for founder in self.founders if not founder.process], self.start)
            assert first.waits()["stage"] == "agreed"
        with self.timed("from publish to signing"):
            first.types("operator", "publish")
            self.chain.grows(DEPTH)
            found = each(self.founders, Person.waits)
        assert {status["stage"] for status in found} == {"signing"}
        self.invite = found[-1]["invite"]

    def join_and_trade(self) -> None:
        user, mine = self.user, ("--wallet", "uma")
        with self.timed("join"):
            joined = user.asks("join", self.invite, *user.login)
        assert [o["name"] for o in joined["operators"]] == sorted(f.name for f in self.founders)
        self.chain.pays(user.asks("address", *mine)["address"], 5_000_000)
        user.types("deposit", DEPOSIT, *mine)
        self.chain.grows(DEPTH)
        for words in (
            ("peg-in",),
            ("issue", 1_000_000, "--name", "TOK"),
            ("pool", "create", f"zkBTC:{POOLED}", "TOK:900000", "--name", "POOL"),
        ):
            user.types(*words, *mine)
            self.chain.grows()
        before = self.tokens()
        user.types("swap", "POOL", "zkBTC", SWAPPED, *mine)
        self.chain.grows()
        self.peg_out()
        after = self.tokens()
        assert after["zkBTC"] == before["zkBTC"] - SWAPPED - WITHDRAWN
        paid = SWAPPED * 9_970  # Uniswap's formula, with a fee of 0.3 %
        assert after["TOK"] - before["TOK"] == 900_000 * paid // (POOLED * 10_000 + paid)

    def peg_out(self) -> None:
        self.user.types("peg-out", WITHDRAWN, "--wallet", "uma")
        self.chain.grows()

    def tokens(self) -> dict[str, int]:
        found = self.user.asks("balance", "--wallet", "uma")
        return {found["names"][token]: units for token, units in found["tokens"].items()}

    def propose(self) -> None:
        first, newcomer = self.founders[0], self.newcomer
        newcomer.starts(self.invite)
        assert newcomer.waits()["stage"] == "outside"
        change = "--add", newcomer.card, "--remove", self.founders[-1].name
        first.types("operator", "propose", *change, into="proposal")
        first.sends("proposal", [*self.founders, newcomer])

    def agree(self, members: Sequence[Person]) -> None:
        self.newcomer.types("operator", "agree", "proposal")
        each(
            members,
            lambda member: member.types("operator", "agree", "proposal", self.newcomer.card),
        )

    def replace_the_last(self) -> None:
        first, last = self.founders[0], self.founders[-1]
        with self.timed("from publish to the newcomer's share"):
            assert first.waits()["stage"] == "agreed"
            until(lambda: first.tries("operator", "publish").returncode == 0)  # links come back
            self.chain.grows(DEPTH)
            assert self.newcomer.waits()["stage"] == "signing"
        until(lambda: last.waits()["stage"] == "left")  # he may not have agreed, nor seen the block
        assert last.stops() == 0
        self.user.types("join", self.invite, *self.user.login)  # needs his endorsement from others


def pass_keys(sender: Person, receiver: Person) -> None:
    """Give the ceremony's folder to the next founder."""
    shutil.rmtree(receiver.home / "keys", ignore_errors=True)
    shutil.copytree(sender.home / "keys", receiver.home / "keys")
    receiver.owns(receiver.home / "keys")
