"""The liquidator agrees with an independent model, needs no capital, and says what it missed."""

import math
import pickle
import random
import sys

import matplotlib as mpl
import numpy as np
import pandas as pd
import pytest
from lending_market import ALL
from lending_market import Market as Lending
from scenarios.lending_town import DECIMALS, FIRST_PRICES, LendingTown
from scenarios.trading_town import sum_results
from stablecoin import Stable
from uniswap_v2 import Pair

import grail
from grail import U64, Call, Map, Owner, Token, action
from grail.apps.lending.bank import Bank
from grail.errors import InsufficientFunds, InvalidInput
from grail.market.loan_trials import LoanTrials
from grail.market.positions import PositionBook

ETH_FALLS = {"ETH": [1, 0.9], "GOLD": [1, 1]}
ETH_LOAN = "ETH", 10, 17_000
"""It is unsafe below 1,889 USD per ETH."""


def list_loans(market):
    return [(liquidation.step, liquidation.loan) for liquidation in market.liquidations]


def run_model(loans, paths, reserve, depth):
    """Play `LendingTown` in NumPy. Returns the liquidated loans, the bad debt and the profit."""
    tokens = np.array([[*FIRST_PRICES].index(loan[0]) for loan in loans])
    collateral, debt = np.array([loan[1:] for loan in loans]).T
    first_prices = np.array([*FIRST_PRICES.values()], float)
    x, y, kept = reserve / first_prices, np.full(2, float(reserve)), 0.997
    is_open, impact = np.ones(len(loans), bool), np.ones(2)
    liquidated, bad_debt, profit = [], 0.0, 0.0

    for step in range(1, len(paths["ETH"])):
        price = first_prices * [paths[name][step] for name in FIRST_PRICES] * impact
        sold = np.maximum(np.sqrt(x * y * kept / price) - x, 0) / kept  # by the arbitrageur
        paid = np.maximum(np.sqrt(x * y * kept * price) - y, 0) / kept
        x, y = x * y / (y + kept * paid) + sold, x * y / (x + kept * sold) + paid

        worth = collateral * price[tokens]
        cost = np.minimum(debt, 0.95 * worth)
        count, used_pools = 0, np.zeros(2, bool)
        for loan in np.argsort(cost - worth):
            pool = tokens[loan]
            proceeds = y[pool] * kept * collateral[loan] / (x[pool] + kept * collateral[loan])
            joined_pools = used_pools | (np.arange(2) == pool)
            has_space = count + (joined_pools & (sold + paid > 0)).sum() < 24
            is_unsafe = is_open[loan] and debt[loan] > 0.9 * worth[loan]
            if is_unsafe and proceeds >= cost[loan] and has_space:
                x[pool] += collateral[loan]
                y[pool] -= proceeds
                is_open[loan] = False
                count, used_pools = count + 1, joined_pools
                bad_debt += debt[loan] - cost[loan]
                profit += proceeds - cost[loan]
                impact[pool] *= 0.98 ** (worth[loan] / depth)
                liquidated.append((step, loan + 1))
    return liquidated, bad_debt + np.maximum(debt - worth, 0)[is_open].sum(), profit


def check_against_model(seed, reserve, depth=None):
    rng = random.Random(seed)
    loans = []
    for _ in range(60):
        token, debt = rng.choice([*FIRST_PRICES]), rng.lognormvariate(8, 1)
        loans.append((token, debt / rng.uniform(0.7, 0.89) / FIRST_PRICES[token], debt))
    volatility = {"ETH": 0.02, "GOLD": 0.015}
    paths = grail.random_walk(
        8, volatility=volatility, correlation=0.7, shocks={3: -0.14}, seed=seed
    )
    town = LendingTown(*loans, reserve=reserve)

    market = town.make_market(paths).add_liquidator(town.app, town.app.liquidate, depth=depth).run()

    liquidated, bad_debt, profit = run_model(loans, paths, reserve, depth or math.inf)
    assert list_loans(market) == liquidated
    assert -market.wallets["app LEND"]["result"] == pytest.approx(bad_debt, abs=0.01)
    assert market.wallets["market-liquidator"]["result"] == pytest.approx(profit, rel=1e-3)
    assert market.liquidations.to_frame().profit.sum() == pytest.approx(profit, rel=1e-3)
    assert sum_results(market) == pytest.approx(0, abs=1e-3)
    return market


