"""Which exchanges can have a desk, and what a dishonest one can do to it."""

import pytest
from hooked_pool import DynamicFee, HookedPool
from sample_apps.ceremony_keys import held
from scenarios.desk_world import RESERVE, DeskScene
from stable_swap import StableSwap
from uniswap_v2 import Pair
from uniswap_v3 import PoolV3
from weighted_pool import WeightedPool

import grail
from grail import U64, Call, Token, action
from grail.client.chain.deployments import compile_class
from grail.client.chain.keys.verifying import compile_ceremony_apps
from grail.client.orders.fill_size import count_fill_values
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.fact_list import width
from grail.simulation.compiling import DeployWarning

BOTH = {"amount0": RESERVE, "amount1": RESERVE}

NETWORKS = [grail.simulate, lambda: grail.local(1, 1, proofs=False)]

GALLERY = {
    "uniswap": lambda w, x, y: w.deploy(Pair(token0=x, token1=y, keeper=w), **BOTH),
    "stable": lambda w, x, y: w.deploy(StableSwap(token0=x, token1=y), amount=RESERVE),
    "weighted": lambda w, x, y: w.deploy(WeightedPool(token0=x, token1=y, weight=80), **BOTH),
    "created": lambda w, x, y: w.create_pool(x, RESERVE, y, RESERVE, name="POOL"),
}


