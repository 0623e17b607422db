"""Converts between a `Bytes32` or a long text as one number, and as its pieces of 128 bits.

Wallets, the simulation and the audit use the whole number. Only circuits and states have pieces:

- A field holds its lowest piece. The higher ones follow a coin's other fields, before a journal.
- A parameter is a private input for each piece.
- In a map's key or value, and in a journal, the pieces follow each other.

Higher pieces always come first.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Any, Protocol

from grail.contract.abi import scalars
from grail.contract.abi.parsing import field_types
from grail.contract.abi.results import whole
from grail.contract.abi.scalars import HexBytes as HexBytes  # noqa: PLC0414 -- pickles name it here

BYTES32, HIGH = scalars.BYTES32.name, scalars.HIGH.name

PIECE_BITS = 128

_PIECE = 1 << PIECE_BITS
_END = re.compile(r"#(?:high[0-9]*|low)\Z")


def halves(number: int) -> tuple[int, int]:
    """Return the high and the low half of a `Bytes32`."""
    return divmod(number, _PIECE)


def split(number: int, count: int) -> list[int]:
    """Return a number in this many pieces. The first has all that the others leave."""
    high, *lower = (number >> PIECE_BITS * at for at in reversed(range(count)))
    return [high, *(each % _PIECE for each in lower)]


def _whole(pieces: Iterable[int]) -> int:
    """A circuit's run may give larger pieces, if its constraints then refuse it."""
    return whole(each % _PIECE for each in pieces)


def _higher(count: int) -> list[str]:
    return [f"high{at if at > 1 else ''}" for at in range(count - 1, 0, -1)]


# ---- the fields of coins. `means` has the names of their types, as in a description.


def high_fields(name: str, count: int) -> list[str]:
    """Return the names of the fields with the higher ones of another field's `count` pieces."""
    return [f"_{name}_{each}" for each in _higher(count)]


def wide_places(means: Sequence[str]) -> list[int]:
    """Return for each higher piece the position of the field to which it belongs."""
    return [at for at, each in enumerate(field_types(tuple(means))) for _ in range(each.pieces - 1)]


def whole_fields(means: Sequence[str], stored: Iterable[Any]) -> tuple[Any, ...]:
    """Return a coin's stored fields, with the whole number in the place of each lowest piece."""
    found = [*stored]
    if HIGH in means:
        higher = iter(found[means.index(HIGH) :])
        for at, count in Counter(wide_places(means)).items():
            found[at] = _whole([*islice(higher, count), found[at]])
    return tuple(found)


def stored_fields(means: Sequence[str], values: Iterable[int]) -> tuple[int, ...]:
    """Return the stored fields for the values of a coin's own fields."""
    found = [*values]
    for at, count in Counter(wide_places(means)).items():
        *higher, found[at] = split(found[at], 1 + count)
        found += higher
    return tuple(found)


def given_fields(
    names: Sequence[str], means: Sequence[str], given: Mapping[str, int]
) -> dict[str, int]:
    """Return a deployment's arguments, with the pieces of those that are such fields."""
    found = dict(given)
    for at, count in Counter(wide_places(means)).items():
        if (name := names[at]) in given:
            pieces = split(given[name], 1 + count)
            found |= zip([*high_fields(name, 1 + count), name], pieces, strict=True)
    return found


# ---- parameters


def input_names(parameter: str, count: int = 2) -> list[str]:
    """Return the names of the private inputs with a parameter's pieces."""
    return [f"{parameter}#{end}" for end in (*_higher(count), "low")] if count > 1 else [parameter]


def parameter_of(input_: str) -> str:
    """The reverse of `input_names`. The name of any other input stays as it is."""
    return _END.sub("", input_)


def with_halves(private: Mapping[str, int], inputs: Iterable[object]) -> Mapping[str, int]:
    """Return a call's arguments, and the pieces that are among a circuit's inputs."""
    names = (n for n in inputs if isinstance(n, str) and "#high" in n)
    found = dict(private)
    for name, higher in Counter(map(parameter_of, names)).items():
        if name in private:
            pieces = split(private[name], 1 + higher)
            found |= zip(input_names(name, 1 + higher), pieces, strict=True)
    return found


# ---- the parts of maps


class Part(Protocol):
    """A part of a key or a value."""

    @property
    def elements(self) -> int:
        """The number of field elements that it takes."""


def width(parts: Iterable[Part]) -> int:
    """Return the number of field elements that these parts take."""
    return sum(part.elements for part in parts)


def split_row(parts: Sequence[Part], numbers: Sequence[int]) -> Sequence[int]:
    """Return the field elements for a number of each part."""
    pairs = zip(parts, numbers, strict=True)
    return [
        each
        for part, n in pairs
        for each in (split(n, part.elements) if part.elements > 1 else (n,))
    ]


def whole_row(parts: Sequence[Part], elements: Iterable[int]) -> tuple[int, ...]:
    """The reverse of `split_row`. It ends with the parts, or with the elements."""
    rest = iter(elements)
    pairs = zip(parts, rest, strict=False)
    return tuple(
        _whole([n, *islice(rest, part.elements - 1)]) if part.elements > 1 else n
        for part, n in pairs
    )
