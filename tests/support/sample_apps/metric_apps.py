"""Small apps with metrics: one with coins and a price, and one with maps, shares and a peer."""

import math
from typing import Annotated

import grail
from grail import U64, Map, OracleKey, Owner, Price, Set, Token, action, metric

Dollars = Annotated[U64, grail.AmountOf("usd")]
Gold = Annotated[U64, grail.AmountOf("gold")]
Shares = Annotated[U64, grail.AmountOf("own_token")]
Quote = Annotated[Price, grail.PriceOf("gold", "usd")]

RUNS = []
"""The names of the metrics that have run."""


class Pawnshop(grail.PooledApp):
    usd: Token
    gold: Token
    oracle: OracleKey
    age: U64 = 0

    class Loan(grail.Guarded):
        owner: Owner
        debt: Dollars

    def start(self, tx, cash: Dollars):
        tx.pay_in(self.usd, cash)

    def before(self, tx):
        self.age += tx.blocks_since_last

    def owed(self, loan: Loan) -> Dollars:
        return loan.debt

    @action
    def pawn(self, tx, gold: Gold):
        tx.open(self.Loan(owner=tx.sender, debt=0), {self.gold: gold})

    @action
    def borrow(self, tx, loan: Loan, amount: Dollars, price: Quote):
        price.require_signed(self.oracle, within=1)
        tx.require(tx.sender == loan.owner)
        loan.debt += amount
        tx.require(loan.debt <= price.of(loan.holds(self.gold)))
        tx.pay_out(self.usd, amount)

    @action
    def redeem(self, tx, loan: Loan):
        tx.require(tx.sender == loan.owner)
        tx.pay_in(self.usd, loan.debt)
        tx.close(loan)

    @metric(minimum=1)
    def health_factor(self, loan: Loan, price: Quote):
        """Below 1, the gold does not cover the debt."""
        RUNS.append("health_factor")
        return price.of(loan.holds(self.gold)) / self.owed(loan) if loan.debt else math.inf

    @metric
    def cash(self, token: Token) -> Annotated[U64, grail.AmountOf("token")]:
        RUNS.append("cash")
        return self.holds(token)

    @metric
    def blocks(self):
        return self.age


class Club(grail.PooledApp):
    usd: Token
    shop: Pawnshop
    paid: Map[Owner, Dollars] = Map(capacity=7)
    visits: Set[tuple[Owner, U64]] = Set(capacity=7)

    @action
    def join(self, tx, amount: Dollars):
        tx.pay_in(self.usd, amount)
        tx.mint(amount)
        self.paid[tx.sender] += amount

    @action
    def visit(self, tx, day: U64):
        self.visits.add((tx.sender, day))

    @metric(percent=True)
    def part(self, who: Owner):
        return self.paid[who] / max(1, sum(self.paid.values()))

    @metric
    def stake(self, shares: Shares) -> Dollars:
        return shares

    @metric
    def shop_cash(self) -> Dollars:
        return self.shop.holds(self.usd)


def open_pawnshop(net, rules=Pawnshop):
    """Deploy SHOP with 10,000 USD, and let bob pawn 1 GOLD. No price is set."""
    alice, bob, olga = map(net.wallet, ("alice", "bob", "olga"))
    usd = alice.issue("100000 USD", "USD", decimals=6).token
    gold = bob.issue("100 GOLD", "GOLD", decimals=3).token
    shop = alice.deploy(rules(usd=usd, gold=gold, oracle=olga), cash="10000 USD", name="SHOP")
    bob.use(shop.pawn("1 GOLD"))
    return shop, alice, bob, olga
