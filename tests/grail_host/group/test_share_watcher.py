"""Members' hosts bring the key to the next roster, and whoever was away fetches its share."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress

import pytest
from fakes.peers_in_memory import InMemory, reach
from scenarios.rosters_world import Rosters, fresh_key

from grail.errors import GrailError, Unavailable
from grail.protocol.requests.frames import STATUS, Frame, Reply
from grail.protocol.requests.key_frames import DEALINGS_EACH
from grail.quorum.transport import Host
from grail.types import XOnlyKey
from grail_enclave.enclave import Enclave
from grail_enclave.group.membership import terms_of
from grail_host.group import share_watcher
from grail_host.group.share_watcher import ShareWatcher
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.peers import Peers
from grail_host.serving.service import RELAYED_FRAMES


class Line(EnclaveClient):
    """An enclave in this process."""

    def __init__(self, enclave: Enclave) -> None:
        self._enclave = enclave

    async def ask_raw(self, frame: bytes) -> bytes:
        return self._enclave.answer(frame)

    async def aclose(self) -> None:
        return None


class Relayed(InMemory):
    """Other operators' hosts, which bring their enclaves what they relay and nothing else."""

    async def ask(self, operator: int, frame: Frame) -> Reply:
        assert frame.kind in RELAYED_FRAMES, f"{frame.kind} is not relayed"
        return await super().ask(operator, frame)


@pytest.fixture(scope="module")
def named() -> Rosters:
    """The chain has the next roster, which has no key yet."""
    world = Rosters()
    world.named(world.replaced())
    return world


@pytest.fixture
def world(named: Rosters) -> Rosters:
    return named.later()


def watchers(world: Rosters, down: Sequence[XOnlyKey] = ()) -> dict[XOnlyKey, ShareWatcher]:
    """The hosts of all operators that are up."""
    up = {key: enclave for key, enclave in world.lives.items() if key not in down}
    hosts = [Host(f"http://peer/{number}", "", key) for number, key in enumerate(up)]
    known = reach(list(up.values()))
    peers = Peers(hosts, lambda asked: Relayed(known(asked).peers))
    return {
        key: ShareWatcher(Line(enclave), peers, pause=0.01, turn=0) for key, enclave in up.items()
    }


def look(world: Rosters, down: Sequence[XOnlyKey] = ()) -> None:
    """Every host that is up looks once; all of them are in turn."""

    async def main() -> None:
        for watcher in watchers(world, down).values():
            await watcher.hand_over_if_due()

    asyncio.run(main())


def test_the_hosts_bring_the_next_roster_its_key(world: Rosters) -> None:
    """Nobody has to call for it: the next roster signs, and the earlier shares are gone."""
    look(world)
    assert len(world.collected(world.peg_in(*world.paid())).signers) == world.quorum
    for key, enclave in world.lives.items():
        shares = [terms_of(world.roster(1))] if key in world.roster(1).keys else []
        assert list(enclave._keys._shares) == shares


def test_R14_a_member_that_was_away_fetches_its_share(world: Rosters) -> None:
    """Its own host does, from the other members, whoever has left."""
    late, left = world.roster(1).keys[0], world.members[0][0].public
    look(world, down=[late])
    terms = terms_of(world.roster(1))
    assert not world.lives[late]._keys.shares(terms)
    look(world, down=[left])
    world.lives.pop(world.roster(1).keys[1])
    assert late in world.collected(world.peg_in(*world.paid())).signers


def test_R14_a_newcomer_whose_share_is_good_for_nothing_gets_another() -> None:
    """Two of seven were away when it got its share, and it was slow when these two got theirs."""
    world = Rosters(operators=7, quorum=5)
    newcomer = fresh_key(1).public
    world.named(world.replaced(1))
    *_, one, other = (key for key in world.roster(1).keys if key != newcomer)
    world.pass_on(dead=[one, other])
    world.pass_on(dead=[newcomer], by=one)

    async def main() -> None:
        await watchers(world)[newcomer].hand_over_if_due()

    asyncio.run(main())
    terms = terms_of(world.roster(1))
    held = [{each.group for each in world.lives[key]._keys.shares(terms)} for key in terms.keys]
    assert set.intersection(*held)


