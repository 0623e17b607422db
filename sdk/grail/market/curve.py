"""Predicts the quotes of an exchange that is locally a constant product, to save runs of it.

A prediction only proposes an amount. Every trade is a run of the action, which must confirm it.
"""

from __future__ import annotations

import math
from typing import NamedTuple

from grail.client.exchanges.market import Fill, Quotes

SAMPLE_DIVISOR = 1_000
"""The smaller trades of a fit have this fraction of the reserves' value."""

MAX_DEPTH_ERROR = 0.02
"""A fit is discarded if rounding blurs the exchange's depth by more than this share."""


def _estimate_rounding(fill: Fill) -> float:
    return 1.5 / fill.paid + 1 / fill.taken


def _compute_unit_cost(fill: Fill) -> float:
    return fill.paid / (fill.taken + 0.5)


def _is_whole(fill: Fill | None) -> bool:
    return fill is not None and fill.paid == fill.offered


class Curve(NamedTuple):
    """A constant product of virtual `reserves`, in which a payment counts `1 - fee` times.

    `price_error` and `depth_error` bound the relative errors of the reserves' ratio and size.
    """

    reserves: tuple[float, float]
    fee: float
    price_error: float
    depth_error: float

    @property
    def price(self) -> float:
        """Units of the second token for one of the first, without the fee."""
        return self.reserves[1] / self.reserves[0]

    def compute_rate(self, side: int) -> float:
        """Return the units that one unit buys in a tiny trade."""
        return (1 - self.fee) * self.reserves[1 - side] / self.reserves[side]

    def find_best_trade(self, side: int, unit_value: float) -> tuple[float, float]:
        """Return the best payment and its profit, if an output is worth `unit_value` inputs."""
        growth = max(math.sqrt(self.compute_rate(side) * unit_value) - 1, 0)
        amount = self.reserves[side] * growth / (1 - self.fee)
        return amount, amount * growth

    def _compute_impact(self, side: int, fill: Fill) -> float:
        return (1 - self.fee) * fill.paid / self.reserves[side]

    def predicts(self, side: int, fill: Fill | None) -> bool:
        """Whether a run has given what this curve predicts."""
        if fill is None or not _is_whole(fill):
            return False
        impact = self._compute_impact(side, fill)
        predicted_cost = (1 + impact) / self.compute_rate(side)
        deviation = abs(_compute_unit_cost(fill) / predicted_cost - 1)
        error = self.price_error + impact * (self.depth_error + self.fee)
        return deviation <= error + _estimate_rounding(fill)

    def _with_reserves(self, side: int, paid: float, bought: float, price_error: float) -> Curve:
        reserves = (bought, paid) if side else (paid, bought)
        return Curve(reserves, self.fee, price_error, self.depth_error)

    def corrected(self, side: int, fill: Fill) -> Curve:
        """Return the curve through a predicted trade, if that shows the price more precisely."""
        impact = self._compute_impact(side, fill)
        error = _estimate_rounding(fill) + impact * (self.depth_error + self.fee)
        if error >= self.price_error:
            return self
        reserve_in = self.reserves[side]
        reserve_out = reserve_in * (1 + impact) / (1 - self.fee) / _compute_unit_cost(fill)
        return self._with_reserves(side, reserve_in, reserve_out, error)

    def after(self, side: int, fill: Fill) -> Curve:
        """Return the curve after a predicted trade."""
        curve = self.corrected(side, fill)
        impact = self._compute_impact(side, fill)
        # Some exchanges add the fee to their reserves, and others keep it apart.
        error = curve.price_error + 2 * impact * (self.depth_error + self.fee)
        reserve_in = curve.reserves[side] * (1 + impact)
        return self._with_reserves(side, reserve_in, curve.reserves[1 - side] / (1 + impact), error)

    def aligned(self, reserves: tuple[int, int]) -> Curve:
        """Return the curve of an exchange's real reserves, if they lie within this one's errors.

        Unlike a prediction, they show whether the last trade's fee has joined them.
        """
        first = reserves[0] / self.reserves[0]
        second = reserves[1] / self.reserves[1]
        has_same_depth = abs(first - 1) <= self.depth_error + self.price_error
        has_same_price = abs(second - first) <= self.price_error
        return self._replace(reserves=reserves) if has_same_depth and has_same_price else self


def fit_curve(quotes: Quotes, fee: float, sizes: tuple[float, float]) -> Curve | None:
    """Fit a curve to two trial trades, and check it with a third in the other direction.

    `sizes` has the value of both reserves in units of each token. Returns None if no curve fits.
    """
    units = int(sizes[0] / SAMPLE_DIVISOR)
    small = quotes.try_sell(0, units)
    large = quotes.try_sell(0, 4 * units) if _is_whole(small) else None
    if small is None or large is None or not _is_whole(large):
        return None
    rise = _compute_unit_cost(large) - _compute_unit_cost(small)
    rounding = _estimate_rounding(small) + _estimate_rounding(large)
    if rise * MAX_DEPTH_ERROR <= rounding * _compute_unit_cost(small):
        return None
    slope = rise / (large.paid - small.paid)
    spot_cost = _compute_unit_cost(small) - slope * small.paid
    if spot_cost <= 0:
        return None
    reserves = (1 - fee) * spot_cost / slope, 1 / slope
    curve = Curve(reserves, fee, 1.5 * rounding, rounding * spot_cost / rise)
    reverse = quotes.try_sell(1, int(2 * sizes[1] / SAMPLE_DIVISOR))
    return curve if curve.predicts(1, reverse) else None
