"""Hands the operators' common key (group key) over to the newest roster (list of operators).

A host, the untrusted process beside an enclave, carries the messages between the members' enclaves,
and learns nothing about the key. The host may stop at any point, since finished steps need not be
repeated. Any member's host can carry the messages, and several hosts can do so at the same time.

The operators hold the group key in shares. A dealing is one distribution of these shares. Only
shares of the same dealing can be combined. A seat is a member's number in a roster, counted from 1.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from grail.errors import Unavailable
from grail.protocol.requests.frames import (
    KEY_CHECK,
    KEY_FORGET,
    KEY_JOIN,
    KEY_RESHARE,
    KEY_TAKE,
    Frame,
)
from grail.protocol.requests.key_frames import (
    Dealt,
    KeyTerms,
    SignedFirst,
    read_dealers,
    read_word,
)
from grail.types import OutPoint, XOnlyKey
from grail_host.old_enclaves.closes import begin_epoch
from grail_host.runtime.members import (
    ConfirmedDealing,
    Members,
    dealings_of,
    proof_of,
    require_quorum,
)


@dataclass(frozen=True, slots=True)
class _DealtParts:
    """The messages with the dealers' parts, from which the new members compute their shares.

    The parts are encrypted to the keys in `first_messages`, the first messages of the new members.
    `valid_dealers` maps each seat of the new roster to the dealers whose messages are valid for
    that seat.
    """

    dealers: Members
    first_messages: Sequence[object]
    dealt: Sequence[Dealt]
    valid_dealers: Mapping[int, frozenset[int]]


async def hand_over_group_key(
    rosters: Sequence[Members], roster_ids: Sequence[OutPoint], own_seat: int
) -> bool:
    """Hand the key over to the newest roster.

    `rosters` are all rosters on record, oldest first, and `roster_ids` are their ids. A quorum of
    each roster has to be honest and to answer. Once every member of the newest roster holds a new
    share, the shares of earlier rosters are deleted. Finished steps are not repeated, so this
    function may be called at any time.

    `own_seat` is this host's seat in the newest roster. If a quorum already has the key, the key is
    dealt again only if this host's own enclave has no share. Without this limit, one member that
    always claims to have no share could make all hosts deal the key again and again (threat F17).

    Returns whether all members of the newest roster have shares of the same dealing. Raises
    `Unavailable`.
    """
    old_members, new_members = rosters[-2:]
    dealings = await dealings_of(new_members)
    if dealings and own_seat in dealings[0][1]:
        group, confirmations = dealings[0]
    else:  # this host's enclave has no share that fits the others' shares
        try:
            group, confirmations = await _reshare_key(rosters, own_seat)
        except Unavailable:
            if not dealings:
                raise
            group, confirmations = next(
                (dealing for dealing in dealings if own_seat in dealing[1]), dealings[0]
            )
    proof = proof_of((group, confirmations), new_members)
    await begin_epoch(old_members, new_members, roster_ids, proof)
    if len(confirmations) < len(new_members.terms.keys):
        return False
    for members in reversed(rosters):
        await members.ask(Frame(KEY_FORGET, proof), bool)
    return True


async def _reshare_key(rosters: Sequence[Members], own_seat: int) -> ConfirmedDealing:
    """Have the key dealt to the newest roster. Returns the new dealing.

    The dealers are the members of the latest roster in which a quorum has shares. That is the
    newest roster itself if only a few of its members lack a share.
    """
    for dealers in reversed(rosters):
        for group, _ in await dealings_of(dealers):
            # If too few members deal their shares, try another dealing.
            with suppress(Unavailable):
                return await _reshare_from_dealing(dealers, group, rosters[-1], own_seat)
    raise Unavailable(
        "no roster has a reachable quorum with shares of the same dealing",
        hint="check that the other operators' hosts are up, and read their logs",
    )


async def _reshare_from_dealing(
    dealers: Members, group: bytes, new_members: Members, own_seat: int
) -> ConfirmedDealing:
    """Let `dealers` deal the key anew, from their shares of the dealing `group`."""
    terms = dealers.terms
    join = Frame(KEY_JOIN, [new_members.terms.fields(), group])
    firsts_by_seat = await new_members.ask(join, SignedFirst.from_fields)
    empty_first = SignedFirst(b"", b"")
    seats = range(1, len(new_members.terms.keys) + 1)
    first_messages = [firsts_by_seat.get(seat, empty_first).fields() for seat in seats]
    reshare = Frame(KEY_RESHARE, [new_members.terms.fields(), group, first_messages])
    replies = await dealers.ask(reshare, Dealt.from_fields)
    # Accept an answer only if it names the seat that gave it. Otherwise a lying member could
    # replace the answers of other members.
    deals = [deal for seat, deal in replies.items() if deal.dealer == seat]
    require_quorum(deals, dealers, "reshared their key shares")
    # Only the dealers need the attestation documents.
    first_messages = [
        replace(firsts_by_seat.get(seat, empty_first), document=b"").fields() for seat in seats
    ]
    deal_fields = [deal.fields() for deal in deals]
    valid_dealers = await new_members.ask(
        Frame(KEY_CHECK, [terms.fields(), first_messages, deal_fields]), read_dealers
    )
    return await _distribute_shares(
        _DealtParts(dealers, first_messages, deals, valid_dealers), new_members, own_seat
    )


async def _distribute_shares(
    parts: _DealtParts, new_members: Members, own_seat: int
) -> ConfirmedDealing:
    """Let all new members compute their shares from the parts of the same dealers.

    A member counts as a liar if it received valid messages but does not confirm its share. Then the
    others try again with other dealers.
    """
    dealers = parts.dealers
    deals = parts.dealt
    valid_dealers = parts.valid_dealers
    old_terms = dealers.terms
    new_terms = new_members.terms
    disputes = _find_disputes(parts, new_terms)
    liars = set[XOnlyKey]()
    while True:
        excluded_keys = _choose_excluded_members(
            disputes, liars | disputes[new_terms.keys[own_seat - 1]]
        )
        chosen_deals = [
            deal for deal in deals if old_terms.keys[deal.dealer - 1] not in excluded_keys
        ][: old_terms.quorum]
        require_quorum(
            chosen_deals,
            dealers,
            "dealt parts that are valid for this host's enclave and for the others",
        )
        dealer_seats = {deal.dealer for deal in chosen_deals}
        ready_seats = {
            seat
            for seat in valid_dealers
            if dealer_seats <= valid_dealers[seat] and new_terms.keys[seat - 1] not in liars
        }
        # Ask only if enough members can take shares, because an enclave accepts new shares from the
        # same host only a few times.
        if own_seat not in ready_seats:
            raise Unavailable(
                "this host's enclave cannot get its key share from the chosen dealers"
            )
        require_quorum(ready_seats, new_members, "can receive their key shares")
        body = [old_terms.fields(), parts.first_messages, [deal.fields() for deal in chosen_deals]]
        replies = await new_members.ask(Frame(KEY_TAKE, body), read_word)
        group, _ = replies.get(own_seat, (b"", b""))
        confirmations = {seat: reply[1] for seat, reply in replies.items() if reply[0] == group}
        confirmations = {
            seat: signature
            for seat, signature in confirmations.items()
            if new_members.is_valid_confirmation(seat, (group, signature))
        }
        if len(confirmations) >= new_terms.quorum:
            return group, confirmations
        liars |= {new_terms.keys[seat - 1] for seat in ready_seats - confirmations.keys()}


def _find_disputes(parts: _DealtParts, new_terms: KeyTerms) -> Mapping[XOnlyKey, set[XOnlyKey]]:
    """For each member, the members with whom it disagrees. Members are named by their keys.

    A dealer and a new member disagree if the new member says that the dealer's message is invalid
    or missing. One of the two lies, or is cut off.
    """
    disputes = defaultdict[XOnlyKey, set[XOnlyKey]](set)
    for seat, valid_dealers in parts.valid_dealers.items():
        for deal in parts.dealt:
            if deal.dealer not in valid_dealers:
                dealer = parts.dealers.terms.keys[deal.dealer - 1]
                member = new_terms.keys[seat - 1]
                disputes[dealer].add(member)
                disputes[member].add(dealer)
    return disputes


def _choose_excluded_members(
    disputes: Mapping[XOnlyKey, set[XOnlyKey]], already_excluded: Collection[XOnlyKey]
) -> set[XOnlyKey]:
    """Choose members to leave out, so that no two of the remaining members disagree.

    The members in `already_excluded` are left out first. Then the member with the most
    disagreements is left out, repeatedly, until no disagreement remains.
    """
    excluded = set(already_excluded)
    while True:
        dispute_counts = {
            key: len(opponents - excluded)
            for key, opponents in disputes.items()
            if key not in excluded
        }
        max_count = max(dispute_counts.values(), default=0)
        if max_count == 0:
            return excluded
        excluded.add(
            random.SystemRandom().choice(
                [key for key in dispute_counts if dispute_counts[key] == max_count]
            )
        )
