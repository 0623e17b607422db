"""A change of roster on a devnet whose machines die, over enclaves in this process."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import anyio
import pytest
from fakes.memory_transport import Fault
from fakes.peers_in_memory import InMemory, in_memory
from scenarios.roster_world import BEST, GROUND, IMAGE, OTHER_IMAGE, first_state, keys
from scenarios.rosters_world import Rosters

from grail.errors import Unavailable
from grail.protocol.roster.heartbeat import Equivocation, Heartbeat
from grail.protocol.roster.shown import RosterShown, Sight
from grail.storage.network_file import Operator
from grail.types import XOnlyKey
from grail_devnet.network import clusters, roster_change, roster_controls
from grail_devnet.network.roster_change import RosterChange, _tally_roster_views


def change(
    world: Rosters, monkeypatch: pytest.MonkeyPatch, dead: Sequence[XOnlyKey] = ()
) -> RosterChange:
    """What changes rosters, before the enclaves of this world; those of `dead` never answer."""
    operators = [Operator(str(key), key, "", Path(str(key))) for key in world.lives]

    def transport(sockets: Sequence[Path]) -> InMemory:
        keys = [XOnlyKey(bytes.fromhex(str(socket))) for socket in sockets]
        made = in_memory([world.lives[key] for key in keys])
        made.faults.update((keys.index(key), Fault(dead=True)) for key in dead if key in keys)
        return made

    monkeypatch.setattr(clusters, "SocketTransport", transport)
    monkeypatch.setattr(RosterChange, "_is_enclave_running", lambda *_: True)
    file = SimpleNamespace(name="lab", operators=tuple(operators))
    return RosterChange(file, None, None, None, world.configuration, lambda _: None)


def test_R14_one_that_is_cut_off_is_waited_for_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Its host is dead, say: it is replaced without its word. Where a quorum is missing, nobody is."""
    monkeypatch.setattr(roster_change, "LATE_SECONDS", 0.0)
    monkeypatch.setattr(roster_change, "FOLLOW_SECONDS", 0.1)
    world = Rosters()
    roster = world.roster(0)
    dead = roster.keys[:1]
    made = change(world, monkeypatch, dead)
    operators = [each for each in made.file.operators if each.key in roster.keys]

    async def answers(operator: Operator) -> bool:
        return bool(await roster_change._make_enclave_client(operator).fetch_status())

    async def ready(made: RosterChange) -> set[XOnlyKey]:
        found = await made._poll_until_ready(operators, [roster], answers, "there")
        return {operator.key for operator in found}

    assert anyio.run(ready, made) == set(roster.keys) - set(dead)
    monkeypatch.setattr(roster_change, "LATE_SECONDS", 60.0)
    assert anyio.run(ready, made) == set(roster.keys) - set(dead)
    with pytest.raises(Unavailable, match="2 of 4 operators were there"):
        anyio.run(ready, change(world, monkeypatch, roster.keys[:2]))


def test_A16_whoever_runs_a_dropped_build_is_known_by_its_document(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """By its own word it would stay, and no enclave agrees to a roster with it: none could follow."""
    old, new = IMAGE, OTHER_IMAGE
    world = Rosters()
    made = change(world, monkeypatch)
    members = [operator.key for operator in made.file.operators]
    state = replace(first_state(world.members[0]), images=tuple(sorted([old, new])))
    runs = dict.fromkeys(members, new[0]) | {members[0]: old[0]}
    honest = tuple(Sight(key, 0, 0, image=image) for key, image in runs.items())
    liar = (Sight(members[0], 0, 0, image=new[0]), *honest[1:])
    views = {
        key: RosterShown(3, state, bytes(32), (), liar if key == members[0] else honest)
        for key in members
    }

    async def shown(_: RosterChange) -> dict[XOnlyKey, RosterShown]:
        return views

    monkeypatch.setattr(RosterChange, "_fetch_roster_views", shown)
    assert anyio.run(made.runs, old[0].hex()[:12]) == (old, (str(members[0]),))


def test_an_upgrade_drops_the_old_build_only_when_no_link_attests_to_it(monkeypatch):
    """A link outlives its peer's restart, and an enclave rejects a roster without that build."""
    old, new = IMAGE, OTHER_IMAGE
    world = Rosters()
    made = change(world, monkeypatch)
    state = replace(first_state(world.members[0]), images=tuple(sorted([old, new])))
    moved, *peers = state.keys
    polls = Counter()
    seen_builds = {}
    builds_at_drop = []

    async def fetch_view(operator):
        polls[operator.key] += 1
        has_stale_link = operator.key in peers[:2] and polls[operator.key] <= 6
        seen_builds[operator.key] = old[0] if has_stale_link else new[0]
        sights = [Sight(key, 0, 0, image=new[0]) for key in peers]
        sights.append(Sight(moved, 0, 0, image=seen_builds[operator.key]))
        return RosterShown(3, state, bytes(32), (), tuple(sights))

    def drop_builds(*_):
        builds_at_drop.extend(seen_builds[key] for key in state.keys)
        return replace(state, images=(new,))

    async def has_key(_):
        """No roster change was interrupted."""

    image = SimpleNamespace(registers=new, pcrs={0: new[0]})
    monkeypatch.setattr(type(made), "has_key", has_key)
    monkeypatch.setattr(roster_change, "POLL_SECONDS", 0.0)
    monkeypatch.setattr(roster_change, "_fetch_roster_view", fetch_view)
    monkeypatch.setattr(roster_controls, "installed", lambda *_: image)
    monkeypatch.setattr(roster_controls, "disbelieve", lambda *_: None)
    monkeypatch.setattr(roster_controls.Upgrade, "waiting", lambda _: [])
    devnet = SimpleNamespace(
        file=made.file,
        folder=None,
        backend=None,
        configuration=None,
        _is_manager=True,
        _portal=SimpleNamespace(call=anyio.run),
        _make_roster_change=lambda: made,
        _change_accepted_builds=drop_builds,
    )
    roster_controls.RosterControls.upgrade(devnet, str)
    assert builds_at_drop == [new[0]] * len(state.keys)


def test_R6_R7_what_one_enclave_shows_alone_changes_nothing() -> None:
    """A roster of its own making, and a proof against another member that proves nothing."""
    members = [pair.public for pair in keys(4)]
    state = first_state(keys(4))
    said = Heartbeat(members[1], 1, 1, bytes(16), state.digest, BEST, b"")
    forged = Equivocation(said, replace(said, roster=bytes(32)))
    honest = RosterShown(3, state, bytes(32), (), ())
    liar = RosterShown(3, replace(state, epoch=99), bytes(32), (forged,), ())
    views = {members[0]: liar} | dict.fromkeys(members[1:], honest)
    assert _tally_roster_views(views, GROUND) == (state, frozenset())
