"""What an app stores, as rows of terms. A record has a term for each part; an `I64` has no bias."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NamedTuple

from grail.auditing.leaves import build_stored
from grail.contract.audit.leaf_classes import flatten_row, get_leaf_classes
from grail.contract.datatypes import values
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.composites.packed import Packed, find_mutable_record
from grail.contract.datatypes.declarations.stored_names import get_stored_type_name
from grail.contract.language.texts import MAX_TEXT
from grail.runtime.code_origin import (
    OURS,
    find_origin,
)
from grail.verification import numbers
from grail.verification.numbers import Cond, Num, NumberKind
from grail.verification.paths import (
    Unreadable,
    check_owned,
    current,
    decide_branch,
    mark_owned,
    require_fact,
)
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.values import SymbolicId, make_id_term

AMOUNTS = range(1 << 64)
HEIGHTS = range(1 << 32)
IDS = range(1 << 256)


def range_of(leaf: Any) -> range:
    """Return a range with all values of a type."""
    if issubclass(leaf, Choice):
        return range(getattr(leaf.ABI, "mask", len(leaf.ENUM) - 1) + 1)
    if issubclass(leaf, values.Text):
        return range(1 << 8 * max(32, getattr(leaf, "SIZE", 0)))
    return range(2) if leaf is values.Condition else getattr(leaf, "RANGE", IDS)


def make_variables(type_: Any, name: str) -> Terms:
    """Return the solver variables that stand for an arbitrary value of a type."""
    return tuple(
        t.variable(path, range_of(leaf)) for path, leaf in get_leaf_classes(type_, name).items()
    )


def flatten(types: Iterable[Any], stored: Iterable[int]) -> Iterator[int]:
    """Convert the numbers that a chain stores to the values of their terms."""
    for leaf, number in flatten_row(types, stored):
        yield int(number) + range_of(leaf).start


def unflatten(type_: Any, row: Iterator[int]) -> int:
    """The reverse of `flatten`, for one value."""
    return build_stored(type_, "", lambda _, leaf: next(row) - range_of(leaf).start)


def constant(type_: Any, stored: int) -> Terms:
    """Return the terms for a number that a chain stores."""
    return tuple(map(t.integer, flatten([type_], [stored])))


def split(types: Iterable[Any], row: Iterable[Term]) -> list[Terms]:
    """Return the terms of each value in a row."""
    rest = iter(row)
    return [tuple(next(rest) for _ in get_leaf_classes(type_)) for type_ in types]


def build_record(kind: Any, parts: dict[str, Any]) -> Any:
    """Return a dataclass or a `NamedTuple`, without running its constructor."""
    numbers.check_ordinary(kind)
    if issubclass(kind, tuple):
        return tuple.__new__(kind, parts.values())
    record = object.__new__(kind)
    for name, part in parts.items():
        if isinstance(getattr(kind, name, None), property):
            raise Unreadable(f"{kind.__name__}.{name}, which is both a field and a property")
        object.__setattr__(record, name, part)
    return record


def decode_value(type_: Any, row: Terms) -> Any:
    """Return a stored value as the running code sees it. An enum or an `X | None` branches."""
    first = row[0]
    is_plain = current().in_invariant
    if issubclass(type_, Packed):
        types = list(type_.PARTS.values())
        if type_.RECORD is None:
            return decode_value(types[1], row[1:]) if decide_branch(t.equal(first, t.ONE)) else None
        parts = map(decode_value, types, split(types, row))
        return build_record(type_.RECORD, dict(zip(type_.PARTS, parts, strict=True)))
    if issubclass(type_, Choice):
        *others, last = type_.stored_numbers()
        index = next(
            (number for number in others if decide_branch(t.equal(first, t.integer(number)))), last
        )
        return type_.member_at(index)
    if type_ is values.Condition:
        return Cond(t.equal(first, t.ONE), is_plain)
    if type_ in {values.Number, values.Wide, values.Signed}:
        kind = NumberKind.SIGNED if type_ is values.Signed else NumberKind.UNSIGNED
        return Num(first, NumberKind.PLAIN if is_plain else kind)
    if not issubclass(type_, values.Id) or find_origin(type_.__module__) not in OURS:
        raise Unreadable(f"a value of the type {type_.__name__}")
    return SymbolicId(first, type_)


def encode_value(type_: Any, value: Any) -> Terms:
    """Return what is stored for a value. Refuses a number that does not fit."""
    numbers.check_plain(value)
    if issubclass(type_, Packed):
        if type_.RECORD not in {None, type(value)}:
            raise Unreadable(f"this value as a {type_.RECORD.__name__}")
        parts = type_.parts_of(value)
        return constant(type_, 0) if parts is None else encode_row(type_.PARTS.values(), parts)
    if issubclass(type_, Choice):
        if type(value) is not type_.ENUM:
            raise Unreadable(f"this value as a {type_.ENUM.__name__}")
        return (t.integer(type_.number_of(value)),)
    if type_ is values.Condition:
        return (t.bit(numbers.convert_to_term(value)),)
    if issubclass(type_, values.Number):
        return (numbers.fit_to_range(type_.RANGE, value).term,)
    term = make_id_term(type_, value)
    if issubclass(type_, values.Text) and getattr(value, "type", None) is not type_:
        require_fact(t.less(term, t.integer(1 << 8 * getattr(type_, "SIZE", MAX_TEXT))))
    return (term,)


def encode_row(types: Iterable[Any], parts: Iterable[Any]) -> Terms:
    """Return what is stored for several values."""
    row: list[Term] = []
    for type_, part in zip(types, parts, strict=True):
        row.extend(encode_value(type_, part))
    return tuple(row)


@dataclass(frozen=True, eq=False)
class SymbolicTable:
    """A map, or the coins of a class by their serials. A row begins with 1 if its key is there.

    It has the `writes` of the calls so far, on top of the unknown `columns` or of an empty table.
    """

    keys: tuple[Any, ...]
    limits: dict[str, range]
    missing: Terms
    columns: tuple[t.Function, ...] = ()
    writes: tuple[tuple[Terms, Terms], ...] = ()

    @property
    def sorts(self) -> tuple[str, ...]:
        """The names of the types of a key's terms."""
        return tuple(get_stored_type_name(type_) for type_ in self.keys)

    def with_any_rows(self, name: str, last_serial: Term | None = None) -> SymbolicTable:
        """Return a table like this, with unknown rows."""

        def of_key(there: Term, *key: Term) -> Term:
            fits = list(map(t.within, key, map(range_of, self.keys)))
            if last_serial is not None:
                fits = [t.less(t.ZERO, key[0]), t.at_most(key[0], last_serial)]
            return t.implies(t.equal(there, t.ONE), t.and_(*fits))

        def of_cell(missing: Term, cell: Term, *key: Term) -> Term:
            return t.or_(t.equal(has(*key), t.ONE), t.equal(cell, missing))

        has = t.Function(f"{name} has {{}}", 0, 1, of_key, table=name)
        columns = (
            t.Function(f"{name}[{{}}]{part}", r[0], r[-1], partial(of_cell, zero), table=name)
            for (part, r), zero in zip(self.limits.items(), self.missing, strict=True)
        )
        return replace(self, columns=(has, *columns))

    def get_row(self, key: Terms) -> Terms:
        """Return the row of a key."""
        row = tuple(column(*key) for column in self.columns) or (t.ZERO, *self.missing)
        for written_key, written_row in self.writes:
            is_same_key = t.rows_equal(written_key, key)
            row = tuple(map(partial(t.choice, is_same_key), written_row, row))
        return row

    def has(self, key: Terms) -> Term:
        """Return whether a key is there."""
        return t.equal(self.get_row(key)[0], t.ONE)

    def put(self, key: Terms, cells: Sequence[Term] | None) -> SymbolicTable:
        """Return the table with a new row; or for None, without the key."""
        row = (t.ZERO, *self.missing) if cells is None else (t.ONE, *cells)
        other_writes = [write for write in self.writes if write[0] != key]
        return replace(self, writes=(*other_writes, (key, row)))


