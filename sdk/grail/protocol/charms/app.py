"""Apps, contracts, and charms: the data that an app stores in an output.

An app is written `tag/identity/vk` (docs/internals/protocol.md, section 1):

- `tag` is "t" for a token, and "n" for the states of an app.
- `identity` is a hash of the outpoint that input 0 spends, in the transaction that creates the app.
- `vk` is the hash of the app's bundle, which describes its rules.

Apps with the same identity and vk belong to one contract. In the formulas here, H is a tagged hash
(BIP 340), and cs(x) is x with its length in front.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from grail import codec
from grail.bitcoin import addresses
from grail.bitcoin.network import Network
from grail.codec import cs
from grail.crypto.schnorr import tagged_hash
from grail.errors import InvalidInput
from grail.types import OutPoint

Data = Any
"""Data that an app stores in one output: None, bool, int, bytes, str, and lists and maps of
these."""

TOKEN = "t"  # noqa: S105 - this is a tag, not a password
"""The tag of tokens."""

NFT = "n"
"""The tag of states."""

MAX_UNITS = (1 << 64) - 1
"""Maximum number of units of a token in one output."""


def fe(message: bytes) -> int:
    """Hash bytes to a field element below 2^253.

    The result is H("grail/fe", message) as a big-endian integer, without its top 3 bits.
    """
    return int.from_bytes(tagged_hash("grail/fe", message), "big") & ((1 << 253) - 1)


@lru_cache(maxsize=4096)
def script_fe(script: bytes) -> int:
    """A scriptPubKey as a field element: fe("spk" || cs(script))."""
    return fe(b"spk" + cs(script))


@lru_cache(maxsize=4096)
def blob_fe(blob: bytes) -> int:
    """A blob in a state as a field element: fe("blob" || blob)."""
    return fe(b"blob" + blob)


def identity_of(outpoint: OutPoint) -> bytes:
    """The identity that an outpoint gives to a contract.

    It is the SHA-256 of the text `txid:vout`, with the txid as nodes display it.
    """
    return hashlib.sha256(str(outpoint).encode()).digest()


@dataclass(frozen=True, order=True, slots=True)
class Contract:
    """The identity and the vk that all apps of a contract share.

    docs/internals/protocol.md calls their 64 bytes K. `name` is the contract's name on this
    machine. It is only displayed: comparisons ignore it.
    """

    identity: bytes
    vk: bytes
    name: str = field(default="", compare=False)

    def __post_init__(self) -> None:
        if len(self.identity) != 32 or len(self.vk) != 32:
            raise InvalidInput("contract: identity and vk must be 32 bytes each")

    def __bytes__(self) -> bytes:
        return self.identity + self.vk

    def __str__(self) -> str:
        return f"{self.identity.hex()}/{self.vk.hex()}"

    def __repr__(self) -> str:
        return f"{_format_name_prefix(self.name)}Contract.from_text({str(self)!r})"

    def _repr_html_(self) -> str:
        return _render_card("contract", self.name, str(self))

    @classmethod
    def parse(cls, raw: bytes) -> Contract:
        """Read the 64 bytes of identity and vk. Raises `InvalidInput`."""
        if len(raw) != 64:
            raise InvalidInput(f"contract: got {len(raw)} bytes, expected 64")
        return cls(raw[:32], raw[32:])

    @classmethod
    def from_text(cls, text: str) -> Contract:
        """Read `identity/vk` in hexadecimal. Raises `InvalidInput`."""
        identity, slash, vk = text.partition("/")
        if not slash:
            raise InvalidInput(f"contract: got {text[:160]!r}, expected identity/vk")
        return cls(_unhex(identity), _unhex(vk))

    @property
    def fe(self) -> int:
        """The contract as a field element. Circuits know this number as `self`."""
        return _contract_fe(bytes(self))

    @property
    def token(self) -> App:
        """The contract's token."""
        return App(TOKEN, self.identity, self.vk)

    @property
    def nft(self) -> App:
        """The app with tag "n", whose charms are the contract's states."""
        return App(NFT, self.identity, self.vk)

    def app(self, tag: str) -> App:
        """The contract's app with this tag."""
        return App(tag, self.identity, self.vk)

    def gid(self, network: Network) -> bytes:
        """The hash that ties guarded addresses to this contract and this network.

        It is H("grail/guard", the network's id || identity || vk).
        """
        return _compute_guard_id(network, bytes(self))


class _DisplayedDecimals:
    """Holds a token's decimals for its card. As a field, pickles and frames would have them."""

    __slots__: tuple[str, ...] = ("_decimals",)


