"""Limits the work of a quick check.

The work is counted and not timed, so a class gets the same result on every machine, at any load.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from types import FrameType
from typing import Any

from grail.contract.app_class.utxo_classes import MainUtxo, collect_app_code
from grail.contract.execution.tracer_checks.endless_loops import find_unbounded_loops
from grail.contract.reflection import debuggers, source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.zk.circuit import Circuit, size_check

_STATEMENTS_WORK = 2_500
"""The work for the statements between two calls of `size_check`."""

_SINGLE_CONSTRAINT_WORK = 18
"""The work for a constraint outside a block. Each constraint also counts once, and so does each
instruction of an app that has loops."""


class OutOfBudget(BaseException):
    """Ends a check. It is not an `Exception`, which the compiler would take for the app's error."""


@dataclass
class Work:
    """The work of a block so far."""

    done: int = 0


@contextmanager
def limit_work(app: type[MainUtxo], budget: int, *, counts_steps: bool = True) -> Iterator[Work]:
    """Raise `OutOfBudget` once a block has traced too much, or the app's loops run too long.

    Counting the steps of loops needs a trace function, which doubles the time of the SDK's code.
    """
    total = Work()
    work_by_circuit: dict[Circuit, int] = {}

    def charge_work(work: int) -> None:
        total.done += work
        if total.done > budget:
            raise OutOfBudget

    def count_statements(circuit: Circuit) -> None:
        charge_work(_STATEMENTS_WORK)
        for previous, counted_work in (
            [*work_by_circuit.items()][-1:] if circuit not in work_by_circuit else ()
        ):
            charge_work(_measure_work(previous) - counted_work)  # the rest of the circuit before
        charge_work(_measure_work(circuit) - work_by_circuit.get(circuit, 0))
        work_by_circuit[circuit] = _measure_work(circuit)

    def count_step(frame: FrameType, event: str, argument: Any) -> Any:
        if event == "exception" and argument[0] is GeneratorExit:
            # Python would print an error of a generator that it discards, and then ignore it.
            frame.f_trace = None
            return None
        charge_work(1)
        return count_step

    def trace_frame(frame: FrameType, *_: object) -> Any:
        if frame.f_code.co_filename not in files_with_loops:
            return None
        frame.f_trace_opcodes = True  # the budget counts instructions, and not lines
        return count_step

    files_with_loops = {
        function.__code__.co_filename
        for function in collect_app_code(app).reachable
        if counts_steps and summarize_bytecode(function.__code__).has_loop
    }
    token = size_check.set(count_statements)
    try:
        with debuggers.use_trace_function(trace_frame) if files_with_loops else nullcontext():
            yield total
    finally:
        size_check.reset(token)


def may_loop_forever(app: type[MainUtxo]) -> bool:
    """Return whether an app has a loop that only `counts_steps` is sure to stop."""
    return any(
        source.parse_function(function) is None or find_unbounded_loops([function])
        for function in collect_app_code(app).reachable
        if summarize_bytecode(function.__code__).has_loop
    )


def _measure_work(circuit: Circuit) -> int:
    return len(circuit.constraints) + _SINGLE_CONSTRAINT_WORK * len(circuit.constraints.single)
