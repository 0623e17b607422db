"""The shapes of an app's maps and events, and the journal in which an action publishes them.

The journal is the last fields of the pool's state, all of type u128. The first has one byte for
each entry, which names a map or an event. The others are *words*: they hold the entries' numbers.
The circuit fixes these fields like all others, so nobody can write a map without publishing it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate, groupby, pairwise
from typing import ClassVar

from grail.contract.datatypes.abi.scalars import BOOL, I64, U64, get_scalar
from grail.contract.datatypes.abi.types import Scalar
from grail.errors import DecodeError

ID_BITS = 253
WORD_BITS = 128

BITS = {"bool": 1, "u64": 64, "u128": WORD_BITS, "id": ID_BITS, "bytes32": 256}
BITS |= {f"text{words}": WORD_BITS * words for words in range(1, 17)}
"""The bits of each type on chain. A type takes a word for every 128 bits, or a part of them."""

MAX_ENTRIES = WORD_BITS // 8
"""Maximum number of writes and events in one call."""

MAX_KINDS = 255
"""Maximum number of maps and events in one app."""

MAX_PARTS = 14
"""Maximum number of parts of a key or a value. A leaf's hash has two more inputs."""

ARITY = 8
LEVEL_BITS = 3
MAX_DEPTH = 8

