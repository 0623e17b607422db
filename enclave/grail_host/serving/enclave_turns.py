"""Shares the enclave, which answers one frame at a time, among the callers of a public host."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from weakref import WeakValueDictionary

from grail_host.runtime.enclave_client import CONNECTIONS, EnclaveClient


class EnclaveTurns:
    """Lets the IP addresses of strangers take turns, on half of the connections to the enclave.

    So the frames of peers and of the host itself do not queue behind those of strangers, and an
    address with many requests delays another address by one request only (threat S33).
    """

    def __init__(self) -> None:
        self._all = asyncio.Semaphore(CONNECTIONS // 2)
        self._own: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    def client(self, enclave: EnclaveClient, address: str) -> EnclaveClient:
        """The enclave for the stranger at this address."""
        return _InTurn(enclave, self._own.setdefault(address, asyncio.Lock()), self._all)


@dataclass(frozen=True)
class _InTurn(EnclaveClient):
    enclave: EnclaveClient
    own: asyncio.Lock
    strangers: asyncio.Semaphore

    async def ask_raw(self, frame: bytes) -> bytes:
        async with self.own, self.strangers:
            return await self.enclave.ask_raw(frame)

    async def aclose(self) -> None:
        """The connections are the host's, and stay open."""
