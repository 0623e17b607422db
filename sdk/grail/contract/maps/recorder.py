"""Records what one run of a method reads, writes and emits, and turns it into the journal."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NoReturn

from grail.contract.bytes32.halves import width
from grail.contract.bytes32.long_texts import class_for
from grail.contract.bytes32.traced import Bytes32
from grail.contract.language.running import guard
from grail.contract.maps.declared import column_of
from grail.contract.maps.hashes import Digest, Hash, checked_elements
from grail.contract.maps.journal import (
    ID_BITS,
    MAX_ENTRIES,
    MAX_KINDS,
    WORD_BITS,
    EventShape,
    Journal,
    MapShape,
    Shape,
)
from grail.contract.maps.witness import MAX_ACCESSES, Access, input_name
from grail.contract.values import (
    MAX_AMOUNT,
    Condition,
    Id,
    Number,
    Signed,
    Wide,
    any_number,
    misused,
)
from grail.errors import InvalidInput
from grail.protocol.charms.bundle import MAX_FIELDS, MAX_FIELDS_V3
from grail.zk import location
from grail.zk.circuit import Field, existing_circuit
from grail.zk.gadgets.bits import Bool, choose, decompose

MAX_LEVELS = 320
"""Maximum number of tree nodes that all paths of an action with a list of escrows hash together.
These are ten writes to a map of full depth."""


@dataclass(frozen=True)
class Usage:
    """The most entries and words that a call has put into the journal when it gets to some line.

    `counted` has the reads whose writes are part of these numbers, by their positions.
    """

    entries: int = 0
    words: int = 0
    counted: frozenset[int] = frozenset()

    def either(self, other: Usage) -> Usage:
        """Return the usage where two sides of a branch meet."""
        most = max(self.entries, other.entries), max(self.words, other.words)
        return Usage(*most, self.counted & other.counted)


class Recorder:
    """The accesses and the journal's entries of one run. `private` adds a private input."""

    def __init__(self, maps: Sequence[MapShape], private: Callable[[str], Field]) -> None:
        self._maps, self._private = maps, private
        self.accesses: list[Access] = []
        self.entries: list[tuple[Shape, list[Field]]] = []
        """The writes and the events, each with its words."""
        self.usage = Usage()
        self._conditions: list[Field | None] = []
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
    def words(self) -> list[Field]:
        """The words of all entries that a call makes."""
        if self._closed is not None:
            return self._closed[1]
        return [word for _, words in self.entries for word in words]

    @property
    def count(self) -> int:
        """The most entries that a call makes."""
        return len(self.entries) if self._closed is None else self.usage.entries

    @property
    def levels(self) -> int:
        """The number of nodes that a proof hashes. A read takes one path, a write three more."""
        return sum(self._maps[a.map].depth * (3 if a.is_write else 1) for a in self.accesses)

    def has_room(self, own_fields: int, most: int = MAX_FIELDS) -> bool:
        """Return whether the entries fit a pool that has this many other fields."""
        words = most - own_fields - 1
        return len(self.words) <= words and self.count <= MAX_ENTRIES

    def access(self, shape: MapShape, numbers: Sequence[Field], inputs: int) -> list[Field]:
        """Record a read of a key, or a write of the numbers in `MapShape.written`.

        Returns this many private inputs, which `grail.contract.maps.witness` fills in.
        """
        at, is_write = len(self.accesses), len(numbers) > width(shape.keys)
        if at == MAX_ACCESSES:
            misused(
                f"the method reads and writes maps more than {MAX_ACCESSES} times",
                "use fewer keys in one call",
            )
        terms = tuple(tuple(each.terms.items()) for each in numbers)
        self.accesses.append(Access(self._maps.index(shape), is_write, terms))
        return [self._private(input_name(at, i)) for i in range(inputs)]

    def only_if(self, at: int, when: Field | None) -> None:
        """Note that a call makes the access at this position only where `when` is not 0."""
        if when is not None:
            access = self.accesses[at]
            self.accesses[at] = replace(access, numbers=(*access.numbers, (*when.terms.items(),)))

    def reserve(self, shape: Shape, read: int | None = None) -> None:
        """Count an event, or a write of the entry that the `read` at this position has opened."""
        if read not in (used := self.usage).counted:
            words = sum(each.elements * (1 + (each.type == "id")) for each in shape.written)
            counted = used.counted if read is None else used.counted | {read}
            self.usage = Usage(used.entries + 1, used.words + words, counted)

    def publish(self, shape: Shape, numbers: Sequence[Field], when: Field | None = None) -> None:
        """Add an entry to the journal, for the calls in which `when` is 1.

        The caller has proven the range of all numbers but ids.
        """
        words: list[Field] = []
        columns = (column for column in shape.written for _ in range(column.elements))
        for column, number in zip(columns, numbers, strict=True):
            if column.type == "id":
                bits = decompose(number if when is None else when * number, ID_BITS)
                words += [bits.number(WORD_BITS), bits.number(0, WORD_BITS)]
            else:
                words.append(number)
        self.entries.append((shape, words))
        self._conditions.append(when)

    def close_gaps(self) -> None:
        """Move the entries that a call makes to the front, where readers expect them."""
        if not (known := [each for each in self._conditions if each is not None]):
            return
        circuit, zero = existing_circuit(*known), Field.constant(0)
        made = [Bool(Field.constant(1) if each is None else each) for each in self._conditions]
        places: dict[Shape, Field] = {}
        place = Field.constant(1)  # of the next entry's byte, in the word that lists their kinds
        for yes, (shape, _) in zip(made, self.entries, strict=True):
            places[shape] = places.get(shape, zero) + yes.field * place
            place = choose(yes, 256 * place, place)
        words = [zero] * self.usage.words
        for yes, (_, own) in zip(made[::-1], self.entries[::-1], strict=True):
            words = [choose(yes, *pair) for pair in zip(own + words, words, strict=False)]
        self._closed = {shape: circuit.materialise(sum_) for shape, sum_ in places.items()}, words

    def emit(self, name: object, values: Mapping[str, object]) -> None:
        """Add an event to the journal. Raises `InvalidInput` with the app's line."""
        check_names(name, values)
        parts = {part: _value(part, value) for part, value in values.items()}
        columns = tuple(column_of(part, type(value)) for part, value in parts.items())
        self.reserve(shape := EventShape(str(name), columns))
        self.publish(shape, checked_elements(parts.values()), guard())

    def fields(self, journal: Journal) -> list[Field]:
        """Return the values of the journal's fields."""
        if self._closed is None:
            numbers = bytes(1 + journal.shapes.index(shape) for shape, _ in self.entries)
            kinds = Field.constant(int.from_bytes(numbers, "little"))
        else:
            each = (at * (1 + journal.shapes.index(of)) for of, at in self._closed[0].items())
            kinds = sum(each, Field.constant(0))
        words = [kinds, *self.words]
        return words + [Field.constant(0)] * (1 + journal.words - len(words))


