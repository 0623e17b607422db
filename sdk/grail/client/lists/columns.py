"""Chooses the column of each field: by its name, else by its type, else by the order.

A column is never guessed among several that fit, nor against its name.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any

from grail.client.lists.amounts import COLUMNS_HINT
from grail.client.lists.cells import CellReader
from grail.client.lists.column_names import (
    KEY_WORDS,
    NON_AMOUNT_WORDS,
    OWNER_WORDS,
    VALUE_WORDS,
    is_amount_name,
    is_list_name,
    is_similar_name,
    list_words,
)
from grail.client.lists.schema import EntryField, RowSchema
from grail.contract.datatypes.abi.defined import EnumType
from grail.contract.datatypes.abi.scalars import BOOL, OWNER, U64, Integer, TextType
from grail.contract.datatypes.abi.types import Scalar
from grail.errors import InvalidInput
from grail.user_input.number_formats import is_number
from grail.user_input.quantities import split_amount
from grail.user_input.short_repr import format_input
from grail.user_input.tables.table import (
    SAMPLE_ROWS,
    InputTable,
    is_blank_cell,
    is_row_numbering,
    normalize_name,
)

Choice = dict[EntryField, int]
"""The index of each field's column. A field that takes its default has none."""

_FLAG_OR_LIST = re.compile(r"(?i)yes|no|true|false|\[.*\]")

_RENAME_HINT = "give each column its field's name, or delete it if it means something else"


def choose_columns(schema: RowSchema, table: InputTable, reader: CellReader) -> Choice:
    """Return the columns of a table with a header, in the order of the fields.

    Raises `InvalidInput`.
    """
    return _Chooser(_expand_records(schema, table.names), table, reader).choose()


def has_unnamed_index(table: InputTable) -> bool:
    """Whether the first column is a frame's index without a name, also in a saved frame."""
    return table.labels[0] in {("",), ("Unnamed: 0",)}


def _expand_records(schema: RowSchema, names: Sequence[str]) -> RowSchema:
    """Replace each record whose fields have columns of their own by those fields."""
    headers = set(map(normalize_name, names))

    def has_column(field: EntryField) -> bool:
        return not headers.isdisjoint(schema.list_headers(field))

    def has_child_columns(field: EntryField) -> bool:
        absent = [c for c in field.children if not has_column(c) and not has_child_columns(c)]
        return len(absent) < len(field.children) and all(child.has_default for child in absent)

    def expand(field: EntryField) -> Iterator[EntryField]:
        if has_column(field) or not has_child_columns(field):
            yield field
        else:
            for child in field.children:
                yield from expand(child)

    return schema.select(inner for column in schema.columns for inner in expand(column))


def _get_kind(field: EntryField) -> Scalar:
    return U64 if isinstance(field.value_type, Integer) else field.value_type


def _rank_kind(kind: Scalar) -> tuple[bool, ...]:
    """A type that accepts another's cells chooses after it, as a string does."""
    return isinstance(kind, TextType), isinstance(kind, EnumType), kind is BOOL, kind is U64


