"""Who signs is on chain, and a quorum of those has to live (threats R8, R12)."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.enclave_world import KEYS, ROSTER
from scenarios.peers_world import sixteen

from grail.bitcoin.addresses import Roster
from grail.crypto.schnorr import KeyPair
from grail.errors import Refused
from grail.protocol.charms.roster_record import Epoch, Record
from grail_enclave.rules.case import RequestCase
from grail_enclave.rules.request_rules import view_stale
from grail_enclave.state.trusted_chain import TrustedState

NEWCOMERS = sorted((KeyPair(bytes([8, i]) * 16) for i in range(1, 6)), key=lambda k: k.public)
NEXT = replace(ROSTER, epoch=1, keys=tuple(sorted(pair.public for pair in [*KEYS[5:], *NEWCOMERS])))
"""Five of sixteen are replaced: eleven are left that the members of now know."""


@pytest.fixture(scope="module")
def trusted() -> TrustedState:
    """What an attested enclave knows while all sixteen live and agree."""
    _, towns = sixteen()
    towns.ticks(2)
    return towns.stations[0].enclave.trusted_state()


def viewed(trusted: TrustedState) -> Roster:
    view_stale.check(RequestCase(None, trusted))
    return trusted.deciding().roster


def changed(trusted: TrustedState) -> TrustedState:
    """The chain has the next roster, and nothing was heard of its newcomers yet."""
    epochs = (*trusted.record.epochs, Epoch(NEXT, trusted.next_height))
    return replace(trusted, record=Record(trusted.record.zkbtc, epochs))


def test_R8_R12_hearts_of_those_who_rule_no_more_do_not_count(trusted: TrustedState) -> None:
    """All sixteen live; of those who rule now eleven do, as far as this enclave knows."""
    assert viewed(trusted) == ROSTER
    with pytest.raises(Refused, match="cut off") as caught:
        viewed(changed(trusted))
    why = caught.value
    assert (why.rule, why.got, why.expected) == ("ViewStale", "11", "at least 12")
    one_more = {*trusted.alive, NEWCOMERS[0].public}
    follows = replace(changed(trusted), alive=one_more)
    assert viewed(follows) == NEXT
