"""The types whose value is one stored number, and their registry `SCALARS`."""

# ruff: noqa: ARG002 -- all types have the same methods

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import Any

from grail.contract.datatypes.abi import defined
from grail.contract.datatypes.abi.names import NameLookup, Names, Resolver, name_adapted_exchange
from grail.contract.datatypes.abi.types import ID_BITS, Kind, Scalar
from grail.contract.language.texts import MAX_LONG_TEXT, MAX_TEXT, encode_text_as_number, text_of
from grail.errors import InvalidInput
from grail.runtime import web_wording
from grail.user_input.amount_text import AmountText, PriceText
from grail.user_input.number_formats import is_exact_json_integer, is_huge_number
from grail.user_input.pasted_text import clean_pasted_text, joined
from grail.user_input.quantities import (
    TOO_LARGE_HINT,
    make_number_hint,
    read_integer,
    split_amount,
    split_price,
)
from grail.user_input.short_repr import format_input
from grail.zk.location import center_field_element

_INTEGER = re.compile(r"[-+]?0{0,4000}\d{1,100}|0[xX][0-9a-fA-F]{1,100}")
_HEX = re.compile(r"(?:0x)?([0-9a-f]{64})", re.IGNORECASE)
_SIZED_TEXT_NAME = re.compile(r"Text([1-9][0-9]{0,2})")
_UNDECLARED_PRICE_HINT = (
    "pass this price as an integer, in the app's own scale; a price string is accepted only "
    "for a number that declares a PriceOf, and not from a file"
)
_BOOLS = {"true": True, "yes": True, "1": True, "false": False, "no": False, "0": False}


class Digest(int):
    """The result of `grail.hash` outside a method: a number that prints in hexadecimal."""

    __slots__ = ()

    def __repr__(self) -> str:
        return f"{int(self):064x}"

    def __format__(self, spec: str) -> str:
        return repr(self) if spec in {"", ","} else format(int(self), spec)


class HexBytes(bytes):
    """A `Bytes32` outside a method: bytes that print in hexadecimal."""

    __slots__ = ()

    @classmethod
    def of(cls, number: int) -> HexBytes:
        """Return the 32 bytes of a number, big-endian."""
        return cls(number.to_bytes(32))

    def __repr__(self) -> str:
        return self.hex()

    __str__ = __repr__


def _parse_integer(text: str) -> int | None:
    text = clean_pasted_text(text)
    if not _INTEGER.fullmatch(text):
        return None
    base = 16 if text[:2].lower() == "0x" else 10
    return int(text, base)


def _parse_hex256(value: object) -> int | None:
    """Parse 64 hexadecimal digits, which may be wrapped over several lines; or return None."""
    match = _HEX.fullmatch(joined(value)) if isinstance(value, str) else None
    return None if match is None else int(match[1], 16)


def parse_part_integer(part: str, value: object) -> int:
    """Parse one saved number of a secret or a price. The error does not repeat the value."""
    if isinstance(value, str) and (number := _parse_integer(value)) is not None:
        return number  # JavaScript writes large numbers as text
    if isinstance(value, float) and value.is_integer() and abs(value) < 1 << 53:
        return int(value)
    with suppress(InvalidInput):
        return read_integer(value, "units")
    raise InvalidInput(
        f"{part}: got {type(value).__name__}, expected a whole number",
        hint="use the numbers as they were saved: a spreadsheet rounds long numbers",
    )


def parse_json_parts(value: object) -> dict[str, int]:
    """Parse integers by name, from an object of strings or from its JSON or Python text."""
    with suppress(ValueError, RecursionError):
        if isinstance(value, str):
            value = json.loads(value.replace("'", '"'), parse_int=str)
        if isinstance(value, dict) and all(isinstance(text, str) for text in value.values()):
            return {part: parse_part_integer(part, text) for part, text in value.items()}
    raise InvalidInput(
        "expected an object with an integer for each part",
        hint="paste what Python prints for dict(secret), or for dict(oracle.sign(app, value)); "
        "in a shell, @FILE names a JSON file",
    )


