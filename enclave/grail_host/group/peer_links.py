"""Carries the encrypted links between this host's enclave and the enclaves of other operators.

The host opens links, and relays their messages. It can neither read nor change the messages. A host
that drops messages only cuts off its own enclave. After a lost message, the host opens the link
again.
"""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections import deque
from collections.abc import Coroutine, Iterable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from typing import Any

from grail.errors import GrailError, Refused, Unavailable
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.link_frames import Sealed, Tick, carry_frame, read_messages
from grail.quorum.transport import Host, Transport
from grail.types import XOnlyKey
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.peers import Peers
from grail_host.runtime.periodic import run_periodically
from grail_host.runtime.settings import LOOPBACK

PAUSE = 5.0
"""Seconds between two ticks. At each tick, the host fetches new messages from its enclave."""
HURRY = 0.25
"""Seconds between two ticks before the first list of members, and while members come or go."""
FIRST_HURRY = 0.1
"""Replaces `HURRY` while a new host spreads its first heartbeats, until its first full `PAUSE`. It
is not used later, because a member that keeps disconnecting could then overload the host."""
AGAIN = 0.5
"""Seconds until the next attempt after an error. The enclave may start later than its host."""
TALKS = 3
"""Number of peers that the enclave contacts at a tick. It is 1 until members are seen alive."""
SHARE = 2.0
"""Minimum pause as a multiple of the last tick's duration, so that a busy machine ticks less often.
No pause is longer than `PAUSE`. Pauses below `HURRY` occur only at the start, and stay short."""
LONGEST_HURRY = 0.5
"""Maximum pause in place of `HURRY`, even after a slow tick. Ticks are slow while many enclaves
start on one machine, and longer pauses would leave that machine idle afterwards."""
PATIENCE = 2.0
"""Seconds for which `look` waits for other hosts. Slower exchanges continue in the background."""
CARRY_SECONDS = 10.0
"""Timeout for one message and its answer."""
LONELY = 30.0
"""Seconds without any link after which the host logs a warning."""
BACK_OFF = 0.25
"""After an enclave has refused a link, the pause before the next attempt, as a part of the time
since the first refusal. So a short refusal, as while a network starts, causes almost no delay."""
LONGEST_BACK_OFF = 30.0
"""Maximum number of seconds of that pause."""
MOST = 16
"""Maximum number of messages that a link carries between two ticks. As many may wait in its queue.
Two enclaves usually exchange four messages, or a few more while one fetches old member lists."""

LOCAL = f"http://{LOOPBACK}:"
"""How the URL of a host begins if it runs on this machine and is not public."""

log = logging.getLogger("grail_host")


@dataclass(eq=False, slots=True)
class Line:
    """A link between two enclaves.

    - `here`, `there`: the link's number in this operator's enclave, and in the other enclave
    - `waiting`: messages for the other enclave, which can decrypt them only in this order
    - `left`: how many messages may be sent until the next tick
    - `busy`: whether messages are being sent
    """

    here: int
    there: int
    waiting: deque[bytes] = field(default_factory=deque)
    left: int = MOST
    busy: bool = False


@dataclass(slots=True)
class _Failure:
    """Since when no link to a host has opened, when to try again, and the last logged error."""

    since: float
    retry_at: float = 0.0
    said: str = ""


