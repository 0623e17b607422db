"""Queueing for a turn: the same host first, the next where it is down, and never in the way."""

from __future__ import annotations

import json

import anyio
import httpx
import pytest

from grail.errors import Refused
from grail.http import HttpClient
from grail.quorum import asking, pool_queue
from grail.quorum.pool_queue import Turns
from grail.quorum.transport import Host, HttpTransport

POOL = bytes([0, 0, 0, 0, 0, 0, 0, 1]) + bytes(24)
LAST = "ab" * 32


class Hosts:
    """Three hosts; each answers as its list says, then that the turn has come."""

    def __init__(self, *down: int) -> None:
        self.down = down
        self.ahead: list[int] = []
        self.used, self.uses = False, 0
        self.calls: list[tuple[int, str, dict[str, str]]] = []
        transport = httpx.MockTransport(self.answer)
        hosts = [Host(f"http://h{i}", "token") for i in range(3)]
        self.turns = Turns(HttpTransport(hosts, transport=transport))

    async def newest(self) -> int:
        """The pool's newest output, another one each time where it is `used`."""
        self.uses += self.used
        return self.uses

    def answer(self, request: httpx.Request) -> httpx.Response:
        number = int(request.url.host[1:])
        self.calls.append((number, request.url.path, json.loads(request.content)))
        if number in self.down:
            raise httpx.ConnectError("connection refused")
        ahead = self.ahead.pop(0) if self.ahead else 0
        return httpx.Response(200, json={"ticket": "t", "ahead": ahead, "last": LAST})


def test_the_turn_is_waited_for_and_ended_with_what_came_of_it() -> None:
    hosts = Hosts()
    hosts.ahead = [2, 1, 0]

    async def main() -> None:
        async with hosts.turns.turn(POOL, hosts.newest) as turn:
            assert turn.last == LAST
            turn.txid = "cd" * 32

    anyio.run(main)
    assert [(number, path) for number, path, _ in hosts.calls] == [
        *[(1, "/v1/turn")] * 3,
        (1, "/v1/turn/done"),
    ]
    assert [body["ticket"] for _, path, body in hosts.calls if path == "/v1/turn"] == ["", "t", "t"]
    assert hosts.calls[-1][2] == {"what": POOL.hex(), "ticket": "t", "txid": "cd" * 32}


def test_the_next_host_keeps_the_queue_where_one_is_down() -> None:
    hosts = Hosts(1)

    async def main() -> None:
        async with hosts.turns.turn(POOL, hosts.newest):
            pass

    anyio.run(main)
    assert [number for number, _, _ in hosts.calls] == [1, 2, 2]


def test_without_any_host_one_goes_at_once() -> None:
    hosts = Hosts(0, 1, 2)
    ran = []

    async def main() -> None:
        async with hosts.turns.turn(POOL, hosts.newest) as turn:
            ran.append(turn.last)

    anyio.run(main)
    assert ran == [""]
    assert [number for number, _, _ in hosts.calls] == [1, 2, 0]


def test_an_error_ends_the_turn_and_comes_out_as_it_is() -> None:
    hosts = Hosts()

    async def main() -> None:
        with pytest.raises(Refused, match="StaleTip"):
            async with hosts.turns.turn(POOL, hosts.newest):
                raise Refused("StaleTip", "too little")

    anyio.run(main)
    assert hosts.calls[-1][1] == "/v1/turn/done"
    assert hosts.calls[-1][2]["txid"] == ""


def test_a_queue_is_left_while_nobody_uses_the_pool(monkeypatch: pytest.MonkeyPatch) -> None:
    """A dishonest host counts down for ever, or not at all, and keeps nobody waiting for long."""
    monkeypatch.setattr(pool_queue, "STUCK_SECONDS", 0.05)
    monkeypatch.setattr(pool_queue, "PAUSE", 0.02)
    for ahead in ([1] * 1_000, list(range(1_000, 0, -1))):
        hosts = Hosts()
        hosts.ahead = ahead

        async def main(hosts: Hosts = hosts) -> None:
            async with hosts.turns.turn(POOL, hosts.newest):
                pass

        anyio.run(main)
        assert len(hosts.calls) < 10  # and not as fast as it answers


def test_a_host_whose_turn_never_comes_keeps_a_wallet_waiting_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """For some minutes the next host keeps the queue; then the first one is asked again."""
    monkeypatch.setattr(pool_queue, "STUCK_SECONDS", 0.05)
    monkeypatch.setattr(pool_queue, "PAUSE", 0.02)
    monkeypatch.setattr(asking, "SLOW_SECONDS", 0.5)
    hosts = Hosts()

    async def asked(*ahead: int) -> set[int]:
        hosts.calls.clear()
        hosts.ahead = list(ahead)
        async with hosts.turns.turn(POOL, hosts.newest):
            pass
        return {number for number, _, _ in hosts.calls}

    async def main() -> None:
        assert await asked(*[1] * 1_000) == {1}
        assert await asked() == {2}
        await anyio.sleep(0.5)
        assert await asked() == {1}

    anyio.run(main)


