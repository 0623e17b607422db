"""List fields in a method that runs as plain Python. `list_fields` says what they mean."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from typing import Any

from grail.contract.datatypes.list_fields import Cells, Several
from grail.contract.execution.plain.field_types import FieldType
from grail.contract.execution.plain.ids import PlainId
from grail.contract.execution.plain.numbers import PlainNumber, Unsigned, finalize_number, is_signed
from grail.contract.execution.plain.refusal import Refusal

RAISES_LIST_ERRORS = True
"""An `IndexError` in this module is the app's own: it rejects the call, and is no bug of ours."""


class PlainCells(Cells):
    """A list as seen through a field. An item is converted whenever it is read or written."""

    assigned_at = ("", 0)
    resized_at = None

    def __init__(
        self, declaration: Several, items: list[Any], coerce: Callable[[Any], Any]
    ) -> None:
        self._of = declaration
        self.items = items
        self._coerce = coerce

    def _convert_item(self, item: object) -> Any:
        return self._coerce(item)

    def _register_item(self, item: object) -> object:
        self._coerce(item)
        return item

    def __iter__(self) -> Iterator[Any]:
        return map(self._coerce, self.items)

    def __getitem__(self, index: Any) -> Any:
        if type(index) is int:
            return self._coerce(self.items[index])
        if type(index) is slice:
            return [*map(self._coerce, self.items[index])]
        if isinstance(index, PlainNumber):
            items = [*map(self._coerce, self.items)]  # the circuit reads every item
            return items[self._check_index(index)]
        return self._coerce(self.items[index])

    def __setitem__(self, index: Any, value: Any) -> None:
        if type(index) is not int and not isinstance(index, PlainNumber):
            super().__setitem__(index, value)
            return
        self._of.check_changeable()
        if type(index) is int:
            self._coerce(value)
        else:
            index = self._check_index(index)
            value = self._coerce(value)
            self.items[:] = [*map(self._coerce, self.items)]
        self.items[index] = value

    def _check_index(self, number: Any) -> int:
        index = int(number if type(number) is Unsigned else finalize_number(number))
        count = len(self.items)
        if not 0 <= index < count and not (is_signed(number) and -count <= index < 0):
            comparison = (index, "less than", count) if index >= 0 else (index, "at least", -count)
            raise Refusal(f"{self._of.name} has {count} numbers, from 0 on", compared=comparison)
        return index

    def __contains__(self, value: object) -> bool:
        return any(item == value for item in self)

    def index(self, value: Any, start: int = 0, stop: int = sys.maxsize) -> int:
        """Return the position of the first equal item, as `list.index` does."""
        positions = range(len(self.items))[start:stop]
        for position in positions:
            item = self._coerce(self.items[position])
            if item == value:
                # A circuit searches ids without a branch, so its result is a number of the app.
                is_app_number = isinstance(item, PlainId | str) and len(positions) > 1
                return Unsigned(position) if is_app_number else position
        raise Refusal("the value is not in the list")

    def __repr__(self) -> str:
        return repr(self.items)


class PlainListField:
    """The descriptor of a list field. Its items begin at `offset` in the coin's fields."""

    def __init__(self, declaration: Several, type_: FieldType, offset: int) -> None:
        self.of = declaration
        self.type = type_
        self.field_slice = slice(offset, offset + len(declaration.start))

    def __get__(self, coin: Any, _: object = None) -> Any:
        if coin is None:
            return self
        items = [*map(self.type.read, coin._grail_stored[self.field_slice])]  # noqa: SLF001 -- its own coin
        cells = coin.__dict__[self.of.name] = PlainCells(self.of, items, self.type.assigned)
        return cells

    def bind(self, coin: Any, values: Any) -> PlainCells:
        """Make the field refer to the list `values`. Rejects an item that does not fit."""
        converted_items = [*map(self.type.assigned, self.of.map_to_field_names(values).values())]
        items = values.items if isinstance(values, Cells) else values
        cells = PlainCells(
            self.of, items if type(items) is list else converted_items, self.type.assigned
        )
        vars(coin)[self.of.name] = cells
        return cells

    def store(self, coin: Any) -> None:
        """Write the list's items to the coin's fields, if the method has used the list."""
        if (cells := coin.__dict__.get(self.of.name)) is None:
            return
        if len(cells.items) != len(self.of.start):
            self.of.map_to_field_names(cells)  # raises
        try:
            coin._grail_stored[self.field_slice] = map(self.type.stored, cells)  # noqa: SLF001
        except Refusal as exc:
            raise exc.at(cells.resized_at or cells.assigned_at) from None
