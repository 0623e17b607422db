"""The fee of each trade: as the class states it, or as measured where it is a fixed share."""

from __future__ import annotations

import math
from itertools import product
from typing import Any

from grail.client.exchanges.declarations import FeeUnits, StatedFee, fee_share_to_units
from grail.client.exchanges.market import Fill, Quotes
from grail.market.venue import Trade, Venue

MIN_EXACT_RESERVE = 10**7
"""A curve that is no constant product shows its exact fee only with reserves of so many units."""

NO_FIXED_FEE = "no fixed fee was found that fits its trades and reserves"

DECLARE_FEE_HINT = (
    'declare the fee in Trades(...): fee=0.003, fee=("FIELD", 10_000) or fee="METHOD"'
)


# ---------------------------------------------------------------------- stated fees


def compute_stated_fee(fee: StatedFee, venue: Venue, side: int, fill: Fill) -> FeeUnits:
    """The fee of a trade in the venue's current state. Raises `InvalidInput` if it is no fee."""
    return fee.compute_fee(venue.read_state(), venue.tokens, side, fill.paid, fill.taken)


def describe_round_trip_mismatch(fee: StatedFee, venue: Venue, side: int, units: int) -> str:
    """Say if a trade and its reversal lose much more or less than their stated fees; else ""."""
    market_before = venue.market
    venue = venue.copy()
    if (forward := venue.market.try_sell(side, units)) is None:
        return ""
    net_share = _compute_share_after_fee(compute_stated_fee(fee, venue, side, forward), forward)
    venue.execute_trade(side, forward)
    if (
        reverse := venue.market.try_sell(1 - side, forward.taken)
    ) is None or reverse.paid != forward.taken:
        return ""
    stated_loss = 1 - net_share * _compute_share_after_fee(
        compute_stated_fee(fee, venue, 1 - side, reverse), reverse
    )
    actual_loss = 1 - reverse.taken / forward.paid
    excess = abs(stated_loss - actual_loss) - 2 * _estimate_rounding_error(forward)
    if actual_loss >= 0 and excess <= actual_loss * 0.02:
        return ""  # the usual case needs no rates, which take several trial trades each
    # A fee is worth more or less on the way back, by as much as the trade has moved the price.
    min_rate, max_rate = sorted((market_before.compute_rate(side), venue.market.compute_rate(side)))
    price_move = max_rate / min_rate - 1 if min_rate else 1
    if excess <= actual_loss * (0.02 + price_move):
        return ""
    return (
        f"declares fees of {stated_loss:.3%} for a trade and its reversal, "
        f"but the actual loss is {actual_loss:.3%}"
    )


def describe_product_fee_mismatch(fee: StatedFee, venue: Venue) -> str:
    """Return a warning if a constant product takes another fee than it states, or else ""."""
    market = venue.market
    for side, share in enumerate(_fit_constant_product_fees(market, on_output=fee.on_output) or ()):
        if (fill := market.try_sell(side, market.reserves[side] >> 3)) is not None:
            stated_share = 1 - _compute_share_after_fee(
                compute_stated_fee(fee, venue, side, fill), fill
            )
            if abs(stated_share - share) > share / 100 + 2 * _estimate_rounding_error(fill):
                return (
                    f"declares a fee of {stated_share:.3%} for {market.names[side]}, "
                    f"and takes {share:.3%}"
                )
    return ""


def _compute_share_after_fee(fee: FeeUnits, fill: Fill) -> float:
    return (1 - fee[0] / fill.paid) * fill.taken / (fill.taken + fee[1])


def _estimate_rounding_error(fill: Fill) -> float:
    return 2 / fill.paid + 2 / fill.taken


# ---------------------------------------------------------------------- measured fees