def test_a_queue_is_left_in_the_end_though_others_use_the_pool(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(pool_queue, "STUCK_SECONDS", 0.01)
    monkeypatch.setattr(pool_queue, "QUEUE_SECONDS", 0.1)
    monkeypatch.setattr(pool_queue, "PAUSE", 0.02)
    hosts = Hosts()
    hosts.ahead, hosts.used = [1] * 1_000, True

    async def main() -> None:
        async with hosts.turns.turn(POOL, hosts.newest):
            pass

    anyio.run(main)
    assert hosts.uses > 1


@pytest.mark.parametrize("said", ['{"ticket": "t", "ahead": 1e999, "last": ""}', "[]", "7", "{"])
def test_answers_that_cannot_be_read_are_no_turn(said: str) -> None:
    hosts = Hosts()
    mock = httpx.MockTransport(lambda _: httpx.Response(200, content=said))
    hosts.turns.transport._http = HttpClient([], mock)

    async def main() -> None:
        async with hosts.turns.turn(POOL, hosts.newest) as turn:
            assert turn.last == ""

    anyio.run(main)


@pytest.mark.parametrize("last", ["zz", "ab", 7, None, "AB" * 32, "ab " * 32])
def test_a_host_that_lies_about_the_last_one_is_not_believed(last: object) -> None:
    hosts = Hosts()

    def lying(_request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, json={"ticket": "t", "ahead": 0, "last": last})

    hosts.turns.transport._http = HttpClient([], httpx.MockTransport(lying))

    async def main() -> None:
        async with hosts.turns.turn(POOL, hosts.newest) as turn:
            assert turn.last == ""

    anyio.run(main)


def test_while_the_turn_is_in_use_its_host_hears_so(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pool_queue, "STAY_SECONDS", 0.01)
    hosts = Hosts()

    async def main() -> None:
        async with hosts.turns.turn(POOL, hosts.newest):
            with anyio.fail_after(30):
                while len(hosts.calls) < 3:  # noqa: ASYNC110
                    await anyio.sleep(0.01)

    anyio.run(main)
    assert len(hosts.calls) >= 4
    assert all(body["stays"] for _, path, body in hosts.calls[1:-1] if path == "/v1/turn")


def test_a_turn_that_is_over_is_not_asked_for_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pool_queue, "STAY_SECONDS", 0.01)
    hosts = Hosts()

    def over(request: httpx.Request) -> httpx.Response:
        body = json.loads(request.content)
        hosts.calls.append((1, request.url.path, body))
        ticket = "" if body.get("stays") else "t"
        return httpx.Response(200, json={"ticket": ticket, "ahead": 0, "last": ""})

    hosts.turns.transport._http = HttpClient([], httpx.MockTransport(over))

    async def main() -> None:
        async with hosts.turns.turn(POOL, hosts.newest):
            await anyio.sleep(0.2)

    anyio.run(main)
    assert [path for _, path, _ in hosts.calls] == ["/v1/turn"] * 2 + ["/v1/turn/done"]


class TimedQueue:
    """Hosts whose answers each take two seconds of a fake clock. The app's UTXO keeps moving."""

    hosts = tuple(Host(f"memory://{index}") for index in range(3))

    def __init__(self, monkeypatch, place_at):
        self.now = 0
        self.place_at = place_at
        self.shown_places = []
        self.read_at_places = []
        self.turns = Turns(self)
        monkeypatch.setattr(anyio, "current_time", lambda: self.now)
        monkeypatch.setattr(pool_queue, "PAUSE", 0)

    async def tell(self, _operator, path, _body):
        self.now += 2 * (path == "turn")
        return {"ticket": "t", "ahead": self.place_at(self.now), "last": ""}

    async def read_utxo(self):
        self.read_at_places.append(self.place_at(self.now))
        return self.now

    async def wait(self):
        async with self.turns.acquire_turns({POOL: self.read_utxo}, None, self.shown_places.append):
            return self.now


def test_the_last_of_a_long_queue_waits_shows_its_place_and_catches_up(monkeypatch):
    queue = TimedQueue(monkeypatch, lambda now: 63 - now // 14)
    assert anyio.run(queue.wait) == 63 * 14
    assert queue.shown_places == list(range(63, 0, -1))
    assert queue.read_at_places[-1] == 1
    assert {1, 2, 3, 4} <= set(queue.read_at_places)
    assert not any(host in queue.turns.slow for host in queue.hosts)


@pytest.mark.parametrize(
    ("place_at", "seconds"),
    [
        (lambda _: 5, 120),
        (lambda now: 10 ** (900 - now), 120),
        (lambda now: 5_000 - now, 18 * 60),
        (lambda now: 5 + now % 4, 18 * 60),
        (lambda now: "a failure" if now == 1_000 else 5 + now % 4, 18 * 60),
    ],
)
def test_false_places_delay_a_wallet_for_at_most_18_minutes(monkeypatch, place_at, seconds):
    assert anyio.run(TimedQueue(monkeypatch, place_at).wait) == seconds
