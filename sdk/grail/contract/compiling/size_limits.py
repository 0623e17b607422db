"""Refuses a class whose circuits are too large while it is traced, and names its costliest lines.

Wallets open no description beyond these limits, so such a class could not be deployed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import pairwise

from grail.contract import compression, source
from grail.contract.held import Pooled
from grail.contract.maps import compact
from grail.errors import TooLarge
from grail.zk import location
from grail.zk.circuit import Circuit, size_check

SHOWN_LINES = 3
"""Most lines that the error names. It leaves out those below a hundredth of the first."""

_HINT = (
    "do less in one action, and hash fewer values; give maps less room, as in Map(capacity=4_000); "
    "each `if` repeats the work of its action, so use where(condition, a, b) in its place"
)


class Sizes:
    """Adds up the circuits of an app.

    `is_short` says that its description may have them in the short form, as with a journal.
    """

    def __init__(self, app: type[Pooled], *, is_short: bool) -> None:
        self._app, self._is_short = app, is_short
        self._bytes = self._constraints = 0
        self._circuits: list[tuple[str, Callable[[], Circuit]]] = []

    @contextmanager
    def watching(self, method: str) -> Iterator[None]:
        """Raise `TooLarge` as soon as a circuit of this block passes a limit."""
        growing: list[Circuit] = []

        def check(circuit: Circuit) -> None:
            if excess := self._excess(len(circuit.constraints), circuit.sizes):
                growing.append(circuit)
                raise TooLarge(excess)

        token = size_check.set(check)
        try:
            try:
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
        self._bytes += sizes[0] if self._is_short else sum(sizes)
        self._constraints += constraints

    def _excess(self, constraints: int, sizes: tuple[int, int]) -> str:
        """Return which limit one more circuit would pass, or an empty text."""
        most = compact.MAX_EXPANDED if self._is_short else compression.MAX_UNPACKED
        if self._bytes + (sizes[0] if self._is_short else sum(sizes)) > most:
            return f"its circuits take more than {most // 10**6:,} MB"
        if 3 * (self._constraints + constraints) > compact.MAX_SUMS:
            return f"its circuits have more than {compact.MAX_SUMS // 3:,} constraints"
        return ""

    def refusal(self, excess: str) -> TooLarge:
        """Return the error that says what is too large, with the lines that take most bytes."""
        files = {function.__code__.co_filename for _, function in source.functions(self._app)}
        counts, sizes = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
        for method, traced in self._circuits:
            circuit = traced()
            stated, before = circuit.stated(), circuit.constraints.sizes_before()
            bounds = pairwise([*(first for first, _ in stated), len(circuit.constraints)])
            for (first, end), (_, said) in zip(bounds, stated, strict=True):
                at = said.file, said.line
                key = method, location.place(*at) if said.file in files else "inputs and outputs"
                counts[key] += end - first
                sizes[key] += before[end] - before[first]
        lines = [
            f"{at} in {method} ({counts[method, at]:,} constraints, {size / 1e6:,.1f} MB)"
            for (method, at), size in sizes.most_common(SHOWN_LINES)
            if 100 * size >= max(sizes.values())
        ]
        text = f"{self._app.__name__} is too large: {excess}. These cost most: {'; '.join(lines)}"
        return TooLarge(text, hint=_HINT)
