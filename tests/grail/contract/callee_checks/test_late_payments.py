"""A callee's payment `to=` its caller arrives only later, so no payout may depend on it."""

from contextlib import nullcontext
from unittest import mock

import pytest
from sample_apps.proved_apps import module_of

import grail
from grail.contract.callee_checks import late_payments
from grail.errors import InvalidInput
from grail.examples.apps.erc4626_vault import CallableVault

CALLEES = module_of("""
import grail
from grail import U64, Owner, Token, action

class Payer(grail.Interface):
    @action
    def send(self, tx, n: U64, receiver: Owner): ...
    @action
    def note(self, tx, n: U64, owner: Owner): ...
    @action
    def back(self, tx, n: U64): ...
    @action
    def stored(self, tx, n: U64): ...

class Relayer(grail.Interface):
    @action
    def relay(self, tx, n: U64): ...

class Bank(grail.PooledApp, Payer):
    asset: Token
    payee: Owner = grail.NOBODY

    def start(self, tx):
        tx.pay_in(self.asset, 100_000)
    @action
    def send(self, tx, n: U64, receiver: Owner):
        tx.pay_out(self.asset, n, receiver)
    @action
    def note(self, tx, n: U64, owner: Owner):
        self.payee = owner
        tx.pay_out(self.asset, n, allow_zero=True)
    @action
    def back(self, tx, n: U64):
        tx.pay_out(self.asset, n, to=tx.sender)
    @action
    def stored(self, tx, n: U64):
        tx.pay_out(self.asset, n, to=self.payee)

class Late(grail.PooledApp, grail.Exchange):
    usd: Token
    tip: Token
    payee: Owner = grail.NOBODY
    def start(self, tx):
        tx.pay_in(self.usd, 100_000)
    @action
    def note(self, tx, owner: Owner):
        self.payee = owner
    @action
    def trade(self, tx, give: Token, amount: U64, get: Token):
        tx.require(give == self.tip and get == self.usd)
        tx.pay_out(self.usd, amount, to=self._find_payee(tx))
    def _find_payee(self, tx):
        return self.payee

class LateToSender(Late):
    def _find_payee(self, tx):
        return tx.sender

class Relay(grail.PooledApp, Relayer):
    asset: Token
    bank: Bank
    @action
    def relay(self, tx, n: U64):
        tx.call(self.bank.send(n, tx.sender))

class Custodian(grail.PooledApp):
    asset: Token
    founder: Owner
    manager: Owner
    heirs: grail.Map[Owner, Owner] = grail.Map(capacity=7)
    bank: Bank
    payer: Payer

    def start(self, tx):
        tx.pay_in(self.asset, 100_000)
    @action
    def appoint(self, tx, owner: Owner):
        self.manager = self.heirs[tx.sender] = owner
    @action
    def with_fixed_fee(self, tx, n: U64):
        tx.pay_out(self.asset, 10, to=self.founder)
        tx.pay_out(self.asset, n)
    @action
    def with_fee(self, tx, n: U64):
        tx.pay_out(self.asset, 10, to=self.manager)
        tx.pay_out(self.asset, n)
        return n
    @action
    def bequeath(self, tx, n: U64):
        tx.pay_out(self.asset, n, to=self.heirs[tx.sender])
    @action
    def through_bank(self, tx, n: U64):
        tx.call(self.bank.stored(n))
    @action
    def through_payer(self, tx, n: U64):
        tx.call(self.payer.stored(n))

class Courier(grail.PooledApp, any_token=True):
    usd: Token
    tip: Token
    def start(self, tx):
        tx.pay_in(self.usd, 100_000)
    @action
    def bring(self, tx, token: Token, n: U64):
        tx.pay_out(token, n, to=tx.sender)
""")

CALLER = """
import grail
from grail import U64, Map, Owner, Token, action
from {module} import *

class Caller(grail.PooledApp):
    usd: Token
    tip: Token
    boss: Owner
    me: Owner = grail.NOBODY
    callee: {callee}
    total: U64 = 0
    credits: Map[Owner, U64] = Map(capacity=7)

    class Claim(grail.Guarded):
        owner: Owner
        units: U64

    def start(self, tx):
        self.me = self

    @action
    def refill(self, tx):
        tx.collect(self.tip)

    @action
    def leave(self, tx, n: U64, to: Owner):
        tx.require(to != grail.NOBODY)
        {body}
"""

