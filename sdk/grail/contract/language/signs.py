"""Refuses a difference that may be negative on one execution path, but not on another.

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
from typing import Any, TypeVar

from grail.contract.language.doubts import Doubt
from grail.errors import GrailError
from grail.zk import location
from grail.zk.circuit import Circuit, Field
from grail.zk.program import evaluate
from grail.zk.r1cs import MODULUS

Result = TypeVar("Result")

Site = tuple[tuple[tuple[str, int], ...], int]
"""The lines of the app's stack, the innermost first, and an operator's position in its code."""


_TRIES, _MOST_WORK = 1_000, 2_000_000
"""The search tries fewer inputs for a large circuit: it runs at most so many constraints."""

_NUMBERS = (0, 1, 2, 7, 100, 10**4, 10**9, 10**18)
_INPUTS = (*_NUMBERS, *((1 << 63) + sign * n for n in _NUMBERS for sign in (1, -1)))
"""What the search gives a circuit: unsigned numbers, and signed ones as they are stored."""

_HINT = (
    "`max`, `min` and `if` give one of their values as it is: write "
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


def divided(quotient: Field, dividend: Field, divisor: Field) -> None:
    """Note an unsigned quotient."""
    if notes := noting.get():
        notes.quotients.append((quotient, dividend, divisor))


def check(runs: Iterable[tuple[Notes, Circuit, int]]) -> Iterator[Doubt]:
    """Raise `InvalidInput` with the line, or yield what the search cannot decide.

    `runs` has the paths of one action that refuse nobody, each with its number of inputs.
    """
    unsigned: dict[tuple[Site, int], list[tuple[Circuit, int, Field, Field]]] = defaultdict(list)
    signed: dict[tuple[Site, int], list[list[bool | None]]] = defaultdict(list)
    for notes, circuit, inputs in runs:
        count: Counter[Site] = Counter()
        for site, left, right, result in notes.differences:
            count[site] += 1
            if result is None:
                if _wires(left, right) and right.terms and not _is_share(right, left, notes):
                    unsigned[site, count[site]].append((circuit, inputs, left, right))
            elif result.sint.low < 0 and not _is_used_unsigned(result, notes):
                signed[site, count[site]].append(_answers(_wires(left, right), notes))
    for (site, nth), paths in signed.items():
        is_guarded = any(
            len({*answers}) == 1 for answers in zip(*filter(None, paths), strict=False)
        )
        if (site, nth) in unsigned and not is_guarded:
            doubt = Doubt(
                site[0][0],
                "this difference is signed on one execution path and unsigned on another, where "
                "a negative result would refuse the call",
                _HINT,
            )
            if any(_can_be_negative(*each) for each in unsigned[site, nth]):
                raise doubt.refusal()
            yield doubt


def _is_share(part: Field, whole: Field, notes: Notes) -> bool:
    """Return whether `part` is `whole // n`, or `whole * m // n` for constants with m <= n."""
    for quotient, dividend, divisor in notes.quotients:
        if quotient.terms == part.terms and whole.terms:
            wire, weight = next(iter(whole.terms.items()))
            times = dividend.terms.get(wire, 0) * pow(weight, -1, MODULUS) % MODULUS
            if (whole * times).terms == dividend.terms:
                return times <= (divisor.value if divisor.is_constant else 1)
    return False


def _can_be_negative(circuit: Circuit, inputs: int, left: Field, right: Field) -> bool:
    """Search for inputs that pass all rules before `left - right`, and then make it negative."""
    stated = circuit.stated()
    sides = [("left", left.terms), ("right", right.terms)]
    own = (at for at, said in stated if [(n, f.terms) for n, f in said.operands] == sides)
    if (goal := next(own, None)) is None:
        return False
    chance, program, rules = Random(0), circuit.program(), circuit.r1cs()  # noqa: S311 -- no secret
    best, furthest = [1] * inputs, -1
    for _ in range(min(_TRIES, _MOST_WORK // len(circuit.constraints))):
        tried = [*best]
        for at in chance.choices(range(inputs), k=2):
            tried[at] = chance.choice(_INPUTS)
        try:
            witness = evaluate(program, tried)
        except GrailError:
            continue
        failed = rules.first_failure(witness)
        passed = goal if failed is None else min(failed, goal)
        if passed == goal and _value(left, witness) < _value(right, witness):
            return True
        if passed >= furthest:
            best, furthest = tried, passed
    return False


def _value(number: Field, witness: list[int]) -> int:
    return sum(weight * witness[wire] for wire, weight in number.terms.items()) % MODULUS


def _wires(left: Field, right: Field) -> set[int]:
    """Return the wires on which a difference depends. Wire 0 is the constant."""
    return {w for w in (*left.terms, *right.terms) if w and left.terms.get(w) != right.terms.get(w)}


def _answers(wires: set[int], notes: Notes) -> list[bool | None]:
    """Return how a path answers each comparison of these wires; None if it is no branch."""
    return [each.answer for each in notes.conditions if _wires(*each.compared.values()) == wires]


def _is_used_unsigned(number: Any, notes: Notes) -> bool:
    results = (result for operand, result in notes.scaled if operand is number)
    return number._unsigned is not None or any(_is_used_unsigned(r, notes) for r in results)  # noqa: SLF001