class Carrier:
    """Opens the links of one enclave, and carries their messages.

    Two hosts need only one link. The host whose enclave has the greater key opens it, since both
    see the same keys, while their URLs for each other may differ. A host also opens a link to each
    host whose key it does not know. So two hosts may end up with two links, but never with none.
    Hosts that all run on one machine see the same URLs, and compare those.
    """

    def __init__(self, enclave: EnclaveClient, peers: Peers, own: str) -> None:
        """`own` is the URL of this host in its own settings."""
        self._enclave = enclave
        self._peers = peers
        self._own = own
        self._key: XOnlyKey | None = None
        self._hosts: tuple[Host, ...] = ()
        self._transport: Transport | None = None
        self._stack = AsyncExitStack()
        self._lines: dict[Host, Line] = {}
        """By host with its token, and not by URL: a dishonest member may claim another's URL."""
        self._dialling: set[Host] = set()
        self._failures: dict[Host, _Failure] = {}
        self._failed_under: object = None
        """The keys of the peers and the newest roster. When they change, all back-offs end."""
        self._tasks: set[asyncio.Task[None]] = set()
        self._sealing = asyncio.Lock()
        self._wait, self._alive = HURRY, 0
        self._rested = False
        """Whether the pause between two ticks has ever reached `PAUSE`."""
        self._lonely: float | None = None
        self._lost = False
        """Whether a link was lost since the last call of `look`."""

    async def run(self) -> None:
        """Call `look` at intervals until cancelled. Errors are logged."""
        try:
            await run_periodically("links", self.look, AGAIN, spread=0.2)
        finally:
            await self._hang_up()

    async def look(self) -> float:
        """Open links and carry messages. Returns the seconds until the next call."""
        begun = time.monotonic()
        transport = await self._connected()
        await self._end_back_offs()
        await self._together(self._dial(transport, place) for place in self._undialled())
        async with self._sealing:
            try:
                asked = Frame(frames.TICK, TALKS if self._alive else 1)
                made = Tick.from_fields((await self._enclave.ask(asked)).unwrap())
            except GrailError:
                self._lines.clear()  # the enclave has restarted, or its messages are lost
                self._key = None
                raise
            self._hear(made)
            self._warn(made)
        await self._together(
            self._bring(transport, place, line)
            for place, host in enumerate(self._hosts)
            if (line := self._lines.get(host)) and line.waiting and not line.busy
        )
        pause = self._pause(made)
        if pause >= HURRY:
            longest = LONGEST_HURRY if pause == HURRY else PAUSE
            pause = max(pause, min(longest, SHARE * (time.monotonic() - begun)))
        lost, self._lost = self._lost, False
        return min(pause, AGAIN) if lost else pause

    def _hear(self, made: Tick) -> None:
        """Queue the enclave's new messages, and forget links that the enclave has closed."""
        out = {each.number: each.messages for each in made.out}
        for host, line in list(self._lines.items()):
            line.waiting.extend(out.get(line.here, ()))
            line.left = MOST
            ended = not line.busy and line.here not in made.dialled
            if ended or len(line.waiting) > MOST:
                self._give_up(host, line)

    def _warn(self, made: Tick) -> None:
        """Log a warning if the enclave has had no link to any other member for a while."""
        now = time.monotonic()
        if made.links or made.members < 2:
            self._lonely = None
        elif self._lonely is None:
            self._lonely = now
        elif now - self._lonely > LONELY:
            self._lonely = math.inf
            log.warning(
                "the enclave has no link to any of %d other members, and signs nothing: "
                "check that this host reaches its `peers` at their URLs, and that they know and "
                "reach this host",
                made.members - 1,
            )

    async def _together(self, work: Iterable[Coroutine[Any, Any, None]]) -> None:
        """Run these tasks at the same time, and wait up to `PATIENCE` seconds."""
        tasks = {asyncio.ensure_future(each) for each in work}
        self._tasks |= tasks
        if tasks:
            await asyncio.wait(tasks, timeout=PATIENCE)
        done = {task for task in self._tasks if task.done()}
        self._tasks -= done
        for error in filter(None, [task.exception() for task in done]):
            raise error

    async def _hang_up(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._tasks.clear()
        await self._stack.aclose()

    async def _connected(self) -> Transport:
        """A transport to all hosts. It is opened again when operators have joined or left."""
        hosts = self._peers.renew()
        # If the enclave is not up yet, fail once here, not for each link. Where keys decide who
        # dials, ask each time: an enclave without a seat gets a new key when it restarts.
        if self._key is None or not all(host.url.startswith(LOCAL) for host in hosts):
            self._key = (await self._enclave.status()).key
        if self._transport is None or hosts != self._hosts:
            await self._hang_up()
            self._transport = await self._stack.enter_async_context(self._peers.connected())
            self._wait = HURRY
        self._hosts = hosts
        return self._transport

    def _pause(self, made: Tick) -> float:
        """Seconds until the next tick. The pause is shorter while members join or leave.

        One more short pause follows when all members are alive. Some of them may still lack this
        enclave's newest heartbeat, and an enclave that opened no link cannot ask for it.
        """
        if not made.members:
            self._wait = HURRY
        elif made.alive != self._alive:
            self._wait = HURRY if self._rested else FIRST_HURRY
        elif made.alive == made.members:
            self._wait = PAUSE
        else:
            self._wait = min(PAUSE, 1.5 * self._wait)
        self._alive = made.alive
        self._rested |= self._wait == PAUSE
        return self._wait

    async def _end_back_offs(self) -> None:
        """Try refused links again at once if the peers or the roster have changed."""
        if not self._failures:
            self._failed_under = None
            return
        seats = (await self._enclave.status()).seats
        under = self._key, [(host, host.key) for host in self._hosts], seats and seats[-1].keys
        if self._failed_under not in (None, under):
            self._failures.clear()
        self._failed_under = under

    def _failed(self, host: Host, error: Exception) -> None:
        """Back off if an enclave has refused, since each attempt costs two attestations.

        An error is logged once. A host that does not answer may still be starting, so that is
        logged only after `LONELY` seconds.
        """
        now = time.monotonic()
        failure = self._failures.setdefault(host, _Failure(now))
        lasted, said = now - failure.since, str(error) or "no answer in time"
        if isinstance(error, Refused):
            failure.retry_at = now + min(LONGEST_BACK_OFF, BACK_OFF * lasted)
        if said != failure.said and (isinstance(error, Refused) or lasted > LONELY):
            failure.said = said
            log.info("link to %s: %s", host.url, said)

    def _undialled(self) -> list[int]:
        urls = {host.url for host in self._hosts}
        is_one_machine = self._own in urls and all(url.startswith(LOCAL) for url in urls)

        def dials(host: Host) -> bool:
            if host in self._failures and time.monotonic() < self._failures[host].retry_at:
                return False
            if is_one_machine:
                return host.url < self._own
            if host.url == self._own:
                return False
            return host.key is None or self._key is None or host.key < self._key

        return [
            place
            for place, host in enumerate(self._hosts)
            if dials(host) and host not in self._lines and host not in self._dialling
        ]

    async def _dial(self, transport: Transport, place: int) -> None:
        host = self._hosts[place]
        self._dialling.add(host)
        try:
            begun = Sealed.from_fields((await self._enclave.ask(Frame(frames.LINK_DIAL))).unwrap())
            try:
                frame = Frame(frames.LINK_ANSWER, begun.messages[0])
                answered = Sealed.from_fields(await self._asked(transport, place, frame))
                # From now on, the enclave may hand out messages for this link at any tick.
                line = self._lines[host] = Line(begun.number, answered.number, busy=True)
                await self._carry(transport, place, line, answered.messages)
            except (GrailError, TimeoutError) as exc:
                self._failed(host, exc)
            else:
                self._failures.pop(host, None)
        finally:
            self._dialling.discard(host)

    async def _bring(self, transport: Transport, place: int, line: Line) -> None:
        url = self._hosts[place].url
        try:
            await self._carry(transport, place, line)
        except (GrailError, TimeoutError) as exc:
            log.info("link to %s: %s", url, exc)

    async def _carry(
        self, transport: Transport, place: int, line: Line, back: Sequence[bytes] = ()
    ) -> None:
        """Carry the waiting messages of a link, and the answers to them, until none is left."""
        host, whole = self._hosts[place], False
        line.busy = True
        try:
            await self._taken(line, back)
            while line.waiting and self._lines.get(host) is line:
                if line.left == 0:
                    raise Unavailable(f"more than {MOST} messages since the last tick")
                line.left -= 1
                frame = carry_frame(line.there, line.waiting.popleft())
                answer = await self._asked(transport, place, frame)
                await self._taken(line, read_messages(answer))
            whole = True
        finally:
            line.busy = False
            if not whole:  # the other enclave cannot decrypt any later message
                self._give_up(host, line)

    async def _taken(self, line: Line, messages: Sequence[bytes]) -> None:
        """Give messages of a link to this operator's enclave, and queue its answers."""
        for message in messages:
            async with self._sealing:
                reply = await self._enclave.ask(carry_frame(line.here, message))
                line.waiting.extend(read_messages(reply.unwrap()))

    async def _asked(self, transport: Transport, place: int, frame: Frame) -> object:
        async with asyncio.timeout(CARRY_SECONDS):
            return (await transport.ask(place, frame)).unwrap()

    def _give_up(self, host: Host, line: Line) -> None:
        if self._lines.get(host) is line:
            del self._lines[host]
            self._lost = True
