"""Measures one exchange while a market's agents trade on it."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from grail.client.exchanges.declarations import FeeUnits, StatedFee
from grail.client.exchanges.market import ROUNDING_UNITS, Fill
from grail.comparison.market import Traders
from grail.comparison.plots import DEPTH_RANGE
from grail.comparison.results import MEASURES, Columns
from grail.errors import InvalidInput
from grail.market.agents import Agents
from grail.market.listing import Listing, Role
from grail.market.loop import MarketLoop
from grail.market.venue import Venue, copy_without_history
from grail.protocol.charms.app import Contract
from grail.simulation.engine.world import World
from grail.studies.measures import fees
from grail.studies.measures.dilution import Dilution
from grail.studies.measures.holdings import describe_other_holdings
from grail.studies.measures.step_hook import OnStep, StepHook

FEE_MEASURES = ("fees", "impermanent loss", "LVR")
"""The measures that need each trade's fee."""


@dataclass(frozen=True)
class ExchangeSetup:
    """An exchange to compare. `base` is the side of the priced token.

    `market` is the market's first price, and `value` that of the first exchange's reserves then.
    `index` is that of the exchange's `Quotes`, and `funds` the sats of a new wallet.
    `counts_all_holdings` is True if nothing says which holdings are reserves.
    """

    world: World
    contract: Contract
    base: int
    market: float
    value: float
    index: int = 0
    funds: int = 0
    counts_all_holdings: bool = False


class Played(NamedTuple):
    """The result of one exchange's backtest: its measures, counts of rejections, and warnings."""

    columns: Columns
    refused: dict[str, int]
    warnings: dict[str, str]
    has_liquidity_changes: bool = False
    is_diluted: bool = False
    is_dilution_unchecked: bool = False


