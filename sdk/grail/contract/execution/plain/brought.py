"""Prices, secrets and notes as arguments of a method that runs as plain Python, and `hash`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from grail.contract.app_class.secret import SEALED, Secret
from grail.contract.datatypes.abi.composites import NOTE_PART
from grail.contract.datatypes.abi.scalars import Digest
from grail.contract.datatypes.maps.hash_encoding import Preimage
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.datatypes.maps.journal import ID_BITS
from grail.contract.datatypes.values import BIAS, NOBODY
from grail.contract.execution.plain.ids import (
    PlainAppId,
    PlainHash,
    PlainId,
    PlainKey,
    PlainOwner,
    PlainSeal,
    PlainText,
    PlainToken,
)
from grail.contract.execution.plain.numbers import NO, YES, Truth, Unsigned, finalize_number, to_u64
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.execution.price import WRONG_ORACLE, WRONG_SCOPE, AgreedPrice, Price
from grail.contract.language.public_names import describe_app_value
from grail.contract.language.running import current_plain_call, get_plain_call, raise_misuse
from grail.crypto.poseidon import poseidon
from grail.errors import InvalidInput
from grail.zk.r1cs import MODULUS

Preimages = dict[int, Preimage]
"""The numbers that each hash covers."""


class PlainPrice(Price):
    """A price. `parts` has its numbers by the names of `PARTS`.

    After `require_signed`, `signed_for` has the numbers of the oracle's key and of the token; if
    a callee has verified the price, then also of that app's own token.
    """

    def __init__(self, parts: Mapping[str, int]) -> None:
        self.parts = parts
        self._call = current_plain_call.get()
        self._used_at = None
        self.signed_for: tuple[int, ...] | None = None
        self.at = Unsigned(parts["at"])
        self.values_signed = [parts[name] for name in self.PARTS[: self.PARTS.index("at")]]
        self._both: Any = [to_u64(Unsigned(value)) for value in self.values_signed]
        self._value: Any = Unsigned(sum(self.values_signed) // len(self.values_signed))

    @property
    def value(self) -> Any:
        """The worth of 10^8 units of the priced token, in units of the other token."""
        return self._value

    def _require_signature(self, key: Any, of: Any) -> None:
        token = 0 if of is None else PlainToken.assigned(of).number
        self.signed_for = PlainKey.assigned(key).number, token
        self.check_signature(*self.signed_for)

    def check_signature(self, key: int, token: int) -> None:
        """Raise `Refusal` unless this key has signed the price for this token and this app."""
        parts = self.parts
        tx = get_plain_call()
        scope = (token, *tx.scope)
        messages = [poseidon([value, parts["at"], *scope]) for value in self.values_signed]
        if isinstance(self, AgreedPrice):
            keys = [(parts[f"x{i}"], parts[f"y{i}"]) for i in (1, 2, 3)]
            key_preimage = [n for point in keys for n in point] + [parts["salt"]]
            signatures = [
                (keys[0 if parts["first"] else 1], messages[0], ""),
                (keys[2 if parts["last"] else 1], messages[-1], "2"),
            ]
        else:
            key_preimage = [parts["x"], parts["y"]]
            signatures = [((parts["x"], parts["y"]), messages[0], "")]
        if poseidon(key_preimage) != key:
            raise Refusal(WRONG_ORACLE)
        if len(signatures) > 1 and not (parts["first"] or parts["last"]):
            raise Refusal("one oracle signed twice")
        app = tx.inputs[0]
        for public_key, message, n in signatures:
            if not app.is_price_signature(
                message, *public_key, parts[f"rx{n}"], parts[f"ry{n}"], parts[f"s{n}"]
            ):
                raise Refusal(WRONG_SCOPE)

    def __repr__(self) -> str:
        return f"a price of {self._value:,} at height {self.at:,}"


def make_plain_price_class(
    declared_type: type[Price], base: type[PlainPrice] = PlainPrice
) -> type[PlainPrice]:
    """Return the class of a parameter that is declared as `Price`, or as one of its subclasses."""
    if declared_type is Price:
        return base
    return type(declared_type.__name__, (base, declared_type), {})


class PlainSecret:
    """A secret number. It does not print its number."""

    def __init__(self, parts: Mapping[str, int]) -> None:
        self.number = Unsigned(parts["number"])
        self._salt = parts["salt"]

    def opens(self, seal: object) -> Any:
        """Return whether `seal` commits to this secret."""
        commitment = poseidon([SEALED, int(self.number), self._salt])
        return YES if commitment == PlainSeal.assigned(seal).number else NO

    __repr__ = Secret.__repr__


def get_argument_decoder(hint: type, base: type[PlainPrice] = PlainPrice) -> Any:
    """Return the function that makes an argument of this type from its numbers by name."""
    if issubclass(hint, Price):
        return make_plain_price_class(hint, base)
    if issubclass(hint, Secret):
        return PlainSecret
    if issubclass(hint, Note):
        return lambda parts: Note(parts[NOTE_PART])
    raise InvalidInput(
        f"a parameter of type {hint.__name__} has only a circuit, and cannot run as plain Python",
        hint="use grail.local(proofs=False)",
    )


def compute_plain_hash(
    shape: str, parts: Sequence[object], preimages: Preimages | None = None
) -> PlainHash:
    """Compute `grail.hash`, the Poseidon hash, of plain values.

    `preimages` gets a hash that covers an owner or a token, at any depth.
    """
    elements = (*map(_to_field_element, parts),)
    preimage = Preimage(shape, elements)
    digest = PlainHash(preimage.compute_digest())
    if preimages is not None and any(
        isinstance(part, PlainOwner | PlainToken | PlainAppId) or number in preimages
        for part, number in zip(parts, elements, strict=True)
    ):
        preimages[digest.number] = preimage
    return digest


def _to_field_element(part: object) -> int:
    if isinstance(part, Note):
        return part.secret
    if isinstance(part, PlainId):
        return part.number
    if isinstance(part, str):
        return PlainText.assigned(part).number
    if part is NOBODY:
        return 0
    if isinstance(part, Truth | bool | Digest):
        return int(part)
    if not isinstance(part, int) or (type(part) is int and not -BIAS <= part < 1 << ID_BITS):
        raise_misuse(
            f"grail.hash got {describe_app_value(part)}, which it cannot hash",
            "pass integers, bools, strings, owners, notes or hashes, or records or lists of them",
        )
    return int(finalize_number(part)) % MODULUS
