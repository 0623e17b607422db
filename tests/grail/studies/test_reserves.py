"""`compare` counts only the providers' money: declared reserves, and the hook's liquidity."""

import copy
import pickle

import joblib
import pytest

import grail
from grail import U64, Call, Owner, Token, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput
from grail.studies.measures.backtest import Backtest

X = 10**10
WALK = grail.random_walk(8, volatility=0.02, seed=1)
SHARES = "fees", "impermanent loss", "result", "LVR"


class Booked(grail.PooledApp):
    """A third of its fee is the protocol's, and stays in the app."""

    a: Token
    b: Token
    reserves: list[U64] = [0, 0]  # noqa: RUF012
    reserve_a: U64 = 0
    reserve_b: U64 = 0
    trades = grail.Trades("a", "b", "sell", fee=0.003, reserves="reserves")

    def start(self, tx: Call):
        tx.pay_in(self.a, X)
        tx.pay_in(self.b, X)
        self.reserves = [X, X]
        self.reserve_a, self.reserve_b = self.reserves
        tx.mint(X)

    @action
    def sell(self, tx: Call, amount: U64, a_to_b: bool):
        i = 0 if a_to_b else 1
        net = amount * 997 // 1_000
        out = self.reserves[1 - i] * net // (self.reserves[i] + net)
        self.reserves[i] += amount - amount // 1_000
        self.reserves[1 - i] -= out
        self.reserve_a, self.reserve_b = self.reserves
        tx.pay_in([self.a, self.b][i], amount)
        tx.pay_out([self.b, self.a][i], out)

    @action
    def escrow(self, tx: Call, amount: U64):
        tx.pay_in(self.a, amount)

    @action
    def remove(self, tx: Call, shares: U64):
        for i, token in enumerate((self.a, self.b)):
            amount = self.reserves[i] * shares // self.shares
            self.reserves[i] -= amount
            tx.pay_out(token, amount)
        tx.burn(shares)


def declaring(reserves):
    members = {"trades": grail.Trades("a", "b", "sell", fee=0.003, reserves=reserves)}
    if reserves == "_owned":
        members["_owned"] = lambda self: (self.reserve_a, self.reserve_b)
    if reserves == "_virtual":
        members["_virtual"] = lambda self: (2 * self.reserve_a, self.reserve_b)
    return type("Booked", (Booked,), members)


