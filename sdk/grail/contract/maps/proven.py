"""A map in an action's circuit: each read and each write is proven against the tree's root.

The prover chooses the slot, the leaf and the nodes. The constraints leave one choice:

- A leaf must hash to the root, and a free slot holds a small number, which is no leaf's hash.
- The leaf must have `rank <= r < next rank`, and only one leaf of the sorted list has.
- A new key takes slot `size + 1`, which is free. What that slot held gives the next size.
- A key that leaves changes the leaf whose next rank is its own, and only one leaf has.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.contract.bytes32 import halves
from grail.contract.maps.declared import Root
from grail.contract.maps.entries import Entries, Open
from grail.contract.maps.hashes import low_bits
from grail.contract.maps.journal import ARITY, ID_BITS, LEVEL_BITS
from grail.contract.maps.tree import RANK_BITS, RANKED, end_rank
from grail.zk.circuit import Field, assert_product, existing_circuit
from grail.zk.gadgets.bits import Bool, decompose, equal, select, to_bits
from grail.zk.gadgets.poseidon import poseidon

OFF = "the path does not fit the map"


class Path:
    """Proves that `leaf` is in `slot` under `root`. `nodes` has all children on each level."""

    def __init__(self, slot: Field, nodes: Sequence[Field], leaf: Field) -> None:
        depth = len(nodes) // ARITY
        bits = to_bits(slot, LEVEL_BITS * depth)
        self.slot = slot
        self._levels = []
        node = leaf
        for level in range(depth):
            children = nodes[level * ARITY : (level + 1) * ARITY]
            chosen = [Field.constant(1)]  # becomes 1 for the child on the path, and 0 for the rest
            for bit in bits[level * LEVEL_BITS : (level + 1) * LEVEL_BITS]:
                upper = [each * bit.field for each in chosen]
                chosen = [*(a - b for a, b in zip(chosen, upper, strict=True)), *upper]
            for yes, child in zip(chosen, children, strict=True):
                assert_product(yes, child - node, 0, OFF)
            self._levels.append((chosen, children, node))
            node = poseidon(children)
        self.root = node

    def with_leaf(self, node: Field) -> Field:
        """Return the root of the same tree with another leaf in the slot."""
        for chosen, children, old in self._levels:
            pairs = zip(chosen, children, strict=True)
            node = poseidon([child + yes * (node - old) for yes, child in pairs])
        return node


class Proven(Entries):
    """A map whose reads and writes are proven."""

    _root: Field | None = None
    """All 254 bits of the present root, from the first read on."""

    _is_changed = False

    def _read(self, key: list[Field]) -> tuple[Bool, Sequence[Field]]:
        shape, width = self._shape, 2 + halves.width(self._shape.values)
        slot, *given = self._recorder.access(shape, key, 1 + width + shape.depth * ARITY)
        leaf = low, next_, *_ = given[:width]
        with existing_circuit(slot).statement(f"{self._name}: {OFF}"):
            path = Path(slot, given[width:], poseidon(leaf))
            if self._root is None:  # the pool stores the root without its highest bit
                off = path.root - self._fields[shape.root_field].field
                assert_product(off, off - (1 << ID_BITS), 0, OFF)
                self._root = path.root
            else:
                path.root.assert_equal(self._root)
            ranked = key[0] if shape.is_ordered else low_bits(poseidon([RANKED, *key]), RANK_BITS)
            rank, bits = ranked + 1, end_rank(shape).bit_length()
            # All ranks are below 2^251. A negative difference wraps to above 2^251, and fails.
            decompose(rank - low, bits)
            decompose(next_ - rank - 1, bits)
            self._opened = leaf, path, rank
            return equal(low, rank), leaf

    def _write(self, entry: Open, values: list[Field]) -> Field:
        if self._shape.removes:
            return self._write_or_remove(entry, values)
        ((low, next_, *stored), path, rank), found = self._opened, entry.found
        nodes = self._recorder.access(self._shape, [*entry.key, *values], self._shape.depth * ARITY)
        same = found if entry.when is None else Bool(1 - entry.stays.field + found.field)
        with existing_circuit(path.slot).statement(f"{self._name}: {OFF}"):
            kept = [select(found, new, old) for new, old in zip(values, stored, strict=True)]
            changed = poseidon([low, select(same, next_, rank), *kept])
            # Unless a key is added, the second path is the first again, and changes nothing.
            second = Path(select(same, path.slot, self._size + 1), nodes, same.field * changed)
            second.root.assert_equal(path.with_leaf(changed))
            self._root = second.with_leaf(select(same, changed, poseidon([rank, next_, *values])))
        self._is_changed = True
        return self._size + 1 - same.field

    def _write_or_remove(self, entry: Open, values: list[Field]) -> Field:
        """Write to a map whose keys can leave. `Tree.writing` explains the private inputs."""
        ((low, next_, *stored), path, rank), size = self._opened, self._size
        circuit, count = existing_circuit(path.slot), self._shape.depth * ARITY
        with circuit.statement(f"{self._name}: {OFF}"):
            updates = entry.found & entry.stays
            adds, removes = (
                Bool(each.field - updates.field) for each in (entry.stays, entry.found)
            )
            numbers = self._written(entry, values)
            given = self._recorder.access(self._shape, numbers, count + 3 + len(values))
            nodes, (skipped, *before) = given[:count], given[count:]
            assert_product(1 - adds.field, skipped, 0, OFF)
            for each in before:
                assert_product(1 - removes.field, each, 0, OFF)
            slot, other_rank, *other_values = before

            kept = [select(updates, new, old) for new, old in zip(values, stored, strict=True)]
            first = select(
                removes, size - path.slot, poseidon([low, select(adds, rank, next_), *kept])
            )
            # For a key that neither comes nor leaves, the second path is the first again.
            same = Bool(1 - adds.field - removes.field)
            again = same.field * first
            old = again + skipped
            if removes.field.terms:
                old += removes.field * poseidon([other_rank, rank, *other_values])
            second = Path(same.field * path.slot + adds.field * (size + 1) + slot, nodes, old)
            second.root.assert_equal(path.with_leaf(first))
            moved = [
                adds.field * new + other for new, other in zip(values, other_values, strict=True)
            ]
            new = poseidon([adds.field * rank + other_rank, next_, *moved])
            self._root, self._is_changed = second.with_leaf(select(same, first, new)), True
            return select(removes, path.slot - 1, size + adds.field + skipped)

    def _store_root(self) -> None:
        if self._is_changed:
            assert self._root is not None  # a write opens its entry first
            self._fields[self._shape.root_field] = Root(low_bits(self._root, ID_BITS))
