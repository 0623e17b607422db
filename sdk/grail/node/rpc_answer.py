"""Reads the answers of bitcoind, and checks the types of all fields.

Amounts are read as decimal numbers, so 20,999,999.97690000 BTC is exact, and nothing is ever a
float.
"""

from __future__ import annotations

import builtins
from collections.abc import Sequence
from decimal import Decimal, InvalidOperation
from typing import Any

from grail.errors import DecodeError, InvalidInput
from grail.types import MAX_MONEY, BlockHash, Fixed, Sats, Txid


def parse_sats(value: object) -> Sats:
    """Convert an amount in BTC, as the node sends it, to sats. Raises `DecodeError`."""
    if isinstance(value, bool) or not isinstance(value, (int, str, Decimal)):
        raise DecodeError(f"amount: got {type(value).__name__}, expected a decimal number")
    try:
        amount = Decimal(value)
    except InvalidOperation as exc:
        raise DecodeError(f"amount: {str(value)[:40]!r} is not a decimal number") from exc
    exponent = amount.as_tuple().exponent
    # With at most eight decimal places, and no more digits than MAX_MONEY has, the conversion is
    # exact.
    if not isinstance(exponent, int) or not -8 <= exponent <= 0 or abs(amount) * 10**8 > MAX_MONEY:
        raise DecodeError(f"amount: {str(value)[:40]} BTC is not a whole number of sats in range")
    return Sats(int(amount.scaleb(8)))


def read_uint(what: str, value: object) -> builtins.int:
    """Read an integer that is not negative. Raises `DecodeError`."""
    if isinstance(value, bool) or not isinstance(value, int) or value < 0:
        raise DecodeError(f"{what}: got {str(value)[:40]!r}, expected a number")
    return value


def read_bytes(what: str, value: object) -> builtins.bytes:
    """Read hexadecimal text as bytes. Raises `DecodeError`."""
    if not isinstance(value, str):
        raise DecodeError(f"{what}: got {type(value).__name__}, expected a hexadecimal string")
    try:
        return bytes.fromhex(value)
    except ValueError as exc:
        raise DecodeError(f"{what}: got {value[:40]!r}, expected a hexadecimal string") from exc


def _read_reversed_hash[F: Fixed](label: str, value: object, kind: type[F]) -> F:
    try:
        return kind(read_bytes(label, value)[::-1])
    except DecodeError:
        raise
    except InvalidInput as exc:
        raise DecodeError(f"{label}: {exc}") from exc


def read_txid(what: str, value: object) -> Txid:
    """Read a txid. Raises `DecodeError`."""
    return _read_reversed_hash(what, value, Txid)


def read_block_hash(what: str, value: object) -> BlockHash:
    """Read a block hash. Raises `DecodeError`."""
    return _read_reversed_hash(what, value, BlockHash)


def read_block_hashes(what: str, value: object) -> list[BlockHash]:
    """Read a list of block hashes. Raises `DecodeError`."""
    if not isinstance(value, list):
        raise DecodeError(f"{what}: expected a list")
    return [read_block_hash(what, item) for item in value]


class RpcFields:
    """The fields of a JSON object. Methods raise `DecodeError` for fields of another type."""

    def __init__(self, what: str, value: object) -> None:
        if not isinstance(value, dict):
            raise DecodeError(f"{what}: got {type(value).__name__}, expected an object")
        self._label = what
        self._value: dict[str, Any] = value

    def has(self, key: str) -> bool:
        """Whether the field exists."""
        return key in self._value

    def get(self, key: str) -> Any:
        """A field of any type."""
        if key not in self._value:
            raise DecodeError(f"{self._label}: the field {key!r} is missing")
        return self._value[key]

    def _get_typed_field[T](self, key: str, kind: type[T]) -> T:
        value = self.get(key)
        if not isinstance(value, kind):
            name = type(value).__name__
            raise DecodeError(f"{self._label}: {key!r} is {name}, expected {kind.__name__}")
        return value

    def text(self, key: str) -> str:
        """A string."""
        return self._get_typed_field(key, str)

    def flag(self, key: str) -> bool:
        """A boolean."""
        return self._get_typed_field(key, bool)

    def list(self, key: str) -> Sequence[Any]:
        """A list."""
        return self._get_typed_field(key, builtins.list)

    def map(self, key: str) -> dict[str, Any]:
        """An object."""
        return self._get_typed_field(key, dict)

    def int(self, key: str) -> builtins.int:
        """An integer."""
        value = self.get(key)
        if isinstance(value, bool) or not isinstance(value, int):
            raise DecodeError(f"{self._label}: {key!r} is not an integer")
        return value

    def uint(self, key: str) -> builtins.int:
        """An integer that is not negative."""
        return read_uint(f"{self._label}: {key}", self.get(key))

    def bytes(self, key: str) -> builtins.bytes:
        """Hexadecimal text, returned as bytes."""
        return read_bytes(f"{self._label}: {key}", self.get(key))

    def hex_uint(self, key: str) -> builtins.int:
        """Hexadecimal text, returned as an integer."""
        return int.from_bytes(self.bytes(key), "big")

    def txid(self, key: str) -> Txid:
        """A txid."""
        return read_txid(f"{self._label}: {key}", self.get(key))

    def block_hash(self, key: str) -> BlockHash:
        """A block hash."""
        return read_block_hash(f"{self._label}: {key}", self.get(key))

    def sats(self, key: str) -> Sats:
        """An amount in BTC, returned in sats."""
        return parse_sats(self.get(key))
