"""Simulated apps with many positions, for `positions.py` and `releases.py`.

`Lender` keeps a loan in a guarded coin. `SellingLender` liquidates with `tx.swap`, so its coins may
hold any token. Both also run on release 0.16.0.
"""

import math
import random
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import grail
from grail import I64, U64, U128, Call, OracleKey, Owner, Price, Token, action

sys.path.append(str(Path(__file__).resolve().parents[1] / "examples" / "apps"))

RAY = 10**18
LIQUIDATIONS_PER_BLOCK = 10

Quote = Annotated[Price, grail.PriceOf("eth", "usd")]
Dollars = Annotated[U64, grail.AmountOf("usd")]
Claim = Annotated[I64, grail.AmountOf("token")]


class Lender(grail.PooledApp):
    """Loans with interest. A liquidator repays one, and takes its collateral."""

    usd: Token
    eth: Token
    oracle: OracleKey
    threshold: U64 = 85
    index: U128 = RAY

    class Loan(grail.Guarded):
        """Holds the collateral. The debt is `units` times the index."""

        owner: Owner
        units: U64

    def before(self, tx: Call) -> None:
        """Add interest."""
        self.index += self.index * 10**12 * tx.blocks_since_last // RAY

    def debt_of(self, loan: Loan) -> Dollars:
        """A loan's debt with its interest."""
        return grail.ceil_div(loan.units * self.index, RAY)

    @action
    def borrow(self, tx: Call, collateral: U64, debt: Dollars, price: Quote) -> None:
        """Open a loan."""
        price.require_signed(self.oracle, within=1)
        tx.require(debt * 100 < price.of(collateral) * self.threshold, "too little collateral")
        units = grail.ceil_div(debt * RAY, self.index)
        tx.open(self.Loan(owner=tx.sender, units=units), {self.eth: collateral})
        tx.pay_out(self.usd, debt)

    def _require_unsafe(self, tx: Call, loan: Loan, price: Quote) -> U64:
        price.require_signed(self.oracle, within=1)
        worth = price.of(loan.holds(self.eth))
        tx.require(self.debt_of(loan) * 100 > worth * self.threshold, "this loan is healthy")
        return worth

    @action
    def liquidate(self, tx: Call, loan: Loan, price: Quote) -> None:
        """Repay an unsafe loan, and take its collateral."""
        worth = self._require_unsafe(tx, loan, price)
        tx.pay_in(self.usd, min(self.debt_of(loan), worth))
        tx.close(loan)

    @grail.metric(minimum=1)
    def health(self, loan: Loan, price: Quote) -> float:
        """Below 1, anybody can liquidate the loan."""
        return price.of(loan.holds(self.eth)) * self.threshold / (100 * self.debt_of(loan))

    @grail.metric(claim=True)
    def equity(self, loan: Loan, token: Token, price: Quote) -> Claim:
        """The collateral and the debt, unless the borrower would walk away."""
        if price.of(loan.holds(self.eth)) < self.debt_of(loan):
            return 0
        return loan.holds(token) if token == self.eth else -self.debt_of(loan)


class SellingLender(Lender):
    """The same, but a liquidation sells the collateral on an exchange."""

    exchange: grail.Exchange

    @action
    def liquidate(self, tx: Call, loan: Lender.Loan, price: Quote) -> None:
        """Sell the collateral of an unsafe loan."""
        worth = self._require_unsafe(tx, loan, price)
        collateral = loan.holds(self.eth)
        tx.pay_out(self.eth, collateral, out_of=loan)
        tx.pay_in(self.eth, collateral)
        tx.swap(self.exchange, self.eth, collateral, get=self.usd, min_out=worth // 2)
        tx.close(loan)


def start_exchange() -> Any:
    """Return a simulation in which kim has USD, ETH, and the pool V2 at 2,000 USD per ETH."""
    from uniswap_v2 import Pair

    sim = grail.simulate()
    kim = sim.wallet("kim")
    usd = kim.issue("9_000_000_000 USD", "USD", decimals=6).token
    eth = kim.issue("9_000_000 ETH", "ETH", decimals=9).token
    pair = Pair(token0=eth, token1=usd, keeper=kim)
    kim.deploy(pair, amount0="100_000 ETH", amount1="200_000_000 USD", name="V2")
    return sim


def start_lender(app_class: type[Lender], loan_count: int = 0) -> Any:
    """Return the simulation of `start_exchange` with the app LEND, whose oracle is olga."""
    sim = start_exchange()
    olga = sim.wallet("olga")
    fields = {"exchange": sim.app("V2")} if app_class is SellingLender else {}
    rules = app_class(usd="USD", eth="ETH", oracle=olga, **fields)
    app = sim.wallet("kim").deploy(rules, name="LEND")
    sim.mint("USD", "100_000_000 USD", to=app)
    olga.set_price(app, "2000 USD per ETH")
    open_loans(sim, loan_count)
    return sim


def open_loans(sim: Any, count: int) -> None:
    """Let so many new wallets borrow 40 to 84 % of the worth of 1 ETH."""
    app = sim.app("LEND")
    rng = random.Random(0)  # noqa: S311 -- no secret
    for number in range(count):
        wallet = sim.wallet(f"b{number}")
        sim.mint("ETH", 10**9, wallet)
        wallet.use(app.borrow(10**9, int(2_000e6 * rng.uniform(0.4, 0.84))))


def make_calm_prices(blocks: int) -> Sequence[float]:
    """Return prices that leave every loan safe."""
    return [1 + 0.001 * (step % 2) for step in range(blocks + 1)]


def play_crash(sim: Any, blocks: int) -> tuple[float, int]:
    """Let a keeper ask for each loan's health in each block, while ETH falls by 0.8 % a block.

    Returns the app's result, and the number of loans that are left.
    """
    kim = sim.wallet("kim")
    app = sim.app("LEND")
    prices = [math.exp(-0.008 * step) for step in range(blocks + 1)]
    market = grail.Market(sim.app("V2"), prices, oracle=sim.wallet("olga"), fee_rate=0)
    keeper = kim.keep()

    @keeper.on_block
    def liquidate() -> None:
        unsafe = [loan for loan in app.positions if app.health(loan) < 1]
        for loan in unsafe[:LIQUIDATIONS_PER_BLOCK]:
            kim.use(app.liquidate(loan), once=f"liquidate {loan.serial}")

    result = market.run(progress=False).wallets["app LEND"]["result"]
    keeper.stop()
    return result, len(app.positions)


def play_calm(sim: Any, blocks: int) -> Any:
    """Return a market that has run without a keeper. Nobody has read its results yet."""
    return grail.Market(sim.app("V2"), make_calm_prices(blocks), fee_rate=0).run(progress=False)


def play_cheat(sim: Any) -> Any:
    """Return a market whose only step has lowered the threshold with `sim.set`."""
    market = grail.Market(sim.app("V2"), make_calm_prices(1), traders=None, fee_rate=0)
    market.on_step(lambda _: sim.set(sim.app("LEND"), threshold=80))
    return market.run(progress=False)
