"""Matches the fields of records with a table's columns, and reports each guess."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence

from grail.client.lists.column_names import (
    COUNTER_WORDS,
    INDEX_NAMES,
    OWNER_WORDS,
    VALUE_WORDS,
    normalize_name,
    split_words,
)
from grail.client.lists.schema import EntryField, RowSchema
from grail.client.lists.sources import InputRow, get_cell
from grail.contract.datatypes.abi.scalars import BOOL, OWNER, Integer

_AMOUNT_SYNONYMS = {"amount", "value", "unit", "quantity", "qty", "token", "sat", "balance"}


def expand_records(schema: RowSchema, names: Sequence[str]) -> RowSchema:
    """Replace each record whose fields have columns of their own by those fields."""
    headers = set(map(normalize_name, names))

    def has_column(field: EntryField) -> bool:
        return not headers.isdisjoint(schema.list_headers(field))

    def has_child_columns(field: EntryField) -> bool:
        absent = [
            child
            for child in field.children
            if not has_column(child) and not has_child_columns(child)
        ]
        if len(absent) == len(field.children):
            return False
        return all(child.has_default for child in absent)

    def expand(field: EntryField) -> Iterator[EntryField]:
        if has_column(field) or not has_child_columns(field):
            yield field
        else:
            for child in field.children:
                yield from expand(child)

    return schema.select(inner for column in schema.columns for inner in expand(column))


def has_row_numbers(name: str, rows: Sequence[InputRow], field: EntryField) -> bool:
    """Return whether the first column, called `name`, counts rows and is not meant for `field`."""
    if name in INDEX_NAMES:
        return True
    is_counter = name == "#" or bool(split_words(name) & COUNTER_WORDS)
    if not is_counter or split_words(field.label) & COUNTER_WORDS:
        return False
    cells = [str(get_cell(row.cells, 0)) for row in rows]
    return any(cells == [str(start + index) for index in range(len(rows))] for start in (0, 1))


def is_similar_name(field: EntryField, name: str) -> bool:
    """Return whether a header is a longer form or a synonym of a field's name."""
    label = normalize_name(field.label)
    if field.value_type is BOOL:  # a further word may change the meaning, as in `not_claimed`
        prefix = "^(is|has|was|already)"
        return re.sub(prefix, "", label) == re.sub(prefix, "", normalize_name(name))
    field_words = split_words(field.label)
    words = split_words(name)
    is_synonym = bool(field_words & _AMOUNT_SYNONYMS and words & _AMOUNT_SYNONYMS)
    return is_synonym or field_words <= words


def reorder_by_similar_names(
    guesses: Mapping[EntryField, int], names: Sequence[str]
) -> dict[EntryField, int]:
    """Correct guesses by order, if each field resembles exactly one of their columns."""
    reordered = {}
    for field in guesses:
        similar = [index for index in guesses.values() if is_similar_name(field, names[index])]
        if len(similar) == 1:
            reordered[field] = similar[0]
    is_complete = len(set(reordered.values())) == len(guesses)
    return reordered if is_complete else dict(guesses)


def is_plausible_guess(field: EntryField, name: str, guessed: Collection[EntryField]) -> bool:
    """Return whether a column with another name needs no warning as the source of this field."""
    has_no_name = re.fullmatch(r"(?i)(column ?|_)?\d+", name)
    if has_no_name or is_similar_name(field, name):
        return True
    kinds = [other.value_type.kind for other in guessed]
    if field.may_be_blank or kinds.count(field.value_type.kind) > 1:
        return False
    words = split_words(name)
    if isinstance(field.abi, Integer):
        return bool(words & VALUE_WORDS and split_words(field.label) & VALUE_WORDS)
    # A valid owner or member says what its column is. A number, a bool or a string does not.
    return bool(field.abi.choices) or (field.abi is OWNER and bool(words & OWNER_WORDS))
