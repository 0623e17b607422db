"""Formats the statement that rejected a call, with its operands and locals, as pytest does."""

from __future__ import annotations

import ast
import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import TracebackType

from grail.contract.execution.debug.recorder import ExecutedStatement, Operand
from grail.errors import escaped
from grail.zk import location

MAX_ROWS = 40
"""Maximum number of operands, and of locals, that are shown of one statement."""

MAX_COLUMN = 44
"""Values are aligned after expressions of at most this many characters."""

_OPERATORS: Mapping[type, Callable[[int, int], int]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
}

Row = tuple[str, str]


def format_recorded_value(value: int | str) -> str:
    """Return the text of a recorded value."""
    return escaped(value) if isinstance(value, str) else f"{value:,}"


def format_failed_statements(
    statements: Sequence[ExecutedStatement],
    without_source: tuple[TracebackType, Mapping[str, int | str]] | None = None,
) -> str:
    """Return the text for the statements that were running, or for one frame and its locals."""
    if without_source is not None:
        step, variables = without_source
        code = step.tb_frame.f_code
        heading = f"{location.format_location(code.co_filename, step.tb_lineno)}, in {code.co_name}"
        return "\n".join([heading, *_align_rows(_build_variable_rows(variables, ()))])
    lines = []
    for statement in statements:
        code = statement.frame.f_code
        place = location.format_location(code.co_filename, statement.node.lineno)
        lines += [f"{place}, in {code.co_name}"]
        is_last = statement is statements[-1]
        rows = list(_build_operand_rows(statement, is_last=is_last))[:MAX_ROWS]
        rows += _build_variable_rows(statement.variables, [text.strip() for text, _ in rows])
        lines += [f"  {escaped(statement.text)}", *_align_rows(rows)]
    return "\n".join(lines)


def _build_variable_rows(
    variables: Mapping[str, int | str], listed_names: Sequence[str]
) -> list[Row]:
    rows = [
        (f"    {n}", format_recorded_value(value))
        for n, value in variables.items()
        if n not in listed_names
    ]
    if not rows:
        return []
    heading = "  other locals" if listed_names else "  locals"
    return [(heading, ""), *rows[:MAX_ROWS]]


def _align_rows(rows: Sequence[Row]) -> list[str]:
    width = max((len(text) for text, value in rows if value and len(text) <= MAX_COLUMN), default=0)
    return [f"{escaped(text):{width}}  = {value}" if value else text for text, value in rows]


def _build_operand_rows(statement: ExecutedStatement, *, is_last: bool) -> Iterator[Row]:
    """Yield the values in a statement. The parts of an expression are indented below it."""
    operands = [candidate for candidate in statement.operands if not candidate.of.is_result]
    failed_operand = next(
        (candidate for candidate in operands[::-1] if is_last and not candidate.is_done), None
    )
    values = {candidate.of.node: candidate.value for candidate in operands if candidate.is_done}
    ancestors: list[Operand] = []
    seen: set[Row] = set()
    for operand in [*operands, None]:
        while ancestors and (operand is None or ancestors[-1].depth >= operand.depth):
            ancestor = ancestors.pop()
            for side in ancestor.of.node.values if isinstance(ancestor.of.node, ast.BoolOp) else ():
                if side not in values and not isinstance(side, ast.Constant):
                    yield f"{'  ' * (len(ancestors) + 3)}{ast.unparse(side)}", "(not evaluated)"
        if (
            operand is None
            or (value := _format_operand(operand, failed_operand, statement, values)) is None
        ):
            continue
        row = operand.of.text, value
        if row not in seen and value.replace(",", "") != row[0].replace("_", ""):
            seen.add(row)
            yield f"{'  ' * (len(ancestors) + 2)}{row[0]}", value
            ancestors.append(operand)


def _format_operand(
    operand: Operand,
    failed_operand: Operand | None,
    statement: ExecutedStatement,
    values: Mapping[ast.expr, int | str | None],
) -> str | None:
    node = operand.of.node
    if operand is not failed_operand:
        is_message = isinstance(node, ast.JoinedStr)
        return None if operand.value is None or is_message else format_recorded_value(operand.value)
    if isinstance(statement.node, ast.Expr) and node is statement.node.value:
        return None  # the statement itself
    if isinstance(node, ast.BinOp) and (op := _OPERATORS.get(type(node.op))):
        # A literal has no probe, so its value comes from its node.
        left, right = (
            values.get(side, getattr(side, "value", None)) for side in _get_operands(node)
        )
        if isinstance(left, int) and isinstance(right, int):
            result = op(int(left), int(right))
            size = "below zero" if -(1 << 128) < result < 0 else f"{result.bit_length()} bits"
            return f"{result:,} (refused: {size})"
    return "(refused)"


def _get_operands(node: ast.BinOp) -> tuple[ast.expr, ast.expr]:
    return node.left, node.right
