"""Guards. A guard is 1 if the call reaches the code that is being traced, and else 0.

A branch splits a guard into two sides. Where sides meet again, their guards add up. None stands for
the guard that is always 1.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from grail.contract.language.running import BRANCH
from grail.contract.merging.plan import Origins, Site
from grail.contract.values import Condition
from grail.zk.circuit import Circuit, Field
from grail.zk.program import Op

_MAX_TERMS = 4
"""A longer sum of guards gets a wire, since every constraint under it would repeat the sum."""


@dataclass(eq=False)
class Side:
    """One side of a branch. `field` is 1 if `outer` is 1, and `test` has the result `holds`.

    The sides of a run's branch n have the numbers 2n (True) and 2n + 1 (False).
    """

    number: int
    field: Field
    outer: Guard | None
    test: Condition
    site: Site

    @property
    def holds(self) -> bool:
        """The result of the test on this side."""
        return self.number % 2 == 0


@dataclass(eq=False)
class Guard:
    """The sum of some sides, of which a call takes at most one."""

    field: Field
    sides: tuple[Side, ...]

    @property
    def sites(self) -> Origins:
        """The branches that must fork, so that no code runs under this guard."""
        return frozenset(side.site for side in self.sides)

    def implies(self, other: Guard) -> bool:
        """Return whether the structure of the code shows that `other` is 1 if this guard is."""
        waiting, seen = [*self.sides], {*other.sides}
        while waiting:
            if (side := waiting.pop()) not in seen:
                if side.outer is None:
                    return False
                seen.add(side)
                waiting += side.outer.sides
        return True


def split(
    circuit: Circuit, outer: Guard | None, test: Condition, count: int, site: Site
) -> list[Guard]:
    """Return the guards of both sides of a run's next branch, which `count` branches precede."""
    whole = Field.constant(1) if outer is None else outer.field
    secret = whole.secret or test.element.secret
    with circuit.guarded(None):
        yes = circuit.allocate(circuit.compute(Op.MUL, whole, test.element), secret=secret)
        no = circuit.allocate(circuit.register(whole - yes), secret=secret)
        with circuit.statement(BRANCH, true=yes, false=no):
            circuit.enforce(whole, test.element, yes)
            circuit.enforce(whole - yes, Field.constant(1), no)
    sides = Side(2 * count, yes, outer, test, site), Side(2 * count + 1, no, outer, test, site)
    return [Guard(side.field, (side,)) for side in sides]


def joined(circuit: Circuit, guards: Iterable[Guard | None]) -> Guard | None:
    """Return the sum of guards. Both sides of a branch add up to the guard before it."""
    sides: dict[int, Side] = {}
    waiting = [*guards]
    while waiting:
        if (guard := waiting.pop()) is None:
            return None
        for side in guard.sides:
            if sides.pop(side.number ^ 1, None) is None:
                sides[side.number] = side
            else:
                waiting.append(side.outer)
    ordered = tuple(sides[number] for number in sorted(sides))
    total = sum((side.field for side in ordered[1:]), ordered[0].field)
    return Guard(circuit.materialise(total) if len(ordered) > _MAX_TERMS else total, ordered)


def learn(guard: Guard, *, is_taken: bool) -> None:
    """Give conditions the results that follow from a fork, so that none is asked again."""
    side, *others = guard.sides
    if not is_taken and not others and side.outer is None:
        side.test.answer = not side.holds
    while is_taken and not others:
        side.test.answer = side.holds
        if side.outer is None:
            return
        side, *others = side.outer.sides
