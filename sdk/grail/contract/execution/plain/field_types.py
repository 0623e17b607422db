"""Converts between the numbers that a chain stores and the values that a method sees."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache, partial
from operator import attrgetter
from typing import Any, NamedTuple, cast

from grail.contract.datatypes import values
from grail.contract.datatypes.bytes32.long_texts import LongText, choose_text_class, make_text_class
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.composites.packed import Packed, PlainPacked
from grail.contract.datatypes.composites.runs import member_in
from grail.contract.datatypes.declarations.app_values import AppId, make_app_id_class, offers_swaps
from grail.contract.datatypes.maps.declared import Root, Size
from grail.contract.datatypes.maps.hashes import Hash
from grail.contract.datatypes.signed.keys import PublicKey
from grail.contract.datatypes.values import BIAS
from grail.contract.execution.plain import ids, numbers


class FieldType(NamedTuple):
    """The conversions for one type of fields, parameters, map keys or map values.

    - `read`: makes the value of a stored number.
    - `assigned`: converts what a method assigns, or refuses it.
    - `stored`: returns the number for a result of `read` or `assigned`.
    """

    read: Callable[[int], Any]
    assigned: Callable[[Any], Any]
    stored: Callable[[Any], int]


FieldTypes = Mapping[type, FieldType]
"""The types by the classes that the compiler has for them, such as `values.Number`."""


class _FieldTypeTable(dict[type, FieldType]):
    """The field types by class. A class without an entry uses that of its base class."""

    name_of: ids.NameOf
    copy_of: Callable[[Any], Any]
    """Returns the run's copy of an author's class."""

    def _build_enum_type(self, enum_type: Any) -> FieldType:
        enum = self.copy_of(enum_type.ENUM)
        encode = cache(enum_type.number_of)
        decode = cache(lambda n: member_in(enum, enum_type.member_at(n)))

        def coerce_member(value: Any) -> Any:
            if type(value) is enum:
                return value
            return decode(
                value.number if type(value) is PlainPacked else enum_type.number_of(value)
            )

        return FieldType(decode, coerce_member, encode)

    def _build_record_type(self, record_type: Any) -> FieldType:
        types = [self[part_type] for part_type in record_type.PARTS.values()]

        def coerce_record(value: Any) -> PlainPacked:
            if type(value) is PlainPacked and value.form.ABI == record_type.ABI:
                return value
            if (parts := record_type.parts_of(value)) is None:
                return PlainPacked(record_type, 0)
            encoded_parts = (
                t.stored(t.assigned(part)) for t, part in zip(types, parts, strict=True)
            )
            return PlainPacked(record_type, record_type.ABI.joined(encoded_parts))

        return FieldType(partial(PlainPacked, record_type), coerce_record, attrgetter("number"))

    def __missing__(self, type_: type) -> FieldType:
        if issubclass(type_, Choice | Packed):
            make = self._build_enum_type if issubclass(type_, Choice) else self._build_record_type
            return self.setdefault(type_, make(type_))
        if issubclass(type_, AppId):
            app = ids.make_app_id_class(type_.OF)
            field_type = FieldType(
                partial(app, name_of=self.name_of), app.assigned, attrgetter("number")
            )
            return self.setdefault(type_, field_type)
        if issubclass(type_, LongText):
            decode = ids.PlainLongText.of
            coerce = ids.PlainLongText.fit_to_size
            size = type_.SIZE
            encode = attrgetter("number")
            return FieldType(partial(decode, size), partial(coerce, size), encode)
        if type_.__base__ is None:
            raise KeyError(type_)
        return self[type_.__base__]


def build_field_types(
    name_of: ids.NameOf, copy_of: Callable[[Any], Any] = lambda kind: kind
) -> FieldTypes:
    """Return all types. Their owners and tokens print as `name_of` says."""
    encode = attrgetter("number")
    u64 = FieldType(numbers.Unsigned, numbers.to_u64, int)

    def build_id_type(type_: type[ids.PlainId], *, is_interned: bool = False) -> FieldType:
        return FieldType(
            ids.InternedIds(type_, name_of).__getitem__ if is_interned else type_,
            type_.assigned,
            encode,
        )

    base_types: FieldTypes = {
        values.Number: u64,
        values.Wide: FieldType(numbers.Unsigned, numbers.to_u128, int),
        values.Signed: FieldType(
            lambda stored: numbers.Signed(stored - BIAS), numbers.to_i64, lambda n: int(n) + BIAS
        ),
        values.Condition: FieldType(
            (numbers.NO, numbers.YES).__getitem__, numbers.to_condition, int
        ),
        values.Text: FieldType(ids.PlainText.read, ids.PlainText.assigned, encode),
        values.Owner: build_id_type(ids.PlainOwner, is_interned=True),
        values.Token: build_id_type(ids.PlainToken, is_interned=True),
        values.OracleKey: build_id_type(ids.PlainKey, is_interned=True),
        values.Seal: build_id_type(ids.PlainSeal),
        Hash: build_id_type(ids.PlainHash),
        PublicKey: build_id_type(ids.PlainPublicKey),
        Bytes32: build_id_type(ids.PlainBytes),
        Root: FieldType(int, int, int),  # a run without trees leaves these two as they are
        Size: FieldType(int, int, int),
    }
    table = _FieldTypeTable(base_types)
    table.name_of = name_of
    table.copy_of = copy_of
    return table


_COMPILER_ID_CLASSES: Mapping[type, type] = {
    ids.PlainOwner: values.Owner,
    ids.PlainToken: values.Token,
    ids.PlainKey: values.OracleKey,
    ids.PlainSeal: values.Seal,
    ids.PlainHash: Hash,
    ids.PlainPublicKey: PublicKey,
    ids.PlainBytes: Bytes32,
    ids.PlainText: values.Text,
}


def get_compiler_class(value: object) -> type | None:
    """Return the compiler's class for a value that a method emits or returns, or None."""
    if isinstance(value, numbers.Truth | bool):
        return values.Condition
    if isinstance(value, (int, values.Number)):
        return values.Signed if numbers.is_signed(value) else values.Number
    if isinstance(value, PlainPacked):
        return cast(type, value.form)
    if isinstance(value, bytes):
        return Bytes32
    if isinstance(value, ids.PlainAppId):
        is_exchange = offers_swaps(value.OF)  # its type's name lets results show the exchange
        return make_app_id_class(value.OF) if is_exchange else AppId
    if isinstance(value, ids.PlainLongText):
        return make_text_class(value.SIZE)
    if isinstance(value, str):
        return values.Text if isinstance(value, ids.PlainText) else choose_text_class(value)
    return values.Owner if value is values.NOBODY else _COMPILER_ID_CLASSES.get(type(value))
