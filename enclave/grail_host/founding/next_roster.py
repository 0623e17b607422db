"""One operator's steps to change the roster of a running network. See docs/roster.md.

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
    Missing,
    StatementInvalid,
    ask,
    for_key,
    owners_of,
    sights,
    unlinked,
    without_link,
)
from grail_host.runtime.enclave_client import EnclaveClient


def check_numbers(
    last: RosterState, configuration: Configuration, add: int, remove: int, quorum: int | None
) -> None:
    """Raise `InvalidInput` unless so many operators may come and go, and leave this quorum.

    None stands for the quorum of `last`.
    """
    if not add and not remove and quorum is None:
        raise InvalidInput(
            "nothing would change", hint="remove or add an operator, or set another quorum"
        )
    quorum = last.quorum if quorum is None else quorum
    churn = 0 if configuration.attesting is None else configuration.attesting.churn
    for what, count in (("come", add), ("go", remove)):
        if count < 0 or (churn and count > churn):
            raise InvalidInput(
                f"{count} operators cannot {what} in one step",
                hint=f"choose a number from 0 to {churn or 'any'}",
            )
    size = len(last.keys) + add - remove
    least = max(2 * size // 3 + 1, configuration.quorum)
    if not least <= quorum <= size <= MAX_OPERATORS:
        fitting = f"{least} to {size}" if least <= size else f"keep at least {least} operators"
        raise InvalidInput(
            f"quorum {quorum} of {size} operators is not allowed",
            hint=f"more than two thirds of at most {MAX_OPERATORS} must sign, and no fewer than in "
            f"the first roster: {fitting}",
        )


def propose(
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
            raise InvalidInput(f"{str(name)[:64]!r} is not in the roster", hint=f"it has {owners}")
    keys = [*last.keys, *(seat.key for seat in add)]
    for seat in add:
        if keys.count(seat.key) > 1:
            raise InvalidInput(
                f"the key of {seat.owner} has a seat already", hint="a newcomer needs a new key"
            )
    stay = [seat for seat in last.seats if not {seat.owner, seat.key} & set(remove)]
    signs = last.quorum if quorum is None else quorum
    gone = len(last.seats) - len(stay)
    check_numbers(last, configuration, len(add), gone, quorum if images is None else signs)
    builds = last.images if images is None else tuple(sorted(set(images)))
    state = RosterState(
        last.epoch + 1, tuple(sorted([*stay, *add])), signs, last.internal_key, builds
    )
    try:
        check_follows(last, state, configuration.attesting)
    except Refused as exc:
        message = f"{exc.detail}: got {exc.got}, expected {exc.expected}"
        raise InvalidInput(message, hint=exc.hint) from exc
    return state


def newcomers(last: RosterState, proposed: RosterState) -> tuple[Seat, ...]:
    """Return the seats of the proposed roster whose keys are not in the last one."""
    return tuple(seat for seat in proposed.seats if seat.key not in last.keys)


def check_seat(proposed: RosterState, own: Seat) -> None:
    """Raise `InvalidInput` if the proposed roster has this newcomer's key in another's seat."""
    for seat in proposed.seats:
        if seat.key == own.key and seat.owner != own.owner:
            raise InvalidInput(
                f"the proposal gives {own.owner}'s enclave the seat of {seat.owner}",
                hint="tell the members not to agree to it, and ask for a new proposal",
            )


def missing(
    last: RosterState, proposed: RosterState, statements: Collection[Statement]
) -> Missing | None:
    """Return who has yet to agree, or None if the proposed roster can be published."""
    said = {each.seat.key: each for each in statements}
    agreed = {key for key, each in said.items() if each.agreed == proposed.digest}
    new = newcomers(last, proposed)
    others = [each for each in statements if each.seat.key not in (*last.keys, *proposed.keys)]
    if gone := {seat.owner for seat in new if seat.key not in said} & set(owners_of(others)):
        what = "these newcomers have a new key since the proposal"
        return Missing(what, tuple(sorted(gone)), "make a new proposal", stuck=True)
    if silent := {seat.owner for seat in new if seat.key not in agreed}:
        return Missing("newcomers have not agreed", tuple(sorted(silent)), "they agree first")
    fresh = {seat.key for seat in new}
    willing = [
        said[key]
        for key in last.keys
        if key in agreed or (key in said and fresh & set(said[key].unlinked))
    ]
    if sum(not each.unlinked for each in willing) >= last.quorum:
        return None
    if restarted := owners_of(said[seat.key] for seat in new if said[seat.key].restarted):
        return Missing(
            "these newcomers have restarted, and too few members are linked with them",
            restarted,
            "members that had agreed before the restart link again within a minute. If too few do, "
            "each of these newcomers starts with an empty store, and somebody proposes anew",
            stuck=len(agreed & set(last.keys)) < last.quorum,
        )
    if len(willing) >= last.quorum and (links := without_link(willing, new)):
        return links
    late = {seat.owner for seat in last.seats if said.get(seat.key) not in willing}
    what = f"{len(willing)} members have agreed, and {last.quorum} must; not yet"
    return Missing(what, tuple(sorted(late)))


async def agree(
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
    status = await enclave.status()
    own, key = for_key(own, status.key), status.key
    if status.epoch is None or status.epoch < last.epoch:
        raise Unavailable(f"the enclave has not seen the roster of epoch {last.epoch} on the chain")
    if status.epoch > last.epoch:
        await _check_published(enclave, proposed)
        return replace(own, unlinked=(), restarted=False)
    if key not in (*last.keys, *proposed.keys):
        raise InvalidInput(
            f"the key of {own.seat.owner}'s enclave is in neither roster of the proposal",
            hint="a newcomer's enclave draws a new key at each start until it has agreed: "
            "make a new proposal",
        )
    new, seen = [seat.key for seat in newcomers(last, proposed)], await sights(enclave)
    if key in new:
        check_seat(proposed, own.seat)
        if own.next_signature and key not in seen and not own.restarted:
            return replace(own, restarted=True)  # to be stored before the enclave is asked again
        await unlinked(enclave, key, [key], seen)
        await _say(enclave, last, proposed)
        signature = await ask(enclave, frames.NEXT_ROSTER_SIGN, next_roster_fields(proposed.roster))
        return replace(
            own, agreed=proposed.digest, next_signature=read(bytes, signature, "signature")
        )
    signed = {s.seat.key: s for s in others if s.seat.key in new and s.agreed == proposed.digest}
    if len(signed) < len(new) and own.agreed != proposed.digest:
        return own
    lacked = await unlinked(enclave, key, new, seen)
    if own.agreed != proposed.digest and any(signed[each].restarted for each in lacked):
        return replace(own, unlinked=lacked)  # this enclave may never link with that newcomer
    if own.agreed != proposed.digest:  # the enclave stores its operator's choice
        await _say(enclave, last, proposed)
        try:
            await _agree(enclave, status, proposed, signed.values())
        except Refused:
            if lacked:  # it must reach a quorum of the next roster, which may need the newcomers
                return replace(own, unlinked=lacked)
            raise
    return replace(own, agreed=proposed.digest, next_signature=b"", unlinked=lacked)


async def _say(enclave: EnclaveClient, *states: RosterState) -> None:
    for state in states:
        await ask(enclave, frames.ROSTER_SAY, state.serialize())


async def _check_published(enclave: EnclaveClient, proposed: RosterState) -> None:
    """Raise `InvalidInput` unless the chain has this roster for its epoch."""
    try:
        await _say(enclave, proposed)
    except Refused as exc:
        raise InvalidInput(
            f"the chain has another roster of epoch {proposed.epoch}", hint="make a new proposal"
        ) from exc


async def _agree(
    enclave: EnclaveClient,
    status: frames.Status,
    proposed: RosterState,
    signed: Collection[Statement],
) -> None:
    assert status.roster is not None
    digest = next_roster_digest(
        status.network, status.configuration, status.roster, proposed.roster
    )
    for each in signed:
        try:
            schnorr.verify(each.seat.key, digest, each.next_signature)
        except GrailError as exc:
            message = "the signature is not for the proposed roster"
            raise StatementInvalid([each.seat.owner], message) from exc
    signatures = {each.seat.key: each.next_signature for each in signed}
    gathered = NextRoster.gathered(proposed.roster, signatures)
    await ask(enclave, frames.NEXT_ROSTER_AGREE, gathered.fields())


async def leave(enclave: EnclaveClient, *, leaving: bool = True) -> None:
    """Have a member's heartbeats ask for its removal, or withdraw that request.

    The enclave forgets the request when it restarts. Raises `InvalidInput` if it has no seat.
    """
    if (await enclave.status()).index is None:
        raise InvalidInput("this operator is not in the newest roster")
    await ask(enclave, frames.ROSTER_LEAVE, leaving)
