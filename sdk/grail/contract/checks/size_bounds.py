"""A lower bound on the size of an app's circuits, from its trial runs.

A trial skips the Merkle paths of maps, which take most of a large app, but it counts their nodes.
Only quick checks use the bound. The sizes that decide an id are those of `size_limits`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import cache
from typing import NamedTuple

from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.checks.size_limits import SHOWN_LINES
from grail.contract.circuits import compact
from grail.contract.compiled import compression
from grail.contract.compiled.execution_paths import FailingPath
from grail.contract.datatypes.declarations.methods import locate_method
from grail.contract.datatypes.maps.journal import ARITY
from grail.contract.execution.branches import TracedPaths
from grail.errors import TooLarge
from grail.zk.circuit import Circuit, size_check
from grail.zk.gadgets.poseidon import poseidon


class CircuitSize(NamedTuple):
    """The size of one circuit, or of several together."""

    constraints: int = 0
    r1cs_bytes: int = 0
    program_bytes: int = 0


def add_sizes(sizes: Iterable[CircuitSize]) -> CircuitSize:
    """Return the size of several circuits together."""
    return CircuitSize(*map(sum, zip(*sizes, strict=True)))


def _measure_circuit(circuit: Circuit) -> CircuitSize:
    return CircuitSize(len(circuit.constraints), *circuit.sizes)


@cache
def _measure_node() -> CircuitSize:
    """Return what the hash of one tree node adds to a circuit."""
    token = size_check.set(None)  # a budget must not depend on whether this result is cached
    try:
        circuit = Circuit()
        children = [circuit.private(str(index)) for index in range(ARITY)]
        poseidon(children)  # only a circuit's first hash adds the constants
        before = _measure_circuit(circuit)
        poseidon(children)
    finally:
        size_check.reset(token)
    after = _measure_circuit(circuit)
    return CircuitSize(*(new - old for new, old in zip(after, before, strict=True)))


def bound_size(paths: TracedPaths) -> CircuitSize:
    """Return the minimum size of the circuits for these trial runs of an action."""
    sizes = []
    for path in paths:
        if not isinstance(path, FailingPath):
            call, trial = path
            if not call.merged.branches:  # else the compiler may fork, and need no guards
                sizes.append(_measure_circuit(trial.circuit))
            if nodes := call.recorder.hashed_nodes:
                sizes.append(CircuitSize(*(nodes * part for part in _measure_node())))
    return add_sizes(sizes)


def describe_excess(size: CircuitSize, *, is_short: bool) -> str:
    """Describe the limit that an app of this size exceeds, or return an empty string."""
    totals = size.r1cs_bytes, size.program_bytes
    if not is_short and sum(totals) > compression.MAX_UNPACKED:
        return f"its circuits take more than {compression.MAX_UNPACKED // 10**6:,} MB"
    return compact.describe_exceeded_limit((0, 0), totals, 3 * size.constraints)


def check_trial_sizes(
    app: type[MainUtxo],
    actions: Mapping[str, Callable[..., object]],
    paths: Mapping[str, TracedPaths],
) -> None:
    """Raise `TooLarge` with the costliest actions, if these trial runs already exceed a limit."""
    sizes = {name: bound_size(action_paths) for name, action_paths in paths.items()}
    check_sizes(app, actions, sizes, is_short=True)


def check_sizes(
    app: type[MainUtxo],
    actions: Mapping[str, Callable[..., object]],
    sizes: Mapping[str, CircuitSize],
    *,
    is_short: bool,
) -> None:
    """As `check_trial_sizes`, for the `bound_size` of each action.

    `is_short` says that the app's description may have its circuits in the short form.
    """
    if excess := describe_excess(add_sizes(sizes.values()), is_short=is_short):
        megabytes = Counter({name: size.r1cs_bytes // 10**6 for name, size in sizes.items()})
        costs = [
            f"{locate_method(actions[name])}: {name} (at least {size:,} MB)"
            for name, size in megabytes.most_common(SHOWN_LINES)
            if size
        ]
        raise TooLarge(
            f"{app.__name__} is too large: {excess}. These cost most: {'; '.join(costs)}",
            hint="use smaller maps, as in Map(capacity=4_000), or fewer keys and hashes in one "
            "action. Each length of a list has its own circuit: allow fewer with grail.Length",
        )
