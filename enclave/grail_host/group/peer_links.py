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

TICK_SECONDS = 5.0
"""Seconds between two ticks. At each tick, the host fetches new messages from its enclave."""
FAST_TICK = 0.25
"""Seconds between two ticks before the first list of members, and while members come or go."""
STARTUP_TICK = 0.1
"""Replaces `FAST_TICK` while a new host spreads its first heartbeats, until its first full
`TICK_SECONDS`. It is not used later, because a member that keeps disconnecting could then overload
the host."""
RETRY_SECONDS = 0.5
"""Seconds until the next attempt after an error. The enclave may start later than its host."""
PEERS_PER_TICK = 3
"""Number of peers that the enclave contacts at a tick. It is 1 until members are seen alive."""
PAUSE_FACTOR = 2.0
"""Minimum pause as a multiple of the last tick's duration, so that a busy machine ticks less often.
No pause is longer than `TICK_SECONDS`. Pauses below `FAST_TICK` occur only at the start, and stay
short."""
MAX_FAST_TICK = 0.5
"""Maximum pause in place of `FAST_TICK`, even after a slow tick. Ticks are slow while many enclaves
start on one machine, and longer pauses would leave that machine idle afterwards."""
MAX_WAIT = 2.0
"""Seconds that `run_tick` waits for other hosts. Slower exchanges continue in the background."""
MESSAGE_TIMEOUT = 10.0
"""Timeout for one message and its answer."""
ISOLATION_SECONDS = 30.0
"""Seconds without any link after which the host logs a warning."""
BACKOFF_FRACTION = 0.25
"""After an enclave has refused a link, the pause before the next attempt, as a part of the time
since the first refusal. So a short refusal, as while a network starts, causes almost no delay."""
MAX_BACKOFF_SECONDS = 30.0
"""Maximum number of seconds of that pause."""
MAX_MESSAGES = 16
"""Maximum number of messages that a link carries between two ticks. As many may wait in its queue.
Two enclaves usually exchange four messages, or a few more while one fetches old member lists."""

LOCAL_URL_PREFIX = f"http://{LOOPBACK}:"
"""How the URL of a host begins if it runs on this machine and is not public."""

log = logging.getLogger("grail_host")


@dataclass(eq=False, slots=True)
class PeerLink:
    """A link between two enclaves.

    - `local_id`, `remote_id`: the link's number in this operator's enclave, and in the other
      enclave
    - `outbox`: messages for the other enclave, which can decrypt them only in this order
    - `messages_left`: how many messages may be sent until the next tick
    - `busy`: whether messages are being sent
    """

    local_id: int
    remote_id: int
    outbox: deque[bytes] = field(default_factory=deque)
    messages_left: int = MAX_MESSAGES
    busy: bool = False


@dataclass(slots=True)
class _DialFailure:
    """Since when no link to a host has opened, when to try again, and the last logged error."""

    since: float
    retry_at: float = 0.0
    last_error: str = ""


