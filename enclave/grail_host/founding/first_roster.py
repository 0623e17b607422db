"""One operator's steps to found a network: the key generation, and the first roster.

There is no coordinator. Each operator calls `advance_founding()` with the statements of the other
founders, stores the result, and only then publishes it. See docs/internals/protocol.md, section 11.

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
    FoundingBlocker,
    StartAfresh,
    StatementInvalid,
    call_enclave,
    fetch_link_status,
    find_missing_links,
    list_owners,
    request_links,
    reset_if_key_changed,
)
from grail_host.runtime.enclave_client import EnclaveClient

MAX_ATTEMPT: Final = 1 << 20
"""Highest number of an attempt that a founder follows."""

STAGES: Final = {
    "first_signature": "first messages of the key generation are missing",
    "parts": "parts of the key (shares) are missing",
    "group": "group keys are missing",
    "signature": "signatures of the first roster are missing",
    "founded": "the first roster is not accepted yet",
}
"""The fields of a statement in the order of the steps, and what to say while some lack them."""

START_AFRESH_HINT: Final = (
    "unless the network's deploy is published, ask each of them to start its enclave with an "
    "empty store"
)


@dataclass(frozen=True)
class _Founders:
    """The statements of all founders, in the order of their keys."""

    configuration: Configuration
    statements: tuple[Statement, ...]

    @classmethod
    def from_statements(
        cls, configuration: Configuration, statements: Iterable[Statement]
    ) -> _Founders | None:
        """Return None while a founder is missing. Raises `InvalidInput` or `StatementInvalid`."""
        sorted_statements = tuple(sorted(statements, key=lambda statement: statement.seat.key))
        if len(sorted_statements) > configuration.operators:
            raise InvalidInput(
                f"got statements of {len(sorted_statements)} founders, "
                f"expected {configuration.operators}"
            )
        key_counts = Counter(statement.seat.key for statement in sorted_statements)
        if duplicate_owners := list_owners(
            statement for statement in sorted_statements if key_counts[statement.seat.key] > 1
        ):
            raise StatementInvalid(duplicate_owners, "these founders use the same key")
        if owners_over_limit := list_owners(
            statement for statement in sorted_statements if statement.attempt > MAX_ATTEMPT
        ):
            raise StatementInvalid(owners_over_limit, f"the attempt number exceeds {MAX_ATTEMPT}")
        return (
            cls(configuration, sorted_statements)
            if len(sorted_statements) == configuration.operators
            else None
        )

    @cached_property
    def keys(self) -> tuple[XOnlyKey, ...]:
        return tuple(statement.seat.key for statement in self.statements)

    @cached_property
    def attempt(self) -> int:
        """The highest number of an attempt with these keys, or 0."""
        return max(
            (statement.attempt for statement in self.statements if statement.keys == self.keys),
            default=0,
        )

    @property
    def terms(self) -> KeyTerms:
        return KeyTerms(self.keys, self.configuration.quorum)

    def with_statement(self, replacement: Statement) -> _Founders:
        """Return the founders, with a newer statement of one of them."""
        statements = (
            replacement if statement.seat.key == replacement.seat.key else statement
            for statement in self.statements
        )
        return _Founders(self.configuration, tuple(statements))

    def list_pending_at_stage(self, stage: str) -> list[Statement]:
        """Return the founders that have not passed a stage of the newest attempt."""
        current_attempt = self.keys, self.attempt
        return [
            s
            for s in self.statements
            if (s.keys, s.attempt) != current_attempt or not getattr(s, stage)
        ]

    def find_stuck_founders(self) -> FoundingBlocker | None:
        """Return the founders whose enclaves cannot follow into the newest attempt, or None."""
        owners = list_owners(
            statement
            for statement in self.statements
            if (
                statement.signature
                and (statement.keys, statement.attempt) != (self.keys, self.attempt)
            )
            or (statement.restarted and statement.keys != self.keys)
        )
        reason = "a founder has a new key or has restarted, and these enclaves cannot continue"
        return FoundingBlocker(reason, owners, START_AFRESH_HINT, is_stuck=True) if owners else None

    def reject_invalid_statements(
        self, is_invalid: Callable[[Statement], bool], message: str
    ) -> None:
        """Raise `StatementInvalid` if `is_invalid` is true for some founders."""
        if owners := list_owners(filter(is_invalid, self.statements)):
            raise StatementInvalid(owners, message)

    def build_roster_state(self, group: bytes) -> RosterState | None:
        """Return the first roster's `RosterState`. A network without attestation has none."""
        attesting = self.configuration.attesting
        seats = tuple(s.seat for s in self.statements)
        if attesting is None:
            return None
        key = GroupKey.parse(group).key
        return RosterState(0, seats, self.configuration.quorum, key, attesting.images)

    def build_roster(self, group: bytes) -> Roster:
        state = self.build_roster_state(group)
        if state is None:
            return Roster(0, self.keys, self.configuration.quorum, GroupKey.parse(group).key)
        return state.roster

    def check_signatures(self, group: bytes) -> None:
        """Raise `StatementInvalid` unless all have signed the roster with this group key."""
        configuration = self.configuration
        group_digest = hashlib.sha256(group).digest()
        digest = first_roster_digest(
            configuration.network.id, configuration.digest, self.build_roster(group), group_digest
        )
        self.reject_invalid_statements(
            lambda statement: (
                not _is_valid_signature(statement.seat.key, digest, statement.signature)
            ),
            "the signature is not for this first roster",
        )


