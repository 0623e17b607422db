"""Makes wallets, balances and other tables readable in the message of a failed `assert`.

pytest puts the `repr` of each operand on one line: it escapes the line breaks, and cuts out the
middle. It has no hook for that, so this module edits the finished message.
"""

from __future__ import annotations

import ast
import contextlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from textwrap import dedent, indent

ESCAPED_NEWLINE = "\\n"

PREFIX_LENGTHS = range(1_200, 5, -1)
"""How many characters pytest may keep before its `...`. That depends on the verbosity."""


@dataclass(frozen=True)
class _Operand:
    """A value whose `repr` has several lines."""

    text: str
    label: str
    is_table: bool  # otherwise it is a container of tables


def format_assertion(message: str, values: Iterable[object]) -> str:
    """Replace the tables in a message with short labels, and append each table once.

    `values` are the variables of the failed frame, which include the assertion's operands.
    """
    if ESCAPED_NEWLINE not in message:
        return message
    operands = _collect_operands(values)
    labels: dict[str, set[str]] = {}  # two values can have the same excerpt
    tables = []
    for operand in operands:
        excerpts = _find_excerpts(operand.text, message)
        for excerpt in excerpts:
            labels.setdefault(excerpt, set()).add(operand.label)
        if excerpts and operand.is_table:
            rows = operand.text.partition("\n")[2]
            tables.append(f"{operand.label}\n{indent(rows, '  ')}")
    for excerpt in sorted(labels, key=len, reverse=True):  # containers before their items
        message = message.replace(excerpt, " or ".join(sorted(labels[excerpt])))
    return "\n\n".join([_unescape_changed_tables(message, operands), *tables])


def append_named_tables(message: str, statement: str, variables: Mapping[str, object]) -> str:
    """Append the tables that an `assert` names, but that its message lacks.

    pytest leaves out the origin of an item, as in `bob.balance()["USD"]`, and of a compared dict.
    """
    nodes = list(ast.walk(ast.parse(dedent(statement))))
    if not any(isinstance(node, ast.Assert) for node in nodes):
        return message
    for name in dict.fromkeys(node.id for node in nodes if isinstance(node, ast.Name)):
        for operand in _collect_operands([variables.get(name)]):
            if operand.is_table and operand.text.partition("\n")[0] not in message:
                # `net.undo()` may have changed a wallet since the assertion.
                message += f"\n\n{name}, after the test:\n{indent(operand.text, '  ')}"
    return message


def _collect_operands(values: Iterable[object]) -> list[_Operand]:
    operands = []
    for value in values:
        # A test's variables can be in any state, and an error in a hook would end the whole run.
        with contextlib.suppress(Exception):
            operand = _describe_operand(value)
            if operand and "\n" in operand.text and operand not in operands:
                operands.append(operand)
    return operands


def _describe_operand(value: object) -> _Operand | None:
    type_name = type(value).__name__
    if _is_grail_object(value):
        text = repr(value)
        title = text.partition("\n")[0]
        label = title if " " in title else f"{type_name} {title}"
        return _Operand(text, f"<{label}>", is_table=True)
    if any(_is_grail_object(item) for item in _list_items(value)):
        return _Operand(repr(value), f"<{type_name}>", is_table=False)
    return None


def _is_grail_object(value: object) -> bool:
    return any(base.__module__.startswith("grail.") for base in type(value).__mro__)


def _list_items(value: object) -> Iterable[object]:
    if isinstance(value, list | tuple | set):
        return value
    if isinstance(value, dict):
        return [*value, *value.values()]
    return list(getattr(value, "__dict__", {}).values())


def _find_excerpts(text: str, message: str) -> list[str]:
    """Return the forms, whole or shortened, in which a message quotes a text."""
    forms = [text]
    for length in PREFIX_LENGTHS:
        if 2 * length < len(text):
            forms.append(f"{text[:length]}...{text[-length:]}")
            forms.append(f"{text[:length]}...{text[-length - 1 :]}")
    escaped_forms = [form.replace("\n", ESCAPED_NEWLINE) for form in forms]
    return [form for form in escaped_forms if form in message]


def _unescape_changed_tables(message: str, operands: list[_Operand]) -> str:
    """Restore the line breaks of tables that changed after the assertion, as in `net.undo()`."""
    titles = [operand.text.partition("\n")[0] for operand in operands]
    lines = []
    for line in message.split("\n"):
        has_table = any(f" {title}{ESCAPED_NEWLINE}" in line for title in titles)
        lines.append(line.replace(ESCAPED_NEWLINE, "\n        ") if has_table else line)
    return "\n".join(lines)
