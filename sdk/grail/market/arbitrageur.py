"""`Arbitrageur`: watches an exchange's two rates with few runs of its action, and finds trades."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import NamedTuple, Protocol

from grail.client.exchanges.market import COARSE_UNITS, Fill, Quotes
from grail.market.arbitrage import find_best_trade, minimize_payment
from grail.market.curve import Curve, fit_curve

MAX_TRADES = 200
"""Maximum number of the arbitrageur's trades in a row, where an exchange limits their size."""

MIN_PROBE_RESERVE = 10**8
"""With reserves of fewer units, one small trade does not show a rate."""

MIN_MARGIN = 1e-10
"""A smaller margin may be an error of floating-point arithmetic."""

MIN_MARGIN_TO_ERROR = 20
"""Unless a margin is so many times a curve's error, a trial trade corrects the curve first."""

MIN_CURVE_USES = 2
"""A curve that predicts fewer trades has not paid for the runs that fitted it."""

MAX_FIT_DELAY = 256
"""Maximum number of blocks between two attempts to fit a curve."""

SendTrade = Callable[[int, Fill], bool]
"""Makes a trade for a side, and returns whether it was made."""


class MarginalRate(NamedTuple):
    """The `units` that one unit buys in a tiny trade. The true rate may be `error` times more.

    `probe` is the trade that has shown it. It holds only after `idle_calls` calls that trade
    nothing.
    """

    units: float
    error: float = 0.0
    probe: Fill | None = None
    idle_calls: int = 0


class QuoteSource(Protocol):
    """What the agents need of an exchange. `market` is a new object after each change."""

    @property
    def market(self) -> Quotes:
        """The exchange's current quotes."""

    def read_fixed_fee(self) -> float | None:
        """Return the fee that the class states, if that is the same share of all trades now."""

    def get_rejection_reason(self, side: int, units: int) -> str:
        """Return the app's reason to reject an offer, or "" if it has none."""

    def find_idle_call(self, side: int, units: int) -> Fill | None:
        """Return the call for an offer, if it only moves the price across a gap."""

    def measure_rate_past_gap(self, side: int, units: int) -> MarginalRate | None:
        """Return the rate after such calls, or None if they lead to no rate."""


