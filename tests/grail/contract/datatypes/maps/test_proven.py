"""Provers who choose the private values of a read and a write get the honest result, or none."""

from __future__ import annotations

from functools import cache
from itertools import product

import pytest
from adversaries.forging import first_failure, forged

from grail import U64, Map, Owner, native
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.maps import entries
from grail.contract.datatypes.maps.declared import Root, Size, declared
from grail.contract.datatypes.maps.hashes import low_bits
from grail.contract.datatypes.maps.proven import Proven
from grail.contract.datatypes.maps.recorder import Recorder
from grail.contract.datatypes.maps.tree import Tree, compute_rank, get_end_rank
from grail.zk.circuit import Circuit
from grail.zk.r1cs import MODULUS, evaluate_combination

STORED = {(20,): (7,), (10,): (8,), (30,): (0,)}


class Rule:
    """The circuit of `read = key in m, m[key]; m[key] = 99`, then perhaps of `m[10]`."""

    def __init__(self, key_type, *, reads_again=False):
        of = declared("m", Map[key_type, U64], Map(capacity=7), FIELD_CLASSES)
        self.shape, self.circuit = of.shape, Circuit()
        root, size, key = map(self.circuit.private, ("root", "size", "key"))
        fields = {of.shape.root_field: Root(root), of.shape.size_field: Size.read(size)}
        m = Proven(of, fields, Recorder([of.shape], self.circuit.private))
        key = key_type.read(key)
        results = [m.has(key), m[key]]
        m[key] = 99
        results += [m[10]] if reads_again else []
        entries.flush_map(m)
        self.results = [each.element.terms for each in (*results, *fields.values())]
        self.native = native.Circuit(self.circuit.r1cs().serialize(), self.circuit.program())

    def tree(self, stored=STORED):
        tree = Tree(self.shape)
        for key, values in stored.items():
            tree.put(key, values)
        return tree

    def run(self, tree, key, private):
        wires, failed = self.native.run([tree.root, len(tree.entries), key, *private])
        return (
            None
            if failed is not None
            else tuple(evaluate_combination(t, wires) for t in self.results)
        )

    def honest(self, key, stored=STORED):
        """The private inputs, and the results that a dict gives."""
        tree, after = self.tree(stored), self.tree({**stored, (key,): (99,)})
        private = [*tree.build_read_proof((key,)), *tree.write_with_proof((key,), (99,))]
        found = int((key,) in stored), *stored.get((key,), (0,))
        return private, (*found, after.root, len(after.entries))


rule = cache(Rule)


def second_paths(tree, leaf, slot, rank):
    """The nodes before the write, and those after each way in which it could change the leaf."""
    for changed in (leaf, [leaf[0], rank, leaf[2]], [*leaf[:2], 99]):
        nodes = tree.path(0)
        nodes[slot % 8] = native.poseidon(changed)
        yield nodes


@pytest.mark.parametrize(
    ("key_type", "keys"),
    [
        (U64, [20]),
        (Owner, [15]),
        *(pytest.param(each, range(0, 40, 5), marks=pytest.mark.nightly) for each in (U64, Owner)),
    ],
)
def test_no_choice_of_slot_leaf_and_nodes_changes_a_result(key_type, keys):
    circuit = rule(key_type)
    tree, shape = circuit.tree(), circuit.shape
    real = [tree.build_read_proof(key)[1:4] for key in STORED] + [tree._leaves[0]]
    for key in keys:
        rank, results = compute_rank(shape, (key,)), set()
        invented = [[rank, rank + 1, 1_000], [0, get_end_rank(shape), 0], [0, 0, 0]]
        for slot, leaf in product((0, 1, 2, 3, 4, 8), (*real, *invented)):
            planted = tree.path(0)
            planted[slot % 8] = native.poseidon(leaf)
            for second in second_paths(tree, leaf, slot, rank):
                for nodes in {tuple(tree.path(0)), tuple(planted)}:
                    results.add(circuit.run(tree, key, [slot, *leaf, *nodes, *second]))
        assert results == {None, circuit.honest(key)[1]}


@pytest.mark.parametrize("key", [15, 20])
def test_every_private_input_is_bound(key):
    circuit = rule(Owner)
    (private, expected), tree = circuit.honest(key), circuit.tree()
    assert circuit.run(tree, key, private) == expected
    for at, by in product(range(len(private)), (1, -1, 2**251)):
        changed = [*private]
        changed[at] = (changed[at] + by) % MODULUS
        assert circuit.run(tree, key, changed) is None


def test_no_other_wire_is_left_to_the_prover():
    circuit = rule(Owner)
    tree = circuit.tree()
    assert circuit.circuit.free_signals([tree.root, 3, 15, *circuit.honest(15)[0]]) == ()


def test_a_read_after_a_write_cannot_use_the_old_tree():
    circuit = rule(U64, reads_again=True)
    old, new = circuit.tree(), circuit.tree({**STORED, (10,): (99,)})
    # the key is an input and 10 is a constant, so the circuit opens the same entry twice
    private = circuit.honest(10)[0]
    assert circuit.run(old, 10, [*private, *new.build_read_proof((10,))])[2] == 99
    assert circuit.run(old, 10, [*private, *old.build_read_proof((10,))]) is None


def test_a_new_key_cannot_take_a_slot_that_is_in_use():
    circuit = rule(U64)
    tree, private = circuit.tree(), circuit.honest(15)[0]
    emptied = [*private[:-8], *(0 if at == 3 else n for at, n in enumerate(private[-8:]))]
    for inputs in (private, emptied):  # a pool that claims two keys would put the next into slot 3
        assert circuit.native.run([tree.root, 2, 15, *inputs])[1] is not None


def test_a_full_tree_takes_no_new_key_and_still_updates():
    circuit, full = rule(U64), {(key,): (1,) for key in range(7)}
    private, expected = circuit.honest(3, full)
    assert circuit.run(circuit.tree(full), 3, private) == expected
    assert circuit.run(circuit.tree(full), 9, circuit.honest(9, full)[0]) is None


def test_Z3_a_hash_has_no_second_set_of_low_bits():
    circuit = Circuit()
    value = circuit.private("value")
    low_bits(value, 250)
    first_bit = 2
    for number, fails in ((5, False), (5 + MODULUS, True)):
        bits = {first_bit + i: number >> i & 1 for i in range(254)}
        assert (first_failure(circuit, forged(circuit, [5], bits)) is not None) == fails
