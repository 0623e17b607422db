"""Measures what a deposit loses when traders move the pool to a price, by running those trades."""

from __future__ import annotations

from collections.abc import Sequence
from fractions import Fraction
from typing import NamedTuple

from grail.apps.pool.price_impact import measure_loss
from grail.apps.pool.quotes import MAX_AMOUNT
from grail.client.liquidity.provider import LiquidityTrial, Provider, Stake
from grail.client.liquidity.steps import Steps
from grail.client.liquidity.terms import Pair
from grail.errors import GrailError

ROUNDING_UNITS = 2
"""Adding and removing may each cost one unit of a token."""

MAX_OFFERS = 100
"""Maximum number of offers in one direction. A pool with shares needs about twenty."""

PRECISION = 512
"""Arbitrage ends with offers of this fraction of the liquidity that the depositor shares in."""

UNREACHED_GAP = 0.98
"""Fees end arbitrage near a price. A range that it has missed by more is behind an obstacle."""


class TrialDeposit(NamedTuple):
    """A trial deposit, and the pool `after` it. `size` units of the `stake` are new."""

    paid: Pair
    after: Provider
    stake: Stake
    size: int


def compute_worth(units: Sequence[int], rate: Fraction) -> Fraction:
    """Return the worth of two amounts, in units of the second token."""
    return units[0] * rate + units[1]


def compute_kept(price: float | None, paid: Sequence[int], returned: Sequence[int]) -> float:
    """Return the part of a payment's worth that comes back, from 0 to 1."""
    if min(paid) < 0 or not any(paid):
        return 1.0
    rate = Fraction(price) if price else Fraction(paid[1] or 1, paid[0] or 1)
    return min(max(float(compute_worth(returned, rate) / compute_worth(paid, rate)), 0.0), 1.0)


def compute_kept_of_each(paid: Sequence[int], returned: Sequence[int]) -> float:
    """As `compute_kept`, but count both tokens alike. A false price could hide the loss of one."""
    return compute_kept(None, paid, [*map(min, paid, (n + ROUNDING_UNITS for n in returned))])


def is_trade(paid: Sequence[int], returned: Sequence[int]) -> bool:
    """Whether a deposit has swapped a part of one token for the other."""
    return any(back > units + ROUNDING_UNITS for units, back in zip(paid, returned, strict=True))


def measure_loss_at(deposit: TrialDeposit, price: float) -> Steps[int | None]:
    """Return a deposit's loss in basis points, if the market has this price in units per unit.

    Traders take all profit that the pool offers at that price, and then the depositor leaves. The
    result is None if the pool does not let them finish.
    """
    rate = Fraction(price)
    pool = yield from _run_arbitrage(deposit, rate)
    if pool is None or _has_missed_range(pool, deposit.stake, price):
        return None
    try:
        removal = yield from pool.remove(deposit.stake, deposit.stake.size)
    except GrailError:
        return None
    returned = compute_worth(removal.gets, rate) * deposit.size / deposit.stake.size
    return measure_loss(returned, compute_worth(deposit.paid, rate))


def _run_arbitrage(deposit: TrialDeposit, rate: Fraction) -> Steps[Provider | None]:
    """Return the pool after all profitable trades, or None if they do not end."""
    start = deposit.after
    paid = compute_worth(deposit.paid, rate)
    holdings = compute_worth(start.market.reserves, rate) + paid
    smallest = (paid if start.has_ranges else holdings) / PRECISION
    for side, unit_worth in enumerate((rate, Fraction(1))):
        offers = min(int(holdings / unit_worth), MAX_AMOUNT), int(smallest / unit_worth)
        pool = yield from _sell_while_profitable(start, side, rate, *offers)
        if pool is not start:
            return pool
    return start


def _sell_while_profitable(
    pool: Provider, side: int, rate: Fraction, offer: int, min_offer: int
) -> Steps[Provider | None]:
    """Make trades in one direction. Halve the offer whenever its last tenth would lose."""
    for _ in range(MAX_OFFERS):
        if offer <= min_offer:
            return pool
        trade = yield from _try_sale(pool, side, offer)
        if trade is not None and (profit := compute_worth(trade.gets, rate)) > 0:
            smaller = yield from _try_sale(pool, side, -trade.gets[side] * 9 // 10)
            if smaller is None or compute_worth(smaller.gets, rate) < profit:
                pool = trade.after
                continue
        offer //= 2
    return None


def _try_sale(pool: Provider, side: int, units: int) -> Steps[LiquidityTrial | None]:
    if units < 1:
        return None
    try:
        return (yield from pool.sell(side, units))
    except GrailError:
        return None


def _has_missed_range(pool: Provider, stake: Stake, price: float) -> bool:
    """Whether the pool is still outside a range that `price` lies in or beyond."""
    if not stake.bounds or pool.price is None:
        return False
    low, high = pool.to_rates(stake.bounds)
    is_still_above = price < UNREACHED_GAP * high and pool.price >= high
    is_still_below = UNREACHED_GAP * price > low and pool.price <= low
    return is_still_above or is_still_below
