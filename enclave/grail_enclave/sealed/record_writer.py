"""Encrypts an enclave's changed records, and waits for the host to store them before each reply.

So after a restart, the enclave knows everything that it promised in a reply. If several replies are
waiting, their changes are stored together. Changes that are too large for one call, such as all
records under a new key, go to the host in parts, and still take effect all at once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from itertools import chain, repeat
from typing import Final

from grail.errors import DecodeError, StoreTaken, Unavailable
from grail_enclave.sealed.sealing import Sealing
from grail_enclave.state.records import Records
from grail_enclave.system.host_calls import COMMIT, STAGE, WRITE, HostClient

PAUSES: Final = (0.05, 0.2, 0.5, 1.0)
"""Number of seconds to wait after each of the first failed attempts. Each later pause is two
seconds."""

PART_BYTES: Final = 1 << 24
PART_ROWS: Final = 1 << 14
"""Maximum size of one call with changes. A single row may be larger than `PART_BYTES`."""

Row = tuple[bytes, bytes | None]


class Keeper:
    """Sends the changes of `records` to the host for storage.

    - `opening`: the number that each write must show. This process got it by opening the store.
    - `unsealed`: rows to write without encryption, in the first write. None deletes a row.
    - `lost`: a future that raises `StoreTaken` if another enclave of the operator has opened the
      store. This enclave can then promise nothing more, and must end.
    """

    def __init__(
        self,
        line: HostClient,
        opening: int,
        records: Records,
        sealing: Sealing,
        unsealed: Mapping[bytes, bytes | None],
    ) -> None:
        self._host = line
        self._opening = opening
        self._records = records
        self._sealing = sealing
        self._waiting = dict(unsealed)
        self._changes = self._stored = 0
        self._write_lock = asyncio.Lock()
        self.lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def keep(self) -> None:
        """Return once the host has stored all present changes. Raises `StoreTaken`."""
        if changes := self._records.take_changes():
            self._waiting |= self._sealing.encrypt_changes(changes)
            self._changes += 1
        target = self._changes
        while self._stored < target:
            async with self._write_lock:
                if self._stored < target:
                    await self._flush_with_retries()

    async def _flush_with_retries(self) -> None:
        """Send all waiting changes to the host, and retry until they are stored."""
        batch, changes = self._waiting, self._changes
        self._waiting = {}
        try:
            for pause in chain(PAUSES, repeat(2.0)):
                try:
                    await self._write_batch(batch)
                except (Unavailable, DecodeError) as exc:
                    if isinstance(exc, StoreTaken):
                        if not self.lost.done():
                            self.lost.set_exception(exc)
                        raise
                    await asyncio.sleep(pause)
                else:
                    self._stored = changes
                    return
        except BaseException:
            self._waiting = batch | self._waiting
            raise

    async def _write_batch(self, batch: Mapping[bytes, bytes | None]) -> None:
        """Have the host store all rows or none. After a failure, this can be called again."""
        parts = list(_split_batch(batch))
        if len(parts) == 1:
            await self._host.ask(WRITE, [self._opening, parts[0]])
            return
        for number, part in enumerate(parts):
            await self._host.ask(STAGE, [self._opening, number == 0, part])
        await self._host.ask(COMMIT, [self._opening, len(batch)])


def _split_batch(batch: Mapping[bytes, bytes | None]) -> Iterator[list[Row]]:
    """Divide the rows into one or more parts, each small enough for one call."""
    part, size = list[Row](), 0
    for name, value in batch.items():
        length = len(name) + len(value or b"")
        if part and (size + length > PART_BYTES or len(part) == PART_ROWS):
            yield part
            part, size = [], 0
        part.append((name, value))
        size += length
    yield part
