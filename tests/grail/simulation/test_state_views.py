"""`app.state` decodes only what is read, and is still a snapshot."""

import copy
import dataclasses
import gc
import pickle
import weakref

import pytest

import grail
from grail import U64, Map, Owner, Token, action
from grail.client.app_coins import CoinView
from grail.contract.execution.plain.app import PlainApp
from grail.simulation.reading.views import Views


class Jar(grail.PooledApp):
    gold: Token
    last: Owner = grail.NOBODY
    total: U64 = 0
    recent: list[U64] = [0, 0]  # noqa: RUF012

    @action
    def put(self, tx, amount: U64):
        tx.pay_in(self.gold, amount)
        self.last = tx.sender
        self.total += amount
        self.recent = [amount, self.recent[0]]


class JarWithMap(Jar):
    visits: Map[U64, U64] = Map(capacity=7)

    def before(self, _):
        self.visits[0] += 1


@pytest.fixture
def alice():
    alice = grail.simulate().wallet("alice")
    alice.issue(1_000, "GOLD")
    return alice


def test_reading_a_number_runs_no_method_and_looks_up_no_name(alice, monkeypatch):
    jar = alice.deploy(Jar(gold="GOLD"))
    alice.use(jar.put(5))
    monkeypatch.delattr(PlainApp, "run")
    monkeypatch.delattr(Views, "format_token_name")
    monkeypatch.delattr(Views, "owner")
    assert jar.state.total == 5
    assert jar.state.recent == [5, 0]


@pytest.mark.parametrize(
    "read",
    [
        lambda state: state,
        lambda state: (state.total, state.gold, list(state.fields), state.what, state.holds),
        lambda state: list(vars(pickle.loads(pickle.dumps(state))).items()),
        lambda state: vars(copy.copy(state)),
        dataclasses.replace,
        CoinView.as_dict,
        type,
        repr,
        vars,
        dir,
    ],
)
def test_a_state_that_is_read_late_equals_one_that_was_decoded_at_once(alice, read):
    jar = alice.deploy(Jar(gold="GOLD"), name="JAR")
    preview = jar.preview(alice, jar.put(5))
    expected = read(preview.state)
    alice.use(preview)
    state = jar.state

    alice.use(jar.put(1))
    alice.issue(1, "GOLD")
    alice.deploy(Jar(gold="GOLD"), name="JAR")

    assert read(state) == expected


def test_a_new_state_has_the_present_names(alice):
    jar = alice.deploy(Jar(gold="GOLD"))
    alice.use(jar.put(5))
    first = jar.state
    with alice.simulation.undo():
        alice.issue(1, "GOLD")
        assert jar.state.gold == "GOLD.1"
    assert jar.state.gold == "GOLD"
    newer_gold = alice.issue(1, "GOLD").token
    assert jar.state.gold == "GOLD.1"
    assert first.holds["GOLD.1"] == 5
    assert newer_gold not in first.holds


def test_maps_are_snapshots_and_come_last(alice):
    jar = alice.deploy(JarWithMap(gold="GOLD"))
    state = jar.state
    alice.use(jar.put(5))
    assert (state.visits[0], state.total) == (1, 0)
    assert list(state.fields)[-1] == "visits"


def test_a_changed_list_belongs_to_its_own_state(alice):
    jar = alice.deploy(Jar(gold="GOLD"))
    state = jar.state
    state.recent.append(9)
    assert state.fields["recent"] == [0, 0, 9]
    assert jar.state.recent == [0, 0]


def test_a_kept_state_does_not_keep_the_history_in_memory(alice):
    jar = alice.deploy(Jar(gold="GOLD"))
    sim = alice.simulation
    with sim.undo():
        alice.use(jar.put(5))
        state = jar.state
        log = weakref.ref(sim.world.apps[jar.contract.identity].log)
    gc.collect()
    assert log() is None
    assert state.last == alice
