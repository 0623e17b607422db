"""`Bytes32` in a circuit."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, ClassVar, NoReturn, Self, cast

from grail.contract.action_spec import FieldType
from grail.contract.bytes32.halves import HexBytes, halves, input_names
from grail.contract.compiling.public_names import described
from grail.contract.language.texts import formatted
from grail.contract.values import Condition, Id, misused
from grail.zk.circuit import Field
from grail.zk.gadgets.bits import equal, select
from grail.zk.gadgets.integers import UInt


def constant_number(value: object) -> int:
    """Return the number for 32 bytes in an app's code. Raises `InvalidInput` for other values."""
    if not isinstance(value, bytes) or len(value) != 32:
        got = f"{len(value)} bytes" if isinstance(value, bytes) else described(value)
        misused(
            f"got {got}, expected Bytes32",
            "pass a Bytes32, or a constant such as bytes(32) or bytes.fromhex(..)",
        )
    return int.from_bytes(value)


def only_whole(*_: object) -> NoReturn:
    """Replaces what `bytes` can do, and a `Bytes32` cannot."""
    misused(
        "a Bytes32 cannot be used in this way",
        "compare it, store it, emit it, or hash it: grail.sha256(a, b) hashes a + b",
    )


class Bytes32(Id):
    """Any 32 bytes, such as a SHA-256 hash or its preimage. Outside a method, it is `bytes`."""

    TYPE: ClassVar[FieldType] = "u128"

    ref = None

    def __new__(cls, value: object = None, *_: object) -> Self:
        """`Bytes32(raw)` checks the length of a constant, and returns it as `bytes`."""
        if isinstance(value, UInt):
            return super().__new__(cls)
        return cast(Self, HexBytes.of(constant_number(value)))

    def __init__(self, high: UInt, low: UInt) -> None:
        self._halves = high, low

    @classmethod
    def of(cls, high: Field, low: Field) -> Self:
        """Return the value with these halves, which are known to have at most 128 bits."""
        return cls(*(UInt(half, (1 << 128) - 1) for half in (high, low)))

    @classmethod
    def argument(cls, name: str, private: Callable[[str], Field]) -> Self:
        """Read a parameter. The range of its halves is proven at its first use."""
        return cls(*(UInt.awaiting(private(each), 128) for each in input_names(name)))

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Convert a value that a method assigns: a `Bytes32`, or a constant of 32 bytes."""
        if isinstance(value, cls):
            return value
        return cls.of(*map(Field.constant, halves(constant_number(value))))

    @classmethod
    def either(cls, condition: Condition, if_true: object, if_false: object) -> Self:
        """Return `where` of two values."""
        pairs = zip(cls.assigned(if_true).halves, cls.assigned(if_false).halves, strict=True)
        return cls.of(*(select(condition.yes, *pair) for pair in pairs))

    @property
    def halves(self) -> tuple[Field, Field]:
        """The first and the last 16 bytes, as numbers."""
        return self._halves[0].field, self._halves[1].field

    def __format__(self, spec: str = "") -> str:
        return formatted("this Bytes32")

    if not TYPE_CHECKING:
        field = property(only_whole)  # code that takes one element must not get half a value
        __str__ = __repr__ = __format__
        __bytes__ = __len__ = __iter__ = __getitem__ = __add__ = __radd__ = only_whole
        __hash__ = Id.__hash__

        def __eq__(self, other: object) -> Condition:
            high, low = map(equal, self.halves, self.assigned(other).halves)
            return Condition(high & low)


def read_argument(type_: Any, name: str, private: Callable[[str], Field]) -> Any:
    """Return the parameter, or the value in a list, that has this type and name."""
    return Bytes32.argument(name, private) if type_ is Bytes32 else type_.read(private(name))
