"""Refuses a class whose circuits are too large while it is traced, and names its costliest lines.

Wallets open no description beyond these limits, so such a class could not be deployed. A
description of too many values gets only a warning: its app works for those who have the class, and
released versions deployed such apps.
"""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cache, cached_property
from itertools import pairwise

from grail import codec
from grail.contract import compression
from grail.contract.circuits import compact
from grail.contract.held import Pooled, code_of
from grail.contract.language.running import record_error
from grail.contract.watching import endless_loops
from grail.errors import TooLarge
from grail.zk import location
from grail.zk.circuit import Circuit, size_check

MERGE_BYTES, MERGE_CONSTRAINTS = 512_000_000, 1_000_000
"""Beyond these sizes, all methods of a class merge. Ids depend on them, so they never change."""

SHOWN_LINES = 3
"""Most lines that the error names. It leaves out those below a hundredth of the first."""

_HINT = (
    "do less in one action, and hash fewer values; give maps less room, as in Map(capacity=4_000)"
)

_CLAIM_ITEMS = 4
"""The least number of CBOR items that a statement takes in a description."""


def count_items(parts: Iterable[bytes]) -> int:
    """Count the items of valid CBOR at all depths. Only a string's content may span parts."""
    count = at = 0
    for part in parts:
        while at < len(part):
            major, argument = divmod(part[at], 32)
            width = 1 << argument - 24 if argument > 23 else 0
            if major in (2, 3):  # bytes and text
                at += int.from_bytes(part[at + 1 : at + 1 + width]) if width else argument
            count, at = count + 1, at + 1 + width
        at -= len(part)
    return count


class Sizes:
    """Adds up the circuits of an app.

    `is_short` says that its description may have them in the short form, as with a journal.
    `can_merge` tells whether a refusal only makes the compiler merge the class's branches.
    """

    def __init__(
        self, app: type[Pooled], *, is_short: bool, can_merge: Callable[[], bool] = bool
    ) -> None:
        self._app, self._is_short = app, is_short
        self._bytes, self._constraints, self._can_merge = (0, 0), 0, can_merge
        self._circuits: list[tuple[str, Callable[[], Circuit]]] = []

    @cached_property
    def _loops(self) -> endless_loops.Loops:
        return endless_loops.open_loops(code_of(self._app).reachable)

    @contextmanager
    def watching(self, method: str) -> Iterator[None]:
        """Raise `TooLarge` once a circuit of this block passes a limit, or a loop does not end."""
        growing: list[Circuit] = []
        outer = size_check.get()

        def check(circuit: Circuit) -> None:
            if outer is not None:
                outer(circuit)
            if excess := self._excess(len(circuit.constraints), circuit.sizes):
                growing.append(circuit)
                raise record_error(TooLarge(excess))
            if len(circuit.statements) == codec.MAX_ITEMS // _CLAIM_ITEMS:
                at = location.place(*location.app_line())
                self._warn(f"{at} is in a loop of {method} that is very long, or never ends")

        token = size_check.set(check)
        try:
            try:
                with endless_loops.watching(self._loops):
                    yield
            finally:
                size_check.reset(token)
        except TooLarge as exc:
            if not growing:
                raise
            self._circuits.append((method, growing.pop))
            raise self.refusal(str(exc)) from None

    def add(
        self, method: str, constraints: int, sizes: tuple[int, int], traced: Callable[[], Circuit]
    ) -> None:
        """Count a finished circuit. Raises `TooLarge`, and calls `traced` only for that error."""
        self._circuits.append((method, traced))
        if excess := self._excess(constraints, sizes):
            raise self.refusal(excess)
        self._bytes = self._bytes[0] + sizes[0], self._bytes[1] + sizes[1]
        self._constraints += constraints

    def check_items(self, description: Iterable[bytes]) -> None:
        """Warn if wallets would refuse these parts of a description for the number of values."""
        if (count := count_items(description)) > codec.MAX_ITEMS:
            self._warn(f"it has {count:,}")

    def _warn(self, why: str) -> None:
        warnings.warn(
            f"{self._app.__name__} is too large for wallets that lack its class. They open no "
            f"description of more than {codec.MAX_ITEMS:,} values: {why}. Write fewer rules, "
            "shorter loops, or where(condition, a, b) in place of an `if`",
            stacklevel=1,
        )

    def _excess(self, constraints: int, sizes: tuple[int, int]) -> str:
        """Return which limit one more circuit would pass, or an empty text."""
        together = self._bytes[0] + sizes[0], self._bytes[1] + sizes[1]
        constraints += self._constraints
        if not self._is_short and sum(together) > compression.MAX_UNPACKED:
            return f"its circuits take more than {compression.MAX_UNPACKED // 10**6:,} MB"
        if (together[0] > MERGE_BYTES or constraints > MERGE_CONSTRAINTS) and self._can_merge():
            return "its branches must merge"
        return compact.excess(sizes, together, 3 * constraints)

    def refusal(self, excess: str) -> TooLarge:
        """Return the error that says what is too large, with the lines that take most bytes."""
        if self._can_merge():  # nobody reads this error, and finding the lines takes long
            return TooLarge(excess)
        files = code_of(self._app).files
        counts, sizes = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
        place = cache(location.place)
        looping = {
            place(file, line)
            for (file, _), loops in self._loops.items()
            for loop in loops
            for line in loop.lines
        }
        for method, traced in self._circuits:
            circuit = traced()
            stated, before = circuit.stated(), circuit.constraints.sizes_before()
            bounds = pairwise([*(first for first, _ in stated), len(circuit.constraints)])
            for (first, end), (_, said) in zip(bounds, stated, strict=True):
                at = said.file, said.line
                key = method, place(*at) if said.file in files else "inputs and outputs"
                counts[key] += end - first
                sizes[key] += before[end] - before[first]
        lines = [
            f"{at} in {method} ({counts[method, at]:,} constraints, {size / 1e6:,.1f} MB)"
            for (method, at), size in sizes.most_common(SHOWN_LINES)
            if 100 * size >= max(sizes.values())
        ]
        text = f"{self._app.__name__} is too large: {excess}. These cost most: {'; '.join(lines)}"
        is_loop = any(at in looping for (_, at), _ in sizes.most_common(1))
        return TooLarge(text, hint=endless_loops.HINT if is_loop else _HINT)
