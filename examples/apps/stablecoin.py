"""A stablecoin on zkBTC, like the first Dai: each unit is somebody's debt, and bitcoin covers it.

The app's shares are the coin, and a price says how many of them one bitcoin is worth. Two of three
oracles must sign it. If they fall silent, borrowers can still add collateral, or repay and leave.

There is no interest and no redemption, so only borrowers and liquidators hold the peg. If bitcoin
falls by over a quarter before anybody liquidates, a debt can outlast its collateral. Nobody repays
that debt, and the coin's holders bear the loss.
"""

from typing import Annotated

import grail
from grail import I64, U64, Call, MedianPrice, OracleKey, Owner, Step, Token, action, invariant

OPEN, SAFE = 170, 150
"""The collateral, in percent of the debt, that a borrower must leave, and that prevents a sale."""

BONUS = 110
"""A liquidator gets collateral for so many percent of what he repays."""

FAR, HOUR = 4, 6
"""A price is within a factor `FAR` of the last one. Each `HOUR` of blocks adds 1 to that factor."""

Collateral = Annotated[U64, grail.AmountOf("btc")]
RawPrice = Annotated[U64, grail.AmountOf(None)]  # of 10^8 units
Quote = Annotated[MedianPrice, grail.PriceOf("btc", "own_token")]
Debt = Annotated[U64, grail.AmountOf("own_token")]
CollateralChange = Annotated[I64, grail.AmountOf("btc")]
DebtChange = Annotated[I64, grail.AmountOf("own_token")]


