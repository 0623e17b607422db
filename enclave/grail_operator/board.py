"""The notices that a host keeps and passes on, and the operators who are its peers.

A host keeps a notice only if it has a reason to know its operator: the charter names him and the
network is not deployed yet, or his enclave has a seat, or the operator has agreed to admit him. So
strangers cannot fill the board, and get no token.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final, Self

from grail.codec import decode, encode
from grail.errors import DecodeError, GrailError, TooNew
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter
from grail.protocol.founding.notice import Notice
from grail.protocol.founding.proposal import Proposal
from grail.protocol.founding.statement import Statement
from grail.protocol.requests.frames import Keys, Status
from grail.protocol.roster.state import RosterState, Seat
from grail.quorum.notices import filter_valid_notices
from grail.storage.private_files import read_private, write_private
from grail.wire import U32, Serializable
from grail_host.runtime.card_peers import CardPeer
from grail_operator.folder import OperatorFolder

FORMAT: Final = 1


@dataclass(frozen=True)
class Known(Serializable):
    """The persistent state of a board.

    - `epoch`, `members`, `former`: the newest roster, and the keys of the roster before it, whose
      members hand over the group key. `epoch` is None until the deploy
    - `own`, `others`: the newest notices
    - `seeds`: the cards that a newcomer found by his invite
    - `seats`: those of `members` and `former`, as far as the enclave has had their rosters' texts
    """

    epoch: U32 | None = None
    members: Keys = ()
    former: Keys = ()
    own: Notice | None = None
    others: tuple[Notice, ...] = ()
    seeds: tuple[Card, ...] = ()
    seats: tuple[Seat, ...] = ()

    @classmethod
    def load(cls, folder: OperatorFolder) -> Self:
        """Read a folder's board. Raises `DecodeError`."""
        path = folder / "board"
        if (raw := read_private(path)) is None:
            return cls()
        try:
            version, fields = decode(raw)
            TooNew.check(path, version, FORMAT)
            return cls.from_fields(fields)
        except TooNew:
            raise
        except (GrailError, TypeError, ValueError) as exc:
            raise DecodeError(
                f"{path} is damaged: {exc}",
                hint="delete the file: other hosts have copies of the notices",
            ) from exc

    def save(self, folder: OperatorFolder) -> None:
        """Store the board. Raises `Unavailable`."""
        write_private(folder / "board", encode([FORMAT, self.fields()]), lasting=True)


@dataclass(frozen=True)
class Board:
    """One operator's notice board. `proposal` is the last one that the operator agreed to."""

    charter: Charter
    card: Card
    state: Known
    proposal: Proposal | None = None

    @classmethod
    def load(cls, folder: OperatorFolder) -> Self:
        """Read a folder's board. Raises `InvalidInput`."""
        return cls(
            folder.require_charter(), folder.read_card(), Known.load(folder), folder.read_proposal()
        )

    @property
    def pending_proposal(self) -> Proposal | None:
        """The proposal, until the chain has a roster for its epoch."""
        proposal = self.proposal
        epoch = self.state.epoch
        return proposal if proposal and proposal.last.epoch == epoch else None

    @property
    def is_founding(self) -> bool:
        """Whether this operator is a founder, and knows of no deploy."""
        return self.state.epoch is None and self.card in self.charter.cards

    @property
    def notices(self) -> tuple[Notice, ...]:
        """All notices, the operator's own first."""
        own_notice = self.state.own
        return self.state.others if own_notice is None else (own_notice, *self.state.others)

    @property
    def statements(self) -> list[Statement]:
        """The statements of all notices."""
        return [notice.statement for notice in self.notices]

    def is_admitted(self, notice: Notice) -> bool:
        """Whether there is a reason to know this notice's operator.

        An enclave vouches for whatever its host writes. So the card of a proposed seat must be the
        proposal's, and any other seat's card must have the name that the roster gives it.
        """
        state = self.state
        proposal = self.pending_proposal
        card = notice.card
        key = notice.enclave
        if state.epoch is None:
            return card in self.charter.cards
        if proposal is not None:
            for seat, agreed_card in zip(proposal.joining, proposal.cards, strict=True):
                if seat.key == key:
                    return card == agreed_card
        if any(seat.key == key and seat.owner != card.name for seat in state.seats):
            return False
        is_invited = proposal is not None and card in proposal.cards
        return is_invited or key in (*state.members, *state.former)

    @property
    def lacks_names(self) -> bool:
        """Whether `with_seats` has yet to be called with the newest roster."""
        return not {seat.key for seat in self.state.seats}.issuperset(self.state.members)

    def with_seats(self, roster: RosterState | None) -> Self:
        """Return the board with the seats of this roster, if it is the newest one."""
        old_state = self.state
        if roster is None or roster.epoch != old_state.epoch:
            return self
        former_seats = (
            s for s in old_state.seats if s.key in old_state.former and s.key not in roster.keys
        )
        return replace(
            self, state=replace(old_state, seats=(*roster.seats, *former_seats))
        ).with_notices(())

    def with_enclave_status(self, status: Status) -> Self:
        """Return the board with the rosters that the enclave has on record.

        A restarted enclave reads the rosters from the first one on, so older ones are ignored.
        """
        if status.epoch is None or status.epoch < (self.state.epoch or 0):
            return self
        former_keys = status.seats[-2].keys if len(status.seats) > 1 else ()
        state = replace(self.state, epoch=status.epoch, members=status.keys, former=former_keys)
        return replace(self, state=state).with_notices(())

    def with_notices(self, notices: Iterable[Notice]) -> Self:
        """Return the board with those of these notices that are valid, admitted and newer.

        There is one notice for each card key, and one for each enclave.
        """
        current_notices = [notice for notice in self.state.others if self.is_admitted(notice)]
        candidates = (n for n in notices if n not in current_notices and self.is_admitted(n))
        for new_notice in filter_valid_notices(candidates, self.charter):
            conflicts = [
                n
                for n in current_notices
                if n.card.key == new_notice.card.key or n.enclave == new_notice.enclave
            ]
            if new_notice.card.key != self.card.key and all(
                n.serial < new_notice.serial for n in conflicts
            ):
                current_notices = [
                    *(notice for notice in current_notices if notice not in conflicts),
                    new_notice,
                ]
        # another order would reopen all connections
        current_notices.sort(key=lambda notice: notice.card.key)
        return replace(self, state=replace(self.state, others=tuple(current_notices)))

    def list_contacts(self) -> list[Card]:
        """Return the cards of the hosts with which to exchange notices."""
        state = self.state
        cards = list(self.pending_proposal.cards if self.pending_proposal else ())
        if state.epoch is None or set(state.members) - {notice.enclave for notice in self.notices}:
            cards = [*self.charter.cards, *state.seeds, *cards]
        by_key = {card.key: card for card in (*cards, *(notice.card for notice in state.others))}
        return [card for key, card in by_key.items() if key != self.card.key]

    def list_peers(self) -> list[CardPeer]:
        """Return the hosts that get a token, and this one. An outsider has no other peers."""
        own_notice = self.state.own
        if own_notice is None:
            return []
        notices = self.notices if self.is_admitted(own_notice) else (own_notice,)
        return [CardPeer(n.card.key, n.card.url, n.card.certificate, n.enclave) for n in notices]
