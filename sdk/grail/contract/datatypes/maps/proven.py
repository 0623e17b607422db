"""A map in an action's circuit: each read and each write is proven against the tree's root.

The prover chooses the slot, the leaf and the nodes. The constraints leave one choice:

- A leaf must hash to the root, and a free slot holds a small number, which is no leaf's hash.
- The leaf must have `rank <= r < next rank`, and only one leaf of the sorted list has.
- A new key takes slot `size + 1`, which is free. What that slot held gives the next size.
- A key that leaves changes the leaf whose next rank is its own, and only one leaf has.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.contract.datatypes.bytes32 import halves
from grail.contract.datatypes.maps.declared import Root
from grail.contract.datatypes.maps.entries import Entries, OpenEntry
from grail.contract.datatypes.maps.hashes import low_bits
from grail.contract.datatypes.maps.journal import ARITY, ID_BITS, LEVEL_BITS
from grail.contract.datatypes.maps.tree import RANK_BITS, RANK_DOMAIN, get_end_rank
from grail.zk.circuit import Field, assert_product, get_circuit
from grail.zk.gadgets.bits import Bool, decompose, equal, select, to_bits
from grail.zk.gadgets.poseidon import poseidon

INVALID_PATH = "the path does not fit the map"


class MerklePath:
    """Proves that `leaf` is in `slot` under `root`. `nodes` has all children on each level."""

    def __init__(self, slot: Field, nodes: Sequence[Field], leaf: Field) -> None:
        depth = len(nodes) // ARITY
        bits = to_bits(slot, LEVEL_BITS * depth)
        self.slot = slot
        self._levels = []
        node = leaf
        for level in range(depth):
            children = nodes[level * ARITY : (level + 1) * ARITY]
            # becomes 1 for the child on the path, and 0 for the rest
            selectors = [Field.constant(1)]
            for bit in bits[level * LEVEL_BITS : (level + 1) * LEVEL_BITS]:
                upper = [selector * bit.field for selector in selectors]
                selectors = [*(a - b for a, b in zip(selectors, upper, strict=True)), *upper]
            for selector, child in zip(selectors, children, strict=True):
                assert_product(selector, child - node, 0, INVALID_PATH)
            self._levels.append((selectors, children, node))
            node = poseidon(children)
        self.root = node

    def compute_root_with_leaf(self, node: Field) -> Field:
        """Return the root of the same tree with another leaf in the slot."""
        for selectors, children, old in self._levels:
            pairs = zip(selectors, children, strict=True)
            node = poseidon([child + selector * (node - old) for selector, child in pairs])
        return node


class Proven(Entries):
    """A map whose reads and writes are proven."""

    _root: Field | None = None
    """All 254 bits of the present root, from the first read on."""

    _is_changed = False

    def _read_leaf(self, key: list[Field]) -> tuple[Bool, Sequence[Field]]:
        shape = self._shape
        width = 2 + halves.count_elements(self._shape.values)
        slot, *inputs = self._recorder.record_access(shape, key, 1 + width + shape.depth * ARITY)
        leaf = low, next_, *_ = inputs[:width]
        with get_circuit(slot).open_statement(f"{self._name}: {INVALID_PATH}"):
            path = MerklePath(slot, inputs[width:], poseidon(leaf))
            if self._root is None:  # the pool stores the root without its highest bit
                difference = path.root - self._fields[shape.root_field].field
                assert_product(difference, difference - (1 << ID_BITS), 0, INVALID_PATH)
                self._root = path.root
            else:
                path.root.assert_equal(self._root)
            key_rank = (
                key[0] if shape.is_ordered else low_bits(poseidon([RANK_DOMAIN, *key]), RANK_BITS)
            )
            rank = key_rank + 1
            bits = get_end_rank(shape).bit_length()
            # All ranks are below 2^251. A negative difference wraps to above 2^251, and fails.
            decompose(rank - low, bits)
            decompose(next_ - rank - 1, bits)
            self._opened = leaf, path, rank
            return equal(low, rank), leaf

    def _write_leaf(self, entry: OpenEntry, values: list[Field]) -> Field:
        if self._shape.removes:
            return self._write_or_remove(entry, values)
        ((low, next_, *stored), path, rank) = self._opened
        was_present = entry.was_present
        nodes = self._recorder.record_access(
            self._shape, [*entry.key, *values], self._shape.depth * ARITY
        )
        is_same_slot = was_present
        if entry.write_guard is not None:  # a skipped write of a missing key takes no new slot
            is_same_slot = Bool(1 - entry.is_present.field + was_present.field)
        with get_circuit(path.slot).open_statement(f"{self._name}: {INVALID_PATH}"):
            leaf_values = [
                select(was_present, new, old) for new, old in zip(values, stored, strict=True)
            ]
            updated_leaf = poseidon([low, select(is_same_slot, next_, rank), *leaf_values])
            # Unless a key is added, the second path is the first again, and changes nothing.
            second_path = MerklePath(
                select(is_same_slot, path.slot, self._size + 1),
                nodes,
                is_same_slot.field * updated_leaf,
            )
            second_path.root.assert_equal(path.compute_root_with_leaf(updated_leaf))
            self._root = second_path.compute_root_with_leaf(
                select(is_same_slot, updated_leaf, poseidon([rank, next_, *values]))
            )
        self._is_changed = True
        return self._size + 1 - is_same_slot.field

    def _write_or_remove(self, entry: OpenEntry, values: list[Field]) -> Field:
        """Write to a map with removable keys. `Tree.write_with_proof` explains the inputs."""
        ((low, next_, *stored), path, rank) = self._opened
        size = self._size
        circuit = get_circuit(path.slot)
        count = self._shape.depth * ARITY
        with circuit.open_statement(f"{self._name}: {INVALID_PATH}"):
            updates = entry.was_present & entry.is_present
            adds = Bool(entry.is_present.field - updates.field)
            removes = Bool(entry.was_present.field - updates.field)
            numbers = self._build_write_row(entry, values)
            inputs = self._recorder.record_access(self._shape, numbers, count + 3 + len(values))
            nodes = inputs[:count]
            skipped, *predecessor = inputs[count:]
            assert_product(1 - adds.field, skipped, 0, INVALID_PATH)
            for element in predecessor:
                assert_product(1 - removes.field, element, 0, INVALID_PATH)
            slot, other_rank, *other_values = predecessor

            leaf_values = [
                select(updates, new, old) for new, old in zip(values, stored, strict=True)
            ]
            first_leaf = select(
                removes, size - path.slot, poseidon([low, select(adds, rank, next_), *leaf_values])
            )
            # For a key that neither comes nor leaves, the second path is the first again.
            is_same_slot = Bool(1 - adds.field - removes.field)
            repeated_leaf = is_same_slot.field * first_leaf
            old = repeated_leaf + skipped
            if removes.field.terms:
                old += removes.field * poseidon([other_rank, rank, *other_values])
            second_path = MerklePath(
                is_same_slot.field * path.slot + adds.field * (size + 1) + slot, nodes, old
            )
            second_path.root.assert_equal(path.compute_root_with_leaf(first_leaf))
            second_values = [
                adds.field * new + other for new, other in zip(values, other_values, strict=True)
            ]
            new = poseidon([adds.field * rank + other_rank, next_, *second_values])
            self._root = second_path.compute_root_with_leaf(select(is_same_slot, first_leaf, new))
            self._is_changed = True
            return select(removes, path.slot - 1, size + adds.field + skipped)

    def _store_root(self) -> None:
        if self._is_changed:
            assert self._root is not None  # a write opens its entry first
            self._fields[self._shape.root_field] = Root(low_bits(self._root, ID_BITS))
