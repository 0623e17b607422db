"""`grail.simulate()`: edits, undo, copies, what it lacks, and its two checks."""

import copy
import pickle
import subprocess
import sys
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

import grail
from grail import SATS, U64, Guarded, Map, Note, Owner, PooledApp, Set, Token, action
from grail.errors import (
    InsufficientFunds,
    InvalidInput,
    LimitMissed,
    NotOnThisNetwork,
    QuorumNotReached,
    SimulationDiffers,
    Unavailable,
    Unsatisfied,
)
from grail.simulation.engine import changes, log

SETTINGS = SimpleNamespace(extra=0)
BONUS = 0


def bonus():
    return BONUS + SETTINGS.extra


class Till(PooledApp):
    gold: Token
    total: U64 = 0
    paid: Map[Owner, U64] = Map(capacity=7)
    FEE = 1

    class Box(Guarded):
        owner: Owner

    @action
    def add(self, tx, amount: U64):
        tx.pay_in(self.gold, amount)
        self.total += self.FEE + bonus()
        self.paid[tx.sender] += amount
        return self.total

    @action
    def take(self, tx, part: U64):
        tx.pay_out(self.gold, self.holds(self.gold) // part)

    @action
    def open(self, tx):
        tx.open(self.Box(owner=tx.sender))

    @action
    def fill(self, tx, box: Box):
        tx.pay_in(SATS, 5_000, to=box)


class Hidden(PooledApp):
    notes: Set[grail.Hash] = Set(capacity=7)

    @action
    def hide(self, tx, note: Note):
        self.notes.add(grail.hash(note))
        tx.pay_in(SATS, 1)


@pytest.fixture
def sim():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.deploy(Till(gold=alice.issue(10**9, "GOLD").token), name="TILL")
    return sim


@pytest.fixture
def alice(sim):
    return sim.wallet("alice")


@pytest.fixture
def till(sim):
    return sim.app("TILL")


@pytest.fixture(scope="module")
def real():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


@pytest.mark.parametrize(
    ("holder", "name"), [(Till, "FEE"), (sys.modules[__name__], "BONUS"), (SETTINGS, "extra")]
)
def test_an_edit_counts_for_the_next_deploy_and_leaves_the_old_app(sim, monkeypatch, holder, name):
    alice, till = sim.wallet("alice"), sim.app("TILL")
    monkeypatch.setattr(holder, name, getattr(holder, name) + 100)
    new = alice.deploy(Till(gold="GOLD"), name="TILL")
    assert [alice.use(app.add(5)).returned for app in (till, new)] == [1, 101]
    assert (till.name, new.name) == ("TILL.1", "TILL")
    copied = pickle.loads(pickle.dumps(sim))
    assert copied.wallet("alice").use(copied.app("TILL.1").add(5)).returned == 2


@pytest.mark.parametrize("amount", [10**9 + 1, 2**64 - 1])
def test_a_call_that_cannot_be_paid_changes_nothing(sim, alice, till, amount):
    before = sim.height, till.state.as_dict(), alice.balance().held()
    with pytest.raises(InsufficientFunds):
        alice.use(till.add(amount))
    assert (sim.height, till.state.as_dict(), alice.balance().held()) == before


def test_a_refusal_names_the_line(alice, till):
    with pytest.raises(Unsatisfied) as caught:
        alice.use(till.take(0))
    assert (caught.value.file, caught.value.line) == (
        __file__,
        Till.take.__code__.co_firstlineno + 2,
    )


@pytest.mark.parametrize("given", [(-1,), (2**64,), (1.5,), ("5",), (True,), (), (1, 2)])
def test_a_wrong_argument_is_refused(alice, till, given):
    with pytest.raises(InvalidInput):
        alice.use(till.add(*given))


def test_an_interrupt_leaves_a_call_whole(sim, alice, till, monkeypatch):
    def interrupted(*given):
        monkeypatch.undo()
        balances, effects = given[2:4]
        for held, token, units in balances:
            held[token] = units
        for effect, arguments in effects:
            effect(*arguments)
        raise KeyboardInterrupt

    height = sim.height
    monkeypatch.setattr(changes, "_apply_changes", interrupted)
    with pytest.raises(KeyboardInterrupt):
        alice.use(till.add(5))
    assert (till.state.holds["GOLD"], alice.balance().units("GOLD")) == (5, 10**9 - 5)
    assert (len(till.history()), sim.height) == (2, height + 1)


def test_undo_and_revert_set_all_back(sim, alice, till):
    before, moment = till.state.as_dict(), sim.snapshot()
    with sim.undo():
        alice.use(till.add(5))
        silver = alice.issue(5, "SILVER").token
    assert (till.state.as_dict(), sim.height) == (before, moment.height)
    with pytest.raises(InvalidInput):
        alice.transfer(silver, 1, sim.wallet("bob"))
    for _ in range(2):
        alice.use(till.add(7))
        sim.revert(moment)
        assert till.state.as_dict() == before


def test_a_coin_of_an_undone_call_is_not_anothers(sim, alice, till):
    with sim.undo():
        [box] = alice.use(till.open()).opened
    sim.wallet("bob").use(till.open())
    with pytest.raises(InvalidInput):
        alice.use(till.fill(box))


def test_a_preview_with_the_wallet_last_names_what_it_got(alice, till):
    call = till.add(5)
    with pytest.raises(InvalidInput, match="got an action, expected a wallet"):
        till.preview(call, alice)
    till.preview(alice, call)


def test_a_preview_is_held_to_its_result(alice, till):
    alice.use(till.add(1_000))
    seen = till.preview(alice, till.take(2))
    alice.use(till.take(10))
    with pytest.raises(LimitMissed):
        alice.use(seen)
    assert alice.use(seen, slippage=1_000).gets == {"GOLD": 450}


def test_a_step_follows_the_step_before_it(sim, alice, till):
    other = alice.deploy(Till(gold="GOLD"), name="OTHER")
    alice.use(till.add(1_000))
    with sim.wallet("zoe").together(at_least={"GOLD": 0}, slippage="50%") as t:
        t.use(other.add(t.use(till.take(2)).gets["GOLD"]))
        alice.use(till.take(2))
    assert (t.receipt.gets, other.state.holds["GOLD"]) == ({}, 250)


def test_a_key_pays_once(sim, alice, till):
    receipts = [alice.use(till.add(5), once="key") for _ in range(2)]
    assert [each.earlier for each in receipts] == [False, True]
    assert till.state.holds == {"GOLD": 5}
    with pytest.raises(InvalidInput):
        alice.pay(500, sim.wallet("bob"), once="key")


@pytest.mark.parametrize("copied", [copy.deepcopy, lambda it: pickle.loads(pickle.dumps(it))])
def test_a_copy_goes_on_by_itself(sim, alice, till, copied):
    receipt = alice.use(till.add(5), once="key")
    other, her, its, told = copied((sim, alice, till, receipt))
    her.use(its.add(7))
    assert (other.app("TILL").state.paid[her], till.state.paid[alice]) == (12, 5)
    assert (told.gets, told.wrote) == (receipt.gets, receipt.wrote)


def test_a_pickle_has_no_real_note(sim, alice, real):
    hidden, note = alice.deploy(Hidden), Note()
    alice.use(hidden.hide(note), once="key")
    raw = pickle.dumps(sim)
    assert note.secret.to_bytes(32, "little").rstrip(b"\0") not in raw
    with real.undo(), pytest.raises(SimulationDiffers) as caught:
        pickle.loads(raw).replay(real)
    assert isinstance(caught.value.__cause__, InvalidInput)


def test_no_other_network_takes_its_wallets_tokens_and_notes(sim, alice, till, real):
    toy = alice.note(alice.deploy(Hidden), 0)
    with real.undo():
        bob = real.wallet("bob")
        hidden = bob.deploy(Hidden)
        for call in (
            lambda: bob.pay(5_000, alice),
            lambda: bob.pay(5_000, alice.address),
            lambda: bob.transfer(sim.token("GOLD"), 1, bob),
            lambda: bob.use(hidden.hide(toy)),
            lambda: bob.use(till.add, 1),
            lambda: alice.pay(5_000, bob),
            lambda: alice.use(hidden.hide(toy)),
            lambda: grail.simulate().wallet("alice").use(till.add(1)),
        ):
            with pytest.raises(InvalidInput):
                call()


@pytest.mark.parametrize(
    "asked",
    [
        "receipt.fee",
        "receipt.vsize",
        "receipt.txid",
        "receipt.constraints",
        "till.preview(alice, till.add(1)).fee",
        "till.history()[0].txid",
        "alice.pay(500, alice).fee",
        "alice.coins",
        "sim.reorg",
        "till.proving_keys",
    ],
)
def test_what_a_simulation_lacks_says_so(sim, alice, till, asked):
    receipt = alice.use(till.add(5))
    with pytest.raises(NotOnThisNetwork):
        eval(asked, {"sim": sim, "alice": alice, "till": till, "receipt": receipt})


def test_a_call_that_is_never_sent_warns_at_its_line(till):
    with pytest.warns(RuntimeWarning) as caught:
        till.add(5)
    assert (caught[0].filename, caught[0].lineno) == (__file__, sys._getframe().f_lineno - 1)
    assert "use(app.add(..))" in str(caught[0].message)


@pytest.mark.usefixtures("unchecked_deploys")
def test_check_finds_a_class_that_cannot_be_deployed():
    class Looping(PooledApp):
        total: U64 = 0

        @action
        def count(self, _tx, n: U64):
            for _ in range(n):
                self.total += 1

    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.use(alice.deploy(Looping).count(3))
    with pytest.raises(InvalidInput, match=f":{Looping.count.__code__.co_firstlineno + 2}:"):
        sim.check()


def test_a_replay_ends_after_its_first_calls(sim, alice, till, real):
    for amount in range(1, 6):
        alice.use(till.add(amount))
    with real.undo():
        assert len(sim.replay(real, first=2).receipts) == 2
        assert real.app("TILL").state.holds == {"GOLD": 3}


def test_a_replay_has_the_wallets_from_before_the_next_call(sim, alice, till, real):
    for name in ("early", "late"):
        alice.use(till.add(1))
        sim.wallet(name)
    with real.undo():
        sim.replay(real, first=1)
        assert {"early", "late"} & {wallet.name for wallet in real.wallets()} == {"early"}


def test_a_replay_that_meets_a_taken_name_says_how_to_open_an_earlier_one(sim, real):
    with real.undo():
        # On a local network, only an app keeps a new token from taking its name.
        real.wallet("bob").deploy(Till(gold=real.zkbtc), name="GOLD")
        with pytest.raises(InvalidInput) as error:
            sim.replay(real)
    assert error.value.taken_name == "GOLD"
    assert "net.app(" in error.value.hint


def test_a_replay_finds_a_difference(sim, alice, till, real, monkeypatch):
    alice.use(till.add(1_000))
    with monkeypatch.context() as planted:
        planted.setattr(
            "grail.contract.execution.plain.numbers.divmod",
            lambda a, b: divmod(a + b, b),
            raising=False,
        )
        alice.use(till.take(3))
    with real.undo(), pytest.raises(SimulationDiffers):
        sim.replay(real)


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        (None, Unavailable),
        ("QuorumNotReached", QuorumNotReached),
        ("ProofInvalid", SimulationDiffers),
    ],
)
def test_a_replay_takes_no_outage_for_a_difference(sim, real, monkeypatch, rule, expected):
    sim.wallet("alice").use(sim.app("TILL").add(1))
    use = grail.Wallet.use

    async def unsigned(*_):
        raise QuorumNotReached(rule, "too few have signed", replies={})

    def failing(wallet, call, **limits):
        with monkeypatch.context() as now:
            if rule is None:
                now.setattr(real.network.line, "up", False)
            else:
                now.setattr(type(real.session), "sign", unsigned)
            return use(wallet, call, **limits)

    monkeypatch.setattr(grail.Wallet, "use", failing)
    with real.undo(), pytest.raises(expected):
        sim.replay(real)


