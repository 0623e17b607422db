"""One enclave's voting state for each roster (list of operators).

An epoch is the time in which one roster decides. The enclave stores the voting state of each epoch
in its records: its votes, its promises not to vote in lower rounds, and its locks. So it can
continue after a restart. A lock is a quorum's decision to sign a transaction, and keeps the enclave
from signing a rival until the next block. A new epoch begins without locks. A `Scope` is the
context in which the messages of one epoch are valid.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from grail.crypto.frost import GroupKey
from grail.errors import Refused
from grail.protocol.rounds.closing import Closing
from grail.protocol.rounds.messages import BestHeader, Blocker, Family, Scope
from grail.protocol.rounds.voting import Acceptor
from grail.types import OutPoint, XOnlyKey
from grail_enclave.group.group_key import GroupKeys
from grail_enclave.group.membership import Membership, terms_of
from grail_enclave.state.records import Records

VOTES = b"votes/"
"""Prefix for the names of records. It is followed by the id of a roster."""

PRUNED = b"pruned/"
"""Prefix of the records that mark an epoch whose votes were deleted, by the id of its roster."""

OF_AN_EPOCH = (VOTES, b"begun/", b"closed/", b"end/")
"""Prefixes of the records that are deleted with an epoch. Earlier versions wrote the last three."""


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
        self._create_acceptor = make
        self._records = records
        self._states: dict[Scope, Acceptor] = {}
        self._pruned = {name.removeprefix(PRUNED) for name, _ in records.items(PRUNED)}

    def __iter__(self) -> Iterator[Acceptor]:
        return iter(self._states.values())

    def body(self, wanted: Family) -> Blocker | None:
        """Return the decision and the signing request of a transaction, if an epoch knows them."""
        blockers = filter(None, (state.body(wanted) for state in self))
        return max(blockers, key=lambda each: (bool(each.decision), bool(each.body)), default=None)

    def store_changes(self) -> None:
        """Write all changes to the records. This must happen before an answer is sent."""
        for scope, state in self._states.items():
            if not self._records.kept:
                state.memory.changed.clear()
                state.memory.relocked.clear()
                continue
            for name, value in state.take_changes().items():
                prefix = VOTES + scope.roster.serialize()
                if value is None:
                    self._records.delete(prefix + name)
                else:
                    self._records.put(prefix + name, value)

    def resume(self) -> None:
        """Load or create the voting state of each epoch on record that has this enclave."""
        for epoch in self._members.epochs():
            try:
                scope = self._members.scope(epoch)
            except Refused:
                continue  # voting is not safe with this number of members and this quorum
            if epoch < self._members.newest().epoch - 1:
                self._delete_votes(scope)
            if scope not in self._states:
                state = self._create_acceptor(tuple(map(self._members.scope, range(epoch + 1))))
                prefix = VOTES + scope.roster.serialize()
                if stored := self._records.items(prefix):
                    state.restore([(name[len(prefix) :], value) for name, value in stored])
                self._states[scope] = state

    def _delete_votes(self, scope: Scope) -> None:
        """Delete the votes of an epoch that two later rosters have followed.

        The enclave never votes in that epoch again, even if its host hides the later rosters.
        """
        roster = scope.roster.serialize()
        if roster not in self._pruned:
            self._pruned.add(roster)
            self._records.put(PRUNED + roster, b"")
            self._states.pop(scope, None)
            for prefix in OF_AN_EPOCH:
                for name, _ in self._records.items(prefix + roster):
                    self._records.delete(name)

    def close(
        self, ended: OutPoint, group: GroupKey, held: Sequence[bytes], best: BestHeader
    ) -> Closing:
        """Return the closing message that enclaves of release 0.3 need to begin the next epoch.

        In `held`, a quorum of the newest roster must have signed that they have shares of the group
        key. Raises `Refused`.
        """
        epoch, newest = self._find_epoch_number(ended), self._members.newest()
        if epoch == newest.epoch:
            raise Refused("RosterInvalid", "no later roster is on record", got=f"epoch {epoch}")
        self._keys.require_confirmations(terms_of(newest), newest.epoch, group, held, newest.quorum)
        state = self._states[self._members.scope(epoch)]
        return Closing.without_locks(state.head(best), state.key)

    def get_acceptor_at(self, height: int) -> Acceptor:
        """Return the voting state of the roster that decides at this height.

        Raises `Refused` ViewStale, RosterInvalid, EpochBegins or NotMember.
        """
        epoch = self._members.record.deciding(height)
        number = 0 if epoch is None else epoch.number
        scope = self._members.scope(number)
        if self.has_begun(number):
            return self._states[scope]
        if scope.roster.serialize() in self._pruned:
            raise Refused("ViewStale", f"epoch {number} has ended", expected="the later rosters")
        if self._key in scope.keys:
            raise Refused(
                "EpochBegins",
                f"this enclave has no share of the group key for epoch {number} yet",
                expected="a share from the previous roster",
                hint="try again: the change of roster takes a few seconds",
            )
        raise Refused(
            "NotMember",
            "this enclave's key is not in the roster that decides",
            got=str(self._key),
            expected="a key of that roster",
        )

    def has_begun(self, epoch: int) -> bool:
        """Return whether this enclave votes in an epoch. A new roster first needs its shares."""
        try:
            scope = self._members.scope(epoch)
        except Refused:
            return False
        is_member = scope in self._states and scope.roster.serialize() not in self._pruned
        newest = self._members.newest()
        lacks_share = 0 < epoch == newest.epoch and not self._keys.shares(terms_of(newest))
        return is_member and not lacks_share

    def _find_epoch_number(self, roster: OutPoint) -> int:
        """Return the epoch of the roster with this id."""
        self._members.scope(0)
        for epoch in self._members.epochs():
            if self._members.scope(epoch).roster == roster:
                return epoch
        raise Refused("ViewStale", "this enclave is in no roster with this id", got=str(roster))
