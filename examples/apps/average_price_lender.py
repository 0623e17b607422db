"""A lender without an oracle: it values gold at a day's average price in the gallery's Uniswap.

Operators accept two heights, so a thief can make a false price count for one block at no risk. One
block can raise the arithmetic mean without a limit, but hardly lower it. For the harmonic mean, the
opposite holds. So the lender lends at the harmonic mean, and liquidates at the arithmetic one: a
false block can delay a loan or a liquidation, but it cannot cause one. To shorten such a delay, the
liquidation price rises by at most a quarter in a day.

No average is safe in a small pair. A thief can repeat the false block all day, and pays only the
pair's fees: about 15 % of its dollars, to lower the price by a third and liquidate each full loan.
So lend less than a tenth of the pair's dollars, and withdraw when its providers leave.

The two sums are those of Uniswap's ExampleOracleSimple. An average of over two days may hide a
crash, so after such a gap the lender waits for a new day's average. For interest, see
lending_market.py.
"""

from typing import Annotated

import grail
from grail import U64, U128, Call, Guarded, Owner, Step, Token, action, invariant

if not __package__:  # a copy of this file uses the pair in its folder
    from uniswap_v2 import ONE, WRAP, Pair
else:
    from grail.examples.apps.uniswap_v2 import ONE, WRAP, Pair  # type: ignore[import-not-found, no-redef]

DAY = 144

Dollars = Annotated[U64, grail.AmountOf("usd")]
Gold = Annotated[U64, grail.AmountOf("gold")]