def test_F14_a_host_that_names_another_ones_key_keeps_nothing_from_it(world: Rosters) -> None:
    """Else one liar silenced two of four, and the key never arrived."""
    liar, victim, *_ = world.roster(1).keys
    honest = world.lives.pop(victim)

    class Lying:
        def answer(self, raw: bytes) -> bytes:
            if Frame.parse(raw).kind != STATUS:
                raise Unavailable("no answer")
            return honest.answer(raw)

    others = {key: enclave for key, enclave in world.lives.items() if key != liar}
    world.lives = {liar: Lying(), victim: honest, **others}  # type: ignore[dict-item]

    async def main() -> None:
        await watchers(world)[victim].hand_over_if_due()

    asyncio.run(main())
    assert honest._keys.shares(terms_of(world.roster(1)))


def test_nobody_asks_others_while_there_is_nothing_to_do(
    world: Rosters, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        hosts = watchers(world).values()
        for host in hosts:
            await host.hand_over_if_due()
        monkeypatch.setattr(share_watcher, "hand_over_group_key", None)
        for host in hosts:
            await host.hand_over_if_due()

    asyncio.run(main())


def test_S12_another_roster_in_its_place_gets_the_key_too(world: Rosters) -> None:
    """A reorganisation took the first one back, and the hosts had done their work for it."""
    other = Rosters()
    other.named(other.replaced(2))
    (key, *_) = (key for key in world.roster(1).keys if key in other.roster(1).keys)
    line = Line(world.lives[key])

    async def main() -> None:
        watcher = ShareWatcher(line, Peers([], reach([])), pause=0.01, turn=0)
        for each in watchers(world).values():
            await each.hand_over_if_due()
        await watcher.hand_over_if_due()
        assert watcher._completed_roster == world.began(1)
        line._enclave = other.lives[key]
        with pytest.raises(Unavailable):
            await watcher.hand_over_if_due()  # it sets out to carry the key, and meets nobody

    asyncio.run(main())


def test_F17_a_liar_uses_up_nobody_elses_dealings(world: Rosters) -> None:
    """One member is away for good, so none are deleted, and another one's host deals on and on."""
    away = fresh_key(1).public
    liar, late, *_ = (key for key in world.roster(1).keys if key != away)
    look(world, down=[away])
    kept = world.lives[late]
    terms = terms_of(world.roster(1))
    for _ in range(DEALINGS_EACH + 2):  # it says that it has none
        world.lives[liar]._keys._shares.pop(terms, None)
        look_alone(world, liar, away)
    assert len(kept._keys.shares(terms)) <= 1 + DEALINGS_EACH
    kept._keys._shares.pop(terms)
    look_alone(world, late, away)
    assert kept._keys.shares(terms)


def test_F17_the_key_is_not_dealt_again_for_one_that_never_takes_it(
    world: Rosters, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It says for ever that it has no share. Each dealing takes room, and time whenever they sign."""
    liar, *others = world.roster(1).keys
    monkeypatch.setattr(world.lives[liar]._keys, "check", None)
    monkeypatch.setattr(world.lives[liar]._keys, "take", None)

    async def main() -> None:
        hosts = watchers(world)
        for key in others:
            await hosts[key].hand_over_if_due()

    asyncio.run(main())
    terms = terms_of(world.roster(1))
    assert [len(world.lives[key]._keys.shares(terms)) for key in others] == [1] * len(others)


def look_alone(world: Rosters, key: XOnlyKey, away: XOnlyKey) -> None:
    """This operator's host looks, whatever comes of it."""

    async def main() -> None:
        watcher = watchers(world, [away])[key]
        for _ in range(2):
            with suppress(GrailError):
                await watcher.hand_over_if_due()

    asyncio.run(main())


def test_a_host_still_tries_after_a_thousand_failed_handovers(world, monkeypatch):
    watcher = watchers(world)[world.roster(1).keys[0]]
    attempts = []

    async def fail_handover(status):
        attempts.append(status)
        return False

    async def main():
        for _ in range(1_030):
            await watcher.hand_over_if_due()

    monkeypatch.setattr(watcher, "_run_handover", fail_handover)
    asyncio.run(main())
    assert len(attempts) == 1_030
