"""A proposal for the next roster, which operators pass round and agree to."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

from grail.errors import FoundingInvalid
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import check_distinct
from grail.protocol.founding.text import Document
from grail.protocol.roster.state import RosterState, Seat
from grail.protocol.rounds.messages import MAX_OPERATORS, Digest
from grail.wire import Max


@dataclass(frozen=True)
class Proposal(Document):
    """The roster that is to follow `last`, and the cards of those who join, in the seats' order.

    Raises `FoundingInvalid` if the cards are not those of the new seats.
    """

    KIND = "proposal"

    charter: Digest
    last: RosterState
    proposed: RosterState
    cards: Annotated[tuple[Card, ...], Max(MAX_OPERATORS)]

    def __post_init__(self) -> None:
        check_distinct(self.cards)
        pairs = zip(self.cards, self.joining, strict=False)
        if len(self.cards) != len(self.joining) or any(c.seat(s.key) != s for c, s in pairs):
            raise FoundingInvalid(
                "CardSwapped",
                "the proposal's cards do not match its new seats",
                got=", ".join(card.name for card in self.cards) or "none",
                expected=", ".join(seat.owner for seat in self.joining) or "none",
            )

    @property
    def joining(self) -> tuple[Seat, ...]:
        """The seats of enclaves that the last roster does not have."""
        return tuple(seat for seat in self.proposed.seats if seat.key not in self.last.keys)

    @property
    def leaving(self) -> tuple[Seat, ...]:
        """The seats of enclaves that the proposed roster no longer has."""
        return tuple(seat for seat in self.last.seats if seat.key not in self.proposed.keys)
