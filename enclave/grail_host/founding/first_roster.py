"""One operator's steps to found a network: the key generation, and the first roster.

There is no coordinator. Each operator calls `step()` with the statements of the other founders,
stores the result, and only then publishes it. See docs/protocol.md, section 11.

A key generation lives in the memory of the enclaves. If one of them loses its place in it, its
operator begins an attempt with a higher number, and the others follow. An enclave signs only one
first roster, so it is asked to sign only after all founders have published the same group key.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from grail.bitcoin.addresses import Roster
from grail.crypto import schnorr
from grail.crypto.frost import GroupKey
from grail.errors import GrailError, InvalidInput, Refused
from grail.protocol.founding.statement import Statement
from grail.protocol.requests import frames
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.key_frames import (
    KeyTerms,
    SignedFirst,
    packet_digest,
    read_packets,
    session_digest,
)
from grail.protocol.requests.roster import FirstRoster, first_roster_digest, roster_fields
from grail.protocol.roster.state import RosterState
from grail.types import XOnlyKey
from grail.wire import read
from grail_host.founding.progress import (
    Missing,
    StartAfresh,
    StatementInvalid,
    ask,
    for_key,
    owners_of,
    sights,
    unlinked,
    without_link,
)
from grail_host.runtime.enclave_client import EnclaveClient

MAX_ATTEMPT: Final = 1 << 20
"""Highest number of an attempt that a founder follows."""

STAGES: Final = {
    "first_signature": "first messages of the key generation are missing",
    "parts": "parts of the key are missing",
    "group": "group keys are missing",
    "signature": "signatures of the first roster are missing",
    "founded": "the first roster is not accepted yet",
}
"""The fields of a statement in the order of the steps, and what to say while some lack them."""

AFRESH: Final = (
    "unless the network's deploy is published, each of them starts its enclave with an empty store"
)


@dataclass(frozen=True)
class _Founders:
    """The statements of all founders, in the order of their keys."""

    configuration: Configuration
    statements: tuple[Statement, ...]

    @classmethod
    def of(cls, configuration: Configuration, given: Iterable[Statement]) -> _Founders | None:
        """Return None while a founder is missing. Raises `InvalidInput` or `StatementInvalid`."""
        ranked = tuple(sorted(given, key=lambda each: each.seat.key))
        if len(ranked) > configuration.operators:
            raise InvalidInput(
                f"got statements of {len(ranked)} founders, expected {configuration.operators}"
            )
        keys = Counter(each.seat.key for each in ranked)
        if twice := owners_of(each for each in ranked if keys[each.seat.key] > 1):
            raise StatementInvalid(twice, "these founders name the same key")
        if high := owners_of(each for each in ranked if each.attempt > MAX_ATTEMPT):
            raise StatementInvalid(high, f"the number of the attempt is above {MAX_ATTEMPT}")
        return cls(configuration, ranked) if len(ranked) == configuration.operators else None

    @cached_property
    def keys(self) -> tuple[XOnlyKey, ...]:
        return tuple(each.seat.key for each in self.statements)

    @cached_property
    def attempt(self) -> int:
        """The highest number of an attempt with these keys, or 0."""
        return max((each.attempt for each in self.statements if each.keys == self.keys), default=0)

    @property
    def terms(self) -> KeyTerms:
        return KeyTerms(self.keys, self.configuration.quorum)

    def having(self, own: Statement) -> _Founders:
        """Return the founders, with a newer statement of one of them."""
        made = (own if each.seat.key == own.seat.key else each for each in self.statements)
        return _Founders(self.configuration, tuple(made))

    def lacking(self, stage: str) -> list[Statement]:
        """Return the founders that have not passed a stage of the newest attempt."""
        now = self.keys, self.attempt
        return [s for s in self.statements if (s.keys, s.attempt) != now or not getattr(s, stage)]

    def stuck(self) -> Missing | None:
        """Return the founders whose enclaves cannot follow into the newest attempt, or None."""
        owners = owners_of(
            each
            for each in self.statements
            if (each.signature and (each.keys, each.attempt) != (self.keys, self.attempt))
            or (each.restarted and each.keys != self.keys)
        )
        what = "a founder has a new key or has begun again, and these enclaves cannot follow"
        return Missing(what, owners, AFRESH, stuck=True) if owners else None

    def blame(self, wrong: Callable[[Statement], bool], message: str) -> None:
        """Raise `StatementInvalid` if `wrong` is true for some founders."""
        if owners := owners_of(filter(wrong, self.statements)):
            raise StatementInvalid(owners, message)

    def text(self, group: bytes) -> RosterState | None:
        """Return the first roster's text. A network without attestation has none."""
        attesting, seats = self.configuration.attesting, tuple(s.seat for s in self.statements)
        if attesting is None:
            return None
        key = GroupKey.parse(group).key
        return RosterState(0, seats, self.configuration.quorum, key, attesting.images)

    def roster(self, group: bytes) -> Roster:
        state = self.text(group)
        if state is None:
            return Roster(0, self.keys, self.configuration.quorum, GroupKey.parse(group).key)
        return state.roster

    def check_signatures(self, group: bytes) -> None:
        """Raise `StatementInvalid` unless all have signed the roster with this group key."""
        policy, made = self.configuration, hashlib.sha256(group).digest()
        digest = first_roster_digest(policy.network.id, policy.digest, self.roster(group), made)
        self.blame(
            lambda each: not _signed(each.seat.key, digest, each.signature),
            "the signature is not for this first roster",
        )


