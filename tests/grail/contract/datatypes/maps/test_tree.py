"""The tree of a map against a dict, and against the root that docs/internals/protocol.md defines."""

from __future__ import annotations

from random import Random

import pytest

from grail import native
from grail.contract.datatypes.maps.journal import Column, MapShape
from grail.contract.datatypes.maps.tree import Tree
from grail.errors import DecodeError

NUMBER, OWNER = Column("n", "Number", "u64"), Column("key", "Owner", "id")
SHAPES = [MapShape("m", (key,), (NUMBER,), False, depth=2) for key in (NUMBER, OWNER)]


def plain_root(shape, entries):
    if shape.is_ordered:
        ranks, end = [key + 1 for (key,) in entries], 2**64 + 1
    else:
        domain = int.from_bytes(b"key of a map")
        ranks, end = [native.poseidon([domain, *key]) % 2**250 + 1 for key in entries], 2**250 + 1
    nodes = [
        native.poseidon([rank, min((r for r in ranks if r > rank), default=end), *values])
        for rank, values in zip([0, *ranks], [(0,), *entries.values()], strict=True)
    ]
    nodes += [0] * (8**shape.depth - len(nodes))
    while len(nodes) > 1:
        nodes = [native.poseidon(nodes[at : at + 8]) for at in range(0, len(nodes), 8)]
    return nodes[0] % 2**253


@pytest.mark.parametrize("shape", SHAPES)
def test_writes_rewinds_and_saving_give_the_tree_of_a_dict(shape):
    random, tree, past = Random(1), Tree(shape), [{}]
    for _ in range(120):
        chance = random.random()
        if chance < 0.1:
            del past[random.randint(max(1, len(past) - 4), len(past)) :]
            tree.rewind(len(past) - 1)
        elif chance < 0.15:
            tree, past = Tree(shape, tree.save()), past[-1:]
        else:
            key, value = (random.choice((*range(30), 2**64 - 1)),), (random.randrange(3),)
            (tree.put if chance < 0.6 else tree.write_with_proof)(key, value)
            past.append({**past[-1], key: value})
        assert [*tree.entries.items()] == [*past[-1].items()]
        if random.random() < 0.3:
            assert tree.root == plain_root(shape, past[-1])
    assert len(tree.entries) > 16


def test_a_saved_tree_of_another_size_is_refused():
    tree = Tree(SHAPES[0])
    tree.put((5,), (6,))
    saved = tree.save()
    for raw in (b"", saved[:-32], saved + bytes(32), b"\xff" * 32 + saved[32:]):
        with pytest.raises(DecodeError):
            Tree(SHAPES[0], raw)