class Integer(Scalar):
    """An integer type. A signed value is stored as its distance from the lowest value."""

    kind: Kind = "number"
    written = ""
    expected = "a whole number"

    def __init__(self, name: str, bits: int, *, is_signed: bool = False) -> None:
        self.name = name
        self.bits = bits
        self.stored_as = f"u{bits}"
        self.written = f"{'I' if is_signed else 'U'}{bits}"
        half = 1 << bits - 1
        self.range = range(-half, half) if is_signed else range(2 * half)
        self._limits = f"-2^{bits - 1} to 2^{bits - 1} - 1" if is_signed else f"0 to 2^{bits} - 1"

    def from_python(self, value: object, resolver: Resolver) -> int:
        """Take any integer, also NumPy's, or an amount such as "1.5 USD"."""
        if text := split_amount(value):
            value = resolver.units(text)
        elif isinstance(value, PriceText):  # `WrittenPrices` converts the declared ones
            raise self._make_digits_error(value, _UNDECLARED_PRICE_HINT)
        try:
            number = read_integer(value, "units")
        except InvalidInput:
            hint = 'pass amounts in the smallest units, or with their token, as in "1.5 USD"'
            if isinstance(value, str) and is_huge_number(value):
                hint = TOO_LARGE_HINT
            elif isinstance(value, str) and " per " in value:
                hint = _UNDECLARED_PRICE_HINT
            raise self.make_value_error(value, hint) from None
        if number not in self.range:
            raise self.make_value_error(value, expected=self._limits)
        return number - self.range.start

    def from_text(self, text: str) -> int | AmountText | PriceText:
        """Take decimal digits, hexadecimal ones after `0x`, or an amount or a price with units."""
        if (number := _parse_integer(text)) is not None:
            return number
        if (amount := AmountText.from_text(clean_pasted_text(text))) is not None:
            return amount
        if (price := split_price(text)) is not None:
            return price
        hint = TOO_LARGE_HINT if is_huge_number(text) else make_number_hint(text[:100], "units")
        raise self._make_digits_error(text, hint)

    def from_json(self, value: object) -> int | AmountText | PriceText:
        """Accept a string, or a JSON integer that nobody can have rounded."""
        if not isinstance(value, str) and not is_exact_json_integer(value):
            raise self.make_value_error(
                value, 'write it as in "20000"', "a whole number in a string"
            )
        return self.from_text(str(value))

    def from_cell(self, cell: object) -> object:
        """Convert a table's cell. Rejects a float, which pandas may have rounded."""
        if isinstance(cell, float):
            hint = "pass integers, in the smallest units; in pandas, convert whole floats with "
            raise self._make_digits_error(cell, hint + ".astype(int)")
        return super().from_cell(cell)

    def _make_digits_error(self, value: object, hint: str) -> InvalidInput:
        message = f"got {format_input(value, 60)}, expected a whole number, digits only"
        return InvalidInput(message, hint=hint)

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return an `int`. A method's result may lie outside the range."""
        return center_field_element(number) + self.range.start if self.range.start else number


class _Bool(Scalar):
    kind: Kind = "boolean"
    written = "bool"
    expected = "True or False"
    stored_as = "bool"
    bits = 1

    def from_python(self, value: object, resolver: Resolver) -> int:
        is_numpy = (
            getattr(value, "shape", None) == () and str(getattr(value, "dtype", "")) == "bool"
        )
        if not isinstance(value, bool) and not is_numpy:
            raise self.make_value_error(value)
        return int(bool(value))

    def from_text(self, text: str) -> bool:
        if (value := _BOOLS.get(clean_pasted_text(text).lower())) is None:
            raise self.make_value_error(text, expected="yes or no, true or false, 1 or 0")
        return value

    def from_cell(self, cell: object) -> object:
        is_plain = isinstance(cell, str | int) or getattr(cell, "shape", None) == ()
        return self.from_text(str(cell)) if is_plain else cell

    def to_python(self, number: int, names: Names | None = None) -> bool:
        return bool(number)


class TextType(Scalar):
    """A string of at most `size` bytes."""

    kind: Kind = "text"
    written = "str"
    expected = "a short text"
    size = MAX_TEXT

    def from_python(self, value: object, resolver: Resolver) -> int:
        """Take a `str`. A wallet stands for its name."""
        value = getattr(value, "name", value)
        if not isinstance(value, str):
            raise self.make_value_error(value)
        if any("\ud800" <= char <= "\udfff" for char in value):  # a lone surrogate
            raise self.make_value_error(value, "set your terminal to UTF-8", "valid Unicode")
        return encode_text_as_number(value, self.size)

    def to_python(self, number: int, names: Names | None = None) -> str:
        """Return a `str`."""
        return text_of(number, self.size)

    def format_briefly(self, number: int, name_of: NameLookup) -> str:
        """Return the text in quotes."""
        return repr(text_of(number, self.size))


