"""Plays a market on one exchange, and keeps its accounts. Copy this file to change the market.

It uses only public calls: `sim.pool`, its quotes, and `wallet.swap`. Prices and values are in
units of the second token of `tokens`.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from grail.comparison.arbitrage import best_amount
from grail.comparison.market import Order
from grail.errors import InsufficientFunds, InvalidInput, LimitMissed, Unsatisfied

DEPTH = 0.02
"""Depth is what an exchange trades within this share of the market's price."""

LEAST_MARGIN = 0.0001
"""The arbitrageur ignores a gap between the prices that is smaller than this share."""

MAX_ARBITRAGES = 20
"""Maximum number of the arbitrageur's trades in a row, where an exchange limits their size."""


class Play:
    """An exchange in a market. It changes the simulation, so give it a copy without `automine`."""

    def __init__(self, sim: Any, app: Any, tokens: Sequence[Any], market: float) -> None:
        self.sim, self.app, self.market = sim, app, market
        self.base, self.quote = tokens
        self.pool = sim.pool(app)
        self.first = self.pool.reserves
        self.trader = sim.wallet("the-market")
        for wallet in sim.wallets():
            for token in tokens:
                if wallet != self.trader and (units := wallet.balance().units(token)):
                    wallet.transfer(token, units, self.trader)
        self.growth = 1.0  # the factor by which fees have grown the reserves
        self.rebalancing_loss = 0.0
        self.volume = self.arbitrage = 0.0
        self.cut_short = False  # whether the arbitrageur has ever stopped with a profit left

    def worth(self, token: Any, units: float, price: float | None = None) -> float:
        """The value of an amount, by default at the market's price."""
        return units * (price or self.market) if token == self.base else units

    def value(self, reserves: Any, price: float | None = None) -> float:
        """The value of both reserves."""
        return self.worth(self.base, reserves[self.base], price) + float(reserves[self.quote])

    def other(self, token: Any) -> Any:
        """The token that this one buys."""
        return self.quote if token == self.base else self.base

    def price(self) -> float | None:
        """The exchange's own price, without its fee. None if it cannot be measured."""
        if (self.pool.fee or 0) < -0.01:  # a reserve's last few units give rates that contradict
            return None
        price: float | None = self.pool.price
        return 1 / price if price and self.pool.pair[0] != self.base else price

    def offer(self, token: Any, units: int) -> Any:
        """The exchange's quote, or None if it refuses."""
        try:
            return self.pool.quote(token, units)
        except (InvalidInput, Unsatisfied):
            return None

    def step(self, market: float, orders: Sequence[Order], unit: float) -> None:
        """Move the market. The arbitrageur trades first, and again after each trader."""
        had = self.value(self.pool.reserves)
        self.sim.mine()
        self.market, self.pool = market, self.sim.pool(self.app)
        untraded, growth = self.value(self.pool.reserves), self.growth
        self.take_arbitrage()
        for order in orders:
            token = self.base if order.sells else self.quote
            offer = self.offer(token, int(order.size * unit / self.worth(token, 1)))
            if offer is not None:
                paid, got = (
                    self.worth(token, offer.paid),
                    self.worth(self.other(token), offer.taken),
                )
                if got >= paid * (1 - order.tolerance):
                    self.volume += self.trade(token, offer)
                    self.take_arbitrage()
        # A rebalancing portfolio makes the same trades at the market's price, and so loses nothing.
        without_fees = self.value(self.pool.reserves) * growth / self.growth
        self.rebalancing_loss += (untraded - without_fees) / had

    def profit(self, token: Any, market: float, units: int) -> float | None:
        """What it gains to pay this amount here, and to trade back in the market."""
        if (offer := self.offer(token, units)) is None:
            return None
        got = self.worth(self.other(token), offer.taken, market)
        return got - self.worth(token, offer.paid, market)

    def best(self, token: Any, market: float) -> int:
        """The most profitable amount to pay, or 0."""
        paid = self.worth(token, 1, market)
        margin = self.worth(self.other(token), self.pool.rate(token), market) / paid - 1
        if margin < LEAST_MARGIN:
            return 0
        guess = min(margin, 1) * self.value(self.pool.reserves) / paid / 4  # as on x * y = k
        return best_amount(partial(self.profit, token, market), int(guess))

    def take_arbitrage(self) -> None:
        """Trade for as long as the exchange's price, with its fee, beats the market's."""
        for token in (self.base, self.quote):
            for _ in range(MAX_ARBITRAGES):
                if not (units := self.best(token, self.market)):
                    break
                self.arbitrage += self.trade(token, self.offer(token, units))
            else:
                self.cut_short = True

    def trade(self, token: Any, offer: Any) -> float:
        """Make a trade, and return its value. Its fee is about half the loss of trading back."""
        before, price, other = self.pool.reserves, self.price(), self.other(token)
        try:
            done = self.trader.swap(self.app, token, offer.fill.offered, least=offer.taken)
        except LimitMissed as exc:
            raise InvalidInput(
                f"{self.app.name} gives the market's wallet less than it quotes: {exc.args[0]}",
                hint="one wallet makes all trades, so a price must not rise with the sender's past",
            ) from exc
        except InsufficientFunds as exc:
            raise InvalidInput(
                f"the wallets have too few tokens to trade on {self.app.name}: {exc}",
                hint="the market trades with what wallets hold: issue 1,000 times the reserves",
            ) from exc
        self.pool = self.sim.pool(self.app)
        fee = self.worth(token, done.gave * self.fee_share(other, offer), price)
        fee -= self.worth(other, done.got - offer.taken, price)  # a discount for this sender
        traded = {token: before[token] + done.gave, other: before[other] - done.got}
        paid_to_others = self.value(traded, price) - self.value(self.pool.reserves, price)
        self.growth *= 1 + (fee - paid_to_others) / self.value(before, price)
        return self.worth(token, done.gave)

    def fee_share(self, bought: Any, offer: Any) -> float:
        """The share of a payment that was a fee. Trading back undoes all but the two fees."""
        back = self.offer(bought, offer.taken)
        if back is None or back.paid != offer.taken:  # the exchange limits the size of a trade
            return max(float(self.pool.fee or 0), 0)
        return float(1 - (back.taken / offer.paid) ** 0.5)

    def depth(self) -> float:
        """The value that trades within `DEPTH` of the market's price: the mean of both sides."""
        total = 0.0
        for token, move in ((self.base, -DEPTH), (self.quote, DEPTH)):
            if units := self.best(token, self.market * (1 + move)):
                total += self.worth(token, self.offer(token, units).paid)
        return total / 2

    def measures(self) -> dict[str, float | None]:
        """The accounts now. Gains and losses are shares of what the first reserves are worth."""
        value, held = self.value(self.pool.reserves), self.value(self.first)
        return {
            "market": self.market,
            "price": self.price(),
            "value": value,
            "volume": self.volume,
            "arbitrage": self.arbitrage,
            "fees": (value - value / self.growth) / held,
            "impermanent loss": value / self.growth / held - 1,
            "result": value / held - 1,
            "LVR": self.rebalancing_loss,
        }
