"""Keeps an operator's journal in a database that all of the operator's machines share.

The journal lists transactions that a quorum voted for, and that the operator may have to finish.
Each is stored as a frame, a request to the enclave. If a machine fails, the machine that takes over
finds them here.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from grail.errors import Unavailable
from grail.protocol.requests.frames import Frame
from grail.protocol.rounds.messages import Family
from grail_host.storage.journal import CommitJournal, parse_commit_frame
from grail_host.storage.record_store import RecordStore, open_store

log = logging.getLogger("grail_host")


class StoreJournal(CommitJournal):
    """Writes frames to the database in a background thread. Unwritten frames stay in memory."""

    def __init__(self, store_location: str) -> None:
        super().__init__()
        self._store_location = store_location
        self._store: RecordStore | None = None
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="grail-journal")

    def flush(self) -> None:
        """Have the background thread move the frames from memory to the database."""
        for family in list(self.kept):
            self._submit_store_operation(partial(self._persist_frame, family))

    def _persist_frame(self, family: Family, store: RecordStore) -> None:
        frame = self.kept.get(family)
        if frame is not None:
            store.put_frame(family, time.time_ns(), frame.raw)
            if self.kept.get(family) is frame:
                self.kept.pop(family, None)

    def drop(self, family: Family) -> None:
        """Delete the frame of a transaction that the host no longer watches."""
        super().drop(family)
        self._submit_store_operation(lambda store: store.drop_frame(family))

    def frames(self) -> list[Frame]:
        """The frames that this operator's hosts have stored, oldest first."""
        try:
            raw_frames = self._thread.submit(
                lambda: self._get_or_open_store().list_frames()
            ).result()
        except Unavailable as exc:
            log.warning("journal: %s", exc)
            return []
        return [entry[1] for raw in raw_frames if (entry := parse_commit_frame(raw)) is not None]

    def close(self) -> None:
        """Finish the writes that wait, and close the database."""
        self._thread.shutdown()
        if self._store is not None:
            self._store.close()

    def _submit_store_operation(self, operation: Callable[[RecordStore], None]) -> None:
        def run_operation() -> None:
            try:
                operation(self._get_or_open_store())
            except Unavailable as exc:
                log.warning("journal: %s", exc)

        self._thread.submit(run_operation)

    def _get_or_open_store(self) -> RecordStore:
        self._store = self._store or open_store(self._store_location, durable=False)
        return self._store