@pytest.mark.parametrize(
    ("reserve", "problem"), [(20_000_000, "no room in the block"), (300_000, "unprofitable")]
)
def test_full_blocks_and_thin_pools_agree_with_a_model(reserve, problem):
    assert check_against_model(1, reserve).liquidations.missed[problem]


def test_with_a_depth_sales_cause_a_cascade():
    calm = check_against_model(2, 5_000_000)
    cascade = check_against_model(2, 5_000_000, depth=20_000)
    assert len(cascade.liquidations) > len(calm.liquidations)
    assert cascade.prices["ETH"] < calm.prices["ETH"]


def open_stablecoin_loans():
    """Bob's loan is unsafe below 82,500 DAI per BTC."""
    sim = grail.simulate()
    alice, bob, olga = map(sim.wallet, ("alice", "bob", "olga"))
    dai = alice.deploy(Stable(btc=sim.zkbtc, oracle=olga, least=1), name="DAI", decimals=6)
    olga.set_price(dai, "95_000 DAI per BTC")
    for wallet, sats, debt in (alice, "60 BTC", "2_000_000 DAI"), (bob, "0.1 BTC", "5_500 DAI"):
        sim.mint(sim.zkbtc, "70 BTC", to=wallet)
        wallet.use(dai.adjust(wallet.use(dai.open()).returned, sats, debt))
    return sim, dai, olga


def test_the_gallerys_stablecoin_is_liquidated_without_capital_and_without_a_mint():
    sim, dai, olga = open_stablecoin_loans()
    alice = sim.wallet("alice")
    pair = Pair(token0=sim.zkbtc, token1=dai, keeper=alice)
    pool = alice.deploy(pair, amount0="10 BTC", amount1="950_000 DAI")
    supply, height = dai.state.shares, sim.height
    market = grail.Market(pool, [95, 90, 80], traders=None, oracle=olga)

    market.add_liquidator(dai, lambda loan: dai.liquidate(loan, loan.debt)).run()

    [liquidation] = market.liquidations
    sale = market.trades[-1]
    assert list_loans(market) == [(2, 2)]
    assert (sale.role, sale.base) == ("liquidation", -7_562_500)  # 110 % of the debt
    assert (dai.state.shares, sim.height) == (supply - 5_500 * 10**6, height + 2)
    miners_fee = market.wallets["market-liquidator"]["miners_fees"]
    assert miners_fee > 0
    assert liquidation.profit == pytest.approx(sale.quote / 1e6 - 5_500 - miners_fee)
    assert market.wallets["bob"]["result"] == pytest.approx(-550)
    assert sum_results(market) == pytest.approx(0, abs=1e-3)


def test_without_an_exchange_the_liquidator_needs_the_apps_token():
    sim, dai, olga = open_stablecoin_loans()
    market = grail.Market(sim, [95, 80, 80, 80], start="95_000 DAI per BTC", oracle=olga)
    market.add_liquidator(dai, lambda loan: dai.liquidate(loan, most=loan.debt))
    with pytest.raises(InsufficientFunds) as error:
        market.run()
    assert "market-liquidator" in error.value.hint

    sim.wallet("alice").transfer("DAI", "500 DAI", "market-liquidator")
    assert market.run(1).liquidations.missed == {"insufficient funds": 1}
    assert "too few DAI" in str(market.wallets)

    sim.wallet("alice").transfer("DAI", "5_000 DAI", "market-liquidator")
    assert list_loans(market.run()) == [(3, 2)]


