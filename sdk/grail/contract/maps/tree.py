"""A map's indexed Merkle tree in plain numbers. `grail.contract.maps.proven` checks it in circuits.

Each entry is a leaf `(rank, next rank, values..)`, in the slot that was next when its key was first
written. The leaves form a list that is sorted by rank. Its head, in slot 0, has rank 0. So exactly
one leaf has `rank <= r < next rank`. That leaf shows the value at rank r, or that there is none.

The free slots form a list too, which begins at slot `size + 1`. A free slot holds the number of
slots between itself and the next free one: 0 in a new tree, and negative for a step back. A key
that leaves puts its slot at the front of that list.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from functools import cache
from itertools import accumulate, islice, pairwise

from grail import native
from grail.contract.bytes32.halves import split_row, width
from grail.contract.circuits import work
from grail.contract.maps.journal import ARITY, ID_BITS, LEVEL_BITS, MapShape, Numbers
from grail.errors import DecodeError
from grail.zk.location import centered
from grail.zk.r1cs import MODULUS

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
        """Keys and values. If no key has left, they are in the order of their slots."""
        self._leaves = [[0, end_rank(shape), *shape.zeros]]
        """The slots that were ever in use. A free slot has only the number that it holds."""
        self.size = 0
        """The slot that the next new key takes, less 1. If no key has left, the number of keys."""
        self._ranks, self._slots = [0], {0: 0}
        self._keys: dict[int, Numbers] = {}
        """The key that each slot has, or had last."""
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
        """Write an entry, or remove it if there are no `values`. Returns its slot.

        Only the circuit checks the capacity.
        """
        rank = rank_of(self.shape, key)
        slot, before = self._low(rank), self.entries.get(key)
        if before is None and (self._leaves[slot][0] == rank or not values):
            return slot  # nothing to remove; or an unchecked key that has the rank of another
        self._undo.append((key, rank, before))
        return self._put(key, rank, values)

    def _put(self, key: Numbers, rank: int, values: Numbers | None) -> int:
        """Removing the newest key, or adding the last that left, restores the tree before that."""
        slot = self._low(rank)
        low = self._leaves[slot]
        self._stale.add(slot)
        if not values:
            del self.entries[key], self._slots[rank]
            del self._ranks[bisect_right(self._ranks, rank) - 1]
            self._leaves[slot], self.size = [self.size - slot], slot - 1
            if slot == len(self._leaves) - 1 and self._leaves[slot] == [0]:  # as if never used
                self._leaves.pop()
            self._stale.add(before := self._low(rank))
            self._leaves[before][1] = low[1]
            return slot
        self.entries[key] = values
        if low[0] == rank:
            low[2:] = values
            return slot
        slot = self._slots[rank] = self.size + 1
        self.size, self._keys[slot] = slot + self._skipped(slot), key
        self._leaves[slot : slot + 1] = [[rank, low[1], *values]]
        low[1] = rank
        insort(self._ranks, rank)
        self._stale.add(slot)
        return slot

    def _skipped(self, slot: int) -> int:
        """Return the number that a free slot holds."""
        return self._leaves[slot][0] if slot < len(self._leaves) else 0

    @property
    def mark(self) -> int:
        """The number of writes so far, for `rewind`."""
        return len(self._undo)

    def rewind(self, mark: int) -> None:
        """Take back the writes since a mark."""
        while len(self._undo) > mark:
            self._put(*self._undo.pop())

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
            is_used = slot < len(self._leaves) and len(self._leaves[slot]) > 1
            node = native.poseidon(self._leaf(slot)) if is_used else self._skipped(slot) % MODULUS
            self._nodes[0][slot] = node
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
        """Write an entry. Returns the path to the second slot that changes, after the first has.

        That is the new key's slot, the slot before a key that leaves, or else the opened one again.
        If keys can leave, there follow what a new key's slot held; and the slot, the rank and the
        value before a key that leaves. Those that do not apply are 0.
        """
        more = [0] * (3 + width(self.shape.values))
        was_there, rank = key in self.entries, rank_of(self.shape, key)
        skipped, slot = self._skipped(self.size + 1), self.put(key, values)
        if was_there == (key in self.entries):
            return self.path(slot) + more * self.shape.removes
        if was_there:
            slot = self._low(rank)
            low, _, *stored = self._leaf(slot)
            old, more = [low, rank, *self._leaves[slot][2:]], [0, slot, low, *stored]
        else:
            old, more[0] = [skipped], skipped
        new, self._leaves[slot] = self._leaves[slot], old
        path = self.path(slot)
        self._leaves[slot] = new
        self._stale.add(slot)
        return path + more * self.shape.removes

    # ---- on disk

    def _widths(self, size: int) -> list[int]:
        """Return the number of nodes on each level that have a leaf below them."""
        return [1 + (size >> LEVEL_BITS * level) for level in range(self.shape.depth + 1)]

    def save(self) -> bytes:
        """Return the entries with their ranks, and the nodes. Loading them needs no hash.

        The row of a free slot is all zeros. If keys can leave, `size` comes last.
        """
        self._hash()
        slots, sizes = len(self._leaves) - 1, self._sizes()
        raw = [slots.to_bytes(32)]
        for slot, (rank, *rest) in enumerate(self._leaves[1:], 1):
            row = (rank, *self._keys[slot], *rest[1:]) if rest else [0] * len(sizes)
            raw += map(int.to_bytes, row, sizes)
        for nodes, count in zip(self._nodes, self._widths(slots), strict=True):
            raw += [nodes[at].to_bytes(32) for at in range(count)]
        return b"".join(raw) + self.size.to_bytes(32) * self.shape.removes

    def _sizes(self) -> list[int]:
        return [32, *(column.size for column in self.shape.columns)]

    def _load(self, raw: bytes) -> None:
        slots, keys, free = int.from_bytes(raw[:32]), len(self.shape.keys), 0
        *_, length = ends = [*accumulate(self._sizes(), initial=0)]
        widths, end, spans = self._widths(slots), 32 + slots * length, [*pairwise(ends)]
        if len(raw) != end + 32 * (sum(widths) + self.shape.removes):
            raise DecodeError(f"{self.shape.name}: the saved tree has another size")
        numbers = [int.from_bytes(raw[at : at + 32]) for at in range(end, len(raw), 32)]
        self.size = numbers[-1] if self.shape.removes else slots
        for slot, at in enumerate(range(32, end, length), 1):
            rank, *row = [int.from_bytes(raw[at + start : at + stop]) for start, stop in spans]
            if self.shape.removes and not rank:
                self._leaves.append([centered(numbers[slot])])
                free += 1
                continue
            self.entries[key := tuple(row[:keys])] = tuple(row[keys:])
            self._slots[rank], self._keys[slot] = slot, key
            self._leaves.append([rank, 0, *row[keys:]])
        if not len(self.entries) == len(self._slots) - 1 == slots - free:
            raise DecodeError(f"{self.shape.name}: the saved tree has a key twice")
        self._ranks = sorted(self._slots)
        for rank, next_ in pairwise([*self._ranks, end_rank(self.shape)]):
            self._leaves[self._slots[rank]][1] = next_
        rest = iter(numbers)
        for nodes, count in zip(self._nodes, widths, strict=True):
            nodes.update(enumerate(islice(rest, count)))
        self._stale = set()
