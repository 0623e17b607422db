"""Keys leave a tree as they leave a dict, and a prover has no choice in that."""

from functools import cache
from itertools import product
from random import Random

import pytest

from grail import U64, Map, Owner, native
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.maps import entries
from grail.contract.datatypes.maps.declared import Root, Size, declared
from grail.contract.datatypes.maps.proven import Proven
from grail.contract.datatypes.maps.recorder import Recorder
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.execution.plain.stored import Snapshot, Stored, apply_map_writes
from grail.zk.circuit import Circuit
from grail.zk.gadgets.bits import Bool
from grail.zk.r1cs import MODULUS, evaluate_combination

NEW = (99,)


@cache
class Rule:
    """The circuit of `read = key in m, m[key]`, and then of `m[key] = 99` or `del m[key]`."""

    def __init__(self, key_type):
        of = declared("m", Map[key_type, U64], Map(capacity=7, removes=True), FIELD_CLASSES)
        self.shape, self.circuit = of.shape, Circuit()
        root, size, key, stays = map(self.circuit.private, ("root", "size", "key", "stays"))
        fields = {of.shape.root_field: Root(root), of.shape.size_field: Size.read(size)}
        m, key = Proven(of, fields, Recorder([of.shape], self.circuit.private)), key_type.read(key)
        results = [m.has(key), m[key]]
        del m[key]
        m._open_entry.values, m._open_entry.is_present = [U64(99)], Bool.checked(stays)
        entries.flush_map(m)
        self.results = [each.element.terms for each in (*results, *fields.values())]
        self.native = native.Circuit(self.circuit.r1cs().serialize(), self.circuit.program())

    def tree(self):
        """Slots 2 and 4 are free, and 4 is taken first."""
        tree = Tree(self.shape)
        for key in (20, 5, 10, 25, 30):
            tree.put((key,), (key + 1,))
        for key in (5, 25):
            tree.put((key,), ())
        return tree

    def honest(self, tree, key, values):
        """Write to the tree. Returns the inputs, and the results that a dict gives."""
        found = int((key,) in tree.entries), *tree.entries.get((key,), (0,))
        inputs = [tree.root, tree.size, key, len(values), *tree.build_read_proof((key,))]
        inputs += [n % MODULUS for n in tree.write_with_proof((key,), values)]
        return inputs, (*found, tree.root, tree.size)

    def run(self, inputs):
        wires, failed = self.native.run(inputs)
        return (
            None
            if failed is not None
            else tuple(evaluate_combination(t, wires) for t in self.results)
        )


@pytest.mark.parametrize("key_type", [U64, Owner])
def test_a_tree_and_its_circuit_follow_a_dict_and_reuse_every_slot(key_type):
    rule, random = Rule(key_type), Random(1)
    tree, model, past = Tree(rule.shape), {}, []
    for _ in range(300):
        key, values = random.randrange(10), random.choice((NEW, NEW, ()))
        assert (tree.size == 7) == (len(model) == 7)
        if values and len(model) == 7 and (key,) not in model:
            continue
        past.append((tree.mark, tree.root, tree.size, model))
        inputs, expected = rule.honest(tree, key, values)
        model = apply_map_writes(model, {(key,): values})
        assert (rule.run(inputs), tree.entries) == (expected, model)
        loaded = Tree(rule.shape, tree.save())
        assert (loaded.entries, loaded.size, loaded._leaves) == (model, tree.size, tree._leaves)
    for mark, *then in reversed(past):
        tree.rewind(mark)
        assert [tree.root, tree.size, tree.entries] == then


CASES = [*product((20, 15), (NEW, ()))]


@pytest.mark.parametrize(("key", "values"), CASES)
def test_every_private_input_and_every_wire_is_bound(key, values):
    rule = Rule(U64)
    inputs, expected = rule.honest(rule.tree(), key, values)
    assert rule.run(inputs) == expected
    assert rule.circuit.free_signals(inputs) == ()
    for at, by in product(range(4, len(inputs)), (1, -1, 2**251)):
        assert rule.run([*inputs[:at], (inputs[at] + by) % MODULUS, *inputs[at + 1 :]]) is None


@pytest.mark.parametrize(("key", "values"), CASES)
def test_no_other_slot_can_be_taken_or_linked(key, values):
    rule = Rule(U64)
    tree = rule.tree()
    inputs, expected = rule.honest(rule.tree(), key, values)
    others = [[0, 0, 0]] + [
        [slot, leaf[0], leaf[-1]] for slot, leaf in enumerate(tree._leaves) if len(leaf) > 1
    ]
    results = set()
    for nodes, before in product((tree.path(0), inputs[-12:-4]), others):
        for skipped in {0, *nodes}:
            results.add(rule.run([*inputs[:-12], *nodes, skipped, *before]))
    assert results == {None, expected}


def test_snapshots_keep_their_entries_while_keys_come_and_go():
    random, stored, taken = Random(2), Stored(), []
    for _ in range(400):
        writes = {(random.randrange(8),): random.choice((NEW, (1,), ())) for _ in range(2)}
        taken.append((Snapshot(stored, writes), apply_map_writes(stored, writes)))
        taken.append((Snapshot(stored), dict(stored)))
        stored.write(writes)
        assert [*stored.sorted_keys()] == sorted(stored)
        for snapshot, then in (*random.sample(taken, 2), taken[-1]):
            assert (dict(snapshot), len(snapshot)) == (then, len(then))
            assert [*snapshot.sorted_keys()] == sorted(then)