class Backtest(Listing):
    """An exchange alone in a copy of its simulation, without miners' fees or limits on calls.

    The agents need no balances here, so they can also pay with a token that only an app may mint.
    Prices and values are in units of the token that is not `base`.
    """

    def __init__(self, entry: ExchangeSetup, on_step: OnStep | None = None) -> None:
        self.venue = venue = Venue(copy_without_history(entry.world), entry.contract, entry.index)
        super().__init__(venue.name, entry.base, venue, entry.market)
        self.hook = None if on_step is None else StepHook(on_step, venue, entry.funds)
        self.liquidity_factor = 1.0  # by which the hook has grown the reserves
        self.has_liquidity_changes = False
        self.counts_all_holdings = entry.counts_all_holdings
        self.market_price = entry.market
        self.start_value = entry.value
        self.initial_reserves = venue.market.reserves
        self.dilution = Dilution(venue, self.value_reserves)
        self.growth = 1.0  # the factor by which fees have grown the reserves
        self.rebalancing_loss = self.volume = self.arbitrage = 0.0
        self.rounding = self.turnover = 0.0  # both as shares of the value
        self._largest_trade = 0.0, 0, 0  # the value, the side and the units of the largest trade
        self._value_before = self._untraded_value = self._growth_before = 1.0  # of this step
        sizes = (
            self.arbitrageur.compute_reserves_value(0),
            self.arbitrageur.compute_reserves_value(1),
        )
        self.fee = venue.stated_fee or fees.MeasuredFee(venue, sizes)

    def check_holdings(self) -> None:
        """Warn if trial calls show that the exchange holds more than its reserves."""
        if evidence := describe_other_holdings(self.venue):
            self.warnings["holdings"] = (
                f"holds tokens that are not reserves: {evidence}. The results count them as the "
                "liquidity providers' money. Declare what the providers own in Trades(...): "
                'reserves=("FIELD0", "FIELD1") or reserves="_METHOD"'
            )

    def check_stated_fee(self) -> None:
        """Compare a stated fee with trial trades in the present state."""
        if isinstance(self.fee, StatedFee) and "stated" not in self.warnings:
            if mismatch := next(filter(None, self._iter_fee_mismatches(self.fee)), ""):
                self.warnings["stated"] = f"{mismatch}: check fee= in its Trades(...)"

    def _iter_fee_mismatches(self, fee: StatedFee) -> Iterator[str]:
        for divisor in (1_000, 10_000):
            yield fees.describe_round_trip_mismatch(
                fee, self.venue, 0, int(self.arbitrageur.compute_reserves_value(0) / divisor)
            )
        with suppress(InvalidInput):  # a class need not state the fee of a trade that is never made
            _, side, units = self._largest_trade
            if units:
                yield fees.describe_round_trip_mismatch(fee, self.venue, side, units)
            else:
                yield fees.describe_product_fee_mismatch(fee, self.venue)

    def value_amount(self, side: int, units: float, price: float | None = None) -> float:
        """The value of an amount, by default at the market's price."""
        return units * (price or self.market_price) if side == self.base else units

    def value_reserves(self, reserves: Sequence[float], price: float | None = None) -> float:
        """The value of an amount of each token."""
        return reserves[self.base] * (price or self.market_price) + reserves[1 - self.base]

    def measure_price(self) -> float | None:
        """The exchange's own price, without its fee. None if it cannot be measured."""
        price = self.venue.read_declared_price() or self.arbitrageur.measure_mid_price()
        return price and self.orient_price(price)

    def begin_step(self, market_price: float) -> None:
        """Let a block pass, move the market, and run the hook."""
        venue = self.venue
        self._value_before = self.value_reserves(venue.market.reserves)
        venue.mine(keep_history=self.hook is not None)
        self.market_price = market_price
        if self.hook is not None:
            self._value_before *= self._run_hook(self.hook)
        self._untraded_value = self.value_reserves(venue.market.reserves)
        self._growth_before = self.growth

    def end_step(self) -> None:
        """Add the step's LVR. A rebalancing portfolio would trade at the market's price."""
        value = self.value_reserves(self.venue.market.reserves)
        without_fees = value * self._growth_before / self.growth
        self.rebalancing_loss += (self._untraded_value - without_fees) / self._value_before

    def _run_hook(self, hook: StepHook) -> float:
        """Run the hook, and return the factor by which it has changed the reserves' value.

        Such a change is a deposit or a withdrawal, so the measures are time-weighted returns: those
        of a provider who stays from the first step to the last.
        """
        before = self.venue.market.reserves
        self.dilution.update()
        main_utxo = self.venue.state.pool
        hook.run(self.market_price, self.base)
        if self.venue.state.pool is not main_utxo:
            self.arbitrageur.forget_curve()
        after = self.venue.market.reserves
        if after == before:
            return 1.0
        if not any(after):
            raise InvalidInput(
                f"on_step has removed all reserves of {self.venue.name}, so it has no return",
                hint="leave some liquidity in it, or add the new liquidity in the same step",
            )
        factor = self.value_reserves(after) / self.value_reserves(before)
        self.liquidity_factor *= factor
        self.has_liquidity_changes = True
        self.dilution.record_liquidity_change()
        imbalance = self.value_reserves(
            [abs(new - old * factor) for old, new in zip(before, after, strict=True)]
        )
        rounding = self.value_reserves((ROUNDING_UNITS, ROUNDING_UNITS))
        if imbalance > rounding + abs(factor - 1) * self.value_reserves(before) / 1_000:
            self.warnings["hook"] = (
                "had the ratio of its reserves changed by on_step, as by a swap or a one-sided "
                "deposit. That counts as liquidity added or removed at the market price, so the "
                "results omit what the providers gained or lost in those calls"
            )
        return factor

    def send(self, role: Role, side: int, fill: Fill) -> str:
        """Make a trade, add its value to the arbitrage or the volume, and return "".

        Raises `InvalidInput` if the app pays less than it has quoted.
        """
        value = self.execute_trade(side, fill)
        if role == "arbitrage":
            self.arbitrage += value
        else:
            self.volume += value
        return ""

    def execute_trade(self, side: int, fill: Fill) -> float:
        """Make a trade, and return its value.

        Its fee buys a share of the reserves, at the exchange's price after the trade.
        """
        venue = self.venue
        if isinstance(self.fee, StatedFee):
            fee: FeeUnits | None = fees.compute_stated_fee(self.fee, venue, side, fill)
            self._largest_trade = max(
                self._largest_trade, (self.value_amount(side, fill.paid), side, fill.paid)
            )
            trade = venue.execute_trade(side, fill, show_prints=True)
        else:
            rate = self.arbitrageur.get_rate(side).units
            trade = venue.execute_trade(side, fill, show_prints=True)
            fee = self.fee.compute_fee(venue, trade, rate)
        self.arbitrageur.record_trade(side, fill)
        if fee is None:
            self.growth = math.nan
        elif trade.paid:
            predicted_price = self.arbitrageur.predicted_price
            price = self.orient_price(predicted_price) if predicted_price else self.measure_price()
            fee_value = self.value_amount(side, fee[0], price) + self.value_amount(
                1 - side, fee[1], price
            )
            fee_value -= self.value_reserves(trade.to_others, price)
            if (value := self.value_reserves(venue.market.reserves, price)) > max(fee_value, 0):
                self.growth *= value / (value - fee_value)
                self.rounding += min(self.market_price, 1) / 2 / value
                self.turnover += self.value_amount(side, trade.paid, price) / value
        return self.value_amount(side, trade.paid)

    def measure_depth(self) -> float:
        """Return the value that trades within `DEPTH_RANGE` of the market: both sides' mean."""
        sides = (self.base, 1 - DEPTH_RANGE), (1 - self.base, 1 + DEPTH_RANGE)
        payments = (
            (side, self._measure_payment(side, self.orient_price(self.market_price * factor)))
            for side, factor in sides
        )
        return sum(self.value_amount(*payment) for payment in payments) / 2

    def _measure_payment(self, side: int, price: float) -> int:
        """Return the units that arbitrage would pay at another price, without trading."""
        if (payment := self.arbitrageur.find_single_payment(side, price)) is not None:
            return payment
        venue = self.venue.copy()
        payments = []

        def send(side: int, fill: Fill) -> bool:
            payments.append(fill.paid)
            venue.execute_trade(side, fill)
            return True

        self.arbitrageur.fork(venue, side).trade_to_price(side, price, send, 0, once=True)
        return sum(payments)

    def compute_measures(self) -> tuple[float | None, ...]:
        """`MEASURES` without the depth. Gains are shares of what the first reserves are worth."""
        value = self.value_reserves(self.venue.market.reserves)
        hold_value = self.value_reserves(self.initial_reserves) * self.liquidity_factor
        value_without_fees = value / self.growth
        self.dilution.update()
        providers_value = value * self.dilution.stake
        flows = self.volume, self.arbitrage
        shares = (
            (providers_value - value_without_fees) / hold_value,
            value_without_fees / hold_value - 1,
            providers_value / hold_value - 1,
            self.rebalancing_loss,
        )
        return self.market_price, self.measure_price(), value, *flows, *shares

    def build_result(self, columns: Columns) -> Played:
        """The result. Where one fee is unknown, no part of `result` is given."""
        if math.isnan(self.growth):
            assert isinstance(self.fee, fees.MeasuredFee)
            columns |= {key: [math.nan] * len(columns[key]) for key in FEE_MEASURES}
            self.warnings["fee"] = (
                f"has no figures for fees, IL and LVR, because {self.fee.unknown_reason}: "
                f"{fees.DECLARE_FEE_HINT}"
            )
            if self.counts_all_holdings and self.fee.unknown_reason == fees.NO_FIXED_FEE:
                self.warnings["fee"] += ". If it also holds fees or orders, declare reserves= first"
        elif isinstance(self.fee, fees.MeasuredFee) and self.fee.estimate:
            share, error = self.fee.estimate
            self.warnings["estimate"] = (
                "has too few units to show its fee exactly. Its fees, IL and LVR assume a fixed "
                f"fee for both directions, which is then {share:z.4%} ± {error:.4%}, and no "
                f"rounding: {fees.DECLARE_FEE_HINT}"
            )
        elif isinstance(self.fee, fees.MeasuredFee) and self.fee.assumes_symmetric_fee:
            self.warnings["fee"] = (
                f"is assumed to have one fee for both directions: {fees.DECLARE_FEE_HINT}"
            )
        if not math.isnan(self.growth) and self.rounding > max(
            abs(math.log(self.growth)) / 10, self.turnover / 10_000, 1e-5
        ):
            self.warnings["units"] = (
                f"has so few units that rounding earns it about {self.rounding:.3%}, which "
                "distorts its fees, IL and LVR: multiply both reserves by a million"
            )
        return Played(
            columns,
            dict(self.rejections),
            self.dilution.collect_warnings() | self.warnings,
            self.has_liquidity_changes,
            is_diluted=self.dilution.stake < 1,
            is_dilution_unchecked=self.dilution.is_unchecked,
        )


