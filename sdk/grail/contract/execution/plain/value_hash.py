"""Hashes a value that an app reads, alike in every process. `summary` follows the code in it."""

from __future__ import annotations

import copy
import hashlib
import marshal
from collections.abc import Collection
from functools import partial
from typing import Any

from grail.contract.datatypes import values
from grail.contract.execution.plain.constants import SCALARS, Environment
from grail.contract.execution.plain.field_types import FieldType
from grail.contract.language.known_values import to_python
from grail.contract.reflection import source
from grail.contract.reflection.value_parts import ValueKind, classify_value, is_definition
from grail.runtime.code_origin import SDK, find_origin


def hash_parts(parts: object) -> bytes:
    """Hash nested lists and tuples of numbers and strings."""
    # Up to version 2, equal data has equal bytes, whatever else refers to its parts.
    return hashlib.sha256(marshal.dumps(parts, 2)).digest()  # type: ignore[arg-type]


class ValueHash:
    """The hash of a value's data, and what that hash leaves out.

    - `definitions`: the types of the value's parts, and the classes and functions among them.
    - `unknown`: the parts whose state cannot be read, such as an iterator or a connection.
    """

    def __init__(self, value: object, app_modules: Collection[str | None]) -> None:
        self.definitions: dict[object, int] = {}
        self.unknown: list[object] = []
        self._is_user_module = partial(source.is_user_module, app_modules=app_modules)
        self._digests: dict[int, object] = {}
        self._values = [value]  # keeps each `id` unique
        try:
            self.digest = hash_parts(self._encode(value))
        except Exception:  # noqa: BLE001 -- reading an object may run any code of its class
            self.digest = b""
            self.unknown.append(value)

    def _register(self, definition: object) -> int:
        return self.definitions.setdefault(definition, len(self.definitions))

    def _encode(self, value: Any) -> object:
        if type(value) in SCALARS:
            self._register(type(value))
            return value
        if is_definition(value):
            return [self._register(value)]
        if id(value) not in self._digests:
            self._values.append(value)
            self._digests[id(value)] = len(self._values)  # for a value that contains itself
            self._digests[id(value)] = self._hash_object(value)
        return (self._digests[id(value)],)

    def _hash_object(self, value: object) -> bytes:
        type_number = self._register(type(value))
        parts = self._list_parts(value)
        types = dict.fromkeys(map(type, parts))
        if all(type_ in SCALARS for type_ in types):  # a long table needs no call for each item
            return hash_parts((type_number, list(map(self._register, types)), parts))
        return hash_parts((type_number, list(map(self._encode, parts))))

    def _list_parts(self, value: Any) -> list[object]:
        if type(value) is FieldType:
            return []  # calls fill its reader's cache; a summary has the type's name instead
        if find_origin(type(value).__module__) in SDK and not isinstance(value, int | str | bytes):
            if isinstance(value, values.Number):
                value = copy.copy(value)  # reading a quotient would decide how it is rounded
            if (known := to_python(value)) is not value:
                return [known]
        kind, parts = classify_value(value, self._is_user_module)
        if kind is ValueKind.UNKNOWN or type(value) is Environment:
            self.unknown.append(value)
        return parts
