"""Rejects a difference that may be negative on one execution path, but not on another.

`max(profit, 0)` returns one of its arguments, and so does `profit if ok else 0`. So the result is
signed on one path and unsigned on the other, where `.. - fee` refuses a call that Python allows.
That does no harm if the signed path rules out a negative difference too, or if the unsigned one
cannot have any. So an app is refused only if a search finds such a call, and else gets a warning.
"""

from __future__ import annotations

import sys
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from random import Random
from types import FrameType
from typing import Any

from grail.contract.language.doubts import Doubt
from grail.errors import GrailError
from grail.zk import location
from grail.zk.circuit import Circuit, Field
from grail.zk.program import evaluate
from grail.zk.r1cs import MODULUS

Site = tuple[tuple[tuple[str, int], ...], int]
"""The lines of the app's stack, the innermost first, and an operator's position in its code."""


_MAX_TRIES = 1_000
_MAX_WORK = 2_000_000
"""The search tries fewer inputs for a large circuit: it runs at most so many constraints."""

_SAMPLE_NUMBERS = (0, 1, 2, 7, 100, 10**4, 10**9, 10**18)
_SAMPLE_INPUTS = (
    *_SAMPLE_NUMBERS,
    *((1 << 63) + sign * n for n in _SAMPLE_NUMBERS for sign in (1, -1)),
)
"""What the search gives a circuit: unsigned numbers, and signed ones as they are stored."""

_HINT = (
    "`max`, `min` and `if` return one of their values with its type unchanged: write "
    "I64(max(a, 0)) - b, or U64(max(a, 0)) - b if it must never be negative"
)


@dataclass
class Notes:
    """What one run of a method has subtracted and compared."""

    differences: list[tuple[Site, Field, Field, Any]] = field(default_factory=list)
    """Each with its two sides, and its result if that is signed."""
    conditions: list[Any] = field(default_factory=list)
    scaled: list[tuple[object, Any]] = field(default_factory=list)
    """Pairs of a signed number, and a product or a quotient that has its sign."""
    quotients: list[tuple[Field, Field, Field]] = field(default_factory=list)
    """Unsigned quotients, each with its dividend and its divisor."""


current_log: ContextVar[Notes | None] = ContextVar("current_log", default=None)


def record_difference[Result](left: Field, right: Field, signed: Result) -> Result:
    """Record a difference, and return `signed`: its result, or None if it is unsigned."""
    if log := current_log.get():
        frames: list[FrameType] = []
        frame: FrameType | None = sys._getframe(1)  # noqa: SLF001 -- inspect.stack() is slow
        while frame is not None:
            frames += [] if location.is_language_frame(frame) else [frame]
            frame = frame.f_back
        site = tuple((f.f_code.co_filename, f.f_lineno) for f in frames), frames[0].f_lasti
        log.differences.append((site, left, right, signed))
    return signed


def record_comparison[Result](condition: Result) -> Result:
    """Record a comparison of numbers, and return it."""
    if log := current_log.get():
        log.conditions.append(condition)
    return condition


def record_scaling[Result](result: Result, *operands: object) -> Result:
    """Record a signed product or quotient, and return it."""
    if log := current_log.get():
        log.scaled += [(operand, result) for operand in operands]
    return result


def record_quotient(quotient: Field, dividend: Field, divisor: Field) -> None:
    """Record an unsigned quotient."""
    if log := current_log.get():
        log.quotients.append((quotient, dividend, divisor))


