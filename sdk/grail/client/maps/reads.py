"""What a planned action does with the entries that it reads. A description does not say that."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from grail.contract.abi.scalars import HASH
from grail.contract.bytes32.halves import whole_row, width
from grail.contract.description import Outcome
from grail.contract.maps.journal import MapShape, Numbers
from grail.contract.maps.tree import rank_of
from grail.contract.maps.witness import Access, input_name

_RANK, _VALUES = 1, 3
"""The positions of a leaf's rank and of its first value among the private inputs of a read."""


def _accesses(outcome: Outcome, maps: Sequence[MapShape]) -> Iterator[tuple[int, Access, Numbers]]:
    """Yield each access with its position and its key."""
    for at, access in enumerate(outcome.way.accesses):
        if access.is_made(maps[access.map], outcome.value):
            yield at, access, whole_row(maps[access.map].keys, map(outcome.value, access.numbers))


def finds_a_hash(outcome: Outcome, maps: Sequence[MapShape]) -> bool:
    """Return whether the action reads a present key that has a hash, and does not write it."""
    written = {(write.shape.name, write.key) for write in outcome.writes}
    return any(
        (maps[access.map].name, key) not in written
        and any(column.abi is HASH for column in maps[access.map].keys)
        and outcome.private.get(input_name(at, _RANK)) == rank_of(maps[access.map], key)
        for at, access, key in _accesses(outcome, maps)
    )


def updated_parts(outcome: Outcome, maps: Sequence[MapShape]) -> set[tuple[str, Numbers, int]]:
    """Return the written parts that depend on stored values, as `+=` does and `= price` does not.

    A part is its map's name, its key and its position in the value. To find them, the path's sketch
    runs once more with other stored values.
    """
    if not outcome.writes:
        return set()
    way, private = outcome.way, dict(outcome.private)
    stored = [
        input_name(at, _VALUES + i)
        for at, access in enumerate(way.accesses)
        if not access.is_write
        for i in range(width(maps[access.map].values))
    ]
    for step, name in enumerate(stored, 1):  # different steps, so that they do not cancel
        private[name] = private.get(name, 0) + step
    other = Outcome(way, way.sketch.run_once(outcome.facts, private)[0])

    def written(run: Outcome, access: Access) -> Numbers:
        shape = maps[access.map]
        return whole_row(shape.columns, map(run.value, access.numbers))[len(shape.keys) :]

    return {
        (maps[access.map].name, key, i)
        for _, access, key in _accesses(outcome, maps)
        if access.is_write
        for i, (then, now) in enumerate(
            zip(written(other, access), written(outcome, access), strict=True)
        )
        if then != now
    }