def _is_valid_signature(key: XOnlyKey, digest: bytes, signature: bytes) -> bool:
    try:
        schnorr.verify(key, digest, signature)
    except GrailError:
        return False
    return True


def find_founding_blocker(
    configuration: Configuration, statements: Collection[Statement], owners: Collection[str] = ()
) -> FoundingBlocker | None:
    """Return what the founding waits for, or None if all have accepted the first roster.

    `statements` are the founders' newest ones, and `owners` are all founders. The result has no
    meaning once the deploy is published. Raises `InvalidInput` or `StatementInvalid`.
    """
    founders = _Founders.from_statements(configuration, statements)
    if founders is None:
        silent_owners = tuple(sorted(set(owners) - set(list_owners(statements))))
        return FoundingBlocker(
            "enclaves' keys are missing", silent_owners, "ask each of them to start its operator"
        )
    seats = [statement.seat for statement in statements]
    if blocker := founders.find_stuck_founders() or find_missing_links(statements, seats):
        return blocker
    if not founders.list_pending_at_stage("founded"):
        return None
    stage = next(stage for stage in STAGES if founders.list_pending_at_stage(stage))
    return FoundingBlocker(STAGES[stage], list_owners(founders.list_pending_at_stage(stage)))


def build_accepted_roster(
    configuration: Configuration, statements: Collection[Statement]
) -> Roster | None:
    """Return the first roster once all founders have accepted it, else None.

    The deploy must wait for that: a founder's enclave refuses a deploy whose roster it has not
    accepted. Raises `InvalidInput`, or `StatementInvalid` for a wrong group key or signature.
    """
    founders = _Founders.from_statements(configuration, statements)
    if founders is None or founders.list_pending_at_stage("founded"):
        return None
    ((group, _),) = Counter(statement.group for statement in statements).most_common(1)
    founders.reject_invalid_statements(
        lambda statement: statement.group != group, "the group key differs from the others'"
    )
    founders.check_signatures(group)
    return founders.build_roster(group)


def build_accepted_roster_state(
    configuration: Configuration, statements: Collection[Statement]
) -> RosterState | None:
    """Like `build_accepted_roster()`, but return the `RosterState`. None without attestation."""
    founders = _Founders.from_statements(configuration, statements)
    if founders is None or build_accepted_roster(configuration, statements) is None:
        return None
    return founders.build_roster_state(founders.statements[0].group)


