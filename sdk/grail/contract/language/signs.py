"""Refuses a difference that may be negative on one execution path, but not on another.

`max(profit, 0)` returns one of its arguments, and so does `profit if ok else 0`. So the result is
signed on one path and unsigned on the other, where `.. - fee` refuses a call that Python allows.
That does no harm if the signed path rules out a negative difference too. Such an app compiles.
"""

from __future__ import annotations

import sys
from collections import Counter, defaultdict
from collections.abc import Iterable
from contextvars import ContextVar
from dataclasses import dataclass, field
from types import FrameType
from typing import Any, TypeVar

from grail.errors import InvalidInput
from grail.zk import location
from grail.zk.circuit import Field

Result = TypeVar("Result")

Site = tuple[tuple[tuple[str, int], ...], int]
"""The lines of the app's stack, the innermost first, and an operator's position in its code."""


@dataclass
class Notes:
    """What one run of a method has subtracted and compared."""

    differences: list[tuple[Site, Field, Field, Any]] = field(default_factory=list)
    """Each with its two sides, and its result if that is signed."""
    conditions: list[Any] = field(default_factory=list)
    scaled: list[tuple[object, Any]] = field(default_factory=list)
    """Pairs of a signed number, and a product or a quotient that has its sign."""


noting: ContextVar[Notes | None] = ContextVar("noting", default=None)


def subtracted(left: Field, right: Field, signed: Result) -> Result:
    """Note a difference. `signed` is its result, or None if it is unsigned. Returns `signed`."""
    if notes := noting.get():
        frames: list[FrameType] = []
        frame: FrameType | None = sys._getframe(1)  # noqa: SLF001 -- inspect.stack() is slow
        while frame is not None:
            frames += [] if location.is_of_language(frame) else [frame]
            frame = frame.f_back
        site = tuple((f.f_code.co_filename, f.f_lineno) for f in frames), frames[0].f_lasti
        notes.differences.append((site, left, right, signed))
    return signed


def compared(condition: Result) -> Result:
    """Note a comparison of numbers, and return it."""
    if notes := noting.get():
        notes.conditions.append(condition)
    return condition


def scaled(result: Result, *operands: object) -> Result:
    """Note a signed product or quotient, and return it."""
    if notes := noting.get():
        notes.scaled += [(each, result) for each in operands]
    return result


def check(runs: Iterable[Notes]) -> None:
    """Raise `InvalidInput` with the line, given the paths of one action that refuse nobody."""
    unsigned: set[tuple[Site, int]] = set()
    signed: dict[tuple[Site, int], list[list[bool | None]]] = defaultdict(list)
    for notes in runs:
        count: Counter[Site] = Counter()
        for site, left, right, result in notes.differences:
            count[site] += 1
            if result is None:
                if _wires(left, right) and right.terms:
                    unsigned.add((site, count[site]))
            elif result.sint.low < 0 and not _is_used_unsigned(result, notes):
                signed[site, count[site]].append(_answers(_wires(left, right), notes))
    for (site, nth), paths in signed.items():
        is_guarded = any(
            len({*answers}) == 1 for answers in zip(*filter(None, paths), strict=False)
        )
        if (site, nth) in unsigned and not is_guarded:
            raise InvalidInput(
                f"{location.place(*site[0][0])}: this difference is signed on one execution path "
                "and unsigned on another, where a negative result would refuse the call",
                hint="`max`, `min` and `if` give one of their values as it is: write "
                "I64(max(a, 0)) - b, or U64(max(a, 0)) - b if it must never be negative",
            )


def _wires(left: Field, right: Field) -> set[int]:
    """Return the wires on which a difference depends. Wire 0 is the constant."""
    return {w for w in (*left.terms, *right.terms) if w and left.terms.get(w) != right.terms.get(w)}


def _answers(wires: set[int], notes: Notes) -> list[bool | None]:
    """Return how a path answers each comparison of these wires; None if it is no branch."""
    return [each.answer for each in notes.conditions if _wires(*each.compared.values()) == wires]


def _is_used_unsigned(number: Any, notes: Notes) -> bool:
    results = (result for operand, result in notes.scaled if operand is number)
    return number._unsigned is not None or any(_is_used_unsigned(r, notes) for r in results)  # noqa: SLF001