class Arbitrageur:
    """Trades on a venue against a market, in which the first token costs `price` of the second.

    Its owner reports each block, each trade of the market's agents, and each other change.
    """

    def __init__(self, venue: QuoteSource, price: float) -> None:
        self.venue = venue
        self.price = price
        self._cached_market: Quotes | None = None
        self._rates: dict[int, MarginalRate] = {}
        self._probes_work = True
        self._size_factors = [0.25, 0.25]  # the last best trade, per unit of margin and of size
        self._depth_size_factors = [0.25, 0.25]  # the same for trades to a distant price
        self._curve: Curve | None = None
        self._is_curve_confirmed = False
        self._probed_curves = dict[int, Curve]()  # by side; any change replaces the curve
        self._curve_uses = 0
        self._fit_delay = 0
        self._blocks_until_fit = 0

    def fork(self, venue: QuoteSource, side: int) -> Arbitrageur:
        """Return an arbitrageur for a copy of the venue, to measure the depth of one side."""
        clone = Arbitrageur(venue, self.price)
        clone._probes_work = self._probes_work
        clone._depth_size_factors = self._depth_size_factors
        clone._cached_market, clone._rates = venue.market, {side: self.get_rate(side)}
        return clone

    # ---- the curve

    def start_block(self, price: float, *, has_same_quotes: bool = False) -> None:
        """Move the market. A new block may change the quotes, so a run must confirm the curve.

        With `has_same_quotes`, each run since the last block would give the same result again.
        """
        self.price = price
        self._is_curve_confirmed = False
        if not has_same_quotes:
            self._probed_curves = {}
        if self._curve is not None:
            return
        self._blocks_until_fit -= 1
        if self._blocks_until_fit < 0 and (fee := self.venue.read_fixed_fee()) is not None:
            sizes = self.compute_reserves_value(0), self.compute_reserves_value(1)
            self._curve = fit_curve(self.venue.market, fee, sizes)
            self._is_curve_confirmed = True
            self._curve_uses = 0
            if self._curve is None:
                self._delay_next_fit()

    def record_trade(self, side: int, fill: Fill) -> None:
        """Move the curve along with a trade that was just made."""
        if self._curve is not None and self._curve.predicts(side, fill):
            self._curve = self._curve.after(side, fill).aligned(self.venue.market.reserves)
            self._curve_uses += 1
        else:
            self.forget_curve()

    def forget_curve(self) -> None:
        """Rely on runs alone, until a later block fits another curve."""
        if self._curve is not None:
            self._curve = None
            if self._curve_uses < MIN_CURVE_USES:
                self._delay_next_fit()
            else:
                self._fit_delay = 0

    def _delay_next_fit(self) -> None:
        self._blocks_until_fit = self._fit_delay
        self._fit_delay = min(2 * self._fit_delay + 1, MAX_FIT_DELAY)

    def _confirm_curve(self, side: int, units: float) -> Fill | None:
        """Run a trade, and return it if the curve has predicted it. Otherwise forget the curve."""
        fill = self.venue.market.try_sell(side, int(units))
        if self._curve is not None and self._curve.predicts(side, fill):
            self._is_curve_confirmed = True
            return fill
        self.forget_curve()
        return None

    def _probe_curve(self, curve: Curve, side: int) -> bool:
        """Confirm the curve by a small trade, unless this very trade has confirmed it before.

        Nothing weaker may replace the run: an app can change its fee with its state or the height.
        """
        if self._probed_curves.get(side) is not curve:
            units, _ = self._choose_probe_size(side, curve.price)
            if self._confirm_curve(side, units) is None:
                return False
            self._probed_curves[side] = curve
        self._is_curve_confirmed = True
        return True

    @property
    def predicted_price(self) -> float | None:
        """The exchange's price by its curve, if a run has confirmed one in this block."""
        return self._curve.price if self._curve is not None and self._is_curve_confirmed else None

    def _trade_by_curve(self, send: SendTrade, min_profit: float) -> bool:
        """Make the best trade, if there is one. Returns False if no curve can tell."""
        if (curve := self._curve) is None:
            return False
        side = int(self.price > curve.price)
        unit_value = self.price if side else 1 / self.price
        # Rounding takes a profit of less than one unit of either token.
        min_profit = max(min_profit if side else min_profit / self.price, unit_value, 1)
        amount, profit = curve.find_best_trade(side, unit_value * (1 + curve.price_error))
        if profit <= min_profit:
            return self._is_curve_confirmed or self._probe_curve(curve, side)
        if curve.compute_rate(side) * unit_value - 1 < MIN_MARGIN_TO_ERROR * curve.price_error:
            if (trial := self._confirm_curve(side, amount)) is None:
                return False
            curve = self._curve = curve.corrected(side, trial)
        amount, profit = curve.find_best_trade(side, unit_value)
        if profit <= min_profit:
            return True
        if (fill := self._confirm_curve(side, amount)) is None:
            return False
        fill = minimize_payment(self.venue.market, side, fill)
        if fill.taken * unit_value > fill.paid:
            send(side, fill)
        return True

    # ---- rates

    def compute_reserves_value(self, side: int, price: float | None = None) -> float:
        """The value of both reserves in units of one token, by default at the market's price."""
        a, b = self.venue.market.reserves
        price = price or self.price
        return a * price + b if side else a + b / price

    def check_probes(self) -> None:
        """Use small trades only while they agree with a full measurement. A flat fee ends that."""
        if self._curve is not None:  # a flat fee fits no curve
            return
        self._probes_work = True
        self._cached_market = None
        for side in (0, 1):
            if (rate := self.get_rate(side)).probe is not None:
                exact_rate = self.venue.market.compute_rate(side)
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

    def is_side_closed(self, side: int) -> bool:
        """Whether a small payment of one token buys nothing."""
        return self._curve is None and not self.get_rate(side).units

    def measure_mid_price(self) -> float | None:
        """The exchange's price, midway between buying and selling. None if nothing shows it."""
        if predicted_price := self.predicted_price:
            return predicted_price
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
        # The last units of a reserve give rates that contradict each other.
        return None if (market.fee or 0) < -0.01 else market.estimated_price

    def _choose_probe_size(self, side: int, price: float | None = None) -> tuple[int, float]:
        """An offer whose rounding and price impact are both small, and the coarser token's size."""
        size = self.compute_reserves_value(side, price)
        coarse_size = min(size, self.compute_reserves_value(1 - side, price))
        return max(int(2 * size / math.sqrt(coarse_size + 1)), 1), coarse_size

    def _measure_rate(self, side: int) -> MarginalRate:
        venue = self.venue
        units, coarse_size = self._choose_probe_size(side)
        probe = venue.market.try_sell(side, units)
        if probe is None or (probe.taken < COARSE_UNITS and 2 * probe.paid <= units):
            if (rate_past_gap := venue.measure_rate_past_gap(side, units)) is not None:
                return rate_past_gap
        elif (
            self._probes_work
            and coarse_size >= MIN_PROBE_RESERVE
            and min(probe.paid, probe.taken) >= 10 * COARSE_UNITS
        ):
            error = 1 / probe.taken + 1 / probe.paid + 8 / math.sqrt(coarse_size)
            return MarginalRate(probe.taken / probe.paid, error, probe)
        return MarginalRate(float(venue.market.compute_rate(side)), 4 / math.sqrt(coarse_size + 1))

    # ---- trades

    def trade(self, send: SendTrade, min_profit: float = 0.0) -> bool:
        """Trade while the exchange beats the market. Returns False if `MAX_TRADES` do not end that.

        A trade that gains at most `min_profit` units of the second token need not be found.
        """
        if self._trade_by_curve(send, min_profit):
            return True
        results = [self.trade_to_price(side, self.price, send, min_profit) for side in (0, 1)]
        return all(results)

    def trade_to_price(
        self, side: int, price: float, send: SendTrade, min_profit: float, *, once: bool = False
    ) -> bool:
        """As `trade`, for one side and any price, and by runs alone.

        With `once`, it goes on only where the exchange has limited a trade.
        """
        unit_value = price if side else 1 / price
        min_margin = -1.0
        for _ in range(MAX_TRADES * (10 if once else 1)):
            rate = self.get_rate(side)
            margin = rate.units * unit_value - 1
            if margin + rate.error <= MIN_MARGIN or margin <= min_margin:
                return True
            if min_profit and (margin + rate.error) * self.compute_reserves_value(1) <= min_profit:
                return True
            for _ in range(rate.idle_calls):
                call = self.venue.find_idle_call(side, self._choose_probe_size(side)[0])
                if call is not None and not send(side, call):
                    return True
            if (fill := self._search(side, unit_value, rate, is_depth=once)) is None:
                return True
            is_last = once and not _is_trade_size_capped(self.venue.market, side, fill)
            if not send(side, fill) or is_last:
                return True
            if min_margin < 0:  # a fee that grows with the size leaves a margin after every trade
                min_margin = max(min(margin / 100, 1e-4), 0)
        return False

    def _search(
        self, side: int, unit_value: float, rate: MarginalRate, *, is_depth: bool
    ) -> Fill | None:
        """Find the best trade, starting from the size that the last search has found."""
        margin = rate.units * unit_value - 1
        size_factors = self._depth_size_factors if is_depth else self._size_factors
        scale = min(max(margin, rate.error / 4), 1) * self.compute_reserves_value(side)
        guess = size_factors[side] * scale
        # Each measurement of the depth repeats the last one, at the same margin.
        fill = find_best_trade(
            self.venue.market, side, unit_value, guess, rate.probe, is_guess_close=is_depth
        )
        if fill is not None and margin > 10 * rate.error and fill.paid > scale / 10_000:
            size_factors[side] = fill.paid / scale
        return fill

    def find_single_payment(self, side: int, price: float) -> int | None:
        """Return what arbitrage would pay at another price, or None if it needs several calls."""
        unit_value = price if side else 1 / price
        if self._curve is not None:
            amount = int(self._curve.find_best_trade(side, unit_value)[0])
            if self._curve.predicts(side, self.venue.market.try_sell(side, amount)):
                return amount
        rate = self.get_rate(side)
        if rate.units * unit_value - 1 + rate.error <= MIN_MARGIN:
            return 0
        if rate.idle_calls:
            return None
        if (fill := self._search(side, unit_value, rate, is_depth=True)) is None:
            return 0
        return None if _is_trade_size_capped(self.venue.market, side, fill) else fill.paid


def _is_trade_size_capped(market: Quotes, side: int, fill: Fill) -> bool:
    larger_offer = fill.paid + fill.paid // 20 + 2
    if market.has_quoted_at_least(side, larger_offer):  # accepted amounts form one range
        return False
    larger_fill = market.try_sell(side, larger_offer)
    return larger_fill is None or larger_fill.paid < larger_fill.offered
