"""Changes the secrets of a call, for a trial run.

A call that its app also accepts with other secrets, such as a commitment, proves no membership. So
it has no earlier call to hide, and needs no warning.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from grail.client.leaf_values import iter_input_leaves, replace_input_leaves
from grail.client.private_arguments import is_private_input
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.scalars import BYTES32, HASH
from grail.contract.datatypes.abi.types import Leaf
from grail.contract.datatypes.maps.hashes import NOTE_PART
from grail.contract.datatypes.maps.journal import ID_BITS

_MASK = (1 << ID_BITS) - 1


def vary_secrets(method: Method, inputs: Mapping[str, int]) -> dict[str, int]:
    """Return a call's inputs with other notes, and with other hashes in `Private` arguments."""
    private_inputs = {name: n for name, n in inputs.items() if is_private_input(method, name)}
    hashes = _collect_hashes(iter_input_leaves(method.types, private_inputs))
    notes = {name: number for name, number in inputs.items() if name.endswith(f".{NOTE_PART}")}
    varied = {path: number ^ _MASK for path, number in (hashes | notes).items()}
    return replace_input_leaves(method.types, inputs, varied)


def _collect_hashes(leaves: Iterable[Leaf]) -> dict[str, int]:
    return {
        leaf.path: leaf.number
        for leaf in leaves
        if leaf.type in (HASH, BYTES32) and leaf.number is not None
    }
