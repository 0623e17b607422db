"""List fields in a method that runs as plain Python. `list_fields` says what they mean."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from typing import Any

from grail.contract.list_fields import Cells, Several
from grail.contract.plain.field_types import FieldType
from grail.contract.plain.ids import PlainId
from grail.contract.plain.numbers import PlainNumber, Unsigned, is_signed, used
from grail.contract.plain.refusal import Refusal


class PlainCells(Cells):
    """A list as seen through a field. An item is converted whenever it is read or written."""

    assigned_at, resized_at = ("", 0), None

    def __init__(self, of: Several, items: list[Any], assigned: Callable[[Any], Any]) -> None:
        self._of, self.items, self._assigned = of, items, assigned

    def _read(self, item: object) -> Any:
        return self._assigned(item)

    def _written(self, item: object) -> object:
        self._assigned(item)
        return item

    def __iter__(self) -> Iterator[Any]:
        return map(self._assigned, self.items)

    def __getitem__(self, at: Any) -> Any:
        if type(at) is int:
            return self._assigned(self.items[at])
        if type(at) is slice:
            return [*map(self._assigned, self.items[at])]
        if isinstance(at, PlainNumber):
            return [*map(self._assigned, self.items)][
                self._place(at)
            ]  # the circuit reads every item
        return self._assigned(self.items[at])

    def __setitem__(self, at: Any, value: Any) -> None:
        if type(at) is not int and not isinstance(at, PlainNumber):
            super().__setitem__(at, value)
            return
        self._of.check_changeable()
        if type(at) is int:
            self._assigned(value)
        else:
            at, value = self._place(at), self._assigned(value)
            self.items[:] = [*map(self._assigned, self.items)]
        self.items[at] = value

    def _place(self, at: Any) -> int:
        index, count = int(at if type(at) is Unsigned else used(at)), len(self.items)
        if not 0 <= index < count and not (is_signed(at) and -count <= index < 0):
            limit = (index, "less than", count) if index >= 0 else (index, "at least", -count)
            raise Refusal(f"{self._of.name} has {count} numbers, from 0 on", compared=limit)
        return index

    def __contains__(self, value: object) -> bool:
        return any(each == value for each in self)

    def index(self, value: Any, start: int = 0, stop: int = sys.maxsize) -> int:
        """Return the position of the first equal item, as `list.index` does."""
        places = range(len(self.items))[start:stop]
        for at in places:
            if (item := self._assigned(self.items[at])) == value:
                return Unsigned(at) if isinstance(item, PlainId | str) and len(places) > 1 else at
        raise Refusal("the value is not in the list")

    def __repr__(self) -> str:
        return repr(self.items)


class ListField:
    """Stands for a list field in a coin's class. Its items begin at this `place` of the fields."""

    def __init__(self, of: Several, type_: FieldType, place: int) -> None:
        self.of, self.type = of, type_
        self.places = slice(place, place + len(of.start))

    def __get__(self, coin: Any, _: object = None) -> Any:
        if coin is None:
            return self
        items = [*map(self.type.read, coin._stored[self.places])]  # noqa: SLF001 -- its own coin
        cells = coin.__dict__[self.of.name] = PlainCells(self.of, items, self.type.assigned)
        return cells

    def bind(self, coin: Any, values: Any) -> PlainCells:
        """Make the field refer to the list `values`. Refuses an item that does not fit."""
        converted = [*map(self.type.assigned, self.of.by_name(values).values())]
        items = values.items if isinstance(values, Cells) else values
        cells = PlainCells(self.of, items if type(items) is list else converted, self.type.assigned)
        vars(coin)[self.of.name] = cells
        return cells

    def store(self, coin: Any) -> None:
        """Write the list's items to the coin's fields, if the method has used the list."""
        if (cells := coin.__dict__.get(self.of.name)) is None:
            return
        if len(cells.items) != len(self.of.start):
            self.of.by_name(cells)  # raises
        try:
            coin._stored[self.places] = map(self.type.stored, cells)  # noqa: SLF001
        except Refusal as exc:
            raise exc.at(cells.resized_at or cells.assigned_at) from None
