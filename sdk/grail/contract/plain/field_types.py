"""Converts between the numbers that a chain stores and the values that a method sees."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache, partial
from operator import attrgetter
from typing import Any, NamedTuple, cast

from grail.contract import values
from grail.contract.bytes32.long_texts import LongText, class_for, sized
from grail.contract.bytes32.traced import Bytes32
from grail.contract.declarations.app_values import AppId
from grail.contract.forms.enums import Choice
from grail.contract.forms.packed import Packed, PlainPacked
from grail.contract.forms.runs import member_in
from grail.contract.maps.declared import Root, Size
from grail.contract.maps.hashes import Hash
from grail.contract.plain import ids, numbers
from grail.contract.signed.keys import PublicKey
from grail.contract.values import BIAS


class FieldType(NamedTuple):
    """A type of fields, parameters and the parts of maps.

    - `read`: makes the value of a stored number.
    - `assigned`: converts what a method assigns, or refuses it.
    - `stored`: returns the number for a result of `read` or `assigned`.
    """

    read: Callable[[int], Any]
    assigned: Callable[[Any], Any]
    stored: Callable[[Any], int]


FieldTypes = Mapping[type, FieldType]
"""The types by the classes that the compiler has for them, such as `values.Number`."""


class _Table(dict[type, FieldType]):
    """A class without a row computes as its base class does."""

    name_of: ids.NameOf
    copy_of: Callable[[Any], Any]
    """Returns the run's copy of an author's class."""

    def _members(self, form: Any) -> FieldType:
        enum, number = self.copy_of(form.ENUM), cache(form.number_of)
        read = cache(lambda n: member_in(enum, form.member_at(n)))

        def assigned(value: Any) -> Any:
            if type(value) is enum:
                return value
            return read(value.number if type(value) is PlainPacked else form.number_of(value))

        return FieldType(read, assigned, number)

    def _packed(self, form: Any) -> FieldType:
        types = [self[each] for each in form.PARTS.values()]

        def assigned(value: Any) -> PlainPacked:
            if type(value) is PlainPacked and value.form.ABI == form.ABI:
                return value
            if (parts := form.parts_of(value)) is None:
                return PlainPacked(form, 0)
            stored = (t.stored(t.assigned(part)) for t, part in zip(types, parts, strict=True))
            return PlainPacked(form, form.ABI.joined(stored))

        return FieldType(partial(PlainPacked, form), assigned, attrgetter("number"))

    def __missing__(self, type_: type) -> FieldType:
        if issubclass(type_, Choice | Packed):
            make = self._members if issubclass(type_, Choice) else self._packed
            return self.setdefault(type_, make(type_))
        if issubclass(type_, AppId):
            app = ids.plain_app_type(type_.OF)
            row = FieldType(partial(app, name_of=self.name_of), app.assigned, attrgetter("number"))
            return self.setdefault(type_, row)
        if issubclass(type_, LongText):
            read, assigned = ids.PlainLongText.of, ids.PlainLongText.fitted
            size, number = type_.SIZE, attrgetter("number")
            return FieldType(partial(read, size), partial(assigned, size), number)
        if type_.__base__ is None:
            raise KeyError(type_)
        return self[type_.__base__]


def field_types(
    name_of: ids.NameOf, copy_of: Callable[[Any], Any] = lambda kind: kind
) -> FieldTypes:
    """Return all types. Their owners and tokens print as `name_of` says."""
    number = attrgetter("number")
    u64 = FieldType(numbers.Unsigned, numbers.u64, int)

    def of_id(type_: type[ids.PlainId], *, few: bool = False) -> FieldType:
        return FieldType(
            ids.Known(type_, name_of).__getitem__ if few else type_, type_.assigned, number
        )

    rows: FieldTypes = {
        values.Number: u64,
        values.Wide: FieldType(numbers.Unsigned, numbers.u128, int),
        values.Signed: FieldType(
            lambda stored: numbers.Signed(stored - BIAS), numbers.i64, lambda n: int(n) + BIAS
        ),
        values.Condition: FieldType((numbers.NO, numbers.YES).__getitem__, numbers.condition, int),
        values.Text: FieldType(ids.PlainText.read, ids.PlainText.assigned, number),
        values.Owner: of_id(ids.PlainOwner, few=True),
        values.Token: of_id(ids.PlainToken, few=True),
        values.OracleKey: of_id(ids.PlainKey, few=True),
        values.Seal: of_id(ids.PlainSeal),
        Hash: of_id(ids.PlainHash),
        PublicKey: of_id(ids.PlainPublicKey),
        Bytes32: of_id(ids.PlainBytes),
        Root: FieldType(int, int, int),  # a run without trees leaves these two as they are
        Size: FieldType(int, int, int),
    }
    table = _Table(rows)
    table.name_of, table.copy_of = name_of, copy_of
    return table


_OF_IDS: Mapping[type, type] = {
    ids.PlainOwner: values.Owner,
    ids.PlainToken: values.Token,
    ids.PlainKey: values.OracleKey,
    ids.PlainSeal: values.Seal,
    ids.PlainHash: Hash,
    ids.PlainPublicKey: PublicKey,
    ids.PlainBytes: Bytes32,
    ids.PlainText: values.Text,
}


def class_of(value: object) -> type | None:
    """Return the compiler's class for a value that a method emits or returns, or None."""
    if isinstance(value, numbers.Truth | bool):
        return values.Condition
    if isinstance(value, int):
        return values.Signed if numbers.is_signed(value) else values.Number
    if isinstance(value, PlainPacked):
        return cast(type, value.form)
    if isinstance(value, bytes):
        return Bytes32
    if isinstance(value, ids.PlainAppId):
        return AppId
    if isinstance(value, ids.PlainLongText):
        return sized(value.SIZE)
    if isinstance(value, str):
        return values.Text if isinstance(value, ids.PlainText) else class_for(value)
    return values.Owner if value is values.NOBODY else _OF_IDS.get(type(value))
