"""What `grail operator agree` refuses before it stores a proposal."""

from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import AsyncMock

import anyio
import pytest
from scenarios.charter_world import card_of, charter_of, folder_of, key_of

from grail.errors import InvalidInput
from grail.protocol.founding.proposal import Proposal
from grail.protocol.roster.state import RosterState
from grail_operator import changes


def test_R19_a_newcomer_refuses_a_proposal_that_swaps_his_seat(tmp_path, monkeypatch):
    charter = charter_of(*map(card_of, ("ann", "bob", "cat")))
    seats = tuple(sorted(card.seat(key_of(card.url).public) for card in charter.cards))
    last = RosterState(0, seats, 3, key_of("g").public, charter.attesting.images)
    folder, own, other = folder_of(tmp_path, "eve", charter), key_of("1").public, key_of("2").public
    enclave = AsyncMock()
    enclave.fetch_status.return_value.configure_mock(epoch=0, key=own)
    monkeypatch.setattr(changes, "connect_own_enclave", lambda _: nullcontext(enclave))
    monkeypatch.setattr(changes, "call_enclave", AsyncMock())
    monkeypatch.setattr(changes, "_fetch_current_roster", AsyncMock(return_value=last))

    def agree(eve, fay):
        new = sorted([card_of("eve").seat(eve), card_of("fay").seat(fay)])
        proposed = replace(last, epoch=1, seats=tuple(sorted([*seats, *new])), quorum=4)
        proposal = Proposal(charter.digest, last, proposed, tuple(card_of(s.owner) for s in new))
        anyio.run(changes.agree_to_proposal, folder, proposal, [card_of("fay")], [])

    with pytest.raises(InvalidInput):
        agree(eve=other, fay=own)
    assert folder.read_proposal() is None
    agree(eve=own, fay=other)
    assert folder.read_proposal() is not None
