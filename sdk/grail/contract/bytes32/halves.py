"""Converts between a `Bytes32` as one number, and as its two halves of 128 bits.

Wallets, the simulation and the audit use the whole number. Only circuits and states have halves:

- A field holds its low half. The high halves follow a coin's other fields, before a journal.
- A parameter is two private inputs.
- In a map's key or value, and in a journal, the high half comes directly before the low one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Protocol

from grail.contract.abi import scalars
from grail.contract.abi.parsing import field_types
from grail.contract.abi.scalars import HexBytes as HexBytes  # noqa: PLC0414 -- pickles name it here

BYTES32, HIGH = scalars.BYTES32.name, scalars.HIGH.name

_HALF = 1 << 128
_ENDS = "#high", "#low"


def halves(number: int) -> tuple[int, int]:
    """Return the high and the low half."""
    return divmod(number, _HALF)


def _whole(high: int, low: int) -> int:
    """A circuit's run may give larger halves, if its constraints then refuse it."""
    return high % _HALF * _HALF + low % _HALF


# ---- the fields of coins. `means` has the names of their types, as in a description.


def high_field(name: str) -> str:
    """Return the name of the field with another field's high half."""
    return f"_{name}_high"


def wide_places(means: Sequence[str]) -> list[int]:
    """Return the positions of the fields of type `Bytes32`."""
    return [at for at, each in enumerate(field_types(tuple(means))) if each is scalars.BYTES32]


def whole_fields(means: Sequence[str], stored: Iterable[Any]) -> tuple[Any, ...]:
    """Return a coin's stored fields, with the whole number in the place of each low half."""
    found = [*stored]
    if HIGH in means:
        for high, at in enumerate(wide_places(means), means.index(HIGH)):
            found[at] = _whole(found[high], found[at])
    return tuple(found)


def stored_fields(means: Sequence[str], whole: Iterable[int]) -> tuple[int, ...]:
    """Return the stored fields for the values of a coin's own fields."""
    found = [*whole]
    for at in wide_places(means):
        high, found[at] = halves(found[at])
        found.append(high)
    return tuple(found)


def given_fields(names: Iterable[str], given: Mapping[str, int]) -> dict[str, int]:
    """Return a deployment's arguments, with the halves for each `Bytes32` among these fields."""
    found, fields = dict(given), set(names)
    for name, number in given.items():
        if high_field(name) in fields:
            found[high_field(name)], found[name] = halves(number)
    return found


# ---- parameters


def input_names(parameter: str) -> list[str]:
    """Return the names of the private inputs with the high and the low half."""
    return [parameter + end for end in _ENDS]


def parameter_of(input_: str) -> str:
    """The reverse of `input_names`. The name of any other input stays as it is."""
    return input_.removesuffix(_ENDS[0]).removesuffix(_ENDS[1])


def with_halves(private: Mapping[str, int], inputs: Iterable[object]) -> Mapping[str, int]:
    """Return a call's arguments, and the halves that are among a circuit's inputs."""
    split = {parameter_of(n) for n in inputs if isinstance(n, str) and n.endswith(_ENDS[0])}
    found = dict(private)
    for name in split & private.keys():
        found |= zip(input_names(name), halves(private[name]), strict=True)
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
    return [each for part, n in pairs for each in (halves(n) if part.elements > 1 else (n,))]


def whole_row(parts: Sequence[Part], elements: Iterable[int]) -> tuple[int, ...]:
    """The reverse of `split_row`. It ends with the parts, or with the elements."""
    rest = iter(elements)
    pairs = zip(parts, rest, strict=False)
    return tuple(_whole(n, next(rest)) if part.elements > 1 else n for part, n in pairs)
