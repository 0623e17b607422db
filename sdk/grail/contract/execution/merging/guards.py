"""Guards. A guard is 1 if the call reaches the code that is being traced, and else 0.

A branch splits a guard into two sides. Where sides meet again, their guards add up. None stands for
the guard that is always 1.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from grail.contract.datatypes.values import Condition
from grail.contract.execution.merging.plan import Origins, Site
from grail.contract.language.running import BRANCH_MESSAGE
from grail.zk.circuit import Circuit, Field
from grail.zk.program import Op

_MAX_TERMS = 4
"""A longer sum of guards gets a wire, since every constraint under it would repeat the sum."""


@dataclass(eq=False)
class BranchSide:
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
    sides: tuple[BranchSide, ...]

    @property
    def sites(self) -> Origins:
        """The branches that must fork, so that no code runs under this guard."""
        return frozenset(side.site for side in self.sides)

    def implies(self, other: Guard) -> bool:
        """Return whether the structure of the code shows that `other` is 1 if this guard is."""
        pending = list(self.sides)
        seen = set(other.sides)
        while pending:
            if (side := pending.pop()) not in seen:
                if side.outer is None:
                    return False
                seen.add(side)
                pending += side.outer.sides
        return True


def split_guard(
    circuit: Circuit, outer: Guard | None, test: Condition, branch_index: int, site: Site
) -> list[Guard]:
    """Return the guards of both sides of the branch that has this index in its run."""
    outer_field = Field.constant(1) if outer is None else outer.field
    is_secret = outer_field.secret or test.element.secret
    with circuit.use_guard(None):
        true_field = circuit.allocate(
            circuit.compute(Op.MUL, outer_field, test.element), secret=is_secret
        )
        false_field = circuit.allocate(circuit.register(outer_field - true_field), secret=is_secret)
        with circuit.open_statement(BRANCH_MESSAGE, true=true_field, false=false_field):
            circuit.enforce(outer_field, test.element, true_field)
            circuit.enforce(outer_field - true_field, Field.constant(1), false_field)
    zero = Field.constant(0)
    circuit.define_wire(true_field, Op.SELECT, test.element, outer_field, zero)
    circuit.define_wire(false_field, Op.SELECT, test.element, zero, outer_field)
    sides = (
        BranchSide(2 * branch_index, true_field, outer, test, site),
        BranchSide(2 * branch_index + 1, false_field, outer, test, site),
    )
    return [Guard(side.field, (side,)) for side in sides]


def join_guards(circuit: Circuit, guards: Iterable[Guard | None]) -> Guard | None:
    """Return the sum of guards. Both sides of a branch add up to the guard before it."""
    sides: dict[int, BranchSide] = {}
    pending = list(guards)
    while pending:
        if (guard := pending.pop()) is None:
            return None
        for side in guard.sides:
            opposite_side = sides.pop(side.number ^ 1, None)
            if opposite_side is None:
                sides[side.number] = side
            else:
                pending.append(side.outer)
    sorted_sides = tuple(sides[number] for number in sorted(sides))
    total = sum((side.field for side in sorted_sides[1:]), sorted_sides[0].field)
    if len(sorted_sides) > _MAX_TERMS:
        total = circuit.materialise(total)
    return Guard(total, sorted_sides)


def propagate_fork_result(guard: Guard, *, is_taken: bool) -> None:
    """Record the conditions' results that a fork implies, so that none forks again."""
    side, *others = guard.sides
    if not is_taken and not others and side.outer is None:
        side.test.answer = not side.holds
    while is_taken and not others:
        side.test.answer = side.holds
        if side.outer is None:
            return
        side, *others = side.outer.sides