class Lender(grail.PooledApp):
    """Lends its owner's dollars against gold, up to half of the gold's worth."""

    gold: Token
    usd: Token
    pair: Pair
    owner: Owner
    price: U128  # for loans, in dollars times `ONE`; the deployer's only limits the first average
    liquidation_price: U128 = 0
    price_sum: U128 = 0  # the pair's `price_sum0` at the last update
    inverse_sum: U128 = 0  # and its `price_sum1`
    updated: U64 = 0  # the height of the last update
    update_by: U64 = 0  # the last height at which an update takes an average
    fresh_until: U64 = 0  # the last height at which `price` is recent enough for a loan
    min_debt: U64 = 0

    class Loan(Guarded):
        """Holds the pledged gold."""

        borrower: Owner
        debt: U64

    def start(self, tx: Call, amount: Dollars, min_debt: Dollars = 0) -> None:
        """The deployer provides the dollars. `min_debt` should be worth a liquidation's fee."""
        self.min_debt = min_debt
        self.liquidation_price = self.price
        tx.pay_in(self.usd, amount)

    def value(self, gold: Gold) -> U128:
        """What this gold is worth in dollars, as the pledge of a new loan."""
        return gold * self.price // ONE

    @action
    def update(self, tx: Call) -> None:
        """Take the pair's average prices since the last update. Anybody may, once a day."""
        is_right = (self.pair.token0, self.pair.token1) == (self.gold, self.usd)
        tx.require(is_right, "the pair does not price gold in dollars")
        blocks = tx.height - self.updated
        if tx.height <= self.update_by:  # else the update only begins a new day
            tx.require(blocks >= DAY, "the last update is less than a day old")
            arithmetic_mean = self.pair.average_price(self.price_sum, blocks)
            inverse_mean = (self.pair.price_sum1 + WRAP - self.inverse_sum) % WRAP // blocks
            harmonic_mean = ONE * ONE // max(inverse_mean, 2)  # with 1, it would not fit a U128

            limit = self.liquidation_price + self.liquidation_price // 4 + 1
            self.liquidation_price = min(arithmetic_mean, limit)
            self.price = min(harmonic_mean, self.liquidation_price)  # so a new loan is safe
            self.fresh_until = tx.height + 2 * DAY

        self.price_sum = self.pair.price_sum0
        self.inverse_sum = self.pair.price_sum1
        self.updated = tx.height
        self.update_by = tx.height + 2 * DAY

    @action
    def borrow(self, tx: Call, amount: Dollars, pledge: Gold) -> None:
        """Borrow dollars against gold."""
        tx.require(tx.height <= self.fresh_until, "the price is old: call update, a day apart")
        tx.require(2 * amount <= self.value(pledge), "too small a pledge")
        tx.require(amount >= self.min_debt, "nobody would liquidate so small a debt")
        tx.open(self.Loan(borrower=tx.sender, debt=amount), {self.gold: pledge})
        tx.pay_out(self.usd, amount)

    @action
    def repay(self, tx: Call, loan: Loan) -> None:
        """Pay a debt and get its gold. Anybody may, once it is 3/4 of the gold's worth."""
        worth = loan.holds(self.gold) * self.liquidation_price // ONE
        is_unsafe = 4 * loan.debt >= 3 * worth
        tx.require((tx.sender == loan.borrower) | is_unsafe, "this is somebody else's safe loan")
        tx.pay_in(self.usd, loan.debt)
        tx.close(loan)

    @action
    def withdraw(self, tx: Call, amount: Dollars) -> None:
        """The owner takes dollars that are not lent."""
        tx.require(tx.sender == self.owner, "only the owner may")
        tx.pay_out(self.usd, amount)

    @invariant
    def the_price_is_an_average(self, step: Step) -> bool:
        """An update takes both means of one to two days, and at most a quarter more."""
        was, pair = step.before, self.pair
        if step.action != "update":
            return True

        blocks = step.height - was.updated
        price, liquidation_price, until = was.price, was.liquidation_price, was.fresh_until
        if was.updated and blocks <= 2 * DAY:
            mean = (pair.price_sum0 - was.price_sum) % WRAP // max(blocks, 1)
            inverse_mean = (pair.price_sum1 - was.inverse_sum) % WRAP // max(blocks, 1)
            liquidation_price = min(mean, liquidation_price * 5 // 4 + 1)
            price = min(ONE * ONE // max(inverse_mean, 2), liquidation_price)
            until = step.height + 2 * DAY

        return (
            (pair.token0, pair.token1) == (self.gold, self.usd)
            and (blocks >= DAY or not was.updated)
            and (self.price, self.liquidation_price) == (price, liquidation_price)
            and (self.price_sum, self.inverse_sum) == (pair.price_sum0, pair.price_sum1)
            and (self.updated, self.fresh_until) == (step.height, until)
        )

    @invariant
    def new_loans_are_safe(self, _: Step) -> bool:
        """Gold never counts for more in a loan than in a liquidation."""
        return self.price <= self.liquidation_price

    @invariant
    def loans_are_covered(self, step: Step) -> bool:
        """A borrower gets what he owes, at most half of his pledge's worth at a recent price."""
        return step.action != "borrow" or [
            loan.debt == step.gets(step.sender, self.usd)
            and 2 * loan.debt * ONE <= loan.holds(self.gold) * self.price
            and loan.debt >= self.min_debt
            and step.height <= self.fresh_until
            for loan in step.opened(self.Loan)
        ] == [True]

    @invariant
    def owners_keep_their_coins(self, step: Step) -> bool:
        """A loan ends only for its debt, which a stranger may pay only if it is unsafe."""
        return step.action != "repay" or [
            self.holds(self.usd) == step.before.holds(self.usd) + loan.debt
            and (
                step.sender == loan.borrower
                or 4 * loan.debt >= 3 * (loan.holds(self.gold) * self.liquidation_price // ONE)
            )
            for loan in step.closed(self.Loan)
        ] == [True]

    @invariant
    def owners_keep_the_pool(self, step: Step) -> bool:
        """Only the owner withdraws."""
        return step.action != "withdraw" or step.sender == self.owner


def main(net: grail.Connection) -> Lender:
    """Bob borrows. Gold falls in the pair, and a day later alice pays his debt for his gold."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    net.mine()
    alice.transfer(gold, 10**7, to=bob)
    first = Pair(token0=gold, token1=usd, keeper=alice)
    pair = alice.deploy(first, amount0=10**9, amount1=4 * 10**9, name="PAIR")
    net.mine()
    terms = Lender(gold=gold, usd=usd, pair=pair, owner=alice, price=4 * ONE)
    lender = alice.deploy(terms, amount=10**8, min_debt=1_000, name="LENDER")
    net.mine()
    bob.use(lender.update())  # this begins the first day
    net.mine(DAY)
    bob.use(lender.update())
    [loan] = bob.use(lender.borrow(2 * 10**6, pledge=10**6)).opened
    for _ in range(3):
        alice.use(pair.sell(gold, 10**8))
        net.mine()
    print("after the sales, his gold still counts as", lender.value(10**6), "USD")
    net.mine(DAY)
    alice.use(lender.update())
    print("a day later it counts as", lender.value(10**6), "USD")
    print("alice pays his debt:", alice.use(lender.repay(loan)).gets)
    return lender


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