Numbers = tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Column:
    """A part of a key, a value or an event.

    - `means`: its type in the app's Python code, such as `Number` or `Owner`.
    - `type`: its type on chain, a key of `BITS`.
    - `zero`: the number that a missing key reads as.
    """

    name: str
    means: str
    type: str
    zero: int = 0

    @property
    def abi(self) -> Scalar:
        """The type that `means` names."""
        return get_scalar(self.means)

    @property
    def words(self) -> int:
        """The number of words that this part takes in the journal."""
        return -(-BITS[self.type] // WORD_BITS)

    @property
    def elements(self) -> int:
        """The number of field elements that this part takes in a circuit and in a tree."""
        return 1 if self.type == "id" else self.words

    @property
    def size(self) -> int:
        """The number of bytes that this part takes among first entries, and on disk."""
        return 32 * -(-self.words // 2)


STAYS = Column("stays", BOOL.name, "bool")


@dataclass(frozen=True, slots=True)
class MapShape:
    """A map or a set of an app. A set is a map to one bool.

    - `depth`: the levels of its tree.
    - `first`: the entries that were given at the deployment, with `Column.size` bytes a number.
    """

    name: str
    keys: tuple[Column, ...]
    values: tuple[Column, ...]
    is_set: bool
    depth: int = MAX_DEPTH
    first: bytes = b""
    removes: ClassVar[bool] = False

    @property
    def columns(self) -> tuple[Column, ...]:
        """The parts of an entry: the key, then the value."""
        return (*self.keys, *self.values)

    @property
    def written(self) -> tuple[Column, ...]:
        """The columns of a write: the entry's, and for removable keys whether the key stays."""
        return (*self.columns, STAYS) if self.removes else self.columns

    def decode_write(self, row: Numbers) -> Numbers:
        """Return the key and the value in the parts of a write. A removal has no value."""
        if not self.removes:
            return row
        return row[:-1] if row[-1] else row[: len(self.keys)]

    @property
    def levels(self) -> tuple[int, ...]:
        """Where the key of each nested map ends among `keys`. Its parts share a name."""
        groups = groupby(column.name for column in self.keys)
        return tuple(accumulate(len(list(parts)) for _, parts in groups))

    @property
    def zeros(self) -> Numbers:
        """The value of a missing key."""
        return tuple(column.zero for column in self.values)

    @property
    def capacity(self) -> int:
        """Maximum number of keys. One slot of the tree holds the head of the sorted list."""
        return (1 << LEVEL_BITS * self.depth) - 1

    @property
    def is_ordered(self) -> bool:
        """Whether the tree keeps the keys in their own order. This holds for `U64` and `I64`."""
        return len(self.keys) == 1 and self.keys[0].abi in [U64, I64]

    @property
    def root_field(self) -> str:
        """The name of the main UTXO's field with the tree's root."""
        return f"_{self.name}_root"

    @property
    def size_field(self) -> str:
        """The name of the main UTXO's field with `Tree.size`."""
        return f"_{self.name}_size"

    def iter_initial_entries(self) -> Iterator[tuple[Numbers, Numbers]]:
        """Yield the keys and values in `first`. Raises `DecodeError`."""
        raw = self.first
        bits = [BITS[column.type] for column in self.columns]
        key_count = len(self.keys)
        ends = list(accumulate((column.size for column in self.columns), initial=0))
        width = ends[-1]
        if len(raw) % width or len(raw) // width > self.capacity:
            raise DecodeError(
                f"{self.name}: the initial entries are truncated or exceed the capacity"
            )
        spans = list(pairwise(ends))
        for offset in range(0, len(raw), width):
            row = [int.from_bytes(raw[offset + start : offset + end]) for start, end in spans]
            if any(number >> max_bits for number, max_bits in zip(row, bits, strict=True)):
                raise DecodeError(f"{self.name}: an initial entry does not fit its type")
            yield tuple(row[:key_count]), tuple(row[key_count:])


@dataclass(frozen=True, slots=True)
class RemovingShape(MapShape):
    """A map or a set whose keys can be removed, which frees their slots."""

    removes: ClassVar[bool] = True


def pack_entries(shape: MapShape, entries: Iterable[tuple[Numbers, Numbers]]) -> bytes:
    """Return keys and values in the form of `MapShape.first`."""
    sizes = [column.size for column in shape.columns]
    rows = (map(int.to_bytes, (*key, *values), sizes) for key, values in entries)
    return b"".join(cell for row in rows for cell in row)


@dataclass(frozen=True, slots=True)
class EventShape:
    """An event of an app: its name, and the names and types of its values."""

    name: str
    columns: tuple[Column, ...]

    @property
    def written(self) -> tuple[Column, ...]:
        """The parts that the journal has."""
        return self.columns


Shape = MapShape | EventShape


@dataclass(frozen=True)
class Journal:
    """The maps and events that an app publishes. `words` is the maximum for one action."""

    maps: tuple[MapShape, ...]
    events: tuple[EventShape, ...]
    words: int

    @property
    def shapes(self) -> tuple[Shape, ...]:
        """The maps, then the events. An entry's byte is 1 plus its position here."""
        return (*self.maps, *self.events)

    @property
    def fields(self) -> tuple[str, ...]:
        """The names of the journal's fields, which come last in the main UTXO."""
        return ("_journal", *(f"_journal_{i}" for i in range(self.words)))

    def read(self, state: Sequence[int]) -> list[tuple[Shape, Numbers]]:
        """Return the entries in a state of the main UTXO, in order. Raises `DecodeError`.

        The entry that removes a key has only the key.
        """
        kinds, *words = state[-1 - self.words :]
        entries = []
        rest = iter(words)
        shapes = self.shapes
        for number in kinds.to_bytes(MAX_ENTRIES, "little").rstrip(b"\0"):
            if not 0 < number <= len(shapes):
                raise DecodeError(
                    "the app's journal refers to a map that is not in its description"
                )
            shape = shapes[number - 1]
            row = tuple(_read_column(column, rest) for column in shape.written)
            entries.append((shape, shape.decode_write(row) if isinstance(shape, MapShape) else row))
        return entries


def _read_column(column: Column, words: Iterator[int]) -> int:
    number = 0
    for _ in range(column.words):
        word = next(words, None)
        if word is None:
            raise DecodeError("the app's journal is shorter than its entries")
        number = number << WORD_BITS | word
    if number >> BITS[column.type]:
        raise DecodeError(f"{column.name} in the app's journal does not fit its type")
    return number
