"""A trade that loses over a tenth needs a stated limit, and each hint leads to a call that pays."""

import contextlib
import json
import pickle
import re
from fractions import Fraction

import cloudpickle
import pytest
from drivers.outside_wallet import OutsideWallet
from hypothesis import given, settings
from hypothesis import strategies as st
from sample_apps.open_apps import Curve
from scenarios.page_world import Served

import grail
from grail import U64, Call, Owner, Token
from grail.apps.batch.rules import Exchange
from grail.commands import pool as pool_commands
from grail.commands import wallet as wallet_commands
from grail.errors import InvalidInput, Refused

pytestmark = pytest.mark.devnet

LARGE = "25 ETH"
"""It loses a fifth at a pool that holds 100."""


def open_pool(net):
    alice = net.wallet("alice")
    alice.issue("1_000_000 ETH", "ETH", decimals=6)
    alice.issue("100_000_000 USD", "USD", decimals=6)
    alice.create_pool("ETH", "100 ETH", "USD", "200_000 USD", name="POOL")
    return net


@pytest.fixture(scope="module")
def started():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield open_pool(net)


@pytest.fixture
def chain(started):
    with started.undo():
        yield started


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    is_simulated = request.param == "simulation"
    return open_pool(grail.simulate()) if is_simulated else request.getfixturevalue("chain")


@pytest.fixture
def alice(net):
    return net.wallet("alice")


def read_eth_reserve(net):
    return next(iter(net.pool("POOL").reserves.values()))


def reject(net, call, *args, **kwargs):
    """Return the error of a call that must not move the pool."""
    before = net.pool("POOL").reserves
    with pytest.raises((Refused, InvalidInput)) as caught:
        call(*args, **kwargs)
    assert net.pool("POOL").reserves == before
    return caught.value


def read_hint(error, name):
    return int(re.search(rf'{name}(?:=|": "?)(\d+)', error)[1])


def test_the_bound_is_a_tenth(net, alice):
    error = reject(net, alice.swap, "POOL", "ETH", "11.2 ETH")
    assert (error.rule, error.error_code) == ("PriceUnfair", "unfair_price")
    assert error.details == {
        "loss_bps": "1005",
        "token_in": "ETH",
        "amount_in": "11200000",
        "token_out": "USD",
        "amount_out": str(net.pool("POOL").quote("ETH", "11.2 ETH").amount_out),
        "fair_out": "22332800000",
    }
    assert alice.swap("POOL", "ETH", "11.1 ETH").amount_in == 11_100_000


@settings(max_examples=30, derandomize=True)
@given(st.integers(10**3, 10**12), st.sampled_from(["ETH", "USD"]))
def test_the_loss_follows_the_constant_product(units, token):
    """Paying x into a reserve R gives R / (R + x) of the price."""
    sim = grail.simulate()
    alice = sim.wallet("alice")
    for name in "ETH", "USD":
        alice.issue(10**13, name)
    alice.create_pool("ETH", 10**9, "USD", 10**9, name="POOL")
    loss = 10_000 * 0.997 * units / (10**9 + 0.997 * units)
    if loss < 999:
        assert alice.swap("POOL", token, units).amount_out
    elif loss > 1_001:
        error = reject(sim, alice.swap, "POOL", token, units)
        assert int(error.details["loss_bps"]) == pytest.approx(loss, abs=1.1)


@pytest.mark.parametrize(
    "limit",
    [{"min_out": 0}, {"min_out": 1}, {"min_out": "39_000 USD"}, {"slippage": "20%"}],
    ids=str,
)
def test_a_stated_limit_replaces_the_bound(alice, limit):
    assert alice.swap("POOL", "ETH", LARGE, **limit).amount_in == 25_000_000


@pytest.mark.parametrize("options", [{}, {"slippage": "19%"}], ids=str)
@pytest.mark.parametrize(
    ("size", "limit"), [({"amount": LARGE}, "min_out"), ({"buy": "40_000 USD"}, "max_in")]
)
def test_the_hint_of_a_swap_names_a_limit_that_passes(net, alice, size, limit, options):
    error = reject(net, alice.swap, "POOL", "ETH", **size, **options)
    assert ("instead of the slippage" in error.hint) == bool(options)
    assert alice.swap("POOL", "ETH", **size, **{limit: read_hint(error.hint, limit)}).amount_out


def test_a_route_is_bound_and_a_quote_accepts_what_it_has_shown(net, alice):
    route = net.route("ETH", "USD", LARGE)
    with net.undo():
        alice.swap(route, min_out=read_hint(reject(net, alice.swap, route).hint, "min_out"))
    reject(net, alice.swap, net.pool("POOL").quote("ETH", "400 ETH"))
    assert alice.swap(net.pool("POOL").quote("ETH", LARGE)).amount_out == route.amount_out


