"""Apps that call, read, pay and own other apps do in a simulation what they do on a network."""

# ruff: noqa: ARG002 -- every action takes `tx`

import pickle

import pytest
from reference_models.lockstep import seen, told, without_hashes
from sample_apps import calling_apps
from sample_apps.calling_apps import Box, Governor, Saver, Treasury, Vault

import grail
from grail import U64, Call, PooledApp, Token, action
from grail.apps.pool.rules import Pool
from grail.errors import GrailError, InsufficientFunds, InvalidInput, LimitMissed, Unsatisfied

APPS = ("pool", "treasury", "vault", "lender", "governor", "board", "box", "saver")


def deployed(net):
    w = calling_apps.world(net)
    w.box = w.alice.deploy(Box(), name="BOX")
    w.saver = w.alice.deploy(Saver(usd="USD", gold="GOLD", box=w.box, vault=w.vault), name="SAVER")
    w.stranger = w.alice.deploy(Governor(usd="USD", treasury=w.treasury, to=w.bob), name="OTHER")
    net.mine()
    return w


def simulated():
    sim = grail.simulate(automine=False)

    def create_pool(a, units_a, b, units_b, name):
        return alice.deploy(Pool(asset_a=a, asset_b=b, fee=30), a=units_a, b=units_b, name=name)

    alice = sim.wallet("alice")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(type(alice), "create_pool", staticmethod(create_pool), raising=False)
        return deployed(sim)


@pytest.fixture(scope="module")
def worlds():
    with grail.local(1, 1, proofs=False) as net:
        yield simulated(), deployed(net)


@pytest.fixture(scope="module")
def sim():
    return simulated()


@pytest.fixture
def w(sim):
    with sim.net.undo():
        yield sim


def in_together(w, *calls):
    with w.alice.together() as t:
        for call in calls:
            t.use(call)
    return t.receipt.steps[-1]


def paid_to_the_governor(w):
    w.alice.use(w.governor.name_payee(w.governor))
    w.alice.use(w.governor.execute())
    return w.alice.use(w.treasury.tip(w.governor))


def with_a_locker(w):
    return w.bob.use(w.saver.save_and_buy(20_000, 10_000))


STORIES = {
    "a call": lambda w: w.bob.use(w.vault.buy(10**6)),
    "shares": lambda w: w.bob.use(w.vault.buy(10**6)) and w.bob.use(w.vault.invest(1_000)),
    "a read": lambda w: w.alice.use(w.lender.borrow(10**6)),
    "a read beside a swap": lambda w: in_together(
        w, w.pool.swap(10**7, True), w.lender.borrow(999)
    ),
    "three deep, to the sender": lambda w: w.bob.use(w.board.execute()),
    "three deep, to another": lambda w: w.alice.use(w.board.preview(w.alice, w.board.execute())),
    "two callees": with_a_locker,
    "a coin": lambda w: with_a_locker(w) and w.bob.use(w.saver.unlock(1)),
    "a map": lambda w: w.bob.use(w.saver.visit(w.saver)) and w.bob.use(w.saver.visit(w.saver)),
    "payments wait": paid_to_the_governor,
    "collect": lambda w: paid_to_the_governor(w) and w.bob.use(w.governor.collect()),
    "collect sats": lambda w: paid_to_the_governor(w) and w.bob.use(w.governor.collect_sats()),
    "too little": lambda w: w.bob.use(w.vault.buy(10**7 + 1)),
    "the callee refuses": lambda w: w.bob.use(w.stranger.execute()),
    "two actions": lambda w: in_together(w, w.pool.swap(1_000, True), w.vault.buy(1_000)),
    "a callee in two stages": lambda w: in_together(w, w.vault.buy(1_000), w.vault.buy(2_000)),
    "a read after two swaps": lambda w: in_together(
        w, w.pool.swap(10**7, True), w.pool.swap(10**7, True), w.lender.borrow(999)
    ),
    "a map in two stages": lambda w: in_together(w, *[w.saver.visit(w.saver)] * 2),
    "collect twice": lambda w: (
        paid_to_the_governor(w) and in_together(w, *[w.governor.collect()] * 2)
    ),
    "no such coin": lambda w: w.bob.use(w.saver.unlock(7)),
    "no owner": lambda w: w.alice.use(w.treasury.tip(w.pool)),
    "another class": lambda w: w.alice.deploy(Vault(usd="USD", gold="GOLD", pool=w.box), amount=1),
}