def test_a_replay_refuses_an_edited_class(sim, real, monkeypatch):
    monkeypatch.setattr(Till, "FEE", 2)
    height = real.height
    with pytest.raises(InvalidInput):
        sim.replay(real)
    assert real.height == height


def test_a_long_history_keeps_every_row(alice, till):
    count = 2 * log.CHUNK_ROWS + 5
    for amount in range(count):
        alice.use(till.add(amount))
    history = till.history()
    frame = history.to_frame()
    assert frame["paid GOLD"].tolist() == [0, *range(count)]
    assert history[log.CHUNK_ROWS].gets == {"GOLD": 1 - log.CHUNK_ROWS}
    assert history[-1].wrote == frame["wrote"].iloc[-1] == {"paid[alice]": sum(range(count))}


CELLS = st.one_of(st.none(), st.integers(-(2**70), 2**70), st.sampled_from(("a", "b")))


@given(st.lists(st.lists(CELLS, min_size=1, max_size=3).map(tuple), max_size=12))
def test_a_log_gives_back_its_rows(rows):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(log, "CHUNK_ROWS", 4)
        kept = log.Log()
        for at, row in enumerate(rows):
            kept.put(at, row)
            kept.put(at, row)
        assert [each[: len(row)] for each, row in zip(kept, rows, strict=True)] == rows
        assert kept.read_column(0) == [row[0] for row in rows]


