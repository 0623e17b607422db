"""Apps with more than one own token, in a simulation and on a network."""

from __future__ import annotations

import pickle
from unittest.mock import patch

import pytest
from sample_apps.ceremony_keys import held, strict

import grail
from grail import SATS, U64, Owner, OwnToken, PooledApp, Token, action
from grail.client.chain.apps import own_tokens
from grail.client.chain.multipart_deploys import MultipartDeploy
from grail.contract.minter import OwnTokenMinter
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import ChainFull, InsufficientFunds, InvalidInput, Unavailable, Unsatisfied


class Split(PooledApp):
    yes: Token = OwnToken()
    no: Token = OwnToken()

    @action
    def split(self, tx, n: U64):
        tx.pay_in(SATS, n)
        tx.mint(n, token=self.yes)
        tx.mint(n, token=self.no)

    @action
    def join(self, tx, n: U64):
        tx.burn(n, token=self.yes)
        tx.burn(n, token=self.no)
        tx.pay_out(SATS, n)

    @action
    def give(self, tx, n: U64):
        tx.pay_in(SATS, n)

    def open_interest(self) -> U64:
        return self.yes_supply


class Race(PooledApp):
    usd: Token
    horses: list[Token] = [OwnToken()] * 2

    @action
    def bet(self, tx, horse: Token, n: U64, friend: Owner):
        tx.pay_in(self.usd, n + 1)
        tx.mint(n, token=horse)
        tx.mint(1, friend, token=horse)

    @action
    def switch(self, tx, at: U64, n: U64):
        tx.burn(n, token=self.horses[at])
        tx.mint(n, token=self.horses[1 - at])

    @action
    def park(self, tx, n: U64):
        tx.pay_in(self.horses[0], n)


class Hedger(PooledApp):
    market: Split
    yes: Token
    no: Token

    @action
    def hedge(self, tx, n: U64):
        tx.require(self.market.yes == self.yes, "another token")
        tx.pay_in(SATS, n)
        tx.call(self.market.split(n))
        tx.pay_out(self.no, n)


class Ticket(PooledApp):
    seat: Token = OwnToken()

    def start(self, tx, seats: U64 = 1):
        tx.require(seats > 0, "no seats")

    @action
    def buy(self, tx, n: U64):
        tx.mint(n, token=self.seat)

    @action
    def tip(self, tx, n: U64):
        tx.pay_in(SATS, n)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        net.wallet("alice"), net.wallet("bob")
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


@pytest.fixture(params=["simulation", "network"])
def either(request):
    return grail.simulate() if request.param == "simulation" else request.getfixturevalue("net")


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd = alice.issue(10**6, "USD").token
    app = alice.deploy(Split, name="BET")
    bob.use(preview := app.preview(bob, app.split(5_000)))
    assert preview.gets == {"sats": -5_000, "BET.yes": 5_000, "BET.no": 5_000}
    assert bob.use(app.join(2_000)).gets == {"sats": 2_000, "BET.yes": -2_000, "BET.no": -2_000}
    assert app.open_interest() == app.state.no_supply == 3_000
    with pytest.raises(InsufficientFunds):
        alice.use(app.join(1))
    with pytest.raises(Unsatisfied):
        bob.use(app.join(3_001))
    with pytest.raises(Unsatisfied):
        alice.use(net.app("BET.yes").set_supply(10**6))

    race = alice.deploy(Race(usd=usd), name="RACE")
    first, second = race.state.horses
    done = alice.use(race.bet(second, 10, bob))
    assert (done.gets[second], done.paid[bob][second]) == (10, 1)
    with pytest.raises(Unsatisfied):
        alice.use(race.bet(usd, 10, bob))
    alice.use(race.switch(1, 4))
    alice.use(race.park(3))
    assert (race.state.horses_0_supply, race.state.horses_1_supply) == (4, 7)
    assert (race.state.holds[first], alice.balance().units(first)) == (3, 1)

    hedger = alice.deploy(Hedger(market=app, yes=app.state.yes, no=app.state.no))
    assert alice.use(hedger.hedge(700)).gets == {"sats": -700, "BET.no": 700}
    assert hedger.state.holds["BET.yes"] == 700


def test_own_tokens_mean_the_same_in_a_simulation_and_on_a_network(net):
    story(sim := grail.simulate())
    pickle.loads(pickle.dumps(sim)).replay(net)


def test_a_preview_on_a_network_shows_own_tokens(net):
    alice = net.wallet("alice")
    app = alice.deploy(Ticket, name="SHOW")
    assert app.preview(alice, app.buy(3)).gets == {"SHOW.seat": 3}


