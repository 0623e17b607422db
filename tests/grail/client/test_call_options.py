"""Chains and simulations read a call's options alike, whatever an author's fields are called."""

import gc

import pytest

import grail
from grail import U64, Token, action
from grail.errors import InvalidInput


class Namesake(grail.PooledApp):
    decimals: U64
    fee_rate: U64 = 30
    fee_limit: U64 = 5
    patience: U64 = 1
    first_price: U64 = 10_000

    def locked_shares(self) -> U64:
        return self.patience

    @action
    def trade(self, _tx, amount: U64, slippage: U64 = 7):
        self.patience = amount + slippage


class Priced(grail.PooledApp):
    gold: Token
    usd: Token
    price: U64
    first_price = "price", "gold", "usd"

    @action
    def update(self, _tx, price: U64):
        self.price = price


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    return request.getfixturevalue("chain") if request.param == "chain" else grail.simulate()


def test_an_authors_names_are_not_options_or_settings(net):
    alice = net.wallet("alice")
    app = alice.deploy(Namesake, decimals=18)
    assert (app.state.decimals, net.decimals(app.token)) == (18, 0)
    assert net.decimals(alice.deploy(Namesake(decimals=6), decimals=6).token) == 6
    alice.use(app.trade, 1, 2, slippage=100)
    assert app.locked_shares() == 3
    with pytest.raises(InvalidInput, match="locked_shares"):
        alice.use(app.locked_shares)


def test_a_value_for_a_field_is_never_silently_dropped(net):
    alice = net.wallet("alice")
    for name in ("fee_rate", "patience"):
        with pytest.raises(InvalidInput, match=name):
            alice.deploy(Namesake, decimals=0, **{name: 5})
    with pytest.warns(UserWarning, match="Namesake.fee_limit"):
        alice.deploy(Namesake, decimals=0, fee_limit=50_000)
    with pytest.warns(UserWarning, match="Namesake.fee_rate"):
        alice.deploy(Namesake(decimals=0), fee_rate=5)


def test_a_deploy_warns_of_locked_shares_and_of_a_mistyped_price(net):
    alice = net.wallet("alice")
    gold, usd = (alice.issue(10**9, name).token for name in ("GOLD", "USD"))
    with pytest.warns(UserWarning, match="50 %") as caught:
        alice.deploy(grail.Pool(asset_a=gold, asset_b=usd, fee=30), a=2_000, b=2_000)
    assert len(caught) == 1
    with pytest.warns(UserWarning, match="10,000,000 USD"):
        alice.deploy(Priced(gold=gold, usd=usd, price=10**7))


def test_a_wrong_option_adds_no_warning_of_an_unsent_call(net, recwarn):
    alice = net.wallet("alice")
    app = alice.deploy(Namesake, decimals=0)
    with pytest.raises(InvalidInput):
        alice.use(app.trade(1), slippage=20_000)
    gc.collect()
    assert RuntimeWarning not in {warning.category for warning in recwarn}


def test_a_simulation_warns_of_a_harmless_option_that_a_chain_rejects(net):
    alice = net.wallet("alice")
    app = alice.deploy(Namesake, decimals=0)
    is_simulated = isinstance(net, grail.Simulation)
    for call in (
        lambda: alice.use(app.trade(1), unconfirmed=True),
        lambda: alice.use(app.trade, 1, 2, fee_rate="x"),
        lambda: alice.use(app.trade, 1),
        lambda: alice.use(app.trade, 1, 2, fee_rate=0),
        lambda: alice.use(app.trade, 1, 2, patience="x"),
        lambda: app.preview(alice, app.trade, 1, 2, fee_rate="x"),
        lambda: alice.deploy(Namesake, decimals=0, unconfirmed=True),
        lambda: alice.pay(5_000, alice, patience=1),
    ):
        with (
            pytest.warns(UserWarning, match="simulation")
            if is_simulated
            else pytest.raises(InvalidInput)
        ):
            call()
    alice.pay(5_000, alice, unconfirmed=True)
