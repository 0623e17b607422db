"""Rejects the deploy of an app that would lose a callee's payment, or pay a user too early.

A callee's payment `to=` its caller is an output of the transaction, and only a later call can
collect it. An amount that is computed from that token's balance therefore misses the payment, and
the next user gets it. `late_uses` finds such amounts in a class. Only a deploy knows whether the
two apps' fields name the same token, and which app is behind an interface.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator, Sequence
from types import FunctionType
from typing import Any

from grail.contract.app_class.interfaces.signatures import uses_app_values
from grail.contract.app_class.utxo_classes import (
    collect_app_code,
    get_actions,
    get_app_fields,
    get_fields,
    get_own_tokens,
)
from grail.contract.callee_checks.field_values import FieldPath, FieldValues
from grail.contract.callee_checks.late_uses import (
    BalanceDifference,
    InterfacePayment,
    LateFlows,
    LatePayment,
    LateUse,
)
from grail.contract.compiled.description import SATS, Description, Method
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.compiled.input_sources import InputSources
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.own_tokens import identity
from grail.contract.language.doubts import Flaw
from grail.contract.reflection import source
from grail.protocol.charms.fact_list import OWN, Fact, FieldRef, Name

_PAYEE_POSITIONS = {"pay_out": 2, "mint": 1, "buy_shares": 3}
"""The methods of `tx` that can pay `to=` an owner, with the position of that parameter."""


def may_get_late_payment(app: Any, values: FieldValues) -> bool:
    """Return whether a callee of a new app may pay `to=` an owner. This needs no trace."""
    code = collect_app_code(app)
    if not code.uses("call", "swap"):
        return False
    if code.uses("call") and code.uses("holds") and uses_app_values(app, code):
        return True  # it may have a `BalanceDifference`, whose callee may be any app
    app_values = _list_app_values(app)
    return _has_paying_callee(app) or any(values.describe_if_paying((name,)) for name in app_values)


def _list_app_values(app: Any) -> list[str]:
    """Return the fields that hold an app behind an interface, exchanges included."""
    return [name for name, type_ in get_fields(app).items() if issubclass(type_, AppId)]


def check_late_flows(app: Any, flows: LateFlows, values: FieldValues) -> None:
    """Raise `InvalidInput` if an amount would miss a callee's payment, or nothing collects one."""
    for use in flows.uses:
        if _may_miss_payment(use, values):
            raise _explain_use(app, use).make_error()

    # The circuit lacks these differences, so a wallet without the class could not name the loss.
    for use in flows.stored_payee_uses:
        if _may_miss_payment(use, values):
            raise _explain_stored_payee(app, use).make_error()
    for difference in flows.differences:
        token = values.resolve(difference.balance)
        is_in_bounds = any(_may_be_equal(token, values.resolve(b)) for b in difference.bounds)
        if not is_in_bounds and _may_pay_caller(difference, values):
            raise _explain_difference(app, difference).make_error()

    collected_tokens = list(map(values.resolve, flows.collected))
    for payment in flows.payments:
        for token in _iter_late_tokens(payment, values):
            if not any(_may_be_equal(collected, token) for collected in collected_tokens):
                raise _explain_lost_payment(payment).make_error()


def _may_miss_payment(use: LateUse, values: FieldValues) -> bool:
    balance_token = values.resolve(use.balance)
    late_tokens = _iter_late_tokens(use.payment, values)
    return any(_may_be_equal(balance_token, token) for token in late_tokens)


def _may_be_equal(balance_token: int | str | None, late_token: int | str | None) -> bool:
    if late_token is None:  # the call chooses it
        return balance_token != SATS
    return balance_token == late_token


def _explain_lost_payment(payment: LatePayment) -> Flaw:
    return Flaw(
        payment.line,
        f"{payment.call} pays `to=` this app, but no action has a tx.collect of that token, so "
        "the payment would be lost",
        "call an action that pays without `to=`, as those of the gallery's CallableVault do; or "
        "tx.collect the token in the actions that need it",
    )


def _may_pay_caller(difference: BalanceDifference, values: FieldValues) -> bool:
    """Return whether a call may pay the difference's token `to=` the app, now or later."""
    callee = values.find_app(difference.callee)
    if callee is None or callee.has_callees:
        return True
    if (description := callee.describe()) is None or difference.signature not in description.offers:
        return False
    method = description.offers[difference.signature]
    token = values.resolve(difference.balance)
    # A parameter that is the app is a `LatePayment`. Any other payee may be a stored one.
    names = _iter_paid_fields(description, method, lambda payee: payee not in method.parameters)
    return any(
        _may_be_equal(token, _resolve_paid_token(difference.callee, name, values)) for name in names
    )


def _explain_difference(app: Any, difference: BalanceDifference) -> Flaw:
    return Flaw(
        difference.site.line,
        f"{difference.site.label} depends on what {difference.call} adds to the app's balance of "
        f"{_name_asset(app, difference.balance)}. That is always 0, because neither pay= nor get= "
        "names it. The callee may pay it `to=` this app, but only a later transaction can collect "
        "such a payment. So this user would miss it, and a later one would get it",
        "name the token in get=, and call an action that pays without `to=`; or let the callee pay "
        "the user directly, as in receiver=tx.sender",
    )


