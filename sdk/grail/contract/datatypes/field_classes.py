"""`FIELD_CLASSES`: the class that a method sees for each type of fields and parameters."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from grail.contract.datatypes.bytes32.long_texts import TextTypeTable
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.composites.packed import is_structured_type, resolve_structured_type
from grail.contract.datatypes.declarations.app_values import AppId, is_app_type, make_app_id_class
from grail.contract.datatypes.maps.hashes import Hash
from grail.contract.datatypes.signed.keys import PublicKey
from grail.contract.datatypes.values import (
    Condition,
    Id,
    Number,
    OracleKey,
    Owner,
    Seal,
    Signed,
    Text,
    Token,
    Wide,
)

FieldClass = type[Number] | type[Condition] | type[Id]


class _FieldClassTable(TextTypeTable):
    """A table of types that also has apps, interfaces, enums, records, tuples and `X | None`."""

    def __missing__(self, hint: Any) -> Any:
        if is_structured_type(hint):
            return resolve_structured_type(hint, self)
        return make_app_id_class(hint) if is_app_type(hint) else super().__missing__(hint)

    def __contains__(self, hint: object) -> bool:
        is_value = isinstance(hint, type) and issubclass(hint, AppId)
        return (
            super().__contains__(hint) or is_value or is_app_type(hint) or is_structured_type(hint)
        )


FIELD_CLASSES: Mapping[object, FieldClass] = _FieldClassTable(
    {
        Number: Number,
        int: Number,
        Wide: Wide,
        Signed: Signed,
        bool: Condition,
        Owner: Owner,
        Token: Token,
        OracleKey: OracleKey,
        Seal: Seal,
        Hash: Hash,
        PublicKey: PublicKey,
        Bytes32: Bytes32,
        str: Text,
    }
)
"""Maps the types of fields and parameters to the classes of their values in a method."""

FIELD_TYPES = {
    "int",
    *(field_class.ABI.written for field_class in FIELD_CLASSES.values()),
    *FIELD_CLASSES,
}
"""The types of `FIELD_CLASSES` as they stand in annotations, with and without quotes."""
