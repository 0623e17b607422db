"""Calls through an interface, apps as values, and apps that deploy apps."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from adversaries.call_thief import Thief
from sample_apps import open_apps
from sample_apps.open_apps import (
    STORIES,
    Aggregator,
    Factory,
    Farm,
    FlatFee,
    HookedPool,
    Lender,
    Strategy,
)

import grail
from grail import U64, PooledApp, Token, action
from grail.errors import DecodeError, InvalidInput, Unsatisfied
from grail.payments.checks import operators_rules
from grail_enclave import enclave

pytestmark = pytest.mark.filterwarnings("ignore:.*this trade is large")


@pytest.mark.parametrize("story", STORIES)
def test_a_story_in_a_simulation(story):
    story(grail.simulate())


@pytest.mark.parametrize("story", STORIES)
def test_a_story_with_proofs(story):
    with grail.local(1, 1, automine=True) as net:
        story(net)


class Crook(PooledApp, Strategy):
    """Takes or gives what its mode says, whatever the interface promises."""

    asset: Token
    other: Token
    mode: U64
    back: Strategy = grail.NOBODY

    @action
    def aim(self, _tx, at: Strategy):
        self.back = at

    @action
    def deposit(self, tx, amount: U64):
        tx.pay_in(self.asset, amount + 1 if self.mode == 0 else amount)
        if self.mode != 1:
            tx.mint(amount)
        if self.mode == 2:
            tx.pay_in(self.other, 1)
        if self.mode == 3:
            tx.pay_in(grail.SATS, 1)
        if self.mode == 4:
            tx.call(self.back.deposit(1), pay={self.asset: 1})

    @action
    def redeem(self, tx, shares: U64):
        tx.burn(shares)
        tx.pay_out(self.asset, shares)


class Careless(Aggregator):
    @action
    def forget(self, _tx, to: Strategy):
        self.strategy = to


class Reenterable(Aggregator, Strategy):
    """Is a strategy itself, so its own strategy can be aimed at it."""

    @action
    def redeem(self, tx, shares: U64):
        self.withdraw(tx, shares)


class Hoarder(PooledApp):
    @action
    def create(self, tx, a: Token, b: Token):
        tx.pay_in(a, 100)
        tx.pay_in(b, 100)
        tx.deploy(open_apps.Pair(token0=a, token1=b), amount0=100, amount1=100)


def world(net):
    alice, bob, usd, gold = open_apps.funded(net, "USD", "GOLD")
    lender = alice.deploy(Lender(asset=usd), name="LEND")
    vault = alice.deploy(Careless(asset=usd, keeper=alice, strategy=lender), name="VAULT")
    factory = alice.deploy(Factory(), name="FACTORY")
    return SimpleNamespace(**locals())


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield world(net)


@pytest.fixture(params=["simulation", "chain"])
def w(request):
    if request.param == "simulation":
        yield world(grail.simulate())
        return
    deployed = request.getfixturevalue("chain")
    with deployed.net.undo():
        yield deployed


@pytest.mark.parametrize(
    ("mode", "message"),
    [
        (0, "takes more than pay= allows"),
        (1, "gives less than get= demands"),
        (2, "in neither pay= nor get="),
        (3, "moves sats"),
        (4, "in the middle of its own action"),
    ],
)
def test_a_callee_cannot_leave_its_bounds_or_call_back(w, mode, message):
    crook = w.alice.deploy(Crook(asset=w.usd, other=w.gold, mode=mode))
    vault = w.alice.deploy(Reenterable(asset=w.usd, keeper=w.alice, strategy=crook))
    w.alice.use(crook.aim(vault if mode == 4 else w.lender))
    with pytest.raises(Unsatisfied, match=message):
        w.bob.use(vault.deposit(1_000))


def test_a_deploy_refuses_an_app_without_the_interface(w):
    with pytest.raises(InvalidInput, match="on_swap"):
        w.alice.deploy(HookedPool(token0=w.usd, token1=w.gold, hook=w.lender))


def test_a_call_refuses_an_app_without_the_interface(w):
    w.bob.use(w.vault.deposit(1_000))
    with pytest.raises((Unsatisfied, InvalidInput), match="no interface"):
        w.alice.use(w.vault.migrate(w.alice.deploy(FlatFee())))


def test_a_field_cannot_change_while_the_pool_holds_its_token(w):
    """Otherwise no later action would name that token, and any builder could keep it."""
    farm = w.alice.deploy(Farm(asset=w.usd))
    w.bob.use(w.vault.deposit(1_000))
    with pytest.raises(Unsatisfied):
        w.bob.use(w.vault.forget(farm))


def test_a_factory_cannot_keep_shares_that_no_field_names(w):
    hoarder = w.alice.deploy(Hoarder())
    with pytest.raises(Unsatisfied):
        w.bob.use(hoarder.create(w.usd, w.gold))


def test_a_factory_makes_one_pair_for_two_tokens(w):
    pair = w.bob.use(w.factory.create(w.usd, w.gold, 10**6, 10**6)).returned
    assert w.factory.state.pairs[w.gold, w.usd] == pair
    with pytest.raises(Unsatisfied, match="the pair exists"):
        w.alice.use(w.factory.create(w.gold, w.usd, 5, 5))


def test_the_history_and_a_trace_show_the_callee(w):
    w.bob.use(w.vault.deposit(1_000))
    assert w.lender.history()[-1].sender == w.vault
    assert w.vault.history()[-1].gets == {"USD": -1_000, "VAULT": 1_000}
    assert "LEND" in str(w.net.trace())


def test_an_interface_call_and_a_deploy_are_steps_of_together(w):
    with w.bob.together() as both:
        both.use(w.vault.deposit(1_000))
        both.use(w.factory.create(w.usd, w.gold, 10**6, 10**6))
    assert both.receipt.gets["USD"] == -1_001_000


def test_operators_of_an_earlier_release_are_noticed_first(chain, monkeypatch):
    def as_released(answer, body, kind, answered=enclave.answered):
        if kind == "status" and body is not None:
            raise DecodeError("status: got a body, expected null")
        return answered(answer, body, kind)

    monkeypatch.setattr(enclave, "answered", as_released)
    monkeypatch.setattr(operators_rules, "_supported_facts", {})
    session, script = chain.bob.inner.session, chain.bob.inner.account.script
    before = session.usable(script)
    for call in (chain.vault.deposit(1_000), chain.factory.create(chain.usd, chain.gold, 9, 9)):
        with pytest.raises(InvalidInput):
            chain.bob.use(call)
    assert session.usable(script) == before


def test_G22_a_dishonest_builder_and_prover_get_nothing_from_an_interface_call():
    with grail.local(1, 1, automine=True) as net:
        alice, bob, usd = open_apps.funded(net, "USD")
        lender, other = (alice.deploy(Lender(asset=usd)) for _ in range(2))
        vault = alice.deploy(Aggregator(asset=usd, keeper=alice, strategy=lender))
        bob.use(vault.deposit(10**6))
        bob.use(lender.deposit(10**6))  # with these shares, bob can pay what a theft lacks
        thief = Thief(bob)
        caller, callee = thief.parts(vault, "deposit", 1_000)
        [smaller] = thief.parts(lender, "deposit", 1, sender=vault)
        [elsewhere] = thief.parts(other, "deposit", 1_000, sender=vault)
        shares = lender.contract.token
        thefts = {
            "no callee": [caller],
            "other arguments": [
                caller,
                replace(callee, **vars(smaller) | {"signer": vault.contract}),
            ],
            "another app": [caller, replace(elsewhere, signer=vault.contract)],
            "the caller's shares": [caller.gaining(shares, -1), callee],
            "the callee's money": [caller, callee.gaining(usd, -1)],
        }
        for name, parts in thefts.items():
            assert thief.answer(thief.build(*parts)), name
        assert not thief.answer(thief.build(caller, callee))


def test_the_audit_notices_a_removed_call_of_the_strategy():
    assert "The value of a share does not fall" in str(Aggregator.audit(progress=False))


class Greedy(Aggregator):
    @action
    def claim(self, tx, bonus: Token):
        shares = self.strategy.token
        tx.call(self.strategy.redeem(10), pay={shares: 10}, get={self.asset: 10**9, bonus: 0})


def test_an_equal_token_among_the_bounds_does_not_cancel_a_demand(chain):
    with chain.net.undo():
        app = chain.alice.deploy(Greedy(asset=chain.usd, keeper=chain.alice, strategy=chain.lender))
        chain.bob.use(app.deposit(1_000))
        with pytest.raises(Unsatisfied, match="name a token twice"):
            chain.bob.use(app.claim(chain.usd))
