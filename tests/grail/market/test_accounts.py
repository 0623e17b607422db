"""A market's results match balances and sum to zero. What is unknown is NaN, and says why."""

import math
from typing import Annotated

import pytest
from scenarios.trading_town import Town, list_filled, sum_results
from uniswap_v2 import Pair

import grail
from grail import U64, Call, Map, OracleKey, Owner, Price, Token, action
from grail.errors import InsufficientFunds, InvalidInput
from grail.market.positions import PositionBook

WALK = grail.random_walk(30, volatility=0.003, seed=7)
FINAL_PRICE = 950 * WALK[-1]

Signed = Annotated[Price, grail.PriceOf("btc", "own_token")]


class Safe(grail.PooledApp):
    token: Token
    deposits: Map[Owner, U64] = Map(removes=True)

    class Order(grail.Escrow):
        tip: U64

    @action
    def deposit(self, tx: Call, amount: U64):
        tx.pay_in(self.token, amount)
        self.deposits[tx.sender] += amount

    @action
    def leave(self, tx: Call):
        tx.pay_out(self.token, self.deposits[tx.sender])
        del self.deposits[tx.sender]

    @action
    def deposit_unnamed(self, tx: Call, amount: U64):
        tx.pay_in(self.token, amount)

    @action
    def settle(self, tx: Call, order: Order):
        tx.require(order.tip > 0, "no tip")


class Dollar(grail.PooledApp):
    """Mints its shares against zkBTC, and lets anybody take over a loan below 150 %."""

    btc: Token
    oracle: OracleKey
    collateral: Map[Owner, U64] = Map()
    debts: Map[Owner, U64] = Map()

    @action
    def borrow(self, tx: Call, sats: U64, debt: U64):
        tx.pay_in(self.btc, sats)
        tx.mint(debt)
        self.collateral[tx.sender] += sats
        self.debts[tx.sender] += debt

    @action
    def liquidate(self, tx: Call, owner: Owner, price: Signed):
        price.require_signed(self.oracle, within=1)
        tx.require(price.of(self.collateral[owner]) * 2 < self.debts[owner] * 3, "it is safe")
        tx.burn(self.debts[owner])
        tx.pay_out(self.btc, self.collateral[owner])
        self.debts[owner] = 0
        self.collateral[owner] = 0


def act_at(market, number, function):
    market.on_step(lambda step: step.number == number and function())


def test_results_match_balances_and_sum_to_zero():
    town = Town()
    lp = town.lp
    v2, v3 = pools = town.deploy_v2(), town.deploy_v3(("5 BTC", 70_000, 130_000))
    market = grail.Market({"v2": v2, "v3": v3}, WALK, fee_rate=5)
    before = {wallet: town.count(wallet, pools) for wallet in (town.alice, lp)}
    first_sats = lp.balance().sats
    collected = {}

    @market.on_step
    def provide(step):
        if step.number == 3:
            lp.add_liquidity(v2, "3 BTC")
            lp.add_liquidity(v3, "2 BTC", prices=("93000 USD", "97000 USD"))
        if step.number == 20:
            collected.update(lp.liquidity(v3)[0].fees)
            lp.remove_liquidity(v3, "max", position=2)

    market.run()
    for wallet, (old_coins, old_cash) in before.items():
        coins, cash = town.count(wallet, pools)
        expected = ((coins - old_coins) * FINAL_PRICE + cash - old_cash) / 1e6
        assert market.wallets[wallet]["result"] == pytest.approx(expected, abs=1e-3)
    sats = first_sats - lp.balance().sats
    assert market.wallets[lp]["miners_fees"] == pytest.approx(sats * FINAL_PRICE / 1e6)
    sats += sum(trade.miners_fee for trade in market.trades)
    assert market.wallets["miners"]["result"] == pytest.approx(sats * FINAL_PRICE / 1e6)
    assert "token outputs" not in market.wallets
    closed, shares = market.positions["lp in v3 #2"], market.positions["lp in v2"]
    assert closed["value"] == 0
    fees = (collected["zkBTC"] * FINAL_PRICE + collected["USD"]) / 1e6
    assert closed["fees"] == pytest.approx(fees)
    assert closed["result"] + shares["result"] == pytest.approx(market.wallets[lp]["result"])
    trades = [trade for trade in list_filled(market) if trade.exchange == "v2" and trade.step >= 3]
    paid = sum(max(-trade.base, 0) * FINAL_PRICE + max(-trade.quote, 0) for trade in trades) / 1e6
    assert paid > 0
    assert shares["fees"] == pytest.approx(0.003 * paid * lp.liquidity(v2)[0].share, rel=1e-4)
    frame = market.wallets.to_frame()
    assert frame.groupby("step")["result"].sum().abs().max() < 1e-6 < frame["result"].max()