SWEEP = """
import grail
from distributed import Client, LocalCluster
from grail import NOBODY, U64, Owner, Token, action

class Shop(grail.PooledApp):
    gold: Token
    last: Owner = NOBODY
    sales: list[U64] = [0] * 2

    class Receipt(grail.Guarded):
        owner: Owner

    @action
    def pay(self, tx: grail.Call, amount: U64):
        tx.require(self.last == NOBODY, "only once")
        tx.pay_in(self.gold, amount * 3 // 2)
        tx.pay_in(grail.SATS, 1)
        self.sales[amount % 2] += amount
        tx.open(self.Receipt(owner=tx.sender))

def run(sim, amount):
    sim = sim.copy()
    return sim, sim.wallet("alice").use(sim.app("SHOP").pay(amount))

if __name__ == "__main__":
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.deploy(Shop(gold=alice.issue(100, "GOLD").token), name="SHOP")
    options = {"n_workers": 1, "threads_per_worker": 2, "dashboard_address": None}
    with LocalCluster(host="127.0.0.1", **options) as cluster, Client(cluster) as client:
        for after, receipt in client.gather(client.map(run, [sim] * 3, (1, 2, 3))):
            print(receipt.gets["GOLD"], after.app("SHOP").state.sales)
"""


def test_a_sweep_runs_on_a_dask_cluster(tmp_path):
    (tmp_path / "sweep.py").write_text(SWEEP)
    done = subprocess.run(
        [sys.executable, "sweep.py"], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.stdout.splitlines() == ["-2 [0, 1]", "-3 [2, 0]", "-5 [0, 3]"], done.stderr
