"""Plays a market on one exchange, and keeps its accounts."""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from grail.client.exchanges.market import Fill
from grail.comparison import fees
from grail.comparison.arbitrage import tight
from grail.comparison.arbitrageur import MAX_TRADES, Arbitrageur
from grail.comparison.market import Order
from grail.comparison.venue import Venue, without_history
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract
from grail.simulation.world import World

DEPTH = 0.02
"""Depth is what an exchange trades within this share of the market's price."""

MEASURES = (
    *("market", "price", "value", "volume", "arbitrage"),
    *("fees", "impermanent loss", "result", "LVR", "depth"),
)

PARTS = ("fees", "impermanent loss", "LVR")
"""The measures that need each trade's fee."""

Columns = dict[str, list[float | None]]


@dataclass(frozen=True)
class Entry:
    """An exchange to compare. `base` is the side of the priced token.

    `market` is the first price in the market, and `value` that of the reserves then. `index` is
    that of the exchange's `Market`.
    """

    world: World
    contract: Contract
    base: int
    market: float
    value: float
    index: int = 0


class Played(NamedTuple):
    """An exchange's measures, how often it gave each refusal, and what its user must know."""

    columns: Columns
    refused: dict[str, int]
    warnings: dict[str, str]


class Play:
    """An exchange in a market. Prices and values are in units of the token that is not `base`."""

    def __init__(self, entry: Entry) -> None:
        self.venue = venue = Venue(without_history(entry.world), entry.contract, entry.index)
        self.base, self.market, self.first = entry.base, entry.market, venue.market.reserves
        self.arbitrageur = Arbitrageur(venue, self._turned(self.market))
        self.growth = 1.0  # the factor by which fees have grown the reserves
        self.rebalancing_loss = self.volume = self.arbitrage = 0.0
        self.rounding = self.turnover = 0.0  # both as shares of the value
        self.refused: Counter[str] = Counter()
        self.warnings: dict[str, str] = {}
        self._largest = 0.0, 0, 0  # the value, the side and the units of the largest trade
        self._reasons: dict[str, str] = {}
        sizes = self.arbitrageur.size(0), self.arbitrageur.size(1)
        self.fee: fees.StatedFee | fees.MeasuredFee
        if trades := fees.statement(venue.state.app.plain.kinds[0].plain):
            self.fee = fees.StatedFee(venue, trades)
        else:
            self.fee = fees.MeasuredFee(venue, sizes)

    def check_fee(self) -> None:
        """Hold a stated fee against trial trades in the present state."""
        if isinstance(self.fee, fees.StatedFee) and "stated" not in self.warnings:  # noqa: SIM102
            if doubt := next(filter(None, self._doubts(self.fee)), ""):
                self.warnings["stated"] = f"{doubt}: check fee= in its Trades(..)"

    def _doubts(self, fee: fees.StatedFee) -> Iterator[str]:
        for part in (1_000, 10_000):
            yield fees.doubt_about(fee, self.venue, 0, int(self.arbitrageur.size(0) / part))
        with suppress(InvalidInput):  # a class need not state the fee of a trade that is never made
            _, side, units = self._largest
            if units:
                yield fees.doubt_about(fee, self.venue, side, units)
            else:
                yield fees.doubt_about_product(fee, self.venue)

    def _turned(self, price: float) -> float:
        """Convert between the price of `base`, and that of the exchange's first token."""
        return 1 / price if self.base else price

    def worth(self, side: int, units: float, price: float | None = None) -> float:
        """The value of an amount, by default at the market's price."""
        return units * (price or self.market) if side == self.base else units

    def value(self, reserves: Sequence[float], price: float | None = None) -> float:
        """The value of an amount of each token."""
        return reserves[self.base] * (price or self.market) + reserves[1 - self.base]

    def price(self) -> float | None:
        """The exchange's own price, without its fee. None if it cannot be measured."""
        price = self.arbitrageur.own_price()
        return price and self._turned(price)

    def step(self, market: float, orders: Sequence[Order], unit: float) -> None:
        """Move the market. The arbitrageur trades first, and again after each trader."""
        venue = self.venue
        had = self.value(venue.market.reserves)
        venue.mine()
        self.market, self.arbitrageur.price = market, self._turned(market)
        untraded, growth = self.value(venue.market.reserves), self.growth
        self.take_arbitrage()
        for order in orders:
            side = self.base if order.sells else 1 - self.base
            units = int(order.size * unit / self.worth(side, 1))
            if (fill := venue.market.tried(side, units)) is None:
                self._note_refusal(side, units)
                continue
            fill = tight(venue.market, side, fill)
            least = self.worth(side, fill.paid) * (1 - order.tolerance)
            if self.worth(1 - side, fill.taken) >= least:
                self.volume += self.trade(side, fill)
                self.take_arbitrage()
        # A rebalancing portfolio makes the same trades at the market's price, and so loses nothing.
        without_fees = self.value(venue.market.reserves) * growth / self.growth
        self.rebalancing_loss += (untraded - without_fees) / had

    def take_arbitrage(self) -> None:
        """Trade for as long as the exchange's price, with its fee, beats the market's."""
        arbitrageur = self.arbitrageur
        for side in (0, 1):
            if not arbitrageur.take(side, arbitrageur.price, self._arbitrage):
                self.warnings["limit"] = (
                    f"limits its trades, and {MAX_TRADES} in a row did not bring it to the "
                    "market's price: its losses are too low. Use smaller steps of the price"
                )
        for side in (0, 1):
            if not arbitrageur.rate(side).units and self.venue.market.reserves[1 - side]:
                reason = self._note_refusal(side, int(arbitrageur.size(side) / 1_000))
                if reason and not arbitrageur.rate(1 - side).units:
                    self.warnings["stuck"] = f"has refused all trades in a step: {reason}"

    def _arbitrage(self, side: int, fill: Fill) -> None:
        self.arbitrage += self.trade(side, fill)

    def _note_refusal(self, side: int, units: int) -> str:
        """Count a refusal. Those that differ only in their numbers count as the first of them."""
        if reason := units > 0 and self.venue.refusal(side, units):
            self.refused[self._reasons.setdefault(refusal_kind(reason), reason)] += 1
        return reason or ""

    def trade(self, side: int, fill: Fill) -> float:
        """Make a trade, and return its value.

        Its fee buys a share of the reserves, at the exchange's price after the trade.
        """
        venue = self.venue
        if isinstance(self.fee, fees.StatedFee):
            fee: fees.Units | None = self.fee.of(venue, side, fill)
            self._largest = max(self._largest, (self.worth(side, fill.paid), side, fill.paid))
            trade = venue.make(side, fill, shows=True)
        else:
            rate = self.arbitrageur.rate(side).units
            trade = venue.make(side, fill, shows=True)
            fee = self.fee.of(venue, trade, rate)
        if fee is None:
            self.growth = math.nan
        elif trade.paid:
            price = self.price()
            kept = self.worth(side, fee[0], price) + self.worth(1 - side, fee[1], price)
            kept -= self.value(trade.to_others, price)
            if (value := self.value(venue.market.reserves, price)) > max(kept, 0):
                self.growth *= value / (value - kept)
                self.rounding += min(self.market, 1) / 2 / value
                self.turnover += self.worth(side, trade.paid, price) / value
        return self.worth(side, trade.paid)

    def depth(self) -> float:
        """The value that trades within `DEPTH` of the market's price: the mean of both sides."""
        sides = (self.base, 1 - DEPTH), (1 - self.base, 1 + DEPTH)
        paid = ((s, self.arbitrageur.depth(s, self._turned(self.market * n))) for s, n in sides)
        return sum(self.worth(*each) for each in paid) / 2

    def measures(self) -> tuple[float | None, ...]:
        """`MEASURES` without the depth. Gains are shares of what the first reserves are worth."""
        value, held = self.value(self.venue.market.reserves), self.value(self.first)
        bare = value / self.growth
        flows = self.volume, self.arbitrage
        shares = (value - bare) / held, bare / held - 1, value / held - 1, self.rebalancing_loss
        return self.market, self.price(), value, *flows, *shares

    def ended(self, columns: Columns) -> Played:
        """The result. Where one fee is unknown, no part of `result` is given."""
        if math.isnan(self.growth):
            assert isinstance(self.fee, fees.MeasuredFee)
            columns |= {key: [math.nan] * len(columns[key]) for key in PARTS}
            self.warnings["fee"] = (
                f"has no figures for fees, IL and LVR, because {self.fee.trouble}: {fees.HINT}"
            )
        elif isinstance(self.fee, fees.MeasuredFee) and self.fee.estimate:
            share, error = self.fee.estimate
            self.warnings["estimate"] = (
                "has too few units to show its fee exactly. Its fees, IL and LVR assume a fixed "
                f"fee for both directions, which is then {share:z.4%} ± {error:.4%}, and no "
                f"roundings: {fees.HINT}"
            )
        elif isinstance(self.fee, fees.MeasuredFee) and self.fee.is_assumed:
            self.warnings["fee"] = f"is taken to have one fee for both directions: {fees.HINT}"
        if not math.isnan(self.growth) and self.rounding > max(
            abs(math.log(self.growth)) / 10, self.turnover / 10_000, 1e-5
        ):
            self.warnings["units"] = (
                f"has so few units that roundings gain it about {self.rounding:.3%}, which blur "
                "its fees, IL and LVR: multiply both reserves by a million"
            )
        return Played(columns, dict(self.refused), self.warnings)