def check_names(name: object, values: Iterable[str]) -> None:
    """Raise `InvalidInput` if an event or one of its values cannot have its name."""
    for each in (name, *values):
        if not isinstance(each, str) or not each.isidentifier() or each == "holds":
            misused(
                f"an event or its value cannot have the name {each!r:.40}",
                'write tx.emit("Voted", who=tx.sender)',
            )


def no_value(name: str, value: object) -> NoReturn:
    """Raise `InvalidInput` for a value of a type that no event can have."""
    misused(
        f"the event's value {name} is a {type(value).__name__}",
        "emit numbers, bools, texts, owners, tokens and hashes; of a note only grail.hash(..)",
    )


def _value(name: str, value: Any) -> Any:
    """Convert an event's value to a class that fields can have."""
    if isinstance(value, Id | Condition):
        return value
    if isinstance(value, bool):
        return Condition.assigned(value)
    if isinstance(value, bytes):
        return Bytes32.assigned(value)
    if isinstance(value, str | Digest):
        return (class_for(value) if isinstance(value, str) else Hash).assigned(value)
    if not isinstance(value, int | Number):
        no_value(name, value)
    number = any_number(value)
    if isinstance(number, Signed):
        return Signed.assigned(number)
    return (Wide if number.uint.bound > MAX_AMOUNT else Number).assigned(number)


def fits(runs: Sequence[Recorder], own_fields: int) -> bool:
    """Return whether an action with a list of escrows can have all these runs."""
    fit = all(run.has_room(own_fields) for run in runs if run.entries)
    return fit and sum(run.levels for run in runs) <= MAX_LEVELS


def still_found(name: str, deleted: tuple[str, int], found: tuple[str, int]) -> InvalidInput:
    """Return the error for a line that would find a key of a map, which another has deleted."""
    return InvalidInput(
        f"{location.place(*deleted)}: `del` empties a value, but its key stays in {name}, so "
        f"{location.place(*found)} would still find it",
        hint=f"declare the map as {name}: Map[..] = Map(removes=True)",
    )


def journal_for(
    maps: Sequence[MapShape], runs: Sequence[tuple[str, Recorder]], own_fields: int
) -> Journal | None:
    """Return the journal that has room for each of these runs, or None if the app needs none.

    Each run comes with the place and name of its action. `own_fields` counts the pool's other
    fields. Raises `InvalidInput` if the pool has too little room.
    """
    shapes = [shape for _, run in runs for shape, _ in run.entries]
    events = tuple(dict.fromkeys(shape for shape in shapes if isinstance(shape, EventShape)))
    if not maps and not events:
        return None
    if len(maps) + len(events) > MAX_KINDS:
        raise InvalidInput(f"the app has more than {MAX_KINDS} maps and events")
    if full := [each for each in runs if not each[1].has_room(own_fields, MAX_FIELDS_V3)]:
        action, run = max(full, key=lambda each: (len(each[1].words), each[1].count))
        sizes = Counter((shape.name, len(words)) for shape, words in run.entries)
        parts = ", ".join(f"{name}: {n} x {words} words" for (name, words), n in sizes.items())
        raise InvalidInput(
            f"{action} publishes {len(run.words)} words in {run.count} writes and events "
            f"({parts}), but the pool has room for {MAX_FIELDS_V3 - own_fields - 1} words in "
            f"{MAX_ENTRIES}",
            hint="write and emit less in one action; shorten a list with Annotated[list[..], "
            "grail.Length(1, 4)]. A number or a bool takes one word; an owner, a text, a hash or a "
            "Bytes32 takes two",
        )
    return Journal(tuple(maps), events, max((len(run.words) for _, run in runs), default=0))