SEND = "tx.call(self.callee.send(n, self))"
COLLECT = "tx.collect(self.usd)"
PAY_ALL = "tx.pay_out(self.usd, self.holds(self.usd), allow_zero=True)"
SWAP = "tx.swap(self.callee, self.tip, n, get=self.usd, min_out=0, partial=True)"
PAY_SWAP = f"tx.pay_out(self.usd, {SWAP}, to=to)"
PAY_ALL_LATER = f"{COLLECT}; {PAY_ALL}"
STORED = "tx.call(self.callee.stored(n))"
STORED_IN_BOUNDS = "tx.call(self.callee.stored(n), get={self.usd: 0})"
PAY_GOT = "tx.pay_out(self.usd, got, allow_zero=True)"
CREDIT = "self.credits[tx.sender] += got"


def measure(call):
    return f"had = self.holds(self.usd); {call}; got = self.holds(self.usd) - had"


def deploy(network, callee, body):
    alice = network.wallet("alice")
    usd, tip = (alice.issue(10**9, name).token for name in ("USD", "TIP"))
    app = bank = alice.deploy(CALLEES.Bank(asset=usd))
    if callee in ("Relay", "Relayer"):
        app = alice.deploy(CALLEES.Relay(asset=usd, bank=bank))
    elif callee == "Custodian":
        payer = alice.deploy(CALLEES.Bank(asset=usd), name="PAYER")
        app = alice.deploy(
            CALLEES.Custodian(asset=usd, founder=alice, manager=alice, bank=bank, payer=payer)
        )
    elif callee == "Courier":
        app = alice.deploy(CALLEES.Courier(usd=usd, tip=tip))
    elif callee == "grail.Exchange":
        app = alice.deploy(CALLEES.LateToSender(usd=usd, tip=tip))
    caller = module_of(CALLER.format(module=CALLEES.__name__, callee=callee, body=body)).Caller
    return alice, bank, alice.deploy(caller(usd=usd, tip=tip, boss=alice, callee=app))


REJECTED = {
    "a collect after the call": ("Bank", f"{SEND}; {COLLECT}; tx.leave(self.usd, 0)"),
    "a collect before the call": ("Bank", f"got = {COLLECT}; {SEND}; tx.pay_out(self.usd, got)"),
    "a payout before the call": ("Bank", f"{PAY_ALL_LATER}; {SEND}"),
    "no collect": ("Bank", f"{SEND}; {PAY_ALL}"),
    "a difference of balances": ("Bank", f"{COLLECT}; had = self.holds(self.usd); {SEND}; tx.pay_out(self.usd, self.holds(self.usd) - had, to=to)"),
    "shares at the balance's price": ("Bank", f"{SEND}; {COLLECT}; tx.mint_share(n, of=self.holds(self.usd))"),
    "the callee pays its sender": ("Bank", f"tx.call(self.callee.back(n)); {PAY_ALL_LATER}"),
    "a field holds self": ("Bank", f"tx.call(self.callee.send(n, self.me)); {PAY_ALL_LATER}"),
    "a deeper callee": ("Relay", f"tx.call(self.callee.relay(n)); {PAY_ALL_LATER}"),
    "a token as an argument": ("Courier", f"tx.call(self.callee.bring(self.usd, n)); {PAY_ALL_LATER}"),
    "a swap's result": ("grail.Exchange", PAY_SWAP),
    "an interface's receiver": ("Payer", f"{SEND}; {PAY_ALL_LATER}"),
    "an interface's sender": ("Payer", f"tx.call(self.callee.back(n)); {PAY_ALL_LATER}"),
    "a difference around an interface's stored payee": ("Payer", f"{measure(STORED)}; {PAY_GOT}"),
    "a difference around an interface's callee": ("Relayer", f"{measure('tx.call(self.callee.relay(n))')}; {PAY_GOT}"),
    "a difference around a stored payee": ("Bank", f"{measure(STORED)}; {PAY_GOT}; {COLLECT}"),
    "a difference around a payee in a map": ("Custodian", f"{measure('tx.call(self.callee.bequeath(n))')}; {PAY_GOT}"),
    "a difference around a deeper stored payee": ("Custodian", f"{measure('tx.call(self.callee.through_bank(n))')}; {PAY_GOT}"),
    "a difference around a deeper interface's stored payee": ("Custodian", f"{measure('tx.call(self.callee.through_payer(n))')}; {PAY_GOT}"),
    "a difference with another token in the bounds": ("Payer", f"{measure('tx.call(self.callee.stored(n), pay={self.tip: n})')}; {PAY_GOT}"),
}  # fmt: skip

