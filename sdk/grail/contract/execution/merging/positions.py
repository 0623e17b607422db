"""Slices, `pop`, `insert` and `remove` at a position that is unknown when the app is compiled.

Each becomes a branch for each position. Slices of different lengths cannot merge, so they fork.
But `sum(items[:n])` and the like are computed inside those branches, and their results merge.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from grail.contract.datatypes.composites.containers import PackedList
from grail.contract.datatypes.list_fields import Cells
from grail.contract.datatypes.values import Number, Signed
from grail.contract.execution.debug.recompile import build_hook_call, copy_locations
from grail.contract.execution.functions.text_length import length
from grail.contract.execution.merging import by_value
from grail.contract.execution.merging.conditions import branch, identity, reject_call
from grail.contract.execution.merging.lookups import find_item_index
from grail.contract.language.over_limit import OverLimit
from grail.contract.language.running import NO_ITEM, get_flow, raise_misuse

MAX_SLICE_LENGTHS = 8
"""Maximum number of lengths that a slice may have. Each needs one of the method's circuits."""

_REDUCERS = (sum, min, max, any, all, len, length)
_REDUCER_NAMES = frozenset({"sum", "min", "max", "any", "all", "len"})

_LOOP_HINT = (
    "go through all items, and test the position: for i, item in enumerate(items): if i < n"
)


class SliceRewriter(ast.NodeTransformer):
    """Passes each slice that is read through the hook `sliced` or `reduced`."""

    def visit(self, node: ast.AST) -> Any:
        """Return a node with its hooks."""
        match node:
            case ast.Call(ast.Name(name), [ast.Subscript(items, ast.Slice() as ends)]) if (
                name in _REDUCER_NAMES
            ):
                function = build_hook_call("reduced", node.func, anchor=node)
                arguments = self._list_arguments(items, ends)
                keywords = list(map(self.visit, node.keywords))
                return copy_locations(ast.Call(function, arguments, keywords), node)
            case ast.Subscript(items, ast.Slice() as ends, ast.Load()):
                return build_hook_call("sliced", *self._list_arguments(items, ends), anchor=node)
        return self.generic_visit(node)

    def _list_arguments(self, items: ast.expr, ends: ast.Slice) -> list[ast.expr]:
        parts = items, ends.lower, ends.upper, ends.step
        return [self.visit(part or ast.Constant(None)) for part in parts]


class _Position:
    """A position in a sequence of `size` items. `cases` are its values that act differently.

    The first case also stands for all smaller values, and the last for all larger ones.
    """

    def __init__(self, value: Any, size: int) -> None:
        value = by_value.operand(value)
        self._value = by_value.convert_to_index(value) if isinstance(value, Number) else value
        self.cases = [self._value]
        if isinstance(self._value, Number):
            if isinstance(self._value, Signed):
                bounds = self._value.sint.low, self._value.sint.high
            else:
                bounds = 0, self._value.uint.bound
            first, last = (max(-size - 1, min(bound, size)) for bound in bounds)
            self.cases = list(range(first, last + 1))

    def choose(self, compute: Callable[[Any], Any]) -> Any:
        """Return `compute(position)`, with a branch for each case."""
        if len(self.cases) == 1:
            return compute(self.cases[0])
        flow = get_flow()

        def finish_with(case: int) -> None:
            flow.jump("position", compute(case))

        def search_cases() -> Any:
            first, *middle, last = self.cases
            is_first = self._value <= first if first < 0 else self._value == first
            branch(is_first, partial(finish_with, first))
            for case in middle:
                branch(self._value == case, partial(finish_with, case))
            return compute(last)

        return flow.scope("position", search_cases)