def check_consistent_signs(runs: Iterable[tuple[Notes, Circuit, int]]) -> Iterator[Doubt]:
    """Raise `InvalidInput` for a difference of mixed signedness, or warn if it is unsure.

    `runs` has the paths of one action that refuse nobody, each with its number of inputs.
    """
    unsigned: dict[tuple[Site, int], list[tuple[Circuit, int, Field, Field]]] = defaultdict(list)
    signed: dict[tuple[Site, int], list[list[bool | None]]] = defaultdict(list)
    for log, circuit, input_count in runs:
        count: Counter[Site] = Counter()
        for site, left, right, result in log.differences:
            count[site] += 1
            if result is None:
                if (
                    _find_differing_wires(left, right)
                    and right.terms
                    and not _is_fraction_of(right, left, log)
                ):
                    unsigned[site, count[site]].append((circuit, input_count, left, right))
            elif result.sint.low < 0 and not _is_used_unsigned(result, log):
                signed[site, count[site]].append(
                    _list_branch_decisions(_find_differing_wires(left, right), log)
                )
    for (site, nth), paths in signed.items():
        is_guarded = any(
            len({*decisions}) == 1 for decisions in zip(*filter(None, paths), strict=False)
        )
        if (site, nth) in unsigned and not is_guarded:
            doubt = Doubt(
                site[0][0],
                "this difference is signed on one execution path and unsigned on another, where "
                "a negative result would reject the call",
                _HINT,
            )
            if any(_can_be_negative(*difference) for difference in unsigned[site, nth]):
                raise doubt.make_error()
            yield doubt


def _is_fraction_of(part: Field, whole: Field, log: Notes) -> bool:
    """Return whether `part` is `whole // n`, or `whole * m // n` for constants with m <= n."""
    for quotient, dividend, divisor in log.quotients:
        if quotient.terms == part.terms and whole.terms:
            wire, weight = next(iter(whole.terms.items()))
            factor = dividend.terms.get(wire, 0) * pow(weight, -1, MODULUS) % MODULUS
            if (whole * factor).terms == dividend.terms:
                return factor <= (divisor.value if divisor.is_constant else 1)
    return False


def _can_be_negative(circuit: Circuit, input_count: int, left: Field, right: Field) -> bool:
    """Search for inputs that pass all rules before `left - right`, and then make it negative."""
    statements = circuit.stated()
    sides = [("left", left.terms), ("right", right.terms)]
    matches = (
        index
        for index, statement in statements
        if [(n, f.terms) for n, f in statement.operands] == sides
    )
    if (goal := next(matches, None)) is None:
        return False
    rng = Random(0)  # noqa: S311 -- no secret
    program = circuit.program()
    r1cs = circuit.r1cs()
    best = [1] * input_count
    furthest = -1
    for _ in range(min(_MAX_TRIES, _MAX_WORK // len(circuit.constraints))):
        candidate = list(best)
        for index in rng.choices(range(input_count), k=2):
            candidate[index] = rng.choice(_SAMPLE_INPUTS)
        try:
            witness = evaluate(program, candidate)
        except GrailError:
            continue
        failed = r1cs.first_failure(witness)
        progress = goal if failed is None else min(failed, goal)
        if progress == goal and _evaluate_field(left, witness) < _evaluate_field(right, witness):
            return True
        if progress >= furthest:
            best = candidate
            furthest = progress
    return False


def _evaluate_field(number: Field, witness: list[int]) -> int:
    return sum(weight * witness[wire] for wire, weight in number.terms.items()) % MODULUS


def _find_differing_wires(left: Field, right: Field) -> set[int]:
    """Return the wires on which a difference depends. Wire 0 is the constant."""
    return {w for w in (*left.terms, *right.terms) if w and left.terms.get(w) != right.terms.get(w)}


def _list_branch_decisions(wires: set[int], log: Notes) -> list[bool | None]:
    """Return a path's result for each comparison of these wires; None if it did not branch."""
    return [
        condition.answer
        for condition in log.conditions
        if _find_differing_wires(*condition.compared.values()) == wires
    ]


def _is_used_unsigned(number: Any, log: Notes) -> bool:
    results = (result for operand, result in log.scaled if operand is number)
    return number._unsigned is not None or any(_is_used_unsigned(r, log) for r in results)  # noqa: SLF001
