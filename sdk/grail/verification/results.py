"""When an invariant's result counts as true. This restates the audit's `vacuity.results`."""

from __future__ import annotations

from typing import Any

from grail.contract.audit.vacuity.names import ActionName
from grail.verification import loops
from grail.verification.containers import SymbolicDict, SymbolicSet
from grail.verification.numbers import Cond
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term
from grail.verification.values import Modelled, truth


def translate_result(result: object) -> Term:
    """Return when a result is true, and hides no false condition. Raises `Unreadable`."""
    if _is_message(result) and not isinstance(result, ActionName):
        return t.FALSE
    return t.and_(truth(result), _join_conditions(result))


def _is_message(value: object) -> bool:
    return type(value) in {str, ActionName, Modelled}  # a bare `Modelled` is an f-string


def _has_message(value: object) -> bool:
    return type(value) is tuple and any(map(_is_message, value))


def _join_conditions(value: Any) -> Term:
    """Return when all conditions in a collection hold."""
    if isinstance(value, SymbolicDict):
        value = value.values
    elif isinstance(value, SymbolicSet):
        value = value.keys
    if type(value) not in {tuple, list, loops.Bag}:
        return t.TRUE
    has_message = _has_message(value)

    def translate_item(item: object) -> Term:
        if _is_message(item):
            if isinstance(value, loops.Bag):  # it may be a tuple or a list
                value.raise_unsupported("a string among the items")
            return t.TRUE
        conditions = []
        if has_message or type(item) in {bool, Cond}:
            conditions.append(truth(item))
        if type(item) in {list, loops.Bag} or _has_message(item):
            conditions.append(_join_conditions(item))
        return t.and_(*conditions)

    return loops.all_of(translate_item, loops.stream(value))