def _signed(key: XOnlyKey, digest: bytes, signature: bytes) -> bool:
    try:
        schnorr.verify(key, digest, signature)
    except GrailError:
        return False
    return True


def missing(
    configuration: Configuration, statements: Collection[Statement], owners: Collection[str] = ()
) -> Missing | None:
    """Return what the founding waits for, or None if all have accepted the first roster.

    `statements` are the founders' newest ones, and `owners` are all founders. The result has no
    meaning once the deploy is published. Raises `InvalidInput` or `StatementInvalid`.
    """
    founders = _Founders.of(configuration, statements)
    if founders is None:
        silent = tuple(sorted(set(owners) - set(owners_of(statements))))
        return Missing("enclaves' keys are missing", silent, "each of them starts its operator")
    seats = [each.seat for each in statements]
    if found := founders.stuck() or without_link(statements, seats):
        return found
    if not founders.lacking("founded"):
        return None
    stage = next(stage for stage in STAGES if founders.lacking(stage))
    return Missing(STAGES[stage], owners_of(founders.lacking(stage)))


def roster_of(configuration: Configuration, statements: Collection[Statement]) -> Roster | None:
    """Return the first roster once all founders have accepted it, else None.

    The deploy must wait for that: a founder's enclave refuses a deploy whose roster it has not
    accepted. Raises `InvalidInput`, or `StatementInvalid` for a wrong group key or signature.
    """
    founders = _Founders.of(configuration, statements)
    if founders is None or founders.lacking("founded"):
        return None
    ((group, _),) = Counter(each.group for each in statements).most_common(1)
    founders.blame(lambda each: each.group != group, "the group key differs from the others'")
    founders.check_signatures(group)
    return founders.roster(group)


def founded(configuration: Configuration, statements: Collection[Statement]) -> RosterState | None:
    """Like `roster_of()`, but return the roster's text. A network without attestation has none."""
    founders = _Founders.of(configuration, statements)
    if founders is None or roster_of(configuration, statements) is None:
        return None
    return founders.text(founders.statements[0].group)


async def step(
    enclave: EnclaveClient,
    configuration: Configuration,
    own: Statement,
    others: Sequence[Statement],
) -> Statement:
    """Take a founder's enclave as far as the other founders' statements allow.

    Returns the founder's new statement. If it differs from `own`, store it, publish it, and call
    again. A call may be repeated after any error or restart. Raises `StatementInvalid`,
    `StartAfresh`, and the enclave's `Refused` or `Unavailable`.
    """
    # Usually the enclave is where `own` says. Only if it refuses, or has nothing to do, ask it.
    with suppress(GrailError):
        founders = _Founders.of(configuration, [own, *others])
        if founders is not None and own.keys == founders.keys and not founders.stuck():
            made = await _go_on(enclave, founders, own)
            if made != own:
                return made
    status = await enclave.status()
    made = for_key(own, status.key)
    if made != own or own.founded or status.epoch is not None:
        return made
    founders = _Founders.of(configuration, [own, *others])
    if founders is None:
        return own
    if stuck := founders.stuck():
        raise StartAfresh(stuck.owners, stuck.what, hint=stuck.hint)
    if configuration.attesting is not None:
        seen = await sights(enclave)
        if own.keys and status.key not in seen and not own.restarted:
            return replace(own, restarted=True)  # to be stored before the enclave is asked again
        made = replace(own, unlinked=await unlinked(enclave, status.key, founders.keys, seen))
    return await _go_on(enclave, founders, made)


