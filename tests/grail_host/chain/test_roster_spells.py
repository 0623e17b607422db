"""What a host shows its enclave of the Grail NFT: whatever spends it, in order, each k deep."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import pytest
from scenarios.enclave_world import World, ask
from scenarios.rosters_world import Rosters

from grail.errors import Refused
from grail.protocol.requests import frames
from grail_host.chain import roster_spells
from grail_host.chain.roster_spells import RosterSpellWatcher


@pytest.fixture(scope="module")
def changed() -> Rosters:
    """The second roster is named, k deep."""
    made = Rosters()
    made.named(made.replaced())
    return made


@pytest.fixture
def world(changed: Rosters) -> Rosters:
    return changed.later()


def at_work(
    host_of, world: Rosters, test: Callable[[RosterSpellWatcher, object], Awaitable[None]]
) -> None:
    """A watcher beside an enclave that was not shown the second roster's spell."""
    (enclave,) = World.enclaves(world, 1)

    async def main() -> None:
        async with host_of(world, enclave=enclave) as running:
            follower = running.follower
            watcher = RosterSpellWatcher(
                follower._node, running.link, follower, world.configuration
            )
            await test(watcher, running)

    asyncio.run(main())


def epochs(running) -> int:
    """How many rosters the enclave has on record."""
    return len(running.enclave.trusted_state().record.epochs)


@pytest.mark.parametrize("batch", [100, 1])
def test_a_rosters_spell_is_found_and_shown(host_of, world, batch, monkeypatch):
    monkeypatch.setattr(roster_spells, "BLOCKS_PER_BATCH", batch)

    async def test(found, running):
        assert epochs(running) == 1
        await found.sync_rosters()
        assert epochs(running) == 2
        # Once shown it is let alone: the enclave says itself what it has on record.
        state, calls = running.enclave.state_hash(), len(running.node.calls)
        await found.sync_rosters()
        # Nor does a host that starts anew look through the chain for what its enclave knows.
        again = running.follower
        await RosterSpellWatcher(
            again._node, running.link, again, world.configuration
        ).sync_rosters()
        assert "getblock" not in running.node.calls[calls:]
        assert running.enclave.state_hash() == state

    at_work(host_of, world, test)


def test_an_nft_that_lies_still_is_not_looked_for(host_of, world):
    async def test(found, running):
        ((_, height),) = world.spells
        world.chain = world.chain.fork(height - 1)  # before the spell that spends the NFT
        await found.sync_rosters()
        assert "getblock" not in running.node.calls
        assert epochs(running) == 1

    at_work(host_of, world, test)


def test_S12_a_spell_that_is_not_deep_or_undone_is_not_shown(host_of, world):
    """It waits for k blocks; in another branch it is looked for anew."""
    whole, ((spell, height),) = world.chain, world.spells

    async def test(found, running):
        world.chain = whole.fork(whole.height - 1)
        await found.sync_rosters()
        assert epochs(running) == 1
        assert len(found._roster_txs) == 2
        running.node.left = whole
        world.chain = whole.fork(height - 1)
        world.chain.mine_many(3)
        world.chain.mine(spell)
        world.chain.mine_many(world.network.k)
        await found.sync_rosters()
        assert epochs(running) == 2

    at_work(host_of, world, test)


def test_a_founder_that_accepts_the_first_roster_late_is_shown_the_deploy_again(host_of):
    world = World.begun(4, 3)
    enclave = world.new()

    async def main() -> None:
        async with host_of(world, enclave=enclave) as running:
            follower, bundles = running.follower, [world.app.bundle.serialize()]
            watcher = RosterSpellWatcher(
                follower._node, running.link, follower, world.configuration, bundles
            )
            with pytest.raises(Refused):
                await watcher.sync_rosters()
            await watcher.sync_rosters()
            ask(enclave, frames.FIRST_ROSTER_ACCEPT, world.first_roster.fields()).unwrap()
            await watcher.sync_rosters()
            assert epochs(running) == 1

    asyncio.run(main())