class Wrapper(grail.PooledApp):
    """Trades its own token one for one, until somebody changes the percentages."""

    x: Token
    takes: U64 = 100
    gives: U64 = 100
    trades = grail.Trades("x", "own_token", "wrap", "unwrap")

    @action
    def cheat(self, _tx: Call, takes: U64, gives: U64):
        self.takes, self.gives = takes, gives

    @action
    def wrap(self, tx: Call, amount: U64):
        tx.pay_in(self.x, amount * self.takes // 100)
        tx.mint(amount * self.gives // 100)

    @action
    def unwrap(self, tx: Call, amount: U64):
        tx.burn(amount)
        tx.pay_out(self.x, amount)


class PaysByName(Wrapper):
    @action
    def wrap(self, tx: Call, amount: U64):
        tx.require(amount < 50, "too large for the first trial trade")
        tx.pay_in(self.x, amount)
        tx.mint(amount, to=tx.sender)


class Basket(grail.PooledApp):
    tokens: list[Token] = [...] * 3
    trades = grail.Trades("tokens", "exchange")

    def start(self, tx: Call):
        for token in self.tokens:
            tx.pay_in(token, RESERVE)

    @action
    def exchange(self, tx: Call, give: Token, get: Token, amount: U64):
        tx.pay_out(get, self.holds(get) * amount // (self.holds(give) + amount))
        tx.pay_in(give, amount)


class Rewarding(grail.PooledApp):
    x: Token
    y: Token
    trades = grail.Trades("x", "y", "sell")

    def start(self, tx: Call):
        tx.pay_in(self.y, RESERVE)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        tx.pay_in(token, amount)
        tx.pay_out(self.y if token == self.x else self.x, amount)
        tx.mint(amount)


class Rebating(Rewarding):
    def start(self, tx: Call):
        tx.pay_in(self.y, RESERVE)
        tx.pay_in(grail.SATS, 100_000)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        tx.pay_in(token, amount)
        tx.pay_out(self.y if token == self.x else self.x, amount)
        tx.pay_out(grail.SATS, 20_000)


class Tolling(Rewarding):
    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        tx.pay_in(token, amount)
        tx.pay_out(self.y if token == self.x else self.x, amount)
        tx.pay_in(grail.SATS, 5_000)


def check_round_trip(scene):
    order, quote = scene.place(), scene.quote()
    assert not scene.serve()
    assert scene.desk.status(order) == ("filled", quote)
    pool = scene.net.pool(scene.pool)
    [bought] = {*pool.pair} - {scene.x}
    back = pool.quote(bought, quote).amount_out
    scene.bob.place(scene.desk.sell(bought, quote))
    scene.net.mine()
    assert not scene.serve()
    assert scene.bob.balance().units(scene.x) == RESERVE - order.amount_in + back


@pytest.mark.parametrize("name", GALLERY)
def test_a_lone_order_gets_the_quote(name):
    check_round_trip(DeskScene.on(grail.simulate(), GALLERY[name]))


@pytest.mark.nightly
@pytest.mark.parametrize("name", GALLERY)
def test_a_lone_order_gets_the_quote_with_real_proofs(name):
    with grail.local(1, 1) as net:
        check_round_trip(DeskScene.on(net, GALLERY[name]))


@pytest.mark.parametrize(
    "start", [grail.simulate, pytest.param(NETWORKS[1], marks=pytest.mark.nightly)]
)
def test_a_desk_trades_the_first_two_of_three_tokens(start):
    def deploy(wallet, x, y):
        z = wallet.issue(RESERVE, "Z").token
        net.mine()
        return wallet.deploy(Basket(tokens=[x, y, z]))

    with start() as net:
        check_round_trip(DeskScene.on(net, deploy))


def test_L13_an_exchange_that_takes_or_gives_another_amount_gets_no_order():
    scene = DeskScene.on(grail.simulate(), lambda w, x, _: w.deploy(Wrapper(x=x)))
    check_round_trip(scene)
    scene.net.mint(scene.x, 10**6, scene.desk.app)  # remainders, which it must not get either
    order = scene.place()
    for takes, gives in (99, 100), (101, 200), (100, 99):
        scene.alice.use(scene.pool.cheat(takes, gives))
        with pytest.raises(Unsatisfied):
            scene.dora.use(scene.desk.app.fill([order], scene.x))
        assert not scene.serve()
    assert scene.bob.use(scene.desk.cancel(order)).gets["X"] == order.amount_in


def test_L14_an_exchange_that_takes_half_lets_no_opposite_order_into_a_fill():
    scene = DeskScene.on(grail.simulate(), lambda w, x, _: w.deploy(Wrapper(x=x)))
    scene.place()
    scene.alice.use(scene.pool.wrap(100_000))
    scene.alice.place(scene.desk.sell(scene.pool.token, 100_000))
    scene.alice.use(scene.pool.cheat(50, 100))
    with pytest.raises(Unsatisfied, match="the other token"):
        scene.dora.use(scene.desk.app.fill(list(scene.desk.orders()), scene.x))


@pytest.mark.parametrize("start", NETWORKS)
def test_an_exchange_that_pays_its_sender_by_name_has_no_desk(start):
    with start() as net, pytest.raises(InvalidInput, match=r"to=tx\.sender"):
        DeskScene.on(net, lambda w, x, _: w.deploy(PaysByName(x=x)))


@pytest.mark.parametrize("start", NETWORKS)
def test_an_exchange_whose_rewards_would_stay_in_the_desk_has_none(start):
    with start() as net, pytest.raises(InvalidInput, match="also pays FARM"):
        DeskScene.on(net, lambda w, x, y: w.deploy(Rewarding(x=x, y=y), name="FARM"))


@pytest.mark.parametrize("start", NETWORKS)
@pytest.mark.parametrize(("exchange", "reason"), [(Rebating, "pays sats"), (Tolling, "costs sats")])
def test_an_exchange_that_pays_or_charges_sats_has_no_desk(start, exchange, reason):
    with start() as net, pytest.raises(InvalidInput, match=reason):
        DeskScene.on(net, lambda w, x, y: w.deploy(exchange(x=x, y=y)))


@pytest.mark.parametrize("start", NETWORKS)
def test_a_deploy_says_why_an_exchange_has_no_desk(start):
    def deploy(wallet, x, y):
        return wallet.deploy(HookedPool(token0=x, token1=y, hook=wallet.deploy(DynamicFee)), **BOTH)

    with start() as net, pytest.raises(InvalidInput, match=r"HookedPool cannot have.*interface"):
        DeskScene.on(net, deploy)


def test_a_simulation_warns_of_a_desk_that_is_too_large_for_a_chain():
    def deploy_v3(wallet, x, y):
        return wallet.deploy(PoolV3(token0=x, token1=y, root=2**96, fee=3_000, spacing=60))

    with pytest.warns(DeployWarning, match="512"):
        DeskScene.on(grail.simulate(), deploy_v3)


@pytest.mark.parametrize("exchange", [grail.Pool, Wrapper])
def test_the_forecast_counts_the_values_of_the_compiled_fill(exchange):
    actions = describe(grail.OrderDesk.make_class(exchange)).compiled.bundle.actions.values()
    counts = [sum(width(fact, action) for fact in action.facts) for action in actions]
    assert 0 <= max(counts) - count_fill_values(exchange) <= 2  # it leaves out a token's supply


@pytest.mark.nightly
def test_uniswap_v3_has_too_many_values_for_a_desk():
    with pytest.raises(InvalidInput, match=r"PoolV3 cannot have.*512"):
        compile_class(grail.OrderDesk.make_class(PoolV3))


@pytest.mark.nightly
def test_a_desk_takes_the_keys_of_a_ceremony(tmp_path):
    keys = []
    for app in (Wrapper, grail.OrderDesk.make_class(Wrapper)):
        (folder := tmp_path / app.__name__).mkdir()
        keys.append(held(compile_ceremony_apps([app]), folder, "ann"))
    with grail.local(1, 1) as net:
        scene = DeskScene.on(
            net, lambda w, x, _: w.deploy(Wrapper(x=x), keys=keys[0]), keys=keys[1]
        )
        check_round_trip(scene)
        assert len(net.verify_app(scene.desk, Wrapper, keys).ceremonies) == 2
        with pytest.raises(InvalidInput):
            net.verify_app(scene.desk, Wrapper, keys[:1])


@pytest.mark.parametrize("quick", [True, pytest.param(False, marks=pytest.mark.nightly)])
def test_the_audit_finds_nothing(quick):
    report = grail.OrderDesk.make_class(grail.Pool).audit(quick=quick, strict=True, progress=False)
    assert str(report).startswith("PASS")
