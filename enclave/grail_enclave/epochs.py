"""One enclave's voting state for each roster (list of operators), and the change to the next.

An epoch is the time in which one roster decides. The enclave stores the voting state of each epoch
in its records: its votes, its promises not to vote in lower rounds, and its locks. So it can
continue after a restart. A lock is a quorum's decision to sign a transaction, and keeps the enclave
from signing a rival. A `Scope` is the context in which the messages of one epoch are valid.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from grail.codec import MAX_BYTES, decode, encode
from grail.crypto.frost import GroupKey
from grail.errors import Refused
from grail.rounds.acceptor import Acceptor
from grail.rounds.certificates import Decision
from grail.rounds.closing import Closing, Closings
from grail.rounds.messages import MAX_MESSAGE, BestHeader, Blocker, Family, Scope
from grail.types import OutPoint, XOnlyKey
from grail.wire import U16
from grail_enclave.group_key import GroupKeys
from grail_enclave.membership import Membership, terms_of
from grail_enclave.records import Records

VOTES, BEGUN, CLOSED, END = b"votes/", b"begun/", b"closed/", b"end/"
"""Prefixes for the names of records. Each prefix is followed by the id of a roster."""

YES = b"\x01"


class Epochs:
    """The voting states of all rosters that contain this enclave. Iteration is oldest first.

    A voting state is kept even if a reorganisation removes its roster. If the roster comes back,
    the enclave must still know how it voted.
    """

    def __init__(
        self,
        key: XOnlyKey,
        members: Membership,
        keys: GroupKeys,
        make: Callable[[tuple[Scope, ...]], Acceptor],
        *,
        records: Records,
    ) -> None:
        """`make` creates an epoch's voting state, from the scopes of all epochs up to that one."""
        self._key = key
        self._members = members
        self._keys = keys
        self._make = make
        self._records = records
        self._states: dict[Scope, Acceptor] = {}
        self._closings: dict[Scope, Closings] = {}
        self._ends: dict[tuple[OutPoint, int], Closing] = {}

    def __iter__(self) -> Iterator[Acceptor]:
        return iter(self._states.values())

    def body(self, wanted: Family) -> Blocker | None:
        """Return the decision and the signing request of a transaction, if an epoch knows them.

        One epoch may know only the decision, while a later epoch also knows the request.
        """
        known = filter(None, (state.body(wanted) for state in self))
        return max(known, key=lambda told: (bool(told.decision), bool(told.body)), default=None)

    def keep(self) -> None:
        """Write all changes to the records. This must happen before an answer is sent."""
        for scope, state in self._states.items():
            if not self._records.kept:
                state.memory.changed.clear()
                state.memory.relocked.clear()
                continue
            for name, value in state.take_changes().items():
                table = VOTES + scope.roster.serialize()
                if value is None:
                    self._records.delete(table + name)
                else:
                    self._records.put(table + name, value)

    def resume(self) -> None:
        """Continue the epochs that began before a restart. Begin epoch 0 once zkBTC is deployed.

        Each later epoch begins in `take()`, when the closing messages of a quorum have arrived.
        """
        for epoch in self._members.epochs():
            try:
                scope = self._members.scope(epoch)
            except Refused:
                continue  # voting is not safe with this number of members and this quorum
            begun = self._records.get(BEGUN + scope.roster.serialize()) is not None
            if scope not in self._states and (epoch == 0 or begun):
                self._begin(scope, self._new(epoch))

    def close(
        self, ended: OutPoint, group: GroupKey, held: Sequence[bytes], best: BestHeader
    ) -> Closing:
        """End an epoch, and return the closing message.

        The closing message lists this enclave's locks, which the next roster inherits. In `held`, a
        quorum of the newest roster must have signed that they have shares of the group key. Raises
        `Refused`. An enclave in which the epoch never began refuses with EpochBegins, because its
        closing message would lack the locks of earlier epochs.
        """
        epoch, newest = self._number(ended), self._members.newest()
        if epoch == newest.epoch:
            raise Refused("RosterInvalid", "no later roster is on record", got=f"epoch {epoch}")
        self._keys.require_held(terms_of(newest), newest.epoch, group, held, newest.quorum)
        state = self._states.get(self._members.scope(epoch))
        if state is None:
            raise _not_begun(epoch)
        closing = state.close(best)
        self._records.put(CLOSED + ended.serialize(), YES)
        return closing

    def take(self, closing: Closing) -> None:
        """Take a member's closing message. With those of a quorum, the next epoch begins.

        Later messages may show that an inherited lock is no longer binding. Raises `Refused`.
        """
        ended = closing.close.head.roster
        began = self._members.began
        if ended not in began[:-1]:
            raise Refused(
                "RosterInvalid", "no epoch follows the one that the message closes", got=str(ended)
            )
        epoch = began.index(ended) + 1
        *before, scope = map(self._members.scope, range(epoch + 1))
        if self._key not in scope.keys or self.told(closing.close.head.sender, ended):
            return
        gathered, begun = self._gathered(before, scope), self._states.get(scope)
        gathered.take(closing)
        state = begun or self._new(epoch)
        if gathered.complete(state.expelled()):
            locks = gathered.locks(state.expelled())
            if begun is None:
                self._inherit(state, locks, before)
                self._begin(scope, state)  # only after the earlier locks were inherited
            else:
                begun.disinherit(locks)
        if scope in self._states:
            for sender, said in gathered.messages.items():
                self._ends[ended, sender] = said
                self._records.put(_end(ended, sender), encode(said.fields()))
        if len(gathered.messages) == before[-1].n:
            del self._closings[scope]

    def _inherit(self, state: Acceptor, locks: Sequence[Decision], before: Sequence[Scope]) -> None:
        last = self._states.get(before[-1])
        if last is not None:
            state.log = last.log.copy()  # keep the known spends in blocks
        spent = {scope.roster for scope in before}  # these ids are outpoints that are now spent
        state.inherit([lock for lock in locks if spent.isdisjoint(lock.outpoints)], last)

    def _gathered(self, before: Sequence[Scope], scope: Scope) -> Closings:
        """Return the closing messages of the epoch before `scope` that are known so far."""
        if scope not in self._closings:
            known = Closings(before)
            for operator in range(before[-1].n):
                if (said := self.told(operator, before[-1].roster)) is not None:
                    known.take(said)
            self._closings[scope] = known
        return self._closings[scope]

    def told(self, operator: U16, roster: OutPoint) -> Closing | None:
        """Return an operator's stored closing message, or None.

        A member that was offline needs these messages to begin the next epoch.
        """
        kept = self._records.get(_end(roster, operator))
        if kept is not None and (roster, operator) not in self._ends:
            said = Closing.from_fields(decode(kept, max_bytes=MAX_BYTES + MAX_MESSAGE))
            self._ends[roster, operator] = said
        return self._ends.get((roster, operator))

    def acting(self, height: int) -> Acceptor:
        """Return the voting state of the roster that decides at this height.

        Raises `Refused` ViewStale, RosterInvalid, EpochBegins or NotMember.
        """
        epoch = self._members.record.deciding(height)
        found = self._states.get(self._members.scope(0 if epoch is None else epoch.number))
        if found is not None:
            return found
        if epoch is not None and self._key in epoch.roster.keys:
            raise _not_begun(epoch.number)
        raise Refused(
            "NotMember",
            "this enclave's key is not in the roster that decides",
            got=str(self._key),
            expected="a key of that roster",
        )

    def begun(self, epoch: int) -> bool:
        """Return whether this enclave has begun to vote in an epoch."""
        try:
            return self._members.scope(epoch) in self._states
        except Refused:
            return False

    def _number(self, roster: OutPoint) -> int:
        """Return the epoch of the roster with this id."""
        self._members.scope(0)
        for epoch in self._members.epochs():
            if self._members.scope(epoch).roster == roster:
                return epoch
        raise Refused("ViewStale", "this enclave is in no roster with this id", got=str(roster))

    def _new(self, epoch: int) -> Acceptor:
        return self._make(tuple(map(self._members.scope, range(epoch + 1))))

    def _begin(self, scope: Scope, state: Acceptor) -> None:
        """Begin to vote in an epoch. Continue from the stored voting state, if there is one."""
        roster = scope.roster.serialize()
        if kept := self._records.items(VOTES + roster):
            prefix = len(VOTES + roster)
            state.restore([(name[prefix:], value) for name, value in kept])
        state.closed = self._records.get(CLOSED + roster) is not None
        self._records.put(BEGUN + roster, YES)
        self._states[scope] = state


def _end(roster: OutPoint, operator: int) -> bytes:
    return END + roster.serialize() + operator.to_bytes(2, "big")


def _not_begun(epoch: int) -> Refused:
    return Refused(
        "EpochBegins",
        f"epoch {epoch} begins once the previous one is closed",
        expected="closing messages from a quorum of the previous roster",
        hint="try again: the change of roster takes a few seconds",
    )
