"""One operator's steps to change the roster of a running network. See docs/internals/roster.md.

Anybody proposes the next roster. Each newcomer agrees first, and its enclave signs the roster. Then
the members agree. Once a quorum has, anybody publishes the roster. The hosts hand over the group
key and the keystore's entries by themselves (`grail_host.group`).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from grail.crypto import schnorr
from grail.errors import GrailError, InvalidInput, Refused, Unavailable
from grail.protocol.founding.statement import Statement
from grail.protocol.requests import frames
from grail.protocol.requests.attesting import Image
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.roster import NextRoster, next_roster_digest, next_roster_fields
from grail.protocol.roster.allowed_changes import check_follows
from grail.protocol.roster.state import RosterState, Seat
from grail.protocol.rounds.messages import MAX_OPERATORS
from grail.types import XOnlyKey
from grail.wire import read
from grail_host.founding.progress import (
    FoundingBlocker,
    StatementInvalid,
    call_enclave,
    fetch_link_status,
    find_missing_links,
    list_owners,
    request_links,
    reset_if_key_changed,
)
from grail_host.runtime.enclave_client import EnclaveClient


def check_churn_and_quorum(
    last: RosterState, configuration: Configuration, add: int, remove: int, quorum: int | None
) -> None:
    """Raise `InvalidInput` unless this many may join and leave, and the quorum is allowed.

    None stands for the quorum of `last`.
    """
    if not add and not remove and quorum is None:
        raise InvalidInput(
            "nothing would change", hint="remove or add an operator, or set another quorum"
        )
    quorum = last.quorum if quorum is None else quorum
    churn = 0 if configuration.attesting is None else configuration.attesting.churn
    for direction, count in (("come", add), ("go", remove)):
        if count < 0 or (churn and count > churn):
            raise InvalidInput(
                f"{count} operators cannot {direction} in one step",
                hint=f"choose a number from 0 to {churn or 'any'}",
            )
    size = len(last.keys) + add - remove
    min_quorum = max(2 * size // 3 + 1, configuration.quorum)
    if not min_quorum <= quorum <= size <= MAX_OPERATORS:
        allowed_range = (
            f"{min_quorum} to {size}. Choose one with quorum={min_quorum}, or --quorum {min_quorum}"
            if min_quorum <= size <= MAX_OPERATORS
            else f"keep {configuration.quorum} to {MAX_OPERATORS} operators"
        )
        raise InvalidInput(
            f"quorum {quorum} of {size} operators is not allowed",
            hint=f"more than two thirds of at most {MAX_OPERATORS} must sign, and no fewer than in "
            f"the first roster: {allowed_range}",
        )


def propose_roster(
    last: RosterState,
    configuration: Configuration,
    *,
    add: Collection[Seat] = (),
    remove: Collection[str | XOnlyKey] = (),
    quorum: int | None = None,
    images: Collection[Image] | None = None,
) -> RosterState:
    """Return the roster after `last`. Raises `InvalidInput` if the enclaves would refuse it.

    `remove` has owners, or keys of single seats. The quorum and the accepted builds (`images`) stay
    unless they are given.
    """
    if configuration.attesting is None:
        raise InvalidInput("the roster of a network without attestation cannot change")
    for name in remove:
        if not any(name in (seat.owner, seat.key) for seat in last.seats):
            owners = ", ".join(sorted({seat.owner for seat in last.seats}))
            raise InvalidInput(
                f"{str(name)[:64]!r} is not in the roster", hint=f"choose one of {owners}"
            )
    keys = [*last.keys, *(seat.key for seat in add)]
    for seat in add:
        if keys.count(seat.key) > 1:
            raise InvalidInput(
                f"the key of {seat.owner} has a seat already", hint="a newcomer needs a new key"
            )
    remaining_seats = [seat for seat in last.seats if not {seat.owner, seat.key} & set(remove)]
    new_quorum = last.quorum if quorum is None else quorum
    removed_count = len(last.seats) - len(remaining_seats)
    check_churn_and_quorum(
        last, configuration, len(add), removed_count, quorum if images is None else new_quorum
    )
    builds = last.images if images is None else tuple(sorted(set(images)))
    state = RosterState(
        last.epoch + 1,
        tuple(sorted([*remaining_seats, *add])),
        new_quorum,
        last.internal_key,
        builds,
    )
    try:
        check_follows(last, state, configuration.attesting)
    except Refused as exc:
        message = f"{exc.detail}: got {exc.got}, expected {exc.expected}"
        raise InvalidInput(message, hint=exc.hint) from exc
    return state


def list_new_seats(last: RosterState, proposed: RosterState) -> tuple[Seat, ...]:
    """Return the seats of the proposed roster whose keys are not in the last one."""
    return tuple(seat for seat in proposed.seats if seat.key not in last.keys)


def check_seat_owner(proposed: RosterState, own: Seat) -> None:
    """Raise `InvalidInput` if the proposed roster has this newcomer's key in another's seat."""
    for seat in proposed.seats:
        if seat.key == own.key and seat.owner != own.owner:
            raise InvalidInput(
                f"the proposal lists {own.owner}'s enclave under the name {seat.owner}",
                hint="tell the members not to agree to it, and ask for a new proposal",
            )


def find_proposal_blocker(
    last: RosterState, proposed: RosterState, statements: Collection[Statement]
) -> FoundingBlocker | None:
    """Return who has yet to agree, or None if the proposed roster can be published."""
    by_key = {statement.seat.key: statement for statement in statements}
    agreed_keys = {key for key, statement in by_key.items() if statement.agreed == proposed.digest}
    new_seats = list_new_seats(last, proposed)
    outsiders = [
        statement
        for statement in statements
        if statement.seat.key not in (*last.keys, *proposed.keys)
    ]
    if rekeyed_owners := {seat.owner for seat in new_seats if seat.key not in by_key} & set(
        list_owners(outsiders)
    ):
        reason = "these newcomers have a new key since the proposal"
        return FoundingBlocker(
            reason, tuple(sorted(rekeyed_owners)), "create a new proposal", is_stuck=True
        )
    if silent_owners := {seat.owner for seat in new_seats if seat.key not in agreed_keys}:
        return FoundingBlocker(
            "newcomers have not agreed", tuple(sorted(silent_owners)), "ask them to agree first"
        )
    new_keys = {seat.key for seat in new_seats}
    supporters = [
        by_key[key]
        for key in last.keys
        if key in agreed_keys or (key in by_key and new_keys & set(by_key[key].unlinked))
    ]
    if sum(not statement.unlinked for statement in supporters) >= last.quorum:
        return None
    if restarted_owners := list_owners(
        by_key[seat.key] for seat in new_seats if by_key[seat.key].restarted
    ):
        return FoundingBlocker(
            "these newcomers have restarted, and too few members are linked with them",
            restarted_owners,
            "wait a minute for the members that agreed before the restart to reconnect. If too few "
            "do, start each of these newcomers with an empty store, and create a new proposal",
            is_stuck=len(agreed_keys & set(last.keys)) < last.quorum,
        )
    if len(supporters) >= last.quorum and (
        link_blocker := find_missing_links(supporters, new_seats)
    ):
        return link_blocker
    late_owners = {seat.owner for seat in last.seats if by_key.get(seat.key) not in supporters}
    reason = f"{len(supporters)} members have agreed, but {last.quorum} must; waiting for"
    return FoundingBlocker(reason, tuple(sorted(late_owners)))


async def agree_to_roster(
    enclave: EnclaveClient,
    last: RosterState,
    proposed: RosterState,
    own: Statement,
    others: Sequence[Statement],
) -> Statement:
    """Have a newcomer's or a member's enclave agree to the proposed roster.

    Returns the operator's new statement. A member waits for the newcomers: until `others` has their
    signatures, its statement stays as it is. Repeat the call until the roster is on the chain:
    a restarted enclave forgets whom to link with. Raises `InvalidInput` for a proposal that is
    outdated or for other keys, `StatementInvalid`, and the enclave's `Refused` or `Unavailable`.
    """
    status = await enclave.fetch_status()
    own = reset_if_key_changed(own, status.key)
    key = status.key
    if status.epoch is None or status.epoch < last.epoch:
        raise Unavailable(f"the enclave has not seen the roster of epoch {last.epoch} on the chain")
    if status.epoch > last.epoch:
        await _check_published(enclave, proposed)
        return replace(own, unlinked=(), restarted=False)
    if key not in (*last.keys, *proposed.keys):
        raise InvalidInput(
            f"the key of {own.seat.owner}'s enclave is in neither roster of the proposal",
            hint="a newcomer's enclave generates a new key at each start until it has agreed: "
            "create a new proposal",
        )
    new_keys = [seat.key for seat in list_new_seats(last, proposed)]
    link_status = await fetch_link_status(enclave)
    if key in new_keys:
        check_seat_owner(proposed, own.seat)
        if own.next_signature and key not in link_status and not own.restarted:
            return replace(own, restarted=True)  # to be stored before the enclave is asked again
        await request_links(enclave, key, [key], link_status)
        await _send_roster_states(enclave, last, proposed)
        signature = await call_enclave(
            enclave, frames.NEXT_ROSTER_SIGN, next_roster_fields(proposed.roster)
        )
        return replace(
            own, agreed=proposed.digest, next_signature=read(bytes, signature, "signature")
        )
    newcomer_statements = {
        s.seat.key: s for s in others if s.seat.key in new_keys and s.agreed == proposed.digest
    }
    if len(newcomer_statements) < len(new_keys) and own.agreed != proposed.digest:
        return own
    unlinked_keys = await request_links(enclave, key, new_keys, link_status)
    if own.agreed != proposed.digest and any(
        newcomer_statements[new_key].restarted for new_key in unlinked_keys
    ):
        # this enclave may never link with that newcomer
        return replace(own, unlinked=unlinked_keys)
    if own.agreed != proposed.digest:  # the enclave stores its operator's choice
        await _send_roster_states(enclave, last, proposed)
        try:
            await _send_member_agreement(enclave, status, proposed, newcomer_statements.values())
        except Refused:
            # it must reach a quorum of the next roster, which may need the newcomers
            if unlinked_keys:
                return replace(own, unlinked=unlinked_keys)
            raise
    return replace(own, agreed=proposed.digest, next_signature=b"", unlinked=unlinked_keys)


async def _send_roster_states(enclave: EnclaveClient, *states: RosterState) -> None:
    for state in states:
        await call_enclave(enclave, frames.ROSTER_SAY, state.serialize())


async def _check_published(enclave: EnclaveClient, proposed: RosterState) -> None:
    """Raise `InvalidInput` unless the chain has this roster for its epoch."""
    try:
        await _send_roster_states(enclave, proposed)
    except Refused as exc:
        raise InvalidInput(
            f"the chain has a different roster for epoch {proposed.epoch}",
            hint="create a new proposal",
        ) from exc


async def _send_member_agreement(
    enclave: EnclaveClient,
    status: frames.Status,
    proposed: RosterState,
    newcomer_statements: Collection[Statement],
) -> None:
    assert status.roster is not None
    digest = next_roster_digest(
        status.network, status.configuration, status.roster, proposed.roster
    )
    for statement in newcomer_statements:
        try:
            schnorr.verify(statement.seat.key, digest, statement.next_signature)
        except GrailError as exc:
            message = "the signature is not for the proposed roster"
            raise StatementInvalid([statement.seat.owner], message) from exc
    signatures = {statement.seat.key: statement.next_signature for statement in newcomer_statements}
    signed_roster = NextRoster.gathered(proposed.roster, signatures)
    await call_enclave(enclave, frames.NEXT_ROSTER_AGREE, signed_roster.fields())


async def request_removal(enclave: EnclaveClient, *, leaving: bool = True) -> None:
    """Have a member's heartbeats ask for its removal, or withdraw that request.

    The enclave forgets the request when it restarts. Raises `InvalidInput` if it has no seat.
    """
    if (await enclave.fetch_status()).index is None:
        raise InvalidInput("this operator is not in the newest roster")
    await call_enclave(enclave, frames.ROSTER_LEAVE, leaving)