class Pegged(grail.PooledApp):
    """Trades at an oracle's price."""

    a: Token
    b: Token
    price: U64 = 10**9
    trades = grail.Trades("a", "b", "sell", fee=0.003)

    def start(self, tx: Call):
        tx.pay_in(self.a, X)
        tx.pay_in(self.b, X)

    @action
    def update(self, tx: Call, price: U64):
        tx.require(price > 0, "no price")
        self.price = price

    @action
    def sell(self, tx: Call, amount: U64, a_to_b: bool):
        net = amount * 997 // 1_000
        if a_to_b:
            tx.pay_in(self.a, amount)
            tx.pay_out(self.b, net * self.price // 10**9)
        else:
            tx.pay_in(self.b, amount)
            tx.pay_out(self.a, net * 10**9 // self.price)


@pytest.fixture
def alice():
    alice = grail.simulate().wallet("alice")
    for name in "AB":
        alice.issue(10**15, name)
    return alice


def get_last(result):
    [columns] = result.measured.values()
    return {key: values[-1] for key, values in columns.items()}


@pytest.fixture
def trades(monkeypatch):
    """The arguments of each trade that a backtest makes."""
    calls = []
    execute = Backtest.execute_trade

    def record(self, side, fill):
        calls.append((fill.offered, side == 0))
        return execute(self, side, fill)

    monkeypatch.setattr(Backtest, "execute_trade", record)
    return calls


@pytest.mark.parametrize("reserves", ["reserves", ("reserve_a", "reserve_b"), "_owned"])
def test_the_result_is_what_the_provider_withdraws(alice, trades, reserves):
    app = alice.deploy(declaring(reserves)(a="A", b="B"))
    alice.use(app.escrow(X))
    result = grail.compare([app], WALK)
    for trade in trades:
        alice.use(app.sell(*trade))
    shown = [*alice.simulation.pool(app).reserves.values()]
    gets = alice.use(app.remove(X)).gets
    last = get_last(result)
    price = last["market"]
    assert shown == [gets["A"], gets["B"]]
    assert last["result"] == pytest.approx((gets["A"] * price + gets["B"]) / (X * price + X) - 1)
    assert last["impermanent loss"] == pytest.approx(2 * price**0.5 / (1 + price) - 1, abs=1e-5)
    assert not result.notes


def test_escrowed_tokens_change_no_measure(alice):
    app = alice.deploy(Booked(a="A", b="B"))
    before = get_last(grail.compare([app], WALK))
    alice.use(app.escrow(2 * X))
    assert get_last(grail.compare([app], WALK)) == pytest.approx(before, rel=0.001)


def test_declared_reserves_keep_the_id():
    assert len({describe(declaring(each)).compiled.vk for each in (None, "_owned")}) == 1


def test_quotes_curves_and_pickles_have_the_declared_reserves(alice):
    app = alice.deploy(Booked(a="A", b="B"))
    alice.use(app.escrow(X))
    pool = alice.simulation.pool(app)
    quote = pool.quote("A", 10**6)
    assert (quote.after.a, quote.after.b) == (X + 999_000, X - quote.amount_out)
    assert all(a * b == pytest.approx(X * X, rel=0.002) for a, b in pool.curve(6))
    assert [*copy.deepcopy(pickle.loads(pickle.dumps(pool))).reserves.values()] == [X, X]


@pytest.mark.parametrize("escrowed", [0, X])
def test_undeclared_holdings_that_no_trade_can_buy_are_a_warning(alice, escrowed):
    app = alice.deploy(declaring(None)(a="A", b="B"))
    alice.use(app.escrow(escrowed))
    with pytest.warns(UserWarning, match="reserves="):
        result = grail.compare([app], [1, 1], traders=None)
    [note] = result.notes
    assert note in str(result)


def test_a_fee_that_undeclared_reserves_hide_asks_for_them(alice):
    plain = type("Booked", (Booked,), {"trades": grail.Trades("a", "b", "sell")})
    with pytest.warns(UserWarning, match="reserves=") as warnings:
        grail.compare([alice.deploy(plain(a="A", b="B"))], WALK)
    [message] = [str(each.message) for each in warnings if "fee=" in str(each.message)]
    assert "reserves=" in message


def test_undeclared_fees_that_an_owner_can_collect_are_a_warning(alice):
    class Collecting(Pegged):
        owner: Owner

        @action
        def collect(self, tx: Call, token: Token):
            tx.require(tx.sender == self.owner, "only the owner")
            tx.pay_out(token, 10_000)

    with pytest.warns(UserWarning, match=r"collect\(\)"):
        grail.compare([alice.deploy(Collecting(a="A", b="B", owner=alice))], [1, 1], traders=None)


@pytest.mark.parametrize("reserves", ["typo", "reserve_a", "sell", ("a", "b"), "_virtual"])
def test_reserves_that_do_not_fit_the_class_are_rejected(alice, reserves):
    app = alice.deploy(declaring(reserves)(a="A", b="B"))
    with pytest.raises(InvalidInput, match="reserves="):
        grail.compare([app], WALK)
    assert alice.swap(app, "A", 10**6).pool_fee == 3_000


@pytest.mark.parametrize("reserves", [5, ("one",), (1, 2), len])
def test_reserves_must_be_names(reserves):
    with pytest.raises(InvalidInput):
        grail.Trades("a", "b", "sell", reserves=reserves)


def test_a_paused_exchange_shows_its_reserves(alice):
    class Paused(Booked):
        def before(self, tx: Call):
            tx.require(tx.blocks_since_last < 5, "stale")

    app = alice.deploy(Paused(a="A", b="B"))
    alice.simulation.mine(10)
    assert [*alice.simulation.pool(app).reserves.values()] == [X, X]


def update_price(sim, app, price):
    sim.wallet("alice").use(app.update(round(price * 10**9)))


def test_the_hook_updates_an_oracle_before_the_arbitrage_in_one_block(alice):
    app = alice.deploy(Pegged(a="A", b="B"))
    heights = []

    def on_step(sim, app, price):
        heights.append(sim.height - alice.simulation.height)
        with sim.undo():
            update_price(sim, app, 5)
        update_price(sim, app, price)

    last = get_last(grail.compare([app], WALK, on_step=on_step))
    assert last["arbitrage"] == 0 < last["volume"]
    assert last["price"] == pytest.approx(WALK[-1], rel=1e-4)
    assert last["LVR"] == pytest.approx(0, abs=1e-8)
    assert heights == [*range(1, len(WALK))]
    assert app.state.price == 10**9


def test_the_hook_runs_in_each_of_many_runs(alice):
    app = alice.deploy(Pegged(a="A", b="B"))
    with joblib.parallel_config(n_jobs=1):
        [runs] = grail.compare([app], WALK, runs=3, on_step=update_price).measured.values()
    assert [run["arbitrage"][-1] for run in runs] == [0, 0, 0]
    assert len({run["market"][-1] for run in runs}) == 3


@pytest.mark.parametrize("adds", [True, False])
def test_the_hooks_liquidity_is_neither_profit_nor_loss(alice, adds):
    app = alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=X, b=X)

    def on_step(sim, app, _price):
        if adds:
            sim.wallet("alice").add_liquidity(app, *sim.pool(app).reserves.values())
        else:
            sim.wallet("alice").remove_liquidity(app, X // 10)

    plain = get_last(grail.compare([app], WALK, traders=None))
    result = grail.compare([app], WALK, traders=None, on_step=on_step)
    last = get_last(result)
    assert last["value"] / plain["value"] == pytest.approx(256 if adds else 0.2, rel=0.001)
    assert [last[key] for key in SHARES] == pytest.approx([plain[key] for key in SHARES], rel=0.005)
    assert len(result.notes) == 1


def test_a_swap_of_the_hook_is_a_warning_and_an_emptied_pool_an_error(alice):
    app = alice.deploy(Booked(a="A", b="B"))
    with pytest.warns(UserWarning, match="on_step"):
        grail.compare([app], [1, 1], on_step=lambda s, x, _: s.wallet("alice").swap(x, "A", 10**6))
    with pytest.raises(InvalidInput, match="on_step"):
        grail.compare([app], [1, 1], on_step=lambda s, x, _: s.wallet("alice").use(x.remove(X)))


@pytest.mark.parametrize("runs", [None, 2])
def test_a_hook_that_updates_the_original_simulation_is_rejected(alice, runs):
    app = alice.deploy(Pegged(a="A", b="B"))
    with pytest.raises(InvalidInput, match="own simulation"):
        grail.compare([app], WALK, runs=runs, on_step=lambda *_: alice.use(app.update(10**9)))