ACCEPTED = {
    "the callee pays the user": ("Bank", f"tx.call(self.callee.send(n, tx.sender)); {PAY_ALL_LATER}"),
    "an exact amount": ("Bank", f"{SEND}; {COLLECT}; tx.require(self.holds(self.usd) > n); tx.pay_out(self.usd, n)"),
    "a fixed owner": ("Bank", f"{SEND}; {COLLECT}; tx.pay_out(self.usd, self.holds(self.usd), to=self.boss)"),
    "another token": ("Bank", f"{SEND}; {COLLECT}; tx.leave(self.tip, 0)"),
    "another token as an argument": ("Courier", f"tx.call(self.callee.bring(self.tip, n)); {PAY_ALL_LATER}"),
    "an interface that only stores the app": ("Payer", f"tx.call(self.callee.note(n, self), get={{self.usd: n}}); {PAY_ALL_LATER}"),
    "a credited difference of another token": ("Bank", f"had = self.holds(self.tip); {SEND}; got = self.holds(self.tip) - had; {CREDIT}; {COLLECT}"),
    "a credited difference that arrives at once": ("Bank", f"{measure('tx.call(self.callee.note(n, to))')}; {CREDIT}"),
    "a difference around a callee that pays the user": ("Bank", f"{measure('tx.call(self.callee.send(n, to))')}; {PAY_GOT}"),
    "a difference around a stored payee of another token": ("Bank", f"had = self.holds(self.tip); {STORED}; got = self.holds(self.tip) - had; {CREDIT}"),
    "a difference beside a stored payee": ("Custodian", f"tx.call(self.callee.with_fee(n)); {measure(COLLECT)}; self.total += got"),
    "a difference around an interface that pays the user": ("Payer", f"{measure('tx.call(self.callee.send(n, to))')}; {PAY_GOT}"),
}  # fmt: skip


SPELLINGS = {
    "a payout before the call",
    "no collect",
    "the callee pays its sender",
    "an interface's sender",
}


@pytest.mark.parametrize(
    "case",
    [pytest.param(case, marks=[pytest.mark.nightly] * (case in SPELLINGS)) for case in REJECTED],
)
def test_a_payout_that_misses_a_late_payment_stops_the_deploy(case):
    with pytest.raises(InvalidInput, match=r"self\.usd.*later transaction") as caught:
        deploy(grail.simulate(), *REJECTED[case])
    assert "tx.sender" in caught.value.hint


STORED_DIFFERENCES = {
    "in a map": ("Bank", f"{measure(SEND)}; {CREDIT}", "`credits`"),
    "in a field": ("Bank", f"{measure(SEND)}; self.total += got", "`Caller`"),
    "in a coin": ("Bank", f"{measure(SEND)}; tx.open(self.Claim(owner=to, units=got))", "`Claim`"),
    "around a stored payee": ("Bank", f"{measure(STORED)}; {CREDIT}", "`credits`"),
    "around an interface's receiver": ("Payer", f"{measure(SEND)}; {CREDIT}", "`credits`"),
    "around an interface's stored payee": ("Payer", f"{measure(STORED)}; {CREDIT}", "`credits`"),
}


@pytest.mark.parametrize("case", STORED_DIFFERENCES)
def test_a_stored_difference_that_misses_a_late_payment_stops_the_deploy(case):
    callee, body, place = STORED_DIFFERENCES[case]
    with pytest.raises(InvalidInput, match=rf"{place}.*self\.usd.*later transaction"):
        deploy(grail.simulate(), callee, f"{body}; {COLLECT}")


