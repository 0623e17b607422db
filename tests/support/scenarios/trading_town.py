"""A simulation with zkBTC at 95,000 USD, for tests of `grail.Market`."""

from uniswap_v2 import Pair
from uniswap_v3 import PoolV3, price_to_root

import grail

SATS, DOLLARS = 10 * 10**8, 950_000 * 10**6
"""The first reserves of a v2 pool, in units."""


class Town:
    def __init__(self, **options):
        self.sim = sim = grail.simulate(**options)
        self.alice, self.lp, self.olga = map(sim.wallet, ("alice", "lp", "olga"))
        self.btc = sim.zkbtc
        self.usd = self.alice.issue("90_000_000 USD", "USD", decimals=6).token
        self.alice.transfer(self.usd, "2_000_000 USD", self.lp)
        for wallet in self.alice, self.lp:
            sim.mint(self.btc, "200 BTC", to=wallet)

    def deploy_v2(self, times=1, app_class=Pair):
        pair = app_class(token0=self.btc, token1=self.usd, keeper=self.alice)
        return self.alice.deploy(pair, amount0=SATS * times, amount1=DOLLARS * times)

    def deploy_v3(self, *ranges, app_class=PoolV3):
        """Each range is an amount with two prices in USD."""
        root = price_to_root(95_000, (8, 6))
        pool = app_class(token0=self.btc, token1=self.usd, root=root, fee=500, spacing=10)
        pool = self.alice.deploy(pool)
        for amount, low, high in ranges:
            prices = f"{low} USD", f"{high} USD"
            self.alice.add_liquidity(self.alice.quote_add_liquidity(pool, amount, prices=prices))
        return pool

    def count(self, wallet, pools):
        """Return a wallet's sats with its zkBTC, and its USD, with what its positions would pay."""
        coins, cash = wallet.balance().sats + wallet.balance(self.btc), wallet.balance(self.usd)
        for pool in pools:
            for position in wallet.liquidity(pool):
                for part in position.amounts, position.fees or {}:
                    coins, cash = coins + part.get("zkBTC", 0), cash + part.get("USD", 0)
        return coins, cash


def list_filled(market, role=None):
    return [trade for trade in market.trades if not trade.problem and role in (None, trade.role)]


def sum_results(market):
    return sum(market.wallets[name]["result"] for name in market.wallets)
