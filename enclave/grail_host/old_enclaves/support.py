"""Runs the parts of a host that only an enclave of release 0.3 needs."""

from __future__ import annotations

import asyncio
import logging

from grail.bitcoin.spv import is_coinbase
from grail.bitcoin.tx import Tx
from grail.errors import GrailError, Refused
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail_host.old_enclaves.conflicts import Conflicts
from grail_host.old_enclaves.ended_epoch import EndedEpoch
from grail_host.serving.service import PRECHECKED, REQUESTS
from grail_host.storage.journal import Journal

FIRST_STEPS = (frames.VOTE, frames.OPEN, frames.PROMISE)

log = logging.getLogger("grail_host")


class OldEnclave:
    """Tells the enclave of the spends that end its locks. It is a `FrameObserver`."""

    def __init__(self, conflicts: Conflicts, ended: EndedEpoch, journal: Journal) -> None:
        self._conflicts = conflicts
        self._ended = ended
        self._journal = journal

    async def run(self) -> None:
        """Run the background loops until cancelled."""
        await asyncio.gather(self._conflicts.run(), self._ended.run(), self._rewatch_journal())

    async def before(self, frame: Frame) -> None:
        """Report new conflicts before a request for a vote. Raises `Refused` for a false one."""
        if frame.kind in PRECHECKED:
            await self._conflicts.look()
        elif frame.kind == frames.SPENT and _reports_a_coinbase(frame):
            # All coinbases name the same input, so the enclave would take them for conflicts.
            raise Refused("FrameInvalid", "a coinbase spends nothing", got="a coinbase")

    async def after(self, frame: Frame, reply: Reply) -> None:
        """Watch for spends that conflict with the request, or with the rival that blocked it."""
        if reply.blocker is not None and reply.blocker.body:
            decided = bool(reply.blocker.decision)
            await self._conflicts.watch(reply.blocker.body, late=True, decided=decided)
        elif reply.refusal is None and frame.kind in REQUESTS:
            # A request to sign may come long after the vote. Then the host must search past blocks
            # again, since one of them may contain a conflicting transaction.
            late = frame.kind not in FIRST_STEPS
            decided = frame.kind in (frames.COMMIT, frames.SHARE)
            request = REQUESTS[frame.kind](frame.body)
            await self._conflicts.watch(request, late=late, decided=decided)

    async def _rewatch_journal(self) -> None:
        """After a restart, watch the transactions in the journal again.

        The enclave needs the header of a block with a conflict, so this method first waits until
        `Conflicts` has sent the headers.
        """
        requests = [frames.read_sign(frame.body)[1] for frame in self._journal.frames()]
        await self._conflicts.looked.wait()
        for request in requests:
            try:
                await self._conflicts.watch(request, late=True, decided=True)
            except GrailError as exc:
                log.warning("could not search blocks for spends: %s", exc)


def _reports_a_coinbase(frame: Frame) -> bool:
    raw = frame.body[0] if isinstance(frame.body, list) and frame.body else None
    return isinstance(raw, bytes) and is_coinbase(Tx.parse(raw))
