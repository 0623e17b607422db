"""Saves and restores all that a side of a branch can change.

That is variables, lists, dicts, the author's own objects, coins, and quotients that `tx.pay_in` may
still round up. Maps and events are not saved: they record each write with its guard.
"""
# ruff: noqa: SLF001 -- the public names of these classes belong to the app's author

from __future__ import annotations

import gc
import operator
from collections.abc import Iterable, Iterator
from contextlib import suppress
from copy import copy
from dataclasses import dataclass
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import partial
from types import (
    BuiltinFunctionType,
    CellType,
    FunctionType,
    MethodType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, Generic

from grail.contract.declarations.chosen_tokens import Units
from grail.contract.held import Held, maps_of, several_of
from grail.contract.language.edition import Correction
from grail.contract.language.running import any_tokens
from grail.contract.list_fields import Cells
from grail.contract.merging.numbers import Masked, Mixed
from grail.contract.merging.plan import Origins
from grail.contract.values import Condition, Id, Number, Signed, Token
from grail.zk.circuit import Field

Contents = dict[Any, Any]

Heap = dict[int, tuple[Any, Contents]]
"""By its `id`, each object that can change, with its contents."""

ROUNDING = "_uint", "_left_over", "_paid"

_FIXED = (
    *(int, str, bytes, float, range, slice, frozenset, type, type(None), type(...)),
    *(ModuleType, Enum, Fraction, Decimal, Condition, Id),
)
_MAY_HIDE_STATE = frozenset, type, ModuleType, Enum
_SDK = "grail.contract.", "grail.zk.", "grail.protocol."
_IMMUTABLE_TYPE = 1 << 8
"""The flag of a class that is written in C."""


@dataclass(frozen=True, eq=False)
class Partly:
    """In a variable: a value that is there only if `is_set` is 1."""

    value: Any
    is_set: Field


@dataclass(frozen=True, eq=False)
class Lost:
    """In a variable: the sides had values that cannot merge. Using it makes these sites fork."""

    sites: Origins

    def unwrapped(self) -> tuple[Any, ...]:
        """Return the value that one side can still use, if any, and its guard."""
        return ()


@dataclass(frozen=True, eq=False)
class Attributes:
    """Stands for some attributes of an object of the SDK."""

    owner: object
    names: tuple[str, ...]


def is_fresh(value: object) -> bool:
    """Return whether this is a quotient that `tx.pay_in` may still round up."""
    return isinstance(value, Number) and vars(value).get("_left_over") is not None


def contents(thing: Any) -> Contents:
    """Return a copy of what an object of the heap has now."""
    if isinstance(thing, CellType):
        with suppress(ValueError):
            return {0: thing.cell_contents}
        return {}
    if isinstance(thing, Number):
        return {name: vars(thing)[name] for name in ROUNDING}
    if isinstance(thing, Attributes):
        return {name: getattr(thing.owner, name) for name in thing.names}
    if isinstance(thing, Cells):
        return dict(thing._converted)
    if isinstance(thing, Units):
        return {"own": dict(thing.items()), "others": {**thing.others}, "lines": {**thing.lines}}
    if isinstance(thing, Held):
        for name in several_of(type(thing)):
            getattr(thing, name)  # a list field is made when it is first read
        of_maps = {name for each in maps_of(type(thing)).values() for name in each.fields}
        return {n: v for n, v in vars(thing).items() if n not in of_maps and n != "_stored"}
    return dict(enumerate(thing) if isinstance(thing, list) else thing.items())


def _restore(thing: Any, saved: Contents) -> None:
    if isinstance(thing, CellType):
        thing.cell_contents = saved.get(0)
        if not saved:
            del thing.cell_contents
    elif isinstance(thing, Number | Held):
        vars(thing).update(saved)
    elif isinstance(thing, Attributes):
        for name, value in saved.items():
            object.__setattr__(thing.owner, name, value)
    elif isinstance(thing, Cells):
        thing._converted = dict(saved)
    elif isinstance(thing, Units):
        thing.clear()
        thing.update(saved["own"])
        thing.others, thing.lines = {**saved["others"]}, {**saved["lines"]}
    elif isinstance(thing, list):
        thing[:] = saved.values()
    elif Correction.EXACT_MERGING.applies:
        _restore_dict(thing, saved)
    else:
        thing.clear()
        thing.update(saved)


class LoopDisturbed(Exception):
    """A dict was restored, but a running loop over it would now miss items."""


def _restore_dict(thing: Contents, saved: Contents) -> None:
    """Keep the keys in their slots if possible, since an iterator has the number of a slot."""
    keeps_slots = len(thing) >= len(saved) and all(map(operator.is_, thing, saved))
    while len(thing) > len(saved) and keeps_slots:
        thing.popitem()
    if not keeps_slots:
        thing.clear()
    thing.update(saved)
    for each in () if keeps_slots else gc.get_referrers(thing):
        is_loop = type(each).__name__.startswith("dict_") and isinstance(each, Iterator)
        if is_loop and (left := operator.length_hint(each)) and len([*copy(each)]) != left:
            raise LoopDisturbed


def restore(heap: Heap) -> None:
    """Give each object its saved contents."""
    for thing, saved in heap.values():
        _restore(thing, saved)


def is_same(one: Contents, other: Contents) -> bool:
    """Return whether two contents have the very same values."""
    return has_same_keys(one, other) and all(map(operator.is_, one.values(), other.values()))


def has_changed(heap: Heap) -> bool:
    """Return whether a variable, a container or a coin differs from its saved contents."""
    for thing, before in heap.values():
        now = contents(thing)
        if isinstance(thing, Units):
            if not all(is_same(before[part], now[part]) for part in ("own", "others")):
                return True
        elif not isinstance(thing, Number | Cells) and not is_same(before, now):
            return True
    return False


def has_same_keys(one: Contents, other: Contents) -> bool:
    """Compare the keys in order. `==` on an app's values would be a branch."""
    pairs = zip(one, other, strict=False)
    return len(one) == len(other) and all(
        a is b or (type(a) is type(b) and type(a) in {int, str} and a == b) for a, b in pairs
    )


def _references(value: Any) -> Iterable[object] | None:
    """Return what an object that cannot change refers to, or None if it may change."""
    if isinstance(value, Masked):
        return [value._number]
    if isinstance(value, Mixed):
        return [part.number for part in value._parts.values()]
    if isinstance(value, Partly):
        return [value.value]
    if isinstance(value, Lost):
        return value.unwrapped()[:1]
    if isinstance(value, FunctionType):
        is_ours = (value.__module__ or "").startswith(_SDK)
        return () if is_ours else (value.__closure__, value.__defaults__)
    if isinstance(value, MethodType | BuiltinFunctionType):
        return [value.__self__]
    if isinstance(value, partial):
        return [value.func, *value.args, *value.keywords.values()]
    if isinstance(value, Held | Cells | Units | Attributes) or is_fresh(value):
        return None
    if type(value).__module__.startswith(_SDK) and not isinstance(value, set):
        return ()
    if isinstance(value, tuple):
        return value
    is_simple = hasattr(value, "__dict__") and all(map(_adds_no_state, type(value).__mro__))
    return [vars(value)] if is_simple else None


def _adds_no_state(class_: type) -> bool:
    """Return whether all that a class keeps in an object is in the object's `__dict__`.

    It must not matter where the class is installed, or an app's id would depend on that.
    """
    if class_ in {object, SimpleNamespace, Generic}:
        return True
    is_python = "__module__" in vars(class_) and not class_.__flags__ & _IMMUTABLE_TYPE
    return is_python and not vars(class_).get("__slots__")


def belongs_to_sdk(value: object) -> bool:
    """Return whether this is `tx`, a number or the like, whose attributes no state saves."""
    return type(value).__module__.startswith(_SDK)


def is_opaque(value: object) -> bool:
    """Return whether an object may change, but cannot be saved. An iterator is such an object."""
    if isinstance(value, (*_FIXED, Number, CellType, Held, Cells, Units, Attributes)):
        return False
    if type(value) is dict:  # if all tokens have one hash, filling a dict is a branch
        return any_tokens.get() is not None and any(isinstance(key, Token) for key in value)
    return type(value) is not list and _references(value) is None


class Saved:
    """All that can change among the objects that `roots` reach.

    - `numbers`: the other numbers that were found, by `id`, but for those that only one side has.
    - `in_variables`, `elsewhere`: whether opaque objects were found there.
    - `unsaved`: the functions, classes and keys that were found, whose own state is not saved.
    """

    def __init__(self, roots: Iterable[object]) -> None:
        self.heap: Heap = {}
        self.numbers: dict[int, Number] = {}
        self.in_variables = self.elsewhere = False
        self.unsaved: list[object] = []
        one_sided = (Partly, Lost, Mixed) if Correction.EXACT_MERGING.applies else Partly
        waiting, seen = [(each, False, False) for each in roots], dict[int, object]()
        while waiting:
            each, is_variable, is_partly = waiting.pop()
            if isinstance(each, _FIXED):
                if isinstance(each, _MAY_HIDE_STATE):
                    self.unsaved.append(each)
            elif type(each) in {Number, Signed} and not is_fresh(each):
                if not is_partly:
                    self.numbers[id(each)] = each  # type: ignore[assignment]
            elif is_opaque(each):
                self.in_variables |= is_variable
                self.elsewhere |= not is_variable
            elif id(each) not in seen:
                seen[id(each)] = each
                is_variable = isinstance(each, CellType | Partly)
                is_partly |= isinstance(each, one_sided)
                waiting += [(value, is_variable, is_partly) for value in self._visit(each)]

    def _visit(self, thing: Any) -> Iterable[object]:
        is_container = isinstance(thing, CellType) or type(thing) in {list, dict}
        if not is_container and (referred := _references(thing)) is not None:
            has_attributes = isinstance(thing, tuple) and hasattr(thing, "__dict__")
            is_function = isinstance(thing, FunctionType)
            self.unsaved.append(thing if is_function or has_attributes else type(thing))
            return referred
        if type(thing) is dict:
            self.unsaved += thing
        self.heap[id(thing)] = thing, (saved := contents(thing))
        if isinstance(thing, Cells):
            return [thing.items]
        return () if isinstance(thing, Number | Units | Attributes) else saved.values()
