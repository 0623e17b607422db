"""The rules in a description, and the errors for the calls that break them."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from grail.contract.language.formula_text import simplify_formula
from grail.contract.values import DIVISION, division_fault
from grail.display import amount
from grail.display.amounts import Denomination
from grail.errors import RefusalKind, Unsatisfied
from grail.zk.location import centered, unsatisfied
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
            return unsatisfied(message or self.message, self.file, self.line, {})
        values = {
            simplify_formula(name) or role: evaluate_terms(terms, wires)
            for role, name, terms in self.sides
            if name or role
        }
        text = message or self.message
        if text == DIVISION and len(self.sides) == 2:
            text = division_fault(*(evaluate_terms(terms, wires) for _, _, terms in self.sides))
        if len(self.sides) == 2 and self.sides[0][0] == "got":
            (_, name, left), (expected, limit_name, right) = self.sides
            expected = OPPOSITE[expected] if holds else expected
            got = centered(evaluate_terms(left, wires))
            limit = centered(evaluate_terms(right, wires))
            scale = _find_common_factor(left, got, expected)
            unscaled_name = simplify_formula(name, scale)
            # divide by `scale` only if `name` can drop that factor too
            if unscaled_name or not name:
                rounds_up = expected in {"less than", "at least"}
                got = got // scale
                limit = -(-limit // scale) if rounds_up else limit // scale
            name = unscaled_name or simplify_formula(name)
            token = unit(name) or unit(limit_name)

            def format_number(number: int) -> str:
                return amount(number, token) if token else f"{number:,}"

            expected = "" if expected == "just" else f"{expected} "
            subject = f"{name} is" if name else "got"
            text += f": {subject} {format_number(got)}, expected {expected}{format_number(limit)}"
            return unsatisfied(
                text, self.file, self.line, {}, kind=classify_rule_message(message or self.message)
            )
        readable = {name: n for name, n in values.items() if abs(centered(n)) < HASHES}
        return unsatisfied(text, self.file, self.line, readable)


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