def test_a_watch_only_wallet_gets_no_psbt_for_a_large_loss(net, alice):
    carol = net.import_wallet("carol", OutsideWallet().descriptor)
    net.faucet(carol, 10**6)
    alice.transfer("ETH", LARGE, carol)
    error = reject(net, carol.prepare.swap, "POOL", "ETH", LARGE)
    assert carol.prepare.swap("POOL", "ETH", LARGE, min_out=read_hint(error.hint, "min_out")).psbt


@pytest.mark.parametrize("minimum", [2, 1_900, 900_000_000])
def test_a_bare_minimum_below_half_of_the_quote_is_a_mistake_of_units(net, alice, minimum):
    error = reject(net, alice.swap, "POOL", "ETH", "1 ETH", min_out=minimum)
    assert (type(error), error.error_code) == (InvalidInput, "missing_unit")
    assert error.details["minimum"] == str(minimum)
    with net.undo():
        alice.swap("POOL", "ETH", "1 ETH", min_out=error.hint.split('"')[1])
    with pytest.warns(UserWarning, match="far below"):
        assert alice.swap("POOL", "ETH", "1 ETH", min_out=f"{minimum} units").amount_out


def test_a_fraction_is_a_bare_minimum_too(net, alice):
    error = reject(net, alice.swap, "POOL", "ETH", "1 ETH", min_out=Fraction(1_900))
    assert error.error_code == "missing_unit"


def test_half_of_the_quote_is_no_mistake(net, alice):
    half = net.pool("POOL").quote("ETH", "1 ETH").amount_out // 2
    assert alice.swap("POOL", "ETH", "1 ETH", min_out=half).amount_out > half


def test_the_bare_minimum_of_an_order_is_a_mistake_of_units():
    net = open_pool(grail.simulate())
    alice = net.wallet("alice")
    desk = grail.OrderDesk.deploy(net, alice, "POOL")
    batch = alice.deploy(
        Exchange(asset_a="ETH", asset_b="USD", fee=30), a="100 ETH", b="200_000 USD"
    )
    for place in (
        lambda minimum: alice.place(desk.sell("ETH", "1 ETH", min_out=minimum)),
        lambda minimum: alice.place(batch, {"ETH": "1 ETH"}, least=minimum),
    ):
        error = reject(net, place, 1_900)
        assert error.error_code == "missing_unit"
        place(error.hint.split('"')[1])
    assert len(desk.orders()) == len(batch.positions) == 1


def swap_in_block(wallet, size=LARGE, **limits):
    with wallet.together(**limits) as t:
        t.swap("POOL", "ETH", size)
    return t.receipt


@pytest.mark.parametrize("limit", [{"at_least": {"USD": "39_000 USD"}}, {"slippage": "20%"}])
def test_the_limit_of_a_block_replaces_the_bound_of_its_swap(net, alice, limit):
    for unrelated in {}, {"slippage": "19%"}, {"at_least": {"sats": -5_000}}:
        assert reject(net, swap_in_block, alice, **unrelated).error_code == "unfair_price"
    assert swap_in_block(alice, **limit).gets["ETH"] == -25_000_000


def test_a_minimum_of_a_token_that_no_step_moves_keeps_the_bound(net, alice):
    alice.issue("1_000_000 DAI", "DAI", decimals=6)
    for token in "DAI", "sats":
        error = reject(net, swap_in_block, alice, at_least={token: 0})
        assert error.error_code == "unfair_price"
    assert swap_in_block(alice, "1 ETH", at_least={"DAI": 0}).gets
    alice.create_pool("USD", "500_000 USD", "DAI", "500_000 DAI", name="STABLE")
    with alice.together(at_least={"DAI": "30_000 DAI"}) as t:
        t.swap("STABLE", "USD", t.swap("POOL", "ETH", LARGE).amount_out)
    assert t.receipt.gets["DAI"] > 0


def test_the_bare_minimum_of_a_block_is_a_mistake_unless_the_block_only_gains(net, alice):
    error = reject(net, swap_in_block, alice, at_least={"USD": 39_000})
    assert error.error_code == "missing_unit"
    swap_in_block(alice, at_least={"USD": error.hint.split('"')[1]})
    alice.create_pool("ETH", "100 ETH", "USD", "200_000 USD", name="DEAR")
    with alice.together(at_least={"USD": 39_000}) as t:
        t.swap(["POOL", "DEAR"], "USD", "1_000 USD")
    assert t.receipt.gets["USD"] > 10**8


