"""On a chain, a known class gives the quotes of its circuit, without solving it."""

import os
import pickle
import sys
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from concentrated_liquidity import Q96, RangePool
from hooked_pool import DynamicFee, HookedPool
from reference_models.equal_quotes import check_equal_quotes
from stable_swap import StableSwap
from uniswap_v2 import Pair
from weighted_pool import WeightedPool

import grail
from grail import U64, Map, Owner, Token, action
from grail.client.chain.exchanges import markets
from grail.client.exchanges import class_trades
from grail.errors import InvalidInput, LimitMissed

TOKENS = {"token0": "A", "token1": "B"}
AMOUNTS = {"amount0": 10**9, "amount1": 3 * 10**9}
FEE = 3
SETTINGS = SimpleNamespace(fees=[1])


class Curve(grail.PooledApp):
    token0: Token
    token1: Token
    trades = grail.Trades("token0", "token1", "sell")
    EXTRA = 2

    def start(self, tx):
        tx.pay_in(self.token0, 10**9)
        tx.pay_in(self.token1, 10**9)

    def _fee(self):
        return FEE + self.EXTRA + SETTINGS.fees[0]

    @action
    def sell(self, tx, token: Token, amount: U64):
        tx.require(amount <= 10**8, "too large")
        other = self.token1 if token == self.token0 else self.token0
        usable = amount * (1_000 - self._fee()) // 1_000
        tx.pay_out(other, usable * self.holds(other) // (self.holds(token) + usable))
        tx.pay_in(token, amount)


class Configured(Curve):
    def _fee(self):
        return int(os.environ.get("CURVE_FEE", "3"))


class Busy(grail.PooledApp):
    """Has three tokens and a map, pays its owner and its sender, mints, and opens a coin."""

    tokens: list[Token] = [...] * 3
    owner: Owner
    sales: Map[Token, U64] = Map(capacity=7)
    trades = grail.Trades("tokens", "sell")

    class Ticket(grail.Guarded):
        owner: Owner

    def start(self, tx):
        for token in self.tokens:
            tx.pay_in(token, 10**9)

    @action
    def sell(self, tx, give: Token, get: Token, amount: U64):
        self.sales[give] += 1
        tx.pay_in(give, amount)
        tx.pay_out(give, amount // 100, to=self.owner)
        tx.pay_out(get, amount // (1 + self.sales[give]), to=tx.sender)
        tx.mint(1)
        tx.open(self.Ticket(owner=tx.sender))


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        for name in "ABC":
            net.wallet("alice").issue(10**15, name)
        yield net


@pytest.fixture(scope="module")
def curve(net):
    return net.wallet("alice").deploy(Curve(**TOKENS))


def deploy_ranges(alice):
    pool = alice.deploy(RangePool(**TOKENS, root=Q96))
    for width in (60, 600, 6_000):
        alice.use(pool.add(-width, width, 10**9))
    return pool


GALLERY = {  # test_uniswap_v3_on_a_chain.py has v3, which takes long to compile
    "v2": lambda alice: alice.deploy(Pair(**TOKENS, keeper=alice), **AMOUNTS),
    "stable": lambda alice: alice.deploy(StableSwap(**TOKENS), amount=10**9),
    "ranges": deploy_ranges,
    "weighted": lambda alice: alice.deploy(WeightedPool(**TOKENS, weight=80), **AMOUNTS),
    "hooked": lambda alice: alice.deploy(
        HookedPool(**TOKENS, hook=alice.deploy(DynamicFee())), **AMOUNTS
    ),
}


@pytest.mark.parametrize("name", GALLERY)
def test_the_gallery_quotes_the_same_by_class_and_by_circuit(net, name):
    check_equal_quotes(GALLERY[name](net.wallet("alice")), by_class=name != "hooked")


def test_payments_coins_shares_and_a_third_token_are_quoted_the_same(net):
    alice = net.wallet("alice")
    check_equal_quotes(alice.deploy(Busy(tokens=list("ABC"), owner=alice)))


def test_quotes_and_routes_solve_no_circuit(net, curve):
    with patch.object(markets, "_simulate_trade", wraps=markets._simulate_trade) as circuit:
        quote = net.pool(curve).quote("A", buy=10**6)
        assert "price after" in str(quote.then.quote("B", 10**6))
        assert net.route("A", "B", buy=10**6, among=[curve]).amount_in == quote.amount_in
    assert not circuit.called
    assert pickle.loads(pickle.dumps(quote)).price_impact == quote.price_impact


def test_a_rejection_is_that_of_the_circuit(curve):
    errors = []
    for build in markets.build_market_at, markets.build_circuit_market:
        with pytest.raises(InvalidInput, match="too large") as rejected:
            build(curve.inner, curve.inner.get_chain_state()).sell(0, 1_000).run.then().sell(
                0, 10**8 + 1
            )
        errors.append((str(rejected.value), rejected.value.hint, rejected.value.__cause__.line))
    assert errors[0] == errors[1]


@pytest.mark.parametrize("app_class", [Curve, Configured])
def test_an_edit_after_the_deploy_changes_no_quote(net, app_class, monkeypatch):
    app = net.wallet("alice").deploy(app_class(**TOKENS))
    monkeypatch.setattr(sys.modules[__name__], "FEE", 100)
    monkeypatch.setattr(SETTINGS, "fees", [100])
    monkeypatch.setenv("CURVE_FEE", "100")
    monkeypatch.setattr(Curve, "EXTRA", 100)
    monkeypatch.setattr(Curve._fee, "__code__", (lambda _: 500).__code__)  # as %autoreload does
    usable = 994_000 if app_class is Curve else 997_000
    assert net.pool(app).quote("A", 10**6).amount_out == usable * 10**9 // (10**9 + usable)


def test_the_limit_of_a_swap_does_not_rely_on_the_class(net, curve, monkeypatch):
    build_run = class_trades.build_run
    monkeypatch.setattr(
        class_trades, "build_run", lambda *args: build_run(*args)._replace(gets=(-1_000, 2_000))
    )
    assert net.pool(curve).quote("A", 1_000).amount_out == 2_000
    calls = len(curve.history())
    with pytest.raises(LimitMissed):
        net.wallet("alice").swap(curve, "A", 1_000, min_out=2_000)
    assert len(curve.history()) == calls