async def _go_on(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Statement:
    """Take all steps that are possible now."""
    made = own
    try:
        # A lost group key would mean a new attempt. So it is stored before the enclave signs.
        while not made.unlinked and made.group in (b"", own.group):
            before, made = made, await _advance(enclave, founders.having(made), made)
            if made == before:
                break
    except GrailError:
        if made == own:  # otherwise keep the progress: the next call meets the error again
            raise
    return made


async def _advance(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Statement:
    """Take the next step if there is one, and return the statement after it."""
    if own.keys != founders.keys:
        # If others have dealt for these keys, this operator has lost its statement.
        dealt = any(each.parts and each.keys == founders.keys for each in founders.statements)
        return await _begin(enclave, founders, own, max(own.attempt + 1, founders.attempt + dealt))
    if own.attempt < founders.attempt:
        return await _begin(enclave, founders, own, founders.attempt)
    for needed, made, take in (
        ("first_signature", own.parts, _deal),
        ("parts", own.group, _finish),
        ("group", own.signature, _sign),
        ("signature", own.founded, _accept),
    ):
        if not made:
            return own if founders.lacking(needed) else await take(enclave, founders, own)
    return own


async def _begin(
    enclave: EnclaveClient, founders: _Founders, own: Statement, attempt: int
) -> Statement:
    if attempt > MAX_ATTEMPT:  # the others would blame this founder for such a number
        raise InvalidInput(
            "the key generation has no attempt left: one of the founders has skipped numbers",
            hint="find out who, and make a new charter without that founder",
        )
    answer = await _unless_fixed(enclave, own, frames.KEY_BEGIN, founders.terms.fields())
    said = SignedFirst.from_fields(answer)
    return Statement(
        own.seat, founders.keys, attempt, said.first, said.signature, restarted=own.restarted
    )


async def _deal(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Statement:
    policy, terms = founders.configuration, founders.terms
    firsts = [SignedFirst(s.first, s.first_signature).fields() for s in founders.statements]
    try:
        return replace(own, parts=read_packets(await ask(enclave, frames.KEY_DEAL, firsts)))
    except Refused as exc:
        _blame_seats(founders, exc, "the first message is invalid")
        founders.blame(
            lambda each: (
                not _signed(
                    each.seat.key,
                    terms.first_digest(policy.network.id, policy.digest, each.first),
                    each.first_signature,
                )
            ),
            "the first message is not signed for this key generation",
        )
    return await _begin(enclave, founders, own, own.attempt + 1)  # the enclave is at another step


async def _finish(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Statement:
    terms, count = founders.terms, len(founders.keys)
    founders.blame(lambda each: len(each.parts) != count, f"expected {count} parts of the key")
    seat = terms.seat(own.seat.key)
    parts = [each.parts[seat - 1] for each in founders.statements]
    try:
        return replace(own, group=read(bytes, await ask(enclave, frames.KEY_FINISH, parts), "key"))
    except Refused as exc:
        _blame_seats(founders, exc, "the part of the key does not match the first message")
    firsts = [each.first for each in founders.statements]
    session = session_digest(founders.configuration.network.id, firsts)

    def unsigned(each: Statement, receiver: int = seat) -> bool:
        sender, part = terms.seat(each.seat.key), each.parts[receiver - 1]
        digest = packet_digest(session, sender, receiver, part[64:])
        return sender != receiver and not _signed(each.seat.key, digest, part[:64])

    if not unsigned(own, seat % count + 1):  # so these are the first messages that it dealt for
        founders.blame(
            unsigned,
            "the part of the key is not signed for the first messages here: it is forged, or "
            "some founder showed different first messages to different founders",
        )
    return await _begin(enclave, founders, own, own.attempt + 1)  # the enclave is at another step


def _blame_seats(founders: _Founders, refusal: Refused, message: str) -> None:
    """Raise `StatementInvalid` if the enclave names seats. Raise any refusal but KeyInvalid."""
    if refusal.rule != "KeyInvalid":
        raise refusal
    if named := re.match(r"seat ([\d, ]+):", refusal.got):
        seats = {int(seat) for seat in named[1].split(",")}
        founders.blame(lambda each: founders.terms.seat(each.seat.key) in seats, message)


async def _sign(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Statement:
    founders.blame(lambda each: each.group != own.group, "the group key differs from the one here")
    roster = await _say(enclave, founders, own)
    signature = await _unless_fixed(enclave, own, frames.FIRST_ROSTER_SIGN, roster_fields(roster))
    return replace(own, signature=read(bytes, signature, "signature"))


async def _accept(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Statement:
    signatures = tuple(each.signature for each in founders.statements)
    first = FirstRoster(await _say(enclave, founders, own), signatures)
    try:
        await ask(enclave, frames.FIRST_ROSTER_ACCEPT, first.fields())
    except Refused:
        founders.check_signatures(own.group)
        raise
    return replace(own, founded=True, restarted=False)


async def _say(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Roster:
    """Give the enclave the first roster's text, which it forgets at a restart until it accepts."""
    state = founders.text(own.group)
    if state is None:
        return founders.roster(own.group)
    await ask(enclave, frames.ROSTER_SAY, state.serialize())
    return state.roster


async def _unless_fixed(enclave: EnclaveClient, own: Statement, kind: str, body: object) -> object:
    """Like `ask()`, but raise `StartAfresh` if the enclave is bound to another first roster."""
    try:
        return await ask(enclave, kind, body)
    except Refused as exc:
        if exc.rule != "RosterFixed":
            raise
        what = "this enclave has signed another first roster"
        raise StartAfresh([own.seat.owner], what, hint=AFRESH) from exc
