"""How soon a host looks again: at once while members come and go, or while a state is decided."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from itertools import count, pairwise
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from grail.errors import Refused, Unavailable
from grail.native import NoiseSession
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.link_frames import Sealed, Tick
from grail.quorum.transport import Host
from grail.types import XOnlyKey
from grail_host.group.peer_links import (
    FAST_TICK,
    ISOLATION_SECONDS,
    MAX_FAST_TICK,
    MAX_MESSAGES,
    STARTUP_TICK,
    TICK_SECONDS,
    LinkRelay,
    PeerLink,
)
from grail_host.runtime.peers import Peers


def ticked(alive: int, *, members: int = 5) -> Tick:
    return Tick(alive, members, 4, (), ())


def carrier() -> LinkRelay:
    return LinkRelay(None, None, "http://127.0.0.1:1")  # type: ignore[arg-type]


def test_a_network_at_rest_is_looked_at_now_and_then() -> None:
    made = carrier()
    made._update_tick_pause(ticked(5))
    assert [made._update_tick_pause(ticked(5)) for _ in range(3)] == [TICK_SECONDS] * 3


def test_a_host_hurries_once_more_after_its_enclave_has_heard_all_members() -> None:
    """If all hosts rest at once, the last enclave can wait five seconds for their heartbeats."""
    made = carrier()
    assert [made._update_tick_pause(ticked(alive)) for alive in (4, 5, 5)] == [
        STARTUP_TICK,
        STARTUP_TICK,
        TICK_SECONDS,
    ]


def test_for_one_that_stays_away_nobody_hurries_for_long() -> None:
    made = carrier()
    pauses = [made._update_tick_pause(ticked(4)) for _ in range(20)]
    assert pauses[0] == STARTUP_TICK
    assert pauses == sorted(pauses)
    assert pauses[-1] == TICK_SECONDS
    assert made._update_tick_pause(ticked(3)) == FAST_TICK


@pytest.mark.parametrize(
    "form", ["http://127.0.0.1:800{}", "http://localhost:800{}", "https://op{}.example.com"]
)
@pytest.mark.parametrize("keyed", [True, False], ids=["with keys", "without keys"])
def test_R8_each_pair_of_hosts_is_linked_however_they_are_called(form: str, keyed: bool) -> None:
    """A host knows itself as 127.0.0.1 alone; by that nobody dialled where it has another name."""
    keys = [XOnlyKey(bytes([n]) * 32) if keyed else None for n in range(1, 5)]
    hosts = [Host(form.format(n), "", key) for n, key in enumerate(keys)]
    begun = set[frozenset[int]]()
    for n, key in enumerate(keys):
        own = Mock(fetch_status=AsyncMock(return_value=Mock(key=key)))
        made = LinkRelay(own, Peers(hosts), f"http://127.0.0.1:800{n}")
        asyncio.run(made._ensure_transport())
        dialled = made._list_hosts_to_dial()
        begun |= {frozenset((n, place)) for place in dialled if place != n}
        if keyed:
            assert dialled == list(range(n))
    assert len(begun) == 6


@pytest.mark.parametrize("known", range(16), ids="{:04b}".format)
def test_R8_hosts_that_list_only_themselves_at_loopback_link_each_pair(known: int) -> None:
    """Host n knows the others' keys if bit n of `known` is set. Keys and URLs sort differently."""
    keys = [XOnlyKey(bytes([n]) * 32) for n in (3, 1, 4, 2)]
    own, begun = "http://127.0.0.1:8101", list[frozenset[int]]()
    for n in range(4):
        made = LinkRelay(Mock(), Peers([]), own)
        made._key = keys[n]
        made._hosts = tuple(
            Host(own if m == n else f"https://{m}.example.org", "", key if known >> n & 1 else None)
            for m, key in enumerate(keys)
        )
        begun += [frozenset((n, place)) for place in made._list_hosts_to_dial()]
    assert set(begun) == {frozenset((n, m)) for n in range(4) for m in range(n)}
    assert known < 15 or len(begun) == 6


def test_S33_a_member_who_claims_the_url_of_another_does_not_end_that_link() -> None:
    class Honest:
        async def ask(self, place: int, _frame: Frame) -> Reply:
            if place == 0:
                raise Unavailable("401: the token was made for another host")
            return Reply([])

    made = linked(Enclave(), Honest(), PEERS[:1])
    (honest,) = made._hosts
    made._hosts = (Host(honest.url, "the token for the liar"), honest)
    made._list_hosts_to_dial = list  # type: ignore[method-assign]
    asyncio.run(made.run_tick())
    assert list(made._links) == [honest]


