"""The messages of an author's `raise`, `assert` and `tx.require`."""

from __future__ import annotations

import ast
import re
import traceback
from collections.abc import Mapping, Sequence
from functools import lru_cache

from grail.contract.app_class.call import ZERO_PAYOUT
from grail.contract.reflection import source
from grail.contract.reflection.instructions import is_at_raise
from grail.contract.reflection.source_match import parse_text
from grail.errors import Unsatisfied
from grail.runtime.code_origin import (
    Origin,
    find_origin,
    list_packages,
)


def is_raised_by_author(error: BaseException) -> bool:
    """Return whether a `raise` in the author's code raised this error to reject the call.

    An error of Python or of a library is a mistake, and no refusal.
    """
    if error.__traceback__ is None or isinstance(error, Unsatisfied):
        return False
    step = error.__traceback__
    while step.tb_next is not None:
        step = step.tb_next
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    places = [(f.f_globals.get("__name__") or "", f.f_code.co_filename) for f in frames]
    if source.is_foreign(*places[-1]) or not is_at_raise(step):
        return False
    module, file = places[-1]
    app_module = next(place for place in places if not source.is_foreign(*place))[0]
    return find_origin(module, file, list_packages([app_module])) is not Origin.LIBRARY


def format_rejection_message(error: Exception) -> str:
    """Return an error's rejection message. It names the error's class, except for `assert`."""
    if isinstance(error, AssertionError):
        return str(error) or "does not hold"
    text = ", ".join(map(str, error.args)) if type(error) is KeyError else str(error)
    return f"{type(error).__name__}: {text}" if text else type(error).__name__


def get_message_expressions(node: ast.AST) -> list[ast.expr]:
    """Return the expressions that a rule's message is made of."""
    match node:
        case ast.Assert(msg=ast.expr() as message):
            return [message]
        case ast.Call(func=ast.Attribute(attr="require"), args=args, keywords=keywords):
            return [*args[1:], *(keyword.value for keyword in keywords if keyword.arg == "message")]
        case ast.Raise(exc=ast.Call(args=args, keywords=keywords)):
            return [*args, *(keyword.value for keyword in keywords)]
        case ast.Raise(exc=ast.expr() as error):
            return [error]
    return []


def _is_computed(part: ast.expr) -> bool:
    return not isinstance(part, ast.Constant)


@lru_cache(64)
def find_computed_message_lines(text: str) -> frozenset[int]:
    """Return the lines of a file with a `raise`, or with a message that may have values."""
    nodes = [n for n in ast.walk(parse_text(text)) if isinstance(n, ast.stmt | ast.expr)]
    lines: set[int] = set()
    for node in nodes:
        if isinstance(node, ast.Raise) or any(map(_is_computed, get_message_expressions(node))):
            lines.update(range(node.lineno, (node.end_lineno or 0) + 1))
    return frozenset(lines)


def redact_message_values(
    message: str, stack: Sequence[ast.AST], module_globals: Mapping[str, object]
) -> str:
    """Return the part of a message that the source spells out, with ".." for all else.

    `stack` has the statement that refuses, after those that called it.
    """
    calls = [
        node for statement in stack for node in ast.walk(statement) if isinstance(node, ast.Call)
    ]
    arguments: list[ast.expr] = []
    for call in calls:
        arguments += call.args
        arguments += [keyword.value for keyword in call.keywords]
    if any(_resolve_string_constant(argument, module_globals) == message for argument in arguments):
        return message
    for part in (part for node in ast.walk(stack[-1]) for part in get_message_expressions(node)):
        if isinstance(part, ast.Attribute) and part.attr.isupper():  # a constant of the class
            return message
        pieces = [
            _resolve_string_constant(expression, module_globals)
            for expression in getattr(part, "values", [part])
        ]
        pattern = "".join(".*" if piece is None else re.escape(piece) for piece in pieces)
        if re.fullmatch(pattern, message, re.DOTALL):
            return "".join(".." if piece is None else piece for piece in pieces)
    return ".."


def _resolve_string_constant(node: ast.AST, module_globals: Mapping[str, object]) -> str | None:
    value = (
        node.value
        if isinstance(node, ast.Constant)
        else module_globals.get(getattr(node, "id", ""))
    )
    return value if isinstance(value, str) else None


def add_zero_payout_hint(error: Unsatisfied, message: str) -> None:
    """Tell an app's author how to allow a payout of 0, if the rule with this message forbids it."""
    if message == ZERO_PAYOUT:
        error.hint = (
            "the payout must be more than 0; to accept 0 in the app, write "
            "tx.pay_out(token, amount, allow_zero=True)"
        )
