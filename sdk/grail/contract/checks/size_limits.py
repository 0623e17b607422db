"""Rejects a class whose circuits grow too large during tracing, and names its costliest lines.

Wallets open no description beyond these limits, so such a class could not be deployed. A
description of too many values gets only a warning: its app works for those who have the class.
"""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cache, cached_property
from itertools import pairwise

from grail import codec
from grail.contract.app_class.utxo_classes import MainUtxo, collect_app_code
from grail.contract.circuits import compact
from grail.contract.compiled import compression
from grail.contract.compiled.app_bytes import MIN_CLAIM_ITEMS
from grail.contract.execution.tracer_checks import endless_loops
from grail.contract.language.running import record_error
from grail.errors import TooLarge
from grail.zk import location
from grail.zk.circuit import Circuit, size_check

MERGE_BYTES = 512_000_000
MERGE_CONSTRAINTS = 1_000_000
"""Beyond these sizes, all methods of a class merge. Ids depend on them, so they never change."""

SHOWN_LINES = 3
"""Most lines that the error names. It leaves out those below a hundredth of the first."""

_HINT = "do less in one action, and hash fewer values; use smaller maps, as in Map(capacity=4_000)"


def list_size_limits() -> list[int]:
    """Return the limits beyond which a class merges all its methods."""
    return [
        MERGE_BYTES,
        MERGE_CONSTRAINTS,
        compression.MAX_UNPACKED,
        compact.MAX_EXPANDED,
        compact.MAX_SUMS,
        compact.MAX_PROGRAMS,
        compact.MAX_SYSTEM,
        compact.MAX_PROGRAM,
    ]


def count_cbor_items(parts: Iterable[compression.SizedBytes]) -> int:
    """Count the items of valid CBOR at all depths. Only a string's content may span parts."""
    count = 0
    offset = 0
    for lazy_part in parts:
        part = bytes(lazy_part) if offset < len(lazy_part) else b""
        while offset < len(part):
            major, argument = divmod(part[offset], 32)
            # An argument above 23 means that the real one follows, in 1, 2, 4 or 8 bytes.
            width = 1 << (argument - 24) if argument > 23 else 0
            if major in (2, 3):  # bytes and text
                length_bytes = part[offset + 1 : offset + 1 + width]
                offset += int.from_bytes(length_bytes) if width else argument
            count += 1
            offset += 1 + width
        offset -= len(lazy_part)
    return count


