"""Converts stored numbers to the values that invariants see."""

from __future__ import annotations

from typing import Any

from grail.contract.audit.named_values import NamedBytes, NamedId
from grail.contract.audit.simulation import AuditChain
from grail.contract.datatypes.abi.scalars import get_scalar
from grail.contract.datatypes.composites.packed import Packed
from grail.contract.datatypes.values import Id, Number, Text
from grail.contract.language.texts import MAX_LONG_TEXT, encode_text_as_number


class TextValue(str):
    """A string of the app. It also compares as its stored number."""

    __slots__ = ()

    @property
    def text(self) -> str:
        """The plain string."""
        return str(self)

    def __int__(self) -> int:
        return encode_text_as_number(str(self), MAX_LONG_TEXT)

    def __eq__(self, other: object) -> bool:
        return int(self) == other if isinstance(other, int) else super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __lt__(self, other: str | int) -> bool:
        return int(self) < other if isinstance(other, int) else super().__lt__(other)

    def __le__(self, other: str | int) -> bool:
        return int(self) <= other if isinstance(other, int) else super().__le__(other)

    def __gt__(self, other: str | int) -> bool:
        return int(self) > other if isinstance(other, int) else super().__gt__(other)

    def __ge__(self, other: str | int) -> bool:
        return int(self) >= other if isinstance(other, int) else super().__ge__(other)

    __hash__ = str.__hash__


class _PresentId(NamedId):
    """`NOBODY` in an `Owner | None`, or the like. As in an action, only None is false there."""

    def __bool__(self) -> bool:
        return True


class _PresentBytes(_PresentId, NamedBytes):
    """32 zero bytes in a `Bytes32 | None`."""


def decode_view_value(chain: AuditChain, type_: Any, number: int) -> Any:
    """Return a stored value. Unlike an argument of the audit's calls, it need not be an `int`."""
    if type_ is Number:
        return number
    if issubclass(type_, Packed):
        cells = zip(type_.PARTS.values(), type_.ABI.numbers(number), strict=True)
        parts = [decode_view_value(chain, *cell) for cell in cells]
        if type_.RECORD:
            return type_.record(parts)
        is_present, value = parts
        _, value_type = type_.PARTS.values()
        return _mark_present(value_type, value) if is_present else None
    if issubclass(type_, Text):
        return TextValue(get_scalar(type_.__name__).to_python(number))
    return chain.decode_value(type_, number)


def is_optional_type(type_: Any) -> bool:
    """Return whether a stored type is an `X | None`."""
    return issubclass(type_, Packed) and not type_.RECORD


def _mark_present(type_: type, value: object) -> object:
    if type(value) is NamedBytes and not value:
        return _PresentBytes(0, value.name)
    if type(value) is int and not value and issubclass(type_, Id):
        return _PresentId(0, "0")
    return value
