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
from grail_host.runtime.card_peers import Peer
from grail_operator.folder import Folder

FORMAT: Final = 1


@dataclass(frozen=True)
class Known(Serializable):
    """What a board stores.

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
    def load(cls, folder: Folder) -> Self:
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
                f"{path} is damaged: {exc}", hint="delete it: other hosts have the notices"
            ) from exc

    def keep(self, folder: Folder) -> None:
        """Store the board. Raises `Unavailable`."""
        write_private(folder / "board", encode([FORMAT, self.fields()]), lasting=True)


@dataclass(frozen=True)
class Board:
    """One operator's board. `proposal` is the last one that he has agreed to."""

    charter: Charter
    card: Card
    known: Known
    proposal: Proposal | None = None

    @classmethod
    def load(cls, folder: Folder) -> Self:
        """Read a folder's board. Raises `InvalidInput`."""
        return cls(folder.accepted(), folder.card(), Known.load(folder), folder.proposal())

    @property
    def pending(self) -> Proposal | None:
        """The proposal, until the chain has a roster for its epoch."""
        proposal, epoch = self.proposal, self.known.epoch
        return proposal if proposal and proposal.last.epoch == epoch else None

    @property
    def is_founding(self) -> bool:
        """Whether this operator is a founder, and knows of no deploy."""
        return self.known.epoch is None and self.card in self.charter.cards

    @property
    def notices(self) -> tuple[Notice, ...]:
        """All notices, the operator's own first."""
        own = self.known.own
        return self.known.others if own is None else (own, *self.known.others)

    @property
    def statements(self) -> list[Statement]:
        """The statements of all notices."""
        return [notice.statement for notice in self.notices]

    def admits(self, notice: Notice) -> bool:
        """Whether there is a reason to know this notice's operator.

        An enclave vouches for whatever its host writes. So the card of a proposed seat must be the
        proposal's, and any other seat's card must have the name that the roster gives it.
        """
        known, pending, card, key = self.known, self.pending, notice.card, notice.enclave
        if known.epoch is None:
            return card in self.charter.cards
        if pending is not None:
            for seat, agreed in zip(pending.joining, pending.cards, strict=True):
                if seat.key == key:
                    return card == agreed
        if any(seat.key == key and seat.owner != card.name for seat in known.seats):
            return False
        is_invited = pending is not None and card in pending.cards
        return is_invited or key in (*known.members, *known.former)

    @property
    def lacks_names(self) -> bool:
        """Whether `named` has yet to be called with the newest roster."""
        return not {seat.key for seat in self.known.seats}.issuperset(self.known.members)

    def named(self, state: RosterState | None) -> Self:
        """Return the board with the seats of this roster's text, if it is the newest one."""
        known = self.known
        if state is None or state.epoch != known.epoch:
            return self
        left = (s for s in known.seats if s.key in known.former and s.key not in state.keys)
        return replace(self, known=replace(known, seats=(*state.seats, *left))).heard(())

    def after(self, status: Status) -> Self:
        """Return the board with the rosters that the enclave has on record.

        A restarted enclave reads the rosters from the first one on, so older ones are ignored.
        """
        if status.epoch is None or status.epoch < (self.known.epoch or 0):
            return self
        former = status.seats[-2].keys if len(status.seats) > 1 else ()
        known = replace(self.known, epoch=status.epoch, members=status.keys, former=former)
        return replace(self, known=known).heard(())

    def heard(self, notices: Iterable[Notice]) -> Self:
        """Return the board with those of these notices that are valid, admitted and newer.

        There is one notice for each card key, and one for each enclave.
        """
        kept = [each for each in self.known.others if self.admits(each)]
        wanted = (n for n in notices if n not in kept and self.admits(n))
        for new in filter_valid_notices(wanted, self.charter):
            rivals = [n for n in kept if n.card.key == new.card.key or n.enclave == new.enclave]
            if new.card.key != self.card.key and all(n.serial < new.serial for n in rivals):
                kept = [*(each for each in kept if each not in rivals), new]
        kept.sort(key=lambda each: each.card.key)  # another order would reopen all connections
        return replace(self, known=replace(self.known, others=tuple(kept)))

    def contacts(self) -> list[Card]:
        """Return the cards of the hosts with which to exchange notices."""
        known = self.known
        cards = list(self.pending.cards if self.pending else ())
        if known.epoch is None or set(known.members) - {each.enclave for each in self.notices}:
            cards = [*self.charter.cards, *known.seeds, *cards]
        by_key = {card.key: card for card in (*cards, *(each.card for each in known.others))}
        return [card for key, card in by_key.items() if key != self.card.key]

    def peers(self) -> list[Peer]:
        """Return the hosts that get a token, and this one. An outsider has no other peers."""
        own = self.known.own
        if own is None:
            return []
        notices = self.notices if self.admits(own) else (own,)
        return [Peer(n.card.key, n.card.url, n.card.certificate, n.enclave) for n in notices]
