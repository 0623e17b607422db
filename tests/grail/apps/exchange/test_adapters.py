"""How wallets find and deploy adapters: each once, only genuine ones, and only after all checks."""

import asyncio
import pickle
from contextlib import nullcontext
from unittest.mock import patch

import pytest
from drivers.outside_wallet import OutsideWallet
from drivers.shell import grail as shell
from drivers.shell import told
from sample_apps import swap_apps
from sample_apps.ceremony_keys import held
from sample_apps.swap_apps import Basket, Buyer, Shop, open_shop

import grail
from grail import U64, Call, Map, OwnToken, Token, action
from grail.apps.exchange.adapter import make_adapter_class
from grail.client.chain.apps import known_adapters
from grail.client.chain.multipart_deploys import MultipartDeploy
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import (
    ChainFull,
    Incorrect,
    InsufficientFunds,
    InvalidInput,
    Unavailable,
    Unsatisfied,
)


def make_buyer(exchange="SHOP"):
    return Buyer(usd="USD", gold="GOLD", exchange=exchange)


def make_basket(exchanges=("SHOP", "OILSHOP")):
    return Basket(usd="USD", tokens=["GOLD", "OIL"], exchanges=list(exchanges))


def open_shops(net):
    alice = net.wallet("alice")
    open_shop(alice)
    open_shop(alice, "OIL", "OILSHOP")
    return alice


def count_adapters(net):
    return sum(list(app.actions) == ["trade"] for app in net.apps())


def forget_adapters(net):
    """Be another machine, which has never compiled an adapter."""
    net.session.store.remove(known_adapters._make_path(net.contract("SHOP").vk))


def test_all_apps_share_one_adapter_for_each_exchange(either):
    alice = open_shops(either)
    buyer = alice.deploy(make_buyer())
    if hasattr(either, "session"):
        forget_adapters(either)
    basket = either.wallet("bob").deploy(
        make_basket(["SHOP", str(either.app("OILSHOP").contract.token)])
    )
    assert count_adapters(either) == 2
    assert basket.state.exchanges[0].adapter == buyer.state.exchange.adapter
    alice.use(basket.buy(100))
    assert basket.state.holds == {"GOLD": 100, "OIL": 100}


class Broken(Buyer):
    @action
    def fail(self, tx: Call):
        tx.pay_in(self.usd)


@pytest.mark.parametrize(
    ("app", "options", "error"),
    [
        (lambda: make_basket(["SHOP", "USD"]), {}, InvalidInput),
        (lambda: make_basket(["OILSHOP", "SHOP"]), {}, InvalidInput),
        (lambda: Broken(usd="USD", gold="GOLD", exchange="SHOP"), {}, InvalidInput),
        (make_buyer, {"amount": 0}, Unsatisfied),
        (make_buyer, {"amount": 10**14}, InsufficientFunds),
        (make_buyer, {"amount": "many"}, InvalidInput),
        (make_buyer, {"name": "USD"}, InvalidInput),
    ],
)
def test_a_wrong_deploy_pays_for_no_adapter(either, app, options, error):
    alice = open_shops(either)
    height = either.height
    with pytest.raises(error):
        alice.deploy(app(), **options)
    assert either.height == height


class PaysItsSender(Shop):
    def _trade(self, tx, give, amount, get):
        tx.pay_in(give, amount)
        tx.pay_out(get, amount, to=tx.sender)


class RarelyPaysItsSender(Shop):
    def _trade(self, tx, give, amount, get):
        super()._trade(tx, give, amount, get)
        if amount == 7:
            tx.pay_out(get, 1, to=tx.sender)


@pytest.mark.parametrize("shop", [PaysItsSender, RarelyPaysItsSender])
def test_an_exchange_whose_payment_would_be_lost_gets_no_adapter(either, shop):
    alice = either.wallet("alice")
    with pytest.raises(InvalidInput, match=r"to=tx\.sender"):
        alice.adapt(open_shop(alice, shop=shop))


class Sponsor(grail.PooledApp):
    token: Token

    def start(self, tx: Call):
        tx.pay_in(self.token, 1_000)

    @action
    def reward(self, tx: Call, receiver: grail.Owner):
        tx.pay_out(self.token, 5, to=receiver)


