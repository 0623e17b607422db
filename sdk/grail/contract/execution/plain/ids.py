"""The owners, tokens, keys, hashes and strings of a method that runs as plain Python."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, ClassVar, Self

from grail.contract.datatypes import values
from grail.contract.datatypes.abi.scalars import Digest
from grail.contract.datatypes.bytes32.long_texts import size_of
from grail.contract.datatypes.bytes32.traced import constant_number, reject_bytes_operation
from grail.contract.datatypes.declarations.app_values import app_in, get_app_action
from grail.contract.datatypes.values import NOBODY
from grail.contract.execution.plain.numbers import NO, YES
from grail.contract.execution.plain.refusal import Refusal, is_inspecting
from grail.contract.language.public_names import get_public_type_name, mistyped
from grail.contract.language.running import as_owner, current_plain_call, raise_misuse
from grail.contract.language.texts import (
    MAX_LONG_TEXT,
    MAX_TEXT,
    encode_text_as_number,
    text_of,
    too_long,
)
from grail.runtime.copying import Immutable

NameOf = Callable[[str, int], str]
"""Returns the name of an id, given its type (such as "Owner") and its number; or an empty text."""


def get_empty_name(_type: str, _number: int) -> str:
    """Return an empty name for every id."""
    return ""


class PlainId(Immutable):
    """A value that methods only compare. `number` is its element in a circuit.

    It prints as its name. In a debugger it also equals that name.
    """

    __slots__ = ("_name_of", "number")

    TYPE: ClassVar[str]
    """The name of the type in an app's class."""

    def __init__(self, number: int, name_of: NameOf = get_empty_name) -> None:
        self.number = number
        self._name_of = name_of

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Return a value of this type. Raises `InvalidInput` with the line for another type."""
        if not isinstance(value, cls):
            raise_misuse(*mistyped(value, get_public_type_name(cls)))
        return value

    def __eq__(self, other: object) -> Any:
        if type(other) is not type(self):
            if other is None:
                return NO
            if other is not NOBODY and is_inspecting():
                return repr(self) == (repr(other) if isinstance(other, Digest) else other)
            other = self.assigned(other)
        return YES if self.number == other.number else NO

    def __ne__(self, other: object) -> Any:
        return NO if self == other else YES

    def __hash__(self) -> int:
        return hash(self.number)

    def __repr__(self) -> str:
        return self._name_of(self.TYPE, self.number) or f"{self.number:064x}"

    def __format__(self, spec: str) -> str:
        return format(repr(self), spec)


class PlainOwner(PlainId):
    """An owner."""

    __slots__ = ()
    TYPE = "Owner"

    @classmethod
    def assigned(cls, value: object) -> Self:
        """As for other ids; `NOBODY` and `self` are owners too."""
        if type(value) is cls:
            return value
        return cls(0) if value is NOBODY else super().assigned(as_owner(value))

    def __repr__(self) -> str:
        return super().__repr__() if self.number else "nobody"


class PlainToken(PlainId):
    """A token. `InternedIds` makes one object for each token, so that dicts find it quickly."""

    __slots__ = ()
    TYPE = "Token"
    __hash__ = object.__hash__


class PlainAppId(PlainId):
    """An app as a value. See `AppId`."""

    __slots__ = ()
    TYPE = "Token"
    OF: ClassVar[type] = object

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Convert another app of a fitting class, or `NOBODY`. Raises `InvalidInput`."""
        if type(value) is cls:
            return value
        if value is NOBODY:
            return cls(0)
        app_id = app_in(value, cls.OF)
        return cls(app_id.number, app_id._name_of)  # noqa: SLF001 -- a class of this module

    def _as_app(self) -> tuple[type, PlainId]:
        return self.OF, self

    def __eq__(self, other: object) -> Any:
        if isinstance(other, str) and is_inspecting():
            return repr(self) == other
        return YES if self.number == PlainAppId.assigned(other).number else NO

    __hash__ = PlainId.__hash__

    def __getattr__(self, name: str) -> Any:
        run = current_plain_call.get()
        if run is not None and name in {"token", "own_token"}:
            return run.types[values.Token].read(self.number)
        return get_app_action(self, name, run and run.inputs[0])

    def __repr__(self) -> str:
        return super().__repr__() if self.number else "nobody"


@cache
def make_app_id_class(declared_type: type) -> type[PlainAppId]:
    """Return the class of the values whose annotation is an app's class or an interface."""
    namespace = {"OF": declared_type, "__slots__": (), "__module__": __name__}
    return type(PlainAppId.__name__, (PlainAppId,), namespace)


class PlainKey(PlainId):
    """The key of an oracle."""

    __slots__ = ()
    TYPE = "OracleKey"


