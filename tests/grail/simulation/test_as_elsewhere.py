"""What a notebook's user does to a simulation: apps without names, copies, and cells run again."""

import pickle
import sys
from types import ModuleType, SimpleNamespace

import cloudpickle
import pytest

import grail
from grail import U64, Guarded, Map, Owner, PooledApp, Token, action
from grail.display import notebook
from grail.errors import InvalidInput, SimulationDiffers


class Vault(PooledApp):
    gold: Token
    paid: Map[Owner, U64] = Map(capacity=7)

    class Box(Guarded):
        owner: Owner

    @action
    def put(self, tx, amount: U64):
        tx.pay_in(self.gold, amount)
        tx.mint(2 * amount)
        self.paid[tx.sender] += amount

    @action
    def open(self, tx):
        tx.open(self.Box(owner=tx.sender))

    def worth(self, box: Box):
        return self.paid[box.owner]


@pytest.fixture
def sim():
    return grail.simulate()


@pytest.fixture
def alice(sim):
    alice = sim.wallet("alice")
    alice.issue(10**9, "GOLD")
    return alice


@pytest.fixture
def vault(alice):
    return alice.deploy(Vault(gold="GOLD"), name="VAULT")


def test_the_shares_of_two_apps_without_names_stay_apart(alice):
    inner = alice.deploy(Vault(gold="GOLD"))
    outer = alice.deploy(Vault(gold=inner.token))
    alice.use(inner.put(100))
    assert alice.use(outer.put(30)).gets == {inner.token: -30, "Vault": 60}
    assert {170, 60} <= set(alice.balance().held().values())
    with alice.together(at_least={outer.token: 40}) as t:
        t.use(outer.put(t.use(inner.put(10)).gets[inner.token]))
    assert t.receipt.gets == {"GOLD": -10, outer.token: 40}
    assert t.receipt.steps[1].gets == {inner.token: -20, "Vault": 40}


def test_a_receipt_that_is_read_later_shows_the_coin_of_its_call(alice, vault):
    receipt = alice.use(vault.open())
    alice.use(vault.put(5))
    assert receipt.opened[0].worth == 0


def test_the_key_of_a_together_stands_for_its_amounts(alice, vault):
    def send(amount):
        with alice.together(once="key") as t:
            t.use(vault.put(amount))
        return t.receipt.earlier

    assert [send(1), send(1)] == [False, True]
    with pytest.raises(InvalidInput):
        send(2)


@pytest.mark.parametrize(
    "call",
    [
        "alice.pay(329, alice)",
        "sim.mine(0)",
        "alice.issue(5, 'VAULT')",
        "alice.deploy(Vault(gold='GOLD'), name='GOLD')",
    ],
)
def test_what_a_real_network_refuses_is_refused(sim, alice, vault, call):
    with pytest.raises(InvalidInput):
        eval(call, {"sim": sim, "alice": alice, "Vault": Vault})
    assert alice.use(vault.put(1)).gets == {"GOLD": -1, "VAULT": 2}


def test_a_preview_takes_a_fee_rate(alice, vault):
    assert vault.preview(alice, vault.put(1), fee_rate=2).gets["GOLD"] == -1


@pytest.mark.parametrize(
    "call", ["her.use(app.put(1))", "her.use(app.put, 1)", "app.preview(her, app.put(1))"]
)
def test_a_wallet_of_a_copy_does_not_use_an_app_of_the_original(sim, vault, call):
    with pytest.raises(InvalidInput):
        eval(call, {"her": sim.copy().wallet("alice"), "app": vault})


def test_a_history_can_be_pickled(alice, vault):
    alice.use(vault.put(5))
    assert pickle.loads(pickle.dumps(vault.history()))[-1].gets == {"GOLD": -5, "VAULT": 10}


CELL = """
from __future__ import annotations
import grail
from grail import U64, Map, Owner

class Counter(grail.PooledApp):
    counts: Map[Owner, U64] = {}

    @grail.action
    def add(self, tx, n: grail.U64):
        self.counts[tx.sender] += n
"""


def test_a_class_with_annotations_as_texts_survives_cloudpickle(sim, alice, monkeypatch):
    cell = ModuleType("__main__")
    monkeypatch.setitem(sys.modules, "__main__", cell)
    exec(CELL, vars(cell))
    alice.deploy(cell.Counter, name="COUNTER")
    raw = cloudpickle.dumps(sim)
    monkeypatch.setitem(sys.modules, "__main__", ModuleType("__main__"))
    there = pickle.loads(raw)
    assert there.wallet("alice").use(there.app("COUNTER").add(3)).wrote == {"counts[alice]": 3}


def test_an_old_handle_says_so_once_in_each_cell(alice, vault, monkeypatch):
    notes, hooks = [], []
    events = SimpleNamespace(
        callbacks={"pre_run_cell": hooks}, register=lambda _, f: hooks.append(f)
    )
    shell = SimpleNamespace(execution_count=0, events=events)
    monkeypatch.setattr(notebook, "get_ipython_shell", lambda: shell)
    monkeypatch.setattr(notebook, "show_note", notes.append)

    def cell(app):
        shell.execution_count += 1
        for hook in hooks:
            hook(None)
        notes.clear()
        for _ in range(2):
            alice.use(app.put(1))
        return len(notes)

    assert cell(vault) == 0
    newer = alice.deploy(Vault(gold="GOLD"), name="VAULT")
    alice.use(vault.put(1))
    assert len(notes) == 1
    assert [cell(vault), cell(vault), cell(newer)] == [1, 1, 0]
    monkeypatch.setattr(Vault, "FEE", 1, raising=False)
    assert cell(newer) == 1
    assert "old" in str(newer)


def test_a_replay_compares_wallets_and_guarded_coins(sim, alice, vault):
    alice.use(vault.open())
    bob, other = sim.wallet("bob"), sim.copy()
    sim.world.balances[bob.number][sim.token("GOLD").fe] = 1
    coins = other.world.apps[vault.contract.identity].coins
    [(key, box)] = coins.items()
    coins[key] = box._replace(coin=box.coin._replace(fields=(box.coin.fields[0], bob.number)))
    with grail.local(1, 1, proofs=False, automine=True) as net:
        for planted in (sim, other):
            with net.undo(), pytest.raises(SimulationDiffers, match="after the last call"):
                planted.replay(net)
