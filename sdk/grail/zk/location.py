"""Finds the line of an app's code that adds a constraint, for error messages.

Stack frames in `grail.zk` and `grail.contract` are skipped. For example, if a range check inside a
division fails, the error names the app's line that divides.
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from functools import lru_cache
from pathlib import PurePath
from types import FrameType
from typing import NoReturn

from grail.errors import RefusalKind, Unsatisfied, escaped
from grail.native import R
from grail.runtime.cell_names import find_cell_name
from grail.runtime.code_origin import (
    LANGUAGE,
    find_origin,
)
from grail.zk.refusal_kinds import (
    classify_rule_message,
    is_overdraft_message,
    is_partial_sale_message,
    is_price_age_message,
    is_shift_message,
    is_wide_result_message,
)

_STANDARD_HELPERS = frozenset({"collections.abc", "copy", "enum"})
"""Standard modules that run as a part of the language. The first has methods of lists."""

_OVERDRAFT_HINT = "insufficient balance: the call takes more out of the app than the app holds"

_PRICE_AGE_HINT = (
    "a price is valid from the block height at which it was signed, for as many blocks as the "
    "app's within= allows. The numbers are heights. Ask the oracle to sign the price again"
)

_PARTIAL_SALE_HINT = (
    "trade a smaller amount, which the exchange takes in full. To accept a partial sale, the app's "
    "author must write tx.swap(..., partial=True), and pay out or record the rest"
)

WIDE_PRODUCT_HINT = (
    "if the app multiplies and then divides, write mul_div(a, b, c) for a * b // c, and "
    "mul_div(a, b, 2**n) for a * b >> n. In an app with a U128 field or parameter, that product "
    "may have any size"
)

_HINTS = {
    RefusalKind.UNDERFLOW: "unsigned integer underflow: the call takes more than there is, so ask "
    "for less. If the result may be negative, the app's author must convert to I64 first",
    RefusalKind.UNKNOWN_TOKEN: "unsupported token: pass a token that a field of the app names. "
    "Its main UTXO holds no others, even with any_token=True. To hold another token, such an app "
    "needs a guarded coin with a Token field: tx.open(self.Box(token=token), {token: amount})",
}

_SHIFT_HINTS = {
    ">>": "in the app, write x >> min(n, 127): it has the same result if x fits 127 bits",
    "<<": "shift by less; in the app, limit n with min() or tx.require",
}

_deferred_line: ContextVar[tuple[str, int] | None] = ContextVar("deferred", default=None)


@contextmanager
def attribute_to_line(line: tuple[str, int] | None) -> Iterator[None]:
    """Attribute the block's constraints to an earlier line, whose work was deferred."""
    token = _deferred_line.set(line)
    try:
        yield
    finally:
        _deferred_line.reset(token)


def find_app_line() -> tuple[str, int]:
    """Return the file and line of the innermost stack frame in the app's own code."""
    if line := _deferred_line.get():
        return line
    frame = sys._getframe(1)  # noqa: SLF001, inspect.stack() is 1,000 times slower
    while is_language_frame(frame) and frame.f_back:
        frame = frame.f_back
    return frame.f_code.co_filename, frame.f_lineno


def raised_at(error: BaseException) -> tuple[str, int]:
    """Return the file and line of the app's code at which a Python error was raised."""
    frames = list(traceback.walk_tb(error.__traceback__))
    app_lines = [
        (f.f_code.co_filename, line) for f, line in frames if not is_language_frame(f)
    ] or [("", 0)]
    return [location for location in app_lines if location[0] == app_lines[0][0]][-1]


def is_language_frame(frame: FrameType) -> bool:
    """Return whether a frame belongs to the SDK's language, and not to an app."""
    name: str = frame.f_globals.get("__name__", "")
    return find_origin(name) in LANGUAGE or name in _STANDARD_HELPERS


def format_location(file: str, line: int) -> str:
    """Format a location for errors: `app.py:12`, or in a notebook `Cell In[3], line 12`."""
    ipython = sys.modules.get("IPython")
    shell = None if ipython is None else ipython.get_ipython()
    cell = None if shell is None else find_cell_name(file, shell)
    return f"{_get_base_name(file)}:{line}" if cell is None else f"{cell}, line {line}"


@lru_cache(256)
def _get_base_name(file: str) -> str:
    return PurePath(file).name


def format_without_location(error: Exception) -> str:
    """Return the text of an error from outside an app's methods, without the compiler's line."""
    return str(error).removeprefix(f"{format_location(*find_app_line())}: ")


def center_field_element(value: int) -> int:
    """Return a field element as a signed number: r - 3 becomes -3, where r is the field's order."""
    return value if value <= R // 2 else value - R


def make_unsatisfied_error(
    message: str,
    file: str,
    line: int,
    values: Mapping[str, int],
    hidden: tuple[str, ...] = (),
    *,
    kind: RefusalKind | None = None,
) -> Unsatisfied:
    """Return the error for a failed constraint, with its line, its message and these values.

    Give the `kind` if the message is no longer the rule's own.
    """
    kind = kind or classify_rule_message(message)
    details = [f"{name} = {center_field_element(value)}" for name, value in values.items()]
    details += [f"{name} is private" for name in hidden]
    text = f"{format_location(file, line)}: {message}" if file else message
    if details:
        text += f" ({', '.join(details)})"
    hint = _find_hint(message, kind)
    error = Unsatisfied(escaped(text), file=file, line=line, values=values, hint=hint)
    error.kind = kind
    if is_overdraft_message(message):
        error.error_code = "insufficient_balance"
    return error


def _find_hint(message: str, kind: RefusalKind) -> str:
    if is_overdraft_message(message):
        return _OVERDRAFT_HINT
    if is_price_age_message(message):
        return _PRICE_AGE_HINT
    if is_partial_sale_message(message):
        return _PARTIAL_SALE_HINT
    if is_wide_result_message(message):
        return WIDE_PRODUCT_HINT
    for operator, hint in _SHIFT_HINTS.items():
        if is_shift_message(message, operator):
            return hint
    return _HINTS.get(kind, "")


def raise_unsatisfied(message: str, values: Mapping[str, int]) -> NoReturn:
    """Raise `Unsatisfied` for constants that break a rule. The error names the app's line."""
    file, line = find_app_line()
    raise make_unsatisfied_error(message, file, line, values)
