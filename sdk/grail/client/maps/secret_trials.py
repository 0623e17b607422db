"""Changes the secrets of a call, for a trial run.

A call that its app also accepts with other secrets, and with the same results apart from hashes,
proves no membership. So it has no earlier call to hide, and needs no warning. A commitment is one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from grail.client.arguments.private_arguments import is_private_input
from grail.client.guards.leaf_values import iter_input_leaves, replace_input_leaves
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.composites import NOTE_PART
from grail.contract.datatypes.abi.scalars import BOOL, BYTES32, HASH, U128, Integer
from grail.contract.datatypes.abi.types import Leaf, Scalar
from grail.contract.datatypes.maps.journal import ID_BITS

_MASK = (1 << ID_BITS) - 1


def vary_secrets(method: Method, inputs: Mapping[str, int]) -> dict[str, int]:
    """Return a call's inputs with other notes, and with other keys in `Private` arguments."""
    private_inputs = {name: n for name, n in inputs.items() if is_private_input(method, name)}
    leaves = list(iter_input_leaves(method.types, private_inputs))
    hashes = _collect_numbers(leaves, HASH, BYTES32)
    notes = {name: number for name, number in inputs.items() if name.endswith(f".{NOTE_PART}")}
    varied = {path: number ^ _MASK for path, number in (hashes | notes).items()}
    # A wide number may be a key. If it is an amount, its neighbor is likely to pass the same rules.
    varied |= {path: number ^ 1 for path, number in _collect_numbers(leaves, U128).items()}
    return replace_input_leaves(method.types, inputs, varied)


def list_plain_results(leaves: Iterable[Leaf]) -> list[int | None]:
    """Return the numbers and bools that a call has stored. Its hashes differ in any trial."""
    return [leaf.number for leaf in leaves if isinstance(leaf.type, Integer) or leaf.type is BOOL]


def _collect_numbers(leaves: Iterable[Leaf], *types: Scalar) -> dict[str, int]:
    return {
        leaf.path: leaf.number for leaf in leaves if leaf.type in types and leaf.number is not None
    }