class MeasuredFee:
    """The fee of a class that states none. Each trade must confirm it, or there is no answer.

    A constant product shows the fee in each trade. On any other curve, a trade and its reversal
    must lose what two tiny trades lose.
    """

    def __init__(self, venue: Venue, sizes: tuple[float, float]) -> None:
        """`sizes` has the value of both reserves in units of each token."""
        self._on_output = False
        self._has_fee_changed = False
        self._product_fees = _fit_constant_product_fees(venue.market, on_output=False)
        if self._product_fees is None and (
            output_fees := _fit_constant_product_fees(venue.market, on_output=True)
        ):
            self._product_fees = output_fees
            self._on_output = True
        self._share: float | None = None
        a, b = venue.market.reserves
        price = venue.market.price
        self._is_price_reserve_ratio = bool(a and b) and math.isclose(
            price or 0, b / a, rel_tol=1e-4
        )
        self.unknown_reason = ""
        """Why the fees are unknown, once they are."""
        self.estimate: tuple[float, float] | None = None
        """The fee and its error, where few units blur it. Of several, the least certain one."""
        self._sizes = sizes
        self._error = 0.0
        if self._product_fees is None:
            if _has_asymmetric_fee(venue.market, min(sizes)):
                self.unknown_reason = "its fee depends on the direction"
            elif min(sizes) < MIN_EXACT_RESERVE:
                self._share = self._estimate_from_round_trips(venue)
            else:
                self._measure_with_trial_trades(venue, sizes)

    @property
    def assumes_symmetric_fee(self) -> bool:
        """Whether a reversal shows only the sum of both directions' fees, which is then halved."""
        return (
            self._product_fees is None
            and not self.unknown_reason
            and not self._is_price_reserve_ratio
        )

    def _measure_with_trial_trades(self, venue: Venue, sizes: tuple[float, float]) -> None:
        """Find the fee now, since a later trade may leave the liquidity, and not be reversible."""
        for fraction in (1e-3, 1e-4, 1e-5):
            for side in (0, 1):
                trial = venue.copy()
                if (fill := trial.market.try_sell(side, int(fraction * sizes[side]))) is not None:
                    rate = float(trial.market.compute_rate(side))
                    self._confirm_fee_by_reversal(trial, trial.execute_trade(side, fill), rate)
                if self._share is not None or self.unknown_reason:
                    return

    def _estimate_from_round_trips(self, venue: Venue) -> float | None:
        """The fee that fits reversals of growing sizes, where tiny trades show only roundings."""
        low = -1.0
        high = 1.0
        for shift, side in product(range(13, 1, -1), (0, 1)):
            if limits := _bound_fee_by_reversal(
                venue.copy(), side, int(self._sizes[side]) >> shift
            ):
                low = max(low, limits[0])
                high = min(high, limits[1])
            if high - low < high / 50:
                break
        if low > high:
            self.unknown_reason = NO_FIXED_FEE
        elif high == 1:
            self.unknown_reason = "its reserves have too few units to show the fee"
        else:
            share = (low + high) / 2
            self._error = (high - low) / 2
            if self.estimate is None or self._error > self.estimate[1]:
                self.estimate = share, self._error
            return share
        return None

    def compute_fee(self, venue: Venue, trade: Trade, rate: float) -> FeeUnits | None:
        """The fee of the last trade, before which a tiny one had this `rate`."""
        if self.unknown_reason:
            return None
        amount_in = trade.quoted.paid
        amount_out = trade.quoted.taken
        if not amount_out:
            share: float | None = 0.0
        elif self._product_fees is not None:
            share = self._measure_product_fee(venue.market, trade)
        else:
            share = self._confirm_fee_by_reversal(venue, trade, rate)
        if share is None:
            self.unknown_reason = (
                self.unknown_reason or "its trades cannot be reversed to show the fee"
            )
            return None
        fee = fee_share_to_units(share, amount_in, amount_out, on_output=self._on_output)
        # If the sender paid less or got more than quoted, the fee was that much lower.
        return fee[0] - (amount_in - trade.paid), fee[1] - (trade.taken - amount_out)

    def _measure_product_fee(self, market_after: Quotes, trade: Trade) -> float | None:
        side = trade.side
        low, high = _bound_implied_fee(trade.before, side, trade.quoted, on_output=self._on_output)
        assert self._product_fees is not None
        if not low <= self._product_fees[side] <= high:  # a new block may have another fee
            self._product_fees = _fit_constant_product_fees(market_after, on_output=self._on_output)
        if self._product_fees is None or not low <= self._product_fees[side] <= high:
            self.unknown_reason = NO_FIXED_FEE
            return None
        return _compute_implied_fee(trade.before, side, trade.quoted, 0, on_output=self._on_output)

    def _confirm_fee_by_reversal(self, venue: Venue, trade: Trade, rate: float) -> float | None:
        """Return the fee's share, and measure it again if a reversal of the trade disagrees.

        If the new share disagrees too, this sets `unknown_reason`, and returns None.
        """
        fill = trade.quoted
        market_after = venue.market
        reverse = market_after.try_sell(1 - trade.side, fill.taken)
        if reverse is None or reverse.paid != fill.taken:
            return None if self._has_fee_changed else self._share
        loss = 1 - math.sqrt(reverse.taken / fill.paid)
        price_move = abs(1 - fill.taken / fill.paid / rate) if rate else 0

        def matches_loss(share: float | None) -> bool:
            if share is None:
                return False
            tolerance = 1e-5 + _estimate_rounding_error(fill) + self._error
            return abs(loss - share) <= abs(share) * (0.01 + 2 * price_move) + tolerance

        if not matches_loss(self._share):
            self._has_fee_changed = self._share is not None
            self._share = (
                self._estimate_from_round_trips(venue) if self.estimate else market_after.fee
            )
            if not matches_loss(self._share):
                self.unknown_reason = NO_FIXED_FEE
                self._share = None
        return self._share


