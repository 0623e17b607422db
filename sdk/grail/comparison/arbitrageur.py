"""`Arbitrageur`: watches an exchange's two rates with few runs of its action, and finds trades."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import NamedTuple

from grail.client.exchanges.market import COARSE_UNITS, Fill, Market
from grail.comparison.arbitrage import best_trade
from grail.comparison.venue import Venue

MAX_TRADES = 200
"""Maximum number of the arbitrageur's trades in a row, where an exchange limits their size."""

MAX_IDLE = 20
"""Maximum number of calls in a row that only move an exchange's state, as across a gap."""

PRECISE = 10**8
"""With reserves of fewer units, one small trade does not show a rate."""

Make = Callable[[int, Fill], object]
"""Makes a trade on the arbitrageur's venue."""


class Rate(NamedTuple):
    """The `units` that one unit buys in a tiny trade. The true rate may be `error` times more.

    `probe` is the trade that has shown it. It holds only after `idle` calls that trade nothing.
    """

    units: float
    error: float = 0.0
    probe: Fill | None = None
    idle: int = 0


class Arbitrageur:
    """Trades on a venue against a market, in which the first token costs `price` of the second."""

    def __init__(self, venue: Venue, price: float) -> None:
        self.venue, self.price = venue, price
        self._seen: Market | None = None
        self._rates: dict[int, Rate] = {}
        self._probes_work = True
        self._reach = [0.25, 0.25]  # the last best trade, for each unit of margin and of size
        self._far_reach = [0.25, 0.25]  # the same for `depth`

    def depth(self, side: int, price: float) -> int:
        """The units that he would pay at another price, without making the trades."""
        trial, paid = Arbitrageur(self.venue.copy(), self.price), []
        trial._probes_work, trial._reach = self._probes_work, self._far_reach
        trial._seen, trial._rates = trial.venue.market, {side: self.rate(side)}

        def make(side: int, fill: Fill) -> None:
            paid.append(fill.paid)
            trial.venue.make(side, fill)

        trial.take(side, price, make, once=True)
        return sum(paid)

    def size(self, side: int) -> float:
        """The value of both reserves, in units of one token."""
        a, b = self.venue.market.reserves
        return a * self.price + b if side else a + b / self.price

    def check_probes(self) -> None:
        """Use small trades only while they agree with a full measurement. A flat fee ends that."""
        self._probes_work, self._seen = True, None
        for side in (0, 1):
            if (rate := self.rate(side)).probe is not None:
                exact = self.venue.market.rate(side)
                self._probes_work &= abs(exact / rate.units - 1) <= 10 * rate.error
        self._seen = None

    def rate(self, side: int) -> Rate:
        """The rate for paying one of the tokens, in the venue's present state."""
        if self._seen is not self.venue.market:
            self._seen, self._rates = self.venue.market, {}
        if (rate := self._rates.get(side)) is None:
            rate = self._rates[side] = self._measure(side)
        return rate

    def own_price(self) -> float | None:
        """The exchange's price, midway between buying and selling. None if nothing shows it."""
        there, back = self.rate(0), self.rate(1)
        if there.units and back.units and (there.probe or back.probe or there.idle or back.idle):
            return math.sqrt(there.units / back.units)
        if there.probe or there.idle or back.probe or back.idle:
            return there.units or 1 / back.units
        market = self.venue.market
        return None if (market.fee or 0) < -0.01 else market.price  # the last units contradict

    def _probe_size(self, side: int) -> tuple[int, float]:
        """An offer whose rounding and price impact are both small, and the coarser token's size."""
        size = self.size(side)
        coarse = min(size, self.size(1 - side))
        return max(int(2 * size / math.sqrt(coarse + 1)), 1), coarse

    def _measure(self, side: int) -> Rate:
        venue, (units, coarse) = self.venue, self._probe_size(side)
        probe = venue.market.tried(side, units)
        if probe is None or (probe.taken < COARSE_UNITS and 2 * probe.paid <= units):
            if (beyond := self._beyond_idle_calls(side, units)) is not None:
                return beyond
        elif (
            self._probes_work
            and coarse >= PRECISE
            and min(probe.paid, probe.taken) >= 10 * COARSE_UNITS
        ):
            error = 1 / probe.taken + 1 / probe.paid + 8 / math.sqrt(coarse)
            return Rate(probe.taken / probe.paid, error, probe)
        return Rate(float(venue.market.rate(side)), 4 / math.sqrt(coarse + 1))

    def _idle_call(self, venue: Venue, side: int, units: int) -> Fill | None:
        fill = venue.market.tried(side, units) or venue.idle_call(side, units)
        return fill if fill and fill.taken < COARSE_UNITS and 2 * fill.paid <= units else None

    def _beyond_idle_calls(self, side: int, units: int) -> Rate | None:
        """The rate behind a gap. It is 0 if the app accepts the call and does nothing at all."""
        venue = self.venue
        for count in range(MAX_IDLE):
            if (call := self._idle_call(venue, side, units)) is None:
                rate = float(venue.market.rate(side)) if count else 0
                return Rate(rate, idle=count) if rate else None
            if not call.paid and not venue.changes_state(call):
                return Rate(0)
            if not count:
                venue = venue.copy()
                call = self._idle_call(venue, side, units) or call
            venue.make(side, call)
        return None

    def take(self, side: int, price: float, make: Make, *, once: bool = False) -> bool:
        """Trade while the exchange beats this price. Returns False if `MAX_TRADES` do not end that.

        With `once`, he goes on only where the exchange has limited a trade.
        """
        worth, least = price if side else 1 / price, -1.0
        for _ in range(MAX_TRADES * (10 if once else 1)):
            rate = self.rate(side)
            margin = rate.units * worth - 1
            if margin + rate.error <= 1e-10 or margin <= least:
                return True
            for _ in range(rate.idle):
                if call := self._idle_call(self.venue, side, self._probe_size(side)[0]):
                    make(side, call)
            scale = min(max(margin, rate.error / 4), 1) * self.size(side)
            market = self.venue.market
            fill = best_trade(market, side, worth, self._reach[side] * scale, rate.probe)
            if fill is None:
                return True
            if margin > 10 * rate.error and fill.paid > scale / 10_000:
                self._reach[side] = fill.paid / scale
            is_last = once and not _is_limited(market, side, fill)
            make(side, fill)
            if is_last:
                return True
            if least < 0:  # a fee that grows with the size leaves a margin after every trade
                least = max(min(margin / 100, 1e-4), 0)
        return False


def _is_limited(market: Market, side: int, fill: Fill) -> bool:
    more = market.tried(side, fill.paid + fill.paid // 20 + 2)
    return more is None or more.paid < more.offered
