"""An index fund of three tokens, each of which trades for dollars on an exchange of any kind.

A share is a fixed number of units of each token, as an ETF's creation unit is. So no share is ever
valued at a price that somebody could move, and each investor sets the limits of their own trades.
A bad exchange can cost only the investor who trades on it: `redeem` needs no exchange.
"""

from typing import Annotated, Any

import grail
from grail import U64, Call, Length, Step, Token, action, invariant
from grail.examples.apps.stable_swap import StableSwap  # type: ignore[import-not-found]
from grail.examples.apps.uniswap_v2 import Pair  # type: ignore[import-not-found]

SIZE = 3

Dollars = Annotated[U64, grail.AmountOf("usd")]
Shares = Annotated[U64, grail.AmountOf("own_token")]


class IndexFund(grail.PooledApp):
    """Holds `units[i]` of `tokens[i]` for each share, and trades that token on `exchanges[i]`."""

    usd: Token
    tokens: list[Token] = [...] * SIZE
    units: list[U64] = [...] * SIZE  # type: ignore[list-item]
    exchanges: list[grail.Exchange] = [...] * SIZE  # type: ignore[list-item]

    def start(self, tx: Call) -> None:
        """Reject a token that is no part of a share."""
        for units in self.units:
            tx.require(units > 0, "a share needs some of each token")

    @action
    def buy(
        self, tx: Call, shares: Shares, budgets: Annotated[list[Dollars], Length(SIZE)]
    ) -> None:
        """Spend at most these dollars on each token. You get the shares, and all that is left."""
        for index, token in enumerate(self.tokens):
            budget = budgets[index]
            needed = shares * self.units[index]
            tx.pay_in(self.usd, budget)
            bought = tx.swap(
                self.exchanges[index], self.usd, budget, get=token, min_out=needed, partial=True
            )
            tx.pay_out(token, bought - needed, allow_zero=True)
        tx.leave(self.usd, 0)  # an exchange may take less than its budget
        tx.mint(shares)

    @action
    def sell(self, tx: Call, shares: Shares, min_out: Dollars) -> None:
        """Sell the tokens of these shares, for at least so many dollars in all."""
        for token, units, exchange in zip(self.tokens, self.units, self.exchanges, strict=True):
            tx.swap(exchange, token, shares * units, get=self.usd, min_out=1, partial=True)
        tx.require(self.holds(self.usd) >= min_out, "too few dollars")
        tx.leave(self.usd, 0)
        self.redeem(tx, shares)  # pays out what an exchange has not taken

    @action
    def redeem(self, tx: Call, shares: Shares) -> None:
        """Give shares back for their tokens."""
        tx.burn(shares)
        for token, units in zip(self.tokens, self.units, strict=True):
            tx.leave(token, self.shares * units)

    @invariant
    def shares_are_backed(self, _step: Step) -> bool:
        """The fund holds exactly the tokens of its shares, and no dollars."""
        return self.holds(self.usd) == 0 and all(
            units > 0 and self.holds(token) == self.shares * units
            for token, units in zip(self.tokens, self.units, strict=True)
        )

    @invariant
    def investors_get_their_limits(self, step: Step) -> bool:
        """A buyer pays at most the budgets, and a seller gets at least `min_out`."""
        if step.action == "buy":
            return bool(-step.gets(step.sender, self.usd) <= sum(step.args.budgets))
        return step.action != "sell" or step.gets(step.sender, self.usd) >= step.args.min_out


def main(net: grail.Connection) -> IndexFund:
    """Bob buys an index that trades on three kinds of exchange, and leaves in both ways."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    names = "USD", "GOLD", "OIL", "USDT"
    usd, gold, oil, usdt = (alice.issue(10**12, name).token for name in names)
    net.mine()
    alice.transfer(usd, 10**7, to=bob)
    pair = Pair(token0=gold, token1=usd, keeper=alice)
    pool = grail.Pool(asset_a=oil, asset_b=usd, fee=30)
    exchanges: list[Any] = [
        alice.deploy(pair, amount0=10**9, amount1=4 * 10**9, name="PAIR"),
        alice.deploy(pool, a=10**9, b=2 * 10**9, name="POOL"),
        alice.deploy(StableSwap(token0=usdt, token1=usd), amount=10**9, name="STABLE"),
    ]
    net.mine()
    index = IndexFund(usd=usd, tokens=[gold, oil, usdt], units=[1, 2, 4], exchanges=exchanges)
    fund = alice.deploy(index, name="INDEX")
    net.mine()
    print("bob buys:", bob.use(fund.buy(10_000, [40_500] * SIZE)).gets)
    print("bob sells half:", bob.use(fund.sell(5_000, min_out=59_000)).gets)
    print("bob redeems a tenth:", bob.use(fund.redeem(1_000)).gets)
    return fund


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
