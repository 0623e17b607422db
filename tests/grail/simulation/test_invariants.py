"""`grail.simulate(invariants=True)` rolls back the step that breaks an author's invariant."""

# ruff: noqa: ARG002 -- the classes are apps

import linecache
import pickle
import sys
from contextlib import nullcontext
from types import SimpleNamespace
from typing import NamedTuple

import pytest
from reference_models import lockstep

import grail
from grail import I64, SATS, U64, InvariantBroken, InvariantWarning, Owner, Token, action, invariant

pytestmark = pytest.mark.filterwarnings("error::grail.InvariantWarning")


SECRET = grail.Secret(987)


class Ledger(grail.PooledApp):
    total: U64 = 0
    credit: grail.Map[Owner, U64] = grail.Map()

    @action
    def add(self, tx, units: U64):
        self.credit[tx.sender] += units
        self.total += min(units, 100)  # the bug

    @invariant
    def credits_add_up(self, step):
        if not self.credit:
            return self.total == 0
        return sum(self.credit.values()) == self.total


class Agent(grail.PooledApp):
    ledger: Ledger

    @action
    def add(self, tx, units: U64):
        tx.call(self.ledger.add(units))

    @invariant
    def others_have_little(self, step):
        return self.ledger.total - self.ledger.credit[self] < 50


class Timer(grail.PooledApp):
    age: U64
    seal: grail.Seal

    def before(self, tx):
        self.age += tx.blocks_since_last

    @action
    def guess(self, tx, secret: grail.Secret):
        tx.require(secret.opens(self.seal), "wrong number")

    @invariant
    def stays_young(self, step):
        return self.age == step.before.age + step.blocks < 10

    @invariant
    def guesses_are_small(self, step):
        return not step.action or step.args.secret.number < 10


class Part(NamedTuple):
    payee: Owner
    change: I64


class Locker(grail.PooledApp):
    class Box(grail.Guarded):
        owner: Owner
        asset: Token

    @action
    def lock(self, tx, asset: Token, parts: list[Part], units: U64):
        tx.open(self.Box(owner=parts[0].payee, asset=asset), {asset: units})
        tx.emit("Locked", by=tx.sender)

    @action
    def unlock(self, tx, box: Box):
        tx.require(tx.sender == box.owner, "not yours")
        tx.close(box)

    @invariant
    def boxes_are_as_ordered(self, step):
        for box in step.opened(self.Box):
            assert step.args.parts == [Part(box.owner, -3)]
            assert step.events("Locked")[0].by == step.sender
            assert box.holds(box.asset) == -step.gets(step.sender, box.asset) == step.args.units
            assert step.gets(step.sender, SATS) == 0
            assert box.all_owners == [box.owner]
            assert step.allows(box.owner, "unlock", box=box)
            assert not step.allows(step.sender, "unlock", box=box)
        return all(box.holds(box.asset) < 50 for box in step.coins(self.Box))


class Feed(grail.PooledApp):
    oracle: grail.OracleKey
    last: U64 = 0

    @action
    def mark(self, tx, price: grail.Price):
        price.require_signed(self.oracle, within=6)
        self.last = price.value

    @invariant
    def prices_are_fresh(self, step):
        return not step.action or step.price(within=1).value == self.last

    @invariant
    def can_be_repeated(self, step):
        return not step.action or step.allows(step.sender, "mark", price=step.args.price)


@pytest.fixture
def sim():
    return grail.simulate(invariants=True)


@pytest.fixture
def alice(sim):
    return sim.wallet("alice")


@pytest.fixture
def ledger(alice):
    return alice.deploy(Ledger, name="LEDGER")


def send_together(wallet, call):
    with wallet.together() as block:
        block.use(call)


@pytest.mark.parametrize(
    "send",
    [
        lambda wallet, app, units: wallet.use(app.add(units)),
        lambda wallet, app, units: wallet.use(app.add(units), once="key"),
        lambda wallet, app, units: wallet.use(app.preview(wallet, app.add(units))),
        lambda wallet, app, units: send_together(wallet, app.add(units)),
    ],
)
def test_the_breaking_call_raises_and_changes_nothing(sim, alice, ledger, send):
    before = (sim.height, ledger.state.as_dict(), len(sim.receipts))
    with pytest.raises(InvariantBroken) as caught:
        send(alice, ledger, 101)
    error = pickle.loads(pickle.dumps(caught.value))
    assert not isinstance(error, grail.GrailError)
    assert (error.app, error.invariant) == ("LEDGER", "credits_add_up")
    assert "return sum(" in linecache.getline(error.file, error.line)
    assert error.values == {"sum(self.credit.values())": "101", "self.total": "100"}
    assert (sim.height, ledger.state.as_dict(), len(sim.receipts)) == before
    send(alice, ledger, 7)
    assert ledger.state.total == 7


def test_invariants_are_off_by_default():
    alice = grail.simulate().wallet("alice")
    ledger = alice.deploy(Ledger)
    alice.use(ledger.add(101))
    assert ledger.state.total == 100


def test_copies_and_pickles_keep_checking(sim, ledger):
    for name in "abcdef":
        sim.wallet(name).use(ledger.add(1))
    for other in (sim.copy(), pickle.loads(pickle.dumps(sim))):
        with pytest.raises(InvariantBroken):
            other.wallet("zoe").use(other.app("LEDGER").add(101))


