"""Applies to a caller's main UTXO what its callee takes from and pays to its sender."""
# ruff: noqa: SLF001 -- the public names of a run belong to the app's author

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from grail.contract.app_class.any_token.traced import is_same_token
from grail.contract.app_class.other_apps import rules
from grail.contract.app_class.utxo_classes import CARRIER, SATS, TokenRef, get_coin_units
from grail.contract.datatypes.own_tokens import identity
from grail.contract.datatypes.values import Number, Token
from grail.contract.execution.traced.call import TracedCall
from grail.protocol.charms.fact_list import IN, OUT, OWN, FieldRef, Name
from grail.zk.circuit import Circuit, Field, assert_product, get_circuit
from grail.zk.gadgets import wide
from grail.zk.gadgets.integers import UInt

ZERO = Field.constant(0)

TokenFlow = tuple[Field, Field]
"""A token, and an amount of it with a sign. Flows of equal tokens add up."""


def settle_nested_call(call: TracedCall, run: TracedCall, token: Token, name: str) -> None:
    """Settle the `run` of a callee. `token` is the callee's own token, and `name` is for errors."""
    amounts: dict[TokenRef, Field] = {SATS: compute_sender_amount(run, SATS)}
    dynamic_flows: list[TokenFlow] = []
    if token.ref is None:
        dynamic_flows.append((token.field, compute_sender_amount(run, OWN)))
    else:
        amounts[token.ref] = compute_sender_amount(run, OWN)
    circuit = get_circuit(token.field)
    unknown_token_message = rules.UNNAMED_TOKEN.format(name)
    caller_tokens = _get_holdable_tokens(call)
    for ref in run._layout.tokens:
        if _is_zero(amount := compute_sender_amount(run, ref)):
            continue
        token_id = _read_token_field(run, ref)
        if call._layout.any_token or run._layout.any_token:
            dynamic_flows.append((token_id, amount))
            continue
        with circuit.open_statement(unknown_token_message):
            candidates = {
                caller_ref: value
                for caller_ref, value in caller_tokens.items()
                if caller_ref != token.ref
            }
            is_unmatched = _credit_matching_token(amounts, token_id, amount, candidates)
            assert_product(is_unmatched, amount, 0, unknown_token_message)
    dynamic_flows += run.tokens.iter_sender_amounts(run.live, (n for _, n in run.paid))
    credit_main_utxo(call, circuit, amounts, dynamic_flows, name)


def _credit_matching_token(
    amounts: dict[Any, Field], token_id: Field, amount: Field, candidates: Mapping[Any, Field]
) -> Field:
    """Add an amount to the caller's equal token. Returns 1 if there is none, and else 0."""
    has_match = ZERO
    for ref, value in candidates.items():
        is_match = is_same_token(token_id, value).field
        amounts[ref] = amounts.get(ref, ZERO) + is_match * amount
        has_match += is_match  # a deploy proves that an app's tokens differ
    return 1 - has_match


def credit_main_utxo(
    call: TracedCall,
    circuit: Circuit,
    amounts: dict[TokenRef, Field],
    dynamic_flows: list[TokenFlow],
    name: str,
) -> None:
    """Add signed `amounts` of a main UTXO's own tokens, and `dynamic_flows` of any token."""
    caller_tokens = _get_holdable_tokens(call)
    unmatched_flows = list[TokenFlow]()
    unknown_token_message = rules.UNNAMED_TOKEN.format(name)
    for token_id, amount in dynamic_flows:
        if not _is_zero(amount):
            with circuit.open_statement(unknown_token_message):
                is_unmatched = _credit_matching_token(amounts, token_id, amount, caller_tokens)
                unmatched_flows.append((token_id, is_unmatched * amount))
    # What the sender has paid in may go to the callee, so returning the rest is no mistake.
    moved_refs = {key for key, amount in amounts.items() if not _is_zero(amount)}
    call.moves[:] = [m for m in call.moves if not (unmatched_flows or m.account[1] in moved_refs)]
    units = get_coin_units(call.main_utxo)
    message = rules.INSUFFICIENT_BALANCE.format(name)
    for key, amount in amounts.items():
        if not _is_zero(amount):
            minimum = CARRIER if key is SATS else 0
            units[key] = _add_checked(units[key].element, amount, message, minimum)
            call.gained[key] = call.gained.get(key, ZERO) + amount
    with circuit.open_statement(unknown_token_message):
        totals = list(_sum_flows_by_token(unmatched_flows))
        if not call._layout.any_token:
            for _, total in totals:
                total.assert_equal(0, unknown_token_message)
            return
    keys = [(call.tokens.chosen(Token(token_id)), total) for token_id, total in totals]
    # All sums come first: setting a token also sets each equal one, whose total is the same.
    new_balances = []
    for dynamic_token, total in keys:
        old_balance = dynamic_token.get_other_balance(units).field
        new_balances.append((dynamic_token, _add_checked(old_balance, total, message)))
    for dynamic_token, balance in new_balances:
        dynamic_token.set_other_balance(units, balance)
        call.tokens.record_payment(call.main_utxo, dynamic_token)
    call.tokens.gained += unmatched_flows


def compute_sender_amount(run: TracedCall, ref: Any) -> Field:
    """Return how much of a token a callee gives its sender. Negative if the sender pays."""
    carrier = CARRIER if ref is SATS else 0
    total = run.gained.get(ref, ZERO)
    for kind, count in run.taken.items():
        for j in range(count):
            name, refs = (Name.SATS, ()) if ref is SATS else (Name.UNITS, (ref,))
            total += run.fact(name, IN, kind, j, *refs) - carrier
    for coin in run.live:
        total -= get_coin_units(coin)[ref].element - carrier
    for _, units in run.paid:
        total -= units[ref].element if ref in units else ZERO
    return total + run.minted.element - run.burned.element if ref == OWN else total


def _get_holdable_tokens(call: TracedCall) -> dict[Any, Field]:
    """Return the tokens that an app's main UTXO can hold, by their refs."""
    layout = call._layout
    tokens: dict[Any, Field] = {ref: _read_token_field(call, ref) for ref in layout.tokens}
    return tokens | ({OWN: call.own(identity.TOKEN)} if layout.holds_own else {})


def _read_token_field(run: TracedCall, ref: FieldRef) -> Field:
    return run.fact(Name.STATE, OUT if run._deploys else IN, 0, 0, ref.field)


def _sum_flows_by_token(flows: list[TokenFlow]) -> Iterator[TokenFlow]:
    """Yield each token with the sum of all flows of that token."""
    sums: dict[object, TokenFlow] = {}
    for token, amount in flows:
        key = frozenset(token.terms.items())
        sums[key] = token, sums.get(key, (token, ZERO))[1] + amount
    for token, total in sums.values():
        matching_amounts = (
            is_same_token(token, t).field * n for t, n in sums.values() if t is not token
        )
        yield token, sum(matching_amounts, total)


def _add_checked(balance: Field, amount: Field, message: str, minimum: int = 0) -> Number:
    surplus = balance + amount - minimum
    checked_surplus = wide.narrow_to_bits(surplus, 64, message, left=surplus)
    return Number(UInt(checked_surplus.field + minimum, checked_surplus.bound + minimum))


def _is_zero(value: Field) -> bool:
    return value.is_constant and not value.value
