"""What a planned action does with the entries that it reads. A description does not say that."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from grail.client.guards.leaf_values import collect_numbers, iter_row_leaves
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.datatypes.abi.defined import count_words
from grail.contract.datatypes.abi.scalars import HASH
from grail.contract.datatypes.abi.types import Leaf
from grail.contract.datatypes.bytes32.halves import count_elements, join_row
from grail.contract.datatypes.maps.journal import MapShape, Numbers
from grail.contract.datatypes.maps.tree import compute_rank
from grail.contract.datatypes.maps.witness import Access, make_access_input_name

_RANK_INPUT, _FIRST_VALUE_INPUT = 1, 3
"""The positions of a leaf's rank and of its first value among the private inputs of a read."""


def _iter_accesses(
    outcome: Outcome, maps: Sequence[MapShape]
) -> Iterator[tuple[int, Access, Numbers]]:
    """Yield each access with its position and its key."""
    for index, access in enumerate(outcome.way.accesses):
        if access.is_executed(maps[access.map], outcome.evaluate_terms):
            yield (
                index,
                access,
                join_row(maps[access.map].keys, map(outcome.evaluate_terms, access.numbers)),
            )


def iter_read_leaves(outcome: Outcome, maps: Sequence[MapShape]) -> Iterator[Leaf]:
    """Yield the leaves of the values that a call reads; for a missing key, its predecessor's."""
    for index, access, _ in _iter_accesses(outcome, maps):
        if access.is_write:
            continue
        columns = maps[access.map].values
        elements = [
            outcome.private.get(make_access_input_name(index, _FIRST_VALUE_INPUT + offset), 0)
            for offset in range(count_elements(columns))
        ]
        yield from iter_row_leaves(columns, join_row(columns, elements))


def reads_existing_hash_key(outcome: Outcome, maps: Sequence[MapShape]) -> bool:
    """Return whether the action reads a present key that has a hash, and does not write it."""
    written_keys = {(write.shape.name, write.key) for write in outcome.writes}
    return any(
        (maps[access.map].name, key) not in written_keys
        and collect_numbers(iter_row_leaves(maps[access.map].keys, key), HASH)
        and outcome.private.get(make_access_input_name(index, _RANK_INPUT))
        == compute_rank(maps[access.map], key)
        for index, access, key in _iter_accesses(outcome, maps)
    )


def find_relative_writes(
    outcome: Outcome, maps: Sequence[MapShape]
) -> dict[tuple[str, Numbers], set[str]]:
    """Return the leaves that depend on stored values, as `+=` does and `= price` does not.

    The result has their paths for each map's name and key. To find them, the execution path's
    sketch runs once more with other stored values.
    """
    if not outcome.writes:
        return {}
    path = outcome.way
    private = dict(outcome.private)
    stored_inputs = [
        make_access_input_name(index, _FIRST_VALUE_INPUT + i)
        for index, access in enumerate(path.accesses)
        if not access.is_write
        for i in range(count_elements(maps[access.map].values))
    ]
    for step, name in enumerate(stored_inputs, 1):  # different steps, so that they do not cancel
        private[name] = private.get(name, 0) + step
    perturbed = Outcome(path, path.sketch.run_once(outcome.facts, private)[0])

    relative_paths: dict[tuple[str, Numbers], set[str]] = {}
    for _, access, key in _iter_accesses(outcome, maps):
        if access.is_write:
            shape = maps[access.map]
            elements = access.numbers[count_elements(shape.keys) :]
            differs = (
                perturbed.evaluate_terms(terms) != outcome.evaluate_terms(terms)
                for terms in elements
            )
            paths = relative_paths.setdefault((shape.name, key), set())
            paths.update(_iter_marked_paths(shape, differs))
    return relative_paths


def _iter_marked_paths(shape: MapShape, marks: Iterator[bool]) -> Iterator[str]:
    """Yield the leaves of a map's value that have a marked field element.

    A perturbed value need not be valid, so it cannot be decoded.
    """
    for column in shape.values:
        for leaf in column.abi.iter_leaves(None, column.name):
            count = count_words(leaf.type) if column.abi.children else column.elements
            leaf_marks = list(islice(marks, count))
            if any(leaf_marks):
                yield leaf.path
