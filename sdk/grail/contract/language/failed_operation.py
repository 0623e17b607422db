"""The comparison or subtraction that rejected a call. Circuits and plain Python both report it."""

from __future__ import annotations

from typing import NamedTuple

from grail.errors import Unsatisfied

BELOW_ZERO = "the difference is below zero"
TOO_MANY_SHARES = "more shares than there are"

MINUS = "minus"
"""The relation of a subtraction whose result is negative."""

IN_MAIN_UTXO = " in the pool"
"""Follows a token's field in the compiler's name for the units that the app holds."""


class NamedOperand(NamedTuple):
    """A number, and its formula as the compiler writes it: `raised + amount`; or "" if unknown."""

    name: str
    value: int


class FailedOperation(NamedTuple):
    """Two numbers and their relation: words such as "at most", "" for equal, or `MINUS`."""

    left: NamedOperand
    relation: str
    right: NamedOperand

    def describe(self, left: str, right: str) -> str:
        """Word the failure, given the texts of the two numbers."""
        if self.relation == MINUS:
            return f"the app takes {right} from {left}"
        return format_comparison(self.left.name, left, self.relation, right)

    def divide(self, factor: int, name: str) -> FailedOperation:
        """Turn a comparison of `name * factor` into one of `name`. The limit loses its name."""
        limit = self.right.value
        rounds_up = self.relation in {"less than", "at least"}
        limit = -(-limit // factor) if rounds_up else limit // factor
        left = NamedOperand(name, self.left.value // factor)
        return FailedOperation(left, self.relation, NamedOperand("", limit))


def format_comparison(name: str, actual: str, relation: str, limit: str) -> str:
    """Word a failed comparison: "amount is 6, expected at most 5"; without a name, "got 6, .."."""
    subject = f"{name} is" if name else "got"
    expected = f"{relation} {limit}".lstrip()
    return f"{subject} {actual}, expected {expected}"


def attach_operation(error: Unsatisfied, operation: FailedOperation) -> None:
    """Pass the operation on to the wallet, which knows the tokens."""
    vars(error)["_operation"] = operation
    attach_difference(error, operation)


def attach_difference(error: Unsatisfied, operation: FailedOperation) -> None:
    """Store only by how much the operation has failed, for `get_difference`."""
    vars(error)["_difference"] = operation.left.value - operation.right.value


def get_difference(error: Exception) -> int | None:
    """Return the left number of a failed operation less the right one, if it is known."""
    difference: int | None = vars(error).get("_difference")
    return difference


def pop_operation(error: Unsatisfied) -> FailedOperation | None:
    """Remove and return what `attach_operation` has stored, so that only one app explains it."""
    operation: FailedOperation | None = vars(error).pop("_operation", None)
    return operation
