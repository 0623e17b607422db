"""Explains Python's own errors in a method, in the words of the app's language.

The compiler and the simulation run a method on different classes, and give the same explanation.
"""

from __future__ import annotations

import ast
import inspect
import re
from contextlib import suppress

from grail.contract.app_class.call import Call
from grail.contract.app_class.utxo_classes import Held
from grail.contract.datatypes.declarations.metrics import collect_metrics, explain_use_in_rules
from grail.contract.datatypes.values import Number
from grail.contract.language import int_hints
from grail.contract.language.public_names import format_python_error, get_public_type_name
from grail.contract.language.running import NeedsValue
from grail.contract.reflection.source_text import read_line
from grail.errors import InvalidInput
from grail.runtime.code_origin import (
    is_compiler_class,
)
from grail.user_input.name_checks import suggest_nearest_name
from grail.zk import location

_TIME_HINT = "an app counts time in blocks: write tx.height"
_PAYMENT_HINT = "write tx.pay_out(token, amount, to=who), or tx.pay_in(token, amount)"
_BALANCE_HINT = "an app sees only what its own coins hold: write self.holds(token)"
_SOLIDITY_HINTS = {
    **dict.fromkeys(("timestamp", "time", "now", "block", "number"), _TIME_HINT),
    **dict.fromkeys(("origin", "msg", "caller"), "write tx.sender"),
    **dict.fromkeys(
        ("transfer", "send", "transferFrom", "transfer_from", "safeTransfer"), _PAYMENT_HINT
    ),
    **dict.fromkeys(("balance", "balanceOf", "balance_of"), _BALANCE_HINT),
    **dict.fromkeys(("require", "revert"), 'write tx.require(condition, "why not")'),
    "value": "take an amount, and call tx.pay_in(grail.SATS, amount)",
    "totalSupply": "write self.shares for the app's own token",
}
"""What to write in place of the names that Solidity and Vyper have."""

_HINTS_BY_MESSAGE = {
    "not supported between": "only numbers have an order: compare other values with == and !=",
    "is not callable": "this is a value, not a function: omit the parentheses, as in tx.sender",
    "support item assignment": "a map's key may be a tuple: Map[tuple[Owner, Owner], U64]",
    "coin.__init__": "name each field: self.Locker(owner=tx.sender)",
    "tx.emit(": 'name each value: tx.emit("Voted", who=tx.sender)',
    "tx.pay_in() got an unexpected keyword argument 'allow_zero'": "omit allow_zero: "
    "tx.pay_in always accepts 0",
    "tx.open(": "write tx.open(coin, {token: amount})",
    "'Hash'": "a hash can be compared, stored and hashed, but it is not a number",
    "'Bytes32'": "a Bytes32 can be compared, stored and hashed, but it is not a number",
    "argument of type 'str'": "a method cannot look at a string's characters: check them before "
    "the call (the app then does not enforce it), or take each part as its own parameter. A string "
    "can be compared, stored and hashed, and len(text) counts its characters",
    "'str'": "a string can be compared, stored and hashed, and len(text) counts its characters",
    "'app'": "an app as a value has only its `token` and the actions of its interfaces: let an "
    "action return what you need, or name the app in a field that is fixed at the deploy",
    "'bool'": "for a number, write where(condition, 1, 0)",
}
"""Hints by a part of Python's message. Python gives these errors no other facts."""

_METHOD_CALL_PATTERN = re.compile(r"(tx|coin)\.(\w+)\(\) ")
_READ_ONLY = "can't set attribute"


def make_explained_error(error: Exception, source_location: str) -> InvalidInput:
    """Convert an error that Python raised at `source_location` into one for the app's author."""
    message, hint = _diagnose_error(error)
    hint = hint or "see docs/how-to/write-an-app.md for the Python that works"
    is_bit_method = isinstance(error, AttributeError) and error.name in int_hints.BIT_METHODS
    # The compiler then tries again, with `merging.integers`.
    can_retry = is_bit_method and isinstance(getattr(error, "obj", None), Number)
    error_class = NeedsValue if can_retry else InvalidInput
    return error_class(
        f"{source_location}: {message or f'{type(error).__name__}: {error}'}", hint=hint
    )


def raise_if_app_misuse(error: Exception) -> None:
    """Raise `InvalidInput` with the app's line, if the error is about one of an app's values."""
    if _diagnose_error(error)[0]:
        explained_error = make_explained_error(
            error, location.format_location(*location.raised_at(error))
        )
        raise explained_error.with_traceback(error.__traceback__) from None


