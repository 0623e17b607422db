"""Finds the state that a callee's action leaves unchanged, whatever its arguments are.

A caller's circuit needs no further constraint to read that. Ids depend on its absence.
"""
# ruff: noqa: SLF001 -- the public names of these classes belong to the app's author

from __future__ import annotations

from collections.abc import Sequence

from grail.contract.app_class.utxo_classes import (
    SATS,
    Held,
    get_coin_units,
    get_fields,
    get_list_fields,
    get_maps,
)
from grail.contract.datatypes.bytes32.long_texts import choose_text_class
from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.composites.containers import get_raw_attribute
from grail.contract.datatypes.list_fields import Cells
from grail.contract.datatypes.values import Condition, Id, Number, Signed
from grail.zk.circuit import Field


def flatten_to_elements(value: object) -> list[object]:
    """Return a value's field elements, without rounding a quotient. `None` stays as it is."""
    if isinstance(value, tuple | list | Cells):
        return [element for item in value for element in flatten_to_elements(item)]
    value = choose_text_class(value).assigned(value) if isinstance(value, str) else value
    if isinstance(value, Split):
        return list(value.pieces)
    if isinstance(value, Signed):
        return [value.sint.unchecked]
    if isinstance(value, int):
        return [Field.constant(int(value))]
    return [value.element if isinstance(value, Number | Condition | Id) else value]


def _list_terms(value: object) -> list[object]:
    return [
        element.terms if isinstance(element, Field) else element
        for element in flatten_to_elements(value)
    ]


class Changes:
    """Records the main UTXO and the coins before an action, and compares them afterwards."""

    def __init__(self, main_utxo: Held, coins: Sequence[Held]) -> None:
        self.main_utxo = main_utxo
        self.coins = coins
        self._units = {ref: _list_terms(units) for ref, units in get_coin_units(main_utxo).items()}
        initial_values = {
            (id(coin), name): get_raw_attribute(coin, name)
            for coin in (main_utxo, *coins)
            for name in (*get_fields(type(coin)), *get_list_fields(type(coin)))
        }
        self._first = initial_values
        self._terms = {key: _list_terms(value) for key, value in initial_values.items()}

    def get_initial_list(self, coin: Held, name: str) -> Cells:
        """Return the list to which a field referred at first, with the items that it has now."""
        cells: Cells = self._first[id(coin), name]
        return cells

    def may_change_field(self, coin: Held, name: str) -> bool:
        """Whether the action may have changed a field, a list or a map."""
        if name in get_maps(type(coin)):
            return vars(coin)[name]._written_at is not None
        key = id(coin), name
        # A list may have been changed in place, or replaced by another.
        values = self._first[key], get_raw_attribute(coin, name)
        return any(_list_terms(value) != self._terms[key] for value in values)

    def may_change_holdings(self, *, sats: bool) -> bool:
        """Whether the action may have changed the main UTXO's sats, or else its tokens."""
        holdings = get_coin_units(self.main_utxo).items()
        return any(
            _list_terms(n) != self._units[ref] for ref, n in holdings if (ref is SATS) == sats
        )

    def may_change_main_utxo(self) -> bool:
        """Whether the action may have changed anything in the main UTXO."""
        app = type(self.main_utxo)
        names = (*get_fields(app), *get_list_fields(app), *get_maps(app))
        if self.may_change_holdings(sats=True) or self.may_change_holdings(sats=False):
            return True
        return any(self.may_change_field(self.main_utxo, name) for name in names)