@pytest.mark.parametrize("case", ACCEPTED)
def test_a_payout_that_no_late_payment_changes_deploys(case):
    deploy(grail.simulate(), *ACCEPTED[case])


@pytest.mark.parametrize("callee", ["Bank", "Payer"])
def test_a_late_payment_that_no_action_collects_stops_the_deploy(callee):
    with pytest.raises(InvalidInput, match="would be lost"):
        deploy(grail.simulate(), callee, f"{SEND}; tx.mint(n)")


def test_minting_a_difference_that_is_always_zero_is_explained():
    body = f"had = self.holds(self.usd); {SEND}; tx.mint(self.holds(self.usd) - had)"
    with pytest.raises(InvalidInput) as caught:
        deploy(grail.simulate(), "Bank", body)
    assert "tx.collect" in caught.value.hint


def check_that_a_preview_accepts_the_loss(network):
    """Only the callee's state says that it pays the app, so the deploy cannot know."""
    body = f"tx.call(self.callee.stored(n)); {PAY_ALL_LATER}"
    alice, bank, app = deploy(network, "Bank", body)
    alice.use(bank.note(0, app))
    with pytest.raises(InvalidInput, match="5,000 USD too little") as caught:
        alice.use(app.leave(5_000, alice))
    assert caught.value.error_code == "funds_at_risk"
    assert not app.waiting
    with pytest.warns(UserWarning, match="5,000 USD too little"):
        alice.use(app.preview(alice, app.leave(5_000, alice)))
    assert app.waiting == {"USD": 5_000}
    return alice, bank


def test_a_deployed_apps_loss_is_named_and_a_preview_accepts_it():
    alice, _ = check_that_a_preview_accepts_the_loss(grail.simulate())
    check_that_a_swaps_loss_is_named(alice)


def test_a_difference_around_a_fee_to_a_changeable_owner_is_rejected_with_ways_out():
    with_fee = "tx.call(self.callee.with_fee(n))"
    with pytest.raises(InvalidInput, match=r"callee\.with_fee.*stored owner") as caught:
        deploy(grail.simulate(), "Custodian", f"{measure(with_fee)}; {PAY_GOT}")
    assert "returns" in caught.value.hint

    for callee, body in (
        ("Custodian", f"got = {with_fee}; {PAY_GOT}"),
        ("Bank", f"{measure('tx.call(self.callee.note(n, to))')}; {PAY_GOT}"),
        ("Bank", "tx.call(self.callee.send(n, receiver=tx.sender))"),
    ):
        alice, _, app = deploy(grail.simulate(), callee, body)
        had = alice.balance().units("USD")
        alice.use(app.leave(5_000, alice))
        assert alice.balance().units("USD") - had in (5_000, 5_010)  # she is the manager too


def test_a_difference_around_a_fee_to_a_fixed_owner_deploys_and_pays():
    body = f"{measure('tx.call(self.callee.with_fixed_fee(n))')}; {PAY_GOT}"
    alice, _, app = deploy(grail.simulate(), "Custodian", body)
    bob = alice.simulation.wallet("bob")
    assert bob.use(app.leave(5_000, bob)).gets["USD"] == 5_000


def check_that_a_swaps_loss_is_named(alice):
    exchange = alice.deploy(CALLEES.Late(usd="USD", tip="TIP"))
    body = f"{COLLECT}; {PAY_SWAP}"
    source = CALLER.format(module=CALLEES.__name__, callee="grail.Exchange", body=body)
    app = alice.deploy(module_of(source).Caller(usd="USD", tip="TIP", boss=alice, callee=exchange))
    alice.use(exchange.note(app))
    with pytest.raises(InvalidInput, match="5,000 USD too little"):
        alice.use(app.leave(5_000, alice))


def test_a_treasury_that_pays_a_fixed_owner_needs_no_preview():
    alice, _, app = deploy(grail.simulate(), *ACCEPTED["a fixed owner"])
    bob = alice.simulation.wallet("bob")
    bob.use(app.leave(5_000, bob))
    assert app.waiting == {"USD": 5_000}


