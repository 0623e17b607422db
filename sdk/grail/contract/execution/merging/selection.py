"""Merges two saved states: each value that differs becomes a choice between the two."""
# ruff: noqa: SLF001 -- the public names of these classes belong to the app's author

from __future__ import annotations

import dataclasses
from types import CellType
from typing import Any

from grail.contract.app_class.utxo_classes import Held
from grail.contract.datatypes.bytes32.traced import Bytes32, Split
from grail.contract.datatypes.composites.enums import Choice, get_enum_class
from grail.contract.datatypes.declarations.chosen_tokens import Units
from grail.contract.datatypes.list_fields import Cells
from grail.contract.datatypes.maps.recorder import JournalUsage
from grail.contract.datatypes.values import Condition, Id, Number, Signed, Text, Token, as_condition
from grail.contract.execution.merging import bools, copies, states
from grail.contract.execution.merging.numbers import (
    ONE,
    ZERO,
    ConditionalNumber,
    Masked,
    PlainNumberKind,
    combine_kinds,
    get_possible_enums,
    has_own_operators,
    is_number,
    split_by_kind,
)
from grail.contract.execution.merging.plan import (
    LISTS,
    ExactOption,
    MergePlan,
    Site,
    get_merge_origins,
)
from grail.contract.execution.merging.states import (
    Contents,
    Heap,
    MaybeAssigned,
    MaybeNone,
    TrackedAttributes,
    Unmergeable,
)
from grail.contract.language.running import get_flow
from grail.contract.language.texts import MAX_TEXT
from grail.errors import InvalidInput
from grail.zk.circuit import Field
from grail.zk.gadgets.bits import Bool, select_as_wire
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import SInt


class Differs(Exception):
    """Two states cannot share a circuit. The message says why."""