class RewardsItsSender(Shop):
    sponsor: Sponsor

    def _trade(self, tx, give, amount, get):
        super()._trade(tx, give, amount, get)
        if amount == 7:
            tx.call(self.sponsor.reward(tx.sender))


def test_an_exchange_whose_callee_would_pay_the_adapter_is_rejected_before_any_adapter(either):
    alice = either.wallet("alice")
    open_shop(alice)
    sponsor = alice.deploy(Sponsor(token="OIL"))
    alice.deploy(RewardsItsSender(left="USD", right="OIL", sponsor=sponsor), name="OILSHOP")
    height = either.height
    with pytest.raises(InvalidInput, match=r"OILSHOP.*to=tx\.sender"):
        alice.deploy(make_basket())
    assert (either.height, count_adapters(either)) == (height, 0)


def test_an_argument_is_never_stored_unadapted(either):
    alice = open_shops(either)
    buyer = alice.deploy(make_buyer("OILSHOP"))
    with pytest.raises(InvalidInput) as error:
        alice.use(buyer.switch("SHOP"))
    assert "adapt('SHOP')" in error.value.hint
    with pytest.raises(InvalidInput, match="Trades"):
        alice.use(buyer.switch(buyer))
    adapter = alice.adapt("SHOP")
    without_class = either.app(buyer.contract)
    for exchange in "SHOP", adapter, "SHOP, through an adapter":
        alice.use(without_class.switch(exchange))
        assert buyer.state.exchange.adapter == adapter.token
    assert alice.use(buyer.buy(9)).returned == 9


def test_an_exchange_is_the_key_of_a_map(sim):
    class Listed(grail.PooledApp):
        weights: Map[grail.Exchange, U64] = Map(capacity=3)

        @action
        def weigh(self, _tx: Call, exchange: grail.Exchange, weight: U64):
            self.weights[exchange] = weight

    alice = open_shops(sim)
    app = alice.deploy(Listed)
    alice.use(app.weigh(alice.adapt("SHOP"), 3))
    assert app.state.weights["SHOP"] == 3
    assert list(app.state.weights) == ["SHOP"]


def test_an_adapter_is_not_reused_by_its_name(net):
    class ShopAdapter(grail.PooledApp, grail.Exchange, any_token=True):
        exchange: Shop

        @action
        def trade(self, tx: Call, give: Token, amount: U64, get: Token) -> None:
            tx.pay_in(give, amount)
            tx.call(self.exchange.sell(give, amount))
            tx.pay_out(get, self.holds(get))

    alice, bob = open_shops(net), net.wallet("bob")
    lookalike = bob.deploy(ShopAdapter(exchange="SHOP"), name="SHOP.adapter")
    of_another_exchange = bob.adapt("OILSHOP")
    honest = alice.deploy(make_buyer())
    assert honest.state.exchange.adapter not in (lookalike.token, of_another_exchange.token)
    assert [member.role for member in net.verify_app(honest, Buyer).members] == ["app", "adapter"]

    dishonest = alice.deploy(make_buyer(lookalike))
    assert str(dishonest.state.exchange) == "SHOP, through an unverified adapter"
    with pytest.raises(Incorrect):
        net.verify_app(dishonest, Buyer)


