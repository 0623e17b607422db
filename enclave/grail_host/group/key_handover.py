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
from grail_host.runtime.members import Held, Members, dealings_of, proof_of, require_quorum


@dataclass(frozen=True, slots=True)
class _Parts:
    """The messages with the dealers' parts, from which the new members compute their shares.

    The parts are encrypted to the keys in `firsts`, the first messages of the new members.
    `good` maps each seat of the new roster to the dealers whose messages are valid for that seat.
    """

    dealers: Members
    firsts: Sequence[object]
    dealt: Sequence[Dealt]
    good: Mapping[int, frozenset[int]]


async def pass_key_on(rosters: Sequence[Members], ids: Sequence[OutPoint], own: int) -> bool:
    """Hand the key over to the newest roster.

    `rosters` are all rosters on record, oldest first, and `ids` are their ids. A quorum of each
    roster has to be honest and to answer. Once every member of the newest roster holds a new share,
    the shares of earlier rosters are deleted. Finished steps are not repeated, so this function may
    be called at any time.

    `own` is this host's seat in the newest roster. If a quorum already has the key, the key is
    dealt again only if this host's own enclave has no share. Without this limit, one member that
    always claims to have no share could make all hosts deal the key again and again (threat F17).

    Returns whether all members of the newest roster have shares of the same dealing. Raises
    `Unavailable`.
    """
    before, after = rosters[-2:]
    known = await dealings_of(after)
    if known and own in known[0][1]:
        held, words = known[0]
    else:  # this host's enclave has no share that fits the others' shares
        try:
            held, words = await _deal_anew(rosters, own)
        except Unavailable:
            if not known:
                raise
            held, words = next((each for each in known if own in each[1]), known[0])
    told = proof_of((held, words), after)
    await begin_epoch(before, after, ids, told)
    if len(words) < len(after.terms.keys):
        return False
    for members in reversed(rosters):
        await members.ask(Frame(KEY_FORGET, told), bool)
    return True


async def _deal_anew(rosters: Sequence[Members], own: int) -> Held:
    """Have the key dealt to the newest roster. Returns the new dealing.

    The dealers are the members of the latest roster in which a quorum has shares. That is the
    newest roster itself if only a few of its members lack a share.
    """
    for dealers in reversed(rosters):
        for group, _ in await dealings_of(dealers):
            # If too few members deal their shares, try another dealing.
            with suppress(Unavailable):
                return await _dealt_by(dealers, group, rosters[-1], own)
    raise Unavailable(
        "no roster has a reachable quorum with shares of the same dealing",
        hint="check that the other operators' hosts are up, and read their logs",
    )


async def _dealt_by(dealers: Members, group: bytes, after: Members, own: int) -> Held:
    """Let `dealers` deal the key anew, from their shares of the dealing `group`."""
    terms = dealers.terms
    join = Frame(KEY_JOIN, [after.terms.fields(), group])
    joined = await after.ask(join, SignedFirst.from_fields)
    nobody = SignedFirst(b"", b"")
    members = range(1, len(after.terms.keys) + 1)
    firsts = [joined.get(seat, nobody).fields() for seat in members]
    reshare = Frame(KEY_RESHARE, [after.terms.fields(), group, firsts])
    said = await dealers.ask(reshare, Dealt.from_fields)
    # Accept an answer only if it names the seat that gave it. Otherwise a lying member could
    # replace the answers of other members.
    dealt = [each for seat, each in said.items() if each.dealer == seat]
    require_quorum(dealt, dealers, "dealt their shares anew")
    # Only the dealers need the attestation documents.
    firsts = [replace(joined.get(seat, nobody), document=b"").fields() for seat in members]
    every = [each.fields() for each in dealt]
    good = await after.ask(Frame(KEY_CHECK, [terms.fields(), firsts, every]), read_dealers)
    return await _taken(_Parts(dealers, firsts, dealt, good), after, own)


async def _taken(parts: _Parts, after: Members, own: int) -> Held:
    """Let all new members compute their shares from the parts of the same dealers.

    A member counts as a liar if it received valid messages but does not confirm its share. Then the
    others try again with other dealers.
    """
    dealers, dealt, good = parts.dealers, parts.dealt, parts.good
    old, new = dealers.terms, after.terms
    quarrels, liars = _quarrels(parts, new), set[XOnlyKey]()
    while True:
        out = _left_out(quarrels, liars | quarrels[new.keys[own - 1]])
        chosen = [each for each in dealt if old.keys[each.dealer - 1] not in out][: old.quorum]
        require_quorum(
            chosen, dealers, "dealt parts that are valid for this host's enclave and for the others"
        )
        wanted = {each.dealer for each in chosen}
        able = {seat for seat in good if wanted <= good[seat] and new.keys[seat - 1] not in liars}
        # Ask only if enough members can take shares, because an enclave accepts new shares from the
        # same host only a few times.
        if own not in able:
            raise Unavailable("this host's enclave cannot take its share from the chosen dealers")
        require_quorum(able, after, "can take their shares")
        body = [old.fields(), parts.firsts, [each.fields() for each in chosen]]
        words = await after.ask(Frame(KEY_TAKE, body), read_word)
        made, _ = words.get(own, (b"", b""))
        held = {seat: word[1] for seat, word in words.items() if word[0] == made}
        held = {seat: said for seat, said in held.items() if after.signed(seat, (made, said))}
        if len(held) >= new.quorum:
            return made, held
        liars |= {new.keys[seat - 1] for seat in able - held.keys()}


def _quarrels(parts: _Parts, new: KeyTerms) -> Mapping[XOnlyKey, set[XOnlyKey]]:
    """For each member, the members with whom it disagrees. Members are named by their keys.

    A dealer and a new member disagree if the new member says that the dealer's message is invalid
    or missing. One of the two lies, or is cut off.
    """
    found = defaultdict[XOnlyKey, set[XOnlyKey]](set)
    for seat, holds in parts.good.items():
        for each in parts.dealt:
            if each.dealer not in holds:
                dealer, member = parts.dealers.terms.keys[each.dealer - 1], new.keys[seat - 1]
                found[dealer].add(member)
                found[member].add(dealer)
    return found


def _left_out(
    quarrels: Mapping[XOnlyKey, set[XOnlyKey]], known: Collection[XOnlyKey]
) -> set[XOnlyKey]:
    """Choose members to leave out, so that no two of the remaining members disagree.

    The members in `known` are left out first. Then the member with the most disagreements is left
    out, repeatedly, until no disagreement remains.
    """
    out = set(known)
    while True:
        left = {key: len(with_ - out) for key, with_ in quarrels.items() if key not in out}
        most = max(left.values(), default=0)
        if most == 0:
            return out
        out.add(random.SystemRandom().choice([key for key in left if left[key] == most]))