def test_on_a_chain_the_action_of_an_exchange_has_the_bound_of_a_swap(chain):
    alice, pool = chain.wallet("alice"), chain.app("POOL")

    def use_in_block(**limits):
        with alice.together(**limits) as t:
            t.use(pool.swap(LARGE, a_to_b=True))

    error = reject(chain, alice.use, pool.swap(LARGE, a_to_b=True))
    assert int(error.details["loss_bps"]) == pytest.approx(1_996, abs=25)
    slippage = read_hint(error.hint, "slippage")
    reject(chain, alice.use, pool.swap(LARGE, a_to_b=True), slippage=slippage - 1)
    assert read_hint(reject(chain, use_in_block).hint, "slippage") == slippage
    assert reject(chain, use_in_block, at_least={"sats": 0}).error_code == "unfair_price"
    for way_out in (
        lambda: alice.use(pool.swap(LARGE, a_to_b=True), slippage=slippage),
        lambda: alice.use(pool.preview(alice, pool.swap(LARGE, a_to_b=True))),
        lambda: use_in_block(slippage=slippage),
        lambda: use_in_block(at_least={"USD": "39_000 USD"}),
    ):
        with chain.undo():
            way_out()
            assert read_eth_reserve(chain) == 125_000_000


def test_on_a_chain_a_pool_of_few_units_has_the_bound_too(chain):
    alice = chain.wallet("alice")
    alice.create_pool("ETH", 20_000, "USD", 20_000, name="TINY")
    tiny = chain.app("TINY")
    for units in 2, 15, 150, 1_500:
        assert alice.use(tiny.swap(units, a_to_b=True)).gets["ETH"] == -units
    assert reject(chain, alice.use, tiny.swap(5_000, a_to_b=True)).error_code == "unfair_price"


def test_rounding_is_not_price_impact():
    sim = open_pool(grail.simulate())
    alice = sim.wallet("alice")
    for reserve in 45, 75, 140, 155:
        with sim.undo():
            pool = alice.deploy(Tiny(eth="ETH", usd="USD"), eth_units=75, usd_units=reserve)
            with sim.undo():
                assert alice.swap(pool, "ETH", 5).amount_out == 5 * reserve // 80
            assert reject(sim, alice.swap, pool, "ETH", 40).error_code == "unfair_price"


class Tiny(grail.PooledApp):
    eth: Token
    usd: Token
    trades = grail.Trades("eth", "usd", "sell")

    def start(self, tx: Call, eth_units: U64, usd_units: U64):
        tx.pay_in(self.eth, eth_units)
        tx.pay_in(self.usd, usd_units)

    @grail.action
    def sell(self, tx: Call, token: Token, amount: U64):
        other = self.usd if token == self.eth else self.eth
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)


def test_the_quote_of_a_first_purchase_on_a_bonding_curve_is_sent():
    sim = open_pool(grail.simulate())
    alice = sim.wallet("alice")
    curve = alice.deploy(Curve(usd="USD"), name="MEME")
    quote = sim.pool(curve).quote("USD", "1_000 USD")
    assert quote.price_impact > 0.75
    assert alice.swap(quote).amount_out == quote.amount_out


class Router(grail.PooledApp):
    eth: Token
    usd: Token
    pool: grail.Pool

    @grail.action
    def sell(self, tx: Call, amount: U64, to: Owner):
        tx.pay_in(self.eth, amount)
        tx.call(self.pool.swap(amount, a_to_b=True))
        tx.pay_out(self.usd, self.holds(self.usd), to=to)


def test_a_large_trade_for_another_receiver_needs_a_slippage_or_warns(net, alice):
    router = alice.deploy(Router(eth="ETH", usd="USD", pool=net.app("POOL")))
    carol = net.wallet("carol")
    alice.use(router.sell(10**6, carol))
    if isinstance(net, grail.Simulation):
        with pytest.warns(UserWarning, match="price impact"):
            alice.use(router.sell(LARGE, carol))
    else:
        error = reject(net, alice.use, router.sell(LARGE, carol))
        alice.use(router.sell(LARGE, carol), slippage=read_hint(error.hint, "slippage"))
    assert carol.balance("USD") > 40_000 * 10**6


class Forwarding(Tiny):
    @grail.action
    def sell_to(self, tx: Call, amount: U64, to: Owner):
        tx.pay_out(
            self.usd, self.holds(self.usd) * amount // (self.holds(self.eth) + amount), to=to
        )
        tx.pay_in(self.eth, amount)