class StorageSlot(NamedTuple):
    """A field, an item of a list or an entry of a map. `key` tells it from its neighbours."""

    container: object
    key: Terms
    type: Any
    write: Callable[[Terms], None]


class RecordReferences:
    """Tracks the dataclasses that a call has read or stored, to write changes back to storage."""

    def __init__(self) -> None:
        self._places: list[tuple[StorageSlot, Any]] = []
        self._forms: dict[int, Any] = {}
        self.is_shared = False
        """Whether a record or a list has been in two places."""

    def _find(self, place: StorageSlot) -> int | None:
        for index, (other, _) in enumerate(self._places):
            if other.container == place.container and decide_branch(
                t.rows_equal(other.key, place.key)
            ):
                return index
        return None

    def _keep(self, place: StorageSlot, record: object) -> None:
        if record is not None:
            self._places.append((place, mark_owned(record)))
            self._forms[id(record)] = find_mutable_record(place.type)

    def read(self, place: StorageSlot, row: Terms) -> Any:
        """Return the value in a place, which stores this row."""
        if (index := self._find(place)) is not None:
            return self._places[index][1]
        value = decode_value(place.type, row)
        if find_mutable_record(place.type) and not current().in_invariant:
            self._keep(place, value)
        return value

    def forget(self, place: StorageSlot) -> None:
        """Note that a place loses its value."""
        if current().in_invariant:
            raise Unreadable("an invariant that changes the app")
        if (index := self._find(place)) is not None:
            del self._places[index]

    def write(self, place: StorageSlot, value: object) -> None:
        """Store a value."""
        self.forget(place)
        place.write(encode_value(place.type, value))
        if value is not None and (form := find_mutable_record(place.type)):
            check_owned(value)
            self.is_shared |= any(record is value for _, record in self._places)
            for name, type_ in form.PARTS.items():
                row = encode_value(type_, getattr(value, name))
                object.__setattr__(value, name, decode_value(type_, row))
            self._keep(place, value)

    def change(self, record: object, name: str, value: object) -> None:
        """`record.name = value`."""
        check_owned(record)
        if form := self._forms.get(id(record)):
            value = decode_value(form.PARTS[name], encode_value(form.PARTS[name], value))
        object.__setattr__(record, name, value)
        for place, stored_record in self._places:
            if stored_record is record:
                place.write(encode_value(place.type, record))