CHOOSER = """
import grail
from grail import U64, Token, action
from {module} import *

class Chooser(grail.PooledApp):
    usd: Token
    callee: Payer

    @action
    def switch(self, tx, callee: Payer):
        self.callee = callee

    @action
    def leave(self, tx, n: U64, chosen: Payer):
        tx.require(chosen != grail.NOBODY)
        {body}
"""


@pytest.mark.parametrize("callee", ["chosen", "self.callee"])
def test_a_difference_that_only_a_late_payment_of_any_callee_could_change_stops_the_deploy(callee):
    def deploy_chooser(bounds):
        body = f"{measure(f'tx.call({callee}.note(n, self){bounds})')}; {PAY_GOT}"
        chooser = module_of(CHOOSER.format(module=CALLEES.__name__, body=body)).Chooser
        return alice.deploy(chooser(usd="USD", callee=bank))

    alice = grail.simulate().wallet("alice")
    bank = alice.deploy(CALLEES.Bank(asset=alice.issue(10**9, "USD").token))
    with pytest.raises(InvalidInput, match=r"self\.usd.*later transaction") as caught:
        deploy_chooser("")
    assert "get=" in caught.value.hint
    chooser = deploy_chooser(", get={self.usd: 0}")
    assert alice.use(chooser.leave(5_000, bank)).gets["USD"] == 5_000


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield net


@pytest.fixture(params=["simulation", "chain"])
def network(request):
    if request.param == "simulation":
        yield grail.simulate()
    else:
        with (net := request.getfixturevalue("chain")).undo():
            yield net


def deploy_payee(network, callee, body):
    """Deploy a caller, which the bank then stores as its payee."""
    alice, bank, app = deploy(network, callee, body)
    alice.use(bank.note(0, app))
    return alice, app


def deploying_as_in_0_16():
    """That release deployed a difference of balances around an app field's stored payee."""
    check = late_payments.check_late_flows

    def check_other_flows(app, flows, values):
        check(app, flows._replace(stored_payee_uses=()), values)

    return mock.patch.object(late_payments, "check_late_flows", check_other_flows)


def check_loss_is_named(wallet, app, loss, receiver=None):
    call = app.leave(5_000, receiver or wallet)
    with pytest.raises(InvalidInput, match=loss) as caught:
        wallet.use(call)
    assert caught.value.error_code == "funds_at_risk"
    with pytest.warns(UserWarning, match=loss):
        wallet.use(app.preview(wallet, call))


LOSSES = {
    "a paid difference": ("Bank", f"{measure(STORED)}; {PAY_GOT}; {COLLECT}", "5,000 USD too little"),
    "a credited difference": ("Bank", f"{measure(STORED)}; {CREDIT}; {COLLECT}", "`credits`.*5,000 USD"),
    "a difference in a total": ("Bank", f"{measure(STORED)}; self.total += got; {COLLECT}", "`total`.*5,000 USD"),
}  # fmt: skip
LOSSES_IN_CIRCUITS = {
    "a credited collect": ("Bank", f"{SEND}; got = {COLLECT}; {CREDIT}", "`credits`.*5,000 USD"),
    "a collect in a coin": ("Bank", f"{SEND}; tx.open(self.Claim(owner=to, units={COLLECT}))", "`Claim`.*5,000 USD"),
    "a credited difference within bounds": ("Payer", f"{measure(STORED_IN_BOUNDS)}; {CREDIT}; {COLLECT}", "`credits`.*5,000 USD"),
    "a payout on another path": ("Payer", f"{measure(STORED_IN_BOUNDS)}; {COLLECT}\n        if got > 0: tx.pay_out(self.usd, got, to=to)", "5,000 USD too little"),
}  # fmt: skip


@pytest.mark.parametrize("case", LOSSES | LOSSES_IN_CIRCUITS)
def test_a_call_that_pays_or_credits_too_little_is_named(network, case):
    callee, body, loss = (LOSSES | LOSSES_IN_CIRCUITS)[case]
    with deploying_as_in_0_16() if case in LOSSES else nullcontext():
        alice, app = deploy_payee(network, callee, body)
    check_loss_is_named(alice, app, loss)
    assert app.waiting == {"USD": 5_000}