def of_trace(trace):
    """On the network, the pool is opened without its class, so its own calls have no lines."""
    lines = [c.lines for c in trace.calls if c.is_called or c.app != "POOL"]
    return lines, [(c.app, c.action, c.is_called, c.payments, c.wrote) for c in trace.calls]


def ending(w, story):
    try:
        receipt = story(w)
    except Unsatisfied as error:
        result = error.line, str(error).partition("; called")[2], error.call.explanation
    except GrailError as error:
        result = type(error)
    else:
        result = told(receipt), of_trace(w.net.trace())
    apps = [getattr(w, name) for name in APPS]
    last = [app.history()[-1] for app in apps]
    rows = [(row.action, dict(row.gets), row.events, row.wrote) for row in last]
    held = [each.balance().units(name) for each in (w.alice, w.bob) for name in ("USD", "GOLD")]
    return [*map(without_hashes, (result, *rows, *map(seen, apps), dict(w.governor.waiting), held))]


@pytest.mark.nightly
@pytest.mark.parametrize("name", STORIES)
def test_a_simulation_ends_as_a_network_does(worlds, name):
    endings = []
    for w in worlds:
        with w.net.undo():
            endings.append(ending(w, STORIES[name]))
    assert endings[0] == endings[1]


def test_a_callees_refusal_explains_the_line_of_each_app(w):
    with pytest.raises(Unsatisfied) as refused:
        w.bob.use(w.stranger.execute())
    lines = [
        each.__code__.co_firstlineno + n for each, n in ((Governor.execute, 2), (Treasury.grant, 2))
    ]
    assert [step.tb_lineno for step in refused.value.call.steps()] == lines
    assert all(f"calling_apps.py:{line}" in str(refused.value) for line in lines)
    assert [each.line for each in w.net.trace(refused.value).calls[0].lines] == lines


@pytest.mark.nightly
def test_a_trace_from_the_chain_shows_who_paid_a_callee(worlds):
    w = worlds[1]
    with w.net.undo():
        receipt = with_a_locker(w)
        own = w.net.trace(receipt).calls
        w.net.session.recorded.put(receipt.txid, [])
        theirs = w.net.trace(receipt).calls
    assert [call.app for call in own] == ["SAVER", "BOX", "VAULT", "POOL"]
    assert {c.app: (c.is_called, [p[1:] for p in c.payments]) for c in theirs} == {
        c.app: (c.is_called, [p[1:] for p in c.payments]) for c in own
    }
    assert own[0].payments == []


def test_a_trace_shows_each_app_and_who_pays_it(w):
    with_a_locker(w)
    calls = w.net.trace().calls
    assert [(call.app, call.sender, call.is_called) for call in calls] == [
        ("SAVER", "bob", False), ("BOX", "SAVER", True), ("VAULT", "SAVER", True), ("POOL", "VAULT", True),
    ]  # fmt: skip
    assert (calls[0].payments, calls[1].payments) == ([], [("SAVER", "sats", -20_000)])


def test_a_coin_is_passed_on_and_an_undo_brings_it_back(w):
    with_a_locker(w)
    with w.net.undo():
        assert w.bob.use(w.saver.unlock(w.box.positions[0])).returned == 1
        assert (w.saver.state.holds["sats"], w.box.positions) == (50_000, [])
    assert (w.saver.state.holds["sats"], w.box.positions[0].owner) == (30_000, w.saver)


