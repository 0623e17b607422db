"""The founders' signatures of the first roster, by their card keys.

The charter's maker owns the coin that the deploy spends, so he alone can deploy any roster. A
quorum of endorsements shows that the roster on the chain is that of the charter's founders. Every
member's notice passes them on, also after all founders have left.

    endorsement = digest of the roster's text || signature of
                  H("grail/endorsement", CBOR [charter's digest, keys, quorum, group key, text])
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Annotated

from grail.bitcoin.addresses import Roster
from grail.codec import encode
from grail.crypto import schnorr
from grail.errors import FoundingInvalid, GrailError
from grail.protocol.founding.charter import Charter
from grail.protocol.requests.roster import roster_fields
from grail.protocol.rounds.messages import MAX_OPERATORS
from grail.wire import Max

Endorsements = Annotated[tuple[Annotated[bytes, Max(96)], ...], Max(MAX_OPERATORS)]
"""One for each of a charter's cards, in their order. A missing one is empty."""


def _hash_roster(charter: Charter, first: Roster) -> bytes:
    return schnorr.tagged_hash("grail/endorsement", encode([charter.digest, *roster_fields(first)]))


def endorse(charter: Charter, first: Roster, key: schnorr.KeyPair) -> Endorsements:
    """Return a list that has only the endorsement of the founder with this card key."""
    own = first.text + key.sign(_hash_roster(charter, first))
    return tuple(own if card.key == key.public else b"" for card in charter.cards)


def _is_valid(charter: Charter, first: Roster, index: int, endorsement: bytes) -> bool:
    try:
        roster = replace(first, text=endorsement[:32])
        schnorr.verify(charter.cards[index].key, _hash_roster(charter, roster), endorsement[32:])
    except GrailError:
        return False
    return True


def gathered(charter: Charter, first: Roster, lists: Iterable[Sequence[bytes]]) -> Endorsements:
    """Return each founder's first valid endorsement in these lists.

    They are checked against the roster's keys, quorum and group key. The text may be any, since a
    host that has joined later does not know it.
    """
    valid = [b""] * len(charter.cards)
    for offered in lists:
        for index, endorsement in enumerate(offered[: len(valid)]):
            if endorsement and not valid[index] and _is_valid(charter, first, index, endorsement):
                valid[index] = endorsement
    return tuple(valid)


def check_endorsed(charter: Charter, first: Roster, lists: Iterable[Sequence[bytes]]) -> None:
    """Raise `FoundingInvalid` DeployFalse unless a quorum of founders has endorsed this roster."""
    same = ([each if each[:32] == first.text else b"" for each in offered] for offered in lists)
    count, quorum = sum(map(bool, gathered(charter, first, same))), charter.policy.quorum
    if count < quorum:
        raise FoundingInvalid(
            "DeployFalse",
            f"only {count} of the charter's founders have signed the first roster on the chain",
            got=str(count),
            expected=f"at least {quorum}",
            hint="do not use this network: its operators are not those of the charter",
        )
