"""Closing messages: at the end of an epoch, each member lists the decisions that it has locked.

An epoch is the time in which one roster (list of operators) is in charge. A decision is a quorum's
votes for one transaction. The next roster must respect each decision whose transaction may still be
signed and is in no block yet. A transaction is signed only after a quorum has locked (stored) its
decision. So among the closing messages of any quorum, at least one is from an honest member that
names this decision. For each outpoint, the next roster locks the named decision from the highest
round of voting. Its members list these locks again when their own epoch ends.

A member may name a decision that no quorum locked, and the next roster need not keep such a
decision. If a quorum did lock a decision, all honest members of that quorum name it. So a decision
is kept only if enough members name it: with a quorum of 12, that is 1 of 12 closing messages, 2 of
13, and so on.
"""

from __future__ import annotations

import hashlib
import zlib
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from typing import Annotated

from grail.codec import MAX_BYTES, decode, encode
from grail.errors import DecodeError, Refused, SignatureInvalid
from grail.protocol.rounds.certificates import Decision, proven
from grail.protocol.rounds.closing import Closing
from grail.protocol.rounds.messages import MAX_OPERATORS, Family, Scope, Votes
from grail.types import OutPoint, XOnlyKey
from grail.wire import Max, read, written

MAX_DECIDED = 4_096
"""Maximum number of decisions in a closing message. A member cannot lock more."""

MAX_TOLD = 64_000_000
"""Maximum number of bytes of a message's decisions after decompression. A few thousand decisions
with similar votes fit."""

MAX_ITEMS = 1 + MAX_DECIDED * (1 + MAX_OPERATORS)
"""Maximum number of CBOR items in a message's decisions, which are lists of votes.

Without this limit, a message of 60 KB that contains only empty arrays would take 10 GB of memory.
"""


Proven = dict[Votes, Decision]
"""A cache of verified decisions, by their votes. Most members name the same decisions."""


def packed(locks: Iterable[Decision]) -> bytes:
    """Return the votes of the locks as compressed bytes, sorted by `Decision.family`.

    Without compression, the votes of a busy hour would be too long for one message.
    """
    rows = [written(lock.votes) for lock in sorted(locks, key=lambda lock: lock.family)]
    return zlib.compress(encode(rows))


def check_length(told: bytes, decisions: int) -> None:
    """Raise `Refused` Busy if other members would refuse the message because of its length."""
    with suppress(DecodeError):
        if len(told) <= MAX_BYTES and decisions <= MAX_DECIDED:
            _unpacked(told)
            return
    raise Refused(
        "Busy",
        f"{decisions} decisions are in no block yet, too many for one message",
        got=f"{len(told)} bytes",
        expected=f"at most {MAX_BYTES} bytes ({MAX_TOLD} after decompression) and "
        f"{MAX_DECIDED} decisions",
        hint="try again when blocks have confirmed some of the decisions",
    )


def check(
    closing: Closing, scopes: Sequence[Scope], known: Proven | None = None
) -> dict[Family, Decision]:
    """Verify the locks in this message. Returns the decisions by family.

    `scopes` has the keys and the quorum of each epoch, up to this message's epoch. `known` is a
    cache. Raises `Refused` ClosingInvalid at the first invalid lock.
    """
    try:
        return _checked(closing, scopes, {} if known is None else known)
    except (DecodeError, SignatureInvalid, Refused) as exc:
        raise Refused(
            "ClosingInvalid",
            str(exc),
            got=f"a closing message of member {closing.close.head.sender}",
            expected="a message signed by that member, with a quorum's votes for each decision",
        ) from exc