class PlainPublicKey(PlainId):
    """The key with which a wallet signs messages."""

    __slots__ = ()
    TYPE = "PublicKey"


class PlainSeal(PlainId):
    """The commitment to a secret number."""

    __slots__ = ()
    TYPE = "Seal"


class PlainHash(PlainId):
    """The result of `grail.hash`."""

    __slots__ = ()
    TYPE = "Hash"

    @classmethod
    def either(cls, is_true: bool, if_true: object, if_false: object) -> Self:
        """Return `where` of two hashes."""
        return (cls.assigned(if_false), cls.assigned(if_true))[is_true]

    @classmethod
    def assigned(cls, value: object) -> Self:
        """As for other ids; also a hash that was computed outside, and 0."""
        if isinstance(value, Digest) or (type(value) is int and not value):
            return cls(int(value))
        return super().assigned(value)


class PlainBytes(PlainId):
    """A `Bytes32`. Its `number` has all 256 bits."""

    __slots__ = ()
    TYPE = "Bytes32"

    @classmethod
    def either(cls, is_true: bool, if_true: object, if_false: object) -> Self:
        """Return `where` of two values."""
        return (cls.assigned(if_false), cls.assigned(if_true))[is_true]

    @classmethod
    def assigned(cls, value: object) -> Self:
        """As for other ids; also a constant of 32 bytes."""
        return value if isinstance(value, cls) else cls(constant_number(value))

    def __bytes__(self) -> bytes:
        return self.number.to_bytes(32)

    def __eq__(self, other: object) -> Any:
        return super().__eq__(self.assigned(other) if isinstance(other, bytes) else other)

    __hash__ = PlainId.__hash__
    __getitem__ = __add__ = __radd__ = reject_bytes_operation


class InternedIds(dict[int, PlainId]):
    """The ids of one type by their numbers. A new number gets its id when it is looked up."""

    def __init__(self, type_: type[PlainId], name_of: NameOf) -> None:
        super().__init__()
        self._type = type_
        self._name_of = name_of

    def __missing__(self, number: int) -> PlainId:
        return self.setdefault(number, self._type(number, self._name_of))


class PlainText(str):
    """A short string, whose comparisons are conditions."""

    __slots__ = ()

    @classmethod
    def read(cls, number: int) -> Self:
        """Return the string that a stored number encodes."""
        return cls(text_of(number))

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Convert a `str`. Raises `InvalidInput` for another type, or if it is too long."""
        if isinstance(value, PlainLongText):
            return cls.read(PlainLongText.fit_to_size(MAX_TEXT, value).number)
        if isinstance(value, cls):
            return value
        if not isinstance(value, str):
            raise_misuse(*mistyped(value, "str"))
        encode_text_as_number(value)
        return cls(value)

    @property
    def number(self) -> int:
        """The string as a field element. An undecodable element is shown as 64 hex digits."""
        return int(self, 16) if len(self) == 64 else encode_text_as_number(self)

    def __eq__(self, other: object) -> Any:
        if type(other) is not PlainText and is_inspecting():
            return str(self) == other
        return YES if other is not None and str.__eq__(self, self.assigned(other)) else NO

    def __ne__(self, other: object) -> Any:
        return NO if self == other else YES

    __hash__ = str.__hash__


class PlainLongText(PlainText):
    """A string whose type has a declared `SIZE`."""

    SIZE: int
    number = 0

    @classmethod
    def of(cls, size: int, number: int) -> Self:
        """Return the string that a stored number encodes."""
        text = cls(text_of(number, size))
        text.SIZE = size
        text.number = number
        return text

    @classmethod
    def fit_to_size(cls, size: int, value: object) -> Self:
        """Convert any string. Raises `InvalidInput` for a constant that is too long."""
        if isinstance(value, str) and not isinstance(value, PlainText):
            return cls.of(size, encode_text_as_number(value, size))
        number = (value if isinstance(value, PlainText) else PlainText.assigned(value)).number
        if number >> 8 * size:
            raise Refusal(too_long(size))
        return cls.of(size, number)

    @classmethod
    def either(cls, is_true: bool, *sides: object) -> Self:
        """Return `where` of two strings, with the larger size."""
        return [cls.fit_to_size(max(map(size_of, sides)), side) for side in sides][not is_true]

    def __eq__(self, other: object) -> Any:
        if not isinstance(other, PlainText) and is_inspecting():
            return str(self) == other
        if other is None:
            return NO
        return YES if self.number == self.fit_to_size(MAX_LONG_TEXT, other).number else NO

    def __ne__(self, other: object) -> Any:
        return NO if self == other else YES

    __hash__ = str.__hash__
