"""Polls the node and the enclave once for a whole host, and wakes the loops that depend on them.

It uses short polls. A long poll (`waitfornewblock`) would hold one of the node's few RPC threads
for each host.
"""

from __future__ import annotations

from grail.errors import Unavailable
from grail.protocol.requests.frames import Status
from grail.types import BlockHash
from grail_host.chain.follower import POLL_SECONDS, HeaderFollower
from grail_host.runtime.enclave_client import STARTING_MESSAGE, EnclaveClient
from grail_host.runtime.periodic import ChangeSignal, run_periodically

STARTING_SECONDS = 0.2
"""Seconds between two polls while the enclave starts. These polls do not reach the node."""


class BlockWatcher:
    """Sends new headers to the enclave, and signals each change of the tip or of its status."""

    def __init__(
        self, follower: HeaderFollower, enclave: EnclaveClient, changes: ChangeSignal
    ) -> None:
        self._follower = follower
        self._enclave = enclave
        self._changes = changes
        self._last_seen: tuple[BlockHash, Status] | None = None

    async def run(self) -> None:
        """Call `poll` at intervals until cancelled. Errors are logged."""
        await run_periodically("headers", self.poll, POLL_SECONDS)

    async def poll(self) -> float | None:
        """Look for a change. Returns a shorter pause while the enclave starts.

        Raises the errors of `HeaderFollower.sync`. An error counts as a change, so that the other
        loops poll by themselves while this one knows nothing.
        """
        previous = self._last_seen
        self._last_seen = None
        if previous is None and await self._is_enclave_starting():
            return STARTING_SECONDS
        try:
            self._last_seen = await self._follower.fetch_synced_status()
        finally:
            has_changed = self._last_seen is None or self._last_seen != previous
            await self._changes.notify(has_changed=has_changed)
        return None

    async def _is_enclave_starting(self) -> bool:
        try:
            await self._enclave.fetch_status()
        except Unavailable as exc:
            return str(exc) == STARTING_MESSAGE
        return False
