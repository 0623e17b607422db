"""States: the data that an app keeps on outputs, in the form of NFTs.

A state is the array `[kind, field 0, ...]` (docs/internals/protocol.md, section 5). Fields have
these types:

- `bool`, `u64` and `u128`
- `id`: a number below 2^253, as 32 bytes, big-endian
- `blob`: any bytes, of which circuits see only a hash
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from grail.errors import SpellIncorrect
from grail.protocol.charms.app import Data, blob_fe

FIELD_TYPES = ("bool", "u64", "u128", "id", "blob")
_MAXIMUM = {"u64": (1 << 64) - 1, "u128": (1 << 128) - 1}


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of state, with (name, type) of each field.

    A state of a `free` kind may be on any output. Other states must be at the app's guarded
    address.
    """

    free: bool
    fields: tuple[tuple[str, str], ...]


def kind_of(state: Data) -> int | None:
    """The number of the state's kind. Returns None if the data is not a state."""
    if isinstance(state, list) and state and type(state[0]) is int:
        return state[0]
    return None


def check(kinds: Mapping[int, Kind], state: Data) -> int:
    """Check that a state has a declared kind, and fields of the right types. Returns the kind.

    Raises `SpellIncorrect` with rule StateInvalid.
    """
    number = kind_of(state)
    kind = kinds.get(number) if number is not None else None
    if number is None or kind is None:
        raise SpellIncorrect(
            "StateInvalid",
            "the state has no declared kind",
            got=str(number),
            expected=str(sorted(kinds)),
        )
    if len(state) != 1 + len(kind.fields):
        raise SpellIncorrect(
            "StateInvalid",
            f"kind {number}: wrong number of fields",
            got=str(len(state) - 1),
            expected=str(len(kind.fields)),
        )
    for (name, type_), value in zip(kind.fields, state[1:], strict=True):
        if not _fits_type(type_, value):
            raise SpellIncorrect(
                "StateInvalid",
                f"kind {number}: field {name} does not fit its type",
                got=str(value)[:80],
                expected=type_,
            )
    return number


def element(type_: str, value: Data) -> int:
    """Convert one value of a checked state to the number that circuits see."""
    if type_ == "blob":
        return blob_fe(value)
    if type_ == "id":
        return int.from_bytes(value, "big")
    return int(value)


def _fits_type(type_: str, value: Data) -> bool:
    if type_ == "bool":
        return isinstance(value, bool)
    if type_ == "blob":
        return isinstance(value, bytes)
    if type_ == "id":
        # Below 2^253, different ids are different field elements.
        return isinstance(value, bytes) and len(value) == 32 and value[0] < 0x20
    return type(value) is int and 0 <= value <= _MAXIMUM[type_]
