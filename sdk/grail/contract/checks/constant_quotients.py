"""Finds constants such as `K = mul_div(10, 1, 3)`, which the first trace that pays them rounds up.

Ids depend on that rounding, so it only gets a warning.
"""

from __future__ import annotations

from collections.abc import Iterator

from grail.contract.checks.pitfalls import Finding
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.values import Number


def has_unrounded_constant(code: AppCode) -> bool:
    """Return whether an app reads a constant whose rounding no use has decided yet."""
    return any(number._left_over is not None for number in _iter_inexact_quotients(code))  # noqa: SLF001 -- public names belong to the app's methods


def find_rounded_up_constants(code: AppCode) -> Iterator[Finding]:
    """Yield a finding for each constant that a trace has rounded up, at the line that did so."""
    for number in _iter_inexact_quotients(code):
        if line := number._rounded_up_at:  # noqa: SLF001 -- as above
            ceiling = int(number)
            text = (
                f"this rounds the constant {ceiling - 1:,} up to {ceiling:,}, also for the rest of "
                "your program, since it is the first use of a quotient. Hint: define it with "
                "int(...) to round down, or with mul_div(..., round_up=True) to round up"
            )
            yield line, text


def _iter_inexact_quotients(code: AppCode) -> Iterator[Number]:
    return (value for value in code.objects if isinstance(value, Number) and value._is_inexact)  # noqa: SLF001 -- as above
