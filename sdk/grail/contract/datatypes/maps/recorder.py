"""Records what one run of a method reads, writes and emits, and turns it into the journal."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple, NoReturn

from grail.contract.datatypes.abi.scalars import Digest
from grail.contract.datatypes.bytes32.halves import count_elements
from grail.contract.datatypes.bytes32.long_texts import choose_text_class
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.maps.declared import column_of
from grail.contract.datatypes.maps.hashes import Hash, to_checked_elements
from grail.contract.datatypes.maps.journal import (
    ID_BITS,
    MAX_ENTRIES,
    MAX_KINDS,
    WORD_BITS,
    EventShape,
    Journal,
    MapShape,
    Shape,
)
from grail.contract.datatypes.maps.witness import MAX_ACCESSES, Access, make_access_input_name
from grail.contract.datatypes.values import (
    MAX_AMOUNT,
    Condition,
    Id,
    Number,
    Signed,
    Wide,
    any_number,
)
from grail.contract.language.over_limit import OverLimit
from grail.contract.language.running import get_branch_guard, raise_misuse
from grail.errors import InvalidInput
from grail.protocol.charms.bundle import MAX_FIELDS, MAX_FIELDS_V3
from grail.zk import location
from grail.zk.circuit import Field, get_circuit
from grail.zk.gadgets.bits import Bool, decompose, select_as_wire

MAX_LEVELS = 320
"""Maximum number of tree nodes that all paths of an action with a list of escrows hash together.
These are ten writes to a map of full depth."""


@dataclass(frozen=True)
class JournalUsage:
    """The maximum entries and words that a call has put into the journal up to some line.

    `counted` has the reads whose writes are part of these numbers, by their positions.
    """

    entries: int = 0
    words: int = 0
    counted: frozenset[int] = frozenset()

    def either(self, other: JournalUsage) -> JournalUsage:
        """Return the usage where two sides of a branch meet."""
        maximums = max(self.entries, other.entries), max(self.words, other.words)
        return JournalUsage(*maximums, self.counted & other.counted)


class PublishedEntry(NamedTuple):
    """A write or an event, which a call publishes if `condition` is 1 or None."""

    shape: Shape
    numbers: list[Field]
    condition: Field | None
    line: tuple[str, int]


AccessedKey = tuple[str, tuple[tuple[tuple[int, int], ...], ...]]
"""The name of a map, and the terms of each element of a key."""


class Recorder:
    """The accesses and the journal's entries of one run. `private` adds a private input."""

    def __init__(self, maps: Sequence[MapShape], private: Callable[[str], Field]) -> None:
        self._maps = maps
        self._private = private
        self.accesses: list[Access] = []
        self.entries: list[tuple[Shape, list[Field]]] = []
        """The writes and the events, each with its words."""
        self.published: list[PublishedEntry] = []
        """The same entries, before their ids are split into words."""
        self.usage = JournalUsage()
        self._closed: tuple[dict[Shape, Field], list[Field]] | None = None
        self.deletes: dict[str, tuple[str, int]] = {}
        """By the name of a map, a line that deletes a key."""
        self.finds: dict[str, tuple[str, int]] = {}
        """By the name of a map, a line whose result depends on which keys it has."""
        self.counted: set[str] = set()
        """The maps and sets whose `len` the run takes."""
        self.emptied: set[str] = set()
        """The maps and sets out of which the run takes a key."""

    @property
    def _conditions(self) -> list[Field | None]:
        return [entry.condition for entry in self.published]

    @property
    def words(self) -> list[Field]:
        """The words of all entries that a call makes."""
        if self._closed is not None:
            return self._closed[1]
        return [word for _, words in self.entries for word in words]

    @property
    def count(self) -> int:
        """The maximum number of entries that a call makes."""
        return len(self.entries) if self._closed is None else self.usage.entries

    @property
    def hashed_nodes(self) -> int:
        """The number of nodes that a proof hashes. A read takes one path, a write three more."""
        return sum(self._maps[a.map].depth * (3 if a.is_write else 1) for a in self.accesses)

    def fits_state(self, other_fields: int, max_fields: int = MAX_FIELDS) -> bool:
        """Return whether the entries fit a main UTXO that has this many other fields."""
        words = max_fields - other_fields - 1
        return len(self.words) <= words and self.count <= MAX_ENTRIES

    def record_access(
        self, shape: MapShape, numbers: Sequence[Field], input_count: int
    ) -> list[Field]:
        """Record a read of a key, or a write of the numbers in `MapShape.written`.

        Returns this many private inputs, which `grail.contract.datatypes.maps.witness` fills in.
        """
        index = len(self.accesses)
        is_write = len(numbers) > count_elements(shape.keys)
        if index == MAX_ACCESSES:
            raise_misuse(
                f"the method reads and writes maps more than {MAX_ACCESSES} times",
                "use fewer keys in one call",
                OverLimit,
            )
        terms = tuple(tuple(number.terms.items()) for number in numbers)
        self.accesses.append(Access(self._maps.index(shape), is_write, terms))
        return [self._private(make_access_input_name(index, i)) for i in range(input_count)]

    def set_access_condition(self, index: int, condition: Field | None) -> None:
        """Record that a call makes the access at this index only if `condition` is not 0."""
        if condition is not None:
            access = self.accesses[index]
            self.accesses[index] = replace(
                access, numbers=(*access.numbers, (*condition.terms.items(),))
            )

    def reserve_entry(self, shape: Shape, read: int | None = None) -> None:
        """Count an event, or a write of the entry that the `read` at this position has opened."""
        usage = self.usage
        if read not in usage.counted:
            # An id is published in two words.
            words = sum(column.elements * (1 + (column.type == "id")) for column in shape.written)
            counted = usage.counted if read is None else usage.counted | {read}
            self.usage = JournalUsage(usage.entries + 1, usage.words + words, counted)

    def add_entry(
        self, shape: Shape, numbers: Sequence[Field], condition: Field | None = None
    ) -> None:
        """Add an entry to the journal, for the calls in which `condition` is 1.

        The caller has proven the range of all numbers but ids.
        """
        words: list[Field] = []
        columns = (column for column in shape.written for _ in range(column.elements))
        for column, number in zip(columns, numbers, strict=True):
            if column.type == "id":
                bits = decompose(number if condition is None else condition * number, ID_BITS)
                words += [bits.to_number(WORD_BITS), bits.to_number(0, WORD_BITS)]
            else:
                words.append(number)
        self.entries.append((shape, words))
        self.published.append(
            PublishedEntry(shape, [*numbers], condition, location.find_app_line())
        )

    def list_accessed_keys(self) -> list[AccessedKey]:
        """Return the key of each of the `accesses`."""
        keys = []
        for access in self.accesses:
            shape = self._maps[access.map]
            keys.append((shape.name, access.numbers[: count_elements(shape.keys)]))
        return keys

    def find_always_written_keys(self) -> set[AccessedKey]:
        """Return the keys that the run writes outside merged branches."""
        return {
            key
            for key, access in zip(self.list_accessed_keys(), self.accesses, strict=True)
            if access.is_write and not access.count_conditions(self._maps[access.map])
        }

    def compact_entries(self) -> None:
        """Move the entries that a call makes to the front, where readers expect them."""
        conditions = [condition for condition in self._conditions if condition is not None]
        if not conditions:
            return
        circuit = get_circuit(*conditions)
        zero = Field.constant(0)
        active_flags = [
            Bool(Field.constant(1) if condition is None else condition)
            for condition in self._conditions
        ]
        weights: dict[Shape, Field] = {}
        weight = Field.constant(1)  # of the next entry's byte, in the word that lists their kinds
        for is_active, (shape, _) in zip(active_flags, self.entries, strict=True):
            weights[shape] = weights.get(shape, zero) + is_active.field * weight
            weight = select_as_wire(is_active, 256 * weight, weight)
        words = [zero] * self.usage.words
        for is_active, (_, entry_words) in zip(active_flags[::-1], self.entries[::-1], strict=True):
            words = [
                select_as_wire(is_active, *pair)
                for pair in zip(entry_words + words, words, strict=False)
            ]
        self._closed = {shape: circuit.materialise(sum_) for shape, sum_ in weights.items()}, words

    def emit(self, name: object, values: Mapping[str, object]) -> None:
        """Add an event to the journal. Raises `InvalidInput` with the app's line."""
        check_event_names(name, values)
        parts = {part: _convert_event_value(part, value) for part, value in values.items()}
        columns = tuple(column_of(part, type(value)) for part, value in parts.items())
        shape = EventShape(str(name), columns)
        self.reserve_entry(shape)
        self.add_entry(shape, to_checked_elements(parts.values()), get_branch_guard())

    def fields(self, journal: Journal) -> list[Field]:
        """Return the values of the journal's fields."""
        if self._closed is None:
            numbers = bytes(1 + journal.shapes.index(shape) for shape, _ in self.entries)
            kinds = Field.constant(int.from_bytes(numbers, "little"))
        else:
            terms = (
                weight * (1 + journal.shapes.index(shape))
                for shape, weight in self._closed[0].items()
            )
            kinds = sum(terms, Field.constant(0))
        words = [kinds, *self.words]
        return words + [Field.constant(0)] * (1 + journal.words - len(words))


