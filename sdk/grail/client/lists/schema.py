"""The columns that a table needs for a map, a set or a list, derived from the type tree."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from types import MappingProxyType
from typing import Any

from grail.contract.datatypes.abi.defined import OptionalType
from grail.contract.datatypes.abi.types import Scalar, join_path
from grail.contract.datatypes.maps.journal import Column, MapShape
from grail.user_input.tables.table import ABSENT, is_blank_cell, normalize_name

Position = tuple[int, ...]
"""The index of an entry's column, followed by the index of a field in each nested record."""

Defaults = Mapping[Position, Any]
NO_DEFAULTS: Defaults = MappingProxyType({})


@dataclass(frozen=True)
class EntryField:
    """A key, a value, or a field of a record.

    - `name`: its path, as in a frame: `key`, `amount` or `terms.cliff`.
    - `label`: the name that the app's author gave it, such as `cliff`. Empty for `key` and `value`.
    - `in_optional`: whether a record around it may be left empty.
    """

    name: str
    abi: Scalar
    label: str = ""
    position: Position = ()
    default: Any = field(default=ABSENT, compare=False)
    children: tuple[EntryField, ...] = field(default=(), compare=False)
    in_optional: bool = False

    @property
    def has_default(self) -> bool:
        """Whether the record's class gives this field a default."""
        return self.default is not ABSENT

    @property
    def is_optional(self) -> bool:
        """Whether the type is `X | None`."""
        return isinstance(self.abi, OptionalType)

    @property
    def may_be_blank(self) -> bool:
        """Whether a correct table can have gaps in this column."""
        return self.is_optional or self.has_default or self.in_optional

    @cached_property
    def value_type(self) -> Scalar:
        """The type without `| None`."""
        return self.abi.inner if isinstance(self.abi, OptionalType) else self.abi

    @cached_property
    def column(self) -> Column:
        """This field as `ArgumentReader.part` takes it."""
        return Column(self.name, self.abi.name, "")

    def walk(self) -> Iterator[EntryField]:
        """Yield this field, then all fields inside it."""
        yield self
        for child in self.children:
            yield from child.walk()

    def gather_cell(self, cells: Mapping[Position, Any]) -> Any:
        """Return this field's cell, or the cells of its children if each has a column."""
        if self.position in cells:
            return cells[self.position]
        child_cells = [child.gather_cell(cells) for child in self.children]
        if all(cell is ABSENT for cell in child_cells):
            return ABSENT
        if self.may_be_blank and all(map(is_blank_cell, child_cells)):
            return None
        return child_cells


@dataclass(frozen=True)
class RowSchema:
    """The fields of an entry of the map, set or list `name`. Each takes one column."""

    name: str
    keys: tuple[EntryField, ...]
    values: tuple[EntryField, ...]
    is_set: bool
    is_nested: bool

    @cached_property
    def columns(self) -> tuple[EntryField, ...]:
        """The keys, then the values."""
        return (*self.keys, *self.values)

    @cached_property
    def names(self) -> list[str]:
        """The names of the columns, as a map's `to_frame()` has them."""
        return [column.name for column in self.columns]

    @cached_property
    def all_fields(self) -> list[EntryField]:
        """The columns, and the fields inside them."""
        return [inner for column in self.columns for inner in column.walk()]

    @cached_property
    def record_names(self) -> set[str]:
        """The normalized headers that name a field of a record or a tuple."""
        named = [inner for inner in self.all_fields if inner.label or len(inner.position) > 1]
        return {normalize_name(name) for inner in named for name in (inner.name, inner.label)} - {
            ""
        }

    def list_headers(self, column: EntryField) -> list[str]:
        """Return the normalized headers that name this field, the most exact first."""
        headers = [column.name]
        label_counts = Counter(inner.label or inner.name for inner in self.all_fields)
        if label_counts[column.label] == 1:
            headers.append(column.label)
        if column.position == (0,) and len(self.keys) == 1 and not label_counts["key"]:
            headers.append("key")  # the first field of a list's records
        return [normalize_name(header) for header in headers]

    def select(self, columns: Iterable[EntryField]) -> RowSchema:
        """Return the schema of a table that has only these of `all_fields`."""
        key_fields = [inner for key in self.keys for inner in key.walk()]
        selected = list(columns)
        keys = tuple(column for column in selected if column in key_fields)
        values = tuple(column for column in selected if column not in key_fields)
        return replace(self, keys=keys, values=values)

    @cached_property
    def flattened(self) -> RowSchema:
        """The schema with a column for each leaf."""
        return self.select(inner for inner in self.all_fields if not inner.children)

    def gather_row(self, columns: Sequence[EntryField], cells: Sequence[Any]) -> Sequence[Any]:
        """Convert the cells of a `select`ed schema into one cell for each column of this one."""
        if columns == self.columns:
            return cells
        by_position = {column.position: cell for column, cell in zip(columns, cells, strict=True)}
        return [column.gather_cell(by_position) for column in self.columns]


def build_schema(shape: MapShape, defaults: Defaults, key_label: str = "") -> RowSchema:
    """Return the schema of a map or a set. `key_label` names a key that is a record's field."""

    def build_field(
        name: str, label: str, abi: Scalar, position: Position, *, in_optional: bool = False
    ) -> EntryField:
        default = defaults.get(position, ABSENT)
        parent = EntryField(name, abi, label, position, default, in_optional=in_optional)
        children = []
        for index, (child, type_) in enumerate(parent.value_type.children.items()):
            child_label = child if child.isidentifier() else ""
            path = join_path(name, child)
            children.append(
                build_field(
                    path, child_label, type_, (*position, index), in_optional=parent.may_be_blank
                )
            )
        return replace(parent, children=tuple(children))

    keys = []
    for index, column in enumerate(shape.keys):
        name = f"key {index}" if len(shape.keys) > 1 else "key"
        keys.append(build_field(key_label or name, key_label, column.abi, (index,)))
    values = []
    is_record = bool(key_label) or [column.name for column in shape.values] != ["value"]
    for index, column in enumerate(() if shape.is_set else shape.values, len(keys)):
        label = column.name if is_record and column.name.isidentifier() else ""
        values.append(build_field(column.name, label, column.abi, (index,)))
    return RowSchema(shape.name, tuple(keys), tuple(values), shape.is_set, len(shape.levels) > 1)
