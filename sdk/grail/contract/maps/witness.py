"""Finds the private inputs with which an execution path reads and writes maps."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from grail.contract.bytes32.halves import whole_row, width
from grail.contract.maps.journal import MapShape, Numbers
from grail.contract.maps.tree import Tree
from grail.errors import InvalidInput
from grail.zk.r1cs import MODULUS

MAX_ACCESSES = 64
"""Maximum number of reads and writes on one execution path."""

Run = tuple[Sequence[int], int | None]
"""The wires of a circuit, and the first constraint that fails."""


@dataclass(frozen=True, slots=True)
class Access:
    """A read or a write of an execution path.

    - `map`: the map's position among the app's maps.
    - `numbers`: the key, or for a write `MapShape.written`. Each is a sum of wires with factors.
    """

    map: int
    is_write: bool
    numbers: tuple[tuple[tuple[int, int], ...], ...]

    def conditions(self, shape: MapShape) -> int:
        """Return how many numbers follow the key and the value. Valid accesses have 0 or 1.

        An access inside merged branches has a condition. Where that is 0, the call does not make
        the access: a write changes nothing, and nothing depends on a read.
        """
        return len(self.numbers) - width(shape.written if self.is_write else shape.keys)

    def is_made(self, shape: MapShape, value: Callable[[Any], int]) -> bool:
        """Return whether a call makes this access. `value` computes a sum of the call's wires."""
        return not self.conditions(shape) or value(self.numbers[-1]) != 0


@dataclass(frozen=True, slots=True)
class Write:
    """What a call does to one key. `old` is None if it was absent, `new` is () if it leaves."""

    shape: MapShape
    key: Numbers
    old: Numbers | None
    new: Numbers


@dataclass(frozen=True, slots=True)
class OfOther:
    """The accesses to another app's maps, with its trees. `prefix` begins their inputs' names."""

    prefix: str
    accesses: Sequence[Access]
    trees: Sequence[Tree]


def input_name(access: int, i: int) -> str:
    """Return the name of an access's private input. No parameter can have such a name."""
    return f"#{access}#{i}"


def solve(
    accesses: Sequence[Access],
    trees: Sequence[Tree],
    run: Callable[[Mapping[str, int]], Run],
    *,
    proven: bool,
    paths: bool = True,
    guess: Sequence[int] | None = None,
    others: Sequence[OfOther] = (),
) -> tuple[Run, dict[str, int], tuple[Write, ...]]:
    """Run a circuit with the private inputs of its accesses. The trees are left as they were.

    A key or a value may depend on an earlier read. So the circuit runs again until all of them stay
    the same, which takes three runs for most methods. Only a `proven` circuit needs Merkle paths.
    Without `paths`, it gets its leaves but no paths, and no node is hashed. `guess` has wires with
    the likely keys and values: if they are right, one run is enough.

    Returns the last run, the inputs, and the writes to `trees`. Raises `InvalidInput`.
    """
    every = [*accesses, *(access for each in others for access in each.accesses)]

    def replay(numbers: Sequence[Numbers]) -> tuple[dict[str, int], tuple[Write, ...]]:
        at = len(accesses)
        inputs, writes = _replay(accesses, numbers[:at], trees, proven=proven, paths=paths)
        for each in others:
            rows, at = numbers[at : at + len(each.accesses)], at + len(each.accesses)
            found, _ = _replay(each.accesses, rows, each.trees, proven=proven, paths=paths)
            inputs |= {each.prefix + name: value for name, value in found.items()}
        return inputs, writes

    inputs: dict[str, int] = {}
    writes: tuple[Write, ...] = ()
    used: list[Numbers] = []
    if guess is not None:
        used = _numbers(every, guess)
        inputs, writes = replay(used)
    for _ in range(len(every) + 2):  # each run settles at least one more access
        wires, _ = result = run(inputs)
        numbers = _numbers(every, wires)
        if numbers == used:
            return result, inputs, writes
        used = numbers
        inputs, writes = replay(numbers)
    raise InvalidInput("the app's description contradicts itself: a key depends on its own value")


def _numbers(accesses: Sequence[Access], wires: Sequence[int]) -> list[Numbers]:
    return [
        tuple(sum(wires[wire] * by for wire, by in terms) % MODULUS for terms in each.numbers)
        for each in accesses
    ]


def _replay(
    accesses: Sequence[Access],
    numbers: Sequence[Numbers],
    trees: Sequence[Tree],
    *,
    proven: bool,
    paths: bool,
) -> tuple[dict[str, int], tuple[Write, ...]]:
    inputs: dict[str, int] = {}
    writes: dict[tuple[int, Numbers], Write] = {}
    in_order: list[Write] = []  # the slots of a map that removes keys depend on every write
    marks = [tree.mark for tree in trees]
    try:
        for at, (access, elements) in enumerate(zip(accesses, numbers, strict=True)):
            tree = trees[access.map]
            conditions = access.conditions(tree.shape)
            row = whole_row(tree.shape.written, elements[: len(elements) - conditions])
            row = tree.shape.write_of(row) if access.is_write else row
            key, values = row[: len(tree.shape.keys)], row[len(tree.shape.keys) :]
            if access.is_write and conditions and not elements[-1]:
                if not proven:
                    found = [tree.size] * tree.shape.removes
                else:  # the circuit proves the opened path again
                    found = tree.opening(key)[3 + width(tree.shape.values) :] if paths else []
            elif access.is_write:
                earlier = writes.get((access.map, key))
                old = tree.entries.get(key) if earlier is None else earlier.old
                writes[access.map, key] = write = Write(tree.shape, key, old, values)
                in_order += [write] * tree.shape.removes
                if proven and paths:
                    found = tree.writing(key, values)
                else:
                    tree.put(key, values)
                    found = [tree.size] if tree.shape.removes and not proven else []
            else:
                found = tree.opening(key, path=paths) if proven else tree.look(key)
            inputs |= {input_name(at, i): number % MODULUS for i, number in enumerate(found)}
    finally:
        for tree, mark in zip(trees, marks, strict=True):
            tree.rewind(mark)
    return inputs, (*(each for each in writes.values() if not each.shape.removes), *in_order)
