"""Tells Python's own bools from conditions, in a merged method that uses `~`.

`~(a < b)` is "not". But `a in (1, 2)` and `not a` give a bool, and Python's `~True` is -2.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NoReturn

from grail.contract.datatypes.values import Condition, as_condition
from grail.contract.execution.merging.plan import (
    NO_ORIGINS,
    CannotMerge,
    Origins,
    get_merge_origins,
)

TRUE = as_condition(True)
FALSE = as_condition(False)
"""The results of `or` and `and` where their first operand, a condition, decides."""

Operator = Callable[[Any, Any], Condition]


def _make_operator_pair(apply: Operator) -> tuple[Operator, Operator]:
    def apply_and_mark(left: Any, right: Any) -> Condition:
        result = apply(left, right)
        are_bools = may_be_bool(left) and may_be_bool(right)
        return mark_as_bool(result, get_merge_origins(left, right)) if are_bools else result

    # Python asks the subclass first, but the order of two conditions is part of an app's id.
    return (
        apply_and_mark,
        lambda a, b: apply_and_mark(b, a) if isinstance(b, Condition) else apply_and_mark(a, b),
    )


class MergedBool(Condition):
    """A merged condition that is a Python bool on some side."""

    merged_at: Origins = NO_ORIGINS

    def __invert__(self) -> NoReturn:
        raise CannotMerge(self.merged_at, "`~` of a bool that depends on a condition")

    def as_stored(self) -> Condition:
        """Return the value of a field that is assigned this bool."""
        condition = Condition(self.yes)
        condition.__dict__ = self.__dict__  # a fork answers both
        return condition

    __and__, __rand__ = _make_operator_pair(Condition.__and__)
    __or__, __ror__ = _make_operator_pair(Condition.__or__)
    __xor__, __rxor__ = _make_operator_pair(lambda a, b: ~Condition.__eq__(a, b))


def decided(value: Any) -> Any:
    """Return a bool for `TRUE` and `FALSE`, and any other value as it is."""
    return bool(value) if value is TRUE or value is FALSE else value


def may_be_bool(value: object) -> bool:
    """Return whether a value is a Python bool on some side."""
    return isinstance(value, bool | MergedBool)


def mark_as_bool(condition: Condition, origins: Origins) -> Condition:
    """Turn a new condition into a `MergedBool`."""
    condition.__class__ = MergedBool
    vars(condition)["merged_at"] = origins
    return condition