def _bound_fee_by_reversal(venue: Venue, side: int, units: int) -> tuple[float, float] | None:
    """Make a trade, and return the minimum and the maximum fee that its reversal allows."""
    if (forward := venue.market.try_sell(side, units)) is None:
        return None
    opposite = venue.market.try_sell(1 - side, forward.taken)
    venue.execute_trade(side, forward)
    reverse = venue.market.try_sell(1 - side, forward.taken)
    repeat = venue.market.try_sell(side, units)
    if reverse is None or repeat is None or reverse.paid != forward.taken:
        return None
    loss = 1 - math.sqrt(reverse.taken / forward.paid)
    price_move = abs(forward.taken / forward.paid * repeat.paid / repeat.taken - 1)
    rounding = _estimate_rounding_error(forward)
    max_fee = loss + abs(loss) * price_move  # a price's move refunds some of the fee
    # `opposite` was quoted first, so it shows the fee before the trade could raise it.
    if opposite is not None and opposite.paid == forward.taken:
        max_fee = min(max_fee, 1 - math.sqrt(opposite.taken / forward.paid))
    return loss - rounding, max_fee + rounding


def _compute_implied_fee(
    reserves: tuple[int, int], side: int, fill: Fill, rounding: int, *, on_output: bool
) -> float:
    """Return a trade's fee in a constant product, if each rounding had cost `rounding` units."""
    x = reserves[side]
    y = reserves[1 - side]
    amount_in = fill.paid
    amount_out = fill.taken + rounding
    if on_output:
        return 1 - (amount_out + rounding) * (x + amount_in) / (y * amount_in)
    return (
        1 - (x * amount_out / (y - amount_out) + rounding) / amount_in
        if amount_out < y
        else -math.inf
    )


def _bound_implied_fee(
    reserves: tuple[int, int], side: int, fill: Fill, *, on_output: bool
) -> tuple[float, float]:
    """Return the minimum and the maximum fee with which a constant product makes a trade."""
    low, high = (
        _compute_implied_fee(reserves, side, fill, rounding, on_output=on_output)
        for rounding in (1, -1)
    )
    return low - 1e-12, high + 1e-12


def _fit_constant_product_fees(market: Quotes, *, on_output: bool) -> tuple[float, float] | None:
    """The fee in each direction, if trades of several sizes fit a constant product and show it."""
    if not all(market.reserves):
        return None
    if market.is_constant_product:
        return None if market.fee is None or on_output else (market.fee, market.fee)
    fees = []
    for side, reserve in enumerate(market.reserves):
        quotes = (market.try_sell(side, reserve >> shift) for shift in (1, 3, 6, 10, 13))
        fills = {fill.paid: fill for fill in quotes if fill is not None}
        limits = [
            _bound_implied_fee(market.reserves, side, f, on_output=on_output)
            for f in fills.values()
        ]
        if len(limits) < 2:
            return None
        low = max(bounds[0] for bounds in limits)
        high = min(bounds[1] for bounds in limits)
        middle = (low + high) / 2
        if not 0 <= high - low <= max(1e-5, middle / 10):
            return None
        fees.append(next(n for d in range(20) if low <= (n := round(middle, d)) <= high))
    return fees[0], fees[1]


def _has_asymmetric_fee(market: Quotes, size: float) -> bool:
    """Whether the two rates are the reserves' ratio less two different round fees."""
    a, b = market.reserves
    if not (a and b):
        return False
    net_bps: list[Any] = [
        market.compute_rate(0) * a / b * 10_000,
        market.compute_rate(1) * b / a * 10_000,
    ]
    # rounding and price impact of a rate
    tolerance = 40_000 / math.sqrt(size) if size < MIN_EXACT_RESERVE else 0
    return abs(net_bps[0] - net_bps[1]) > tolerance and all(
        0 < n <= 10_000 and n.denominator == 1 for n in net_bps
    )
