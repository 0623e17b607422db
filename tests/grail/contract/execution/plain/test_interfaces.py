"""Calls through an interface report in a simulation what they report on a chain."""

from typing import NamedTuple

import pytest

import grail
from grail import U64, Interface, PooledApp, Token, action
from grail.contract.pipeline.pooled_compiler import describe_for_deploy
from grail.errors import Unsatisfied


class Quote(NamedTuple):
    bid: U64
    ask: U64


class Swapped(NamedTuple):
    ask: U64
    price: U64


class Renamed(NamedTuple):
    low: U64
    ask: U64


class Feed(Interface):
    @action
    def quote(self, tx) -> Quote: ...


class Annotated(PooledApp, Feed):
    @action
    def quote(self, _tx) -> Swapped:
        return Swapped(ask=110, price=90)


class Unannotated(PooledApp, Feed):
    @action
    def quote(self, _tx):
        return Swapped(ask=110, price=90)


class InOrder(PooledApp, Feed):
    @action
    def quote(self, _tx) -> Renamed:
        return Renamed(low=90, ask=110)


def simulate(app):
    alice = grail.simulate().wallet("alice")
    alice.use(alice.deploy(app).quote())


def trace(app):
    describe_for_deploy(app)


@pytest.mark.parametrize("check", [simulate, trace])
@pytest.mark.parametrize("app", [Annotated, Unannotated])
def test_a_named_result_in_another_place_is_rejected_at_its_action(check, app):
    check(InOrder)
    line = app.quote.__code__.co_firstlineno
    with pytest.raises(grail.errors.InvalidInput, match=f":{line}: .*ask"):
        check(app)


class Desk(PooledApp):
    feed: Feed

    @action
    def literal(self, tx, a: Token, b: Token):
        tx.call(
            self.feed.quote(),
            pay={a: 1, b: 2},
        )

    @action
    def comprehension(self, tx, a: Token, b: Token):
        tx.call(self.feed.quote(), pay={token: n for token, n in ((a, 1), (b, 2))})  # noqa: C416


@pytest.mark.parametrize("name", ["literal", "comprehension"])
def test_equal_tokens_in_one_dict_of_bounds_refuse_the_call(name):
    alice = grail.simulate().wallet("alice")
    gold = alice.issue(10, "GOLD").token
    usd = alice.issue(10, "USD").token
    ask = alice.deploy(Desk(feed=alice.deploy(InOrder))).action(name)
    alice.use(ask(gold, usd))
    with pytest.raises(Unsatisfied):
        alice.use(ask(gold, gold))
