"""Merkle paths, which prove that a value is in a tree with a known root.

A leaf is the Poseidon hash of one element, and a node is the Poseidon hash of two elements.
Poseidon is a different function for each number of inputs, so no leaf can pass for a node (threat
Z17 in docs/internals/threats.md). The depth is the number of siblings. The depth is fixed when the
circuit is built, so a path of another length cannot be proven.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.errors import InvalidInput
from grail.zk.circuit import Field, as_field, find_circuit
from grail.zk.gadgets.bits import Bool, as_bool, select
from grail.zk.gadgets.poseidon import poseidon

MAX_DEPTH = 64
"""Maximum number of levels. No tree ever needs more than 2^64 leaves."""


def merkle_root(
    value: Field | int, siblings: Sequence[Field | int], rights: Sequence[Bool | bool]
) -> Field:
    """Return the root above `value`. `siblings` has one sibling for each level, from the leaf up.

    `rights` tells for each level whether the path's node is the right child, with its sibling on
    the left. These are the bits of the leaf's index, lowest first. Create them with `Bool.checked`,
    which proves that they are 0 or 1. This function proves nothing by itself, so assert that its
    result equals a known root.

    Raises: InvalidInput when the lists differ in length, or are longer than 64.
    """
    if len(siblings) != len(rights) or len(siblings) > MAX_DEPTH:
        raise InvalidInput(
            f"merkle path: got {len(siblings)} siblings and {len(rights)} sides, "
            f"expected the same number of each, at most {MAX_DEPTH}"
        )
    node = poseidon([value])
    for sibling, is_right in zip(siblings, rights, strict=True):
        sibling_field = as_field(sibling)
        left = select(as_bool(is_right), sibling_field, node)
        node = poseidon([left, node + sibling_field - left])
    return node


def assert_member(
    value: Field | int,
    siblings: Sequence[Field | int],
    rights: Sequence[Bool | bool],
    root: Field | int,
) -> None:
    """Assert that `value` is a leaf of the tree with this `root`. See `merkle_root` for the rest.

    Raises: InvalidInput as `merkle_root` does; Unsatisfied when all values are constants and the
    root is wrong.
    """
    expected_root = as_field(root)
    circuit = find_circuit(expected_root, as_field(value), *map(as_field, siblings))
    if circuit is None:
        merkle_root(value, siblings, rights).assert_equal(
            expected_root, "the path ends at another root"
        )
        return
    with circuit.open_statement(
        "the path ends at another root", value=as_field(value), root=expected_root
    ):
        merkle_root(value, siblings, rights).assert_equal(expected_root)
