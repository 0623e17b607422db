"""What owners leave for an app: an action answers several at once, and can pay nobody but them."""

# ruff: noqa: ARG001 -- not every method needs `tx`

from __future__ import annotations

from functools import cache
from typing import Any

import pytest
from generators.order_facts import Facts, facts_of, payouts, prove

from grail.contract.app_class.call import Call
from grail.contract.app_class.escrow import Escrow
from grail.contract.compiled import app_bytes
from grail.contract.compiled.description import Description
from grail.contract.datatypes.values import U64, Owner, Token, mul_div
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import CARRIER, SATS, PooledApp, action
from grail.draft.escrow import compute_owner_mark
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.app import script_fe
from grail.protocol.charms.fact_list import Fact, Name

ALICE = b"\x51\x20" + b"a" * 32
BOB = b"\x51\x20" + b"b" * 32


class Change(PooledApp):
    """Three dollars for two euros, until the euros are gone."""

    usd: Token
    eur: Token

    class Order(Escrow):
        least: U64

    @action
    def serve(self, tx: Call, orders: list[Order]) -> None:
        """Everybody's dollars into euros; their sats beside the carrier are for the work."""
        for order in orders:
            paid = order.holds(self.usd)
            euros = mul_div(paid, 2, 3)
            tx.require(euros >= order.least, "less than the order asks for")
            tx.leave(self.usd, 0, order)
            tx.leave(self.eur, euros, order)
            tx.leave(SATS, 0, order)
            tx.leave(self.usd, self.holds(self.usd) + paid)
            tx.leave(self.eur, self.holds(self.eur) - euros)

    @action
    def give_back(self, tx: Call, order: Order) -> None:
        """An order back to its owner."""
        tx.require(order.belongs_to(tx.sender), "another's order")


FIELDS = {"last_block": 5, "shares": 0, "opened": 0, "usd": 77, "eur": 88}


@cache
def change() -> Description:
    return describe(Change)  # which traces the class at each call


def facts(*orders: tuple[int, ...], sender: bytes = ALICE) -> Facts:
    """A pool with 1,000 euros, and orders of (sats, usd, eur, mark, least)."""
    found = facts_of(change(), FIELDS, (0, 1_000), orders)
    return found | {Fact(Name.SIGNER, (0,)): script_fe(sender)}


def proven(
    name: str, given: Facts, altered: tuple[int, str, int] | None = None
) -> list[tuple[int, ...]]:
    """What each owner gets, after the circuit held of that."""
    outcome = change().get_method(name).follow(given, {})
    prove(change(), outcome, given, altered=altered)
    return [paid for paid in payouts(outcome) if any(paid)]


ORDERS = ((CARRIER + 700, 30, 0, 1, 20), (CARRIER, 100, 0, 2, 66))


def test_one_action_answers_several_owners_at_once() -> None:
    assert proven("serve", facts(*ORDERS)) == [(CARRIER, 0, 20), (CARRIER, 0, 66)]


@pytest.mark.parametrize(
    "altered",
    [(0, "sats", -1), (0, "a", 1), (1, "b", 1), (1, "b", -1), (31, "b", 1)],
)
def test_no_owner_gets_anything_else(altered: tuple[int, str, int]) -> None:
    with pytest.raises(Unsatisfied, match="to an owner"):
        proven("serve", facts(*ORDERS), altered)


def test_a_stranger_reads_the_same_from_the_description() -> None:
    ours = change()
    theirs = app_bytes.parse(app_bytes.serialize(ours), ours.compiled.bundle)
    assert theirs.escrow == ours.escrow
    answered, paid = (
        each.get_method("serve").follow(facts(*ORDERS), {}) for each in (ours, theirs)
    )
    assert answered.way.payouts == paid.way.payouts
    assert answered.wires == paid.wires


def test_an_order_that_wants_more_names_the_line() -> None:
    with pytest.raises(
        Unsatisfied, match=r"less than the order asks for.* 66, expected at least 67"
    ):
        change().get_method("serve").follow(facts((CARRIER, 100, 0, 2, 67)), {})


def test_only_its_owner_has_an_order_given_back() -> None:
    order = (CARRIER + 700, 30, 0, compute_owner_mark(ALICE), 20)
    assert proven("give_back", facts(order)) == [(CARRIER + 700, 30, 0)]
    with pytest.raises(Unsatisfied, match="another's order"):
        proven("give_back", facts(order, sender=BOB))
    with pytest.raises(Unsatisfied, match="there is no order"):
        proven("give_back", facts())


class Named(Escrow):
    whose: Owner


class Large(Escrow):
    a: U64
    b: U64
    c: U64
    d: U64
    e: U64
    f: U64
    g: U64
    h: U64


def assigns(self: Any, tx: Call, order: Change.Order) -> None:
    order.least = 1


@pytest.mark.parametrize(
    ("inside", "said"),
    [
        ({"Named": Named}, "Named: whose"),
        ({"Large": Large}, "Large: 8 fields"),
        ({"Other": type("Other", (Escrow,), {})}, "has Order and Other"),
        ({"act": action(assigns)}, "Order.least is set by the escrow's owner"),
    ],
)
def test_what_cannot_work_is_refused_with_its_name(inside: dict[str, Any], said: str) -> None:
    base = Change if "Other" in inside or "act" in inside else PooledApp
    with pytest.raises(InvalidInput) as refusal:
        describe(type("App", (base,), {**inside, "__module__": __name__}))
    assert said in str(refusal.value)