def test_own_tokens_with_proofs():
    with grail.local(1, 1) as net:
        alice = net.wallet("alice")
        app = alice.deploy(Split)
        with pytest.raises(ChainFull):
            alice.use(app.split(5_000))
        net.mine()
        done = alice.use(app.split(5_000))
        assert done.gets[app.state.yes] == done.gets[app.state.no] == 5_000
        assert done.vsize < 1_550
        assert "set_supply" in str(net.trace())
        assert alice.use(app.join(5_000)).gets[app.state.no] == -5_000


def test_the_minter_keeps_its_rules():
    """They are a part of the id of each app with an own token."""
    assert describe(OwnTokenMinter).compiled.bundle.about.hex()[:16] == "840b411688f8caa9"


def test_a_repeated_deploy_makes_no_more_tokens(either):
    alice = either.wallet("alice")
    app = alice.deploy(Ticket, name="T", once="t")
    height = either.height
    assert alice.deploy(Ticket, name="T", once="t").contract == app.contract
    assert either.height == height
    newer = alice.deploy(Ticket, name="T")
    assert either.token("T.seat") == newer.state.seat != app.state.seat


def test_a_refused_deploy_pays_nothing(either):
    alice = either.wallet("alice")
    usd, height = alice.issue(5, "USD").token, either.height
    with pytest.raises(Unsatisfied):
        alice.deploy(Ticket, seats=0)
    with pytest.raises(InvalidInput):
        alice.deploy(Ticket(seat=usd))
    assert either.height == height


def test_a_deploy_stops_if_its_first_coin_is_gone(net):
    with (
        patch.object(
            own_tokens, "exclude_coin", lambda at, build: own_tokens.pin_first_input(at, build)
        ),
        pytest.raises(Unavailable),
    ):
        net.wallet("alice").deploy(Ticket)


class Lookalike(PooledApp):
    owner: Owner

    @action
    def set_supply(self, tx, supply: U64):
        tx.require(tx.sender != grail.NOBODY, "anybody may")
        tx.mint(supply)


def deployed_with(net, minter):
    """Deploy a `Ticket` as a dishonest wallet would: with this app as the minter of its token."""
    deploy = MultipartDeploy._deploy_minter

    async def swapped(*given, **named):
        return minter.inner, (await deploy(*given, **named))[1]

    with patch.object(MultipartDeploy, "_deploy_minter", swapped):
        return net.wallet("alice").deploy(Ticket)


@pytest.mark.parametrize("kind", [OwnTokenMinter, Lookalike])
def test_wallets_refuse_an_app_whose_token_the_deployer_can_mint(net, kind):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    alice.use((minter := alice.deploy(kind(owner=alice))).set_supply(10**6))
    app = deployed_with(net, minter)
    assert app.state.seat == minter.token
    with pytest.warns(UserWarning, match="could mint"):
        opened = net.app(app.contract)
    for call in (opened.tip(5_000), opened.buy(1)):
        with pytest.raises(InvalidInput) as refused:
            bob.use(call)
        assert not isinstance(refused.value, Unsatisfied)


def test_no_proof_mints_through_a_minter_of_another_app(net):
    alice = net.wallet("alice")
    honest = alice.deploy(Ticket)
    thief = deployed_with(net, net.app(honest.state.seat))
    with patch.object(own_tokens, "check_minters"), pytest.raises(Unsatisfied):
        alice.use(thief.buy(1))


@pytest.mark.nightly
def test_the_ceremony_covers_the_minters(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    keys = held([describe(app).compiled for app in (Ticket, OwnTokenMinter)], tmp_path, "a", "b")
    with strict() as net:
        app = net.wallet("alice").deploy(Ticket, keys=keys)
        net.mine()
        assert net.wallet("alice").use(app.buy(2)).gets[app.state.seat] == 2


def test_the_audit_and_the_costs_know_own_tokens():
    assert Ticket.audit(strict=False, progress=False)  # it gives its seats away
    assert "buy" in str(grail.costs(Ticket))


class Early(PooledApp):
    coin: Token = OwnToken()

    def start(self, tx):
        tx.mint(5, token=self.coin)


class Mistyped(PooledApp):
    coin: U64 = OwnToken()


class Counted(PooledApp):
    coin: Token = OwnToken()
    coin_supply: U64 = 0


@pytest.mark.parametrize("app", [Early, Mistyped, Counted])
def test_a_wrong_declaration_is_refused(either, app):
    with pytest.raises(InvalidInput):
        either.wallet("alice").deploy(app)


def test_a_method_cannot_set_a_supply(either):
    class Forger(Ticket):
        @action
        def forge(self, tx):
            self.seat_supply += tx.height

    alice = either.wallet("alice")
    with pytest.raises(InvalidInput):
        alice.use(alice.deploy(Forger).forge())