async def advance_founding(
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
        founders = _Founders.from_statements(configuration, [own, *others])
        if (
            founders is not None
            and own.keys == founders.keys
            and not founders.find_stuck_founders()
        ):
            new_statement = await _run_ready_steps(enclave, founders, own)
            if new_statement != own:
                return new_statement
    status = await enclave.fetch_status()
    new_statement = reset_if_key_changed(own, status.key)
    if new_statement != own or own.founded or status.epoch is not None:
        return new_statement
    founders = _Founders.from_statements(configuration, [own, *others])
    if founders is None:
        return own
    if blocker := founders.find_stuck_founders():
        raise StartAfresh(blocker.owners, blocker.reason, hint=blocker.hint)
    if configuration.attesting is not None:
        link_status = await fetch_link_status(enclave)
        if own.keys and status.key not in link_status and not own.restarted:
            return replace(own, restarted=True)  # to be stored before the enclave is asked again
        new_statement = replace(
            own, unlinked=await request_links(enclave, status.key, founders.keys, link_status)
        )
    return await _run_ready_steps(enclave, founders, new_statement)


async def _run_ready_steps(
    enclave: EnclaveClient, founders: _Founders, own: Statement
) -> Statement:
    """Take all steps that are possible now."""
    statement = own
    try:
        # A lost group key would mean a new attempt. So it is stored before the enclave signs.
        while not statement.unlinked and statement.group in (b"", own.group):
            previous, statement = (
                statement,
                await _run_next_step(enclave, founders.with_statement(statement), statement),
            )
            if statement == previous:
                break
    except GrailError:
        if statement == own:  # otherwise keep the progress: the next call meets the error again
            raise
    return statement


async def _run_next_step(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Statement:
    """Take the next step if there is one, and return the statement after it."""
    if own.keys != founders.keys:
        # If others have dealt for these keys, this operator has lost its statement.
        has_dealt = any(
            statement.parts and statement.keys == founders.keys for statement in founders.statements
        )
        return await _begin_key_generation(
            enclave, founders, own, max(own.attempt + 1, founders.attempt + has_dealt)
        )
    if own.attempt < founders.attempt:
        return await _begin_key_generation(enclave, founders, own, founders.attempt)
    for required_stage, output, run_step in (
        ("first_signature", own.parts, _deal_key_parts),
        ("parts", own.group, _finish_key_generation),
        ("group", own.signature, _sign_first_roster),
        ("signature", own.founded, _accept_first_roster),
    ):
        if not output:
            return (
                own
                if founders.list_pending_at_stage(required_stage)
                else await run_step(enclave, founders, own)
            )
    return own


async def _begin_key_generation(
    enclave: EnclaveClient, founders: _Founders, own: Statement, attempt: int
) -> Statement:
    if attempt > MAX_ATTEMPT:  # the others would blame this founder for such a number
        raise InvalidInput(
            "the key generation has no attempt left: one of the founders has skipped numbers",
            hint="find out who, and create a new charter without that founder",
        )
    answer = await _call_uncommitted_enclave(
        enclave, own, frames.KEY_BEGIN, founders.terms.fields()
    )
    first_message = SignedFirst.from_fields(answer)
    return Statement(
        own.seat,
        founders.keys,
        attempt,
        first_message.first,
        first_message.signature,
        restarted=own.restarted,
    )


async def _deal_key_parts(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Statement:
    configuration = founders.configuration
    terms = founders.terms
    first_messages = [SignedFirst(s.first, s.first_signature).fields() for s in founders.statements]
    try:
        return replace(
            own, parts=read_packets(await call_enclave(enclave, frames.KEY_DEAL, first_messages))
        )
    except Refused as exc:
        _raise_for_invalid_seats(founders, exc, "the first message is invalid")
        founders.reject_invalid_statements(
            lambda statement: (
                not _is_valid_signature(
                    statement.seat.key,
                    terms.first_digest(
                        configuration.network.id, configuration.digest, statement.first
                    ),
                    statement.first_signature,
                )
            ),
            "the first message is not signed for this key generation",
        )
    # the enclave is at another step
    return await _begin_key_generation(enclave, founders, own, own.attempt + 1)


async def _finish_key_generation(
    enclave: EnclaveClient, founders: _Founders, own: Statement
) -> Statement:
    terms = founders.terms
    count = len(founders.keys)
    founders.reject_invalid_statements(
        lambda statement: len(statement.parts) != count, f"expected {count} parts of the key"
    )
    seat = terms.seat(own.seat.key)
    parts = [statement.parts[seat - 1] for statement in founders.statements]
    try:
        return replace(
            own, group=read(bytes, await call_enclave(enclave, frames.KEY_FINISH, parts), "key")
        )
    except Refused as exc:
        _raise_for_invalid_seats(founders, exc, "the key share does not match the first message")
    first_messages = [statement.first for statement in founders.statements]
    session = session_digest(founders.configuration.network.id, first_messages)

    def has_unsigned_part(statement: Statement, receiver: int = seat) -> bool:
        sender = terms.seat(statement.seat.key)
        part = statement.parts[receiver - 1]
        digest = packet_digest(session, sender, receiver, part[64:])
        return sender != receiver and not _is_valid_signature(statement.seat.key, digest, part[:64])

    # so these are the first messages that it dealt for
    if not has_unsigned_part(own, seat % count + 1):
        founders.reject_invalid_statements(
            has_unsigned_part,
            "the part of the key is not signed for the first messages here: it is forged, or "
            "some founder showed different first messages to different founders",
        )
    # the enclave is at another step
    return await _begin_key_generation(enclave, founders, own, own.attempt + 1)


def _raise_for_invalid_seats(founders: _Founders, rejection: Refused, message: str) -> None:
    """Raise `StatementInvalid` if the enclave names seats. Re-raise all but KeyInvalid."""
    if rejection.rule != "KeyInvalid":
        raise rejection
    if match := re.match(r"seat ([\d, ]+):", rejection.got):
        seats = {int(seat) for seat in match[1].split(",")}
        founders.reject_invalid_statements(
            lambda statement: founders.terms.seat(statement.seat.key) in seats, message
        )


async def _sign_first_roster(
    enclave: EnclaveClient, founders: _Founders, own: Statement
) -> Statement:
    founders.reject_invalid_statements(
        lambda statement: statement.group != own.group, "the group key differs from this enclave's"
    )
    roster = await _send_roster_state(enclave, founders, own)
    signature = await _call_uncommitted_enclave(
        enclave, own, frames.FIRST_ROSTER_SIGN, roster_fields(roster)
    )
    return replace(own, signature=read(bytes, signature, "signature"))


async def _accept_first_roster(
    enclave: EnclaveClient, founders: _Founders, own: Statement
) -> Statement:
    signatures = tuple(statement.signature for statement in founders.statements)
    signed_roster = FirstRoster(await _send_roster_state(enclave, founders, own), signatures)
    try:
        await call_enclave(enclave, frames.FIRST_ROSTER_ACCEPT, signed_roster.fields())
    except Refused:
        founders.check_signatures(own.group)
        raise
    return replace(own, founded=True, restarted=False)


async def _send_roster_state(enclave: EnclaveClient, founders: _Founders, own: Statement) -> Roster:
    """Send the enclave the first `RosterState`. It survives a restart only once accepted."""
    state = founders.build_roster_state(own.group)
    if state is None:
        return founders.build_roster(own.group)
    await call_enclave(enclave, frames.ROSTER_SAY, state.serialize())
    return state.roster


async def _call_uncommitted_enclave(
    enclave: EnclaveClient, own: Statement, kind: str, body: object
) -> object:
    """Like `call_enclave()`, but raise `StartAfresh` if it has signed another first roster."""
    try:
        return await call_enclave(enclave, kind, body)
    except Refused as exc:
        if exc.rule != "RosterFixed":
            raise
        what = "this enclave has signed a different first roster"
        raise StartAfresh([own.seat.owner], what, hint=START_AFRESH_HINT) from exc