def test_callees_and_apps_that_name_the_called_app_are_checked(alice, ledger):
    agent = alice.deploy(Agent(ledger=ledger))
    alice.use(agent.add(60))
    with pytest.raises(InvariantBroken, match="credits_add_up"):
        alice.use(agent.add(101))
    with pytest.raises(InvariantBroken, match="others_have_little"):
        alice.use(ledger.add(60))


def test_a_deploy_and_the_passing_of_blocks_are_checked(sim, alice):
    with pytest.raises(InvariantBroken):
        alice.deploy(Timer(age=10, seal=SECRET.seal))
    timer = alice.deploy(Timer(age=0, seal=SECRET.seal))
    sim.travel(8)
    for pass_block in (sim.mine, lambda: sim.travel(days=1), lambda: alice.issue(5)):
        with pytest.raises(InvariantBroken):
            pass_block()
    assert timer.state.age == 9


def test_the_error_shows_no_secret(alice):
    timer = alice.deploy(Timer(age=0, seal=SECRET.seal))
    with pytest.raises(InvariantBroken, match="guesses_are_small") as caught:
        alice.use(timer.guess(SECRET))
    assert caught.value.__cause__ is None
    assert "987" not in str(caught.value)


def test_a_step_has_coins_of_any_token_arguments_and_events(sim, alice):
    locker = alice.deploy(Locker)
    bob = sim.wallet("bob")
    for _ in range(5):
        token = alice.issue(100).token
        alice.use(locker.lock(token, [Part(bob, -3)], 10))
    bob.use(locker.unlock(2))
    with pytest.raises(InvariantBroken) as caught:
        alice.use(locker.lock(token, [Part(bob, -3)], 55))
    assert caught.value.values["box.holds(box.asset)"] == "55"
    with pytest.raises(InvariantBroken) as caught:
        alice.use(locker.lock(token, [Part(bob, 3)], 1))
    assert "step.args.parts" in linecache.getline(__file__, caught.value.line)


def test_an_invariant_that_cannot_be_checked_is_named_once(sim, alice):
    oracle = grail.Oracle()
    feed = alice.deploy(Feed(oracle=oracle))
    price = oracle.sign(feed, 77)
    with pytest.warns(InvariantWarning, match="can_be_repeated"):
        alice.use(feed.mark(price))
    sim.mine(2)
    with pytest.raises(InvariantBroken, match="prices_are_fresh"):
        alice.use(feed.mark(price))


def test_a_call_is_not_blamed_for_what_a_cheat_broke(sim, alice, ledger):
    sim.set(ledger, credit={alice: 5})
    with pytest.warns(InvariantWarning, match="credits_add_up"):
        alice.use(ledger.add(1))
    sim.set(ledger, total=6)
    with pytest.raises(InvariantBroken):
        alice.use(ledger.add(101))


def test_transferred_shares_cause_no_false_alarm(sim, alice):
    bob = sim.wallet("bob")
    gold, usd = (alice.issue(10**9).token for _ in range(2))
    pool = alice.deploy(grail.Pool(asset_a=gold, asset_b=usd, fee=30), a=10**6, b=10**6)
    alice.transfer(pool.token, 5_000, bob)
    alice.swap(pool, gold, 1_000)
    with pytest.warns(InvariantWarning, match="everybody_can_leave"):
        bob.remove_liquidity(pool, 5_000)


def test_an_invariant_added_after_the_deploy_is_named(alice, monkeypatch):
    alice.deploy(Ledger, once="key")
    monkeypatch.setattr(Ledger, "is_new", invariant(lambda _app, _step: False), raising=False)
    with pytest.warns(InvariantWarning, match="is_new"):
        alice.deploy(Ledger, once="key")


@pytest.mark.parametrize("name", ["english_auction", "average_price_lender", "staking_rewards"])
def test_the_gallery_keeps_its_invariants(name):
    app = lockstep.story(name, grail.simulate(automine=False, invariants=True))
    assert len(app.history()) > 1


@pytest.mark.parametrize("is_reporting", [False, True])
def test_a_keeper_does_not_hide_a_broken_invariant(is_reporting):
    sim = grail.simulate(invariants=True)
    alice = sim.wallet("alice")
    ledger = alice.deploy(Ledger())
    amounts = iter([101, 5])
    with alice.keep() as keeper:

        @keeper.on_block
        def add():
            with keeper.reporting() if is_reporting else nullcontext():
                alice.use(ledger.add(next(amounts)))

        with pytest.raises(InvariantBroken) as caught:
            sim.mine()
        assert caught.value.invariant == "credits_add_up"
        assert ledger.state.total == 0
        sim.mine()
        assert ledger.state.total == 5


def test_the_error_names_the_cell_of_an_invariant(monkeypatch):
    alice = grail.simulate(invariants=True).wallet("alice")
    ledger = alice.deploy(Ledger())
    cells = {__file__: ("Cell", "In[3]")}
    shell = SimpleNamespace(compile=SimpleNamespace(format_code_name=cells.get))
    monkeypatch.setitem(sys.modules, "IPython", SimpleNamespace(get_ipython=lambda: shell))
    with pytest.raises(InvariantBroken) as caught:
        alice.use(ledger.add(101))
    assert str(caught.value).startswith(f"Cell In[3], line {caught.value.line}: ")
