"""Finds what a callee's action leaves as it was, whatever its arguments are.

A caller's circuit needs no further constraint to read that, so such a caller has the same id as in
release 0.5.
"""
# ruff: noqa: SLF001 -- the public names of these classes belong to the app's author

from __future__ import annotations

from collections.abc import Sequence

from grail.contract.bytes32.long_texts import class_for
from grail.contract.bytes32.traced import Split
from grail.contract.forms.containers import raw
from grail.contract.held import SATS, Held, fields_of, maps_of, several_of, units_of
from grail.contract.list_fields import Cells
from grail.contract.values import Condition, Id, Number, Signed
from grail.zk.circuit import Field


def elements(value: object) -> list[object]:
    """Return the field elements of a value, without using it. `None` stays as it is."""
    if isinstance(value, tuple | list | Cells):
        return [each for item in value for each in elements(item)]
    value = class_for(value).assigned(value) if isinstance(value, str) else value
    if isinstance(value, Split):
        return [*value.pieces]
    if isinstance(value, Signed):
        return [value.sint.unchecked]
    if isinstance(value, int):
        return [Field.constant(int(value))]
    return [value.element if isinstance(value, Number | Condition | Id) else value]


def _terms(value: object) -> list[object]:
    return [each.terms if isinstance(each, Field) else each for each in elements(value)]


class Changes:
    """Notes the pool and the coins with which an action begins, and compares them afterwards."""

    def __init__(self, pool: Held, coins: Sequence[Held]) -> None:
        self.pool, self.coins = pool, coins
        self._units = {ref: _terms(units) for ref, units in units_of(pool).items()}
        first = {
            (id(coin), name): raw(coin, name)
            for coin in (pool, *coins)
            for name in (*fields_of(type(coin)), *several_of(type(coin)))
        }
        self._first, self._terms = first, {key: _terms(each) for key, each in first.items()}

    def first_list(self, coin: Held, name: str) -> Cells:
        """Return the list to which a field referred at first, with the items that it has now."""
        found: Cells = self._first[id(coin), name]
        return found

    def of_field(self, coin: Held, name: str) -> bool:
        """Whether the action may have changed a field, a list or a map."""
        if name in maps_of(type(coin)):
            return vars(coin)[name]._written_at is not None
        key = id(coin), name
        return not self._terms[key] == _terms(self._first[key]) == _terms(raw(coin, name))

    def of_holdings(self, *, sats: bool) -> bool:
        """Whether the action may have changed the pool's sats, or else one of its tokens."""
        now = units_of(self.pool).items()
        return any(_terms(n) != self._units[ref] for ref, n in now if (ref is SATS) == sats)

    def of_pool(self) -> bool:
        """Whether the action may have changed anything in the pool."""
        app = type(self.pool)
        names = (*fields_of(app), *several_of(app), *maps_of(app))
        holdings = self.of_holdings(sats=True) or self.of_holdings(sats=False)
        return holdings or any(self.of_field(self.pool, name) for name in names)
