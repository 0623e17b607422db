"""The connections to the other operators' hosts, the untrusted processes beside their enclaves."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import cast

from grail.errors import GrailError, Unavailable
from grail.protocol.requests.frames import STATUS, Frame, Reply, Status
from grail.quorum.transport import NOBODY, Host, HostTransport, HttpTransport, Transport
from grail.types import XOnlyKey

STATUS_SECONDS = 5.0
"""Timeout for the status of another host."""

Connect = Callable[[Sequence[Host]], AbstractAsyncContextManager[Transport]]
"""Opens connections to these hosts."""


@dataclass(frozen=True, slots=True)
class Cut:
    """A file with the URLs of hosts to treat as unreachable, to simulate a network partition."""

    path: Path

    def check(self, host: Host) -> None:
        """Raise `Unavailable` if the file contains the URL of this host."""
        try:
            named = json.loads(self.path.read_bytes())
        except (OSError, ValueError):
            return
        if isinstance(named, list) and host.url in named:
            raise Unavailable(f"{host.url} is out of reach: the network is partitioned")


@dataclass(frozen=True, slots=True)
class _Reaching:
    """A transport that treats the hosts listed in `cut` as unreachable."""

    inner: Transport
    hosts: tuple[Host, ...]
    cut: Cut

    async def ask(self, operator: int, frame: Frame) -> Reply:
        self.cut.check(self.hosts[operator])
        return await self.inner.ask(operator, frame)

    async def post(self, operator: int, path: str, body: bytes) -> bytes:
        self.cut.check(self.hosts[operator])
        return await cast(HostTransport, self.inner).post(operator, path, body)


class Peers:
    """The hosts of all operators, in any order. The list may include this host."""

    def __init__(
        self,
        hosts: Sequence[Host],
        connect: Connect = HttpTransport,
        renewed: Callable[[], Sequence[Host]] | None = None,
        cut: Cut | None = None,
    ) -> None:
        """`renewed` returns the current list of hosts, which changes as operators come and go."""
        self.hosts = tuple(hosts)
        self._bare = connect
        self._renewed = renewed
        self._cut = cut

    def renew(self) -> tuple[Host, ...]:
        """Read the list of hosts again, and return it."""
        if self._renewed is not None:
            with contextlib.suppress(GrailError):  # if the file is half written, keep the old list
                self.hosts = tuple(self._renewed())
        return self.hosts

    @contextlib.asynccontextmanager
    async def _connect(self, hosts: Sequence[Host]) -> AsyncIterator[Transport]:
        async with self._bare(hosts) as transport:
            yield transport if self._cut is None else _Reaching(transport, (*hosts,), self._cut)

    def connected(self) -> AbstractAsyncContextManager[Transport]:
        """Open connections to all hosts. They are numbered in the order of `hosts`."""
        return self._connect(self.hosts)

    @contextlib.asynccontextmanager
    async def ranked(self, keys: Sequence[XOnlyKey]) -> AsyncIterator[Transport]:
        """Open connections to the operators with these keys, numbered in the order of `keys`.

        If the settings do not contain the key of a host's enclave, the host is asked for it. A host
        that lies about the key cannot sign as another operator, but it could withhold that
        operator's messages. So a key that a host reports never overrides a key in the settings.
        """
        self.renew()
        found = {host.key: host for host in self.hosts if host.key is not None}
        unknown = [host for host in self.hosts if host.key is None]
        async with self._connect(unknown) as transport:

            async def ask(number: int) -> None:
                try:
                    async with asyncio.timeout(STATUS_SECONDS):
                        reply = await transport.ask(number, Frame(STATUS))
                    found.setdefault(Status.from_fields(reply.unwrap()).key, unknown[number])
                except (GrailError, TimeoutError):
                    return  # hosts that do not answer are left out

            await asyncio.gather(*(ask(number) for number in range(len(unknown))))
        async with self._connect([found.get(key, NOBODY) for key in keys]) as transport:
            yield transport