class Stable(grail.PooledApp):
    """Lock zkBTC, and mint coins against it."""

    btc: Token
    oracle: OracleKey
    least: Debt  # the smallest debt: its bonus should pay for a liquidation's fee
    priced: U64 = 0  # the height of the newest price that was used
    last_price: U64 = 0
    ceiling: U64 = 0  # the most debt of all loans together

    class Loan(grail.Guarded):
        """Holds one borrower's collateral."""

        owner: Owner
        debt: U64

    def start(self, tx: Call, price: RawPrice = 0, ceiling: Debt = 2**64 - 1) -> None:
        """Without today's `price`, nothing checks the oracles' first one."""
        self.priced, self.last_price, self.ceiling = tx.height, price, ceiling

    def _accept(self, tx: Call, price: MedianPrice) -> None:
        """Refuse an old price, and one so far from the last that it may be in another unit."""
        price.require_signed(self.oracle, within=1)
        tx.require(price.at >= self.priced, "a newer price was used")
        last, factor = self.last_price, (FAR * HOUR + price.at - self.priced) // HOUR
        is_near = (price.value <= last * factor) & (last <= price.value * factor)
        tx.require(is_near | (last == 0), "the price is too far from the last one")
        self.priced, self.last_price = price.at, price.value

    @action
    def open(self, tx: Call) -> U64:
        """Open an empty loan. Returns its number."""
        return tx.open(self.Loan(owner=tx.sender, debt=0)).serial

    @action
    def adjust(
        self,
        tx: Call,
        loan: Loan,
        collateral: CollateralChange,
        debt: DebtChange,
        price: Quote,
    ) -> None:
        """Add collateral and debt to your loan. Negative amounts withdraw and repay."""
        tx.require(tx.sender == loan.owner, "this is somebody else's loan")
        self._accept(tx, price)
        if collateral > 0:
            tx.pay_in(self.btc, collateral, to=loan)
        elif collateral < 0:
            tx.pay_out(self.btc, -collateral, out_of=loan)
        loan.debt += debt
        if debt > 0:
            tx.require(loan.debt >= self.least, "nobody would liquidate so small a debt")
            tx.require(self.shares + debt <= self.ceiling, "all debts would pass the ceiling")
            tx.mint(debt)
        elif debt < 0:
            tx.require(not 0 < loan.debt < self.least, "nobody would liquidate so small a debt")
            tx.burn(-debt)
        if debt > 0 or collateral < 0:  # a step that only lowers the risk is always allowed
            worth = price.of(loan.holds(self.btc))
            tx.require(worth * 100 >= loan.debt * OPEN, "too little collateral")

    @action
    def top_up(self, tx: Call, loan: Loan, sats: Collateral) -> None:
        """Add collateral to your loan. This needs no price."""
        tx.require(tx.sender == loan.owner, "this is somebody else's loan")
        tx.pay_in(self.btc, sats, to=loan)

    @action
    def close(self, tx: Call, loan: Loan) -> None:
        """Repay your whole debt and take the collateral. This needs no price."""
        tx.require(tx.sender == loan.owner, "this is somebody else's loan")
        tx.burn(loan.debt, allow_zero=True)
        tx.close(loan)

    @action
    def liquidate(self, tx: Call, loan: Loan, most: Debt, price: Quote) -> tuple[U64, U64]:
        """Repay up to `most` of an unsafe loan, for collateral. Returns both amounts."""
        self._accept(tx, price)
        worth = price.of(loan.holds(self.btc))
        tx.require(worth * 100 < loan.debt * SAFE, "this loan is safe")
        for_sale = min(loan.debt, worth * 100 // BONUS)
        repaid = min(most, for_sale)
        rest = for_sale - repaid
        tx.require(not 0 < rest < self.least, "nobody would liquidate so small a rest")
        sats = price.buys(repaid * BONUS) // 100
        loan.debt -= repaid
        tx.burn(repaid)
        tx.pay_out(self.btc, sats, out_of=loan)
        return repaid, sats

    @grail.metric(claim=True)
    def _collateral_claim(self, loan: Loan, price: Quote) -> Collateral:
        """What closing pays. An owner would abandon a loan that is worth less than its debt."""
        return loan.holds(self.btc) if price.of(loan.holds(self.btc)) >= loan.debt else 0

    @grail.metric(claim=True)
    def _debt_claim(self, loan: Loan, price: Quote) -> DebtChange:
        """What closing costs, as a negative amount."""
        return -loan.debt if self._collateral_claim(loan, price) else 0

    @invariant
    def shares_keep_their_worth(self, step: Step) -> bool:
        """Each coin is a debt within the ceiling, and all collateral lies in loans."""
        debts = sum(loan.debt for loan in step.coins(self.Loan))
        return bool(self.shares == debts <= self.ceiling and self.holds(self.btc) == 0)

    @invariant
    def loans_are_covered(self, step: Step) -> bool:
        """A call moves what was asked. More risk needs cover, and a new debt is not tiny."""
        if step.action == "top_up":
            return bool(step.gets(step.sender, self.btc) == -step.args.sats)
        if step.action != "adjust":
            return True
        args = step.args
        [now] = [each for each in step.coins(self.Loan) if each.serial == args.loan.serial]
        worth = now.holds(self.btc) * args.price.value
        return bool(
            now.debt == args.loan.debt + args.debt
            and step.gets(step.sender, self.btc) == -args.collateral
            and (args.debt <= 0 <= args.collateral or worth * 100 >= now.debt * OPEN * 10**8)
            and (args.debt == 0 or not 0 < now.debt < self.least)
        )

    @invariant
    def owners_keep_their_coins(self, step: Step) -> bool:
        """Others only liquidate an unsafe loan, for the bonus, and leave no tiny rest."""
        if step.action != "liquidate":
            return step.action in {"", "open"} or step.sender == step.args.loan.owner
        loan, price = step.args.loan, step.args.price.value
        repaid, worth = step.before.shares - self.shares, loan.holds(self.btc) * price // 10**8
        return bool(
            worth * 100 < loan.debt * SAFE
            and not 0 < min(loan.debt, worth * 100 // BONUS) - repaid < self.least
            and repaid <= step.args.most
            and step.gets(step.sender, self.btc) == repaid * BONUS * 10**6 // price
        )

    @invariant
    def prices_are_fresh(self, step: Step) -> bool:
        """A price is at most one block older than its call."""
        return step.action not in {"adjust", "liquidate"} or step.args.price.age <= 1

    @invariant
    def prices_never_go_back(self, step: Step) -> bool:
        """No price is older than one that was used before."""
        if step.action not in {"adjust", "liquidate"}:
            return True
        signed_at = max(0, self.height - step.args.price.age)
        return bool(self.priced == signed_at >= step.before.priced)

    @invariant
    def prices_move_in_steps(self, step: Step) -> bool:
        """Each price is near the one before it."""
        if step.action not in {"adjust", "liquidate"}:
            return True
        was, price = step.before, step.args.price.value
        low, high = sorted((was.last_price or price, price))
        factor = FAR + (self.priced - was.priced) // HOUR
        return bool(self.last_price == price and high <= low * factor)


def main(net: grail.Connection) -> Stable:
    """Alice and bob mint dollars, counted in cents. Bitcoin falls, and alice liquidates bob."""
    alice, bob, oracles = net.wallet("alice"), net.wallet("bob"), grail.OracleGroup()
    deposits = [wallet.deposit(10**7) for wallet in (alice, bob)]
    net.mine(6)
    for wallet, deposit in zip((alice, bob), deposits, strict=True):
        wallet.peg_in(deposit)
    terms = Stable(btc=net.zkbtc, oracle=oracles, least=10_000)
    stable = alice.deploy(terms, price=10_000_000, ceiling=10**9, name="USD")
    net.mine()
    for wallet, sats in ((alice, 9 * 10**6), (bob, 10**6)):
        loan = wallet.use(stable.open()).returned
        minted = wallet.use(stable.adjust(loan, sats, 55_000, oracles.sign(stable, 10_000_000)))
        print(f"{wallet.name} mints:", minted.gets)
    net.mine()
    sale = alice.use(stable.liquidate(loan, 55_000, oracles.sign(stable, 8_000_000)))
    print("alice liquidates:", sale.gets)
    print("bob takes the rest:", bob.use(stable.close(loan)).gets)
    return stable


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