@cache
def make_sized_text_type(size: int) -> TextType:
    """Return the type of `Annotated[str, MaxBytes(size)]`."""
    type_ = TextType(f"Text{size}")
    vars(type_).update(written=f"str of up to {size} bytes", expected="a text", stored_as="u128")
    type_.size = size
    type_.bits = 8 * size
    type_.pieces = -(-size // 16)
    return type_


class _Id(Scalar):
    """A 253-bit identifier, such as an owner, a token or a hash."""

    def format_briefly(self, number: int, name_of: NameLookup) -> str:
        return name_of(self.name, number) or f"{number:064x}"[:16] + ".."


class _Owner(_Id):
    kind: Kind = "owner"
    expected = "a wallet or an address"
    given_as = "a wallet, or an address"

    def from_python(self, value: object, resolver: Resolver) -> int:
        return resolver.owner(value)

    def to_python(self, number: int, names: Names | None = None) -> str:
        return (names and names.owner(number)) or f"{number:064x}"

    def format_briefly(self, number: int, name_of: NameLookup) -> str:
        return super().format_briefly(number, name_of) if number else "nobody"


class _Token(_Id):
    kind: Kind = "token"
    expected = "a token"
    given_as = "a token, or its name"

    def from_python(self, value: object, resolver: Resolver) -> int:
        return resolver.token(value)

    def to_python(self, number: int, names: Names | None = None) -> str:
        return (names and names.token(number)) or f"{number:064x}"


class _App(_Token):
    """An app as a value. It is stored as its own token, and nobody as 0."""

    written = "App"
    expected = "an app"
    given_as = "an app, or its name"

    def from_python(self, value: object, resolver: Resolver) -> int:
        is_nobody = value == "nobody" if isinstance(value, str) else getattr(value, "_is_plain", 0)
        return 0 if is_nobody else self._resolve(value, resolver)

    def _resolve(self, value: object, resolver: Resolver) -> int:
        return resolver.app(value)

    def to_python(self, number: int, names: Names | None = None) -> str:
        return super().to_python(number, names) if number else OWNER.to_python(0, names)

    def format_briefly(self, number: int, name_of: NameLookup) -> str:
        return TOKEN.format_briefly(number, name_of) if number else "nobody"


ADAPTER_NOTES = {True: ", through an adapter", False: ", through an unverified adapter"}
"""What users read after an adapted exchange's name, by whether the adapter is verified."""


class _Exchange(_App):
    """A `grail.Exchange`. Users pass and see the exchange, but its adapter is what is stored."""

    written = "Exchange"
    expected = "an exchange"
    given_as = "an exchange, or its name"

    def _resolve(self, value: object, resolver: Resolver) -> int:
        return resolver.exchange(value)

    def to_python(self, number: int, names: Names | None = None) -> str:
        return name_adapted_exchange(names, number) or super().to_python(number, names)


class _Digits(_Id):
    """A hash or a key. A number below `least` is probably a value that was not hashed."""

    kind: Kind = "hash"
    least = 1 << 64
    hint = ""
    is_printed_as_number = False
    """Whether Python shows a plain `int`, whose `hex` may have fewer than 64 digits."""

    def from_python(self, value: object, resolver: Resolver) -> int:
        parsed = _parse_hex256(value)
        number = value if parsed is None else parsed
        if not isinstance(number, int) or isinstance(number, bool) or not self._is_valid(number):
            raise self.make_value_error(value, self.hint)
        return int(number)

    def _is_valid(self, number: int) -> bool:
        return self.least <= number < 1 << ID_BITS

    def from_text(self, text: str) -> object:
        """Take the 64 digits that a state shows, or the number as Python prints it."""
        digits = joined(text)
        if (number := _parse_hex256(digits)) is not None and not number >> ID_BITS:
            return number
        is_cut_off = digits[:2].lower() == "0x" and not self.is_printed_as_number
        if is_cut_off:
            return text
        number = _parse_integer(digits)
        return text if number is None else number

    def is_typical_cell(self, cell: object) -> bool:
        is_text = isinstance(cell, str) and not self.is_printed_as_number
        return not is_text or _parse_hex256(cell) is not None


class _Hash(_Digits):
    expected = "a hash"
    hint = web_wording.add_web_wording(
        "pass the result of grail.hash(...)",
        web="paste the hash that grail.hash(...) returns in Python",
    )
    given_as = "the result of grail.hash(...)"
    pasted = "paste grail.hash(...)"

    def _is_valid(self, number: int) -> bool:
        return not number or super()._is_valid(number)  # 0 stands for no hash

    def to_python(self, number: int, names: Names | None = None) -> Digest:
        return Digest(number)


class _PublicKey(_Digits):
    expected = "a public key"
    hint = web_wording.add_web_wording(
        "pass wallet.public_key(app)",
        web="paste the key that wallet.public_key(app) returns in Python",
    )
    given_as = "wallet.public_key(app)"
    pasted = "paste wallet.public_key(app)"


class _OracleKey(_Digits):
    expected = "an oracle's key"
    hint = web_wording.add_web_wording("pass oracle.key", web="paste the oracle's public key")
    given_as = "an oracle"
    pasted = "paste oracle.key"
    least = 1
    in_lists = False
    is_printed_as_number = True

    def from_python(self, value: object, resolver: Resolver) -> int:
        return super().from_python(resolver.oracle_key(value), resolver)


class _Seal(_Digits):
    """The commitment to a secret. It is given as itself, as a `Secret`, or as a secret's parts."""

    expected = "a secret"
    hint = "wrap the number: grail.Secret(7)"
    given_as = "a grail.Secret"
    pasted = "paste secret.seal"
    file_format = "json"
    is_secret = True
    in_lists = False
    is_printed_as_number = True

    def from_python(self, value: object, resolver: Resolver) -> int:
        if isinstance(value, Mapping) and set(value) == {"number", "salt"}:
            number = parse_part_integer("number", value["number"])
            salt = parse_part_integer("salt", value["salt"])
            return resolver.seal(number, salt)
        return super().from_python(getattr(value, "seal", value), resolver)

    def from_text(self, text: str) -> object:
        return parse_json_parts(text) if text.lstrip().startswith("{") else super().from_text(text)

    def from_json(self, value: object) -> object:
        return self.from_text(value) if isinstance(value, str) else parse_json_parts(value)


class _Bytes32(Scalar):
    """A field stores the low half, and a field of type `HIGH` the high half."""

    kind: Kind = "hash"
    expected = "32 bytes"
    stored_as = "u128"
    bits = 256
    is_secret = True
    pieces = 2
    given_as = "32 bytes, or 64 hexadecimal digits"
    pasted = "64 hexadecimal digits"

    def from_python(self, value: object, resolver: Resolver) -> int:
        actual = type(value).__name__
        if isinstance(value, str):
            if (number := _parse_hex256(value)) is not None:
                return number
            digits = joined(value).lower().removeprefix("0x")
            is_hex = re.fullmatch("[0-9a-f]*", digits)
            actual = f"{len(digits)} digits" if is_hex else "a string that is not hexadecimal"
        elif isinstance(value, bytes | bytearray):
            if len(value) == 32:
                return int.from_bytes(value)
            actual = f"{len(value)} bytes"
        raise InvalidInput(
            f"got {actual}, expected 32 bytes",
            hint="give 64 hexadecimal digits, or bytes such as hashlib.sha256(...).digest()",
        )

    def to_python(self, number: int, names: Names | None = None) -> HexBytes:
        return HexBytes.of(number)


class Internal(Scalar):
    """The type of a field that the SDK maintains, and that views leave out."""

    in_lists = False

    def __init__(self, name: str, stored_as: str) -> None:
        self.name = name
        self.stored_as = stored_as


U64 = Integer("Number", 64)
U128 = Integer("U128", 128)
I64 = Integer("I64", 64, is_signed=True)
BOOL = _Bool("Condition")
TEXT = TextType("Text")
OWNER = _Owner("Owner")
TOKEN = _Token("Token")
HASH = _Hash("Hash")
PUBLIC_KEY = _PublicKey("PublicKey")
BYTES32 = _Bytes32("Bytes32")
ORACLE_KEY = _OracleKey("OracleKey")
SEAL = _Seal("Seal")
ROOT = Internal("Root", "id")
SIZE = Internal("Size", "u64")
JOURNAL = Internal("Journal", "u128")
HIGH = Internal("High", "u128")
APP = _App("AppId")
EXCHANGE = _Exchange("ExchangeId")
IDENTITY = Internal("Identity", "id")

SCALARS: dict[str, Scalar] = {
    type_.name: type_ for type_ in vars().values() if isinstance(type_, Scalar)
}
"""The registry: each type above, by its name in a description."""


def find_scalar(name: str) -> Scalar | None:
    """Return the type with this name, or None if this version has none."""
    if name in SCALARS:
        return SCALARS[name]
    if name.startswith(defined.PREFIX):
        return defined.parse_type_name(name, find_scalar)
    match = _SIZED_TEXT_NAME.fullmatch(name)
    if match and int(match[1]) <= MAX_LONG_TEXT:
        return make_sized_text_type(int(match[1]))
    return None


def get_scalar(name: str) -> Scalar:
    """Return the type of a field, of a result, or of a part of a map, an event or a message."""
    return find_scalar(name) or Scalar(name)


class TypeOfClass:
    """The attribute `ABI` of a traced class: the type that has its name, or a base class's."""

    def __get__(self, _instance: object, owner: type) -> Scalar:
        for base in owner.__mro__:
            if base.__name__ == U64.written:
                return U64
            if type_ := find_scalar(base.__name__):
                return type_
        return Scalar(owner.__name__)
