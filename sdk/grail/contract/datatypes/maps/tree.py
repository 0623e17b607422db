"""A map's indexed Merkle tree in plain numbers. `maps.proven` checks it in circuits.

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
from grail.contract.circuits import work
from grail.contract.datatypes.bytes32.halves import count_elements, split_row
from grail.contract.datatypes.maps.journal import ARITY, ID_BITS, LEVEL_BITS, MapShape, Numbers
from grail.errors import DecodeError
from grail.zk.location import center_field_element
from grail.zk.r1cs import MODULUS

RANK_BITS = 250
"""The bits of a key's hash that make its rank. One subtraction cannot order numbers of 253 bits."""

RANK_DOMAIN = int.from_bytes(b"key of a map")
"""First input of a key's hash, as a domain separator."""


def get_end_rank(shape: MapShape) -> int:
    """Return the last leaf's next rank, which is above all ranks."""
    return (1 << (64 if shape.is_ordered else RANK_BITS)) + 1


def compute_rank(shape: MapShape, key: Numbers) -> int:
    """Return a key's rank, which orders the tree's sorted list."""
    if shape.is_ordered:  # a circuit refuses a key beyond 64 bits, whatever leaf it gets
        return 1 + key[0] % (1 << 64)
    return 1 + native.poseidon([RANK_DOMAIN, *split_row(shape.keys, key)]) % (1 << RANK_BITS)


@cache
def _hash_empty_subtree(level: int) -> int:
    """Return the node above empty slots only. An empty slot is 0, which is no leaf's hash."""
    return native.poseidon([_hash_empty_subtree(level - 1)] * ARITY) if level else 0