def test_the_gallerys_lending_market_is_liquidated_over_two_pools():
    town = LendingTown()
    alice, bob = town.alice, town.bob
    app = alice.deploy(Lending(reserves=[*DECIMALS], oracle=town.olga), name="AAVE")
    town.olga.set_price(app, "2000 USD per ETH", "50 USD per GOLD")
    alice.transfer("ETH", "10 ETH", bob)
    lender, borrower = (wallet.use(app.join()).opened[0].serial for wallet in (alice, bob))
    alice.use(app.supply(lender, "GOLD", "1000 GOLD"))
    bob.use(app.supply(borrower, "ETH", "10 ETH"))
    bob.use(app.borrow(borrower, "GOLD", "300 GOLD"))
    market = town.make_market({"ETH": [1, 1, 0.7], "GOLD": [1, 1.04, 1.1]})

    market.add_liquidator(app, lambda account: app.liquidate(account, "GOLD", ALL, "ETH")).run()

    assert list_loans(market) == [(2, borrower)]
    assert [trade.exchange for trade in market.trades[-2:]] == ["PE", "PG"]
    assert market.wallets["app AAVE"]["result"] == pytest.approx(14_000 / 1.05 - 300 * 55, abs=0.05)


def test_a_bank_is_liquidated_in_part_if_the_whole_loan_is_too_large_for_the_pool():
    town = LendingTown(reserve=200_000)
    alice = town.alice
    bank = Bank(asset="USD", collateral="ETH", oracle=town.olga, least=1)
    bank = alice.deploy(bank, price=2_000 * 10**5, name="BANK")
    town.olga.set_price(bank, "2000 USD per ETH")
    alice.use(bank.supply("100_000 USD"))
    alice.use(bank.borrow("1_480 USD", "1 ETH"))
    alice.use(bank.borrow("44_000 USD", "30 ETH"))
    market = town.make_market(ETH_FALLS)

    def list_calls(loan):
        return [bank.liquidate(loan), bank.liquidate_part(loan, "1_000 USD")]

    market.add_liquidator(bank, list_calls).run()

    actions = {liquidation.loan: liquidation.action for liquidation in market.liquidations}
    assert actions == {1: "liquidate", 2: "liquidate_part"}
    assert bank.positions[0].owed == pytest.approx(43_000 * 10**6, rel=1e-4)


class SpotLender(grail.PooledApp):
    """Values ETH at a pool's price, and gives a liquidator all of it for the debt."""

    usd: Token
    eth: Token
    pool: grail.Pool

    class Loan(grail.Guarded):
        debt: U64

    @action
    def borrow(self, tx: Call, collateral: U64, debt: U64):
        tx.open(self.Loan(debt=debt), {self.eth: collateral})
        tx.pay_out(self.usd, debt)

    @action
    def liquidate(self, tx: Call, loan: Loan):
        worth = loan.holds(self.eth) * self.pool.holds(self.usd) // self.pool.holds(self.eth)
        tx.require(loan.debt * 100 > worth * 80, "this loan is healthy")
        tx.pay_in(self.usd, loan.debt)
        tx.close(loan)


def test_a_sale_makes_the_next_loan_of_an_app_that_reads_the_pool_unsafe_in_the_same_block():
    town = LendingTown()
    app = town.alice.deploy(SpotLender(usd="USD", eth="ETH", pool=town.pools[0]), name="SPOT")
    town.sim.mint("USD", "100_000 USD", to=app)
    for debt in 10_000, 14_200, 15_000:  # at 1,800 USD, only the last is above 80 %
        town.alice.use(app.borrow(10 * 10**9, debt * 10**6))

    market = town.make_market(ETH_FALLS).add_liquidator(app, app.liquidate).run()

    assert list_loans(market) == [(1, 3), (1, 2)]
    assert [trade.role for trade in market.trades] == ["arbitrage", "liquidation", "liquidation"]


class SellingLender(grail.PooledApp):
    """Sells a loan's collateral itself, and pays its liquidator nothing."""

    usd: Token
    eth: Token
    exchange: grail.Exchange

    class Loan(grail.Guarded):
        debt: U64

    @action
    def borrow(self, tx: Call, collateral: U64):
        tx.open(self.Loan(debt=0), {self.eth: collateral})

    @action
    def liquidate(self, tx: Call, loan: Loan):
        collateral = loan.holds(self.eth)
        tx.pay_out(self.eth, collateral, out_of=loan)
        tx.pay_in(self.eth, collateral)
        tx.swap(self.exchange, self.eth, collateral, get=self.usd, min_out=1)
        tx.close(loan)


def open_selling_loan(town, pool):
    app = town.alice.deploy(SellingLender(usd="USD", eth="ETH", exchange=pool))
    town.alice.use(app.borrow(10**9))
    return app


