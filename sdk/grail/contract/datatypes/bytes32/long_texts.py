"""Strings of a declared size in a circuit: `uri: Annotated[str, MaxBytes(93)]`.

The number of such a text is that of its UTF-8, as for a short one. A circuit has it in pieces.
"""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Self

from grail.contract.datatypes.abi.scalars import make_sized_text_type
from grail.contract.datatypes.bytes32.halves import PIECE_BITS, split_into_pieces
from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.values import Condition, Text
from grail.contract.language.texts import (
    MAX_LONG_TEXT,
    MAX_TEXT,
    check_fixed,
    encode_text_as_number,
    too_long,
)
from grail.zk.circuit import Field, enforce_zero
from grail.zk.gadgets import wide
from grail.zk.gadgets.bits import decompose, decompose_whole, is_zero, select
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.poseidon import poseidon

HASH_DOMAIN = int.from_bytes(b"long text")
"""First input of a long text's hash, as a domain separator."""

_MAX_PIECES = MAX_LONG_TEXT * 8 // PIECE_BITS

_MARKER_BIT = 252
"""The bit that is set in a long text's hash, so that no short text is the same number."""


class LongText(Split, Text):
    """A string of at most `SIZE` bytes. `make_text_class` makes a subclass for each size."""

    SIZE: ClassVar[int]

    @classmethod
    def of(cls, *pieces: Field) -> Self:
        """Return a stored text. The type of a field on chain does not limit its highest piece."""
        text = super().of(*pieces)
        bits = cls.BITS % PIECE_BITS
        return cls(UInt.from_unchecked_field(pieces[0], bits), *text._pieces[1:]) if bits else text  # noqa: SLF001

    @classmethod
    def constant(cls, number: int) -> Self:
        """Return the text with this number."""
        return cls.proven(*map(Field.constant, split_into_pieces(number, cls.COUNT)))

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Convert any string. A call is rejected if the string has more than `SIZE` bytes."""
        if isinstance(value, cls):
            return value
        if isinstance(value, str):
            check_fixed(value)
            return cls.constant(encode_text_as_number(value, cls.SIZE))
        if isinstance(value, LongText):
            pieces = list(value.pieces)
        else:
            bits = decompose(Text.assigned(value).field, 253)
            pieces = [bits.to_number(PIECE_BITS), bits.to_number(0, PIECE_BITS)]
        pieces[:0] = [Field.constant(0)] * (cls.COUNT - len(pieces))
        if size_of(value) > cls.SIZE:
            for piece in pieces[: -cls.COUNT]:
                enforce_zero(piece, too_long(cls.SIZE))
            if bits_above := cls.BITS % PIECE_BITS:
                top = pieces[-cls.COUNT]
                wide.narrow_to_bits(top, bits_above, too_long(cls.SIZE), piece=top)
        return cls.proven(*pieces[-cls.COUNT :])

    @classmethod
    def either(cls, condition: Condition, if_true: object, if_false: object) -> Any:
        """Return `where` of two texts, with the larger size."""
        larger = make_text_class(max(size_of(if_true), size_of(if_false)))
        return super(LongText, larger).either(condition, if_true, if_false)

    def shortened(self) -> Text:
        """Convert to a short `Text`. Rejects the call if the string does not fit."""
        high, low = make_text_class(MAX_TEXT).assigned(self).pieces
        return Text(high * (1 << PIECE_BITS) + low)

    def compute_hash_input(self) -> Field:
        """Return what stands for the text in `grail.hash`. That does not depend on its type."""
        *upper_pieces, high, low = pieces = make_text_class(MAX_LONG_TEXT).assigned(self).pieces
        top = decompose(high, PIECE_BITS).to_number(8 * MAX_TEXT - PIECE_BITS)
        half = _MAX_PIECES // 2
        digest = poseidon([HASH_DOMAIN, poseidon(pieces[:half]), poseidon(pieces[half:])])
        marked = decompose_whole(digest).to_number(0, _MARKER_BIT) + (1 << _MARKER_BIT)
        return select(is_zero(sum(upper_pieces, top)), high * (1 << PIECE_BITS) + low, marked)

    if not TYPE_CHECKING:

        def __eq__(self, other: object) -> Condition:
            return Split.__eq__(
                make_text_class(max(self.SIZE, size_of(other))).assigned(self), other
            )

        __hash__ = Text.__hash__


@cache
def make_text_class(size: int) -> type[LongText]:
    """Return the class of the texts with at most this many bytes."""
    abi = make_sized_text_type(size)
    sizes = {"SIZE": size, "BITS": abi.bits, "COUNT": abi.pieces}
    return type(abi.name, (LongText,), {"__module__": __name__, **sizes})


class TextTypeTable(dict[object, Any]):
    """A table of types, in which each class from `make_text_class` also maps to itself."""

    def __missing__(self, hint: object) -> Any:
        if hint not in self:
            raise KeyError(hint)
        return hint

    def __contains__(self, hint: object) -> bool:
        return super().__contains__(hint) or (isinstance(hint, type) and issubclass(hint, LongText))

    def get(self, hint: object, default: Any = None) -> Any:
        """Return the class for a type hint, or `default`."""
        return self[hint] if hint in self else default


def size_of(value: object) -> int:
    """Return a string's maximum size in bytes. A short one may have 253 bits, and so 32."""
    if isinstance(value, str) and not hasattr(value, "number"):
        return min(max(len(value.encode(errors="replace")), 1), MAX_LONG_TEXT)
    return getattr(value, "SIZE", MAX_TEXT + 1)


def encode_long_text(text: Any) -> int | None:
    """Encode a long string as an integer, outside a circuit. Returns None for a short one."""
    if hasattr(text, "number"):
        return text.number if hasattr(text, "SIZE") else None
    if choose_text_class(text) is Text:
        return None
    check_fixed(text)
    return encode_text_as_number(text, MAX_LONG_TEXT)


def choose_text_class(constant: str) -> type[Text]:
    """Return the class of a constant that a method emits or returns."""
    size = size_of(constant)
    return Text if size <= MAX_TEXT else make_text_class(size)