def check_event_names(name: object, values: Iterable[str]) -> None:
    """Raise `InvalidInput` if an event or one of its values cannot have its name."""
    for identifier in (name, *values):
        if (
            not isinstance(identifier, str)
            or not identifier.isidentifier()
            or identifier == "holds"
        ):
            raise_misuse(
                f"an event or its value cannot have the name {identifier!r:.40}",
                'write tx.emit("Voted", who=tx.sender)',
            )


def reject_event_value(name: str, value: object) -> NoReturn:
    """Raise `InvalidInput` for a value of a type that no event can have."""
    raise_misuse(
        f"the event's value {name} is a {type(value).__name__}",
        "emit numbers, bools, strings, owners, tokens or hashes; for a note, emit its hash",
    )


def get_event_value_class(name: str, value: object) -> type:
    """Return the class with which an event stores a value. Raises `InvalidInput`."""
    return type(_convert_event_value(name, value))


def _convert_event_value(name: str, value: Any) -> Any:
    """Convert an event's value to a class that fields can have."""
    if isinstance(value, Id | Condition):
        return value
    if isinstance(value, bool):
        return Condition.assigned(value)
    if isinstance(value, bytes):
        return Bytes32.assigned(value)
    if isinstance(value, str | Digest):
        return (choose_text_class(value) if isinstance(value, str) else Hash).assigned(value)
    if not isinstance(value, int | Number):
        reject_event_value(name, value)
    number = any_number(value)
    if isinstance(number, Signed):
        return Signed.assigned(number)
    return (Wide if number.uint.bound > MAX_AMOUNT else Number).assigned(number)


