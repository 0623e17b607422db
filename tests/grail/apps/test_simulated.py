"""Proofs made from the secrets of a development setup: valid, and of nothing that is not so."""

from __future__ import annotations

from dataclasses import replace

import pytest
from drivers.circuits import DIGEST, compiled

from grail.apps.token.rules import Token
from grail.errors import InvalidInput, ProofInvalid, Unsatisfied
from grail.protocol.charms.case import chain
from grail.zk import groth16

ISSUED = [1, 7, 0, 7]


def publics(facts: list[int], digest: bytes = DIGEST) -> list[int]:
    return [*(int.from_bytes(half, "big") for half in (digest[:16], digest[16:])), chain(facts)]


def test_a_simulated_proof_holds_for_its_facts_and_digest_alone() -> None:
    app = replace(compiled(Token), simulated=True)
    vk = app.circuits["issue"].vk
    proof = app.prove("issue", DIGEST, ISSUED)
    groth16.verify(vk, publics(ISSUED), proof)
    for other in (publics([1, 8, 0, 8]), publics(ISSUED, bytes(32))):
        with pytest.raises(ProofInvalid):
            groth16.verify(vk, other, proof)


def test_what_breaks_a_constraint_is_refused_as_by_the_prover() -> None:
    said = []
    for simulated in (False, True):
        app = replace(compiled(Token), simulated=simulated)
        with pytest.raises(Unsatisfied) as refusal:
            app.prove("issue", DIGEST, [1, 7, 0, 8])
        said.append(str(refusal.value))
    assert said[0] == said[1]


def test_another_seed_has_other_secrets() -> None:
    circuit = compiled(Token).circuits["issue"]
    with pytest.raises(InvalidInput, match="not of this circuit's setup"):
        groth16.Simulator(circuit.r1cs, circuit.vk, circuit.program, bytes(32))
