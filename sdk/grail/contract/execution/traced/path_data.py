"""Describes one traced execution path as data."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.contract.app_class.any_token.rejections import ADDED_TO_PAYMENT
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.other_apps.links import NO_LINKS
from grail.contract.app_class.utxo_classes import CARRIER, SATS, get_coin_units
from grail.contract.circuits.circuit_bytes import TracedBytes
from grail.contract.compiled.claims import Claim, Terms
from grail.contract.compiled.execution_paths import (
    CoinAfter,
    ExecutionPath,
    Input,
    PaymentOut,
    Payout,
    TokenOf,
)
from grail.contract.datatypes.values import Number
from grail.contract.execution.traced import results
from grail.contract.execution.traced.call import TracedCall
from grail.contract.execution.traced.interfaces import OpenApps
from grail.protocol.charms.fact_list import FieldRef
from grail.zk import location
from grail.zk.circuit import Circuit, Field


def describe_execution_path(
    layout: Layout, call: TracedCall, circuit: Circuit, inputs: Sequence[Input], action: str
) -> ExecutionPath:
    """Describe an execution path as data."""
    coins = tuple(
        CoinAfter(
            layout.get_kind_number(type(coin)),
            tuple(map(_to_terms, call.state_of(coin))),
            tuple((ref, _to_terms(get_coin_units(coin)[ref].element)) for ref in layout.refs)
            + _describe_dynamic_amounts(call.tokens.kept(coin)),
            _to_terms(get_coin_units(coin)[SATS].element),
        )
        for coin in call.live
    )
    payments = tuple(
        PaymentOut(
            _to_terms(recipient.field),
            tuple(
                (r, _to_terms(n.element)) for r, n in units.items() if isinstance(r, str | FieldRef)
            )
            + _describe_dynamic_amounts([(token.value, n) for token, n in units.others.items()]),
            _to_terms(CARRIER + (units[SATS].element if SATS in units else Field.constant(0))),
        )
        for recipient, units in call.paid
    )
    payouts = tuple(
        Payout(
            tuple((ref, _to_terms(get_coin_units(coin)[ref].element)) for ref in layout.tokens),
            _to_terms(get_coin_units(coin)[SATS].element),
        )
        for coin in call.answered
    )
    claims = []
    compiler_line = location.find_app_line()
    for first_constraint, statement in circuit.stated():
        sides = tuple(
            (role, operand.name, _to_terms(operand)) for role, operand in statement.operands
        )
        # Some constraints come from no line of the app, such as a field's range check. They are
        # recorded at the line that started the compiler. Errors should not blame that line.
        source_line = (statement.file, statement.line)
        file, line = ("", 0) if source_line == compiler_line else source_line
        claims.append(Claim(first_constraint, file, line, statement.message, sides))
    result_terms = tuple(map(_to_terms, results.flatten_result(call.answer)))
    return ExecutionPath(
        answers=tuple(call.decisions),
        action=action,
        inputs=tuple(inputs),
        own=len(circuit.constraints),
        branch_constraints=tuple(call.branch_constraints),
        claims=tuple(claims),
        coins=coins,
        payments=payments,
        payouts=payouts,
        minted=_to_terms(call.minted.element),
        burned=_to_terms(call.burned.element),
        answer=result_terms[0] if result_terms else None,
        more_answers=result_terms[1:],
        answer_type=results.type_of(call.answer),
        reads=call.known,
        raw=TracedBytes(circuit),
        accesses=tuple(call.recorder.accesses),
        links=call.others.build_links() if call.others else NO_LINKS,
    )


def add_payment_claim(path: ExecutionPath, call: TracedCall) -> ExecutionPath:
    """List the rule that fixes a payment's last amounts, if the finished circuit has it.

    Wallets warn of a path that lacks this claim (`old_payments`). It comes first and covers
    no constraint, because a description keeps only the claims of the method's own constraints.
    """
    if isinstance(call.others, OpenApps) and call.others.fixes_open_amounts:
        return replace(path, claims=(Claim(0, "", 0, ADDED_TO_PAYMENT, ()), *path.claims))
    return path


def _describe_dynamic_amounts(
    units: Sequence[tuple[Field, Number]],
) -> tuple[tuple[TokenOf, Terms], ...]:
    return tuple((TokenOf(_to_terms(token)), _to_terms(n.element)) for token, n in units)


def _to_terms(value: Field) -> Terms:
    return tuple(value.terms.items())
