"""Meters the work of running circuits, to limit what an untrusted app can use.

The unit is one byte of a circuit that runs. Unlike time, it is the same on every machine.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

from grail.contract.circuits.circuit_bytes import CircuitBytes

PER_RUN = 100_000
"""The work in Python around one run, however small its circuit is."""

PER_MAP_BYTE = 1_000
"""The work of hashing one byte of a map's first entries, which cost their deployer no fee."""


class OverBudget(Exception):
    """A run exceeds its allowance. Not a `GrailError`, so it cannot pass for a rejection."""


@dataclass
class Allowance:
    """A budget of work. `left` is the part that remains."""

    left: int


_active_allowances: ContextVar[tuple[Allowance, ...]] = ContextVar("active_allowances", default=())


@contextmanager
def charge_runs_to(*allowances: Allowance) -> Iterator[None]:
    """Charge each run in this block to all these allowances."""
    token = _active_allowances.set(allowances)
    try:
        yield
    finally:
        _active_allowances.reset(token)


def charge_run(circuit: CircuitBytes) -> None:
    """Count a run before it starts. Raises `OverBudget` if an allowance is too small for it."""
    if _active_allowances.get():
        charge_cost(PER_RUN + sum(circuit.sizes))


def charge_cost(cost: int) -> None:
    """Deduct a cost from all active allowances. Raises `OverBudget` if one is too small."""
    allowances = _active_allowances.get()
    if any(allowance.left < cost for allowance in allowances):
        raise OverBudget
    for allowance in allowances:
        allowance.left -= cost
