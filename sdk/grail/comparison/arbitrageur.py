"""`Arbitrageur`: watches an exchange's two rates with few runs of its action, and finds trades."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import NamedTuple

from grail.client.exchanges.market import COARSE_UNITS, Fill, Quotes
from grail.comparison.arbitrage import find_best_trade
from grail.comparison.venue import Venue

MAX_TRADES = 200
"""Maximum number of the arbitrageur's trades in a row, where an exchange limits their size."""

MAX_IDLE_CALLS = 20
"""Maximum number of calls in a row that only move an exchange's state, as across a gap."""

MIN_PROBE_RESERVE = 10**8
"""With reserves of fewer units, one small trade does not show a rate."""

ExecuteTrade = Callable[[int, Fill], object]
"""Makes a trade on the arbitrageur's venue."""


class MarginalRate(NamedTuple):
    """The `units` that one unit buys in a tiny trade. The true rate may be `error` times more.

    `probe` is the trade that has shown it. It holds only after `idle_calls` calls that trade
    nothing.
    """

    units: float
    error: float = 0.0
    probe: Fill | None = None
    idle_calls: int = 0


class Arbitrageur:
    """Trades on a venue against a market, in which the first token costs `price` of the second."""

    def __init__(self, venue: Venue, price: float) -> None:
        self.venue = venue
        self.price = price
        self._cached_market: Quotes | None = None
        self._rates: dict[int, MarginalRate] = {}
        self._probes_work = True
        # the last best trade, for each unit of margin and of size
        self._size_factors = [
            0.25,
            0.25,
        ]
        self._depth_size_factors = [0.25, 0.25]  # the same for `measure_depth`

    def measure_depth(self, side: int, price: float) -> int:
        """Return the units that arbitrage would pay at another price, without trading."""
        trial = Arbitrageur(self.venue.copy(), self.price)
        payments = []
        trial._probes_work, trial._size_factors = self._probes_work, self._depth_size_factors
        trial._cached_market, trial._rates = trial.venue.market, {side: self.get_rate(side)}

        def execute_and_record(side: int, fill: Fill) -> None:
            payments.append(fill.paid)
            trial.venue.execute_trade(side, fill)

        trial.trade_to_price(side, price, execute_and_record, once=True)
        return sum(payments)

    def compute_reserves_value(self, side: int) -> float:
        """The value of both reserves, in units of one token."""
        a, b = self.venue.market.reserves
        return a * self.price + b if side else a + b / self.price

    def check_probes(self) -> None:
        """Use small trades only while they agree with a full measurement. A flat fee ends that."""
        self._probes_work = True
        self._cached_market = None
        for side in (0, 1):
            if (rate := self.get_rate(side)).probe is not None:
                exact_rate = self.venue.market.rate(side)
                self._probes_work &= abs(exact_rate / rate.units - 1) <= 10 * rate.error
        self._cached_market = None

    def get_rate(self, side: int) -> MarginalRate:
        """The rate for paying one of the tokens, in the venue's present state."""
        if self._cached_market is not self.venue.market:
            self._cached_market = self.venue.market
            self._rates = {}
        if (rate := self._rates.get(side)) is None:
            rate = self._rates[side] = self._measure_rate(side)
        return rate

    def measure_mid_price(self) -> float | None:
        """The exchange's price, midway between buying and selling. None if nothing shows it."""
        forward = self.get_rate(0)
        reverse = self.get_rate(1)
        if (
            forward.units
            and reverse.units
            and (forward.probe or reverse.probe or forward.idle_calls or reverse.idle_calls)
        ):
            return math.sqrt(forward.units / reverse.units)
        if forward.probe or forward.idle_calls or reverse.probe or reverse.idle_calls:
            return forward.units or 1 / reverse.units
        market = self.venue.market
        return None if (market.fee or 0) < -0.01 else market.price  # the last units contradict

    def _choose_probe_size(self, side: int) -> tuple[int, float]:
        """An offer whose rounding and price impact are both small, and the coarser token's size."""
        size = self.compute_reserves_value(side)
        coarse_size = min(size, self.compute_reserves_value(1 - side))
        return max(int(2 * size / math.sqrt(coarse_size + 1)), 1), coarse_size

    def _measure_rate(self, side: int) -> MarginalRate:
        venue = self.venue
        units, coarse_size = self._choose_probe_size(side)
        probe = venue.market.tried(side, units)
        if probe is None or (probe.taken < COARSE_UNITS and 2 * probe.paid <= units):
            if (rate_past_gap := self._measure_rate_past_gap(side, units)) is not None:
                return rate_past_gap
        elif (
            self._probes_work
            and coarse_size >= MIN_PROBE_RESERVE
            and min(probe.paid, probe.taken) >= 10 * COARSE_UNITS
        ):
            error = 1 / probe.taken + 1 / probe.paid + 8 / math.sqrt(coarse_size)
            return MarginalRate(probe.taken / probe.paid, error, probe)
        return MarginalRate(float(venue.market.rate(side)), 4 / math.sqrt(coarse_size + 1))

    def _find_idle_call(self, venue: Venue, side: int, units: int) -> Fill | None:
        fill = venue.market.tried(side, units) or venue.quote_idle_call(side, units)
        return fill if fill and fill.taken < COARSE_UNITS and 2 * fill.paid <= units else None

    def _measure_rate_past_gap(self, side: int, units: int) -> MarginalRate | None:
        """The rate behind a gap. It is 0 if the app accepts the call and does nothing at all."""
        venue = self.venue
        for count in range(MAX_IDLE_CALLS):
            if (call := self._find_idle_call(venue, side, units)) is None:
                rate = float(venue.market.rate(side)) if count else 0
                return MarginalRate(rate, idle_calls=count) if rate else None
            if not call.paid and not venue.changes_state(call):
                return MarginalRate(0)
            if not count:
                venue = venue.copy()
                call = self._find_idle_call(venue, side, units) or call
            venue.execute_trade(side, call)
        return None

    def trade_to_price(
        self, side: int, price: float, execute: ExecuteTrade, *, once: bool = False
    ) -> bool:
        """Trade while the exchange beats this price. Returns False if `MAX_TRADES` do not end that.

        With `once`, he goes on only where the exchange has limited a trade.
        """
        unit_value = price if side else 1 / price
        min_margin = -1.0
        for _ in range(MAX_TRADES * (10 if once else 1)):
            rate = self.get_rate(side)
            margin = rate.units * unit_value - 1
            if margin + rate.error <= 1e-10 or margin <= min_margin:
                return True
            for _ in range(rate.idle_calls):
                if call := self._find_idle_call(self.venue, side, self._choose_probe_size(side)[0]):
                    execute(side, call)
            scale = min(max(margin, rate.error / 4), 1) * self.compute_reserves_value(side)
            market = self.venue.market
            guess = self._size_factors[side] * scale
            # Each measurement of the depth repeats the last one, at the same margin.
            fill = find_best_trade(market, side, unit_value, guess, rate.probe, is_guess_close=once)
            if fill is None:
                return True
            if margin > 10 * rate.error and fill.paid > scale / 10_000:
                self._size_factors[side] = fill.paid / scale
            is_last = once and not _is_trade_size_capped(market, side, fill)
            execute(side, fill)
            if is_last:
                return True
            if min_margin < 0:  # a fee that grows with the size leaves a margin after every trade
                min_margin = max(min(margin / 100, 1e-4), 0)
        return False


def _is_trade_size_capped(market: Quotes, side: int, fill: Fill) -> bool:
    larger_offer = fill.paid + fill.paid // 20 + 2
    if market.has_quoted_at_least(side, larger_offer):  # accepted amounts form one range
        return False
    larger_fill = market.tried(side, larger_offer)
    return larger_fill is None or larger_fill.paid < larger_fill.offered
