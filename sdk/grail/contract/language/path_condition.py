"""Finds the conditions whose result follows from the branches and rules before them.

An example is the last `case` of a `match` over all members of an enum. The compiler must not trace
its other side: no call takes it, and the code there need not work.

The analysis follows selections and tests for equality. Any other wire is an unknown value, so it
knows nothing about `<`. Each result is also enforced by a constraint. A mistake here could thus
reject a valid call, but never accept an invalid one.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import reduce
from itertools import product

from grail.contract.language.decision_diagrams import FALSE, TRUE, DecisionDiagram, Formula
from grail.zk.circuit import Circuit, Definition, Field, enforce_zero
from grail.zk.program import Op
from grail.zk.r1cs import MODULUS, ONE, Terms, invert_field_element

IMPOSSIBLE_CASE = "the conditions before this line rule this case out"

_MAX_CASES = 256
"""A value with more cases counts as unknown. Changing this may change the ids of apps."""

Sum = tuple[tuple[int, int], ...]
"""A linear combination of unknown wires: each wire with its coefficient, sorted."""

Cases = dict[Sum, Formula]
"""The values that something can have, each with its condition. Exactly one condition holds."""

_ZERO_SUM: Sum = ()
_ONE_SUM: Sum = ((ONE, 1),)


@dataclass
class _Unknown:
    """The conditions that an unknown value equals each constant, and that it equals none."""

    equals: dict[int, Formula] = field(default_factory=dict)
    is_other: Formula = TRUE


class PathCondition:
    """What is known in one run of a method. All operations apply under the current guard."""

    def __init__(self, circuit: Circuit) -> None:
        self._circuit = circuit
        self._definitions = circuit.record_definitions()
        # A callee must branch as its own circuit does, whatever its caller knows of the arguments.
        self._first_wire = circuit.n_wires
        self._diagram = DecisionDiagram()
        self._assumed = TRUE
        self._cases_by_wire: dict[int, Cases] = {}
        self._unknowns: dict[Sum, _Unknown] = {}

    def assume(self, condition: Field) -> None:
        """Record a boolean that a constraint has required to be 1."""
        self._assume_formula(self._test_true(condition.terms))

    def assume_one_of(self, value: Field, constants: Iterable[int]) -> None:
        """Record that a value is one of these constants."""
        cases = self._expand_terms(value.terms)
        tests = (self._test_equal(cases, constant) for constant in constants)
        self._assume_formula(reduce(self._diagram.or_, tests))

    def resolve(self, condition: Field) -> bool | None:
        """Return and enforce a boolean's value if all calls that get here agree. Else None."""
        is_reached = self._diagram.and_(self._assumed, self._test_guard())
        is_reached_and_true = self._diagram.and_(is_reached, self._test_true(condition.terms))
        if is_reached_and_true not in {is_reached, FALSE}:
            return None
        result = is_reached_and_true == is_reached
        enforce_zero(condition - int(result), IMPOSSIBLE_CASE)
        return result

    # ---- formulas

    def _assume_formula(self, formula: Formula) -> None:
        implication = self._diagram.select(self._test_guard(), formula, TRUE)
        self._assumed = self._diagram.and_(self._assumed, implication)

    def _test_guard(self) -> Formula:
        guard = self._circuit.guard
        return TRUE if guard is None else self._test_true(guard.terms)

    def _test_true(self, boolean: Terms) -> Formula:
        result = FALSE
        for value, condition in self._expand_terms(boolean).items():
            # Both `x` and `1 - x` become a test of `x == 0`, so one is the other's negation.
            if ONE in dict(value):
                is_true = self._test_sum_equal(value, 1)
            else:
                is_true = self._diagram.not_(self._test_sum_equal(value, 0))
            result = self._diagram.select(condition, is_true, result)
        return result

    def _test_equal(self, cases: Cases, constant: int) -> Formula:
        result = FALSE
        for value, condition in cases.items():
            result = self._diagram.select(condition, self._test_sum_equal(value, constant), result)
        return result

    def _test_sum_equal(self, value: Sum, constant: int) -> Formula:
        terms = dict(value)
        target = (constant - terms.pop(ONE, 0)) % MODULUS
        if not terms:
            return FALSE if target else TRUE
        # With 1 as the first coefficient, `a == b` and `b == a` are the same test.
        factor = invert_field_element(terms[min(terms)])
        target = target * factor % MODULUS
        normalized = _add_multiple(_ZERO_SUM, tuple(terms.items()), factor)
        unknown = self._unknowns.setdefault(normalized, _Unknown())
        if target not in unknown.equals:
            variable = self._diagram.add_variable()
            unknown.equals[target] = self._diagram.select(variable, unknown.is_other, FALSE)
            unknown.is_other = self._diagram.select(variable, FALSE, unknown.is_other)
        return unknown.equals[target]

    # ---- values

    def _expand_terms(self, terms: Terms) -> Cases:
        self._expand_wires(terms)
        total: Cases = {_ZERO_SUM: TRUE}
        for wire, coefficient in terms.items():
            pairs = product(total.items(), self._cases_by_wire[wire].items())
            total = {}
            for (left, left_condition), (right, right_condition) in pairs:
                value = _add_multiple(left, right, coefficient)
                self._add_case(total, value, left_condition, right_condition)
                if len(total) > _MAX_CASES:
                    return {tuple(sorted(terms.items())): TRUE}
        return total

    def _expand_wires(self, wires: Iterable[int]) -> None:
        """Compute the cases of these wires. Their dependencies may be too deep for a recursion."""
        missing: dict[int, Definition | None] = {}
        pending = list(wires)
        while pending:
            wire = pending.pop()
            if wire in self._cases_by_wire or wire in missing:
                continue
            definition = self._definitions.get(wire) if wire >= self._first_wire else None
            missing[wire] = definition
            if definition is not None:
                for operand in definition.operands:
                    pending += operand
        for wire, definition in sorted(missing.items()):  # a wire depends only on earlier ones
            cases = None if definition is None else self._expand_definition(definition)
            if cases is None or len(cases) > _MAX_CASES:
                cases = {((wire, 1),): TRUE}
            self._cases_by_wire[wire] = cases

    def _expand_definition(self, definition: Definition) -> Cases | None:
        match definition:
            case Op.SELECT, [selector, if_true, if_false]:
                test = self._test_true(selector)
                sides = map(self._expand_terms, (if_true, if_false))
                return self._select_cases(test, *sides)
            case Op.EQ, [value]:
                is_zero = self._test_equal(self._expand_terms(value), 0)
                return self._select_cases(is_zero, {_ONE_SUM: TRUE}, {_ZERO_SUM: TRUE})
            case Op.MUL, [left, right]:
                return self._multiply_cases(self._expand_terms(left), self._expand_terms(right))
            case Op.ADD, [total]:
                return self._expand_terms(total)
        return None

    def _select_cases(self, test: Formula, if_true: Cases, if_false: Cases) -> Cases:
        result: Cases = {}
        for is_selected, cases in ((test, if_true), (self._diagram.not_(test), if_false)):
            for value, condition in cases.items():
                self._add_case(result, value, is_selected, condition)
        return result

    def _multiply_cases(self, left: Cases, right: Cases) -> Cases | None:
        """Return the cases of a product with a boolean factor, or None for another product."""
        for factor, other in ((left, right), (right, left)):
            if factor.keys() <= {_ZERO_SUM, _ONE_SUM}:
                return self._select_cases(factor.get(_ONE_SUM, FALSE), other, {_ZERO_SUM: TRUE})
        return None

    def _add_case(self, cases: Cases, value: Sum, *conditions: Formula) -> None:
        condition = reduce(self._diagram.and_, conditions)
        if condition != FALSE:
            cases[value] = self._diagram.or_(cases.get(value, FALSE), condition)


def _add_multiple(left: Sum, right: Sum, factor: int) -> Sum:
    """Return `left + factor * right`."""
    terms = dict(left)
    for wire, coefficient in right:
        terms[wire] = (terms.get(wire, 0) + factor * coefficient) % MODULUS
    return tuple(sorted((wire, coefficient) for wire, coefficient in terms.items() if coefficient))
