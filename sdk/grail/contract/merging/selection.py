"""Merges two saved states: each value that differs becomes a choice between the two."""
# ruff: noqa: SLF001 -- the public names of these classes belong to the app's author

from __future__ import annotations

from types import CellType
from typing import Any

from grail.contract.bytes32.traced import Bytes32, Split
from grail.contract.declarations.chosen_tokens import Units
from grail.contract.forms.enums import Choice, choice_of
from grail.contract.held import Held
from grail.contract.list_fields import Cells
from grail.contract.maps.recorder import Usage
from grail.contract.merging import bools, copies, states
from grail.contract.merging.numbers import (
    ONE,
    ZERO,
    Kind,
    Masked,
    Part,
    enums_of,
    has_own_operators,
    is_number,
    number_of,
    parts_of,
)
from grail.contract.merging.plan import LISTS, Exact, Plan, Site, origins_of
from grail.contract.merging.states import Attributes, Contents, Heap, Lost, Partly
from grail.contract.values import MAX_TEXT, Condition, Id, Number, Signed, Text, Token, as_condition
from grail.errors import InvalidInput
from grail.zk.circuit import Field
from grail.zk.gadgets.bits import Bool, choose
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import SInt


class Differs(Exception):
    """Two states cannot share a circuit. The message says why."""


