"""The frame `attest`: anybody gets a new document, and it passes for nothing else."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.peers_world import IMAGE, Towns, module

from grail.errors import AttestationInvalid, Refused
from grail.protocol.attestation.attested import attested
from grail.protocol.attestation.challenge import verified
from grail.protocol.attestation.root import Root
from grail.protocol.attestation.user_data import Claim
from grail.protocol.attestation.verifier import Measurement, Policy, answered
from grail.protocol.links.identity import Own, shown_by
from grail.protocol.requests.frames import ATTEST, Frame

NONCE = bytes(range(32))


@pytest.fixture(scope="module")
def world():
    towns = Towns.of(1, 1)
    settings, station = towns.configuration, towns.stations[0]
    policy = Policy(Root(settings.attesting.root), (Measurement(dict(enumerate(IMAGE))),))
    claim = Claim(settings.network.id, settings.digest, station.key.public)
    own = Own(station.key, module(settings), claim.network, claim.configuration)
    return station, policy, claim, own


def rule(call, *args) -> str:
    with pytest.raises((AttestationInvalid, Refused)) as caught:
        call(*args)
    return caught.value.rule


def test_A4_A5_a_document_answers_one_nonce_for_one_key_network_and_configuration(world) -> None:
    station, policy, claim, _ = world
    before = station.enclave.state_hash()
    raw = station.ask(Frame(ATTEST, NONCE))
    assert verified(raw, NONCE, policy, claim).pcrs[0] == IMAGE[0]
    assert station.enclave.state_hash() == before
    assert rule(verified, raw, bytes(32), policy, claim) == "NonceWrong"
    stranger = Towns.of(1, 1).stations[0].key.public
    for other in ({"key": stranger}, {"network": bytes(32)}, {"configuration": bytes(32)}):
        assert rule(verified, raw, NONCE, policy, replace(claim, **other)) == "CommitmentWrong"


def test_A5_a_callers_document_passes_for_no_link_sealing_key_or_reader(world) -> None:
    """The caller sends a link's nonce, a keystore's challenge, or his own sealing key."""
    station, policy, claim, own = world
    raw = station.ask(Frame(ATTEST, NONCE))
    assert rule(answered, raw, NONCE, policy) == "NonceWrong"
    assert rule(shown_by, claim.key, NONCE, raw, own, policy) == "CommitmentWrong"
    found = attested(raw, policy.root)
    assert found.public_key is None
    assert rule(claim.found_in, found) == "CommitmentWrong"
    assert rule(verified, own.shown(NONCE), NONCE, policy, claim) == "NonceMissing"


@pytest.mark.parametrize("body", [None, b"", bytes(31), bytes(33), [NONCE], "nonce"])
def test_A14_a_nonce_has_32_bytes(world, body) -> None:
    assert rule(world[0].ask, Frame(ATTEST, body)) == "FrameInvalid"
