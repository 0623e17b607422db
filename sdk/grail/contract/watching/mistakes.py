"""Explains Python's own errors in a method, in the words of the app's language.

The compiler and the simulation run a method on different classes, and give the same explanation.
"""

from __future__ import annotations

import ast
import inspect
import linecache
import re
from contextlib import suppress

from grail.contract.call import Call
from grail.contract.held import Held
from grail.contract.language.public_names import type_name, with_public_names
from grail.display.user_input import nearest
from grail.errors import InvalidInput
from grail.zk import location

_TIME = "an app counts time in blocks: write tx.height"
_PAY = "write tx.pay_out(token, amount, to=who), or tx.pay_in(token, amount)"
_HELD = "an app sees only what its own coins hold: write self.holds(token)"
_HABITS = {
    **dict.fromkeys(("timestamp", "time", "now", "block", "number"), _TIME),
    **dict.fromkeys(("origin", "msg", "caller"), "write tx.sender"),
    **dict.fromkeys(("transfer", "send", "transferFrom", "transfer_from", "safeTransfer"), _PAY),
    **dict.fromkeys(("balance", "balanceOf", "balance_of"), _HELD),
    **dict.fromkeys(("require", "revert"), 'write tx.require(condition, "why not")'),
    "value": "take an amount, and call tx.pay_in(grail.SATS, amount)",
    "totalSupply": "write self.shares for the app's own token",
}
"""What to write in place of the names that Solidity and Vyper have."""

_BY_TEXT = {
    "not supported between": "only numbers have an order: compare other values with == and !=",
    "is not callable": "it is a value: leave out the brackets, as in tx.sender",
    "support item assignment": "a map's key may be a tuple: Map[tuple[Owner, Owner], U64]",
    "coin.__init__": "name each field: self.Locker(owner=tx.sender)",
    "tx.emit(": 'name each value: tx.emit("Voted", who=tx.sender)',
    "tx.open(": "write tx.open(coin, {token: amount})",
    "'Hash'": "a hash can be compared, stored and hashed, but it is no number",
    "'Bytes32'": "a Bytes32 can be compared, stored and hashed, but it is no number",
    "'str'": "a text can be compared, stored and hashed, and len(text) counts its characters",
    "'app'": "an app as a value has only its `token` and the actions of its interfaces: let an "
    "action return what you need, or name the app in a field that is fixed at the deploy",
    "'bool'": "for a number, write where(condition, 1, 0)",
}
"""Hints by a part of Python's message. Python gives these errors no other facts."""

_OF_A_CALL = re.compile(r"(tx|coin)\.(\w+)\(\) ")
_READ_ONLY = "can't set attribute"


def explained(error: Exception, at: str) -> InvalidInput:
    """Return the error for the app's author, for an error that Python has raised `at` a line."""
    said, hint = _told(error)
    hint = hint or "see docs/apps.md for the Python that works"
    return InvalidInput(f"{at}: {said or f'{type(error).__name__}: {error}'}", hint=hint)


def explain(error: Exception) -> None:
    """Raise `InvalidInput` with the app's line, if the error is about one of an app's values."""
    if _told(error)[0]:
        found = explained(error, location.place(*location.raised_at(error)))
        raise found.with_traceback(error.__traceback__) from None


def _told(error: Exception) -> tuple[str, str]:
    """Return what is wrong and a hint. The first is empty if Python's own text will do."""
    said = with_public_names(error)
    if isinstance(error, NameError):
        hint = _HABITS.get(error.name or "", "")
        return hint and said, hint
    if isinstance(error, AttributeError) and said == _READ_ONLY:
        return "a NamedTuple cannot be changed", _replacing(*location.raised_at(error))
    if isinstance(error, AttributeError) and error.name and _is_of_app(error.obj):
        return _missing(error.obj, error.name)
    hint = next((hint for part, hint in _BY_TEXT.items() if part in said), "")
    if call := _OF_A_CALL.match(said):
        method = getattr(Call if call[1] == "tx" else Held, call[2], None)
        if method is not None and not hint:
            parameters = [*inspect.signature(method).parameters.values()][1:]
            names = (p.name if p.default is p.empty else f"{p.name}=.." for p in parameters)
            hint = f"its parameters are {call[2]}({', '.join(names)})"
        what = "the coin's class" if call[2] == "__init__" else f"{call[2]}()"
        return f"{what} got other arguments than it takes", hint
    is_about_values = said != str(error) or re.search("'(Owner|Token|Hash|Bytes32)'", said)
    return (said, hint) if is_about_values else ("", "")


def _is_of_app(value: object) -> bool:
    return any(each.__module__.startswith("grail.contract.") for each in type(value).__mro__)


def _missing(holder: object, name: str) -> tuple[str, str]:
    kind = type_name(type(holder))
    if isinstance(holder, Call):
        known = [each for each in dir(Call) if not each.startswith("_")]
        hint = _HABITS.get(name) or nearest(name, known) or "see help(grail.Call)"
        return f"tx has no {name}", hint
    fields = (n for c in type(holder).__mro__ for n in dir(c) if not n.startswith("_"))
    similar = nearest(name, [*fields, *vars(holder)]) if hasattr(type(holder), "holds") else ""
    return f"{kind} has no {name}", similar or _HABITS.get(name) or _BY_TEXT.get(repr(kind), "")


def _replacing(file: str, line: int) -> str:
    """Return the hint for a line that assigns a part of a `NamedTuple`."""

    def written(whole: ast.expr, part: str, value: ast.expr) -> str:
        record = ast.unparse(whole)
        back = ", and write it back to its map" if isinstance(whole, ast.Name) else ""
        return f"write `{record} = {record}._replace({part}={ast.unparse(value)})`{back}"

    with suppress(SyntaxError):
        match ast.parse(linecache.getline(file, line).strip()).body:
            case [ast.Assign([ast.Attribute(whole, part)], value)]:
                return written(whole, part, value)
            case [ast.AugAssign(ast.Attribute(whole, part) as old, sign, change)]:
                return written(whole, part, ast.BinOp(old, sign, change))
    return "make a new one with _replace, and write it back"
