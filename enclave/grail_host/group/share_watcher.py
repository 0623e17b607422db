"""Makes sure that the members of the newest roster get their shares of the group key.

A roster is a list of operators. After a new one is on the chain, the hosts of its members take
turns at trying a *handover*, in which the old members deal new shares to the new members. If a
member was offline at that time, its host starts another handover when the member is back.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence
from dataclasses import dataclass

from grail.errors import Unavailable
from grail.protocol.requests.frames import (
    KEY_CARRIER,
    KEY_GROUP,
    STATUS,
    EpochSeat,
    Frame,
    Reply,
    Status,
)
from grail.protocol.requests.key_frames import CARRIED, KeyTerms, carried_frame, read_words
from grail.quorum.transport import Transport
from grail.types import OutPoint, XOnlyKey
from grail_host.group.key_handover import hand_over_group_key
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.members import Members
from grail_host.runtime.peers import Peers
from grail_host.runtime.periodic import ChangeSignal, run_periodically

POLL_SECONDS = 1.0
"""Seconds between two calls of `hand_over_if_due`."""

TURN_SECONDS = 5.0
"""Seconds that each host gets for its attempt, before the next host tries."""

MAX_BACKOFF_SECONDS = 600.0
"""Maximum number of seconds between two attempts, while a member is away."""

log = logging.getLogger("grail_host")


@dataclass(frozen=True, slots=True)
class _PermitTransport:
    """Sends frames to a roster's members, each with a permit that this host's enclave has signed.

    `signatures` has one permit for each member. `indices` has each member's index in `signatures`,
    which is also its number in `inner`.
    """

    inner: Transport
    indices: Sequence[int]
    carrier: XOnlyKey
    signatures: Sequence[bytes]

    async def ask(self, operator: int, frame: Frame) -> Reply:
        index = self.indices[operator]
        if frame.kind in CARRIED:
            frame = carried_frame(self.carrier, self.signatures[index], frame)
        return await self.inner.ask(index, frame)


class ShareWatcher:
    """Hands the key over to the newest roster when it is this host's turn."""

    def __init__(
        self,
        enclave: EnclaveClient,
        peers: Peers,
        *,
        pause: float = POLL_SECONDS,
        turn: float = TURN_SECONDS,
    ) -> None:
        self._enclave = enclave
        self._peers = peers
        self._pause = pause
        self._turn = turn
        self._completed_roster: OutPoint | None = None
        self._next_attempt: tuple[OutPoint | None, float] = (None, 0.0)
        """The newest roster's id, and the time at which this host makes its next attempt."""
        self._tries = 0
        self._is_pending = False

    async def run(self, changes: ChangeSignal | None = None) -> None:
        """Call `hand_over_if_due` after `changes`, and during a handover, until cancelled."""
        await run_periodically(
            "the key's shares",
            self.hand_over_if_due,
            self._pause,
            spread=0.2,
            changes=changes,
            has_work=lambda: self._is_pending,
        )

    async def hand_over_if_due(self) -> None:
        """Hand the key over, if members lack it and it is this host's turn."""
        status = await self._enclave.fetch_status()
        roster_id = status.roster
        index = status.index
        self._is_pending = False
        if index is None or not status.epoch:
            return
        if roster_id == self._completed_roster and status.seats[-1].begun:
            return  # finished, unless a restart makes the enclave begin the epoch again
        if not await self._may_need_handover(status.seats):
            self._completed_roster = roster_id
            return
        self._is_pending = True
        if self._next_attempt[0] != roster_id:
            hosts_ahead = (index + status.epoch) % len(status.keys)  # each epoch has another order
            self._next_attempt = (roster_id, time.monotonic() + hosts_ahead * self._turn)
            self._tries = 0
        if time.monotonic() < self._next_attempt[1]:
            return
        doublings = min(self._tries, 64)  # a float would overflow after a week of attempts
        wait = min(self._turn * 2.0**doublings, MAX_BACKOFF_SECONDS)
        self._tries += 1
        self._next_attempt = roster_id, time.monotonic() + wait
        if await self._run_handover(status):
            self._completed_roster = roster_id
            log.info("the key handover to the roster of epoch %d is complete", status.epoch)

    async def _may_need_handover(self, seats: Sequence[EpochSeat]) -> bool:
        """Whether there may be something to do for this host.

        True if the enclave lacks its share of the key, or has not begun to vote in the newest
        roster. Also True if it still has earlier shares: these are deleted once all members have
        their new shares, so they show that the handover is incomplete. An enclave that is new in
        the roster has no earlier shares that could show this, so the answer is always True for it.
        """
        *earlier, newest = (seat for seat in seats if seat.index is not None)
        if not earlier or not newest.begun or not await self._has_share(newest):
            return True
        others = [seat for seat in earlier if _make_key_terms(seat) != _make_key_terms(newest)]
        return any([await self._has_share(seat) for seat in others])

    async def _has_share(self, seat: EpochSeat) -> bool:
        reply = await self._enclave.ask(Frame(KEY_GROUP, _make_key_terms(seat).fields()))
        return bool(read_words(reply.unwrap()))

    async def _run_handover(self, status: Status) -> bool:
        """Hand the key over. Returns whether all members got shares from the same handover."""
        keys = sorted({key for seat in status.seats for key in seat.keys})
        reply = await self._enclave.ask(Frame(KEY_CARRIER, [bytes(key) for key in keys]))
        signatures = reply.unwrap()
        if not isinstance(signatures, list) or len(signatures) != len(keys):
            raise Unavailable("the enclave did not sign its host's permissions for the handover")
        async with self._peers.open_transport(keys) as transport:
            rosters = []
            for seat in status.seats:
                indices = tuple(map(keys.index, seat.keys))
                member_transport = _PermitTransport(transport, indices, status.key, signatures)
                rosters.append(Members.of(seat, member_transport, status))
            own_seat = status.seats[-1].keys.index(status.key) + 1
            await self._wait_until_roster_recorded(rosters[-1], status)
            return await hand_over_group_key(
                rosters, [seat.roster for seat in status.seats], own_seat
            )

    async def _wait_until_roster_recorded(self, members: Members, status: Status) -> None:
        """Wait briefly until all members have the newest roster on record.

        A member that does not know the roster yet refuses its share, and would need another
        handover.
        """
        deadline = time.monotonic() + self._turn
        while time.monotonic() < deadline:
            statuses = await members.ask(Frame(STATUS), Status.from_fields)
            if all(
                (peer_status.epoch or 0) >= (status.epoch or 0) for peer_status in statuses.values()
            ):
                return
            await asyncio.sleep(min(self._pause, 0.2))


def _make_key_terms(seat: EpochSeat) -> KeyTerms:
    return KeyTerms(seat.keys, seat.quorum)