def can_fit_runs(runs: Sequence[Recorder], other_fields: int) -> bool:
    """Return whether an action with a list of escrows can have all these runs."""
    all_fit = all(run.fits_state(other_fields) for run in runs if run.entries)
    return all_fit and sum(run.hashed_nodes for run in runs) <= MAX_LEVELS


def make_deleted_key_error(
    name: str, delete_line: tuple[str, int], lookup_line: tuple[str, int]
) -> InvalidInput:
    """Return the error for a line that would find a key of a map, which another has deleted."""
    return InvalidInput(
        f"{location.format_location(*delete_line)}: `del` empties a value, "
        f"but its key stays in {name}, so "
        f"{location.format_location(*lookup_line)} would still find it",
        hint=f"declare the map as {name}: Map[..] = Map(removes=True)",
    )


def build_journal(
    maps: Sequence[MapShape], runs: Sequence[tuple[str, Recorder]], other_fields: int
) -> Journal | None:
    """Return a journal that is large enough for each run, or None if the app needs none.

    Each run comes with the place and name of its action. `other_fields` counts the pool's other
    fields. Raises `InvalidInput` if the pool has too little room.
    """
    shapes = [shape for _, run in runs for shape, _ in run.entries]
    events = tuple(dict.fromkeys(shape for shape in shapes if isinstance(shape, EventShape)))
    if not maps and not events:
        return None
    if len(maps) + len(events) > MAX_KINDS:
        raise OverLimit(f"the app has more than {MAX_KINDS} maps and events")
    overflowing = [entry for entry in runs if not entry[1].fits_state(other_fields, MAX_FIELDS_V3)]
    if overflowing:
        action, run = max(overflowing, key=lambda entry: (len(entry[1].words), entry[1].count))
        sizes = Counter((shape.name, len(words)) for shape, words in run.entries)
        parts = ", ".join(f"{name}: {n} x {words} words" for (name, words), n in sizes.items())
        raise OverLimit(
            f"{action} publishes {len(run.words)} words in {run.count} writes and events "
            f"({parts}), but the pool has room for {MAX_FIELDS_V3 - other_fields - 1} words in "
            f"{MAX_ENTRIES} writes and events",
            hint="write and emit less in one action; shorten a list with Annotated[list[..], "
            "grail.Length(1, 4)]. A number or a bool takes one word; an owner, a string, a hash or "
            "a Bytes32 takes two",
        )
    return Journal(tuple(maps), events, max((len(run.words) for _, run in runs), default=0))