class HeapMerger:
    """Takes the values of the heap `if_true` where `selector` is 1, else those of `if_false`.

    `merged_lists` gets each list that was merged into a copy, and these copies.
    """

    def __init__(
        self,
        selector: Field,
        if_true: Heap,
        if_false: Heap,
        site: Site,
        plan: MergePlan,
        *,
        merges_tokens: bool,
    ) -> None:
        self._selector = selector
        self._heaps = (if_true, if_false)
        self._site = site
        self._plan = plan
        self._merges_tokens = merges_tokens
        self._cache: dict[tuple[int, int], Any] = {}
        self._merges_lists = True
        self.merged_lists: list[copies.MergedList] = []

    def merge_heaps(self, dead_ids: set[int]) -> Heap:
        """Return the merged heap, without the variables that have these `id`s."""
        true_heap, false_heap = self._heaps
        merged = {
            key: entry for key, entry in (true_heap | false_heap).items() if key not in dead_ids
        }
        for key, (obj, true_contents) in true_heap.items():
            if key not in false_heap or key in dead_ids:
                continue
            _, false_contents = false_heap[key]
            if not states.are_contents_identical(true_contents, false_contents):
                merged[key] = obj, self._merge_contents(obj, true_contents, false_contents)
        return merged

    def _merge_contents(self, obj: Any, a: Contents, b: Contents) -> Contents:
        if isinstance(obj, CellType):
            return self._merge_variable(a, b)
        if isinstance(obj, Number):
            return states.copy_contents(self._merge_unsigned(obj, obj))
        if isinstance(obj, Cells):
            return self._merge_conversions(obj, obj)
        if isinstance(obj, Units):
            return self._merge_holdings(a, b)
        if isinstance(obj, TrackedAttributes) and obj.names == ("_used_at",):
            return {"_used_at": a["_used_at"] or b["_used_at"]}
        if not (a.keys() == b.keys() if isinstance(obj, Held) else states.has_same_keys(a, b)):
            raise Differs("a list or a dict whose size depends on a condition")
        return {key: self.value(value, b[key]) for key, value in a.items()}

    def _merge_variable(self, a: Contents, b: Contents) -> Contents:
        values = [*a.values(), *b.values()]
        if conflict_sites := [side.sites for side in values if isinstance(side, Unmergeable)]:
            return {0: Unmergeable(frozenset().union(*conflict_sites))}
        first, *second = (
            side.value if isinstance(side, MaybeAssigned) else side for side in values
        )
        self._merges_lists = (self._site, LISTS) in self._plan.forks
        try:
            value = self._merge_optional(first, *second) if second else first
        except Differs:
            # Nothing may read this variable. If something does, merge its lists first, then fork.
            site = self._site if self._merges_lists else (self._site, LISTS)
            return {0: Unmergeable(frozenset([site]))}
        finally:
            self._merges_lists = True
        is_set = self._select_field(_is_assigned(a), _is_assigned(b))
        return {0: value if is_set.is_constant else MaybeAssigned(value, is_set)}

    def _merge_optional(self, a: Any, b: Any) -> Any:
        """Merge two values of a variable, which unlike other places can hold a `MaybeNone`."""
        may_be_none = any(side is None or isinstance(side, MaybeNone) for side in (a, b))
        if a is b or not (may_be_none and self._plan.request_fallback()):
            return self.value(a, b)
        true_side = _to_maybe_none(a)
        false_side = _to_maybe_none(b)
        if a is None:
            value = false_side.value
        elif b is None:
            value = true_side.value
        else:
            value = self.value(true_side.value, false_side.value)
        return MaybeNone(value, self._select_field(true_side.is_set, false_side.is_set))

    def _merge_holdings(self, a: Contents, b: Contents) -> Contents:
        def get_amount(contents: Contents, token: Any) -> Number:
            units = Units()
            others: dict[Any, Number] = contents["others"]
            if token in others:
                return others[token]
            units.others = others
            return Number(token.get_other_balance(units))

        tokens = a["others"] | b["others"]
        return {
            "own": {ref: self.value(units, b["own"][ref]) for ref, units in a["own"].items()},
            "others": {
                token: self.value(get_amount(a, token), get_amount(b, token)) for token in tokens
            },
            "lines": a["lines"] | b["lines"],
        }

    def _merge_conversions(self, a: Cells, b: Cells) -> Contents:
        """Merge a list field's converted items. Each is valid only on a side that checked it."""
        true_conversions = self._saved(a, 0)
        false_conversions = self._saved(b, 1)
        conversions = {
            key: pair
            for key, pair in true_conversions.items()
            if false_conversions.get(key) is pair
        }
        true_items = self._get_saved_items(a.items, 0)
        false_items = self._get_saved_items(b.items, 1)
        for x, y in zip(true_items, false_items, strict=False):
            are_both_converted = id(x) in true_conversions and id(y) in false_conversions
            is_already_kept = x is y and id(x) in conversions
            if not are_both_converted or is_already_kept:
                continue
            item = self.value(x, y)
            if item is not x or x is y:
                converted = self.value(true_conversions[id(x)][1], false_conversions[id(y)][1])
                conversions[id(item)] = item, converted
        return conversions

    def _saved(self, obj: Any, side: int) -> Contents:
        heap = self._heaps[side]
        return heap[id(obj)][1] if id(obj) in heap else states.copy_contents(obj)

    def _get_saved_items(self, items: list[Any], side: int) -> list[Any]:
        return list(self._saved(items, side).values())

    # ---- values

    def _select_field(self, a: Field, b: Field) -> Field:
        return select_as_wire(Bool(self._selector), a, b)

    def value(self, a: Any, b: Any) -> Any:
        """Return the choice between two values. Raises `Differs`."""
        if a is b or (type(a) is type(b) and type(a) in {int, str, bytes, range} and a == b):
            return a
        key = (id(a), id(b))
        if key not in self._cache:
            # The entry keeps both values alive, so that their ids are not reused.
            merged = self._merge_by_type(a, b)
            self._cache[key] = merged, a, b
            if isinstance(merged, tuple | list) or _is_frozen_record(merged):
                get_flow().merged_copies[id(merged)] = merged, self._site
        return self._cache[key][0]

    def _merge_by_type(self, a: Any, b: Any) -> Any:
        if isinstance(a, Masked) or isinstance(b, Masked):
            return Masked.through(self.value, a, b)
        if any(isinstance(n, Choice) or type(n) in self._plan.enums for n in (a, b)):
            return self._merge_enum_members(a, b)
        if is_number(a) and is_number(b):
            return self._merge_numbers(a, b)
        if isinstance(a, bool | Condition) and isinstance(b, bool | Condition):
            return self._merge_conditions(a, b)
        if isinstance(a, Id | str | bytes) and isinstance(b, Id | str | bytes):
            return self._record_origins(self._merge_ids(a, b), a, b)
        if isinstance(a, JournalUsage):
            return a.either(b)
        is_tuple = type(a) is tuple or (isinstance(a, tuple) and hasattr(a, "_fields"))
        if is_tuple and type(a) is type(b) and len(a) == len(b):
            return tuple.__new__(type(a), list(map(self.value, a, b)))
        if type(a) is type(b) and type(a) in {list, Cells} and self._merges_lists:
            return self._merge_lists(a, b)
        if type(a) is type(b) and _is_frozen_record(a) and self._plan.request_fallback():
            return self._merge_frozen_records(a, b)
        names = " and ".join(sorted(set(map(_describe_type, (a, b)))))
        raise Differs(f"a choice between {names}")

    def _merge_frozen_records(self, a: Any, b: Any) -> Any:
        names = [part.name for part in dataclasses.fields(a)]
        if any(getattr(side, "__dict__", {}).keys() - names for side in (a, b)):
            raise Differs("a choice between records that have attributes other than their fields")
        record = object.__new__(type(a))
        for name in names:
            object.__setattr__(record, name, self.value(getattr(a, name), getattr(b, name)))
        return record

    def _merge_enum_members(self, *sides: Any) -> Choice:
        enum, other = (n.ENUM if isinstance(n, Choice) else type(n) for n in sides)
        if enum is not other:
            raise Differs("a choice between a member of an enum and another value")
        kind = get_enum_class(enum)
        return kind(self._select_field(*(kind.assigned(side).field for side in sides)))

    def _merge_conditions(self, *sides: Any) -> Condition:
        a, b = map(bools.decided, sides)
        merged = Condition(
            Bool(self._select_field(as_condition(a).element, as_condition(b).element))
        )
        if a is True or b is True:  # only the other side can fail
            merged.compared = as_condition(b if a is True else a).compared
        self._record_origins(merged, a, b)
        is_bool = ExactOption.BOOLS in self._plan.exact and any(map(bools.may_be_bool, sides))
        return bools.mark_as_bool(merged, get_merge_origins(merged)) if is_bool else merged

    def _record_origins(self, merged: Any, a: Any, b: Any) -> Any:
        if isinstance(merged, Token) or not all(isinstance(n, Condition | Id) for n in (a, b)):
            self._plan.constants.add(self._site)
            vars(merged)["merged_at"] = get_merge_origins(a, b) | {self._site}
        elif origins := get_merge_origins(a, b):
            vars(merged)["merged_at"] = origins | {self._site}
        return merged

    def _merge_ids(self, a: Any, b: Any) -> Id:
        kinds: set[Any] = {Text if type(side) is str else type(side) for side in (a, b)}
        kinds = {Bytes32 if issubclass(side_type, bytes) else side_type for side_type in kinds}
        kind = kinds.pop()
        is_long = any(isinstance(n, str) and len(n.encode()) > MAX_TEXT for n in (a, b))
        if (
            kinds
            or is_long
            or not issubclass(kind, Id)
            or (kind is Token and not self._merges_tokens)
        ):
            raise Differs("a choice between tokens, long strings, or values of two types")
        try:
            x = kind.assigned(a)
            y = kind.assigned(b)
        except InvalidInput:
            raise Differs("a choice between strings or bytes that no field can hold") from None
        if isinstance(x, Split):
            return x.proven(*map(self._select_field, x.pieces, y.pieces))
        merged_id: Id = kind(self._select_field(x.field, y.field))
        return merged_id

    def _merge_lists(self, a: Any, b: Any) -> Any:
        if isinstance(a, Cells):
            if a._of is not b._of:
                raise Differs("a choice between two list fields")
            cells = object.__new__(Cells)
            vars(cells).update(vars(a), items=self.value(a.items, b.items))
            cells._converted = self._merge_conversions(a, b)
            return cells
        true_items = self._get_saved_items(a, 0)
        false_items = self._get_saved_items(b, 1)
        if len(true_items) != len(false_items):
            raise Differs("a list whose length depends on a condition")
        merged = list(map(self.value, true_items, false_items))
        self.merged_lists.append(copies.MergedList(self._selector, (a, b), merged))
        return merged

    def _merge_numbers(self, a: Any, b: Any) -> Any:
        enums = get_possible_enums(a, b)
        if any(map(has_own_operators, enums)):
            raise Differs("a choice between members of an enum that defines operators")
        true_parts = split_by_kind(a)
        false_parts = split_by_kind(b)
        kinds = [kind for kind in PlainNumberKind if kind in true_parts or kind in false_parts]
        parts = dict[PlainNumberKind, ConditionalNumber]()
        for kind in kinds:
            x = true_parts.get(kind)
            y = false_parts.get(kind)
            if kind is kinds[-1]:
                condition = ONE - sum((part.when for part in parts.values()), ZERO)
            else:
                condition = self._select_field(x.when if x else ZERO, y.when if y else ZERO)
            numbers = x.number if x else None, y.number if y else None
            merge = self._merge_unsigned if kind is PlainNumberKind.UNSIGNED else self._merge_signed
            parts[kind] = ConditionalNumber(condition, merge(*numbers))
        if PlainNumberKind.INT in parts:
            self._plan.constants.add(self._site)
        return combine_kinds(parts, get_merge_origins(a, b) | {self._site}, enums)

    def _merge_signed(self, a: Any, b: Any) -> Any:
        if a is None or b is None:
            return b if a is None else a
        x = a.sint
        y = b.sint
        return Signed(
            SInt(self._select_field(x.field, y.field), min(x.low, y.low), max(x.high, y.high))
        )

    def _merge_unsigned(self, a: Any, b: Any) -> Number:
        """Merge two unsigned numbers without rounding: the result keeps the remainder."""
        sides = [
            (n, *self._get_value_and_remainder(n, side))
            for side, n in enumerate((a, b))
            if n is not None
        ]
        first, x, x_remainder = sides[0]
        last, y, y_remainder = sides[-1]
        if (
            len(sides) == 1
            and not states.is_unrounded_quotient(first)
            and id(first) not in self._heaps[a is None]
        ):
            return first  # type: ignore[no-any-return]
        kind = type(first) if type(first) is type(last) else Number
        merged: Number = kind(UInt(self._select_field(x.field, y.field), max(x.bound, y.bound)))
        if (remainder := self._select_field(x_remainder, y_remainder)).terms:
            merged._left_over = remainder
        for number, _, side_remainder in sides:
            if side_remainder.terms and a is not b:
                copies.link_quotient_copy(number, merged, self._site)
        return merged

    def _get_value_and_remainder(self, number: Number, side: int) -> tuple[UInt, Field]:
        uint, remainder, rounded_value = self._saved(number, side).values()
        if rounded_value is not None:
            return rounded_value, ZERO
        return uint, ZERO if remainder is None else remainder


def _to_maybe_none(value: object) -> MaybeNone:
    if isinstance(value, MaybeNone):
        return value
    return MaybeNone(value, ZERO if value is None else ONE)


def _is_frozen_record(value: object) -> bool:
    options = getattr(type(value), "__dataclass_params__", None)
    if options is None or states.belongs_to_sdk(value):
        return False
    return bool(options.frozen and options.eq)  # without `eq`, a copy would not equal its original


def _is_assigned(variable: Contents) -> Field:
    if not variable:
        return ZERO
    return variable[0].is_set if isinstance(variable[0], MaybeAssigned) else ONE


def _describe_type(value: object) -> str:
    if isinstance(value, Held):
        return "coins"
    if isinstance(value, Number | Condition) or is_number(value):
        return "a condition" if isinstance(value, Condition) else "a number"
    if value is None:
        return "None"
    return "lists" if isinstance(value, list | Cells) else "objects"