def refusal_kind(reason: str) -> str:
    """A refusal's text and line, without the numbers that failed."""
    return re.sub(r"(?<![:\w])(?<!line )-?\d[\d,]*", "", reason)


def samples(steps: int, count: int) -> list[int]:
    """About `count` steps at even distances, with the first and the last."""
    return [*range(0, steps, math.ceil(steps / count)), steps]


def played(  # noqa: PLR0917 -- one caller
    entry: Entry,
    path: Sequence[float],
    orders: Iterator[list[Order]],
    unit: float,
    sampled: Sequence[int],
    advance: Callable[[], object] | None,
) -> Played:
    """Play the prices of `path`. Depth is measured, and `advance` called, at the `sampled` steps.

    Without `advance`, only these steps are kept.
    """
    play, is_sampled, is_checked = Play(entry), {*sampled}, {*sampled[::5]}
    columns: Columns = {key: [] for key in MEASURES}
    for step, price in enumerate(path):
        if step:
            play.step(price, next(orders), unit)
        if step in is_checked:
            play.arbitrageur.check_probes()
        if step in is_checked or step == sampled[-1]:
            play.check_fee()
        depth = None
        if step in is_sampled:
            depth = play.depth()
            if advance is not None:
                advance()
        elif advance is None:
            continue
        for column, number in zip(columns.values(), (*play.measures(), depth), strict=True):
            column.append(number)
    return play.ended(columns)
