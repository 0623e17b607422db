"""Reads the price that a pool's class declares in its `LiquidityActions`."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

from grail.client.exchanges.declarations import ExchangeState
from grail.client.metrics.moments import NOW, Moment
from grail.contract.language.liquidity_actions import find_declared_liquidity


def view_pool(view_app: Callable[[Moment], Any], state: ExchangeState) -> Any:
    """Return a pool in one state, as a metric gets it."""
    return view_app(Moment(state.height, NOW, state.main_utxo, (), {}, state.maps, state.context))


def find_price_function(app_class: type) -> Callable[[Any], float] | None:
    """Return the function with which a class declares its price, if it has one."""
    declared = find_declared_liquidity(app_class)
    return None if declared is None else declared.price


def read_declared_price(
    app_class: type, view_app: Callable[[Moment], Any], state: ExchangeState
) -> float | None:
    """Return the price in units per unit, or None unless the class declares a valid one.

    A faulty function must not prevent swaps. Liquidity calls report its error.
    """
    if (compute_price := find_price_function(app_class)) is None:
        return None
    try:
        price = float(compute_price(view_pool(view_app, state)))
    except Exception:  # noqa: BLE001 -- the author's code may raise anything
        return None
    return price if 0 < price < math.inf else None