class CircuitSizeLimiter:
    """Adds up the sizes of an app's circuits, and checks them against the limits.

    `is_short` says that its description may have them in the short form, as with a journal.
    `can_merge` tells whether a refusal only makes the compiler merge the class's branches.
    """

    def __init__(
        self, app: type[MainUtxo], *, is_short: bool, can_merge: Callable[[], bool] = bool
    ) -> None:
        self._app = app
        self._is_short = is_short
        self._bytes = (0, 0)
        self._constraints = 0
        self._can_merge = can_merge
        self._circuits: list[tuple[str, Callable[[], Circuit]]] = []

    @cached_property
    def _loops(self) -> endless_loops.Loops:
        return endless_loops.find_unbounded_loops(collect_app_code(self._app).reachable)

    @contextmanager
    def enforce_limits(self, method: str) -> Iterator[None]:
        """Raise `TooLarge` once a circuit of this block passes a limit, or a loop does not end."""
        oversized_circuits: list[Circuit] = []
        outer_check = size_check.get()

        def check_size(circuit: Circuit) -> None:
            if outer_check is not None:
                outer_check(circuit)
            if excess := self._find_exceeded_limit(len(circuit.constraints), circuit.sizes):
                oversized_circuits.append(circuit)
                raise record_error(TooLarge(excess))
            if len(circuit.statements) == codec.MAX_ITEMS // MIN_CLAIM_ITEMS:
                source_location = location.format_location(*location.find_app_line())
                self._warn_too_many_values(
                    f"{source_location} is in a loop of {method} that is very long, or never ends"
                )

        token = size_check.set(check_size)
        try:
            try:
                with endless_loops.enforce_loop_timeouts(self._loops):
                    yield
            finally:
                size_check.reset(token)
        except TooLarge as exc:
            if not oversized_circuits:
                raise
            self._circuits.append((method, oversized_circuits.pop))
            raise self.make_too_large_error(str(exc)) from None

    def add(
        self,
        method: str,
        constraints: int,
        sizes: tuple[int, int],
        trace_circuit: Callable[[], Circuit],
    ) -> None:
        """Count a finished circuit. Raises `TooLarge`; only then is `trace_circuit` called."""
        self._circuits.append((method, trace_circuit))
        if excess := self._find_exceeded_limit(constraints, sizes):
            raise self.make_too_large_error(excess)
        self._bytes = self._bytes[0] + sizes[0], self._bytes[1] + sizes[1]
        self._constraints += constraints

    def check_item_count(self, count: int) -> None:
        """Warn if a description has more values than wallets accept."""
        if count > codec.MAX_ITEMS:
            self._warn_too_many_values(f"it has {count:,}")

    def _warn_too_many_values(self, reason: str) -> None:
        warnings.warn(
            f"{self._app.__name__} is too large for wallets without its class. They reject a "
            f"description of more than {codec.MAX_ITEMS:,} values: {reason}. Write fewer rules, "
            "shorter loops, or where(condition, a, b) in place of an `if`",
            stacklevel=1,
        )

    def _find_exceeded_limit(self, constraints: int, sizes: tuple[int, int]) -> str:
        """Return which limit one more circuit would exceed, or an empty string."""
        totals = self._bytes[0] + sizes[0], self._bytes[1] + sizes[1]
        constraints += self._constraints
        if not self._is_short and sum(totals) > compression.MAX_UNPACKED:
            return f"its circuits take more than {compression.MAX_UNPACKED // 10**6:,} MB"
        if (totals[0] > MERGE_BYTES or constraints > MERGE_CONSTRAINTS) and self._can_merge():
            return "its branches must merge"
        return compact.describe_exceeded_limit(sizes, totals, 3 * constraints)

    def make_too_large_error(self, excess: str) -> TooLarge:
        """Return the error that says what is too large, with the lines that take most bytes."""
        if self._can_merge():  # nobody reads this error, and finding the lines takes long
            return TooLarge(excess)
        files = collect_app_code(self._app).files
        counts = Counter[tuple[str, str]]()
        sizes = Counter[tuple[str, str]]()
        format_location = cache(location.format_location)
        loop_lines: set[str] = set()
        for (file, _), loops in self._loops.items():
            for loop in loops:
                loop_lines.update(format_location(file, line) for line in loop.lines)
        for method, trace_circuit in self._circuits:
            circuit = trace_circuit()
            statements = circuit.stated()
            offsets = circuit.constraints.sizes_before()
            starts = [first for first, _ in statements]
            bounds = pairwise([*starts, len(circuit.constraints)])
            for (first, end), (_, statement) in zip(bounds, statements, strict=True):
                if statement.file in files:
                    key = method, format_location(statement.file, statement.line)
                else:
                    key = method, "inputs and outputs"
                counts[key] += end - first
                sizes[key] += offsets[end] - offsets[first]
        lines = [
            f"{source_line} in {method} "
            f"({counts[method, source_line]:,} constraints, {size / 1e6:,.1f} MB)"
            for (method, source_line), size in sizes.most_common(SHOWN_LINES)
            if 100 * size >= max(sizes.values())
        ]
        text = f"{self._app.__name__} is too large: {excess}. These cost most: {'; '.join(lines)}"
        is_loop = any(source_line in loop_lines for (_, source_line), _ in sizes.most_common(1))
        return TooLarge(text, hint=endless_loops.HINT if is_loop else _HINT)
