"""A circuit that runs only in part (`grail.zk.slices`)."""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property

from grail.contract.circuits.circuit_bytes import CircuitBytes, ShortBytes, sha256_chunks
from grail.contract.circuits.compact import ShortSource
from grail.zk.slices import CircuitSlice, ProgramReader


def read_program(circuit: CircuitBytes) -> ProgramReader:
    """Return a reader of a circuit's witness program."""
    if not circuit.is_own:
        _ = circuit.loaded  # checks the format
    if isinstance(circuit, ShortBytes):
        return ShortSource(circuit.folded)
    return ProgramReader(circuit.program)


class SlicedBytes(CircuitBytes):
    """Computes only these wires of a circuit, and checks only these constraints.

    It has no bytes of its own, so nothing can be proven with it.
    """

    def __init__(
        self, circuit: CircuitBytes, wires: Collection[int], constraints: Collection[int]
    ) -> None:
        self._whole = circuit
        self._wires = wires
        self._constraints = constraints

    @cached_property
    def digest(self) -> bytes:
        """A hash that differs from that of the whole circuit."""
        selection = sorted(self._wires), sorted(self._constraints)
        return sha256_chunks([self._whole.digest, repr(selection).encode()])

    @property
    def sizes(self) -> tuple[int, int]:
        """The sizes of the whole circuit, which a slice never exceeds."""
        return self._whole.sizes

    @cached_property
    def loaded(self) -> CircuitSlice:  # type: ignore[override]
        """The slice, made when it first runs."""
        circuit = self._whole
        program = read_program(circuit)
        r1cs = circuit.r1cs_until(max(self._constraints, default=-1) + 1)
        return CircuitSlice(lambda: circuit.loaded, r1cs, program, self._wires, self._constraints)
