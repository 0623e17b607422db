"""Finds the private inputs with which an execution path reads and writes maps."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from grail.contract.datatypes.bytes32.halves import count_elements, join_row
from grail.contract.datatypes.maps.journal import MapShape, Numbers
from grail.contract.datatypes.maps.tree import Tree
from grail.errors import InvalidInput
from grail.zk.r1cs import MODULUS

MAX_ACCESSES = 64
"""Maximum number of reads and writes on one execution path."""

CircuitRun = tuple[Sequence[int], int | None]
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

    def count_conditions(self, shape: MapShape) -> int:
        """Return how many numbers follow the key and the value. Valid accesses have 0 or 1.

        An access inside merged branches has a condition. Where that is 0, the call does not make
        the access: a write changes nothing, and nothing depends on a read.
        """
        return len(self.numbers) - count_elements(shape.written if self.is_write else shape.keys)

    def is_executed(self, shape: MapShape, evaluate: Callable[[Any], int]) -> bool:
        """Return whether a call makes this access. `evaluate` computes a sum of its wires."""
        return not self.count_conditions(shape) or evaluate(self.numbers[-1]) != 0


@dataclass(frozen=True, slots=True)
class Write:
    """A call's change to one key. `old` is None if it was absent; `new` is () if removed."""

    shape: MapShape
    key: Numbers
    old: Numbers | None
    new: Numbers


@dataclass(frozen=True, slots=True)
class OtherAppAccesses:
    """The accesses to another app's maps, with its trees. `prefix` begins their inputs' names."""

    prefix: str
    accesses: Sequence[Access]
    trees: Sequence[Tree]


def make_access_input_name(access: int, i: int) -> str:
    """Return the name of an access's private input. No parameter can have such a name."""
    return f"#{access}#{i}"


def is_own_access_input(name: str) -> bool:
    """Return whether a private input belongs to an access of the app's own maps."""
    return re.fullmatch(r"#\d+#\d+", name) is not None


def solve_map_inputs(
    accesses: Sequence[Access],
    trees: Sequence[Tree],
    run: Callable[[Mapping[str, int]], CircuitRun],
    *,
    proven: bool,
    paths: bool = True,
    guess: Sequence[int] | None = None,
    others: Sequence[OtherAppAccesses] = (),
) -> tuple[CircuitRun, dict[str, int], tuple[Write, ...]]:
    """Run a circuit with the private inputs of its accesses. The trees are left as they were.

    A key or a value may depend on an earlier read. So the circuit runs again until all of them stay
    the same, which takes three runs for most methods. Only a `proven` circuit needs Merkle paths.
    Without `paths`, it gets its leaves but no paths, and no node is hashed. `guess` has wires with
    the likely keys and values: if they are right, one run is enough.

    Returns the last run, the inputs, and the writes to `trees`. Raises `InvalidInput`.
    """
    all_accesses = [*accesses, *(access for other in others for access in other.accesses)]

    def replay_all(numbers: Sequence[Numbers]) -> tuple[dict[str, int], tuple[Write, ...]]:
        offset = len(accesses)
        inputs, writes = _replay_accesses(
            accesses, numbers[:offset], trees, proven=proven, paths=paths
        )
        for other in others:
            rows = numbers[offset : offset + len(other.accesses)]
            offset = offset + len(other.accesses)
            other_inputs, _ = _replay_accesses(
                other.accesses, rows, other.trees, proven=proven, paths=paths
            )
            inputs |= {other.prefix + name: value for name, value in other_inputs.items()}
        return inputs, writes

    inputs: dict[str, int] = {}
    writes: tuple[Write, ...] = ()
    previous: list[Numbers] = []
    if guess is not None:
        previous = _evaluate_accesses(all_accesses, guess)
        inputs, writes = replay_all(previous)
    for _ in range(len(all_accesses) + 2):  # each run settles at least one more access
        wires, _ = result = run(inputs)
        numbers = _evaluate_accesses(all_accesses, wires)
        if numbers == previous:
            return result, inputs, writes
        previous = numbers
        inputs, writes = replay_all(numbers)
    raise InvalidInput("the app's description contradicts itself: a key depends on its own value")


def _evaluate_accesses(accesses: Sequence[Access], wires: Sequence[int]) -> list[Numbers]:
    def evaluate_terms(terms: Sequence[tuple[int, int]]) -> int:
        return sum(wires[wire] * factor for wire, factor in terms) % MODULUS

    return [tuple(map(evaluate_terms, access.numbers)) for access in accesses]


def _replay_accesses(
    accesses: Sequence[Access],
    numbers: Sequence[Numbers],
    trees: Sequence[Tree],
    *,
    proven: bool,
    paths: bool,
) -> tuple[dict[str, int], tuple[Write, ...]]:
    inputs: dict[str, int] = {}
    writes: dict[tuple[int, Numbers], Write] = {}
    ordered_writes: list[Write] = []  # the slots of a map that removes keys depend on every write
    checkpoints = [tree.mark for tree in trees]
    try:
        for index, (access, elements) in enumerate(zip(accesses, numbers, strict=True)):
            tree = trees[access.map]
            conditions = access.count_conditions(tree.shape)
            row = join_row(tree.shape.written, elements[: len(elements) - conditions])
            row = tree.shape.decode_write(row) if access.is_write else row
            key = row[: len(tree.shape.keys)]
            values = row[len(tree.shape.keys) :]
            if access.is_write and conditions and not elements[-1]:
                if not proven:
                    witness = [tree.size] * tree.shape.removes
                elif paths:  # the circuit proves the opened path again
                    witness = tree.build_read_proof(key)[3 + count_elements(tree.shape.values) :]
                else:
                    witness = []
            elif access.is_write:
                earlier = writes.get((access.map, key))
                old = tree.entries.get(key) if earlier is None else earlier.old
                writes[access.map, key] = write = Write(tree.shape, key, old, values)
                ordered_writes += [write] * tree.shape.removes
                if proven and paths:
                    witness = tree.write_with_proof(key, values)
                else:
                    tree.put(key, values)
                    witness = [tree.size] if tree.shape.removes and not proven else []
            else:
                witness = tree.build_read_proof(key, path=paths) if proven else tree.look(key)
            inputs |= {
                make_access_input_name(index, i): number % MODULUS
                for i, number in enumerate(witness)
            }
    finally:
        for tree, checkpoint in zip(trees, checkpoints, strict=True):
            tree.rewind(checkpoint)
    return inputs, (
        *(write for write in writes.values() if not write.shape.removes),
        *ordered_writes,
    )