class _Chooser:
    def __init__(self, schema: RowSchema, table: InputTable, reader: CellReader) -> None:
        self._schema = schema
        self._table = table
        self._reader = reader
        self._names = table.names
        self._chosen: Choice = {}

    def choose(self) -> Choice:
        self._match_by_name()
        self._match_by_similar_name()
        unmatched = [field for field in self._schema.columns if field not in self._chosen]
        required = [field for field in unmatched if not field.has_default]
        free = self._list_free_columns()
        if len(free) > len(required) and free[0] == 0 and has_unnamed_index(self._table):
            has_row_numbers = all(is_number(str(cell)) for cell in self._sample(0))
            free = free[has_row_numbers:]
        if not any(self._names) and len(free) > len(required):  # as without a header
            required = unmatched[: len(free)]
        if not self._chosen and not required:
            required = unmatched
        self._chosen |= self._match_by_type(required, free)
        self._check_record_fields(required)
        self._check_defaults(free)
        self._check_values(required)
        return {f: self._chosen[f] for f in self._schema.columns if f in self._chosen}

    def _list_free_columns(self) -> list[int]:
        taken = set(self._chosen.values())
        return [index for index in range(len(self._names)) if index not in taken]

    def _sample(self, index: int) -> list[Any]:
        cells = self._table.read_column(index, slice(SAMPLE_ROWS))
        return [cell for cell in cells if not is_blank_cell(cell)]

    def _match_by_name(self) -> None:
        schema = self._schema
        headers = list(map(normalize_name, self._names))
        for field in schema.columns:
            matches: list[int] = []
            for header in schema.list_headers(field):
                matches = matches or [n for n in self._list_free_columns() if headers[n] == header]
            if len(schema.columns) == 1 and not matches:
                matches = [n for n, name in enumerate(self._names) if is_list_name(name, schema)]
            if len(matches) == 1:
                self._chosen[field] = matches[0]
        is_pair = schema.names == ["key", "value"] and len(headers) == 2
        if is_pair and list(self._chosen) == [schema.values[0]]:
            self._chosen.clear()  # in "value,count", the first column has the keys

    def _match_by_similar_name(self) -> None:
        free = self._list_free_columns()
        similar = {
            field: [index for index in free if is_similar_name(field, self._names[index])]
            for field in self._schema.columns
            if field not in self._chosen
        }
        claimed = [index for indices in similar.values() for index in indices]
        for field, indices in similar.items():
            if len(indices) == 1 and claimed.count(indices[0]) == 1:
                cells = self._sample(indices[0])
                is_readable = not cells or self._reader.can_read(field, cells[0])
                if is_readable or self._fits(field, indices[0]):
                    self._chosen[field] = indices[0]

    def _match_by_type(self, fields: Sequence[EntryField], free: Sequence[int]) -> Choice:
        """Give each type the columns that fit it, if there are as many as it needs."""
        has_spare = len(free) > len(fields)
        matched: Choice = {}
        for kind in sorted(dict.fromkeys(map(_get_kind, fields)), key=_rank_kind):
            same_kind = [field for field in fields if _get_kind(field) == kind]
            first = same_kind[0]
            candidates = [
                index
                for index in free
                if index not in matched.values()
                and (self._fits(first, index) or (has_spare and self._is_named_as(kind, index)))
            ]
            if len(candidates) > len(same_kind) == 1:
                candidates = self._drop_unlikely_columns(first, candidates)
            if len(candidates) != len(same_kind):
                if len(free) == len(fields):
                    return dict(zip(fields, free, strict=True))
                raise self._make_count_error(first, candidates)
            matched |= zip(same_kind, candidates, strict=True)
        return matched

    def _fits(self, field: EntryField, index: int) -> bool:
        """Whether a column may have this field's type, even if some of its cells are faulty."""
        type_ = field.value_type
        cells = self._sample(index)
        if isinstance(type_, TextType):
            return True
        if isinstance(type_, EnumType):  # its values look like any other numbers
            return any(not is_number(str(c)) and self._reader.can_read(field, c) for c in cells)
        are_amounts = any(is_number(str(c).removesuffix("%")) or split_amount(c) for c in cells)
        if isinstance(type_, Integer) and are_amounts:
            return True
        plain_field = EntryField("", type_, position=field.position)
        return any(self._reader.is_typical(plain_field, cell) for cell in cells)

    def _is_named_as(self, kind: Scalar, index: int) -> bool:
        """Whether a column is meant for this type, so that no other stands in if it is faulty."""
        words = list_words(self._names[index])
        if kind is OWNER:
            return bool(words & {"address", "wallet"}) and not words & {"mail", "email"}
        return kind is U64 and is_amount_name(self._names[index])

    def _drop_unlikely_columns(self, field: EntryField, indices: list[int]) -> list[int]:
        names = self._names
        if _get_kind(field) is not BOOL:
            cells = {index: list(map(str, self._sample(index))) for index in indices}
            indices = [
                n
                for n in indices
                if not cells[n] or not all(map(_FLAG_OR_LIST.fullmatch, cells[n]))
            ]
        if _get_kind(field) is not U64 or (field in self._schema.keys and not field.label):
            return indices
        # as in index,address,amount
        likely = [n for n in indices if not list_words(names[n]) & NON_AMOUNT_WORDS]
        return likely if likely and all(is_amount_name(names[n]) for n in likely) else indices

    def _check_record_fields(self, fields: Sequence[EntryField]) -> None:
        """Reject a column with an unrelated name, unless its valid cells say what it is."""
        kinds = list(map(_get_kind, fields))

        def is_evident(field: EntryField) -> bool:
            name = self._names[self._chosen[field]]
            if not field.label or not name or is_similar_name(field, name):
                return True
            if field.may_be_blank or kinds.count(_get_kind(field)) > 1:
                return False
            words = list_words(name)
            if isinstance(field.abi, Integer):
                return is_amount_name(name) and bool(list_words(field.label) & VALUE_WORDS)
            return bool(field.abi.choices or (field.abi is OWNER and words & OWNER_WORDS))

        if doubtful := [field for field in fields if not is_evident(field)]:
            sources = (
                f"{field.name} from {self._quote(self._chosen[field])}" for field in doubtful
            )
            raise self._make_error(f"cannot tell whether to read {', '.join(sources)}")

    def _check_defaults(self, free: Sequence[int]) -> None:
        """Reject a default if an unused column may have been meant for its field."""
        unused = [index for index in free if index not in self._chosen.values()]
        is_counter = self._names[0] == "#" or list_words(self._names[0]) & NON_AMOUNT_WORDS
        if 0 in unused and is_counter:
            cells = self._table.read_column(0)
            if is_row_numbering(cells) or is_row_numbering(cells, 1):
                unused.remove(0)
        for field in (field for field in self._schema.columns if field not in self._chosen):
            if meant := [index for index in unused if self._may_be_meant(field, index)]:
                sources = " or ".join(map(self._quote, meant[:10]))
                raise self._make_error(f"cannot tell whether to read {field.name} from {sources}")

    def _may_be_meant(self, field: EntryField, index: int) -> bool:
        filled = [cell for cell in self._table.read_column(index) if not is_blank_cell(cell)]
        is_readable = any(self._reader.can_read(field, cell) for cell in filled[:SAMPLE_ROWS])
        return is_readable or is_similar_name(field, self._names[index])

    def _check_values(self, unnamed: Sequence[EntryField]) -> None:
        """Reject a column of values whose name, or whose neighbor's name, contradicts its use."""
        schema = self._schema
        if len(schema.values) != 1 or schema.values[0].label:
            return
        key = schema.keys[0]
        [value] = schema.values
        key_index = self._chosen.get(key, 0)
        index = self._chosen.get(value, 0)
        name = self._names[index]
        are_alike = key in unnamed and value in unnamed and _get_kind(key) == _get_kind(value)
        if are_alike and _score_as_value(self._names[key_index]) > _score_as_value(name):
            raise self._make_error(
                f"the keys would come from {self._quote(key_index)}, and the values from "
                f"{self._quote(index)}",
                hint="name the columns 'key' and 'value'",
            )
        if _get_kind(value) is not U64 or is_list_name(name, schema):
            return
        if value not in unnamed:
            # An explorer lists a holder's units as Quantity, and their worth in dollars as Value.
            for other in self._list_free_columns():
                if is_amount_name(self._names[other]):
                    raise self._make_error(
                        f"the values could be {self._quote(index)} or {self._quote(other)}",
                        hint=f"delete the column that you do not need, or {COLUMNS_HINT}",
                    )
            return
        # As the only column after the keys, it is where the author has put the values.
        is_in_place = index == len(self._chosen) - 1 and len(self._names) == len(self._chosen)
        is_index = name == "#" or (index == 0 and has_unnamed_index(self._table))
        if not is_in_place and (is_index or list_words(name) & NON_AMOUNT_WORDS):
            raise self._make_error(
                f"value would come from the column {self._quote(index)}, which does not look like "
                "amounts",
                hint="if it is right, name it value; otherwise, add or fill a column of amounts",
            )

    def _quote(self, index: int) -> str:
        return format_input(" ".join(self._table.labels[index]), 40)

    def _make_count_error(self, field: EntryField, candidates: Sequence[int]) -> InvalidInput:
        expected = ", ".join(self._schema.names)
        actual = format_input(", ".join(map(" ".join, self._table.labels)), 200)
        problem = f"got the columns {actual}, expected {len(self._schema.names)}: {expected}"
        if len(candidates) > 1:
            problem += (
                f". The {field.name} could be {' or '.join(map(self._quote, candidates[:10]))}"
            )
        alternative = f"; or {COLUMNS_HINT}" if self._reader.amounts else ""
        return self._make_error(
            problem, f"keep only these columns, or name them {expected}{alternative}"
        )

    def _make_error(self, problem: str, hint: str = _RENAME_HINT) -> InvalidInput:
        message = f"{self._table.header_location}: {problem}"
        return InvalidInput(message, hint=hint).with_code("ambiguous_column")


def _score_as_value(name: str) -> int:
    """Return 1 if a header suggests a value, -1 if it suggests a key, and else 0."""
    return bool(list_words(name) & VALUE_WORDS) - bool(list_words(name) & KEY_WORDS)
