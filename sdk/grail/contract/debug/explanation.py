"""Writes the statement that refused a call, with its operands and locals, as pytest does."""

from __future__ import annotations

import ast
import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import TracebackType

from grail.contract.debug.recorder import Operand, Statement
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


def value_text(value: int | str) -> str:
    """Return the text of a recorded value."""
    return escaped(value) if isinstance(value, str) else f"{value:,}"


def explained(
    failed: Sequence[Statement],
    without_source: tuple[TracebackType, Mapping[str, int | str]] | None = None,
) -> str:
    """Return the text for the statements that were running, or for one frame and its locals."""
    if without_source is not None:
        step, variables = without_source
        code = step.tb_frame.f_code
        head = f"{location.place(code.co_filename, step.tb_lineno)}, in {code.co_name}"
        return "\n".join([head, *_aligned(_locals(variables, ()))])
    lines = []
    for statement in failed:
        code = statement.frame.f_code
        lines += [f"{location.place(code.co_filename, statement.node.lineno)}, in {code.co_name}"]
        rows = [*_operands(statement, is_last=statement is failed[-1])][:MAX_ROWS]
        rows += _locals(statement.variables, [text.strip() for text, _ in rows])
        lines += [f"  {escaped(statement.text)}", *_aligned(rows)]
    return "\n".join(lines)


def _locals(variables: Mapping[str, int | str], shown: Sequence[str]) -> list[Row]:
    rows = [(f"    {n}", value_text(value)) for n, value in variables.items() if n not in shown]
    return [("  other locals" if shown else "  locals", ""), *rows[:MAX_ROWS]] if rows else []


def _aligned(rows: Sequence[Row]) -> list[str]:
    width = max((len(text) for text, value in rows if value and len(text) <= MAX_COLUMN), default=0)
    return [f"{escaped(text):{width}}  = {value}" if value else text for text, value in rows]


def _operands(statement: Statement, *, is_last: bool) -> Iterator[Row]:
    """Yield the values in a statement. The parts of an expression are indented below it."""
    operands = [each for each in statement.operands if not each.of.is_result]
    failing = next((each for each in operands[::-1] if is_last and not each.is_done), None)
    values = {each.of.node: each.value for each in operands if each.is_done}
    above: list[Operand] = []
    seen: set[Row] = set()
    for operand in [*operands, None]:
        while above and (operand is None or above[-1].depth >= operand.depth):
            ended = above.pop()
            for side in ended.of.node.values if isinstance(ended.of.node, ast.BoolOp) else ():
                if side not in values and not isinstance(side, ast.Constant):
                    yield f"{'  ' * (len(above) + 3)}{ast.unparse(side)}", "(not evaluated)"
        if operand is None or (value := _value(operand, failing, statement, values)) is None:
            continue
        row = operand.of.text, value
        if row not in seen and value.replace(",", "") != row[0].replace("_", ""):
            seen.add(row)
            yield f"{'  ' * (len(above) + 2)}{row[0]}", value
            above.append(operand)


def _value(
    operand: Operand,
    failing: Operand | None,
    statement: Statement,
    values: Mapping[ast.expr, int | str | None],
) -> str | None:
    node = operand.of.node
    if operand is not failing:
        is_message = isinstance(node, ast.JoinedStr)
        return None if operand.value is None or is_message else value_text(operand.value)
    if isinstance(statement.node, ast.Expr) and node is statement.node.value:
        return None  # the statement itself
    if isinstance(node, ast.BinOp) and (op := _OPERATORS.get(type(node.op))):
        a, b = (getattr(n, "value", None) if n not in values else values[n] for n in _sides(node))
        if isinstance(a, int) and isinstance(b, int):
            result = op(int(a), int(b))
            size = "below zero" if -(1 << 128) < result < 0 else f"{result.bit_length()} bits"
            return f"{result:,} (refused: {size})"
    return "(refused)"


def _sides(node: ast.BinOp) -> tuple[ast.expr, ast.expr]:
    return node.left, node.right
