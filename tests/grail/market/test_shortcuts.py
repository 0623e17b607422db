"""A market makes the same trades as one that runs every quote, whatever an exchange does."""

from typing import Annotated

import pytest
from scenarios.trading_town import DOLLARS, SATS, Town, list_filled

import grail
from grail import U64, Call, Map, OracleKey, Price, Token, action
from grail.contract.execution.plain.app import PlainApp
from grail.market import sizes
from grail.market.venue import Venue

Quote = Annotated[Price, grail.PriceOf("btc", "usd")]


class Plain(grail.PooledApp):
    """A constant product that pays `_bonus` percent more. Its declaration hides that."""

    btc: Token
    usd: Token
    trades = grail.Trades("btc", "usd", "sell", fee=0.01)

    def start(self, tx: Call):
        tx.pay_in(self.btc, SATS)
        tx.pay_in(self.usd, DOLLARS)

    def _bonus(self, _tx, _share):
        return 0

    def _trade(self, tx, token, amount, bonus):
        other = self.usd if token == self.btc else self.btc
        net = amount * (99 + bonus) // 100
        tx.pay_out(other, net * self.holds(other) // (self.holds(token) + net))
        tx.pay_in(token, amount)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        self._trade(tx, token, amount, self._bonus(tx, amount * 1_000 // self.holds(token)))


def declare_again():
    """A subclass that overrides a method does not inherit the fee."""
    return grail.Trades("btc", "usd", "sell", fee=0.01)


class Discount(Plain):
    trades = declare_again()

    def _bonus(self, _tx, share):
        return 2 if share > 12 else 0


class HiddenHeight(Plain):
    trades = declare_again()

    def _bonus(self, tx, _share):
        return 3 if getattr(tx, "HEIGHT".lower()) % 9 == 0 else 0


class HeightInBefore(Plain):
    bonus: U64 = 0
    trades = declare_again()

    def before(self, tx: Call):
        self.bonus = grail.where(tx.height % 9 == 0, 3, 0)

    def _bonus(self, _tx, _share):
        return self.bonus


class Cap(Plain):
    trades = declare_again()

    def _bonus(self, tx, share):
        tx.require(share < 10, "too large a trade")
        return 0


class CheapAfterTrades(Plain):
    count: U64 = 0
    trades = declare_again()

    def _bonus(self, _tx, _share):
        self.count += 1
        return 3 if self.count % 3 == 0 else 0


class BonusInMap(Plain):
    bonuses: Map[U64, U64] = Map()
    trades = declare_again()

    def _bonus(self, _tx, _share):
        return self.bonuses[0]


class Oracle(Plain):
    oracle: OracleKey
    trades = declare_again()

    @action
    def sell(self, tx: Call, token: Token, amount: U64, price: Quote):
        price.require_signed(self.oracle, within=1)
        self._trade(tx, token, amount, grail.where(price.value % 5 == 0, 3, 0))


def play(app_class):
    town = Town()
    oracle = {"oracle": town.olga} if app_class is Oracle else {}
    app = town.alice.deploy(app_class(btc=town.btc, usd=town.usd, **oracle))
    if oracle:
        town.olga.set_price(app, "95000 USD per BTC")
    rival = town.alice.deploy(
        grail.Pool(asset_a=town.btc, asset_b=town.usd, fee=30), a=SATS, b=DOLLARS
    )
    walk = grail.random_walk(80, volatility=0.002, seed=3)
    traders = grail.Traders(per_step=0.4, size=0.004, tolerance=0.05)
    market = grail.Market({"app": app, "rival": rival}, walk, traders=traders, **oracle)
    if app_class is BonusInMap:
        market.on_step(
            lambda step: (
                step.number % 9 > 1 or town.sim.set(app, bonuses={0: 3 - step.number % 9 * 3})
            )
        )
    market.run()
    assert {trade.exchange for trade in list_filled(market)} == {"app", "rival"}
    return [*market.trades], str(market.exchanges)


@pytest.mark.filterwarnings("ignore::grail.DeployWarning")
@pytest.mark.parametrize(
    "app_class",
    [Plain, Discount, HiddenHeight, HeightInBefore, Cap, CheapAfterTrades, BonusInMap, Oracle],
)
def test_no_shortcut_changes_a_trade(app_class, monkeypatch):
    run = PlainApp.run
    runs = []

    def count_run(app, name, *arguments, **options):
        runs.append(name in {"sell", "swap"})
        return run(app, name, *arguments, **options)

    monkeypatch.setattr(PlainApp, "run", count_run)
    with_shortcuts = play(app_class)
    fewer_runs = sum(runs)
    runs.clear()
    monkeypatch.setattr(Venue, "may_change_with_height", True)
    for module in "simulated", "meter":
        monkeypatch.setattr(f"grail.market.{module}.estimate_call_vbytes", sizes._measure_calls)
    assert play(app_class) == with_shortcuts
    assert fewer_runs < sum(runs)
