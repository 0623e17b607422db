"""The six comparisons of two integers, keyed by the words that a rejection shows."""

from collections.abc import Callable, Mapping
from typing import Any

from grail.contract.language.formulas import name_condition
from grail.zk.gadgets.bits import Bool, equal
from grail.zk.gadgets.integers import UInt, less
from grail.zk.gadgets.signed import SInt


def _is_less(a: Any, b: Any) -> Bool:
    return a.is_less_than(b) if isinstance(a, SInt) else less(a, b)


_RELATIONS: Mapping[str, tuple[str, Callable[[UInt | SInt, UInt | SInt], Bool]]] = {
    "less than": ("({} < {})", _is_less),
    "at least": ("({} >= {})", lambda a, b: ~_is_less(a, b)),
    "more than": ("({} > {})", lambda a, b: _is_less(b, a)),
    "at most": ("({} <= {})", lambda a, b: ~_is_less(b, a)),
    "": ("({} == {})", lambda a, b: equal(a.field, b.field)),
    "other than": ("({} != {})", lambda a, b: ~equal(a.field, b.field)),
}


def evaluate_relation(a: UInt | SInt, relation: str, b: UInt | SInt) -> Bool:
    """Return whether two integers of one type are in a relation, such as "at least"."""
    template, compare = _RELATIONS[relation]
    return name_condition(compare(a, b), template, a, b)
