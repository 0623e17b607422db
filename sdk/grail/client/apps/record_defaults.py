"""Stores the defaults of records' fields on the deployer's machine, for the web UI's forms.

They cannot go into an app's description, because that would change the app's id.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Mapping

import msgspec

from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.composites import ListOf
from grail.contract.datatypes.abi.defined import RecordType
from grail.contract.datatypes.abi.names import Resolver
from grail.contract.datatypes.abi.types import AbiType, Scalar
from grail.errors import InvalidInput
from grail.storage.store import APPS, Store

RecordDefaults = Mapping[str, Mapping[str, int | None]]
"""Each default's stored number, by type name and field. None is a default with no known value."""


def store_record_defaults(store: Store, description: Description, resolver: Resolver) -> None:
    """Store the defaults of all records in the parameters of an app that has its class."""
    types = (type_ for method in description.methods.values() for type_ in method.types.values())
    defaults = {}
    for record in _iter_records(types):
        class_ = description.author_classes.find_record(record.parts, record.written, record.name)
        if class_ is not None:
            defaults[record.name] = _encode_defaults(record, class_, resolver)
    if defaults:
        store.write(_make_file_name(description), msgspec.json.encode(defaults))


def load_record_defaults(store: Store, description: Description) -> RecordDefaults:
    """Return the stored defaults; none if another machine deployed, or the file is damaged."""
    raw = store.read(_make_file_name(description)) or b"{}"
    try:
        return msgspec.json.decode(raw, type=dict[str, dict[str, int | None]])
    except (msgspec.DecodeError, UnicodeError):
        return {}


def _make_file_name(description: Description) -> str:
    return f"{APPS}/{description.compiled.vk.hex()}.defaults"


def _iter_records(types: Iterable[AbiType]) -> Iterator[RecordType]:
    for type_ in types:
        if isinstance(type_, RecordType):
            yield type_
        if isinstance(type_, ListOf):
            yield from _iter_records(type_.types)
        elif isinstance(type_, Scalar):
            yield from _iter_records(type_.children.values())


def _encode_defaults(record: RecordType, class_: type, resolver: Resolver) -> dict[str, int | None]:
    values = dict(getattr(class_, "_field_defaults", {}))
    numbers = dict[str, int | None]()
    for field in dataclasses.fields(class_) if dataclasses.is_dataclass(class_) else ():
        factory: object = field.default_factory
        if field.default is not dataclasses.MISSING:
            values[field.name] = field.default
        elif factory is not dataclasses.MISSING and not isinstance(factory, type):
            numbers[field.name] = None  # a function may return a new value each time, as for a salt
    for name, part in record.parts.items():
        if name not in values:
            continue
        try:
            numbers[name] = None if part.is_secret else part.from_python(values[name], resolver)
        except InvalidInput:  # Python does not check a default, and a deploy must not fail for it
            numbers[name] = None
    return numbers
