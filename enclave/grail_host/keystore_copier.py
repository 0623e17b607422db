"""Fetches the keystore entries that this operator's enclave lacks.

An entry is a secret that the operators keep for a user. An enclave lacks an entry if the enclave
was offline when the entry was written, or joined later. The host fetches the entry from another
operator (a *member*). Entries are encrypted, and each enclave checks who wrote an entry, so any
host may carry them.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from secrets import token_bytes
from typing import Annotated, Final

from grail.errors import DecodeError, Unavailable
from grail.quorum.transport import Transport
from grail.requests.frames import KEYSTORE_GET, KEYSTORE_LIST, KEYSTORE_PUT, Frame, Reply
from grail.types import XOnlyKey
from grail.wire import U32, Most, read
from grail_host.enclave_line import EnclaveLine
from grail_host.peers import Peers
from grail_host.periodic import run_periodically

PAUSE: Final = 60.0
"""Seconds between two calls of `look`, each of which asks one other member."""

LONGEST: Final = 60.0
"""Timeout for one call of `look`, since the other member may be slow."""

MOST: Final = 200
"""Maximum number of entries that one call of `look` requests."""

NOBODY: Final = XOnlyKey(bytes(XOnlyKey.SIZE))
"""The lowest possible key. Asking for the entries after this key lists all entries."""

Page = Annotated[tuple[tuple[XOnlyKey, U32], ...], Most(10_000)]

log = logging.getLogger("grail_host")


class EntryCopier:
    """Copies the entries that an enclave lacks."""

    def __init__(self, enclave: EnclaveLine, peers: Peers) -> None:
        self._enclave = enclave
        self._peers = peers

    async def run(self) -> None:
        """Call `look` at intervals until cancelled. Errors are logged."""
        await run_periodically("entries of the keystore", self.look, PAUSE, spread=0.5)

    async def look(self) -> None:
        """Copy missing entries from one other member. Raises `Unavailable` or `Refused`."""
        status = await self._enclave.status()
        # After a change of operators, the previous ones may have entries that no new one has yet.
        members = sorted({key for seat in status.seats[-2:] for key in seat.keys} - {status.key})
        if not members:
            return
        member = random.SystemRandom().choice(members)
        async with self._peers.ranked([member]) as transport:
            try:
                async with asyncio.timeout(LONGEST):
                    copied = await self._copy(transport)
            except TimeoutError as exc:
                raise Unavailable(f"{member} took longer than {LONGEST:g} s") from exc
        if copied:
            log.info("copied %d entries of the keystore from %s", copied, member)

    async def _copy(self, other: Transport) -> int:
        """Copy missing entries from a member. Returns the number of copied entries.

        Entries are listed in the order of their owners' keys. Each call begins at a random key.
        With a fixed start, every call could use up its `MOST` requests on the same entries: those
        that this enclave refuses, or that a lying member lists but does not have.
        """
        own = dict([each async for each in _listed(self._enclave.ask)])
        asked = copied = 0
        async for owner, version in _listed(partial(other.ask, 0), XOnlyKey(token_bytes(32))):
            if version <= own.get(owner, -1):
                continue
            entry = (await other.ask(0, Frame(KEYSTORE_GET, bytes(owner)))).unwrap()
            if entry is not None:
                reply = await self._enclave.ask(Frame(KEYSTORE_PUT, entry))
                copied += reply.refusal is None
            asked += 1
            if asked == MOST:
                break
        return copied


async def _listed(
    ask: Callable[[Frame], Awaitable[Reply]], first: XOnlyKey = NOBODY
) -> AsyncIterator[tuple[XOnlyKey, int]]:
    """The owner and version of each entry: those after the key `first`, then those up to it."""
    for start, end in ((first, None), (NOBODY, first)):
        after = start
        while page := read(Page, (await ask(Frame(KEYSTORE_LIST, bytes(after)))).unwrap(), "list"):
            for owner, version in page:
                if owner <= after:
                    raise DecodeError(
                        "entries: the list is not sorted, or begins before the requested key"
                    )
                if end is not None and owner > end:
                    return
                yield owner, version
                after = owner
