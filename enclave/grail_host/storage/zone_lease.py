"""Decides which machine is active, if an operator has machines in several zones (data centres).

The machines share one store, which holds the enclave's records and a lease. The machine whose
enclave is active ("works") renews the lease. The others watch the lease, and one of them takes it
if it was not renewed for some time. They measure this time by their own monotonic clocks. A machine
renews the lease only while it reaches both the store and a Bitcoin node.

For a moment, two machines may work at the same time. This is safe, because the store accepts writes
only from the enclave that opened it last (`record_store`).
"""

from __future__ import annotations

import asyncio
import logging
import socket
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from typing import Final

from grail.errors import GrailError, StoreTaken, Unavailable
from grail_host.storage.record_store import RecordStore, open_store

PAUSE_SECONDS: Final = 1.0
"""Seconds between two renewals of the lease, and between two checks of another machine's lease."""

MAX_OUTAGE_SECONDS: Final = 180.0
"""Seconds for which an active machine goes on without reaching the store. A failover of Amazon RDS
takes up to 120 seconds. Meanwhile the enclave can store nothing, so it gives no vote."""

RECONNECT_WAIT_FACTOR: Final = 4
"""Multiple of `takeover_after` for which a standby machine waits after the store is back. The
active machine may still wait for a connection to the failed server to time out."""

BOOT_ID_PATH: Final = Path("/proc/sys/kernel/random/boot_id")
"""A random id that Linux creates at each boot. Copies of one machine have different ids."""

log = logging.getLogger("grail_host")


class ZoneLease:
    """Takes, renews and watches the lease for one machine."""

    def __init__(
        self,
        zone: str,
        store_location: str,
        takeover_after: float,
        ping_node: Callable[[], Awaitable[object]],
    ) -> None:
        """`store_location` is the address of the store, and `takeover_after` is in seconds.

        `ping_node` sends any request to this machine's Bitcoin node, and raises `GrailError` if the
        node does not answer.
        """
        # The lease names a machine, not only its zone, because a zone can have two machines: AWS
        # may replace the machine of a failed zone by one in a zone that already has one.
        self._machine = f"{zone}@{socket.gethostname()}/{BOOT_ID_PATH.read_text()[:8]}"
        self._ping_node = ping_node
        self._store_location = store_location
        self._takeover_after = takeover_after
        self._store: RecordStore | None = None
        # The lease has its own thread. Otherwise a large write of records would delay the renewal,
        # and the zone would seem to have failed.
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="grail-lease")
        self._active_enclaves = 0
        self._is_start_pending = False
        """Whether this machine took the lease, but its enclave has not finished starting since."""
        self.acquired = asyncio.Event()
        """Set when this machine gets the lease, so that its enclave may work."""
        self.lost = asyncio.Event()
        """Set when another zone's enclave has taken over from this machine's enclave."""

    async def acquire(self) -> bool:
        """Wait until this machine gets the lease. Returns True."""
        last_lease = None
        unchanged_since = time.monotonic()
        not_before = unchanged_since
        while True:
            polled_at = time.monotonic()
            try:
                lease = await self._run_store_operation(RecordStore.read_lease)
                is_own = lease.holder in ("", self._machine)
                if lease != last_lease or not (is_own or await self._is_node_reachable()):
                    last_lease, unchanged_since = lease, time.monotonic()
                due_at = unchanged_since + self._compute_takeover_delay(is_own)
                if time.monotonic() >= (
                    due_at if is_own else max(due_at, not_before)
                ) and await self._run_store_operation(
                    partial(RecordStore.take_lease, machine=self._machine, seen=lease)
                ):
                    self._is_start_pending = True  # until the enclave reports that it works
                    self.acquired.set()
                    if not is_own:
                        log.warning(
                            "%s has taken over from %s, which stopped renewing the lease",
                            self._machine,
                            lease.holder,
                        )
                    return True
            except Unavailable as exc:
                log.warning("lease: %s", exc)
                unchanged_since = time.monotonic()  # without the store, no renewals can be seen
                not_before = unchanged_since + RECONNECT_WAIT_FACTOR * self._takeover_after
            await asyncio.sleep(PAUSE_SECONDS)
            if time.monotonic() - polled_at > self._takeover_after:
                # this machine was paused, and may have missed renewals
                unchanged_since = time.monotonic()

    def _compute_takeover_delay(self, is_own: bool) -> float:
        """Seconds without a renewal after which this machine takes the lease.

        A machine takes back its own lease at once, unless its last enclave could not start. In that
        case the other machines get a chance first.
        """
        return (
            (2 * self._takeover_after if self._is_start_pending else 0)
            if is_own
            else self._takeover_after
        )

    async def try_renew(self) -> bool:
        """Renew the lease. Returns False if another machine holds it. Raises `Unavailable`."""
        try:
            await self._run_store_operation(lambda store: store.renew_lease(self._machine))
        except StoreTaken:
            return False
        self._is_start_pending = False
        self.acquired.set()
        return True

    @contextmanager
    def mark_enclave_active(self) -> Iterator[None]:
        """Mark that an enclave is active on this machine. The lease is renewed only meanwhile."""
        self._active_enclaves += 1
        try:
            yield
        finally:
            self._active_enclaves -= 1

    async def renew_until_lost(self) -> None:
        """Once this machine has the lease, renew it until another machine takes over.

        Raises `StoreTaken` after the takeover. Also raises `StoreTaken` if the store could not be
        reached for a long time, because another machine may have taken the lease by then.
        """
        await self.acquired.wait()
        last_success_at = time.monotonic()
        while True:
            try:
                await self._renew_if_healthy()
                last_success_at = time.monotonic()
            except StoreTaken:
                self.lost.set()
                raise
            except Unavailable as exc:
                log.warning("lease: %s", exc)
                if time.monotonic() - last_success_at > MAX_OUTAGE_SECONDS:
                    self.lost.set()
                    raise StoreTaken(f"{self._machine} does not reach the store") from exc
            await asyncio.sleep(PAUSE_SECONDS)

    async def _is_node_reachable(self) -> bool:
        """Whether the Bitcoin node answers. Without a node, an operator cannot sign."""
        try:
            async with asyncio.timeout(self._takeover_after):
                await self._ping_node()
        except (GrailError, TimeoutError) as exc:
            log.warning("lease: no Bitcoin node, so another zone may take over: %s", exc)
            return False
        return True

    async def _renew_if_healthy(self) -> None:
        if self._active_enclaves and await self._is_node_reachable():
            await self._run_store_operation(lambda store: store.renew_lease(self._machine))
            return
        lease = await self._run_store_operation(RecordStore.read_lease)
        if lease.holder != self._machine:
            raise StoreTaken(f"store: failover: {lease.holder} works in place of {self._machine}")

    async def _run_store_operation[T](self, operation: Callable[[RecordStore], T]) -> T:
        def run_operation() -> T:
            self._store = self._store or open_store(self._store_location, durable=False)
            return operation(self._store)

        return await asyncio.get_running_loop().run_in_executor(self._thread, run_operation)

    def close(self) -> None:
        """Close the store."""
        self._thread.shutdown(cancel_futures=True)
        if self._store is not None:
            self._store.close()


class SingleMachineLease:
    """Replaces `ZoneLease` if the operator has only one machine. Its enclave works at once."""

    def __init__(self) -> None:
        self.lost = asyncio.Event()

    async def acquire(self) -> bool:
        """Return True at once."""
        return True

    async def try_renew(self) -> bool:
        """Return True."""
        return True

    def mark_enclave_active(self) -> AbstractContextManager[None]:
        """Do nothing, since there is no lease to renew."""
        return nullcontext()
