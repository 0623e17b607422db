"""The six comparisons of two integers, by the words that a refusal shows for each."""

from collections.abc import Callable, Mapping
from typing import Any

from grail.contract.language.formulas import named
from grail.zk.gadgets.bits import Bool, equal
from grail.zk.gadgets.integers import UInt, less
from grail.zk.gadgets.signed import SInt


def _less(a: Any, b: Any) -> Bool:
    return a.less(b) if isinstance(a, SInt) else less(a, b)


_HOLDS: Mapping[str, tuple[str, Callable[[UInt | SInt, UInt | SInt], Bool]]] = {
    "less than": ("({} < {})", _less),
    "at least": ("({} >= {})", lambda a, b: ~_less(a, b)),
    "more than": ("({} > {})", lambda a, b: _less(b, a)),
    "at most": ("({} <= {})", lambda a, b: ~_less(b, a)),
    "": ("({} == {})", lambda a, b: equal(a.field, b.field)),
    "other than": ("({} != {})", lambda a, b: ~equal(a.field, b.field)),
}


def holds(a: UInt | SInt, relation: str, b: UInt | SInt) -> Bool:
    """Return whether two integers of one type are in a relation, such as "at least"."""
    written, compare = _HOLDS[relation]
    return named(compare(a, b), written, a, b)