def read_slice(
    items: Any, start: Any, stop: Any, step: Any, reduce: Callable[[Any], Any] = identity
) -> Any:
    """Return `reduce(items[start:stop:step])`."""
    is_sequence = isinstance(items, tuple | list | range | Cells | PackedList)
    if not is_sequence or not by_value.is_symbolic((start, stop)):
        return reduce(items[start:stop:step])
    if len(items) > by_value.MAX_TABLE_SIZE:
        raise_misuse(
            f"the table has {len(items):,} items, expected at most {by_value.MAX_TABLE_SIZE:,}",
            "store the items in a Map, and pass its entries to deploy()",
            OverLimit,
        )
    starts = _Position(start, len(items))
    stops = _Position(stop, len(items))
    case_count = len(starts.cases) * len(stops.cases)
    if min(len(starts.cases), len(stops.cases)) > 1 and case_count > by_value.MAX_TABLE_SIZE:
        raise_misuse(
            f"this slice has {case_count:,} (start, stop) pairs, expected at most "
            f"{by_value.MAX_TABLE_SIZE:,}",
            _LOOP_HINT,
            OverLimit,
        )
    if reduce is identity:
        _check_length_count(range(len(items)), starts, stops, step)
        # Only the fallback knows that the lengths of `items[:n]` and `items[n:]` add up.
        get_flow().plan.request_fallback()

    def read_from(first: int | None) -> Any:
        return stops.choose(lambda end: reduce(items[first:end:step]))

    with get_flow().track_variables([items]):  # a side may round a quotient among them
        return starts.choose(read_from)


def _check_length_count(indices: range, starts: _Position, stops: _Position, step: Any) -> None:
    lengths = {len(indices[start:stop:step]) for start in starts.cases for stop in stops.cases}
    if len(lengths) > MAX_SLICE_LENGTHS:
        raise_misuse(
            f"this slice may have {len(lengths)} lengths, expected at most {MAX_SLICE_LENGTHS}",
            f"pass it directly to sum, min, max, any, all or len; or {_LOOP_HINT}",
            OverLimit,
        )


def reduce_slice(
    function: object, merging_function: Callable[..., Any], /, *parts: Any, **options: Any
) -> Any:
    """Return `function(items[start:stop:step], **options)`."""
    items, start, stop, step = parts
    is_builtin = any(function is reducer for reducer in _REDUCERS)
    # The author's code may change what no branch here saves, or catch the error of an empty slice.
    if not is_builtin or get_flow().is_in_try():
        return merging_function(read_slice(items, start, stop, step), **options)

    def reduce_items(part: Any) -> Any:
        if function in {min, max} and len(part) == 0 and "default" not in options:
            reject_call(NO_ITEM)
        return merging_function(part, **options)

    if "key" in options:  # also the author's code
        return reduce_items(read_slice(items, start, stop, step))
    return read_slice(items, start, stop, step, reduce_items)


def _copy_items(items: Any) -> list[Any]:
    """Return a list's items. Those of a field stay unconverted, as other names of it see them."""
    return list(items.items if isinstance(items, Cells) else items)


def _pop_item(items: Any, index: Any = -1, /) -> Any:
    index = by_value.operand(index)
    if not isinstance(index, Number):
        return items.pop(index)

    def pop_at(position: int) -> tuple[Any, ...]:
        rest = _copy_items(items)
        if not -len(rest) <= position < len(rest):
            reject_call(NO_ITEM)
        return rest.pop(position), *rest

    is_field = type(items) is not list
    # As in a simulation, a list field checks the index, rounds it, and converts the item.
    field_item = items[index] if is_field else None
    item, *rest = _Position(index, len(items)).choose(pop_at)
    items[:] = rest
    return field_item if is_field else item


def _insert_item(items: Any, index: Any, item: object, /) -> None:
    index = by_value.operand(index)
    if not isinstance(index, Number):
        items.insert(index, item)
        return

    def insert_at(position: int) -> tuple[Any, ...]:
        new_items = _copy_items(items)
        new_items.insert(position, item)
        return tuple(new_items)

    # Python raises `OverflowError` for a position that does not fit an I64.
    index = Signed.assigned(by_value.convert_to_index(index))
    items[:] = _Position(index, len(items)).choose(insert_at)


def _remove_item(items: Any, item: object, /) -> None:
    _pop_item(items, find_item_index(items, item))


_LIST_METHODS: Mapping[str, Callable[..., Any]] = {
    "pop": _pop_item,
    "insert": _insert_item,
    "remove": _remove_item,
}


def find_method(owner: object, name: str) -> Callable[..., Any] | None:
    """Return what replaces `owner.name`, if that changes a list at a position, or None."""
    if type(owner) in {list, Cells, PackedList} and name in _LIST_METHODS:
        return partial(_LIST_METHODS[name], owner)
    return None
