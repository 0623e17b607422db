"""Fetching an operator's attestation document, and rejecting other code."""

import json
from contextlib import nullcontext

import pytest
from typer.testing import CliRunner

import grail
from grail.commands import attest
from grail.errors import AttestationInvalid, InvalidInput, Unavailable
from grail.protocol.attestation.challenge import document_fields
from grail.protocol.attestation.user_data import Claim
from grail.types import XOnlyKey
from grail.views import attestation
from grail_devnet.local.attestation import IMAGE, Attestation


@pytest.fixture(scope="module")
def attested():
    with grail.local(1, 1, attested=True, proofs=False) as net:
        yield net


def test_the_command_verifies_the_files_that_it_fetched(attested, tmp_path, monkeypatch):
    monkeypatch.setattr(attest, "open_network", lambda _: nullcontext(attested))
    monkeypatch.chdir(tmp_path)

    def run(line):
        return json.loads(CliRunner().invoke(attest.verbs, line, catch_exceptions=False).stdout)

    fetched = run("fetch operator-01 --out doc --root-out root --json")
    verified = run("verify doc --root root --json")
    assert verified["pcrs"]["0"] == IMAGE[0].hex()
    assert verified["nonce"] == fetched["nonce"] != run("fetch operator-01 --json")["nonce"]
    with pytest.raises(InvalidInput):
        run("fetch operator-01 --out doc --root-out doc")


@pytest.mark.parametrize("rule", ["RootUnknown", "PcrUnaccepted", "NonceWrong", "CommitmentWrong"])
def test_a_host_cannot_substitute_another_document(attested, monkeypatch, rule):
    async def substitute_document(session, operator, nonce):
        authority = Attestation() if rule == "RootUnknown" else attested.network._attestation
        pcr0 = b"\x07" * 48 if rule == "PcrUnaccepted" else IMAGE[0]
        key = XOnlyKey(b"\x01" * 32) if rule == "CommitmentWrong" else operator.key
        claim = Claim(session.network.id, session.configuration.digest, key)
        fields = document_fields(bytes(32) if rule == "NonceWrong" else nonce, claim)
        return authority.module(session.configuration, pcr0).document(*fields)

    monkeypatch.setattr(attestation, "_request_document", substitute_document)
    with pytest.raises(AttestationInvalid) as caught:
        attested.attestation("operator-01")
    assert caught.value.rule == rule


@pytest.mark.parametrize("name", ["operator-02", 1])
def test_an_unknown_operator_is_invalid_input(attested, name):
    with pytest.raises(InvalidInput):
        attested.attestation(name)


def test_a_killed_operator_attests_again_after_its_restart(attested):
    before = attested.attestation("operator-01").content
    attested.network.kill("operator-01")
    with pytest.raises(Unavailable):
        attested.attestation("operator-01")
    attested.network.restart("operator-01")
    assert attested.attestation("operator-01").content.user_data == before.user_data


def test_an_impostor_is_rejected_for_the_file_that_it_changed(attested):
    first = attested.network.impostor()
    second = attested.network.impostor(changed="app/grail_enclave/enclave.py")
    assert first.rule == second.rule == "PcrUnaccepted"
    assert len({first.pcr0, second.pcr0, IMAGE[0]}) == 3
    with pytest.raises(InvalidInput):
        attested.network.impostor(changed="missing.py")
