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
class PartitionFile:
    """A file with the URLs of hosts to treat as unreachable, to simulate a network partition."""

    path: Path

    def check_reachable(self, host: Host) -> None:
        """Raise `Unavailable` if the file contains the URL of this host."""
        try:
            blocked_urls = json.loads(self.path.read_bytes())
        except (OSError, ValueError):
            return
        if isinstance(blocked_urls, list) and host.url in blocked_urls:
            raise Unavailable(f"{host.url} is out of reach: the network is partitioned")


@dataclass(frozen=True, slots=True)
class _PartitionedTransport:
    """A transport that treats the hosts listed in `partition` as unreachable."""

    inner: Transport
    hosts: tuple[Host, ...]
    partition: PartitionFile

    async def ask(self, operator: int, frame: Frame) -> Reply:
        self.partition.check_reachable(self.hosts[operator])
        return await self.inner.ask(operator, frame)

    async def post(self, operator: int, path: str, body: bytes) -> bytes:
        self.partition.check_reachable(self.hosts[operator])
        return await cast(HostTransport, self.inner).post(operator, path, body)


class Peers:
    """The hosts of all operators, in any order. The list may include this host."""

    def __init__(
        self,
        hosts: Sequence[Host],
        connect: Connect = HttpTransport,
        reload_hosts: Callable[[], Sequence[Host]] | None = None,
        partition: PartitionFile | None = None,
    ) -> None:
        """`reload_hosts` returns the current hosts, which change as operators come and go."""
        self.hosts = tuple(hosts)
        self._open_transport = connect
        self._reload_hosts = reload_hosts
        self._partition = partition

    def refresh_hosts(self) -> tuple[Host, ...]:
        """Read the list of hosts again, and return it."""
        if self._reload_hosts is not None:
            with contextlib.suppress(GrailError):  # if the file is half written, keep the old list
                self.hosts = tuple(self._reload_hosts())
        return self.hosts

    @contextlib.asynccontextmanager
    async def _connect(self, hosts: Sequence[Host]) -> AsyncIterator[Transport]:
        async with self._open_transport(hosts) as transport:
            yield (
                transport
                if self._partition is None
                else _PartitionedTransport(transport, (*hosts,), self._partition)
            )

    def connect_all(self) -> AbstractAsyncContextManager[Transport]:
        """Open connections to all hosts. They are numbered in the order of `hosts`."""
        return self._connect(self.hosts)

    @contextlib.asynccontextmanager
    async def open_transport(self, keys: Sequence[XOnlyKey]) -> AsyncIterator[Transport]:
        """Open connections to the operators with these keys, numbered in the order of `keys`.

        If the settings do not contain the key of a host's enclave, the host is asked for it. A host
        that lies about the key cannot sign as another operator, but it could withhold that
        operator's messages. So a key that a host reports never overrides a key in the settings.
        """
        self.refresh_hosts()
        hosts_by_key = {host.key: host for host in self.hosts if host.key is not None}
        keyless_hosts = [host for host in self.hosts if host.key is None]
        async with self._connect(keyless_hosts) as transport:

            async def fetch_host_key(index: int) -> None:
                try:
                    async with asyncio.timeout(STATUS_SECONDS):
                        reply = await transport.ask(index, Frame(STATUS))
                    hosts_by_key.setdefault(
                        Status.from_fields(reply.unwrap()).key, keyless_hosts[index]
                    )
                except (GrailError, TimeoutError):
                    return  # hosts that do not answer are left out

            await asyncio.gather(*(fetch_host_key(index) for index in range(len(keyless_hosts))))
        async with self._connect([hosts_by_key.get(key, NOBODY) for key in keys]) as transport:
            yield transport
