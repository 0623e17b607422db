"""Asks the members of a roster (list of operators), and finds out which of them hold key shares.

A dealing is one distribution of shares of the group key. A seat is a member's number in a roster,
counted from 1.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence, Sized
from dataclasses import dataclass, field
from typing import Any

import anyio

from grail.crypto import schnorr
from grail.errors import GrailError, Incorrect, Unavailable
from grail.protocol.requests.frames import (
    KEY_GROUP,
    EpochSeat,
    Frame,
    Status,
)
from grail.protocol.requests.key_frames import (
    KeyTerms,
    Word,
    read_words,
)
from grail.quorum.transport import Transport

ConfirmedDealing = tuple[bytes, dict[int, bytes]]
"""The public data of a dealing, and the signatures of the members who hold a share, by seat."""


GRACE_SECONDS = 2.0
"""Once a quorum has answered, after t seconds, wait t + `GRACE_SECONDS` more for the others."""


@dataclass(frozen=True, slots=True)
class Members:
    """The members of one roster, with a connection to their enclaves.

    - `terms`: the keys of all members, and the quorum
    - `seats`: the members that can be asked, in the order of `transport`
    - `epoch`: the number of the newest roster. Its epoch is the time in which it decides.

    A member that does not answer in time is not asked again. So a machine that hangs delays the
    handover by one timeout only. The timeout is short, because the operators vote for nothing new
    until the handover is complete.
    """

    terms: KeyTerms
    transport: Transport
    seats: tuple[int, ...]
    network: bytes
    epoch: int
    _silent: set[int] = field(default_factory=set)

    @classmethod
    def of(
        cls, roster: EpochSeat, transport: Transport, status: Status, seats: Sequence[int] = ()
    ) -> Members:
        """The members of a roster that an enclave has on record. `seats` selects some of them."""
        terms = KeyTerms(roster.keys, roster.quorum)
        selected_seats = tuple(seats or range(1, len(roster.keys) + 1))
        return cls(terms, transport, selected_seats, status.network, status.seats[-1].epoch)

    async def ask[Read](self, frame: Frame, parse_reply: Callable[[Any], Read]) -> dict[int, Read]:
        """Send a request to all members. Returns the answers by seat, without rejections."""
        answers: dict[int, Read] = {}
        started_at = anyio.current_time()
        pending_seats = set(self.seats) - self._silent
        pending_at_quorum = len(pending_seats) - self.terms.quorum

        async with anyio.create_task_group() as group:

            async def ask_member(seat: int) -> None:
                try:
                    reply = await self.transport.ask(self.seats.index(seat), frame)
                    answers[seat] = parse_reply(reply.unwrap())
                except Unavailable:
                    return
                except GrailError:
                    pass
                pending_seats.discard(seat)
                if len(pending_seats) == pending_at_quorum:
                    now = anyio.current_time()
                    group.cancel_scope.deadline = now + (now - started_at) + GRACE_SECONDS

            for seat in sorted(pending_seats):
                group.start_soon(ask_member, seat)
        self._silent.update(pending_seats)
        return dict(sorted(answers.items()))

    def is_valid_confirmation(self, seat: int, confirmation: Word) -> bool:
        """Whether the member's enclave has signed this confirmation that it has a share."""
        group, signature = confirmation
        digest = self.terms.held_digest(self.network, self.epoch, group)
        try:
            schnorr.verify(self.terms.keys[seat - 1], digest, signature)
        except Incorrect:
            return False
        return True


async def dealings_of(members: Members) -> list[ConfirmedDealing]:
    """The dealings of which a quorum of the members holds shares.

    The dealing with the most members comes first. If several dealings have the same number of
    members, all hosts choose the same order.
    """
    answers = await members.ask(Frame(KEY_GROUP, members.terms.fields()), read_words)
    signatures_by_group: dict[bytes, dict[int, bytes]] = {}
    for seat, confirmations in answers.items():
        for confirmation in confirmations:
            if members.is_valid_confirmation(seat, confirmation):
                signatures_by_group.setdefault(confirmation[0], {})[seat] = confirmation[1]
    dealings = [
        dealing
        for dealing in signatures_by_group.items()
        if len(dealing[1]) >= members.terms.quorum
    ]
    return sorted(dealings, key=lambda dealing: (-len(dealing[1]), dealing[0]))


def proof_of(dealing: ConfirmedDealing, members: Members) -> Sequence[object]:
    """The proof of who holds a share of a dealing, as fields for a frame."""
    group, signatures = dealing
    return [group, [signatures.get(seat, b"") for seat in range(1, len(members.terms.keys) + 1)]]


def require_quorum(answers: Sized, members: Members, action: str) -> None:
    """Raise `Unavailable` if fewer members than a quorum did `action`."""
    if len(answers) < members.terms.quorum:
        raise Unavailable(
            f"only {len(answers)} members {action}, expected {members.terms.quorum}",
            hint="check that the other operators' hosts are up, and read their logs",
        )