def test_an_enclave_that_has_not_started_is_asked_once_a_look() -> None:
    down = AsyncMock(side_effect=Unavailable("down"))
    hosts = [Host(f"http://127.0.0.1:{port}", "") for port in range(1, 17)]
    made = LinkRelay(Mock(fetch_status=down, ask=down), Peers(hosts), "http://127.0.0.1:16")
    for looks in (1, 2):
        with pytest.raises(Unavailable):
            asyncio.run(made.run_tick())
        assert down.await_count == looks


def test_R8_an_enclave_that_nobody_reaches_is_said_once(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    made, now = carrier(), [0.0]
    monkeypatch.setattr("grail_host.group.peer_links.time.monotonic", lambda: now[0])
    for links in (0, 0, 0, 1, 0, 0):
        made._warn_if_isolated(Tick(1, 5, links, (), ()))
        now[0] += ISOLATION_SECONDS + 1
    said = [record.message for record in caplog.records]
    assert len(said) == 2
    assert "no link to any of 4 other members" in said[0]


PEERS = ("http://127.0.0.1:2", "http://127.0.0.1:3")


def linked(enclave: Any, hosts: Any, urls: Sequence[str] = PEERS) -> LinkRelay:
    """A host whose enclave has a link to each of these."""
    made = LinkRelay(enclave, None, "http://127.0.0.1:9")  # type: ignore[arg-type]
    made._hosts = tuple(Host(url, "") for url in urls)
    made._links = {host: PeerLink(at, at) for at, host in enumerate(made._hosts, 1)}

    async def connected() -> Any:
        return hosts

    made._ensure_transport = connected  # type: ignore[method-assign]
    return made


class Chatty:
    """Has an answer to everything."""

    async def ask(self, *_: object) -> Reply:
        await asyncio.sleep(0)
        return Reply([b"more"])


def test_S33_an_exchange_without_end_is_ended() -> None:
    """Each message is answered at once, for ever: the link is given up, and dialled anew."""
    made = linked(Chatty(), Chatty(), PEERS[:1])
    (line,) = made._links.values()
    line.outbox.append(b"hello")
    asyncio.run(asyncio.wait_for(made._try_relay_messages(Chatty(), 0, line), 20))  # type: ignore[arg-type]
    assert not made._links


class Enclave:
    """The own enclave: each tick has something for both links."""

    async def ask(self, frame: Frame) -> Reply:
        if frame.kind == frames.TICK:
            out = (Sealed(1, (b"one",)), Sealed(2, (b"two",)))
            return Reply(Tick(2, 3, 2, (1, 2), out).fields())
        return Reply([])


def test_a_slow_tick_delays_the_next_one_only_a_little_while_members_join(monkeypatch) -> None:
    """Hosts that had ticked while all enclaves started slept for seconds on an idle machine."""
    monkeypatch.setattr("grail_host.group.peer_links.time", Mock(monotonic=count(step=2).__next__))
    made = linked(Enclave(), Enclave(), ())
    pauses = [asyncio.run(made.run_tick()) for _ in range(4)]
    assert pauses[0] == STARTUP_TICK  # two members are newly alive
    assert max(pauses[:3]) < FAST_TICK
    assert pauses[3] == TICK_SECONDS  # no news: a busy machine gets its full rest


def test_a_slow_tick_delays_the_next_one_only_a_little_before_the_first_roster(monkeypatch) -> None:
    monkeypatch.setattr("grail_host.group.peer_links.time", Mock(monotonic=count(step=2).__next__))
    enclave = Mock(ask=AsyncMock(return_value=Reply(Tick(0, 0, 0, (), ()).fields())))
    assert asyncio.run(linked(enclave, None, ()).run_tick()) == MAX_FAST_TICK


def test_R10_a_member_that_comes_and_goes_cannot_lift_the_back_off_of_a_busy_machine(
    monkeypatch,
) -> None:
    monkeypatch.setattr("grail_host.group.peer_links.time", Mock(monotonic=count(step=2).__next__))
    ticks = [Reply(ticked(alive).fields()) for alive in (5, 5, 4, 5, 4, 4)]
    made = linked(Mock(ask=AsyncMock(side_effect=ticks)), None, ())
    pauses = [asyncio.run(made.run_tick()) for _ in ticks]
    assert pauses == [
        STARTUP_TICK,
        TICK_SECONDS,
        MAX_FAST_TICK,
        MAX_FAST_TICK,
        MAX_FAST_TICK,
        TICK_SECONDS,
    ]


class Hosts:
    """The first never answers, the second does."""

    def __init__(self) -> None:
        self.asked = [0, 0]

    async def ask(self, place: int, _frame: Frame) -> Reply:
        self.asked[place] += 1
        if place == 0:
            await asyncio.sleep(3_600)
        return Reply([])


def test_S33_a_slow_peer_keeps_nobody_from_his_next_tick(monkeypatch: pytest.MonkeyPatch) -> None:
    """Others are talked to meanwhile; the slow one's link ends, and what waited for it with it."""
    monkeypatch.setattr("grail_host.group.peer_links.MAX_WAIT", 0.01)
    monkeypatch.setattr("grail_host.group.peer_links.MESSAGE_TIMEOUT", 0.5)
    hosts = Hosts()
    made = linked(Enclave(), hosts)

    async def main() -> None:
        for _ in range(5):
            await made.run_tick()
        assert hosts.asked == [1, 5]
        assert tuple(made._links) == made._hosts
        await asyncio.gather(*made._tasks)
        assert tuple(made._links) == made._hosts[1:]
        assert hosts.asked[0] == 1

    asyncio.run(asyncio.wait_for(main(), 20))


def test_what_waits_for_a_slow_peer_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("grail_host.group.peer_links.MAX_WAIT", 0.001)
    made = linked(Enclave(), Hosts())

    async def main() -> None:
        for _ in range(MAX_MESSAGES + 1):
            assert made._hosts[0] in made._links
            await made.run_tick()
        await made.run_tick()
        assert tuple(made._links) == made._hosts[1:]
        await made._close_connections()

    asyncio.run(asyncio.wait_for(main(), 20))


def test_messages_go_over_in_the_order_in_which_they_were_sealed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A tick seals another while the answer to the last one is on its way: both can be opened."""
    monkeypatch.setattr("grail_host.group.peer_links.MAX_WAIT", 0.01)
    here = NoiseSession(initiator=True, prologue=b"x")
    there = NoiseSession(initiator=False, prologue=b"x")
    there.read(here.write(b""))
    here.read(there.write(b""))
    there.read(here.write(b""))
    heard: list[bytes] = []

    class Own:
        async def ask(self, frame: Frame) -> Reply:
            if frame.kind == frames.TICK:
                out = (Sealed(1, (here.write(b"have"),)),)
                return Reply(Tick(2, 2, 1, (1,), out).fields())
            said = here.read(frame.body[1])
            return Reply([here.write(b"give")] if said == b"differ" else [])

    class Other:
        async def ask(self, _place: int, frame: Frame) -> Reply:
            heard.append(there.read(frame.body[1]))
            if heard[-1] != b"have":
                return Reply([])
            await asyncio.sleep(0.05)
            return Reply([there.write(b"differ")])

    made = linked(Own(), Other(), PEERS[:1])

    async def main() -> None:
        for _ in range(3):
            await made.run_tick()
        await asyncio.gather(*made._tasks)

    asyncio.run(asyncio.wait_for(main(), 20))
    assert sorted(heard) == [b"give"] * 3 + [b"have"] * 3
    assert tuple(made._links) == made._hosts[:1]


@pytest.mark.parametrize("error", [Refused("NotMember", "no seat"), Unavailable("down")], ids=repr)
def test_only_a_refused_link_is_tried_ever_less_often_and_each_error_is_logged_once(
    monkeypatch, caplog, error
) -> None:
    """A former member stays a peer for the handover, but enclaves open no link to it."""
    now, tried, roster = [0.0], [], Mock(keys=("old",))
    monkeypatch.setattr("grail_host.group.peer_links.time", Mock(monotonic=lambda: now[0]))
    caplog.set_level("INFO", "grail_host")

    class Own:
        async def fetch_status(self) -> Any:
            return Mock(seats=[roster])

        async def ask(self, frame: Frame) -> Reply:
            if frame.kind == frames.LINK_CARRY:
                raise error
            made = ticked(4) if frame.kind == frames.TICK else Sealed(1, (b"hello",))
            return Reply(made.fields())

    class Former:
        async def ask(self, *_: object) -> Reply:
            tried.append(now[0])
            return Reply(Sealed(1, (b"hello",)).fields())

    made = linked(Own(), Former(), PEERS[:1])
    made._links.clear()

    async def main() -> None:
        for now[0] in range(300):
            await made.run_tick()
        pauses = [later - earlier for earlier, later in pairwise(tried)]
        assert pauses[:4] == [1] * 4
        assert max(pauses) == pauses[-1] == (30 if isinstance(error, Refused) else 1)
        assert sum("link to http" in record.message for record in caplog.records) == 1
        tried.clear()
        roster.keys = ("new",)
        await made.run_tick()
        assert tried

    asyncio.run(main())


def test_R8_a_host_dials_by_the_new_key_of_its_restarted_enclave() -> None:
    before, peer, after = (XOnlyKey(bytes([n]) * 32) for n in (1, 2, 3))
    own = Mock(fetch_status=AsyncMock(side_effect=[Mock(key=before), Mock(key=after)]))
    made = LinkRelay(own, Peers([Host("https://bob.invalid", "", peer)]), "https://127.0.0.1:1")
    for dialled in ([], [0]):
        asyncio.run(made._ensure_transport())
        assert made._list_hosts_to_dial() == dialled
