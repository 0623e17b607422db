"""An app's transactions as facts, without a chain: what a method makes of them, and its circuit."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.pooled_app import CARRIER
from grail.protocol.charms.fact_list import IN, OUT, OWN, Fact, Name

Facts = dict[Any, int]

PAID = {"sats": 3, "a": 5, "b": 7}
"""Where an order's row has what its owner gets, the app's first two tokens called a and b."""


def facts_of(
    app: Description,
    fields: Mapping[str, int],
    held: Sequence[int],
    orders: Sequence[tuple[int, ...]] = (),
) -> Facts:
    """A pool with these fields and units, and orders of (sats, units by token, terms in order)."""
    names = [name for name, _ in app.coins[0].fields]
    found: Facts = {Fact(Name.STATE, (IN, 0, 0, names.index(n))): v for n, v in fields.items()}
    for ref, units in zip((OWN, *app.tokens), (0, *held), strict=True):
        found[Fact(Name.UNITS, (IN, 0, 0, ref))] = units
    found[Fact(Name.SATS, (IN, 0, 0))] = CARRIER
    rows = [len(orders)]
    for sats, *rest in orders:
        units, terms = rest[: len(held)], rest[len(held) :]
        rows += [1, sats, 0, *(value for each in units for value in (each, 0)), *terms]
    return found | {(Fact(Name.ROWS, app.tokens), i): value for i, value in enumerate(rows)}


def payouts(outcome: Outcome) -> Iterator[tuple[int, ...]]:
    """What the owner of each order gets: sats, then units by token."""
    for payout in outcome.way.payouts:
        yield (
            outcome.evaluate_terms(payout.sats),
            *(outcome.evaluate_terms(terms) for _, terms in payout.units),
        )


def transaction(
    app: Description,
    outcome: Outcome,
    facts: Facts,
    altered: tuple[int, str, int] | None = None,
) -> list[int]:
    """All facts of the transaction that the outcome describes, in the order of the circuit.

    `altered` is an order, which of its payments is another, and by how much.
    """
    way, pool = outcome.way, outcome.way.coins[0]
    found = dict(facts)
    found |= {
        Fact(Name.STATE, (OUT, 0, 0, i)): outcome.evaluate_terms(t)
        for i, t in enumerate(pool.fields)
    }
    found |= {
        Fact(Name.UNITS, (OUT, 0, 0, ref)): outcome.evaluate_terms(t) for ref, t in pool.units
    }
    found[Fact(Name.SATS, (OUT, 0, 0))] = outcome.evaluate_terms(pool.sats)
    rows = Fact(Name.ROWS, app.tokens)
    terms = 0 if app.escrow is None else len(app.escrow.fields)
    width = 3 + 2 * len(app.tokens) + terms
    for i, paid in enumerate(payouts(outcome)):
        found |= {(rows, i * width + 3 + 2 * k): value for k, value in enumerate(paid)}
    if altered is not None:
        order, what, more = altered
        found[rows, order * width + PAID[what]] += more
    ordered: list[int] = []
    for fact in app.compiled.bundle.action(way.action).facts:
        count = 1 + width * len(way.payouts) if fact == rows else 0
        ordered += [found.get((fact, i), 0) for i in range(count)] or [found.get(fact, 0)]
    return ordered


def prove(
    app: Description,
    outcome: Outcome,
    facts: Facts,
    private: Mapping[str, int] | None = None,
    altered: tuple[int, str, int] | None = None,
) -> None:
    """Check the circuit on that transaction."""
    ordered = transaction(app, outcome, facts, altered)
    app.compiled.check(outcome.way.action, bytes(32), ordered, private)
