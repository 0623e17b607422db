"""The voting rules of release 0.3, which programs can still import: locks that do not lapse."""

from __future__ import annotations

import hashlib
import subprocess
import sys
from collections.abc import Iterable
from dataclasses import replace

import pytest
from fakes.simulator import (
    CONFIGURATION,
    NETWORK,
    NFT,
    TIP,
    balloted,
    keys,
    locked,
    opened,
    outpoint,
    promised,
    proposal,
    scope,
    voted,
)

from grail.compat.voting.acceptor import Acceptor
from grail.compat.voting.closing import Closings, packed
from grail.compat.voting.spent import Spend, SpentLog
from grail.errors import Refused
from grail.protocol.rounds.certificates import Decision, check_decision
from grail.protocol.rounds.closing import Close, Closing
from grail.protocol.rounds.messages import Blocker, Head, Vote
from grail.types import BlockHash

SCOPE = scope()
NEXT = replace(SCOPE, roster=outpoint("the next NFT"), epoch=1)
A, B = proposal("A", "a"), proposal("B", "a")
BLOCK = BlockHash(bytes(32))


def acceptors(depths: dict[BlockHash, int] | None = None) -> list[Acceptor]:
    """`depths` says how deep each block is."""
    blocks = {} if depths is None else depths
    return [Acceptor((SCOPE,), key, SpentLog(lambda b: blocks.get(b, 0), 1, 6)) for key in keys(16)]


def head(member: int) -> Head:
    return Head(NETWORK, NFT, CONFIGURATION, member, TIP)


VOTES = [Vote(head(at), 0, A.family, A.outpoints).signed(keys(16)[at]) for at in range(12)]
DECISION = check_decision(SCOPE, VOTES, A)


def closed(member: int, locks: Iterable[Decision] = ()) -> Closing:
    told = packed(locks)
    return Closing(
        Close(head(member), hashlib.sha256(told).digest()).signed(keys(16)[member]), told
    )


def following(ended: list[Acceptor], who: Iterable[int] = range(12)) -> list[Acceptor]:
    """The acceptors of the next roster, which has the same members, after an end of these."""
    gathered = Closings([SCOPE])
    for at in who:
        gathered.take(ended[at].close(TIP))
    assert gathered.complete()
    made = []
    for pair in keys(16):
        acceptor = Acceptor((SCOPE, NEXT), pair, SpentLog(lambda _: 0, 1, 6))
        acceptor.inherit(gathered.locks(), None)
        made.append(acceptor)
    return made


def test_S23_one_member_that_tells_a_lock_binds_the_next_roster() -> None:
    """Of twelve that tell, seven may lie. The votes prove it, so one honest member is enough."""
    gathered = Closings([SCOPE])
    for member in range(12):
        assert not gathered.complete()
        gathered.take(closed(member, [DECISION] if member == 7 else []))
    assert gathered.complete()
    assert gathered.locks() == [DECISION]


def test_S16_the_next_roster_votes_for_no_rival_of_what_may_be_signed() -> None:
    """The four that never heard of A end the epoch with eight that locked it."""
    all_ = acceptors()
    locked(all_[:12], voted(all_, A), A)
    after = following(all_, range(4, 16))
    for acceptor in after:
        blocker = acceptor.vote(B, TIP)
        assert isinstance(blocker, Blocker)
        assert (blocker.rule, blocker.family, blocker.decision[0].head.roster) == (
            "OutpointTaken",
            A.family,
            NFT,
        )
        assert blocker.txid is None, "a family has many, and nobody here knows which one is right"
    # A itself is voted for anew, and what this epoch decides outranks the old lock.
    votes = voted(after, A)
    locked(after, votes, A)
    assert after[0].memory.locks[A.family].epoch == 1
    given = promised(after, opened(after, 1, B), B)
    with pytest.raises(Refused, match="BallotBlocked"):
        balloted(after, given, B)


def test_S16_after_its_close_a_member_locks_nothing_new() -> None:
    all_ = acceptors()
    votes = voted(all_, A)
    locked(all_[:1], votes, A)
    for acceptor in all_:
        acceptor.close(TIP)
    assert all_[0].lock(votes, A).family == A.family, "what it had locked it still signs"
    for call in (lambda: all_[1].lock(votes, A), lambda: all_[1].vote(B, TIP)):
        with pytest.raises(Refused, match="EpochClosed"):
            call()


@pytest.mark.parametrize("spoil", [b"", b"\x81\x80", "cut", "more", "bomb"])
def test_F16_locks_that_cannot_be_unpacked_are_refused(
    spoil: bytes | str, monkeypatch: pytest.MonkeyPatch
) -> None:
    good = packed([DECISION])
    if spoil == "bomb":
        monkeypatch.setattr("grail.compat.voting.closing.MAX_TOLD", 100)
    spoiled = {"cut": good[:-5], "more": good + b"0", "bomb": good}
    told = spoil if isinstance(spoil, bytes) else spoiled[spoil]
    close = Close(head(0), hashlib.sha256(told).digest()).signed(keys(16)[0])
    with pytest.raises(Refused, match="ClosingInvalid"):
        Closings([SCOPE]).take(Closing(close, told))


def test_a_closing_message_without_locks_counts_for_release_0_3() -> None:
    gathered = Closings([SCOPE])
    for member in range(12):
        gathered.take(Closing.without_locks(head(member), keys(16)[member]))
    assert (gathered.complete(), gathered.locks()) == (True, [])


def test_S23_a_conflict_frees_a_lock_and_a_reorganisation_brings_it_back() -> None:
    depths, own, other = {BLOCK: 1}, outpoint("own"), proposal("elsewhere", "x")
    all_, first = acceptors(depths), replace(A, inputs=(own, *A.outpoints))
    locked(all_, voted(all_, first), first)
    for acceptor in all_:
        assert acceptor.vote(B, TIP).rule == "OutpointTaken"
        acceptor.record_spends([Spend(other.txid, other.family, (own,), BLOCK)])
        with pytest.raises(Refused, match="InputSpent"):
            acceptor.vote(first, TIP)
    given = promised(all_, opened(all_, 1, B), B)
    locked(all_[1:], balloted(all_[1:], given, B), B)
    depths.clear()
    all_[0].recheck_chain()
    assert all_[0].vote(B, TIP).rule == "OutpointTaken"


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("grail.rounds.acceptor import Acceptor", "acceptor"),
        ("grail.rounds.spent import SpentLog", "spent"),
        ("grail.rounds.closing import Closings", "closing"),
    ],
)
def test_an_old_name_imports_with_a_warning(old: str, new: str) -> None:
    """In a process of its own, because a module warns only at its first import."""
    program = f"from {old} as found; print(found.__module__)"
    command = [sys.executable, "-W", "always", "-c", program]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stdout.strip() == f"grail.compat.voting.{new}"
    assert "DeprecationWarning" in done.stderr