class LinkRelay:
    """Opens the links of one enclave, and carries their messages.

    Two hosts need only one link. The host whose enclave has the greater key opens it, since both
    see the same keys, while their URLs for each other may differ. A host also opens a link to each
    host whose key it does not know. So two hosts may end up with two links, but never with none.
    Hosts that all run on one machine see the same URLs, and compare those.
    """

    def __init__(self, enclave: EnclaveClient, peers: Peers, own_url: str) -> None:
        """`own_url` is the URL of this host in its own settings."""
        self._enclave = enclave
        self._peers = peers
        self._own_url = own_url
        self._key: XOnlyKey | None = None
        self._hosts: tuple[Host, ...] = ()
        self._transport: Transport | None = None
        self._stack = AsyncExitStack()
        self._links: dict[Host, PeerLink] = {}
        """By host with its token, and not by URL: a dishonest member may claim another's URL."""
        self._dialling: set[Host] = set()
        self._failures: dict[Host, _DialFailure] = {}
        self._membership_at_failure: object = None
        """The keys of the peers and the newest roster. When they change, all back-offs end."""
        self._tasks: set[asyncio.Task[None]] = set()
        self._seal_lock = asyncio.Lock()
        self._tick_pause = FAST_TICK
        self._alive = 0
        self._has_settled = False
        """Whether the pause between two ticks has ever reached `TICK_SECONDS`."""
        self._isolated_since: float | None = None
        self._has_lost_link = False
        """Whether a link was lost since the last call of `run_tick`."""

    async def run(self) -> None:
        """Call `run_tick` at intervals until cancelled. Errors are logged."""
        try:
            await run_periodically("links", self.run_tick, RETRY_SECONDS, spread=0.2)
        finally:
            await self._close_connections()

    async def run_tick(self) -> float:
        """Open links and carry messages. Returns the seconds until the next call."""
        started_at = time.monotonic()
        transport = await self._ensure_transport()
        await self._reset_stale_backoffs()
        await self._run_concurrently(
            self._open_link(transport, index) for index in self._list_hosts_to_dial()
        )
        async with self._seal_lock:
            try:
                frame = Frame(frames.TICK, PEERS_PER_TICK if self._alive else 1)
                tick = Tick.from_fields((await self._enclave.ask(frame)).unwrap())
            except GrailError:
                self._links.clear()  # the enclave has restarted, or its messages are lost
                self._key = None
                raise
            self._queue_outgoing_messages(tick)
            self._warn_if_isolated(tick)
        await self._run_concurrently(
            self._try_relay_messages(transport, index, link)
            for index, host in enumerate(self._hosts)
            if (link := self._links.get(host)) and link.outbox and not link.busy
        )
        pause = self._update_tick_pause(tick)
        if pause >= FAST_TICK:
            max_pause = MAX_FAST_TICK if pause == FAST_TICK else TICK_SECONDS
            pause = max(pause, min(max_pause, PAUSE_FACTOR * (time.monotonic() - started_at)))
        has_lost_link = self._has_lost_link
        self._has_lost_link = False
        return min(pause, RETRY_SECONDS) if has_lost_link else pause

    def _queue_outgoing_messages(self, tick: Tick) -> None:
        """Queue the enclave's new messages, and forget links that the enclave has closed."""
        messages_by_link = {batch.number: batch.messages for batch in tick.out}
        for host, link in list(self._links.items()):
            link.outbox.extend(messages_by_link.get(link.local_id, ()))
            link.messages_left = MAX_MESSAGES
            is_closed = not link.busy and link.local_id not in tick.dialled
            if is_closed or len(link.outbox) > MAX_MESSAGES:
                self._drop_link(host, link)

    def _warn_if_isolated(self, tick: Tick) -> None:
        """Log a warning if the enclave has had no link to any other member for a while."""
        now = time.monotonic()
        if tick.links or tick.members < 2:
            self._isolated_since = None
        elif self._isolated_since is None:
            self._isolated_since = now
        elif now - self._isolated_since > ISOLATION_SECONDS:
            self._isolated_since = math.inf
            log.warning(
                "the enclave has no link to any of %d other members, and signs nothing: "
                "check that this host reaches its `peers` at their URLs, and that they know and "
                "reach this host",
                tick.members - 1,
            )

    async def _run_concurrently(self, coroutines: Iterable[Coroutine[Any, Any, None]]) -> None:
        """Run these tasks at the same time, and wait up to `MAX_WAIT` seconds."""
        tasks = {asyncio.ensure_future(coroutine) for coroutine in coroutines}
        self._tasks |= tasks
        if tasks:
            await asyncio.wait(tasks, timeout=MAX_WAIT)
        finished_tasks = {task for task in self._tasks if task.done()}
        self._tasks -= finished_tasks
        for error in filter(None, [task.exception() for task in finished_tasks]):
            raise error

    async def _close_connections(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._tasks.clear()
        await self._stack.aclose()

    async def _ensure_transport(self) -> Transport:
        """A transport to all hosts. It is opened again when operators have joined or left."""
        hosts = self._peers.refresh_hosts()
        # If the enclave is not up yet, fail once here, not for each link. Where keys decide who
        # dials, ask each time: an enclave without a seat gets a new key when it restarts.
        if self._key is None or not all(host.url.startswith(LOCAL_URL_PREFIX) for host in hosts):
            self._key = (await self._enclave.fetch_status()).key
        if self._transport is None or hosts != self._hosts:
            await self._close_connections()
            self._transport = await self._stack.enter_async_context(self._peers.connect_all())
            self._tick_pause = FAST_TICK
        self._hosts = hosts
        return self._transport

    def _update_tick_pause(self, tick: Tick) -> float:
        """Seconds until the next tick. The pause is shorter while members join or leave.

        One more short pause follows when all members are alive. Some of them may still lack this
        enclave's newest heartbeat, and an enclave that opened no link cannot ask for it.
        """
        if not tick.members:
            self._tick_pause = FAST_TICK
        elif tick.alive != self._alive:
            self._tick_pause = FAST_TICK if self._has_settled else STARTUP_TICK
        elif tick.alive == tick.members:
            self._tick_pause = TICK_SECONDS
        else:
            self._tick_pause = min(TICK_SECONDS, 1.5 * self._tick_pause)
        self._alive = tick.alive
        self._has_settled |= self._tick_pause == TICK_SECONDS
        return self._tick_pause

    async def _reset_stale_backoffs(self) -> None:
        """Try refused links again at once if the peers or the roster have changed."""
        if not self._failures:
            self._membership_at_failure = None
            return
        seats = (await self._enclave.fetch_status()).seats
        membership = self._key, [(host, host.key) for host in self._hosts], seats and seats[-1].keys
        if self._membership_at_failure not in (None, membership):
            self._failures.clear()
        self._membership_at_failure = membership

    def _record_dial_failure(self, host: Host, error: Exception) -> None:
        """Back off if an enclave has refused, since each attempt costs two attestations.

        An error is logged once. A host that does not answer may still be starting, so that is
        logged only after `ISOLATION_SECONDS` seconds.
        """
        now = time.monotonic()
        failure = self._failures.setdefault(host, _DialFailure(now))
        elapsed = now - failure.since
        message = str(error) or "no answer in time"
        if isinstance(error, Refused):
            failure.retry_at = now + min(MAX_BACKOFF_SECONDS, BACKOFF_FRACTION * elapsed)
        if message != failure.last_error and (
            isinstance(error, Refused) or elapsed > ISOLATION_SECONDS
        ):
            failure.last_error = message
            log.info("link to %s: %s", host.url, message)

    def _list_hosts_to_dial(self) -> list[int]:
        urls = {host.url for host in self._hosts}
        is_one_machine = self._own_url in urls and all(
            url.startswith(LOCAL_URL_PREFIX) for url in urls
        )

        def should_dial(host: Host) -> bool:
            if host in self._failures and time.monotonic() < self._failures[host].retry_at:
                return False
            if is_one_machine:
                return host.url < self._own_url
            if host.url == self._own_url:
                return False
            return host.key is None or self._key is None or host.key < self._key

        return [
            index
            for index, host in enumerate(self._hosts)
            if should_dial(host) and host not in self._links and host not in self._dialling
        ]

    async def _open_link(self, transport: Transport, index: int) -> None:
        host = self._hosts[index]
        self._dialling.add(host)
        try:
            hello = Sealed.from_fields((await self._enclave.ask(Frame(frames.LINK_DIAL))).unwrap())
            try:
                frame = Frame(frames.LINK_ANSWER, hello.messages[0])
                response = Sealed.from_fields(await self._send_to_peer(transport, index, frame))
                # From now on, the enclave may hand out messages for this link at any tick.
                link = self._links[host] = PeerLink(hello.number, response.number, busy=True)
                await self._relay_messages(transport, index, link, response.messages)
            except (GrailError, TimeoutError) as exc:
                self._record_dial_failure(host, exc)
            else:
                self._failures.pop(host, None)
        finally:
            self._dialling.discard(host)

    async def _try_relay_messages(self, transport: Transport, index: int, link: PeerLink) -> None:
        url = self._hosts[index].url
        try:
            await self._relay_messages(transport, index, link)
        except (GrailError, TimeoutError) as exc:
            log.info("link to %s: %s", url, exc)

    async def _relay_messages(
        self, transport: Transport, index: int, link: PeerLink, incoming: Sequence[bytes] = ()
    ) -> None:
        """Carry the waiting messages of a link, and the answers to them, until none is left."""
        host = self._hosts[index]
        is_complete = False
        link.busy = True
        try:
            await self._deliver_to_enclave(link, incoming)
            while link.outbox and self._links.get(host) is link:
                if link.messages_left == 0:
                    raise Unavailable(f"more than {MAX_MESSAGES} messages since the last tick")
                link.messages_left -= 1
                frame = carry_frame(link.remote_id, link.outbox.popleft())
                answer = await self._send_to_peer(transport, index, frame)
                await self._deliver_to_enclave(link, read_messages(answer))
            is_complete = True
        finally:
            link.busy = False
            if not is_complete:  # the other enclave cannot decrypt any later message
                self._drop_link(host, link)

    async def _deliver_to_enclave(self, link: PeerLink, messages: Sequence[bytes]) -> None:
        """Give messages of a link to this operator's enclave, and queue its answers."""
        for message in messages:
            async with self._seal_lock:
                reply = await self._enclave.ask(carry_frame(link.local_id, message))
                link.outbox.extend(read_messages(reply.unwrap()))

    async def _send_to_peer(self, transport: Transport, index: int, frame: Frame) -> object:
        async with asyncio.timeout(MESSAGE_TIMEOUT):
            return (await transport.ask(index, frame)).unwrap()

    def _drop_link(self, host: Host, link: PeerLink) -> None:
        if self._links.get(host) is link:
            del self._links[host]
            self._has_lost_link = True