def choose_sample_steps(steps: int, count: int) -> list[int]:
    """About `count` steps at even distances, with the first and the last."""
    return [*range(0, steps, math.ceil(steps / count)), steps]


class BacktestRun(MarketLoop):
    """A market of one exchange. Depth is measured, and `advance` called, at the `sampled` steps.

    Without `advance`, only these steps are kept.
    """

    def __init__(
        self,
        backtest: Backtest,
        traders: Traders,
        prices: Sequence[float],
        *,
        sampled: Sequence[int],
        advance: Callable[[], object] | None,
    ) -> None:
        agents = Agents([backtest], backtest.start_value)
        super().__init__(agents, traders, prices, backtest.market_price)
        self._backtest = backtest
        self._sample_steps = {*sampled}
        self._check_steps = {*sampled[::5]}
        self._advance = advance
        self._columns: Columns = {key: [] for key in MEASURES}

    def run(self, *, check_holdings: bool) -> Played:
        """Play all prices."""
        self._measure(0)
        self._play(range(1, len(self.path)))
        if check_holdings:
            self._backtest.check_holdings()
        return self._backtest.build_result(self._columns)

    def _begin_step(self, price: float) -> None:
        self._backtest.begin_step(price)

    def _end_step(self, step: int) -> None:
        self._backtest.end_step()
        self._measure(step)

    def _measure(self, step: int) -> None:
        backtest = self._backtest
        if step in self._check_steps:
            backtest.arbitrageur.check_probes()
        if step in self._check_steps or step == len(self.path) - 1:
            backtest.check_stated_fee()
        depth = None
        if step in self._sample_steps:
            depth = backtest.measure_depth()
            if self._advance is not None:
                self._advance()
        elif self._advance is None:
            return
        numbers = *backtest.compute_measures(), depth
        for column, number in zip(self._columns.values(), numbers, strict=True):
            column.append(number)
