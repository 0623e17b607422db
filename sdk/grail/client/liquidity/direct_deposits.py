"""Measures a deposit that calls the pool's own action, as in `wallet.use(pair.add(...))`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.apps.pool.price_impact import MAX_PRICE_IMPACT
from grail.client.liquidity.guards import (
    DepositLoss,
    find_moved_price_loss,
    find_offered_price_loss,
)
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.quoting import quote_direct_deposit
from grail.client.liquidity.steps import run_now
from grail.errors import GrailError


def find_deposit_loss(
    provider: Provider, action: str, arguments: Sequence[int], *, is_lopsided: bool, has_max: bool
) -> DepositLoss | None:
    """Return what a deposit loses to a false price, if that is over a tenth.

    `arguments` are those without a default. Only the call's own offers can show a price that has
    been false for long. They are also mere caps, so they count only if the call `is_lopsided`.
    If it `has_max`, one offer was computed from the pool's price, and so cannot confirm that price.
    """
    if not is_lopsided and provider.find_reference_price() is None:
        return None
    try:
        quote, deposit = run_now(quote_direct_deposit(provider, action, arguments))
    except GrailError:  # a direct call may do what `add_liquidity` does not support
        return None
    has_offers = not provider.has_ranges and len(arguments) == 2 and not has_max
    typed = (arguments[0], arguments[1]) if has_offers else (None, None)
    loss = run_now(find_moved_price_loss(provider, quote, deposit, typed, MAX_PRICE_IMPACT))
    if loss is None and is_lopsided and typed[0] and typed[1]:
        loss = run_now(find_offered_price_loss(provider, quote, deposit, typed[1] / typed[0]))
    return None if loss is None else replace(loss, has_offers=has_offers)
