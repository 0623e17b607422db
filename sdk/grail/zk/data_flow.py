"""Which values of a witness program are computed from which others."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from grail.zk.program import Program


class DataFlow:
    """The dependencies of a program's registers, when the program has been recorded.

    Each result of a routine depends on all its inputs.
    """

    def __init__(self, program: Program, input_dependencies: Mapping[int, Sequence[int]]) -> None:
        """`input_dependencies` has the registers from which a prover computes some inputs."""
        self._program = program
        self._operands: dict[int, Sequence[int]] = dict(input_dependencies)
        self._indexed = 0

    def _index_operations(self) -> None:
        program = self._program
        register = 0
        for span, call in program.runs():
            for index in range(span.start, span.stop):
                if register >= self._indexed:
                    self._operands[register] = program.operands[3 * index : 3 * index + 3]
                register += 1
            if call is not None:
                inputs = [call.start - distance for distance in call.distances]
                results = range(max(register, self._indexed), register + call.routine.length)
                self._operands.update(dict.fromkeys(results, inputs))
                register += call.routine.length
        self._indexed = register

    def find_sources(self, register: int) -> set[int]:
        """Return a register, and all from which its value is computed."""
        if register >= self._indexed:  # asking a circuit for a register may add operations
            self._index_operations()
        sources = {register}
        waiting = [register]
        while waiting:
            for operand in self._operands.get(waiting.pop(), ()):
                if operand not in sources:
                    sources.add(operand)
                    waiting.append(operand)
        return sources