def _explain_stored_payee(app: Any, use: LateUse) -> Flaw:
    return Flaw(
        use.site.line,
        f"{use.site.label} depends on the change of the app's balance of "
        f"{_name_asset(app, use.balance)}. But {use.payment.call} can pay that `to=` a stored "
        "owner, which may be this app, and only a later transaction can collect such a payment. "
        "So this user would miss it, and a later one would get it",
        "call an action that pays without `to=`; or let the callee pay the user directly, as in "
        "receiver=tx.sender. If that payment is somebody else's, such as a fee, use the amount "
        "that the action returns or was asked for, instead of the change of the balance",
    )


def _name_asset(app: Any, balance: FieldPath) -> str:
    [name] = balance
    asset = {SATS: "sats", identity.TOKEN: "its own token"}.get(name, f"self.{name}")
    if name in get_app_fields(app).keys() - get_own_tokens(app).keys():
        return f"the shares of {asset}"
    return asset


def _explain_use(app: Any, use: LateUse) -> Flaw:
    asset = _name_asset(app, use.balance)
    return Flaw(
        use.site.line,
        f"{use.site.label} depends on the app's balance of {asset}, or on tx.collect of it. But "
        f"{use.payment.call} pays that `to=` this app, and only a later transaction can "
        "collect such a payment. So this user would miss it, and a later one would get it",
        "let the callee pay the user directly, as in receiver=tx.sender; or call an action that "
        "pays without `to=`, whose payment arrives at once",
    )


def _iter_late_tokens(late_payment: LatePayment, values: FieldValues) -> Iterator[int | str | None]:
    """Yield the tokens that a call pays `to=` the new app. None is one that a call chooses."""
    if not isinstance(payment := late_payment.token, InterfacePayment):
        yield values.resolve(payment)
        return
    description = values.describe_if_paying(payment.callee)
    if description is None or (method := description.offers.get(payment.signature)) is None:
        return
    parameters = list(method.parameters)
    payees: list[object] = [parameters[position] for position in payment.self_positions]
    sender = Fact(Name.SIGNER, (0,))
    if payment.is_sender:
        payees.append(sender)

    def is_app(payee: object) -> bool:
        is_stored = payee != sender and payee not in parameters
        return payee in payees or (payment.may_be_stored and is_stored)

    for name in _iter_paid_fields(description, method, is_app):
        yield _resolve_paid_token(payment.callee, name, values)


def _resolve_paid_token(
    callee: FieldPath, name: str | None, values: FieldValues
) -> int | str | None:
    return None if name is None else values.resolve((*callee, name))


def _iter_paid_fields(
    callee: Description, method: Method, is_app: Callable[[object], bool]
) -> Iterator[str | None]:
    """Yield the callee's names of the tokens that a method pays `to=` an input that `is_app`."""
    for path in method.paths:
        if not isinstance(path, ExecutionPath) or not path.payments:
            continue
        sources = InputSources(path)
        for output in path.payments:
            if not is_app(sources.find_input(output.to)):
                continue
            if not output.units:
                yield SATS
            for ref, _ in output.units:
                if isinstance(ref, FieldRef) and not ref.kind:
                    yield callee.main_utxo.fields[ref.field][0]
                else:
                    yield identity.TOKEN if ref == OWN else None


def _has_paying_callee(app: Any) -> bool:
    """Return whether an action that an app may call, at any depth, may pay `to=` an owner."""
    code = collect_app_code(app)
    for field, callee in get_app_fields(app).items():
        if field in get_own_tokens(app):
            continue
        actions = [
            name for name in get_actions(callee) if code.has_dynamic_lookup or code.uses(name)
        ]
        if may_pay_owner(callee, actions):
            return True
        if actions and (_list_app_values(callee) or _has_paying_callee(callee)):
            return True
    return False


def may_pay_owner(app: Any, actions: Sequence[str]) -> bool:
    """Return whether these actions may pay `to=` an owner. It reads only their source."""
    functions = collect_app_code(app).find_called_functions(*actions) if actions else ()
    return any(map(_may_name_payee, functions))


def _may_name_payee(function: FunctionType) -> bool:
    if (tree := source.parse_function(function)) is None:
        return True
    nodes = list(ast.walk(tree))
    calls = {node.func: node for node in nodes if isinstance(node, ast.Call)}
    for node in nodes:
        if isinstance(node, ast.Attribute) and node.attr in _PAYEE_POSITIONS:
            call = calls.get(node)
            if call is None or len(call.args) > _PAYEE_POSITIONS[node.attr]:
                return True
            if any(isinstance(argument, ast.Starred) for argument in call.args):
                return True
            if any(keyword.arg in {"to", None} for keyword in call.keywords):
                return True
    return False
