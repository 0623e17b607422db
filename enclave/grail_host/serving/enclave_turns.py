"""Shares the enclave, which answers one frame at a time, among the callers of a public host."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from weakref import WeakValueDictionary

from grail_host.runtime.enclave_client import MAX_ENCLAVE_CONNECTIONS, EnclaveClient


class EnclaveTurns:
    """Lets anonymous IP addresses take turns, on half of the connections to the enclave.

    So the frames of peers and of the host itself do not queue behind those of strangers, and an
    address with many requests delays another address by one request only (threat S33).
    """

    def __init__(self) -> None:
        self._semaphore = asyncio.Semaphore(MAX_ENCLAVE_CONNECTIONS // 2)
        self._address_locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    def make_throttled_client(self, enclave: EnclaveClient, address: str) -> EnclaveClient:
        """Return the enclave client for the anonymous caller at this address."""
        return _ThrottledClient(
            enclave, self._address_locks.setdefault(address, asyncio.Lock()), self._semaphore
        )


@dataclass(frozen=True)
class _ThrottledClient(EnclaveClient):
    enclave: EnclaveClient
    address_lock: asyncio.Lock
    semaphore: asyncio.Semaphore

    async def ask_raw(self, frame: bytes) -> bytes:
        async with self.address_lock, self.semaphore:
            return await self.enclave.ask_raw(frame)

    async def aclose(self) -> None:
        """The connections are the host's, and stay open."""