def test_mints_transfers_and_calls_between_runs_are_neither_gain_nor_loss():
    town = Town()
    sim, alice, lp = town.sim, town.alice, town.lp
    pool = town.deploy_v2()
    market = grail.Market(pool, [1] * 5, traders=None, fee_rate=0)

    def move_tokens():
        sim.wallet("newcomer")
        sim.faucet(lp, 5_000)
        sim.mint(town.usd, "1_000 USD", to=lp)
        sim.mint(town.btc, 10**6, to=pool)
        sim.mint(town.usd, 950 * 10**6, to=pool)
        alice.transfer(town.usd, "500 USD", lp, once="gift")
        alice.transfer(pool, alice.balance(pool) // 3, lp)
        alice.issue(100, "OTHER")

    act_at(market, 2, move_tokens)
    market.run(2)
    lp.swap(pool, town.btc, "0.001 BTC")
    sim.mint(town.btc, "1 BTC", to=alice)
    market.run()
    for table in market.wallets, market.positions:
        assert [table[name]["result"] for name in table] == pytest.approx(
            [0] * len(table), abs=1e-6
        )
    assert market.positions["lp in Pair"]["value"] > 600_000


def test_transfers_and_orders_pay_miners_and_an_open_order_is_no_loss():
    town = Town()
    lp = town.lp
    pool = town.deploy_v2()
    safe = town.alice.deploy(Safe(token=town.usd))
    market = grail.Market(pool, [1] * 5, traders=None, fee_rate=10)
    lp.add_liquidity(pool, "1 BTC")
    receipts = []
    act_at(market, 1, lambda: receipts.append(lp.pay(1_000, "alice")))
    act_at(market, 2, lambda: receipts.append(lp.transfer(pool, 10**6, "alice")))
    act_at(market, 3, lambda: receipts.append(lp.place(safe, {town.usd: 10**9}, tip=1)))
    act_at(market, 4, lambda: receipts.append(lp.swap(pool, town.btc, 10_000)))
    row = market.run(3).wallets[lp]
    assert min(receipt.fee for receipt in receipts) > 1_000
    assert row["miners_fees"] == pytest.approx(sum(r.fee for r in receipts) * 950 / 1e6)
    carrier = market.wallets["token outputs"]["result"]
    assert carrier == pytest.approx(0.95)
    assert row["result"] == pytest.approx(-row["miners_fees"] - carrier, abs=1e-3)
    assert market.run().trades[-1].miners_fee == receipts[-1].fee
    assert sum_results(market) == pytest.approx(0, abs=1e-6)


def test_a_wallet_without_sats_for_the_fee_changes_nothing():
    town = Town()
    pool = town.deploy_v2()
    town.lp.pay(town.lp.balance().sats - 1_000, town.alice)
    market = grail.Market(pool, [1, 1], traders=None, fee_rate=5)
    act_at(market, 1, lambda: town.lp.swap(pool, town.btc, 10**6))
    with pytest.raises(InsufficientFunds):
        market.run()
    assert (town.lp.balance().sats, town.lp.balance(town.btc)) == (1_000, 200 * 10**8)
    assert not market.trades


@pytest.mark.parametrize("action_name", ["deposit", "deposit_unnamed"])
def test_a_deposit_in_another_app_is_unknown_and_never_a_loss(action_name):
    town = Town()
    safe = town.alice.deploy(Safe(token=town.usd), name="SAFE")
    market = grail.Market(town.deploy_v2(), [1, 1], traders=None)
    act_at(market, 1, lambda: town.lp.use(getattr(safe, action_name)(10**9)))
    wallets = market.run().wallets
    assert math.isnan(wallets["lp"]["result"])
    assert math.isnan(wallets["lp"]["value"])
    assert math.isnan(wallets["app SAFE"]["result"])
    assert "SAFE" in wallets["lp"]["note"]
    assert wallets["lp"]["note"] in str(wallets)
    assert wallets["alice"]["result"] == 0


def test_a_claim_that_begins_and_ends_within_a_run_is_known():
    town = Town()
    safe = town.alice.deploy(Safe(token=town.usd))
    market = grail.Market(town.deploy_v2(), [1, 1, 1], traders=None)
    act_at(market, 1, lambda: town.lp.use(safe.deposit(10**9)))
    act_at(market, 2, lambda: town.lp.use(safe.leave()))
    row = market.run().wallets["lp"]
    assert row["result"] == -row["miners_fees"] < 0


def test_a_withdrawal_of_an_earlier_deposit_is_no_gain():
    town = Town()
    safe = town.alice.deploy(Safe(token=town.usd))
    town.lp.use(safe.deposit(10**9))
    market = grail.Market(town.deploy_v2(), [1, 1], traders=None)
    act_at(market, 1, lambda: town.lp.use(safe.leave()))
    assert math.isnan(market.run().wallets["lp"]["result"])


def test_a_token_without_a_price_makes_a_result_unknown():
    town = Town()
    gold = town.alice.issue(10**9, "GOLD").token
    other = town.alice.deploy(grail.Pool(asset_a=gold, asset_b=town.usd, fee=30), a=10**8, b=10**9)
    market = grail.Market(town.deploy_v2(), [1, 1], traders=None)
    act_at(market, 1, lambda: town.lp.swap(other, town.usd, 10**6))
    row = market.run().wallets["lp"]
    assert math.isnan(row["result"])
    assert "GOLD" in row["note"]


def test_a_fee_that_the_class_does_not_state_is_unknown():
    class Silent(Pair):
        trades = grail.Trades("token0", "token1", "sell")

    market = grail.Market(Town().deploy_v2(app_class=Silent), WALK).run()
    exchange, position = market.exchanges["Silent"], market.positions["alice in Silent"]
    assert math.isnan(exchange["fees"])
    assert "fee=" in exchange["note"]
    assert math.isnan(position["fees"])
    assert math.isnan(position["impermanent_loss"])
    assert position["result"] == pytest.approx(exchange["result"], rel=1e-4)


def test_a_position_that_cannot_leave_has_an_unknown_worth():
    class Locked(Pair):
        trades = grail.Trades("token0", "token1", "sell", fee=0.003)

        @action
        def remove(self, tx: Call, shares: U64):
            tx.require(tx.height > 10**6, "locked")
            super().remove(tx, shares)

    market = grail.Market(Town().deploy_v2(app_class=Locked), [1, 1.1]).run()
    for row in market.positions["alice in Locked"], market.wallets["alice"]:
        assert math.isnan(row["value"])
        assert math.isnan(row["result"])
        assert "locked" in row["note"]


class Crash:
    """Bob's loan becomes unsafe below 90,000 USD. A keeper liquidates it, and sells on the pool."""

    def __init__(self, prices, **options):
        town = self.town = Town()
        sim, alice = town.sim, town.alice
        self.coin = coin = alice.deploy(
            Dollar(btc=town.btc, oracle=town.olga), name="DAI", decimals=6
        )
        self.bob, self.kim = bob, kim = sim.wallet("bob"), sim.wallet("kim")
        sim.mint(town.btc, "1 BTC", to=bob)
        alice.use(coin.borrow(100 * 10**8, 2 * 10**12))
        bob.use(coin.borrow(10**7, 6_000 * 10**6))
        alice.transfer(coin, "6_000 DAI", kim)
        pair = Pair(token0=town.btc, token1=coin, keeper=alice)
        self.pool = alice.deploy(pair, amount0="10 BTC", amount1="950_000 DAI")
        self.market = grail.Market(self.pool, prices, traders=None, oracle=town.olga, **options)


@pytest.mark.parametrize("lag", [0, 2])
def test_a_keeper_liquidates_at_the_lagging_price_and_sells_on_the_pool(lag):
    crash = Crash([95, 92, 89, 89, 89, 89], lag=lag)
    kim, coin, market = crash.kim, crash.coin, crash.market
    keeper = kim.keep()

    @keeper.on_block
    def liquidate():
        try:
            coin.preview(kim, coin.liquidate(crash.bob))
        except grail.errors.Unsatisfied:
            return
        kim.use(coin.liquidate(crash.bob), once="liquidation")
        kim.swap(crash.pool, crash.town.btc, 10**7, once="sale")

    market.run()
    assert not keeper.errors
    [sale] = list_filled(market, "own")
    assert (sale.step, sale.wallet, sale.base) == (2 + lag, "kim", -(10**7))
    row = market.wallets[kim]
    assert row["result"] == pytest.approx(sale.quote / 1e6 - 6_000 - row["miners_fees"])
    assert math.isnan(market.wallets["bob"]["result"])


def test_the_agents_never_mint_a_token_that_an_app_backs():
    crash = Crash([95, 100, 100])
    supply = crash.coin.state.shares
    crash.town.alice.transfer(crash.coin, 1, "market-arbitrageur")
    market = crash.market.run(1)
    assert not market.trades
    assert "market-arbitrageur" in market.exchanges["Pair"]["note"]
    assert "market-arbitrageur" in str(market.wallets)
    crash.town.alice.transfer(crash.coin, "100_000 DAI", "market-arbitrageur")
    market.run()
    assert crash.pool.price_of("zkBTC") == pytest.approx(100_000, rel=0.004)
    assert crash.coin.state.shares == supply
    assert sum_results(market) == pytest.approx(0, abs=1e-6)


def test_the_results_say_that_the_traders_lack_a_token_that_an_app_backs():
    crash = Crash([95, 95])
    market = grail.Market(crash.pool, [95, 95], traders=grail.Traders(per_step=9))
    for wallet in "market-traders", "market-arbitrageur":
        crash.town.alice.transfer(crash.coin, 1, wallet)
    assert "market-traders" in market.run().exchanges["Pair"]["note"]


@pytest.mark.parametrize(
    ("prices", "traders", "wallet"),
    [
        ([95, 100, 100], None, "market-arbitrageur"),
        ([95, 95, 95], grail.Traders(per_step=9, tolerance=0), "market-traders"),
        ([95, 96, 96], "recorded", "market-traders"),
    ],
)
def test_an_agent_that_never_had_an_apps_token_stops_the_run(prices, traders, wallet):
    crash = Crash([95, 95])
    market = grail.Market(crash.pool, prices, traders=traders)
    with pytest.raises(InsufficientFunds) as error:
        market.run()
    assert error.value.token == "DAI"
    assert wallet in error.value.hint

    crash.town.alice.transfer("DAI", "100_000 DAI", wallet)
    market.run()
    assert crash.pool.price_of("zkBTC") == pytest.approx(1_000 * prices[-1], rel=0.004)


def test_an_arbitrageur_needs_no_token_for_a_trade_that_would_not_pay_the_miners():
    crash = Crash([95, 95.5], fee_rate=100)
    assert not crash.market.run().trades


def test_a_swap_between_a_markets_creation_and_its_first_run_is_rejected():
    town = Town()
    pool = town.deploy_v2()
    market = grail.Market(pool, [1, 1, 1], traders=None)
    town.lp.add_liquidity(pool, "1 BTC")
    town.lp.remove_liquidity(pool, "max")
    before_swap = town.sim.snapshot()
    town.lp.swap(pool, town.usd, "15 USD")
    with pytest.raises(InvalidInput, match="Pair"):
        market.run()

    town.sim.revert(before_swap)
    market.run(1)
    town.lp.swap(pool, town.usd, "15 USD")  # between two runs, it is neither gain nor loss
    assert market.run().wallets["lp"]["result"] == pytest.approx(0, abs=1e-6)


@pytest.mark.parametrize("mover", [None, "oracle", "on_step"])
def test_the_results_name_an_app_whose_signed_price_nobody_moves(mover):
    crash = Crash([95, 90])
    olga = crash.town.olga
    options = {"oracle": olga, "lag": 5} if mover == "oracle" else {}
    market = grail.Market(crash.pool, [95, 90], traders=None, **options)
    if mover == "on_step":
        market.on_step(lambda step: olga.set_price(crash.coin, f"{step.price:.0f} DAI per BTC"))
    market.run()
    for table in market.exchanges, market.wallets, market.positions:
        assert ('oracle=sim.wallet("olga")' in str(table)) == (mover is None)


def test_an_oracle_that_no_app_listens_to_is_rejected():
    town = Town()
    with pytest.raises(InvalidInput, match="olga"):
        grail.Market(town.deploy_v2(), oracle=town.olga)


def test_a_liquidity_call_values_only_the_range_that_it_changes(monkeypatch):
    town = Town()
    pool = town.deploy_v3(*[("1 BTC", 90_000, 100_000)] * 4)
    market = grail.Market(pool, [1, 1], traders=None)
    ids = []
    read_position = PositionBook._read_position

    def record(book, provider, stake, listing):
        ids.append(stake.id)
        return read_position(book, provider, stake, listing)

    @market.on_step
    def add(_step):
        with monkeypatch.context() as patch:
            patch.setattr(PositionBook, "_read_position", record)
            town.alice.use(pool.increase(3, 10**8))

    assert market.run().positions["alice in PoolV3 #3"]["miners_fees"] > 0
    assert ids == [3, 3]