class Tree:
    """A map's entries and their tree. Nodes are hashed only when a root or a path is needed."""

    def __init__(self, shape: MapShape, saved: bytes | None = None) -> None:
        """Start with the map's first entries, or with the result of `save`.

        Raises `DecodeError`.
        """
        self.shape = shape
        self.entries: dict[Numbers, Numbers] = {}
        """Keys and values. If no key has left, they are in the order of their slots."""
        self._leaves = [[0, get_end_rank(shape), *shape.zeros]]
        """The slots that were ever in use. A free slot has only the number that it holds."""
        self.size = 0
        """The slot that the next new key takes, less 1. If no key has left, the number of keys."""
        self._ranks = [0]
        self._slots = {0: 0}
        self._keys: dict[int, Numbers] = {}
        """The key that each slot has, or had last."""
        self._nodes: list[dict[int, int]] = [{} for _ in range(shape.depth + 1)]
        self._stale = {0}
        self._undo: list[tuple[Numbers, int, Numbers | None]] = []
        if saved is not None:
            self._load(saved)
            return
        work.charge_cost(work.PER_MAP_BYTE * len(shape.first))
        for key, values in shape.iter_initial_entries():
            if key in self.entries:
                raise DecodeError(f"{shape.name}: the initial entries have a duplicate key")
            self.put(key, values)
        self._undo.clear()

    # ---- entries

    def _find_floor_slot(self, rank: int) -> int:
        """Return the slot of the leaf with the highest rank up to `rank`."""
        return self._slots[self._ranks[bisect_right(self._ranks, rank) - 1]]

    def put(self, key: Numbers, values: Numbers) -> int:
        """Write an entry, or remove it if there are no `values`. Returns its slot.

        Only the circuit checks the capacity.
        """
        rank = compute_rank(self.shape, key)
        slot = self._find_floor_slot(rank)
        previous = self.entries.get(key)
        if previous is None and (self._leaves[slot][0] == rank or not values):
            return slot  # nothing to remove; or an unchecked key that has the rank of another
        self._undo.append((key, rank, previous))
        return self._apply_write(key, rank, values)

    def _apply_write(self, key: Numbers, rank: int, values: Numbers | None) -> int:
        """Write without an undo record. Inverting the last write restores the tree exactly."""
        slot = self._find_floor_slot(rank)
        floor_leaf = self._leaves[slot]
        self._stale.add(slot)
        if not values:
            del self.entries[key], self._slots[rank]
            del self._ranks[bisect_right(self._ranks, rank) - 1]
            self._leaves[slot] = [self.size - slot]
            self.size = slot - 1
            if slot == len(self._leaves) - 1 and self._leaves[slot] == [0]:  # as if never used
                self._leaves.pop()
            predecessor = self._find_floor_slot(rank)
            self._stale.add(predecessor)
            self._leaves[predecessor][1] = floor_leaf[1]
            return slot
        self.entries[key] = values
        if floor_leaf[0] == rank:
            floor_leaf[2:] = values
            return slot
        slot = self._slots[rank] = self.size + 1
        self.size = slot + self._get_free_slot_gap(slot)
        self._keys[slot] = key
        self._leaves[slot : slot + 1] = [[rank, floor_leaf[1], *values]]
        floor_leaf[1] = rank
        insort(self._ranks, rank)
        self._stale.add(slot)
        return slot

    def _get_free_slot_gap(self, slot: int) -> int:
        """Return the number that a free slot holds."""
        return self._leaves[slot][0] if slot < len(self._leaves) else 0

    @property
    def mark(self) -> int:
        """The number of writes so far, for `rewind`."""
        return len(self._undo)

    def rewind(self, checkpoint: int) -> None:
        """Undo the writes since a checkpoint."""
        while len(self._undo) > checkpoint:
            self._apply_write(*self._undo.pop())

    # ---- nodes

    def _get_leaf_elements(self, slot: int) -> list[int]:
        """Return a leaf as field elements."""
        rank, next_, *values = self._leaves[slot]
        return [rank, next_, *split_row(self.shape.values, values)]

    def _get_children(self, level: int, parent: int) -> list[int]:
        nodes = self._nodes[level]
        empty = _hash_empty_subtree(level)
        return [nodes.get(parent * ARITY + i, empty) for i in range(ARITY)]

    def _rehash_stale_nodes(self) -> None:
        stale = self._stale
        for slot in stale:
            is_used = slot < len(self._leaves) and len(self._leaves[slot]) > 1
            if is_used:
                node = native.poseidon(self._get_leaf_elements(slot))
            else:
                node = self._get_free_slot_gap(slot) % MODULUS
            self._nodes[0][slot] = node
        for level in range(self.shape.depth):
            stale = {index >> LEVEL_BITS for index in stale}
            for index in stale:
                self._nodes[level + 1][index] = native.poseidon(self._get_children(level, index))
        self._stale = set()

    @property
    def root(self) -> int:
        """The root as the main UTXO stores it: its low 253 bits."""
        self._rehash_stale_nodes()
        return self._nodes[-1][0] % (1 << ID_BITS)

    def path(self, slot: int) -> list[int]:
        """Return all children of each node above a slot, from the bottom up."""
        self._rehash_stale_nodes()
        parents = (slot >> LEVEL_BITS * (level + 1) for level in range(self.shape.depth))
        return [
            node
            for level, parent in enumerate(parents)
            for node in self._get_children(level, parent)
        ]

    # ---- private inputs

    def look(self, key: Numbers) -> list[int]:
        """Return whether a key is present, and the leaf that has the key or comes before it."""
        rank = compute_rank(self.shape, key)
        low, *rest = self._get_leaf_elements(self._find_floor_slot(rank))
        return [int(low == rank), low, *rest]

    def build_read_proof(self, key: Numbers, *, path: bool = True) -> list[int]:
        """Return the slot, the leaf and the path that prove a key's value, or its absence."""
        slot = self._find_floor_slot(compute_rank(self.shape, key))
        return [slot, *self._get_leaf_elements(slot), *(self.path(slot) if path else ())]

    def write_with_proof(self, key: Numbers, values: Numbers) -> list[int]:
        """Write an entry. Returns the path to the second slot that changes, after the first has.

        That is the new key's slot, the slot before a key that leaves, or else the opened one again.
        If keys can leave, there follow what a new key's slot held; and the slot, the rank and the
        value before a key that leaves. Those that do not apply are 0.
        """
        removal_inputs = [0] * (3 + count_elements(self.shape.values))
        was_present = key in self.entries
        rank = compute_rank(self.shape, key)
        gap = self._get_free_slot_gap(self.size + 1)
        slot = self.put(key, values)
        if was_present == (key in self.entries):
            return self.path(slot) + removal_inputs * self.shape.removes
        if was_present:
            slot = self._find_floor_slot(rank)
            low, _, *stored = self._get_leaf_elements(slot)
            old = [low, rank, *self._leaves[slot][2:]]
            removal_inputs = [0, slot, low, *stored]
        else:
            old = [gap]
            removal_inputs[0] = gap
        new = self._leaves[slot]
        self._leaves[slot] = old
        path = self.path(slot)
        self._leaves[slot] = new
        self._stale.add(slot)
        return path + removal_inputs * self.shape.removes

    # ---- on disk

    def _count_nodes_per_level(self, size: int) -> list[int]:
        """Return the number of nodes on each level that have a leaf below them."""
        return [1 + (size >> LEVEL_BITS * level) for level in range(self.shape.depth + 1)]

    def save(self) -> bytes:
        """Return the entries with their ranks, and the nodes. Loading them needs no hash.

        The row of a free slot is all zeros. If keys can leave, `size` comes last.
        """
        self._rehash_stale_nodes()
        slots = len(self._leaves) - 1
        sizes = self._sizes()
        raw = [slots.to_bytes(32)]
        for slot, (rank, *rest) in enumerate(self._leaves[1:], 1):
            row = (rank, *self._keys[slot], *rest[1:]) if rest else [0] * len(sizes)
            raw += map(int.to_bytes, row, sizes)
        for nodes, count in zip(self._nodes, self._count_nodes_per_level(slots), strict=True):
            raw += [nodes[index].to_bytes(32) for index in range(count)]
        return b"".join(raw) + self.size.to_bytes(32) * self.shape.removes

    def _sizes(self) -> list[int]:
        return [32, *(column.size for column in self.shape.columns)]

    def _load(self, raw: bytes) -> None:
        slots = int.from_bytes(raw[:32])
        key_count = len(self.shape.keys)
        free_count = 0
        ends = list(accumulate(self._sizes(), initial=0))
        length = ends[-1]
        widths = self._count_nodes_per_level(slots)
        end = 32 + slots * length
        spans = list(pairwise(ends))
        if len(raw) != end + 32 * (sum(widths) + self.shape.removes):
            raise DecodeError(f"{self.shape.name}: the saved tree has the wrong size")
        numbers = [int.from_bytes(raw[offset : offset + 32]) for offset in range(end, len(raw), 32)]
        self.size = numbers[-1] if self.shape.removes else slots
        for slot, offset in enumerate(range(32, end, length), 1):
            rank, *row = [
                int.from_bytes(raw[offset + start : offset + stop]) for start, stop in spans
            ]
            if self.shape.removes and not rank:
                self._leaves.append([center_field_element(numbers[slot])])
                free_count += 1
                continue
            self.entries[key := tuple(row[:key_count])] = tuple(row[key_count:])
            self._slots[rank] = slot
            self._keys[slot] = key
            self._leaves.append([rank, 0, *row[key_count:]])
        if not len(self.entries) == len(self._slots) - 1 == slots - free_count:
            raise DecodeError(f"{self.shape.name}: the saved tree has a key twice")
        self._ranks = sorted(self._slots)
        for rank, next_ in pairwise([*self._ranks, get_end_rank(self.shape)]):
            self._leaves[self._slots[rank]][1] = next_
        rest = iter(numbers)
        for nodes, count in zip(self._nodes, widths, strict=True):
            nodes.update(enumerate(islice(rest, count)))
        self._stale = set()