def _diagnose_error(error: Exception) -> tuple[str, str]:
    """Return what is wrong and a hint. The first is empty if Python's own text will do."""
    message = format_python_error(error)
    if isinstance(error, NameError):
        hint = _SOLIDITY_HINTS.get(error.name or "", "")
        return hint and message, hint
    if isinstance(error, AttributeError) and message == _READ_ONLY:
        return "a NamedTuple cannot be changed", _suggest_replace_call(*location.raised_at(error))
    if isinstance(error, AttributeError) and error.name and _is_app_value(error.obj):
        return _diagnose_missing_attribute(error.obj, error.name)
    hint = next((hint for part, hint in _HINTS_BY_MESSAGE.items() if part in message), "")
    if call := _METHOD_CALL_PATTERN.match(message):
        method = getattr(Call if call[1] == "tx" else Held, call[2], None)
        if method is not None and not hint:
            parameters = list(inspect.signature(method).parameters.values())[1:]
            names = (p.name if p.default is p.empty else f"{p.name}=.." for p in parameters)
            hint = f"its parameters are {call[2]}({', '.join(names)})"
        subject = "the coin's class" if call[2] == "__init__" else f"{call[2]}()"
        return f"{subject} was called with the wrong arguments", hint
    is_about_values = message != str(error) or re.search("'(Owner|Token|Hash|Bytes32)'", message)
    return (message, hint) if is_about_values else ("", _suggest_fix(error))


def _suggest_fix(error: Exception) -> str:
    """Return the hint for an error of correct Python that only an app gets, or ""."""
    if isinstance(error, StopIteration):
        return (
            "next() finds nothing in some calls. Pass a default, and reject that case: "
            '`i = next((..), None)`, then `assert i is not None, "why not"`'
        )
    # The second text is that of Python 3.15.
    if re.match(r"__bool__ should return bool|\S+\.__bool__\(\) must return a bool", str(error)):
        return "convert the comparison in `__bool__`, as in `return bool(self.size > 0)`"
    keyword = re.search(r"unexpected keyword argument '(\w+)'", str(error))
    if keyword and not location.raised_at(error)[0]:  # the SDK has made this call
        return (
            f"an action gets its arguments by name, so its decorator's wrapper must name the "
            f"parameter `{keyword[1]}` too, or take **kwargs"
        )
    return ""


def _is_app_value(value: object) -> bool:
    return any(is_compiler_class(base) for base in type(value).__mro__)


def _diagnose_missing_attribute(owner: object, name: str) -> tuple[str, str]:
    kind = get_public_type_name(type(owner))
    if isinstance(owner, Number) and name in int_hints.ATTRIBUTE_HINTS:
        return f"{kind} has no {name}", int_hints.ATTRIBUTE_HINTS[name]
    if isinstance(owner, Call):
        public_names = [attribute for attribute in dir(Call) if not attribute.startswith("_")]
        hint = (
            _SOLIDITY_HINTS.get(name)
            or suggest_nearest_name(name, public_names)
            or "see help(grail.Call)"
        )
        return f"tx has no {name}", hint
    if name in collect_metrics(type(owner)):
        return explain_use_in_rules(name)
    fields = (n for c in type(owner).__mro__ for n in dir(c) if not n.startswith("_"))
    is_coin = hasattr(type(owner), "holds")
    suggestion = suggest_nearest_name(name, [*fields, *vars(owner)]) if is_coin else ""
    hint = suggestion or _SOLIDITY_HINTS.get(name) or _HINTS_BY_MESSAGE.get(repr(kind), "")
    if not hint and is_coin and not name.startswith("_"):
        hint = f"if it is a field, declare it in the class, as in `{name}: U64 = 0`"
        hint += ": see docs/how-to/write-an-app.md"
    return f"{kind} has no {name}", hint


def _suggest_replace_call(file: str, line: int) -> str:
    """Return the hint for a line that assigns a part of a `NamedTuple`."""

    def format_hint(record_node: ast.expr, field_name: str, value: ast.expr) -> str:
        record = ast.unparse(record_node)
        suffix = ", and write it back to its map" if isinstance(record_node, ast.Name) else ""
        return f"write `{record} = {record}._replace({field_name}={ast.unparse(value)})`{suffix}"

    with suppress(SyntaxError):
        match ast.parse(read_line(file, line)).body:
            case [ast.Assign([ast.Attribute(record_node, field_name)], value)]:
                return format_hint(record_node, field_name, value)
            case [ast.AugAssign(ast.Attribute(record_node, field_name) as target, op, operand)]:
                return format_hint(record_node, field_name, ast.BinOp(target, op, operand))
    return "create a new NamedTuple with _replace, and write it back"
