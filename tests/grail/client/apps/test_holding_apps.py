"""`self` as an owner, `self.token`, and any token between apps; also against cheats."""

import pickle
from contextlib import suppress
from dataclasses import replace
from random import Random
from unittest.mock import patch

import pytest
from adversaries.call_thief import Thief
from sample_apps.any_token_apps import Baskets
from sample_apps.holding_apps import Collection, Fund, Market, Router, Treasury

import grail
from grail import U64, Escrow, Guarded, Owner, PooledApp, Token, action
from grail.auditing.random_steps import StepGenerator
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.other_apps import create_chain
from grail.contract.audit.steps import StepInput, StepRejected
from grail.contract.datatypes.own_tokens import identity
from grail.contract.execution import branches
from grail.contract.pipeline.pooled_compiler import describe
from grail.draft.app_call import AppOnChain
from grail.errors import InvalidInput, SpellIncorrect, Unsatisfied
from grail.protocol.charms.app import script_fe

pytestmark = pytest.mark.devnet


def begin(net):
    alice, _ = net.wallet("alice"), net.wallet("bob")
    for name in ("FEE", "GOLD", "SALT"):
        alice.issue(10_000, name)
    return net


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield begin(net)


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


def market(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    art = alice.deploy(Collection, name="ART")
    app = alice.deploy(Market(art=art), name="MARKET")
    alice.use(art.mint(alice))
    with pytest.raises(Unsatisfied):
        bob.use(app.buy(1))
    alice.use(app.offer(1))
    assert art.state.owners[1] == app
    bob.use(app.buy(1))
    assert art.state.owners[1] == bob
    yield net.trace().calls[0].payments


def treasury(net):
    alice = net.wallet("alice")
    app = alice.deploy(Treasury(usd=net.token("FEE")), name="T")
    assert (app.stock(), app.state.keeper) == (1_000, app)
    assert (app.is_me(app), app.is_me(alice)) == (True, False)
    assert alice.use(app.preview(alice, app.sell("FEE", 100))).gets == {"FEE": -100, "T": 100}
    assert alice.use(app.sell(app.token, 30)).gets == {"FEE": 30, "T": -30}
    yield net.trace().calls[0].payments
    with pytest.raises(Unsatisfied):
        alice.use(app.sell("GOLD", 1))
    [grant] = alice.use(app.grant(10, app)).opened
    assert (grant.holds, app.waiting, app.stock()) == ({"T": 10}, {"T": 10}, 940)
    [event] = alice.use(app.revoke(grant)).events
    assert (event.by, event.token) == (app, app.token)
    assert alice.use(app.gather()).returned == 10
    assert app.state.holds == {"T": 960, "FEE": 70}


def routed(net):
    alice, fee = net.wallet("alice"), net.token("FEE")
    baskets = alice.deploy(Baskets(fee=fee), name="B")
    app = alice.deploy(Router(baskets=baskets, fee=fee), name="R")
    for call, gets in [
        (app.make("GOLD", "SALT", 10, 8, 0), {"GOLD": -10, "SALT": -5, "FEE": -1}),
        (app.make("GOLD", "GOLD", 10, 5, 0), {"GOLD": -15, "FEE": -1}),
        (app.make("FEE", "SALT", 10, 5, 0), {"SALT": -5, "FEE": -11}),
        (app.send(1, "SALT", 2, "bob"), {}),
        (app.renew(2, "GOLD", 4), {"GOLD": 11}),
        (app.renew(1, "SALT", 3), {"GOLD": 10}),
    ]:
        assert alice.use(app.preview(alice, call)).gets == gets
        yield [each.payments for each in net.trace().calls]
    assert app.state.holds["FEE"] == 2
    with pytest.raises(Unsatisfied, match="asks for more"):
        alice.use(app.make("GOLD", "SALT", 10, 4, 0))
    with pytest.raises(Unsatisfied, match="would keep"):
        alice.use(app.make("GOLD", "SALT", 10, 8, 1))
    fund = alice.deploy(Fund(router=app, fee=fee, gold=net.token("GOLD")), name="F")
    alice.use(fund.make("GOLD", 9))
    assert fund.state.holds["GOLD"] == 12
    with pytest.raises(Unsatisfied, match="no field of this app names"):
        alice.use(fund.make("SALT", 9))


@pytest.mark.parametrize("story", [market, treasury, routed])
def test_a_story_is_the_same_in_a_simulation_and_on_a_network(chain, story):
    sim = begin(grail.simulate(automine=True))
    with chain.undo():
        assert [*story(sim)] == [*story(chain)]
    assert pickle.loads(pickle.dumps(sim)).height == sim.height


def test_merged_branches_choose_the_own_token_and_the_app(net, monkeypatch):
    class Chooser(Treasury):
        @action
        def choose(self, tx, a: bool, b: bool, c: bool, d: bool, e: bool):  # noqa: PLR0917
            for each in (a, b, c, d):
                if each:
                    tx.mint(2, to=self)
                    self.keeper = self
            tx.pay_out(self.token if e else self.usd, 1)

    monkeypatch.setattr(branches, "MAX_PATHS", 16)
    assert len(describe(Chooser).get_method("choose").paths) <= 2
    alice = net.wallet("alice")
    app = alice.deploy(Chooser(usd=net.token("FEE")), name="C")
    assert alice.use(app.choose(True, False, True, False, True)).gets == {"C": 1}
    assert app.stock() == 1_003


class Gifts(PooledApp):
    class Gift(Guarded):
        token: Token

    def start(self, tx):
        tx.mint(50, to=self)

    @action
    def wrap(self, tx, token: Token, n: U64, to: Owner):
        tx.pay_out(self.token, 20)
        tx.open(gift := self.Gift(token=token), {token: n})
        tx.pay_out(token, 1, to=to, out_of=gift)


class Vault(PooledApp):
    token: Token

    @action
    def swap(self, tx, n: U64):
        tx.pay_in(self.token, n)
        tx.mint(2 * n, to=self)
        tx.pay_out(self.own_token, n)


class Desk(PooledApp):
    usd: Token

    class Order(Escrow):
        least: U64

    @action
    def fill(self, tx, order: Order):
        tx.leave(self.token, order.least, order)


@pytest.mark.parametrize("kind", ["simulation", "network"])
def test_the_own_token_beside_any_token_a_field_called_token_and_an_escrow(net, kind):
    net = net if kind == "network" else begin(grail.simulate())
    alice, gold = net.wallet("alice"), net.token("GOLD")
    gifts, vault = alice.deploy(Gifts, name="G"), alice.deploy(Vault(token=gold), name="V")
    done = alice.use(gifts.wrap(gifts.token, 5, "bob"))
    assert (done.gets["G"], done.opened[0].holds) == (15, {"G": 4})
    assert done.paid == {"bob": {"G": 1}}
    assert alice.use(gifts.wrap(gold, 5, "bob")).gets == {"G": 20, "GOLD": -5, "sats": -2_000}
    assert alice.use(vault.swap(7)).gets == {"GOLD": -7, "V": 7}
    assert vault.state.holds == {"GOLD": 7, "V": 7}
    desk = alice.deploy(Desk(usd=gold))
    alice.place(desk, {gold: 5}, least=3)
    with pytest.raises(Unsatisfied, match=identity.IN_ESCROW):
        alice.use(desk.fill(desk.positions[0]))


def test_only_a_class_that_uses_them_has_hidden_fields():
    class Mixin(PooledApp):
        usd: Token
        HAS_TOKEN = False

        @action
        def pay(self, tx, token: Token):
            tx.pay_in(self.token if self.HAS_TOKEN else token, 1)

    found = {app: [*describe(app).identity] for app in (Mixin, Market, Vault, Treasury)}
    assert found == {
        Mixin: [],
        Market: [identity.ADDRESS],
        Vault: [identity.TOKEN],
        Treasury: [identity.ADDRESS, identity.TOKEN],
    }


@pytest.mark.parametrize("field", identity.FIELDS)
def test_wallets_refuse_an_app_whose_deployer_has_stored_a_false_identity(net, field):
    alice, honest = net.wallet("alice"), AppOnChain.identity.fget
    false = {identity.ADDRESS: script_fe(alice.inner.account.script)}
    false[identity.TOKEN] = net.token("GOLD").fe
    forged = property(lambda app: honest(app) | {field: false[field]})
    with patch.object(AppOnChain, "identity", forged):
        app = alice.deploy(Treasury(usd=net.token("FEE")))
    with pytest.warns(UserWarning, match=f"false {field}"):
        opened = net.app(app.contract, Treasury)
    with pytest.raises(InvalidInput, match=f"false {field}"):
        alice.use(opened.sell("FEE", 5))


def test_no_deploy_names_the_own_token_in_a_field(net):
    fee, honest = net.token("FEE"), AppOnChain.identity.fget
    forged = property(lambda app: honest(app) | {identity.TOKEN: fee.fe})
    with patch.object(AppOnChain, "identity", forged), pytest.raises(Unsatisfied):
        net.wallet("alice").deploy(Treasury(usd=fee))


def test_no_prover_takes_an_own_token_changes_an_identity_or_diverts_a_passing_token():
    with grail.local(1, 1, automine=True) as net:
        alice, (fee, gold, _) = net.wallet("alice"), map(begin(net).token, ("FEE", "GOLD", "SALT"))
        vault = alice.deploy(Vault(token=gold))
        baskets = alice.deploy(Baskets(fee=fee))
        router, thief = alice.deploy(Router(baskets=baskets, fee=fee)), Thief(alice)
        [swap] = thief.parts(vault, "swap", 5)
        caller, callee = thief.parts(router, "make", gold, gold, 10, 5, 0)
        _, cheaper = thief.parts(router, "make", gold, gold, 1, 5, 0)
        for honest in ([swap], [caller, callee]):
            thief.build(*honest).check()
        for parts in (
            [swap.gaining(vault.token, -1)],
            [swap.ending_with(gold.fe.to_bytes(32))],
            [caller, cheaper],
            [caller.gaining(gold, 1), callee],
            [caller, replace(callee, act=None, coins=(), outputs=())],
        ):
            with pytest.raises(SpellIncorrect):
                thief.build(*parts).check()


@pytest.mark.parametrize("app", [Treasury, Router])
def test_the_audit_plays_every_action_and_the_costs_list_it(app):
    chain = create_chain(app)
    players, accepted = StepGenerator(chain, Random(1)), set()
    for _ in range(6):
        state = chain.execute(players.choose_deployment(), None).state
        for _ in range(100):
            with suppress(StepRejected):
                state = chain.execute(deed := players.choose_step(state), state).state
                accepted |= {deed.action} & {*players.actions}
    assert set(grail.costs(app, timed=False, progress=False).actions) == {"deploy", *accepted}


def test_in_the_audit_a_callee_knows_its_caller_as_the_owner_self():
    chain, (alice, bob, *_) = create_chain(Market), OWNERS
    state = chain.execute(StepGenerator(chain, Random(1)).choose_deployment(), None).state
    state = chain.execute(StepInput(alice, "art.mint", {"to": alice}), state).state
    with pytest.raises(StepRejected):
        chain.execute(StepInput(bob, "buy", {"item": 1}), state)
    state = chain.execute(StepInput(alice, "offer", {"item": 1}), state).state
    state = chain.execute(StepInput(bob, "buy", {"item": 1}), state).state
    assert state.others["art"][1].maps[0][1,] == (bob,)


@pytest.mark.nightly
def test_the_audit_asks_a_promise_about_the_app_and_its_token():
    assert Treasury.audit(progress=False)


def test_two_actions_pay_out_the_apps_own_token_in_one_transaction(net):
    alice = net.wallet("alice")
    app = alice.deploy(Treasury(usd=net.token("FEE")))
    with alice.together() as both:
        both.use(app.sell("FEE", 1))
        both.use(app.sell("FEE", 2))
    assert (app.state.holds["FEE"], app.state.holds[app.token]) == (3, 997)


class PaysItself(PooledApp):
    payee: Owner = grail.NOBODY

    @action
    def pay(self, tx, sats: U64):
        self.payee = self
        tx.pay_in(grail.SATS, 5_000)
        tx.pay_out(grail.SATS, sats, to=self.payee)


class CollectsFromItself(PaysItself):
    @action
    def sweep(self, tx):
        return tx.collect(grail.SATS)


@pytest.mark.parametrize("simulated", [True, False])
def test_an_app_can_pay_its_stored_address_only_if_it_collects(chain, simulated):
    with chain.undo():
        alice = (grail.simulate() if simulated else chain).wallet("alice")
        app = alice.deploy(PaysItself)
        for sats in (5_000, 0):
            with pytest.raises(grail.errors.SpellIncorrect) as caught:
                alice.use(app.pay(sats))
            assert caught.value.rule == "PortCount"
            assert caught.value.hint
        app = alice.deploy(CollectsFromItself)
        alice.use(app.pay(5_000))
        assert app.waiting == {"sats": 5_000}
