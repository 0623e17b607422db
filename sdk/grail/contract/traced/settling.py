"""Gives a caller's pool what the sender of its callee would get, and takes what he would pay."""
# ruff: noqa: SLF001 -- the public names of a run belong to the app's author

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from grail.contract.any_token.traced import is_same
from grail.contract.held import CARRIER, SATS, TokenRef, units_of
from grail.contract.other_apps import rules
from grail.contract.own_tokens import identity
from grail.contract.traced.call import TracedCall
from grail.contract.values import Number, Token
from grail.protocol.charms.fact_list import IN, OUT, OWN, FieldRef, Name
from grail.zk.circuit import Circuit, Field, assert_product, existing_circuit
from grail.zk.gadgets import wide
from grail.zk.gadgets.integers import UInt

ZERO = Field.constant(0)

Flow = tuple[Field, Field]
"""A token, and an amount of it with a sign. Flows of equal tokens add up."""


def settle(call: TracedCall, run: TracedCall, token: Token, name: str) -> None:
    """Settle the `run` of a callee. `token` is the callee's own token, and `name` is for errors."""
    gets: dict[TokenRef, Field] = {SATS: released(run, SATS)}
    loose: list[Flow] = []
    if token.ref is None:
        loose.append((token.field, released(run, OWN)))
    else:
        gets[token.ref] = released(run, OWN)
    circuit, unnamed = existing_circuit(token.field), rules.UNNAMED_TOKEN.format(name)
    mine = _tokens(call)
    for ref in run._layout.tokens:
        if _is_zero(amount := released(run, ref)):
            continue
        moved = _named(run, ref)
        if call._layout.any_token or run._layout.any_token:
            loose.append((moved, amount))
            continue
        with circuit.statement(unnamed):
            among = {each: value for each, value in mine.items() if each != token.ref}
            assert_product(_assign(gets, moved, amount, among), amount, 0, unnamed)
    loose += run.tokens.released(run.live, (n for _, n in run.paid))
    receive(call, circuit, gets, loose, name)


def _assign(
    gets: dict[Any, Field], moved: Field, amount: Field, among: Mapping[Any, Field]
) -> Field:
    """Add an amount to the caller's equal token. Returns 1 if there is none, and else 0."""
    is_named = ZERO
    for ref, value in among.items():
        yes = is_same(moved, value).field
        gets[ref] = gets.get(ref, ZERO) + yes * amount
        is_named += yes  # a deploy proves that an app's tokens differ
    return 1 - is_named


def receive(
    call: TracedCall, circuit: Circuit, gets: dict[TokenRef, Field], loose: list[Flow], name: str
) -> None:
    """Add signed amounts to a pool: `gets` by its own tokens, and `loose` ones of any token."""
    mine, others, unnamed = _tokens(call), list[Flow](), rules.UNNAMED_TOKEN.format(name)
    for moved, amount in loose:
        if not _is_zero(amount):
            with circuit.statement(unnamed):
                others.append((moved, _assign(gets, moved, amount, mine) * amount))
    # What the sender has paid in may go to the callee, so returning the rest is no mistake.
    moved_any = {key for key, amount in gets.items() if not _is_zero(amount)}
    call.moves[:] = [m for m in call.moves if not (others or m.account[1] in moved_any)]
    units, message = units_of(call.pool), rules.TOO_LITTLE.format(name)
    for key, amount in gets.items():
        if not _is_zero(amount):
            least = CARRIER if key is SATS else 0
            units[key] = _sum(units[key].element, amount, message, least)
            call.gained[key] = call.gained.get(key, ZERO) + amount
    with circuit.statement(unnamed):
        totals = [*_totals(others)]
        if not call._layout.any_token:
            for _, total in totals:
                total.assert_equal(0, unnamed)
            return
    keys = [(call.tokens.chosen(Token(moved)), total) for moved, total in totals]
    # All sums come first: setting a token also sets each equal one, whose total is the same.
    for chosen, held in [(k, _sum(k.otherwise(units).field, n, message)) for k, n in keys]:
        chosen.keep(units, held)
        call.tokens.note_payment(call.pool, chosen)
    call.tokens.gained += others


def released(run: TracedCall, ref: Any) -> Field:
    """Return how much of a token a callee gives its sender. Negative if the sender pays."""
    carrier, found = CARRIER if ref is SATS else 0, run.gained.get(ref, ZERO)
    for kind, count in run.taken.items():
        for j in range(count):
            name, refs = (Name.SATS, ()) if ref is SATS else (Name.UNITS, (ref,))
            found += run.fact(name, IN, kind, j, *refs) - carrier
    for coin in run.live:
        found -= units_of(coin)[ref].element - carrier
    for _, units in run.paid:
        found -= units[ref].element if ref in units else ZERO
    return found + run.minted.element - run.burned.element if ref == OWN else found


def _tokens(call: TracedCall) -> dict[Any, Field]:
    """Return the tokens that an app's pool can keep, by their refs."""
    layout = call._layout
    found: dict[Any, Field] = {ref: _named(call, ref) for ref in layout.tokens}
    return found | ({OWN: call.own(identity.TOKEN)} if layout.holds_own else {})


def _named(run: TracedCall, ref: FieldRef) -> Field:
    return run.fact(Name.STATE, OUT if run._deploys else IN, 0, 0, ref.field)


def _totals(flows: list[Flow]) -> Iterator[Flow]:
    """Yield each token with the sum of all flows of that token."""
    sums: dict[object, Flow] = {}
    for token, amount in flows:
        key = frozenset(token.terms.items())
        sums[key] = token, sums.get(key, (token, ZERO))[1] + amount
    for token, total in sums.values():
        same = (is_same(token, t).field * n for t, n in sums.values() if t is not token)
        yield token, sum(same, total)


def _sum(held: Field, amount: Field, message: str, least: int = 0) -> Number:
    left = held + amount - least
    checked = wide.narrowed(left, 64, message, left=left)
    return Number(UInt(checked.field + least, checked.bound + least))


def _is_zero(value: Field) -> bool:
    return value.is_constant and not value.value