@dataclass(frozen=True, order=True, slots=True)
class App(_DisplayedDecimals):
    """An app, written as `tag/identity/vk`.

    `name` is the app's name on this machine. It is only displayed: comparisons ignore it.
    """

    tag: str
    identity: bytes
    vk: bytes
    name: str = field(default="", compare=False)

    def __post_init__(self) -> None:
        if len(self.tag) != 1:
            raise InvalidInput(f"app: got tag {self.tag[:20]!r}, expected one character")
        if len(self.identity) != 32 or len(self.vk) != 32:
            raise InvalidInput("app: identity and vk must be 32 bytes each")

    def __str__(self) -> str:
        return f"{self.tag}/{self.identity.hex()}/{self.vk.hex()}"

    def __repr__(self) -> str:
        return f"{_format_name_prefix(self.name)}App.from_text({str(self)!r})"

    def _repr_html_(self) -> str:
        kind = "token" if self.tag == TOKEN else "app"
        return _render_card(kind, self.name, str(self), getattr(self, "_decimals", None))

    @classmethod
    def from_text(cls, text: str) -> App:
        """Read `tag/identity/vk`. The tag can be a slash itself. Raises `InvalidInput`."""
        identity, slash, vk = text[2:].partition("/")
        if text[1:2] != "/" or not slash:
            raise InvalidInput(f"app: got {text[:160]!r}, expected tag/identity/vk")
        return cls(text[0], _unhex(identity), _unhex(vk))

    @classmethod
    def from_cbor(cls, value: object) -> App:
        """Read the array `[tag, identity, vk]`. Raises `InvalidInput`."""
        match value:
            case [str() as tag, bytes() as identity, bytes() as vk]:
                return cls(tag, identity, vk)
        raise InvalidInput("app: expected an array of a tag and two byte strings")

    def to_cbor(self) -> tuple[str, bytes, bytes]:
        """The array `[tag, identity, vk]`."""
        return (self.tag, self.identity, self.vk)

    @property
    def contract(self) -> Contract:
        """The contract that the app belongs to."""
        return Contract(self.identity, self.vk)

    @property
    def fe(self) -> int:
        """The app as a field element: a hash of "app" || cs(tag) || identity || vk."""
        return _app_fe(self)


def _format_name_prefix(name: str) -> str:
    return f"{name} = " if name else ""


def _render_card(kind: str, name: str, full_id: str, decimals: int | None = None) -> str:
    from grail.display.token_card import render_id_card  # enclaves never need it

    return render_id_card(kind, name, full_id, decimals)


def attach_decimals(token: App, decimals: int) -> App:
    """Return an equal token whose card states these decimals. Nothing else reads them."""
    copy = App(token.tag, token.identity, token.vk, token.name)
    object.__setattr__(copy, "_decimals", decimals)
    return copy


def units(charms: Mapping[App, Data], app: App) -> int:
    """The number of units of a token among an output's charms. Returns 0 if there are none."""
    amount: int = charms.get(app, 0)
    return amount


def check_data(app: App, data: Data) -> None:
    """Raise `InvalidInput` for data that no spell may contain.

    See docs/internals/protocol.md, section 2.

    A spell is a transaction's list of charms. It has no floats and no CBOR tags. A token's amount
    is an integer from 1 to `MAX_UNITS`, and `True` does not count as 1.
    """
    if app.tag == TOKEN and (type(data) is not int or not 0 < data <= MAX_UNITS):
        raise InvalidInput(f"token amount: got {str(data)[:40]}, expected 1 to 2^64 - 1")
    _check_value(data)


def _check_value(value: Data) -> None:
    match value:
        case None | bool() | bytes() | str():
            return
        case int():
            if value < -(1 << 64):
                raise InvalidInput("data: got a negative integer below -2^64")
        case list() | tuple():
            for item in value:
                _check_value(item)
        case dict():
            for key, item in value.items():
                small = type(key) is int and 0 <= key < codec.MAX_KEY
                if not small and not isinstance(key, (bytes, str)):
                    raise InvalidInput(
                        "data: map keys must be bytes, str, or integers from 0 to 2^53 - 1"
                    )
                _check_value(item)
        case _:
            raise InvalidInput(f"data: a charm cannot contain a {type(value).__name__}")


def canonical(data: Data) -> bytes:
    """The canonical bytes of data.

    States are compared by these bytes, because Python treats 1 and True as equal.
    """
    return codec.encode(data)


@lru_cache(maxsize=1024)
def _contract_fe(raw: bytes) -> int:
    return fe(b"contract" + raw)


@lru_cache(maxsize=4096)
def _app_fe(app: App) -> int:
    return fe(b"app" + cs(app.tag.encode()) + app.identity + app.vk)


@lru_cache(maxsize=4096)
def _compute_guard_id(network: Network, contract: bytes) -> bytes:
    return addresses.guard_id(network, contract)


def _unhex(text: str) -> bytes:
    try:
        return bytes.fromhex(text)
    except ValueError as exc:
        raise InvalidInput(f"app: {text[:80]!r} is not hexadecimal") from exc
