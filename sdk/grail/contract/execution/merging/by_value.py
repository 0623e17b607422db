"""Expressions for which Python needs a concrete value: table lookups, and bools as numbers.

Each becomes merged branches: `a + (b < c)` is `a + (1 if b < c else 0)`, and a lookup compares the
index with each key. A method gets this rewrite only after its trace has raised `NeedsValue`, so
all other methods keep their ids.
"""

from __future__ import annotations

import ast
import operator
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, NoReturn

from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.composites.runs import run_branch as _branch
from grail.contract.datatypes.values import Condition, Id, Number
from grail.contract.execution.debug.recompile import build_hook_call
from grail.contract.execution.merging.bools import may_be_bool
from grail.contract.execution.merging.numbers import (
    ConditionalNumber,
    PlainNumberKind,
    combine_kinds,
    has_own_operators,
    split_by_kind,
)
from grail.contract.execution.merging.plan import get_merge_origins
from grail.contract.execution.traced.refusals import RefusedHere
from grail.contract.language.over_limit import OverLimit
from grail.contract.language.running import NO_ITEM, get_flow, raise_misuse
from grail.zk import location

MAX_TABLE_SIZE = 1_024
"""Maximum number of items of a table whose index is unknown when the app is compiled."""

_OPERATOR_NAMES: Mapping[type, str] = {
    ast.Add: "add",
    ast.Sub: "sub",
    ast.Mult: "mul",
    ast.FloorDiv: "floordiv",
    ast.Mod: "mod",
}


class ArithmeticRewriter(ast.NodeTransformer):
    """Passes the operands of arithmetic through `arithmetic` and `operand`."""

    def visit(self, node: ast.AST) -> Any:
        """Return a node with its hooks."""
        if isinstance(node, ast.pattern):
            return node
        match self.generic_visit(node):
            case ast.BinOp(left, op, right) if type(op) in _OPERATOR_NAMES:
                return build_hook_call(
                    "arithmetic", ast.Constant(_OPERATOR_NAMES[type(op)]), left, right, anchor=node
                )
            case ast.AugAssign(op=op, value=value) as statement if type(op) in _OPERATOR_NAMES:
                statement.value = build_hook_call("operand", value, anchor=value)
            case ast.UnaryOp(ast.USub(), value) as negation:
                negation.operand = build_hook_call("operand", value, anchor=value)
        return node


def operand(value: Any) -> Any:
    """Return 1 or 0 for a condition, the value of an `IntEnum`, and any other value as it is."""
    if isinstance(value, Choice) and not has_own_operators(value.ENUM):
        return value._as_number()  # noqa: SLF001 -- public names belong to the app's methods
    return _branch(value, lambda: 1, lambda: 0) if isinstance(value, Condition | bool) else value


def arithmetic(name: str, left: Any, right: Any) -> Any:
    """Apply the function of `operator` with this name."""
    if (
        may_be_bool(left)
        and isinstance(right, Number)
        and list(split_by_kind(right)) != [PlainNumberKind.INT]
    ):
        raise_misuse(  # `bool.__mul__` would compute it in a simulation, without the app's checks
            "the result of `in`, `not` or bool() cannot be the left operand with an app's number",
            "convert it first, as in int(not done) * amount",
        )
    if isinstance(left, str | bytes):
        return getattr(operator, name)(left, right)
    return getattr(operator, name)(operand(left), operand(right))


def _sum_with_conditions(items: Iterable[Any], /, start: Any = 0) -> Any:
    for item in items:
        start = arithmetic("add", start, item)
    return start


def _convert_to_int(*args: Any, **kwargs: Any) -> Any:
    is_condition = len(args) == 1 and isinstance(args[0], Condition | Choice) and not kwargs
    return operand(args[0]) if is_condition else int(*args, **kwargs)


BUILTIN_REPLACEMENTS: Mapping[int, Callable[..., Any]] = {
    id(sum): _sum_with_conditions,
    id(int): _convert_to_int,
}


def is_symbolic(key: object) -> bool:
    """Return whether a key, or a part of it, is unknown when the app is compiled."""
    if type(key) is tuple:
        return any(map(is_symbolic, key))
    return isinstance(key, Number | Condition | Id)


def _reject_missing_item() -> NoReturn:
    raise RefusedHere(NO_ITEM, *location.find_app_line())


def look_up_symbolic_key(
    table: Any,
    key: Any,
    equal: Callable[[Any, Any], Any],
    default: Callable[[], Any] = _reject_missing_item,
) -> Any:
    """Return the item of a dict, a tuple, a list or a range. `equal` compares two keys."""
    if len(table) > MAX_TABLE_SIZE:
        raise_misuse(
            f"the table has {len(table):,} items, expected at most {MAX_TABLE_SIZE:,}",
            "store the items in a Map, and pass its entries to deploy()",
            OverLimit,
        )
    keys = list(table)
    flow = get_flow()
    if not isinstance(table, dict):
        key = convert_to_index(operand(key))
        is_unsigned = list(split_by_kind(key)) == [PlainNumberKind.UNSIGNED]
        keys = list(range(0 if is_unsigned else -len(table), len(table)))

    def search_keys() -> Any:
        for candidate in keys:
            _branch(
                equal(key, candidate), partial(flow.jump, "found", table[candidate]), lambda: None
            )
        return default()

    return flow.scope("found", search_keys)


def convert_to_index(number: Any) -> Any:
    """Convert a number to an index. As in a simulation, this does not round a quotient."""
    if not isinstance(number, Number | int):
        raise_misuse(
            "the index of a tuple or a list must be a number", "for other keys, write a dict"
        )
    parts = {**split_by_kind(number)}
    if part := parts.get(PlainNumberKind.UNSIGNED):
        if part.number._was_paid:  # noqa: SLF001 -- public names belong to the app's methods
            raise_misuse("this number is a quotient that was rounded up", "write U64(..) around it")
        parts[PlainNumberKind.UNSIGNED] = ConditionalNumber(part.when, Number(part.number._uint))  # noqa: SLF001
    return combine_kinds(parts, get_merge_origins(number))
