"""Declares an execution path as an action of a `ZkApp`, and constrains its outputs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Any

from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import CARRIER, SATS, get_coin_units, get_fields
from grail.contract.circuits import zkapp
from grail.contract.circuits.view import Transaction
from grail.contract.execution.traced.call import TracedCall
from grail.protocol.charms.fact_list import IN, OUT, OWN, Fact, FieldRef, Name


def declare_action(layout: Layout, rule: Callable[..., None], call: TracedCall, number: int) -> Any:
    """Declare one execution path (`rule`) as an action, with the coins and facts that it uses."""
    kinds = layout.kinds
    gives = Counter(layout.get_kind_number(type(coin)) for coin in call.live)
    return zkapp.action(
        number,
        takes={kinds[kind]: count for kind, count in call.taken.items()},
        gives={kinds[kind]: count for kind, count in gives.items()},
        changes="nt" if call.changes_supply else "n",
        tokens=(*layout.tokens, *call.tokens.named),
        pays=len(call.paid),
        pay_tokens=_list_payment_tokens(layout, call),
        rows=len(call.answered),
        terms=len(get_fields(type(call.answered[0]))) if call.answered else 0,
        row_tokens=layout.tokens if call.answered else (),
        signers=int(Name.SIGNER in call.known),
        fresh=Name.FRESH in call.known,
        height=Name.HEIGHT in call.known,
        self_id=Name.SELF in call.known,
        net=Name.NET in call.known,
        others=call.list_cross_app_facts(),
    )(rule)


def _list_payment_tokens(layout: Layout, call: TracedCall) -> tuple[str | FieldRef, ...]:
    """Return the tokens that are counted in a run's payments, in the order of the protocol."""
    chosen = call.tokens.named if any(units.others for _, units in call.paid) else ()
    if any(OWN in units for _, units in call.paid):
        return (*layout.refs, *chosen)
    return (*layout.tokens, *chosen) if call.paid else ()


def constrain_outcome(layout: Layout, name: str, call: TracedCall, facts: Transaction) -> None:
    """Constrain the transaction to do exactly what the method computed."""
    for fact, value in call.outcome():
        facts.fact(fact).assert_equal(value, f"not what {name} computes")
    for actual, value, message in call.others.iter_equations() if call.others else ():
        actual.assert_equal(value, message)
    if call.changes_supply:
        # sums of units are far below the field's modulus, so this equation cannot wrap around
        before, after = (facts.fact(Fact(Name.SUPPLY, (side, OWN))) for side in (IN, OUT))
        supply_with_minted = before + call.minted.element
        supply_with_minted.assert_equal(after + call.burned.element, "another supply")
    for row, coin in zip(facts.rows if call.answered else (), call.answered, strict=True):
        row.sats_paid.unchecked.assert_equal(
            get_coin_units(coin)[SATS].element, "other sats to an owner"
        )
        for ref, paid in zip(layout.tokens, row.units_paid, strict=True):
            paid.unchecked.assert_equal(
                get_coin_units(coin)[ref].element, "another amount to an owner"
            )
    for i, (to, units) in enumerate(call.paid):
        payment = facts.pay(i)
        payment.script.assert_equal(to.field, "paid to somebody else")
        sats = units.get(SATS)
        extra = sats.element if sats is not None else 0
        payment.sats.unchecked.assert_equal(CARRIER + extra, "another amount of sats paid")
        paid_by_token = dict(zip(_list_payment_tokens(layout, call), payment.units, strict=True))
        for token, amount in call.tokens.compute_payment_amounts(units, paid_by_token).items():
            paid_by_token[token].unchecked.assert_equal(
                amount.element if amount is not None else 0, "another amount paid"
            )
    facts.followed_tokens.update(call.tokens.named)
    facts.leave_rest_open(f"{name} does not look at it, or its caller chooses it")
