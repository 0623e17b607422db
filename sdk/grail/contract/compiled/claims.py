"""The rules in a description, and the errors for the calls that break them."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from grail.contract.language.division import DIVISION, division_fault
from grail.contract.language.failed_operation import (
    BELOW_ZERO,
    MINUS,
    FailedOperation,
    NamedOperand,
    attach_operation,
)
from grail.contract.language.formula_text import simplify_formula
from grail.display.amounts import Denomination, format_amount_or_no_limit
from grail.errors import RefusalKind, Unsatisfied
from grail.zk.location import center_field_element, make_unsatisfied_error
from grail.zk.r1cs import MODULUS
from grail.zk.refusal_kinds import classify_rule_message

Terms = tuple[tuple[int, int], ...]
"""A value that a method computes, as pairs (wire, factor). It is the sum of all wire * factor."""

_OPPOSITE_PAIRS = (("less than", "at least"), ("more than", "at most"), ("just", "other than"))
OPPOSITE = {word: opposite for pair in _OPPOSITE_PAIRS for word, opposite in (pair, pair[::-1])}
"""Maps the words for a comparison to the words for the opposite comparison."""

HASHES = 1 << 200
"""Values of at least this size are hashes, such as owners and keys. Errors do not show them."""

Unit = Callable[[str], Denomination | None]
"""Returns the token that a named number counts, if that is known."""


@dataclass(frozen=True, slots=True)
class Claim:
    """A rule that one line of the app's code enforces.

    - `first`: index of the rule's first constraint.
    - `sides`: the values that the rule's error shows, each with its role (such as "got" or "at
      least") and its name.
    """

    first: int
    file: str
    line: int
    message: str
    sides: tuple[tuple[str, str, Terms], ...]

    @property
    def kind(self) -> RefusalKind:
        """The kind of rejection for a call that breaks this rule."""
        return classify_rule_message(self.message)

    def refusal(
        self,
        wires: Sequence[int],
        message: str = "",
        unit: Unit = lambda _: None,
        *,
        holds: bool = False,
        secrets: Collection[str] = (),
    ) -> Unsatisfied:
        """Return the error for a witness that breaks this rule, with both sides' values and units.

        Set `holds` if the app refuses because a comparison is true, as in an `if`. For `a < b`, the
        error then says that "at least" b was expected. `secrets` names the parameters that are
        secrets or notes.
        """
        if secrets and any(_may_be_secret(name, terms, secrets) for _, name, terms in self.sides):
            return make_unsatisfied_error(message or self.message, self.file, self.line, {})
        values = {
            simplify_formula(name) or role: evaluate_terms(terms, wires)
            for role, name, terms in self.sides
            if name or role
        }
        text = message or self.message
        if text == DIVISION and len(self.sides) == 2:
            text = division_fault(*(evaluate_terms(terms, wires) for _, _, terms in self.sides))
        if len(self.sides) == 2 and self.sides[0][0] == "got":
            operation = self._evaluate_comparison(wires, holds=holds)
            token = unit(operation.left.name) or unit(self.sides[1][1])
            numbers = operation.left.value, operation.right.value
            texts = (format_amount_or_no_limit(n, token) if token else f"{n:,}" for n in numbers)
            text += f": {operation.describe(*texts)}"
            error = make_unsatisfied_error(
                text, self.file, self.line, {}, kind=classify_rule_message(message or self.message)
            )
            attach_operation(error, operation)
            return error
        readable = {name: n for name, n in values.items() if abs(center_field_element(n)) < HASHES}
        error = make_unsatisfied_error(text, self.file, self.line, readable)
        if text == BELOW_ZERO and len(self.sides) == 2:
            left, right = self._evaluate_sides(wires)
            attach_operation(error, FailedOperation(left, MINUS, right))
        return error

    def _evaluate_sides(self, wires: Sequence[int]) -> list[NamedOperand]:
        return [
            NamedOperand(simplify_formula(name), center_field_element(evaluate_terms(terms, wires)))
            for _, name, terms in self.sides
        ]

    def _evaluate_comparison(self, wires: Sequence[int], *, holds: bool) -> FailedOperation:
        (_, name, terms), (relation, _, _) = self.sides
        relation = OPPOSITE[relation] if holds else relation
        left, right = self._evaluate_sides(wires)
        operation = FailedOperation(left, "" if relation == "just" else relation, right)
        scale = _find_common_factor(terms, left.value, relation)
        unscaled_name = simplify_formula(name, scale)
        # divide by `scale` only if `name` can drop that factor too
        if scale > 1 and (unscaled_name or not name):
            return operation.divide(scale, unscaled_name)
        return operation


def _may_be_secret(name: str, terms: Terms, secrets: Collection[str]) -> bool:
    """Return whether a value may be computed from a secret. Its name is its formula, if short."""
    if all(wire == 0 for wire, _ in terms):  # a constant
        return False
    return not name or "[" in name or any(f"{secret}." in name for secret in secrets)


def evaluate_terms(terms: Terms, wires: Sequence[int]) -> int:
    """Evaluate a linear combination of wires."""
    return sum(wires[wire] * factor for wire, factor in terms) % MODULUS


def _find_common_factor(terms: Terms, got: int, expected: str) -> int:
    """Return the factor that an error can divide out: 100 for `amount * 100 <= limit`."""
    factors = [factor if factor <= MODULUS // 2 else MODULUS - factor for _, factor in terms]
    scale = math.gcd(*factors) or 1
    return 1 if got % scale or expected in {"just", "other than"} else scale
