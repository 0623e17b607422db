"""Tells which values of an execution path are unchanged copies of its inputs."""

from __future__ import annotations

from grail.contract.compiled.claims import Terms, evaluate_terms
from grail.contract.compiled.execution_paths import ExecutionPath, Input

_FIRST_MARKER = 1 << 100


class InputSources:
    """Runs a path's circuit once on markers: large numbers, of which each input has its own."""

    def __init__(self, path: ExecutionPath) -> None:
        self._inputs = dict(enumerate(path.inputs, _FIRST_MARKER))
        self._wires, _ = path.circuit.run(list(self._inputs))

    def find_input(self, terms: Terms) -> Input:
        """Return the fact or the argument that a value copies, or None."""
        return self._inputs.get(evaluate_terms(terms, self._wires))
