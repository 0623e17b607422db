"""Every wallet rebuilds a map from the chain, whatever its saved index says."""

from __future__ import annotations

import gc
import weakref
from dataclasses import replace

import pytest
from sample_apps.map_apps import Airdrop, Ledger, elsewhere, operators_say, planned

from grail.contract.datatypes.maps.tree import Tree
from grail.errors import DecodeError, Unavailable
from grail.protocol.charms.app import script_fe
from grail.storage.store import MemoryStore


def balances(world, store=None, **how):
    with elsewhere(world.net, store, **how) as other:
        found = other.app(world.ledger.contract).state.balances
        return [found[wallet.address] for wallet in (world.alice, world.bob, world.carol)]


def saved(store):
    return [f"apps/{name}" for name in store.list_names("apps") if name.endswith(".maps")]


@pytest.fixture
def puts(monkeypatch):
    """The keys that any tree has been given."""
    found, put = [], Tree.put
    monkeypatch.setattr(Tree, "put", lambda *given: (found.append(given[1]), put(*given))[1])
    return found


@pytest.mark.parametrize("history", ["full", "anchored"])
def test_another_machine_sees_confirmed_and_unconfirmed_writes(world, history):
    world.alice.use(world.ledger.send(world.bob, 7))
    assert balances(world, history=history) == [49_993, 7, 0]


def test_an_index_does_not_keep_a_closed_connection_in_memory(world):
    def session_after_a_read():
        with world.net.connect() as other:
            assert other.app(world.ledger.contract, Ledger).state.balances[world.alice] == 50_000
            return weakref.ref(other.session)

    session = session_after_a_read()
    gc.collect()
    assert session() is None


def test_a_later_program_replays_only_newer_writes(world, puts):
    store = MemoryStore()
    balances(world, store)
    world.alice.use(world.ledger.send(world.bob, 7))
    puts.clear()
    assert balances(world, store) == [49_993, 7, 0]
    assert len(puts) == 2


def test_a_damaged_or_foreign_index_is_rebuilt(world):
    store = MemoryStore()
    balances(world, store)
    [name] = saved(store)
    good = store.read(name)
    with elsewhere(world.net, store) as other:
        assert len(other.app(world.pool.contract).state.notes) == 2
    [foreign] = (store.read(each) for each in saved(store) if each != name)
    richer = good.replace((50_000).to_bytes(32), (60_000).to_bytes(32))
    assert richer != good
    for raw in (b"", good[:-1], richer, foreign):
        store.write(name, raw)
        assert balances(world, store) == [50_000, 0, 0]
        assert store.read(name) == good


def test_a_full_disk_does_not_stop_a_read(world):
    class Full(MemoryStore):
        def write(self, name, data, *, lasting=False):
            if name.endswith(".maps"):
                raise Unavailable("the disk is full")
            super().write(name, data, lasting=lasting)

    assert balances(world, Full()) == [50_000, 0, 0]


def test_a_write_that_leaves_the_chain_leaves_the_map(world):
    net, store = world.net, MemoryStore()
    with elsewhere(net, store) as other:
        watched = other.app(world.ledger.contract)
        with net.undo():
            world.alice.use(world.ledger.send(world.bob, 7))
            net.mine()
            assert watched.state.balances[world.bob.address] == 7
        of_the_lost_block = store.copy()
        world.alice.use(world.ledger.send(world.carol, 9))
        net.mine(2)
        assert [*watched.state.balances.values()] == [49_991, 9]
    assert balances(world, of_the_lost_block) == [49_991, 0, 9]


def test_a_map_follows_a_reorganisation(world):
    receipt = world.alice.use(world.ledger.send(world.bob, 7))
    world.net.mine()
    assert world.ledger.state.balances[world.bob] == 7
    world.net.reorg(1, drop=[receipt])
    world.bob.use(world.ledger.send(world.carol, 3))
    world.net.mine()
    assert balances(world) == [49_993, 4, 3]


def test_nobody_writes_one_value_and_publishes_another(world):
    honest = planned(world.alice, world.ledger.send(world.bob, 7)).prove()
    nft = world.ledger.contract.nft
    for at, number in enumerate(honest.spell.outs[0][nft]):
        if number == 7:  # the written value, and the event's amount
            outs = [dict(out) for out in honest.spell.outs]
            outs[0][nft] = [*outs[0][nft][:at], 8, *outs[0][nft][at + 1 :]]
            lying = honest.with_spell(replace(honest.spell, outs=tuple(outs)))
            assert operators_say(world.net, world.alice, lying) == {"ProofInvalid"}
    assert honest.spell.outs[0][nft].count(7) == 2
    assert operators_say(world.net, world.alice, honest) == {""}


def test_an_app_whose_first_root_hides_an_entry_is_refused(world, monkeypatch):
    alice, start = world.alice, Tree.__init__

    def with_more(tree, shape, saved=None):
        start(tree, shape, saved)
        if shape.name == "winners":
            tree.put((script_fe(alice.script),), (900,))
            tree._undo.clear()

    gold = alice.issue(1_000, "GOLD").token
    world.net.mine()
    with monkeypatch.context() as patch:
        patch.setattr(Tree, "__init__", with_more)
        drop = alice.deploy(Airdrop, token=gold, giver=alice, stock=1_000, winners={world.bob: 100})
    world.net.mine()
    with elsewhere(world.net) as other, pytest.raises(DecodeError, match="winners"):
        _ = other.app(drop.contract).state
