"""A managed fund that trades in the gallery's Uniswap pair, and provides liquidity there.

Investors join while the fund holds only dollars, and leave with their part of all that it holds.
So no share is ever valued at a price that somebody could move. The investors trust the manager: his
limits decide how bad a trade the fund accepts.

The limit of `invest` protects only a fund whose gold and dollars are worth about the same. If one
is in excess, a thief can move the pair's price until the excess goes in too, for no fewer shares.
So `buy` gold for half of the dollars first.
"""

from typing import Annotated

import grail
from grail import U64, Call, Owner, Step, Token, action, invariant

if not __package__:  # a copy of this file uses the pair in its folder
    from uniswap_v2 import Pair
else:
    from grail.examples.apps.uniswap_v2 import Pair  # type: ignore[import-not-found, no-redef]

Dollars = Annotated[U64, grail.AmountOf("usd")]
Gold = Annotated[U64, grail.AmountOf("gold")]
Shares = Annotated[U64, grail.AmountOf("own_token")]
PairShares = Annotated[U64, grail.AmountOf("pair")]


class Fund(grail.PooledApp):
    """Invests its shareholders' dollars in gold, and in a pair of the two."""

    gold: Token
    usd: Token
    pair: Pair
    manager: Owner

    @action
    def join(self, tx: Call, amount: Dollars) -> None:
        """Buy shares for at most these dollars."""
        invested = self.holds(self.gold) + self.holds(self.pair.token)
        tx.require(invested == 0, "the fund has invested, and takes no more money")
        tx.buy_shares(self.usd, amount, of=self.holds(self.usd))

    @action
    def leave(self, tx: Call, shares: Shares) -> None:
        """Give shares back for their part of the dollars, the gold and the pair's shares."""
        for token in (self.gold, self.usd, self.pair.token):
            held = self.holds(token)
            tx.leave(token, held - shares * (held + 1) // (self.shares + 1))  # as in `buy_shares`
        tx.burn(shares)

    @action
    def buy(self, tx: Call, amount: Dollars, least: Gold) -> U64:
        """Spend dollars on at least this much gold, and return how much it is."""
        tx.require(tx.sender == self.manager, "only the manager may")
        before = self.holds(self.gold)
        tx.call(self.pair.sell(self.usd, amount))
        got = self.holds(self.gold) - before
        tx.require(got >= least, "too little gold")
        return got

    @action
    def invest(self, tx: Call, least: PairShares) -> None:
        """Put all that fits the pair's ratio into the pair, for at least these of its shares."""
        tx.require(tx.sender == self.manager, "only the manager may")
        before = self.holds(self.pair.token)
        tx.call(self.pair.add(self.holds(self.pair.token0), self.holds(self.pair.token1)))
        tx.require(self.holds(self.pair.token) - before >= least, "too few shares")

    @action
    def divest(self, tx: Call, shares: PairShares) -> None:
        """Give shares of the pair back, for gold and dollars."""
        tx.require(tx.sender == self.manager, "only the manager may")
        tx.call(self.pair.remove(shares))

    @invariant
    def shares_keep_their_worth(self, step: Step) -> bool:
        """Whoever joins or leaves pays or gets his part of each holding, rounded for the fund."""
        was, now = step.before.shares + 1, self.shares + 1
        return step.action not in {"join", "leave"} or all(
            0 <= (self.holds(token) + 1) * was - (had + 1) * now < was
            for token in (self.gold, self.usd, self.pair.token)
            if (had := step.before.holds(token)) or token == self.usd
        )

    @invariant
    def the_manager_decides(self, step: Step) -> bool:
        """Only the manager trades, and each trade keeps his limit."""
        if step.action not in {"buy", "invest", "divest"}:
            return True
        token = self.gold if step.action == "buy" else self.pair.token
        got = self.holds(token) - step.before.holds(token)
        is_kept = got == -step.args.shares if step.action == "divest" else got >= step.args.least
        return bool(step.sender == self.manager and is_kept)


def main(net: grail.Connection) -> Fund:
    """Bob invests in the fund that alice manages, and leaves after others have traded."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    net.mine()
    alice.transfer(usd, 10**7, to=bob)
    first = Pair(token0=gold, token1=usd, keeper=alice)
    pair = alice.deploy(first, amount0=10**9, amount1=4 * 10**9, name="PAIR")
    net.mine()
    fund = alice.deploy(Fund(gold=gold, usd=usd, pair=pair, manager=alice), name="FUND")
    net.mine()
    bob.use(fund.join(8 * 10**6))
    print("the fund buys gold:", alice.use(fund.buy(4 * 10**6, least=990_000)).returned)
    alice.use(fund.invest(least=1_900_000))
    print("the fund holds:", fund.state.holds)
    net.mine()
    alice.use(pair.sell(gold, 10**7))
    alice.use(fund.divest(10**6))
    print("bob leaves with half:", bob.use(fund.leave(4 * 10**6)).gets)
    return fund


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
