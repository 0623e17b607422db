"""What a member signed is good for one network, one configuration and one kind."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.roster_world import BEST, GROUND, keys

from grail.errors import InvalidInput, SignatureInvalid
from grail.protocol.roster.heartbeat import Heartbeat

PAIR, OTHER = keys(2)
SAID = Heartbeat(PAIR.public, 1, 1, bytes(16), bytes(32), BEST, bytes(32))


def test_R6_a_signature_is_good_on_its_own_ground_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    made = SAID.signed(PAIR, GROUND)
    made.verify(GROUND)
    for elsewhere in (
        replace(GROUND, network=bytes([9]) * 32),
        replace(GROUND, configuration=bytes([9]) * 32),
    ):
        with pytest.raises(SignatureInvalid):
            made.verify(elsewhere)
    monkeypatch.setattr(Heartbeat, "TAG", "grail/roster/another/1")
    with pytest.raises(SignatureInvalid):
        made.verify(GROUND)


def test_nobody_signs_for_another() -> None:
    with pytest.raises(InvalidInput, match="not of"):
        SAID.signed(OTHER, GROUND)
