"""`compare` books the fee that a class states, measures a fixed one, and else gives NaN."""

import math

import pytest
from concentrated_liquidity import Q96, RangePool

import grail
from grail import U64, Call, Token, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput
from grail.market.arbitrage import PRECISION

X = 10**12
WALK = grail.random_walk(15, seed=1)


class Heated(grail.PooledApp):
    """Its fee rises after a trade, and is 0.3 % again in the next block."""

    a: Token
    b: Token
    fee: U64 = 30
    trades = grail.Trades("a", "b", "sell")

    def start(self, tx: Call) -> None:
        tx.pay_in(self.a, X)
        tx.pay_in(self.b, X)

    def before(self, tx: Call) -> None:
        self.fee = grail.where(tx.blocks_since_last > 0, 30, self.fee)

    def _fee(self, tx: Call, amount: U64) -> U64:  # noqa: ARG002
        return amount * self.fee // 10_000

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        other = self.b if token == self.a else self.a
        net = amount - self._fee(tx, amount)
        tx.pay_out(other, net * self.holds(other) // (self.holds(token) + net))
        tx.pay_in(token, amount)
        self.fee = min(self.fee + amount * 20_000 // self.holds(token), 500)


def stating(fee, base=Heated, **more):
    return type(base.__name__, (base,), {"trades": grail.Trades("a", "b", "sell", fee=fee, **more)})


@pytest.fixture
def alice():
    alice = grail.simulate().wallet("alice")
    for name in "AB":
        alice.issue(10**19, name)
    return alice


def last(app, prices=WALK, **given):
    [columns] = grail.compare([app], prices, **given).measured.values()
    return {key: values[-1] for key, values in columns.items()}


def pool(alice, a=X, b=X, fee=30, of=grail.Pool):
    return alice.deploy(of(asset_a="A", asset_b="B", fee=fee), a=a, b=b)


def ranges(alice, *ticks):
    app = alice.deploy(RangePool(token0="A", token1="B", root=Q96))
    for lower, upper in ticks:
        alice.use(app.add(lower, upper, 10**14))
    return app


def closed_form(r):
    return 2 * math.sqrt(r) / (1 + r) - 1


@pytest.mark.parametrize("fee", [None, "_fee", ("fee", 10_000)])
def test_a_fee_that_a_trade_raises_for_the_next_one_is_not_booked(alice, fee):
    apps = pool(alice), alice.deploy(stating(fee)(a="A", b="B"))
    plain, heated = (last(app, traders=None) for app in apps)
    for key in ("fees", "impermanent loss", "LVR"):
        assert heated[key] == pytest.approx(plain[key], rel=0.001)


def test_an_unstated_dynamic_fee_has_a_result_but_no_parts(alice):
    stated = last(alice.deploy(stating("_fee")(a="A", b="B")))
    with pytest.warns(UserWarning, match="fee="):
        result = grail.compare({"x": alice.deploy(Heated(a="A", b="B"))}, WALK)
    assert result.measured["x"]["result"][-1] == pytest.approx(stated["result"])
    assert result.to_frame()[["fees", "impermanent loss", "LVR"]].isna().all(axis=None)
    assert str(result).count("NaN") == 3
    assert "<svg" in result._repr_html_()


def test_stating_a_fee_keeps_the_id():
    ids = {describe(stating(fee)).compiled.vk for fee in (None, "_fee")}
    assert len(ids) == 1


def test_a_subclass_with_another_action_does_not_inherit_the_fee(alice):
    class Dearer(grail.Pool):
        @action
        def swap(self, tx: Call, amount: U64, a_to_b: bool) -> None:
            tx.pay_in(self.asset_a if a_to_b else self.asset_b, amount // 100)
            grail.Pool.swap(self, tx, amount - amount // 100, a_to_b)

    found = last(pool(alice, of=Dearer), [1, 1.1], traders=None)
    assert found["fees"] * 2.1 * X == pytest.approx(0.013 * found["arbitrage"], rel=0.03)


def test_a_stated_fee_that_the_trades_do_not_show_is_doubted(alice):
    with pytest.warns(UserWarning, match="9.750%"):
        last(alice.deploy(stating(0.05)(a="A", b="B")), [1, 1.1])


@pytest.mark.parametrize("fee", ["fee", "sell", ("fees", 100), ("fee", 10)])
def test_a_statement_that_does_not_fit_the_class_is_refused(alice, fee):
    with pytest.raises(InvalidInput, match="Heated"):
        last(alice.deploy(stating(fee)(a="A", b="B")))


@pytest.mark.parametrize("given", [{"fee": 30}, {"fee": ("fee", 0)}, {"fee": len}, {"fee_on": "b"}])
def test_what_is_no_fee_is_refused_at_once(given):
    with pytest.raises(InvalidInput):
        grail.Trades("a", "b", "sell", **given)


@pytest.mark.parametrize("given", [{"fee": None}, {"fee": 0.01, "fee_on": "output"}])
def test_a_fee_on_the_output_leaves_the_closed_form(alice, given):
    class OnOutput(Heated):
        @action
        def sell(self, tx: Call, token: Token, amount: U64) -> None:
            other = self.b if token == self.a else self.a
            out = amount * self.holds(other) // (self.holds(token) + amount)
            tx.pay_out(other, out - out // 100)
            tx.pay_in(token, amount)

    app = alice.deploy(stating(base=OnOutput, **given)(a="A", b="B"))
    found = last(app, [1, 2, 0.5, 1.1], traders=None)
    assert found["impermanent loss"] == pytest.approx(closed_form(1.1), abs=5e-5)


def test_a_small_exchanges_fee_on_the_output_is_not_taken_for_a_higher_one_on_the_input(alice):
    class Small(Heated):
        def start(self, tx: Call) -> None:
            tx.pay_in(self.a, 10**5)
            tx.pay_in(self.b, 10**5)

        @action
        def sell(self, tx: Call, token: Token, amount: U64) -> None:
            other = self.b if token == self.a else self.a
            tx.pay_out(
                other, amount * self.holds(other) * 99 // (self.holds(token) + amount) // 100
            )
            tx.pay_in(token, amount)

    found = last(alice.deploy(Small(a="A", b="B")), [1, 2, 0.5, 1.5], traders=None)
    assert found["impermanent loss"] == pytest.approx(closed_form(1.5), rel=0.05)


def test_the_rounding_of_few_units_is_no_fee_and_no_loss(alice):
    found = last(pool(alice, 1_000, 2_000_000), [*WALK, 1.05])
    assert found["impermanent loss"] == pytest.approx(closed_form(1.05), rel=0.03)


def test_few_units_of_both_tokens_are_a_warning(alice):
    with pytest.warns(UserWarning, match="50 %"):
        tiny = pool(alice, 2_000, 2_000)
    with pytest.warns(UserWarning, match="units"):
        last(tiny, [1, 1.1, 1, 1.1])


def test_the_arbitrageur_takes_the_smallest_gaps(alice):
    found = last(pool(alice, 10**15, 10**15, fee=1), [1, 1.00011], traders=None)
    assert found["arbitrage"] == pytest.approx(10**15 * 0.00001 / 2, rel=0.02)


def test_the_price_returns_through_a_gap_and_each_trade_pays_its_fee(alice):
    app = ranges(alice, (-120, 120), (300, 600))
    assert last(app, [1, 1.02, 1, 0.99], traders=None)["price"] == pytest.approx(0.993, rel=1e-4)
    found, held = last(app, [1, 1.05], traders=None), app.state.holds
    due = 0.003 * found["arbitrage"] / (1.05 * held["A"] + held["B"])
    assert found["fees"] == pytest.approx(due, rel=0.01)


def test_the_arbitrageur_stops_inside_a_narrow_range(alice):
    app = ranges(alice, (-60, 60))
    up, back = (last(app, [1, 1.02, *more], traders=None)["arbitrage"] for more in ([], [0.992]))
    best = 10**14 * ((0.997 / 0.992) ** 0.5 - 1.0001**-30) / 0.997
    assert ((back - up) / 0.992 / best - 1) ** 2 < PRECISION  # the profit that he misses


def test_the_depth_of_a_range_is_that_of_its_pieces(alice):
    pieces = ranges(alice, *((lower, lower + 60) for lower in range(-300, 300, 60)))
    one, many = (last(app, [1, 1], traders=None) for app in (ranges(alice, (-300, 300)), pieces))
    assert many["depth"] == pytest.approx(one["depth"], rel=0.01)


class Fussy(Heated):
    most: U64

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        tx.require(amount <= self.most, "too large for me")
        Heated.sell(self, tx, token, amount)


FUSSY_LINE = f"test_fees.py:{Fussy.sell.__code__.co_firstlineno + 2}"


def test_an_exchange_that_refuses_all_trades_is_not_taken_for_an_empty_one(alice):
    app = alice.deploy(Fussy(a="A", b="B", most=0))
    with pytest.raises(InvalidInput, match=FUSSY_LINE):
        last(app)
    assert FUSSY_LINE in str(alice.simulation.pool(app))


def test_refused_trades_are_counted_with_their_line(alice):
    app = alice.deploy(stating("_fee", Fussy)(a="A", b="B", most=X // 500))
    traders = grail.Traders(per_step=5)
    result = grail.compare({"x": app}, [1, 1, 1], traders=traders)
    orders = traders.orders()
    [(reason, count)] = result.refused["x"].items()
    assert count == sum(each.size > 0.001 for each in next(orders) + next(orders)) > 1
    assert FUSSY_LINE in reason
    assert reason in str(result)


def test_a_flat_fee_does_not_hide_a_profit(alice):
    class Flat(Heated):
        def _fee(self, tx: Call, amount: U64) -> U64:  # noqa: ARG002
            return 10**6

    found = last(alice.deploy(stating("_fee", Flat)(a="A", b="B")), [1, 1.02], traders=None)
    assert found["arbitrage"] == pytest.approx(X * (1.02**0.5 - 1), rel=0.01)


class Priced(Heated):
    """Its action sets the fee, and then takes it. `extra` makes it no constant product."""

    extra: U64

    def before(self, tx: Call) -> None:
        pass

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        other = self.b if token == self.a else self.a
        self.fee = self._rate(token, amount)
        x, y = self.holds(token) + self.extra, self.holds(other) + self.extra
        net = amount - self._fee(tx, amount)
        tx.pay_out(other, net * y // (x + net))
        tx.pay_in(token, amount)


MISSTATED = {
    "a sixth too low": (0.0025, X, lambda *_: 30),
    "a stale field": (("fee", 10_000), 0, lambda _app, _token, n: 30 + n * 5_000 // X),
    "dearer large trades": (0.003, X, lambda _app, _token, n: 60 if n > X // 100 else 30),
    "the mean of two directions": (0.003, 0, lambda app, token, _: 10 if token == app.a else 50),
}


@pytest.mark.parametrize("name", MISSTATED)
def test_a_stated_fee_that_the_trades_contradict_gets_a_warning(alice, name):
    fee, extra, rate = MISSTATED[name]
    app = stating(fee, type("Rated", (Priced,), {"_rate": rate}))(a="A", b="B", extra=extra)
    with pytest.warns(UserWarning, match="fee="):
        last(alice.deploy(app), [1, 1.05], traders=None)


def test_a_small_exchange_has_the_figures_of_a_large_one(alice):
    class Sized(Priced):
        def start(self, tx: Call) -> None:
            tx.pay_in(self.a, self.extra // 4)
            tx.pay_in(self.b, self.extra // 4)

        def _rate(self, _token: Token, _amount: U64) -> U64:
            return 30

    large = last(alice.deploy(Sized(a="A", b="B", extra=X)), [1, 1.02, 0.97])
    with pytest.warns(UserWarning, match="±"):
        small = last(alice.deploy(Sized(a="A", b="B", extra=4 * 10**6)), [1, 1.02, 0.97])
    for key in ("fees", "impermanent loss", "LVR"):
        assert small[key] == pytest.approx(large[key], rel=0.03)