def test_an_apps_own_sale_moves_later_prices_and_needs_a_negative_min_profit():
    town = LendingTown()
    app = open_selling_loan(town, town.pools[0])
    prices = {"ETH": [1] * 4, "GOLD": [1] * 4}
    market = town.make_market(prices, fee_rate=2, btc_price=90_000)

    market.add_liquidator(app, app.liquidate).run(1)
    assert market.liquidations.missed == {"unprofitable": 1}

    market.add_liquidator(app, app.liquidate, min_profit=-50, depth=2_000).run()
    assert list_loans(market) == [(2, 1)]
    assert market.prices == pytest.approx({"ETH": 1_960, "GOLD": 50, "USD": 1}, rel=1e-4)
    assert "depend on" not in str(market.exchanges)


@pytest.mark.parametrize("is_read", [False, True])
def test_the_results_name_an_exchange_outside_the_market_that_liquidations_use(is_read):
    town = LendingTown()
    pool = town.deploy_pool("FORGOTTEN", "ETH", "USD", 1_000_000)
    if is_read:
        app = town.alice.deploy(SpotLender(usd="USD", eth="ETH", pool=pool))
    else:
        app = open_selling_loan(town, pool)
    market = town.make_market(ETH_FALLS).add_liquidator(app, app.liquidate).run()
    assert "FORGOTTEN" in str(market.exchanges)


class Capped(Pair):
    trades = grail.Trades("token0", "token1", "sell", fee=0.003)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        tx.require(amount < 5 * 10**9, "too large a sale")
        super().sell(tx, token, amount)


def test_the_table_and_the_frame_say_why_each_loan_was_missed():
    town = LendingTown(ETH_LOAN, ("ETH", 1, 1_700), ("ETH", 0.01, 17), ("ETH", 1, 100))
    pair = Capped(token0="ETH", token1="USD", keeper=town.alice)
    pool = town.alice.deploy(pair, amount0="50 ETH", amount1="100_000 USD")
    market = town.make_market(ETH_FALLS, [pool, town.pools[1]])

    market.add_liquidator(town.app, town.app.liquidate, min_profit=10).run()

    liquidations = pickle.loads(pickle.dumps(market.liquidations))
    frame = liquidations.to_frame()
    assert dict(zip(frame.loan, frame.problem, strict=True)) == {
        1: "no buyer",
        2: "",
        3: "unprofitable",
    }
    assert len(liquidations) == 1
    assert liquidations.missed == {"no buyer": 1, "unprofitable": 1}
    assert liquidations.rejected == {"this loan is healthy": 1}
    assert "no buyer" in str(liquidations)
    assert "unprofitable" in liquidations._repr_html_()


def test_the_plot_shows_each_price_and_the_liquidations():
    town = LendingTown(ETH_LOAN, ("ETH", 400, 680_000))
    days = pd.date_range("2024-01-01", periods=3)
    prices = {"ETH": pd.Series([1, 1, 0.9], days), "GOLD": pd.Series([1, 1.1, 1.2], days)}
    market = town.make_market(prices).add_liquidator(town.app, town.app.liquidate).run()
    mpl.use("agg")

    eth, gold, bars = market.plot()

    bars.figure.canvas.draw()
    assert eth.lines[0].get_ydata() == pytest.approx([2_000, 2_000, 1_800], rel=1e-4)
    assert gold.lines[0].get_ydata() == pytest.approx([50, 55, 60], rel=1e-4)
    assert [(bar.get_y(), bar.get_height()) for bar in bars.patches] == [(0, 1), (1, 1)]
    sys.modules["matplotlib.pyplot"].close("all")


def test_a_call_that_just_breaks_even_is_sent_whatever_the_oracle_has_rounded():
    class AtPar(grail.PooledApp):
        usd: Token
        eth: Token

        class Loan(grail.Guarded):
            debt: U64

        @action
        def borrow(self, tx: Call, debt: U64):
            tx.open(self.Loan(debt=debt), {self.eth: 10**9})

        @action
        def liquidate(self, tx: Call, loan: Loan):
            tx.pay_in(self.usd, loan.debt)
            tx.close(loan)

    town = LendingTown()
    app = town.alice.deploy(AtPar(usd="USD", eth="ETH"))
    for debt in 2_000_000_001, 2_100_000_000:
        town.alice.use(app.borrow(debt))
    market = grail.Market(town.sim, [1, 1], start="2000 USD per ETH", fee_rate=0)
    assert list_loans(market.add_liquidator(app, app.liquidate).run()) == [(1, 1)]


