"""snarkjs takes our keys, circuits and proofs, and we take its: both run here, none is recorded."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import reference
from adversaries.curve import Q
from generators import ptau_file
from generators.phase2_keys import chain, changed, mixed_circuit, powers, small_app
from harness.skips import lacks
from sample_apps.sample_circuit import CIRCUIT, PUBLICS, R1CS, WITNESS, WTNS, keys, proved

from grail.contract.circuits.ceremony import folder
from grail.errors import CeremonyInvalid, DecodeError, ProofInvalid
from grail.native import R
from grail.zk import groth16, phase2, snarkjs
from grail.zk.r1cs import R1cs, witness_file

pytestmark = pytest.mark.ext


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[reference.Snarkjs]:
    try:
        started = reference.Snarkjs(tmp_path_factory.mktemp("snarkjs"))
    except reference.Missing as exc:
        lacks("snarkjs", f"no snarkjs: {exc}")
    with started:
        yield started


@pytest.fixture(scope="module")
def made(node: reference.Snarkjs) -> dict[str, Any]:
    """snarkjs' own setup for our circuit: keys without and with a contribution."""
    circuit = node.path("circuit.r1cs", R1CS)
    ptau = reference.powers_of_tau(node, 8)
    return node.run("setup", circuit, ptau, "bare.zkey", "circuit.zkey")


def test_snarkjs_takes_our_proof_and_no_other(node: reference.Snarkjs) -> None:
    vk = snarkjs.verification_key_json(keys().vk)
    proof = snarkjs.proof_json(proved().proof)
    assert node.verify(vk, snarkjs.public_json(PUBLICS), proof)["holds"] is True
    for place in range(3):
        changed = [value + (i == place) for i, value in enumerate(PUBLICS)]
        assert node.verify(vk, snarkjs.public_json(changed), proof)["holds"] is False


def test_snarkjs_takes_our_witness_and_no_other(node: reference.Snarkjs) -> None:
    circuit = node.path("circuit.r1cs", R1CS)
    assert node.run("check", circuit, node.path("good.wtns", WTNS))["holds"] is True
    forged = witness_file([*WITNESS[:3], 34, *WITNESS[4:]])
    assert node.run("check", circuit, node.path("forged.wtns", forged))["holds"] is False


def test_snarkjs_proves_our_circuit_and_we_verify(
    node: reference.Snarkjs, made: dict[str, Any]
) -> None:
    theirs = node.run("prove", "circuit.zkey", node.path("witness.wtns", WTNS), 1)
    publics = snarkjs.public_from_json(json.dumps(theirs["publics"]))
    proof = snarkjs.proof_from_json(json.dumps(theirs["proof"]))
    vk = snarkjs.verification_key_from_json(json.dumps(made["contributed"]))
    assert publics == PUBLICS
    groth16.check_key(vk, 3)
    groth16.verify(vk, publics, proof)
    for place in range(3):
        changed = [(value + (i == place)) % R for i, value in enumerate(PUBLICS)]
        with pytest.raises(ProofInvalid):
            groth16.verify(vk, changed, proof)


def test_we_prove_our_circuit_with_snarkjs_key_and_snarkjs_verifies(
    node: reference.Snarkjs, made: dict[str, Any]
) -> None:
    """Its setup of our circuit, our proof from its `.zkey`: it takes that and nothing else."""
    key = snarkjs.Zkey(node.path("circuit.zkey").read_bytes())
    proof, publics = key.prove(WTNS)
    assert publics == PUBLICS
    theirs = json.dumps(made["contributed"])
    assert key.vk == snarkjs.verification_key_from_json(theirs)
    points = snarkjs.proof_json(proof)
    assert node.verify(theirs, snarkjs.public_json(publics), points)["holds"] is True
    for place in range(3):
        changed = [value + (i == place) for i, value in enumerate(PUBLICS)]
        assert node.verify(theirs, snarkjs.public_json(changed), points)["holds"] is False


def test_snarkjs_takes_our_proofs_of_circoms_circuits(
    node: reference.Snarkjs, vectors: Path
) -> None:
    for name in ("multiplier", "lessthan64", "poseidon_preimage", "merkle16"):
        folder = vectors / "circom" / name
        key = snarkjs.Zkey((folder / "circuit.zkey").read_bytes())
        proof, publics = key.prove((folder / "witness.wtns").read_bytes())
        texts = [(folder / f"{part}.json").read_text() for part in ("verification_key", "public")]
        assert json.loads(texts[1]) == [str(value) for value in publics]
        assert node.verify(*texts, snarkjs.proof_json(proof))["holds"] is True


def test_Z4_what_is_not_reduced(node: reference.Snarkjs, vectors: Path) -> None:
    """A coordinate plus q is the same point to snarkjs: one proof, several encodings. Not here."""
    folder = vectors / "circom" / "multiplier"
    key, public = ((folder / f"{name}.json").read_text() for name in ("verification_key", "public"))
    proof = json.loads((folder / "proof.json").read_text())
    alias = json.dumps([str(int(json.loads(public)[0]) + R)])
    assert node.verify(key, alias, json.dumps(proof))["holds"] is False
    with pytest.raises(DecodeError, match="r or more"):
        snarkjs.public_from_json(alias)
    for place in range(2):
        other = json.loads(json.dumps(proof))
        other["pi_a"][place] = str(int(proof["pi_a"][place]) + Q)
        assert node.verify(key, public, json.dumps(other))["holds"] is True
        with pytest.raises(ProofInvalid):
            snarkjs.proof_from_json(json.dumps(other))