def test_a_trace_shows_another_apps_map_as_the_call_found_it(w):
    first = w.bob.use(w.saver.visit(w.saver))
    assert w.bob.use(w.saver.visit(w.saver)).returned == 510
    assert w.net.trace(first).calls[0].lines[-1].values == "5"


def test_no_app_changes_if_the_sender_cannot_pay(w):
    before = [seen(getattr(w, name)) for name in APPS]
    with pytest.raises(InsufficientFunds):
        w.bob.use(w.vault.sell_gold(1_000))
    assert [seen(getattr(w, name)) for name in APPS] == before


def test_slippage_covers_what_the_caller_gets(w):
    preview = w.vault.preview(w.bob, w.vault.buy(10**6))
    w.alice.use(w.pool.swap(10**8, True))
    with pytest.raises(LimitMissed):
        w.bob.use(preview)


def test_an_app_collects_its_eight_largest_payments(w):
    w.alice.use(w.governor.name_payee(w.governor))
    for _ in range(9):
        w.alice.use(w.governor.execute())
    assert [w.bob.use(w.governor.collect()).returned for _ in range(3)] == [8 * 700, 700, 0]


def test_an_app_is_an_owner_by_its_name_too(w):
    w.alice.use(w.governor.name_payee("BOARD"))
    assert w.governor.state.to == w.board != w.treasury.state.owner


def test_a_pickle_keeps_callees_and_waiting_payments(w):
    paid_to_the_governor(w)
    sim = pickle.loads(pickle.dumps(w.net))
    assert sim.wallet("bob").use(sim.app("GOVERNOR").collect()).returned == 700
    assert sim.wallet("bob").use(sim.app("VAULT").buy(1_000)).returned == 498
    assert w.governor.waiting == {"USD": 700, "sats": 5_000}


@pytest.mark.nightly
def test_calls_replay():
    w = simulated()
    for name in ("a coin", "three deep, to the sender", "collect", "a read beside a swap"):
        STORIES[name](w)
    with grail.local(1, 1, proofs=False) as net:
        assert len(w.net.replay(net).receipts) == 9


class Misuses(PooledApp):
    usd: Token
    pool: Pool
    vault: Vault

    def start(self, tx: Call):
        tx.pay_in(self.usd, 10_000)

    @action
    def twice(self, tx: Call):
        tx.call(self.vault.invest(0))
        tx.call(self.vault.invest(0))

    @action
    def forgets(self, tx: Call):
        self.pool.swap(5, True)

    @action
    def assigns(self, tx: Call):
        self.pool.fee = 1

    @action
    def third(self, tx: Call) -> U64:
        return self.vault.pool.fee

    @action
    def no_action(self, tx: Call):
        tx.call(self.pool.fee)

    @action
    def unnamed(self, tx: Call):
        tx.call(self.pool.swap(1_000, True))


MISUSES = "twice", "forgets", "assigns", "third", "no_action", "unnamed"


@pytest.mark.parametrize("name", MISUSES)
def test_a_misuse_of_another_app_names_its_line(w, name, monkeypatch):
    line = getattr(Misuses, name).__code__.co_firstlineno + 2 + (name == "twice")
    place = f"test_other_apps.py:{line}"
    members = {"__module__": __name__} | dict.fromkeys(set(MISUSES) - {name})
    misuse = type("Misuse", (Misuses,), members)(usd="USD", pool=w.pool, vault=w.vault)
    if name != "unnamed":  # only a call shows which token the pool pays
        with pytest.raises(InvalidInput, match=place):
            w.alice.deploy(misuse)
        monkeypatch.setattr("grail.simulation.wallet.check_deployable", lambda _: None)
    app = w.alice.deploy(misuse)
    with pytest.raises(Unsatisfied if name == "unnamed" else InvalidInput, match=place):
        w.alice.use(app.action(name)())
