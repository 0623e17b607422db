"""Counts the work of running circuits, so that a stranger's app gets only so much of it.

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
    """A run was not started. This is no `GrailError`, so that nobody takes it for a refusal."""


@dataclass
class Allowance:
    """The work that is `left`."""

    left: int


_paying: ContextVar[tuple[Allowance, ...]] = ContextVar("paying", default=())


@contextmanager
def paid_by(*allowances: Allowance) -> Iterator[None]:
    """Charge each run in this block to all these allowances."""
    token = _paying.set(allowances)
    try:
        yield
    finally:
        _paying.reset(token)


def charge(circuit: CircuitBytes) -> None:
    """Count a run before it starts. Raises `OverBudget` if an allowance is too small for it."""
    if _paying.get():
        spend(PER_RUN + sum(circuit.sizes))


def spend(cost: int) -> None:
    """As `charge`, for any work."""
    allowances = _paying.get()
    if any(each.left < cost for each in allowances):
        raise OverBudget
    for each in allowances:
        each.left -= cost
