"""The declaration of an exchange: what fits, what travels, and whose ids it leaves alone."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest

import grail
from grail import U64, Call, Token, Trades, action, codec
from grail.apps.batch.rules import Exchange
from grail.apps.pool.rules import Pool
from grail.contract.app_class.layout import Layout
from grail.contract.compiled import app_bytes, compression
from grail.contract.compiled.description_checks.sales import resolve_first_pair
from grail.contract.execution.plain.outline import describe_without_circuits
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import DecodeError, InvalidInput


class Desk(grail.PooledApp):
    x: Token
    y: Token
    count: U64 = 0

    @action
    def sell(self, tx: Call, units: U64, paid: Token, least: U64 = 1) -> None:
        tx.require(units >= least, "too little")
        tx.pay_in(paid, units)
        tx.pay_out(self.y if paid == self.x else self.x, units)

    @action
    def two(self, tx: Call, one: U64, other: U64, first: bool) -> None:
        tx.pay_in(self.x, one if first else other)

    def ask(self, units: U64, first: bool) -> U64:
        return units if first else 0


def declaring(*names):
    return type("Desk", (Desk,), {"trades": Trades(*names)})


def test_a_declaration_travels_with_the_description_and_is_part_of_the_id():
    plain, ours = describe(Desk), describe(declaring("x", "y", "sell"))
    theirs = app_bytes.parse(app_bytes.serialize(ours), ours.compiled.bundle)
    assert (plain.trades, theirs.trades) == (None, Trades("x", "y", "sell"))
    assert resolve_first_pair(theirs, theirs.trades)[1].build_arguments(7, 500) == {
        "units": 500,
        "paid": 7,
        "least": 1,
    }
    assert plain.compiled.vk != ours.compiled.vk
    decoded = compression.decode_trusted(compression.pack(app_bytes.serialize(ours)))
    assert app_bytes.extract_circuits(decoded).keys() == ours.compiled.circuits.keys()


@pytest.mark.parametrize(
    "names", ["x y", "x x sell", "x count sell", "x y buy", "x y two", "x y ask", "x y sell sell"]
)
def test_a_declaration_that_does_not_fit_is_refused_in_a_class_and_in_a_description(names):
    with pytest.raises(InvalidInput):
        describe_without_circuits(Layout(declaring(*names.split())))
    plain = describe(Desk)
    raw = codec.encode(["trades", names.split(), None])[:-1] + app_bytes.serialize(plain)
    with pytest.raises(DecodeError):
        app_bytes.parse(raw, replace(plain.compiled.bundle, about=hashlib.sha256(raw).digest()))


def test_subclasses_of_the_pool_inherit_its_declaration_and_keep_their_ids():
    class Mine(Pool):
        trades: U64

    mine = describe(Mine)
    raw = app_bytes.serialize(mine)
    assert raw == app_bytes.serialize(replace(mine, trades=None))
    theirs = app_bytes.parse(raw, mine.compiled.bundle)
    assert (
        theirs.trades
        == describe_without_circuits(Layout(Exchange)).trades
        == Trades("asset_a", "asset_b", "swap")
    )


def test_a_subclass_whose_action_no_longer_fits_is_no_exchange():
    class Strict(Pool):
        @action
        def swap(self, tx: Call, amount: U64, a_to_b: bool, most: U64) -> None:
            tx.require(amount <= most, "too much")
            super().swap(tx, amount, a_to_b)

    assert describe_without_circuits(Layout(Strict)).trades is None