def test_Z7_a_zkey_without_contribution(node: reference.Snarkjs, made: dict[str, Any]) -> None:
    assert made["bare"]
    with pytest.raises(DecodeError, match=r"anyone can forge|nobody contributed"):
        snarkjs.Zkey(node.path("bare.zkey").read_bytes())


def test_Z7_a_key_of_snarkjs_without_contribution(made: dict[str, Any]) -> None:
    vk = snarkjs.verification_key_from_json(json.dumps(made["bare"]))
    with pytest.raises(DecodeError, match="delta"):
        groth16.check_key(vk, 3)


def test_snarkjs_reads_larger_circuits_of_ours(node: reference.Snarkjs) -> None:
    rows = CIRCUIT.constraints * 100
    larger = R1cs(CIRCUIT.n_wires, CIRCUIT.n_public, rows).serialize()
    circuit = node.path("larger.r1cs", larger)
    assert node.run("check", circuit, node.path("good.wtns", WTNS))["holds"] is True
    pk, vk = groth16.setup(larger, bytes(32))
    proof, publics = groth16.prove_witness(pk, larger, WTNS)
    answer = node.verify(
        snarkjs.verification_key_json(vk), snarkjs.public_json(publics), snarkjs.proof_json(proof)
    )
    assert answer["holds"] is True


def test_published_vectors_verify_under_node(node: reference.Snarkjs, vectors: Path) -> None:
    """The driver itself: what it calls holding holds elsewhere too, and a false one does not."""
    folder = vectors / "circom" / "multiplier"
    texts = [(folder / f"{name}.json").read_text() for name in ("verification_key", "public")]
    proof = (folder / "proof.json").read_text()
    assert node.verify(*texts, proof)["holds"] is True
    assert node.verify(texts[0], '["34"]', proof)["holds"] is False


# ------------------------------------------------------------------------------------- phase 2


@pytest.mark.parametrize("circuit", [R1CS, mixed_circuit(1), mixed_circuit(2, rows=29)], ids=len)
def test_our_first_key_is_snarkjs_byte_for_byte(node: reference.Snarkjs, circuit: bytes) -> None:
    """The last circuit fills its domain, and the powers of tau are no larger than it needs."""
    ptau = node.path("quick.ptau", ptau_file.quick(5))
    node.run("first", node.path("any.r1cs", circuit), ptau, "first.zkey")
    assert powers().create_initial_key(circuit) == node.path("first.zkey").read_bytes()


def test_each_tool_contributes_after_the_other_and_verifies(node: reference.Snarkjs) -> None:
    ptau, circuit = reference.powers_of_tau(node, 8), mixed_circuit(3)
    ours = phase2.PowersOfTau(ptau.read_bytes(), 5)
    ours.check()
    node.run("first", node.path("any.r1cs", circuit), ptau, "0.zkey")
    node.path("1.zkey", phase2.add_contribution(ours.create_initial_key(circuit), "ann"))
    ben = node.run("contribute", "1.zkey", "2.zkey", "b\u00e9n")
    beacon = node.run("beacon", "2.zkey", "3.zkey", "block", "c0ffee")
    last = phase2.add_contribution(node.path("3.zkey").read_bytes(), "cat")
    assert node.run("follows", "0.zkey", ptau, node.path("4.zkey", last))["holds"] is True
    listed = ours.verify(circuit, last)
    assert [each.name for each in listed] == ["ann", "b\u00e9n", "block", "cat"]
    assert [each.hash.hex() for each in listed[1:3]] == [ben["hash"], beacon["hash"]]
    assert [each.beacon for each in listed] == [None, None, bytes.fromhex("c0ffee"), None]
    false = changed(last, 9, lambda h: h[64:128] + h[:64] + h[128:])
    assert node.run("follows", "0.zkey", ptau, node.path("false.zkey", false))["holds"] is False


def test_Z9_a_reused_or_false_beacon_is_refused(node: reference.Snarkjs) -> None:
    node.run("beacon", node.path("ann.zkey", chain()[1]), "once.zkey", "block", "c0ffee")
    node.run("beacon", "once.zkey", "twice.zkey", "again", "c0ffee")
    once = node.path("once.zkey").read_bytes()
    assert once.endswith(bytes.fromhex("020a0303c0ffee"))
    for zkey, expected in [
        (node.path("twice.zkey").read_bytes(), ("Reused", 3, "again")),
        (once[:-1] + b"\xef", ("Beacon", 2, "block")),
        *((once[:-6] + bytes([n]) + once[-5:], ("Beacon", 2, "block")) for n in (11, 63, 255)),
    ]:
        with pytest.raises(CeremonyInvalid) as caught:
            powers().verify(R1CS, zkey)
        assert (caught.value.rule, caught.value.number, caught.value.contributor) == expected


def test_Z9_a_beacon_alone_makes_no_keys(
    node: reference.Snarkjs, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    apps, keys = [small_app("Jar", put=R1CS)], tmp_path / "keys"
    (key,) = folder.create_ceremony(keys, node.path("quick.ptau", ptau_file.quick(5)), apps).keys
    node.run("beacon", key.path, "next.zkey", "block", "c0ffee")
    key.path.write_bytes(node.path("next.zkey").read_bytes())
    with pytest.raises(CeremonyInvalid) as caught:
        folder.verify(keys, apps)
    assert caught.value.rule == "NoContribution"
    found = folder.contribute(keys, apps, "ann").contributors
    assert [(each.name, each.beacon) for each in found] == [("block", True), ("ann", False)]
