"""A simulation with a lender against ETH and GOLD, and a pool for each, for tests of markets."""

from typing import Annotated

import grail
from grail import I64, U64, Call, OracleKey, Owner, Price, Token

FIRST_PRICES = {"ETH": 2_000, "GOLD": 50}
DECIMALS = {"USD": 6, "ETH": 9, "GOLD": 8}

EthPrice = Annotated[Price, grail.PriceOf("eth", "usd", names_token=True)]
GoldPrice = Annotated[Price, grail.PriceOf("gold", "usd", names_token=True)]


class Lender(grail.PooledApp):
    """From 90 % on, a liquidator buys all of a loan's collateral for the debt, or at 5 % off."""

    usd: Token
    eth: Token
    gold: Token
    oracle: OracleKey

    class Loan(grail.Guarded):
        owner: Owner
        token: Token
        debt: U64

    @grail.action
    def borrow(self, tx: Call, token: Token, collateral: U64, debt: U64):
        tx.require(token in (self.eth, self.gold), "not a collateral")
        loan = tx.open(self.Loan(owner=tx.sender, token=token, debt=debt))
        tx.pay_in(token, collateral, to=loan)
        tx.pay_out(self.usd, debt)

    def _worth(self, loan, eth_price, gold_price):
        price = eth_price if loan.token == self.eth else gold_price
        return price.of(loan.holds(loan.token))

    @grail.action
    def liquidate(self, tx: Call, loan: Loan, eth_price: EthPrice, gold_price: GoldPrice):
        eth_price.require_signed(self.oracle, within=1, of=self.eth)
        gold_price.require_signed(self.oracle, within=1, of=self.gold)
        worth = self._worth(loan, eth_price, gold_price)
        tx.require(loan.debt * 100 > worth * 90, "this loan is healthy")
        tx.pay_in(self.usd, min(loan.debt, worth * 95 // 100))
        tx.close(loan)

    @grail.metric(claim=True)
    def equity(
        self, loan: Loan, token: Token, eth_price: EthPrice, gold_price: GoldPrice
    ) -> Annotated[I64, grail.AmountOf("token")]:
        if self._worth(loan, eth_price, gold_price) < loan.debt:
            return 0
        return -loan.debt if token == self.usd else loan.holds(token)


def to_units(amount, token):
    return round(amount * 10 ** DECIMALS[token])


class LendingTown:
    """Each loan is a token, its amount and a debt in USD. `reserve` is each pool's USD."""

    def __init__(self, *loans, reserve=1_000_000):
        self.sim = sim = grail.simulate()
        self.alice, self.bob, self.olga = map(sim.wallet, ("alice", "bob", "olga"))
        usd, eth, gold = (
            self.alice.issue(10**17, name, decimals=decimals).token
            for name, decimals in DECIMALS.items()
        )
        lender = Lender(usd=usd, eth=eth, gold=gold, oracle=self.olga)
        self.app = self.alice.deploy(lender, name="LEND")
        sim.mint(usd, 10**14, to=self.app)
        self.olga.set_price(self.app, "2000 USD per ETH", "50 USD per GOLD")

        # The second pool has the unit of account first.
        self.pools = [
            self.deploy_pool("PE", "ETH", "USD", reserve),
            self.deploy_pool("PG", "USD", "GOLD", reserve),
        ]
        for token, collateral, debt in loans:
            units = to_units(collateral, token)
            sim.mint(token, units, to=self.bob)
            self.bob.use(self.app.borrow(token, units, to_units(debt, "USD")))

    def deploy_pool(self, name, first, second, reserve, fee=30):
        a, b = (to_units(reserve / FIRST_PRICES.get(token, 1), token) for token in (first, second))
        pool = grail.Pool(asset_a=first, asset_b=second, fee=fee)
        return self.alice.deploy(pool, a=a, b=b, name=name)

    def make_market(self, prices, exchanges=None, **options):
        options = {"traders": None, "oracle": self.olga, "fee_rate": 0} | options
        return grail.Market(exchanges or self.pools, prices, **options)
