"""Asks the compiler whether a `mul_div` rejects a result above 64 bits.

In an app without a `U128` or an `I64` it does, unless its divisor *could* have more than 187 bits,
as a product of three `U64` could. Only the compiler knows a divisor's largest possible value. So a
method is traced once, when it first computes such a result.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextvars import Context
from typing import Any

from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import get_app_fields
from grail.contract.circuits.work import PER_RUN, charge_cost
from grail.contract.compiled.description import Description
from grail.contract.execution import branches
from grail.contract.language.division import DIVISION
from grail.contract.language.running import raise_misuse
from grail.errors import InvalidInput
from grail.zk import location

Line = tuple[str, int]


class Divisions:
    """The lines at which an app's circuits divide."""

    with_other_apps: Callable[[Layout], object] | None = None
    """Compiles the classes of the app fields, which a trace needs.

    Without it, an app with app fields is not traced, and has the limit.
    """

    described: Description | None = None
    """The compiled app, if it is at hand. Then nothing is traced."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._lines: dict[str, tuple[set[Line], set[Line]]] = {}

    def has_limit(self, method: str) -> bool:
        """Return whether the `mul_div` on the app's running line has a limit of 64 bits.

        Raises `InvalidInput` if the line has divisions of both kinds.
        """
        if method not in self._lines:
            charge_cost(PER_RUN)  # raises while an app is displayed, which must never trace
            # A new context keeps the trace apart from the running call.
            self._lines[method] = Context().run(self._find_division_lines, method)
        narrow, wide = self._lines[method]
        line = location.find_app_line()
        if line in narrow and line in wide:
            raise_misuse(
                "this mul_div exceeds 64 bits, and plain Python cannot tell whether its circuit "
                "allows that",
                "put the mul_div on its own line; or use a U128 in the app, which lifts the limit",
            )
        return line not in wide

    def _find_division_lines(self, method: str) -> tuple[set[Line], set[Line]]:
        """Return the lines with a narrow division, and those with a division of any size."""
        if self.described is not None:
            paths = self.described.methods[method].paths
            return _classify_division_lines(
                (c, c.sides) for path in paths for c in getattr(path, "claims", ())
            )
        if get_app_fields(self._layout.app) and self.with_other_apps is None:
            return set(), set()
        try:
            if self.with_other_apps is not None:
                self.with_other_apps(self._layout)
            traced_paths = branches.find_execution_paths(self._layout, method, trial=True)
        except InvalidInput:  # the app has no circuit
            traced_paths = []
        circuits = (path[1].circuit for path in traced_paths if isinstance(path, tuple))
        return _classify_division_lines(
            (rule, rule.operands) for circuit in circuits for _, rule in circuit.stated()
        )


def _classify_division_lines(
    rules: Iterable[tuple[Any, Sequence[Sequence[object]]]],
) -> tuple[set[Line], set[Line]]:
    narrow = set[Line]()
    wide = set[Line]()
    for rule, operands in rules:
        if any(role == "divisor" for role, *_ in operands):
            (narrow if rule.message == DIVISION else wide).add((rule.file, rule.line))
    return narrow, wide
