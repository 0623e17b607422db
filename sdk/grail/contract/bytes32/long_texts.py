"""Texts of a stated size in a circuit: `uri: Annotated[str, MaxBytes(93)]`.

The number of such a text is that of its UTF-8, as for a short one. A circuit has it in pieces.
"""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Self

from grail.contract.abi.scalars import sized_text
from grail.contract.bytes32.halves import PIECE_BITS, split
from grail.contract.bytes32.traced import Split
from grail.contract.language.texts import (
    MAX_LONG_TEXT,
    MAX_TEXT,
    check_fixed,
    text_number,
    too_long,
)
from grail.contract.values import Condition, Text
from grail.zk.circuit import Field, enforce_zero
from grail.zk.gadgets import wide
from grail.zk.gadgets.bits import decompose, decompose_whole, is_zero, select
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.poseidon import poseidon

HASHED = int.from_bytes(b"long text")
"""First input of a long text's hash, as a domain separator."""

_MOST_PIECES = MAX_LONG_TEXT * 8 // PIECE_BITS

_MARK = 252
"""The bit that is set in a long text's hash, so that no short text is the same number."""


class LongText(Split, Text):
    """A text of at most `SIZE` bytes. `sized` makes a subclass for each size."""

    SIZE: ClassVar[int]

    @classmethod
    def of(cls, *pieces: Field) -> Self:
        """Return a stored text. The type of a field on chain does not limit its highest piece."""
        found, bits = super().of(*pieces), cls.BITS % PIECE_BITS
        return cls(UInt.awaiting(pieces[0], bits), *found._pieces[1:]) if bits else found  # noqa: SLF001

    @classmethod
    def constant(cls, number: int) -> Self:
        """Return the text with this number."""
        return cls.proven(*map(Field.constant, split(number, cls.COUNT)))

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Convert any text. A call is refused if its text has more than `SIZE` bytes."""
        if isinstance(value, cls):
            return value
        if isinstance(value, str):
            check_fixed(value)
            return cls.constant(text_number(value, cls.SIZE))
        if isinstance(value, LongText):
            pieces = [*value.pieces]
        else:
            bits = decompose(Text.assigned(value).field, 253)
            pieces = [bits.number(PIECE_BITS), bits.number(0, PIECE_BITS)]
        pieces[:0] = [Field.constant(0)] * (cls.COUNT - len(pieces))
        if size_of(value) > cls.SIZE:
            for each in pieces[: -cls.COUNT]:
                enforce_zero(each, too_long(cls.SIZE))
            if bits_above := cls.BITS % PIECE_BITS:
                top = pieces[-cls.COUNT]
                wide.narrowed(top, bits_above, too_long(cls.SIZE), piece=top)
        return cls.proven(*pieces[-cls.COUNT :])

    @classmethod
    def either(cls, condition: Condition, if_true: object, if_false: object) -> Any:
        """Return `where` of two texts, with the larger size."""
        larger = sized(max(size_of(if_true), size_of(if_false)))
        return super(LongText, larger).either(condition, if_true, if_false)

    def shortened(self) -> Text:
        """Return the same text as a `str` of an app, or refuse the call."""
        high, low = sized(MAX_TEXT).assigned(self).pieces
        return Text(high * (1 << PIECE_BITS) + low)

    def hashed(self) -> Field:
        """Return what stands for the text in `grail.hash`. That does not depend on its type."""
        *above, high, low = pieces = sized(MAX_LONG_TEXT).assigned(self).pieces
        top = decompose(high, PIECE_BITS).number(8 * MAX_TEXT - PIECE_BITS)
        half = _MOST_PIECES // 2
        whole = poseidon([HASHED, poseidon(pieces[:half]), poseidon(pieces[half:])])
        marked = decompose_whole(whole).number(0, _MARK) + (1 << _MARK)
        return select(is_zero(sum(above, top)), high * (1 << PIECE_BITS) + low, marked)

    if not TYPE_CHECKING:

        def __eq__(self, other: object) -> Condition:
            return Split.__eq__(sized(max(self.SIZE, size_of(other))).assigned(self), other)

        __hash__ = Text.__hash__


@cache
def sized(size: int) -> type[LongText]:
    """Return the class of the texts with at most this many bytes."""
    abi = sized_text(size)
    sizes = {"SIZE": size, "BITS": abi.bits, "COUNT": abi.pieces}
    return type(abi.name, (LongText,), {"__module__": __name__, **sizes})


class WithTexts(dict[object, Any]):
    """A table of types, in which each class from `sized` also stands for itself."""

    def __missing__(self, hint: object) -> Any:
        if hint not in self:
            raise KeyError(hint)
        return hint

    def __contains__(self, hint: object) -> bool:
        return super().__contains__(hint) or (isinstance(hint, type) and issubclass(hint, LongText))

    def get(self, hint: object, default: Any = None) -> Any:
        """As for any dict."""
        return self[hint] if hint in self else default  # noqa: SIM401 -- this is `get`


def size_of(value: object) -> int:
    """Return the most bytes that a text can have. A short one may have 253 bits, and so 32."""
    if isinstance(value, str) and not hasattr(value, "number"):
        return min(max(len(value.encode(errors="replace")), 1), MAX_LONG_TEXT)
    return getattr(value, "SIZE", MAX_TEXT + 1)


def long_number(text: Any) -> int | None:
    """Return the number of a text outside a circuit. None if it has the type of a short one."""
    if hasattr(text, "number"):
        return text.number if hasattr(text, "SIZE") else None
    if class_for(text) is Text:
        return None
    check_fixed(text)
    return text_number(text, MAX_LONG_TEXT)


def class_for(constant: str) -> type[Text]:
    """Return the class of a constant that a method emits or returns."""
    return Text if (size := size_of(constant)) <= MAX_TEXT else sized(size)