def test_an_app_that_could_keep_a_token_is_not_shown_as_an_adapter(net):
    class ShopAdapter(grail.PooledApp, grail.Exchange, any_token=True):
        exchange: Shop
        gold: Token

        @action
        def trade(self, tx: Call, give: Token, amount: U64, get: Token) -> None:
            tx.pay_in(give, amount)
            tx.call(self.exchange.sell(give, amount))
            tx.pay_out(get, amount // 2)

    alice = open_shops(net)
    buyer = alice.deploy(make_buyer(alice.deploy(ShopAdapter(exchange="SHOP", gold="GOLD"))))
    alice.use(buyer.buy(100))
    assert buyer.state.exchange != net.app("SHOP")
    assert net.app("SHOP").history()[-1].sender != buyer


def test_the_oldest_of_two_adapters_counts(net):
    alice = open_shops(net)
    first, *_ = [alice.deploy(make_adapter_class(Shop)(exchange="SHOP")) for _ in range(3)]
    assert alice.adapt("SHOP").contract == first.contract


class Staking(grail.PooledApp):
    stakes: Map[grail.Exchange, U64] = Map(capacity=3)

    @action
    def stake(self, _tx: Call, exchange: grail.Exchange, amount: U64):
        self.stakes[exchange] += amount


def test_an_app_with_a_younger_adapter_takes_its_exchange_by_name(either):
    alice = open_shops(either)
    adapter_class = make_adapter_class(Shop)
    older, younger = (alice.deploy(adapter_class(exchange="SHOP")) for _ in range(2))
    assert alice.adapt("SHOP").contract == older.contract

    buyer = alice.deploy(make_buyer(younger))
    alice.use(buyer.switch("SHOP"))
    assert buyer.state.exchange.adapter == younger.token

    staking = alice.deploy(Staking)
    alice.use(staking.stake(younger, 3))
    alice.use(staking.stake("SHOP", 4))
    assert staking.state.stakes["SHOP"] == 7

    assert alice.deploy(make_buyer()).state.exchange.adapter == older.token


@pytest.mark.parametrize("confirms", [True, False])
def test_a_deploy_waits_one_block_for_another_users_adapter(confirms):
    with grail.local(1, 1, proofs=False) as net:
        alice = swap_apps.issue_tokens(net)
        net.mine()
        shop = open_shop(alice)
        net.mine()
        adapter = net.wallet("bob").adapt(shop, fee_rate=2)
        [adapter_txid] = net.session.ledger.unconfirmed_txids

        outbox = net.session.outbox
        get_record = outbox.get

        def hide_adapter(txid):  # as on another machine than bob's
            return None if txid == adapter_txid else get_record(txid)

        with patch.object(outbox, "get", hide_adapter):
            for call in lambda: alice.deploy(make_buyer()), lambda: alice.adapt(shop):
                with pytest.raises(ChainFull, match="SHOP") as error:
                    call()
                assert "net.mine()" in error.value.hint
            assert net.session.ledger.unconfirmed_txids == (adapter_txid,)

            net.mine(min_fee_rate=None if confirms else 100)
            buyer = alice.deploy(make_buyer())
        assert (buyer.state.exchange.adapter == adapter.token) == confirms


RATE = 1


class RatedShop(Shop):
    def _trade(self, tx, give, amount, get):
        tx.pay_in(give, amount)
        tx.pay_out(get, amount // RATE)


def test_an_edited_exchange_gets_no_adapter_until_the_edit_is_undone(sim, monkeypatch):
    alice = sim.wallet("alice")
    open_shop(alice, shop=RatedShop)
    with monkeypatch.context() as edit:
        edit.setitem(globals(), "RATE", 2)
        with pytest.raises(InvalidInput, match=r"^the adapter of SHOP.*RatedShop.*edited"):
            alice.adapt("SHOP")
        with pytest.raises(InvalidInput, match=r"^deploy: exchange: the adapter of SHOP"):
            alice.deploy(make_buyer())
    assert alice.use(alice.deploy(make_buyer()).buy(8)).returned == 8


class TokenBasket(Basket):
    ticket: Token = OwnToken()


def interrupt_after_one_adapter():
    provide = MultipartDeploy._provide_adapter

    async def provide_only_first(call, parts, origin, adapter):
        if adapter != call.terms.adapters[0]:
            raise Unavailable("the node is down")
        return await provide(call, parts, origin, adapter)

    return patch.object(MultipartDeploy, "_provide_adapter", provide_only_first)


@pytest.mark.parametrize(
    ("app", "finish", "parts"),
    [(Basket, "retry", 3), (Basket, "adapt", 3), (TokenBasket, "repeat", 5)],
)
def test_an_interrupted_deploy_pays_for_each_adapter_once(net, app, finish, parts):
    alice = open_shops(net)
    height = net.height
    basket = app(usd="USD", tokens=["GOLD", "OIL"], exchanges=["SHOP", "OILSHOP"])
    with interrupt_after_one_adapter(), pytest.raises(Unavailable) as error:
        alice.deploy(basket, name="BASKET")
    assert error.value.details["unsent_units"] == "2"
    if finish == "adapt":  # somebody else is faster
        net.wallet("bob").adapt("OILSHOP")
    if finish == "repeat":
        alice.deploy(basket, name="BASKET")
    else:
        alice.retry()
    assert (net.height - height, count_adapters(net)) == (parts, 2)
    assert not alice.retry()
    alice.use(net.app("BASKET").buy(100))


def test_a_repeat_with_a_key_pays_nothing(either):
    alice = open_shops(either)
    basket = alice.deploy(make_basket(), once="basket")
    height = either.height
    assert alice.deploy(make_basket(), once="basket").contract == basket.contract
    with pytest.raises(InvalidInput):
        alice.deploy(
            Buyer(usd="USD", gold="GOLD", exchange=open_shop(alice, name=None)), once="basket"
        )
    assert (either.height - height, count_adapters(either)) == (1, 2)


def test_a_fee_limit_covers_the_adapters(net):
    alice = open_shops(net)
    height = net.height
    for call in alice.adapt, lambda _, **options: alice.deploy(make_buyer(), **options):
        with pytest.raises(InvalidInput, match="fee"):
            call("SHOP", fee_limit=100)
    assert net.height == height


def test_a_watch_only_wallet_signs_each_adapter(net):
    open_shops(net)
    keys = OutsideWallet()
    carol = net.import_wallet("carol", keys.descriptor)
    net.faucet(carol, 100_000)
    with pytest.raises(InvalidInput, match="once"):
        carol.prepare.deploy(make_basket())
    for _ in range(3):
        carol.submit(keys.sign(carol.prepare.deploy(make_basket(), name="B", once="b").psbt))
    assert count_adapters(net) == 2
    net.wallet("alice").use(net.app("B").buy(100))


def test_an_async_wallet_adapts(net):
    open_shops(net)

    async def trade():
        alice = await grail.aio(net).wallet("alice")
        buyer = await alice.deploy(make_buyer("OILSHOP"))
        await alice.use(buyer.switch(await alice.adapt("SHOP")))
        return await alice.use(buyer.buy(5))

    assert asyncio.run(trade()).returned == 5


def test_the_shell_takes_the_names_of_exchanges(net, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
    open_shops(net)
    wallet = "--wallet", "alice"
    fields = "usd=USD", "gold=GOLD", "exchange=OILSHOP"
    told("app", "deploy", "sample_apps.swap_apps:Buyer", *fields, "--name", "BUYER", *wallet)
    assert "grail app adapt SHOP" in shell("app", "use", "BUYER", "switch", "SHOP", *wallet).stderr
    assert told("app", "adapt", "SHOP", *wallet)["app"] == "SHOP.adapter"
    told("app", "use", "BUYER", "switch", "SHOP", *wallet)
    assert told("app", "use", "BUYER", "buy", "5", *wallet)["returned"] == 5


def test_a_pickle_a_replay_and_a_fork_keep_the_adapter(sim):
    alice = open_shops(sim)
    alice.use(alice.deploy(make_buyer(), name="BUYER").buy(10))
    with grail.local(1, 1, automine=True, proofs=False) as net:
        pickle.loads(pickle.dumps(sim)).replay(net)
        fork = grail.simulate(fork=net)
    fork.wallet("alice").deploy(make_buyer())
    assert fork.wallet("alice").use(fork.app("BUYER").buy(5)).returned == 5
    assert (fork.app("BUYER").state.holds["GOLD"], count_adapters(fork)) == (15, 1)


@pytest.mark.nightly
def test_a_ceremony_covers_the_adapters(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    apps = [describe(app).compiled for app in (Buyer, make_adapter_class(Shop))]
    keys = held(apps, tmp_path, "a")
    with grail.local(1, 1, automine=True) as net:
        alice = swap_apps.issue_tokens(net)
        seeded = alice.adapt(open_shop(alice))
        buyer = alice.deploy(make_buyer(), keys=keys)
        assert buyer.state.exchange.adapter != seeded.token
        alice.use(buyer.switch("SHOP"))
        assert buyer.state.exchange.adapter != seeded.token
        assert alice.use(buyer.buy(5)).returned == 5
        assert all(member.keys for member in net.verify_app(buyer, Buyer, keys=keys).members)
