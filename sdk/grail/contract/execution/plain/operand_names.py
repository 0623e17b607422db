"""Names the numbers that rejected a call in plain Python, as a circuit's rules name theirs.

Each argument, field and holding is an object of its own, so its identity names it even in a helper.
The failed expression's source names the others, such as sums and the entries of maps. Nothing runs.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import islice
from typing import Any

from grail.contract.execution.plain.coins import PlainHeld
from grail.contract.execution.plain.ids import PlainToken
from grail.contract.execution.plain.numbers import ZERO
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.failed_operation import (
    BELOW_ZERO,
    IN_MAIN_UTXO,
    MINUS,
    FailedOperation,
    NamedOperand,
)

Span = tuple[int | None, ...]
"""The first and last line of an expression, and then its columns, as in `co_positions`."""

_UNKNOWN = ".."


def find_failed_operation(rejection: Refusal) -> FailedOperation | None:
    """Return the comparison or subtraction that has failed; None for any other rejection."""
    if rejection.compared:
        left, relation, right = rejection.compared
    elif rejection.message == BELOW_ZERO:
        left, relation, right = rejection.values["left"], MINUS, rejection.values["right"]
    else:
        return None
    steps = rejection.steps
    namer = _OperandNamer(rejection.call, steps[-1].tb_frame.f_locals if steps else {})
    left_node, right_node = _find_operand_nodes(rejection) or (None, None)
    operation = FailedOperation(
        namer.name_operand(left, left_node), relation, namer.name_operand(right, right_node)
    )
    match left_node:
        case ast.BinOp(term, ast.Mult(), ast.Constant(int(factor))) | ast.BinOp(
            ast.Constant(int(factor)), ast.Mult(), term
        ) if factor > 1 and relation not in {"", "other than", MINUS}:
            return operation.divide(factor, namer.name_expression(term))
    return operation


def _find_operand_nodes(rejection: Refusal) -> tuple[ast.expr, ast.expr] | None:
    if not (steps := rejection.steps) or rejection.call is None:
        return None
    code = steps[-1].tb_frame.f_code
    source = rejection.call.inputs[0].code.texts.get(code.co_filename, "")
    span = next(islice(code.co_positions(), steps[-1].tb_lasti // 2, None))
    return _index_operand_nodes(source).get(span)


@lru_cache(16)
def _index_operand_nodes(source: str) -> dict[Span, tuple[ast.expr, ast.expr]]:
    """Return the operands of each subtraction, and of each `require` of a single comparison."""
    try:
        module = ast.parse(source)
    except SyntaxError:  # a notebook's cell with magics
        return {}
    operands: dict[Span, tuple[ast.expr, ast.expr]] = {}
    for node in ast.walk(module):
        match node:
            case (
                ast.BinOp(left, ast.Sub(), right)
                | ast.AugAssign(left, ast.Sub(), right)
                | ast.Call(ast.Attribute(attr="require"), [ast.Compare(left, _, [right]), *_])
            ):
                span = node.lineno, node.end_lineno, node.col_offset, node.end_col_offset
                operands[span] = left, right
    return operands


class _OperandNamer:
    """Names the values of one `PlainCall`, given the variables of the function that failed."""

    def __init__(self, tx: Any, variables: Mapping[str, Any]) -> None:
        self._tx = tx
        self._variables = variables

    def name_operand(self, value: int, node: ast.expr | None) -> NamedOperand:
        return NamedOperand(self._name_object(value) or self.name_expression(node), int(value))

    def name_expression(self, node: ast.expr | None) -> str:
        match node:
            case ast.Name(name) if name in self._variables:
                return self._name_object(self._variables[name])
            case ast.Attribute(ast.Name(name), field) if isinstance(
                self._variables.get(name), PlainHeld
            ):
                return field
            case ast.Attribute(record, field) if record_name := self.name_expression(record):
                return f"{record_name}.{field}"
            case ast.Subscript(entries, _) if map_name := self.name_expression(entries):
                return f"{map_name}[{_UNKNOWN}]"
            case ast.BinOp(left, ast.Add() | ast.Sub() as operator, right):
                # `a - (b - c)` would need parentheses.
                last = "" if isinstance(right, ast.BinOp) else self.name_expression(right)
                sign = "+" if isinstance(operator, ast.Add) else "-"
                return f"{self.name_expression(left) or _UNKNOWN} {sign} {last or _UNKNOWN}"
        return ""

    def _name_object(self, value: object) -> str:
        if value is ZERO or type(value) is int:  # these are shared
            return ""
        return next((name for name, known in self._iter_named_objects() if known is value), "")

    def _iter_named_objects(self) -> Iterator[tuple[str, object]]:
        tx = self._tx
        yield from tx.arguments.items()
        for coin in tx.ever:
            yield from vars(coin).items()
        for name, token in vars(tx.main_utxo).items():
            if isinstance(token, PlainToken) and (slot := tx.places.get(token)) is not None:
                yield name + IN_MAIN_UTXO, tx.main_utxo._grail_units[slot]  # noqa: SLF001 -- hidden from apps