def _checked(closing: Closing, scopes: Sequence[Scope], known: Proven) -> dict[Family, Decision]:
    if closing.close.told != hashlib.sha256(closing.told).digest():
        raise DecodeError("closing: its locks are not those that were signed")
    form = Annotated[tuple[object, ...], Max(MAX_DECIDED)]
    rows = read(
        form, decode(_unpacked(closing.told), max_bytes=MAX_TOLD, max_items=MAX_ITEMS), "told"
    )
    found: dict[Family, Decision] = {}
    for row in rows:
        votes = read(Votes, row, "votes")
        decision = known.get(votes) or known.setdefault(votes, proven(scopes, votes))
        if found and decision.family <= next(reversed(found)):
            raise DecodeError("closing: its decisions are not sorted")
        found[decision.family] = decision
    return found


def _unpacked(raw: bytes) -> bytes:
    unpacking = zlib.decompressobj()
    try:
        found = unpacking.decompress(raw, MAX_TOLD)
    except zlib.error as exc:
        raise DecodeError(f"closing: {exc}") from exc
    if not unpacking.eof or unpacking.unused_data:
        raise DecodeError(
            f"closing: the compressed locks unpack to more than {MAX_TOLD} bytes, are cut short, "
            "or have extra bytes"
        )
    return found


class Closings:
    """Collects the closing messages of one epoch. The epoch ends when a quorum has closed.

    - `scopes`: the scope of each epoch up to this one.
    - `messages`: the valid messages by sender.

    If a member signed an invalid message, all of its further messages are ignored. So such a member
    costs the others only one check.
    """

    def __init__(self, scopes: Sequence[Scope]) -> None:
        self.scopes = tuple(scopes)
        self.messages: dict[int, Closing] = {}
        self._locks: dict[int, dict[Family, Decision]] = {}
        self._invalid: set[int] = set()
        self._proven: Proven = {}

    def take(self, closing: Closing) -> None:
        """Add a member's first message, and ignore later ones. Raises `Refused` ClosingInvalid."""
        sender = closing.close.head.sender
        if sender in self._locks:
            return
        try:
            closing.close.verify(self.scopes[-1])
        except SignatureInvalid as exc:
            raise Refused("ClosingInvalid", str(exc)) from exc
        if sender in self._invalid:
            raise Refused("ClosingInvalid", f"member {sender} signed an invalid message before")
        if closing.close.told != hashlib.sha256(closing.told).digest():
            raise Refused("ClosingInvalid", "the message's locks are not those that were signed")
        try:
            self._locks[sender] = check(closing, self.scopes, self._proven)
        except Refused:
            self._invalid.add(sender)
            raise
        self.messages[sender] = closing

    def complete(self, expelled: Collection[XOnlyKey] = ()) -> bool:
        """Whether a quorum has closed, which ends the epoch. Expelled members do not count."""
        return len(self._counted(expelled)) >= self.scopes[-1].quorum

    def locks(self, expelled: Collection[XOnlyKey] = ()) -> list[Decision]:
        """Return the decisions that the next roster must respect, because they may still be signed.

        Call this method only when `complete` returns True. If a quorum has locked a decision, all
        honest members of this quorum name it when they close. So a decision that too few members
        name is left out. A decision is also left out if a higher one for another transaction shares
        an outpoint with it.
        """
        counted = self._counted(expelled)
        tellers = Counter(name for told in counted for name in told)
        least = len(counted) - self.scopes[-1].quorum + 1
        highest: dict[OutPoint, Decision] = {}
        named = [lock for told in counted for lock in told.values()]
        for lock in sorted(named, key=lambda lock: lock.ballot):
            highest.update(dict.fromkeys(lock.outpoints, lock))
        return [
            lock
            for name, lock in {lock.family: lock for lock in highest.values()}.items()
            if tellers[name] >= least and all(highest[o].family == name for o in lock.outpoints)
        ]

    def _counted(self, expelled: Collection[XOnlyKey]) -> list[dict[Family, Decision]]:
        keys = self.scopes[-1].keys
        return [told for at, told in self._locks.items() if keys[at] not in expelled]


WRITTEN, CHECK_LENGTH = staticmethod(packed), staticmethod(check_length)
"""The static methods that `Closing` had."""
