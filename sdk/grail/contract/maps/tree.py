"""A map's indexed Merkle tree in plain numbers. `grail.contract.maps.proven` checks it in circuits.

Each entry is a leaf `(rank, next rank, values..)`, in the slot that was next when its key was first
written. The leaves form a list that is sorted by rank. Its head, in slot 0, has rank 0. So exactly
one leaf has `rank <= r < next rank`. That leaf shows the value at rank r, or that there is none.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Sequence
from functools import cache
from itertools import pairwise

from grail import native
from grail.contract.bytes32.halves import split_row
from grail.contract.compiling import work
from grail.contract.maps.journal import ARITY, ID_BITS, LEVEL_BITS, MapShape, Numbers
from grail.errors import DecodeError

RANK_BITS = 250
"""The bits of a key's hash that make its rank. One subtraction cannot order numbers of 253 bits."""

RANKED = int.from_bytes(b"key of a map")
"""First input of a key's hash, as a domain separator."""


def end_rank(shape: MapShape) -> int:
    """Return the last leaf's next rank, which is above all ranks."""
    return (1 << (64 if shape.is_ordered else RANK_BITS)) + 1


def rank_of(shape: MapShape, key: Numbers) -> int:
    """Return a key's place in the sorted list."""
    if shape.is_ordered:  # a circuit refuses a key beyond 64 bits, whatever leaf it gets
        return 1 + key[0] % (1 << 64)
    return 1 + native.poseidon([RANKED, *split_row(shape.keys, key)]) % (1 << RANK_BITS)


@cache
def _empty(level: int) -> int:
    """Return the node above empty slots only. An empty slot is 0, which is no leaf's hash."""
    return native.poseidon([_empty(level - 1)] * ARITY) if level else 0