def test_shared_readings_give_each_loan_its_own_arguments(monkeypatch):
    def play():
        sim, dai, olga = open_stablecoin_loans()
        alice = sim.wallet("alice")
        for debt in 5_400, 5_550, 100:
            alice.use(dai.adjust(alice.use(dai.open()).returned, "0.1 BTC", f"{debt} DAI"))
        market = grail.Market(sim, [95, 82, 78], start="95_000 DAI per BTC", oracle=olga)
        market.add_liquidator(dai, lambda loan: dai.liquidate(loan, loan.debt // loan.serial))
        alice.transfer("DAI", "50_000 DAI", "market-liquidator")
        return market.run().liquidations.attempts

    shared = play()
    monkeypatch.setattr(LoanTrials, "_read_shared", lambda self, call, _: self._read_afresh(call))
    assert len(shared) > 2
    assert shared == play()


def test_an_interrupt_inside_a_liquidation_loses_nothing_and_counts_nothing_twice(monkeypatch):
    def interrupt_in_commit(book, world, exchange, fees):
        effects = prepare_fees(book, world, exchange, fees)
        if len(market.trades) == 1:  # the arbitrageur has had its turn
            interrupts = [KeyboardInterrupt()]
            effects.append((lambda: interrupts and raise_error(interrupts.pop()), ()))
        return effects

    def raise_error(error):
        raise error

    town = LendingTown(ETH_LOAN)
    market = town.make_market({"ETH": [1, 0.9, 0.9], "GOLD": [1, 1, 1]})
    market.add_liquidator(town.app, town.app.liquidate, depth={"ETH": 18_000})
    prepare_fees = PositionBook.prepare_fees
    monkeypatch.setattr(PositionBook, "prepare_fees", interrupt_in_commit)
    with pytest.raises(KeyboardInterrupt):
        market.run()

    [liquidation] = market.run().liquidations
    assert market.wallets["market-liquidator"]["result"] == liquidation.profit
    assert market.prices["ETH"] == pytest.approx(1_800 * 0.98, rel=1e-4)


def test_an_app_with_loans_in_a_map_is_sent_to_on_step():
    class Ledger(grail.PooledApp):
        debts: Map[Owner, U64] = Map()

        @action
        def liquidate(self, tx: Call, owner: Owner):
            tx.require(self.debts[owner] > 0, "no debt")
            self.debts[owner] = 0

    town = LendingTown()
    app = town.alice.deploy(Ledger)
    with pytest.raises(InvalidInput) as error:
        town.make_market(ETH_FALLS).add_liquidator(app, app.liquidate)
    assert "on_step" in error.value.hint


@pytest.mark.parametrize(
    ("get_call", "options", "fact"),
    [
        (lambda _: 5, {}, "5"),
        (lambda _: lambda: None, {}, "loan"),
        (lambda _: lambda loan: loan.debt, {}, "17"),
        (lambda app: lambda loan: app.liquidate(loan, amount=1), {}, "amount"),
        (lambda app: app.liquidate, {"min_profit": math.nan}, "min_profit"),
        (lambda app: app.liquidate, {"depth": 0}, "depth"),
        (lambda app: app.liquidate, {"depth": {"USD": 5}}, "USD"),
    ],
)
def test_invalid_input_is_rejected(get_call, options, fact):
    town = LendingTown(ETH_LOAN)
    with pytest.raises(InvalidInput) as error:
        town.make_market(ETH_FALLS).add_liquidator(town.app, get_call(town.app), **options).run()
    assert fact in str(error.value)


def test_collateral_without_a_price_is_not_counted_as_zero():
    town = LendingTown(("GOLD", 400, 19_000))
    market = town.make_market([1, 1], town.pools[0]).add_liquidator(town.app, town.app.liquidate)
    with pytest.raises(InvalidInput, match="GOLD"):
        market.run()