class Merger:
    """Takes the values of the heap `one` where `yes` is 1, and else those of `other`.

    `lists` gets each list that was merged into a copy, and these copies.
    """

    def __init__(
        self, yes: Field, one: Heap, other: Heap, site: Site, plan: Plan, *, merges_tokens: bool
    ) -> None:
        self._yes, self._heaps, self._site, self._plan = yes, (one, other), site, plan
        self._merges_tokens = merges_tokens
        self._known: dict[tuple[int, int], Any] = {}
        self._merges_lists = True
        self.lists: list[copies.Choice] = []

    def heap(self, dead: set[int]) -> Heap:
        """Return the merged heap, without the variables that have these `id`s."""
        one, other = self._heaps
        merged = {key: each for key, each in (one | other).items() if key not in dead}
        for key, (thing, a) in one.items():
            if key in other and key not in dead and not states.is_same(a, b := other[key][1]):
                merged[key] = thing, self._contents(thing, a, b)
        return merged

    def _contents(self, thing: Any, a: Contents, b: Contents) -> Contents:
        if isinstance(thing, CellType):
            return self._variable(a, b)
        if isinstance(thing, Number):
            return states.contents(self._unsigned(thing, thing))
        if isinstance(thing, Cells):
            return self._conversions(thing, thing)
        if isinstance(thing, Units):
            return self._units(a, b)
        if isinstance(thing, Attributes) and thing.names == ("_used_at",):
            return {"_used_at": a["_used_at"] or b["_used_at"]}
        if not (a.keys() == b.keys() if isinstance(thing, Held) else states.has_same_keys(a, b)):
            raise Differs("a list or a dict whose size depends on a condition")
        return {key: self.value(value, b[key]) for key, value in a.items()}

    def _variable(self, a: Contents, b: Contents) -> Contents:
        given = [*a.values(), *b.values()]
        if lost := [each.sites for each in given if isinstance(each, Lost)]:
            return {0: Lost(frozenset().union(*lost))}
        first, *second = (each.value if isinstance(each, Partly) else each for each in given)
        self._merges_lists = (self._site, LISTS) in self._plan.forks
        try:
            value = self.value(first, *second) if second else first
        except Differs:
            return {0: Lost(frozenset([self._site if self._merges_lists else (self._site, LISTS)]))}
        finally:
            self._merges_lists = True
        is_set = self._field(_is_set(a), _is_set(b))
        return {0: value if is_set.is_constant else Partly(value, is_set)}

    def _units(self, a: Contents, b: Contents) -> Contents:
        def amount(saved: Contents, token: Any) -> Number:
            units = Units()
            units.others = saved["others"]
            return units.others[token] if token in units.others else Number(token.otherwise(units))

        tokens = a["others"] | b["others"]
        return {
            "own": {ref: self.value(each, b["own"][ref]) for ref, each in a["own"].items()},
            "others": {each: self.value(amount(a, each), amount(b, each)) for each in tokens},
            "lines": a["lines"] | b["lines"],
        }

    def _conversions(self, a: Cells, b: Cells) -> Contents:
        """A list field's conversion of an item holds only on a side that has checked it."""
        one, other = self._saved(a, 0), self._saved(b, 1)
        found = {key: pair for key, pair in one.items() if other.get(key) is pair}
        for x, y in zip(self._items(a.items, 0), self._items(b.items, 1), strict=False):
            if id(x) in one and id(y) in other and (x is not y or id(x) not in found):
                item = self.value(x, y)
                if item is not x or x is y:
                    found[id(item)] = item, self.value(one[id(x)][1], other[id(y)][1])
        return found

    def _saved(self, thing: Any, side: int) -> Contents:
        heap = self._heaps[side]
        return heap[id(thing)][1] if id(thing) in heap else states.contents(thing)

    def _items(self, items: list[Any], side: int) -> list[Any]:
        return [*self._saved(items, side).values()]

    # ---- values

    def _field(self, a: Field, b: Field) -> Field:
        return choose(Bool(self._yes), a, b)

    def value(self, a: Any, b: Any) -> Any:
        """Return the choice between two values. Raises `Differs`."""
        if a is b or (type(a) is type(b) and type(a) in {int, str, bytes, range} and a == b):
            return a
        if (key := (id(a), id(b))) not in self._known:
            self._known[key] = self._value(a, b), a, b
        return self._known[key][0]

    def _value(self, a: Any, b: Any) -> Any:
        if isinstance(a, Masked) or isinstance(b, Masked):
            return Masked.through(self.value, a, b)
        if any(isinstance(n, Choice) or type(n) in self._plan.enums for n in (a, b)):
            return self._member(a, b)
        if is_number(a) and is_number(b):
            return self._number(a, b)
        if isinstance(a, bool | Condition) and isinstance(b, bool | Condition):
            return self._condition(a, b)
        if isinstance(a, Id | str | bytes) and isinstance(b, Id | str | bytes):
            return self._marked(self._id(a, b), a, b)
        if isinstance(a, Usage):
            return a.either(b)
        is_tuple = type(a) is tuple or (isinstance(a, tuple) and hasattr(a, "_fields"))
        if is_tuple and type(a) is type(b) and len(a) == len(b):
            return tuple.__new__(type(a), [*map(self.value, a, b)])
        if type(a) is type(b) and type(a) in {list, Cells} and self._merges_lists:
            return self._list(a, b)
        names = " and ".join(sorted({*map(_described, (a, b))}))
        raise Differs(f"a choice between {names}")

    def _member(self, *sides: Any) -> Choice:
        enum, other = (n.ENUM if isinstance(n, Choice) else type(n) for n in sides)
        if enum is not other:
            raise Differs("a choice between a member of an enum and another value")
        kind = choice_of(enum)
        return kind(self._field(*(kind.assigned(each).field for each in sides)))

    def _condition(self, *sides: Any) -> Condition:
        a, b = map(bools.decided, sides)
        merged = Condition(Bool(self._field(as_condition(a).element, as_condition(b).element)))
        if a is True or b is True:  # only the other side can fail
            merged.compared = as_condition(b if a is True else a).compared
        self._marked(merged, a, b)
        is_bool = Exact.BOOLS in self._plan.exact and any(map(bools.may_be_bool, sides))
        return bools.marked(merged, origins_of(merged)) if is_bool else merged

    def _marked(self, merged: Any, a: Any, b: Any) -> Any:
        if isinstance(merged, Token) or not all(isinstance(n, Condition | Id) for n in (a, b)):
            self._plan.constants.add(self._site)
            vars(merged)["merged_at"] = origins_of(a, b) | {self._site}
        elif origins := origins_of(a, b):
            vars(merged)["merged_at"] = origins | {self._site}
        return merged

    def _id(self, a: Any, b: Any) -> Id:
        kinds: set[Any] = {Text if type(each) is str else type(each) for each in (a, b)}
        kinds = {Bytes32 if issubclass(each, bytes) else each for each in kinds}
        kind = kinds.pop()
        is_long = any(isinstance(n, str) and len(n.encode()) > MAX_TEXT for n in (a, b))
        if (
            kinds
            or is_long
            or not issubclass(kind, Id)
            or (kind is Token and not self._merges_tokens)
        ):
            raise Differs("a choice between tokens, long texts, or values of two types")
        try:
            x, y = kind.assigned(a), kind.assigned(b)
        except InvalidInput:
            raise Differs("a choice between texts or bytes that no field can hold") from None
        if isinstance(x, Split):
            return x.proven(*map(self._field, x.pieces, y.pieces))
        found: Id = kind(self._field(x.field, y.field))
        return found

    def _list(self, a: Any, b: Any) -> Any:
        if isinstance(a, Cells):
            if a._of is not b._of:
                raise Differs("a choice between two list fields")
            cells = object.__new__(Cells)
            vars(cells).update(vars(a), items=self.value(a.items, b.items))
            cells._converted = self._conversions(a, b)
            return cells
        one, other = self._items(a, 0), self._items(b, 1)
        if len(one) != len(other):
            raise Differs("a list whose length depends on a condition")
        merged = [*map(self.value, one, other)]
        self.lists.append(copies.Choice(self._yes, (a, b), merged))
        return merged

    def _number(self, a: Any, b: Any) -> Any:
        if any(map(has_own_operators, enums := enums_of(a, b))):
            raise Differs("a choice between members of an enum that defines operators")
        one, other = parts_of(a), parts_of(b)
        kinds, parts = [kind for kind in Kind if kind in one or kind in other], dict[Kind, Part]()
        for kind in kinds:
            x, y = one.get(kind), other.get(kind)
            if kind is kinds[-1]:
                when = ONE - sum((part.when for part in parts.values()), ZERO)
            else:
                when = self._field(x.when if x else ZERO, y.when if y else ZERO)
            numbers = x.number if x else None, y.number if y else None
            merge = self._unsigned if kind is Kind.UNSIGNED else self._signed
            parts[kind] = Part(when, merge(*numbers))
        if Kind.INT in parts:
            self._plan.constants.add(self._site)
        return number_of(parts, origins_of(a, b) | {self._site}, enums)

    def _signed(self, a: Any, b: Any) -> Any:
        if a is None or b is None:
            return b if a is None else a
        x, y = a.sint, b.sint
        return Signed(SInt(self._field(x.field, y.field), min(x.low, y.low), max(x.high, y.high)))

    def _unsigned(self, a: Any, b: Any) -> Number:
        """Merge without using a quotient: the result keeps the remainder."""
        given = [(n, *self._peek(n, side)) for side, n in enumerate((a, b)) if n is not None]
        (first, x, x_rest), (last, y, y_rest) = given[0], given[-1]
        if (
            len(given) == 1
            and not states.is_fresh(first)
            and id(first) not in self._heaps[a is None]
        ):
            return first  # type: ignore[no-any-return]
        kind = type(first) if type(first) is type(last) else Number
        merged: Number = kind(UInt(self._field(x.field, y.field), max(x.bound, y.bound)))
        if (rest := self._field(x_rest, y_rest)).terms:
            merged._left_over = rest
        for number, _, left_over in given:
            if left_over.terms and a is not b:
                copies.link(number, merged, self._site)
        return merged

    def _peek(self, number: Number, side: int) -> tuple[UInt, Field]:
        uint, rest, paid = self._saved(number, side).values()
        return (uint, ZERO if rest is None else rest) if paid is None else (paid, ZERO)


def _is_set(variable: Contents) -> Field:
    if not variable:
        return ZERO
    return variable[0].is_set if isinstance(variable[0], Partly) else ONE


def _described(value: object) -> str:
    if isinstance(value, Held):
        return "coins"
    if isinstance(value, Number | Condition) or is_number(value):
        return "a condition" if isinstance(value, Condition) else "a number"
    return "None" if value is None else "lists" if isinstance(value, list | Cells) else "objects"