class Tree:
    """A map's entries and their tree. Nodes are hashed only when a root or a path is needed."""

    def __init__(self, shape: MapShape, saved: bytes | None = None) -> None:
        """Start with the map's first entries, or with the result of `save`.

        Raises `DecodeError`.
        """
        self.shape = shape
        self.entries: dict[Numbers, Numbers] = {}
        """Keys and values, in the order of their slots."""
        self._leaves = [[0, end_rank(shape), *shape.zeros]]
        self._ranks, self._slots = [0], {0: 0}
        self._nodes: list[dict[int, int]] = [{} for _ in range(shape.depth + 1)]
        self._stale = {0}
        self._undo: list[tuple[Numbers, int, Numbers | None]] = []
        if saved is not None:
            self._load(saved)
            return
        work.spend(work.PER_MAP_BYTE * len(shape.first))
        for key, values in shape.first_entries():
            if key in self.entries:
                raise DecodeError(f"{shape.name}: a first entry is given twice")
            self.put(key, values)
        self._undo.clear()

    # ---- entries

    def _low(self, rank: int) -> int:
        """Return the slot of the leaf with the highest rank up to `rank`."""
        return self._slots[self._ranks[bisect_right(self._ranks, rank) - 1]]

    def put(self, key: Numbers, values: Numbers) -> int:
        """Write an entry, and return its slot. Only the circuit checks the capacity."""
        rank = rank_of(self.shape, key)
        slot = self._low(rank)
        low = self._leaves[slot]
        if low[0] == rank and key not in self.entries:  # no checked key has the rank of another
            return slot
        self._undo.append((key, rank, self.entries.get(key)))
        self.entries[key] = values
        self._stale.add(slot)
        if low[0] == rank:
            low[2:] = values
            return slot
        slot = self._slots[rank] = len(self._leaves)
        self._leaves.append([rank, low[1], *values])
        low[1] = rank
        insort(self._ranks, rank)
        self._stale.add(slot)
        return slot

    @property
    def mark(self) -> int:
        """The number of writes so far, for `rewind`."""
        return len(self._undo)

    def rewind(self, mark: int) -> None:
        """Take back the writes since a mark."""
        while len(self._undo) > mark:
            key, rank, before = self._undo.pop()
            slot = self._slots[rank]
            self._stale.add(slot)
            if before is not None:
                self.entries[key] = self._leaves[slot][2:] = before
                continue
            del self.entries[key], self._slots[rank]
            del self._ranks[bisect_right(self._ranks, rank) - 1]
            low = self._low(rank)
            self._leaves[low][1] = self._leaves.pop()[1]
            self._stale.add(low)

    # ---- nodes

    def _leaf(self, slot: int) -> list[int]:
        """Return a leaf as field elements."""
        rank, next_, *values = self._leaves[slot]
        return [rank, next_, *split_row(self.shape.values, values)]

    def _children(self, level: int, parent: int) -> list[int]:
        nodes, empty = self._nodes[level], _empty(level)
        return [nodes.get(parent * ARITY + i, empty) for i in range(ARITY)]

    def _hash(self) -> None:
        stale = self._stale
        for slot in stale:
            is_used = slot < len(self._leaves)
            self._nodes[0][slot] = native.poseidon(self._leaf(slot)) if is_used else 0
        for level in range(self.shape.depth):
            stale = {at >> LEVEL_BITS for at in stale}
            for at in stale:
                self._nodes[level + 1][at] = native.poseidon(self._children(level, at))
        self._stale = set()

    @property
    def root(self) -> int:
        """The root as the pool stores it: its low 253 bits."""
        self._hash()
        return self._nodes[-1][0] % (1 << ID_BITS)

    def path(self, slot: int) -> list[int]:
        """Return all children of each node above a slot, from the bottom up."""
        self._hash()
        parents = (slot >> LEVEL_BITS * (level + 1) for level in range(self.shape.depth))
        return [node for level, at in enumerate(parents) for node in self._children(level, at)]

    # ---- private inputs

    def look(self, key: Numbers) -> list[int]:
        """Return whether a key is present, and the leaf that has the key or comes before it."""
        rank = rank_of(self.shape, key)
        low, *rest = self._leaf(self._low(rank))
        return [int(low == rank), low, *rest]

    def opening(self, key: Numbers, *, path: bool = True) -> list[int]:
        """Return the slot, the leaf and the path that prove a key's value, or its absence."""
        slot = self._low(rank_of(self.shape, key))
        return [slot, *self._leaf(slot), *(self.path(slot) if path else ())]

    def writing(self, key: Numbers, values: Numbers) -> list[int]:
        """Write an entry. Returns the path to its slot, after the opened leaf has changed."""
        size = len(self._leaves)
        slot = self.put(key, values)
        if slot < size:
            return self.path(slot)
        leaf = self._leaves.pop()  # the circuit proves that the new slot is still empty
        path = self.path(slot)
        self._leaves.append(leaf)
        self._stale.add(slot)
        return path

    # ---- on disk

    def _widths(self, size: int) -> list[int]:
        """Return the number of nodes on each level that have a leaf below them."""
        return [1 + (size >> LEVEL_BITS * level) for level in range(self.shape.depth + 1)]

    def save(self) -> bytes:
        """Return the entries with their ranks, and the nodes. Loading them needs no hash."""
        self._hash()
        numbers = [len(self.entries)]
        for key, (rank, _, *values) in zip(self.entries, self._leaves[1:], strict=True):
            numbers += (rank, *key, *values)
        for nodes, width in zip(self._nodes, self._widths(len(self.entries)), strict=True):
            numbers += map(nodes.__getitem__, range(width))
        return b"".join([number.to_bytes(32) for number in numbers])

    def _load(self, raw: bytes) -> None:
        size, *numbers = (int.from_bytes(raw[at : at + 32]) for at in range(0, len(raw) or 1, 32))
        keys, width, widths = len(self.shape.keys), 1 + len(self.shape.columns), self._widths(size)
        if len(numbers) != size * width + sum(widths):
            raise DecodeError(f"{self.shape.name}: the saved tree has another size")
        for at in range(0, size * width, width):
            row: Sequence[int] = numbers[at : at + width]
            self.entries[tuple(row[1 : 1 + keys])] = tuple(row[1 + keys :])
            self._slots[row[0]] = len(self._leaves)
            self._leaves.append([row[0], 0, *row[1 + keys :]])
        if not len(self.entries) == len(self._slots) - 1 == size:
            raise DecodeError(f"{self.shape.name}: the saved tree has a key twice")
        self._ranks = sorted(self._slots)
        for rank, next_ in pairwise([*self._ranks, end_rank(self.shape)]):
            self._leaves[self._slots[rank]][1] = next_
        at = size * width
        for nodes, count in zip(self._nodes, widths, strict=True):
            nodes.update(enumerate(numbers[at : at + count]))
            at += count
        self._stale = set()