def test_an_exchange_rejects_a_large_trade_for_another_receiver(chain):
    alice, carol = chain.wallet("alice"), chain.wallet("carol")
    pool = alice.deploy(Forwarding(eth="ETH", usd="USD"), eth_units=10**8, usd_units=10**8)
    error = reject(chain, alice.use, pool.sell_to(10**8, carol))
    alice.use(pool.sell_to(10**8, carol), slippage=read_hint(error.hint, "slippage"))
    assert carol.balance("USD") == 5 * 10**7


def test_a_simulated_use_may_crash_a_pool_and_its_replay_follows():
    sim = open_pool(grail.simulate())
    with pytest.warns(UserWarning, match="large for this app"):
        sim.wallet("alice").use(sim.app("POOL").swap("10_000 ETH", a_to_b=True))
    with sim.undo():  # a limit that a chain accepts gives no warning
        sim.wallet("alice").use(sim.app("POOL").swap("10_000 ETH", a_to_b=True), slippage="60%")
    with grail.local(1, 1, proofs=False) as net:
        sim.replay(net)
        assert read_eth_reserve(net) == 10_100 * 10**6


def test_the_json_api_states_the_loss_and_keeps_the_unit_of_a_minimum(chain):
    swap = {"wallet": "alice", "give": "ETH", "pools": ["POOL"], "amount": LARGE}
    use = {"wallet": "alice", "arguments": {"amount": LARGE, "a_to_b": True}}
    with Served(chain) as served:
        assert not served.get("quote", give="ETH", get="USD", amount="1 ETH")["has_high_cost"]
        assert served.get("quote", give="ETH", get="USD", amount=LARGE)["has_high_cost"]
        problem = served.post("swap", 409, **swap)
        assert problem["details"]["loss_bps"] == "1996"
        with chain.undo():
            served.post("swap", **swap, min_out=str(read_hint(problem["hint"], "min_out")))
        assert served.post("swap", 400, **swap, min_out="39000")["error_code"] == "missing_unit"
        with chain.undo():
            served.post("swap", **swap, min_out="39000 units")
        hint = served.post("apps/POOL/use/swap", 409, **use)["hint"]
        with chain.undo():
            served.post("apps/POOL/use/swap", **use, slippage=read_hint(hint, "slippage"))
        preview = served.post("apps/POOL/preview/swap", **use)
        assert "lose 19.7" in preview["loss_warning"]
        served.post("apps/POOL/use/swap", **use, preview=preview["id"])


@pytest.fixture
def shell(chain, monkeypatch):
    for module in pool_commands, wallet_commands:
        monkeypatch.setattr(module, "open_network", lambda *_, **__: contextlib.nullcontext(chain))
    return chain


def test_the_shell_keeps_the_unit_of_a_minimum(shell):
    swap = wallet_commands.swap
    error = reject(shell, swap, "POOL", "ETH", LARGE, wallet="alice", min_out="39000")
    assert error.error_code == "missing_unit"
    with pytest.warns(UserWarning, match="far below"):
        swap("POOL", "ETH", LARGE, wallet="alice", min_out="1 USD")


def test_the_json_of_a_quote_has_both_fees(shell, capsys):
    pool_commands.quote("POOL", "ETH", "1 ETH", as_json=True)
    printed = json.loads(capsys.readouterr().out)
    assert (printed["fee"], printed["pool_fee"]) == (shell.route("ETH", "USD", "1 ETH").fee, 3_000)


def make_tilted_pool(**stated):
    class Tilted(grail.PooledApp):
        eth: Token
        usd: Token
        trades = grail.Trades("eth", "usd", "sell", **stated)

        def start(self, tx: Call):
            tx.pay_in(self.eth, 10**10)
            tx.pay_in(self.usd, 10**10)

        def _fee(self, amount: U64, token: Token) -> U64:
            return amount * (400 if token == self.eth else 5) // 10_000

        @grail.action
        def sell(self, tx: Call, token: Token, amount: U64):
            other = self.usd if token == self.eth else self.eth
            net = amount - self._fee(amount, token)
            tx.pay_out(other, self.holds(other) * net // (self.holds(token) + net))
            tx.pay_in(token, amount)

    return Tilted


def test_the_cost_has_the_fee_that_the_latest_class_states_for_its_direction():
    sim = open_pool(grail.simulate())
    sim.wallet("alice").deploy(make_tilted_pool()(eth="ETH", usd="USD"), name="AMM")
    sim.app("AMM", make_tilted_pool(fee="_fee"))
    for net in sim, pickle.loads(cloudpickle.dumps(sim)):
        for token, fee in ("ETH", 0.04), ("USD", 0.0005):
            quote = net.pool("AMM").quote(token, 10**7)
            assert (quote.fee, quote.is_fee_estimated) == (round(fee * 10**7), False)
            assert quote.cost == pytest.approx(fee + quote.price_impact, abs=0.0001)