@pytest.mark.parametrize("case", LOSSES_IN_CIRCUITS)
def test_a_loss_that_the_circuit_shows_is_named_without_the_class(chain, case):
    callee, body, loss = LOSSES_IN_CIRCUITS[case]
    with chain.undo():
        alice, app = deploy_payee(chain, callee, body)
        without_class = chain.app(app.contract)
        assert without_class.inner.description.python is None
        check_loss_is_named(alice, without_class, loss)


def test_a_chain_rejects_a_new_app_with_a_stored_payee_and_opens_a_deployed_one(chain):
    callee, body, _ = LOSSES["a paid difference"]
    caller = module_of(CALLER.format(module=CALLEES.__name__, callee=callee, body=body)).Caller
    with chain.undo():
        with deploying_as_in_0_16():
            alice, bank, app = deploy(chain, callee, body)
        sats = alice.balance().sats
        with pytest.raises(InvalidInput, match="stored owner"):
            alice.deploy(caller(usd="USD", tip="TIP", boss=alice, callee=bank))
        assert alice.balance().sats == sats

        alice.use(bank.note(0, alice))
        opened = chain.app(app.contract, caller)
        assert alice.use(opened.leave(5_000, alice)).gets["USD"] == 5_000


BOSS_ONLY = "tx.require(tx.sender == self.boss)"
PAY_BOSS = "tx.pay_out(self.usd, self.holds(self.usd), to=self.boss, allow_zero=True)"
TREASURIES = {
    "a total of what it collects": f"{SEND}; self.total += {COLLECT}",
    "a difference that has the collect": f"{measure(f'{SEND}; {COLLECT}')}; self.total += got",
    "an exact credit": f"{SEND}; {COLLECT}; self.credits[tx.sender] += n",
    "a credit for its owner": f"{SEND}; self.credits[self.boss] += {COLLECT}",
    "a payment to its owner": f"{SEND}; {COLLECT}; {PAY_BOSS}",
    "an action of its owner": f"{BOSS_ONLY}; {SEND}; {COLLECT}; {PAY_BOSS}",
}


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("case", TREASURIES)
def test_a_treasury_that_collects_late_warns_not_even_its_owner(network, case):
    alice, _, app = deploy(network, "Bank", TREASURIES[case])
    for _ in range(2):
        alice.use(app.leave(5_000, alice))
        assert app.waiting == {"USD": 5_000}


def test_a_chain_rejects_the_deploys_and_names_the_loss():
    with grail.local(1, 1, automine=True) as net:
        alice, bank = check_that_a_preview_accepts_the_loss(net)
        check_that_a_swaps_loss_is_named(alice)
        for case in "a collect after the call", "an interface's receiver":
            callee, body = REJECTED[case]
            caller = module_of(
                CALLER.format(module=CALLEES.__name__, callee=callee, body=body)
            ).Caller
            with pytest.raises(InvalidInput, match="later transaction"):
                alice.deploy(caller(usd="USD", tip="TIP", boss=alice, callee=bank))


class Saver(grail.PooledApp):
    usd: grail.Token
    vault: CallableVault

    @grail.action
    def save(self, tx, amount: grail.U64):
        tx.pay_in(self.usd, amount)
        tx.mint(tx.call(self.vault.enter(amount)))
        tx.leave(self.usd, 0)

    @grail.action
    def withdraw(self, tx, shares: grail.U64):
        tx.call(self.vault.leave(shares))
        tx.leave(self.usd, 0)
        tx.burn(shares)


def test_the_callable_vault_pays_an_app_at_once():
    sim = grail.simulate()
    alice, bob = sim.wallet("alice"), sim.wallet("bob")
    usd = alice.issue(10**6, "USD").token
    alice.transfer(usd, 10, bob)
    saver = alice.deploy(Saver(usd=usd, vault=alice.deploy(CallableVault(asset=usd))))
    deposits = {alice: 5_000, bob: 10}
    for user, amount in deposits.items():
        user.use(saver.save(amount))
    for user, amount in deposits.items():
        assert user.use(saver.withdraw(amount)).gets["USD"] == amount
