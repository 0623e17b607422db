"""snarkjs' JSON and iden3's files; proofs of snarkjs and what it must refuse: tests/published."""

from __future__ import annotations

import json
import struct
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from sample_apps.sample_circuit import CIRCUIT, PUBLICS, R1CS, WITNESS, WTNS, keys, proved

from grail import native
from grail.errors import DecodeError, GrailError, InvalidInput, ProofInvalid
from grail.zk import groth16, snarkjs
from grail.zk.r1cs import witness_file

CIRCOM = ("multiplier", "lessthan64", "poseidon_preimage", "merkle16")


def test_ours_survive_the_way_there_and_back() -> None:
    vk, proof = keys().vk, proved().proof
    assert snarkjs.verification_key_from_json(snarkjs.verification_key_json(vk)) == vk
    assert snarkjs.proof_from_json(snarkjs.proof_json(proof)) == proof
    assert snarkjs.public_from_json(snarkjs.public_json(PUBLICS)) == PUBLICS


def test_a_key_for_thousands_of_public_inputs_is_read_as_it_was_written() -> None:
    """7,000 of them are more than a megabyte of JSON."""
    vk, count = keys().vk, 7_000
    points = groth16.key_size(-1)
    large = vk[: points - 8] + (count + 1).to_bytes(8, "little") + vk[points:][:32] * (count + 1)
    assert snarkjs.verification_key_from_json(snarkjs.verification_key_json(large)) == large


def change(text: str, path: list[str | int], value: Any) -> str:
    whole = json.loads(text)
    at = whole
    for step in path[:-1]:
        at = at[step]
    at[path[-1]] = value
    return json.dumps(whole)


BAD_PROOFS: dict[str, tuple[list[str | int], Any]] = {
    "another protocol": (["protocol"], "plonk"),
    "another curve": (["curve"], "bls12381"),
    "a number in place of its text": (["pi_a", 0], 7),
    "a sign": (["pi_a", 0], "-7"),
    "a leading zero": (["pi_a", 0], "07"),
    "digits of another script": (["pi_a", 0], "\u0663"),
    "a number of 300 digits": (["pi_a", 0], "1" * 300),
    "one coordinate": (["pi_a"], ["1"]),
    "a fraction": (["pi_a", 0], 7.5),
    "hexadecimal without end": (["pi_a", 0], "0x" + "1" * 65),
    "the identity in G2": (["pi_b", 2], ["0", "0"]),
    "no list": (["pi_b"], "1"),
    "half an element of Fq2": (["pi_b", 0], ["1"]),
    "nothing": (["pi_c"], None),
}


@pytest.mark.parametrize("case", BAD_PROOFS)
def test_malformed_proofs(case: str) -> None:
    path, value = BAD_PROOFS[case]
    with pytest.raises((DecodeError, ProofInvalid)):
        snarkjs.proof_from_json(change(snarkjs.proof_json(proved().proof), path, value))


def other_tools(text: str) -> dict[str, str]:
    """What a proof or a key of snarkjs looks like when other tools write it."""
    whole = json.loads(text)
    plain = {name: value for name, value in whole.items() if name not in ("protocol", "curve")}

    def each(number: Callable[[str], object], value: object) -> object:
        if isinstance(value, list):
            return [each(number, part) for part in value]
        return number(value) if isinstance(value, str) else value

    points = {name: each(int, value) for name, value in plain.items()}
    hexed = {name: each(lambda n: hex(int(n)), value) for name, value in plain.items()}
    return {
        "without the curve": json.dumps({n: v for n, v in whole.items() if n != "curve"}),
        "without protocol and curve": json.dumps(plain),
        "gnark's exporter": json.dumps({**whole, "curve": "bn254"}),
        "capitals": json.dumps({**whole, "protocol": "Groth16", "curve": "BN-254"}),
        "numbers as numbers": json.dumps(points),
        "hexadecimal": json.dumps(hexed),
        "a byte-order mark": "\ufeff" + text,
    }


@pytest.mark.parametrize("form", other_tools("{}"))
def test_what_other_tools_write_is_the_same(form: str) -> None:
    vk, proof = keys().vk, proved().proof
    key = other_tools(snarkjs.verification_key_json(vk))[form]
    shown = other_tools(snarkjs.proof_json(proof))[form]
    for save in (str, str.encode, lambda text: text.encode("utf-16")):
        assert snarkjs.verification_key_from_json(save(key)) == vk
        assert snarkjs.proof_from_json(save(shown)) == proof


def test_points_without_a_third_coordinate() -> None:
    whole = json.loads(snarkjs.proof_json(proved().proof))
    short = {name: value[:2] for name, value in whole.items() if name.startswith("pi_")}
    assert snarkjs.proof_from_json(json.dumps(short)) == proved().proof


@pytest.mark.parametrize("name", ["publicSignals", "pub_signals"])
def test_a_proof_and_its_public_inputs_in_one_file(name: str) -> None:
    """As snarkjs' `fullProve` and go-rapidsnark give them."""
    proof = json.loads(snarkjs.proof_json(proved().proof))
    both = json.dumps({"proof": proof, name: [str(value) for value in PUBLICS]})
    assert snarkjs.proof_from_json(both) == proved().proof
    assert snarkjs.public_from_json(both) == PUBLICS


def test_gnarks_own_json() -> None:
    vk, proof = keys().vk, proved().proof
    a, b, c = (json.loads(snarkjs.proof_json(proof))[name] for name in ("pi_a", "pi_b", "pi_c"))

    def first(point: list[str]) -> dict[str, str]:
        return {"X": point[0], "Y": point[1]}

    def second(point: list[list[str]]) -> dict[str, dict[str, str]]:
        return {n: {"A0": part[0], "A1": part[1]} for n, part in zip("XY", point, strict=False)}

    shown = {"Ar": first(a), "Krs": first(c), "Bs": second(b), "Commitments": []}
    assert snarkjs.proof_from_json(json.dumps(shown)) == proof
    with pytest.raises(DecodeError, match="commitments"):
        snarkjs.proof_from_json(json.dumps({**shown, "Commitments": [first(a)]}))

    key = json.loads(snarkjs.verification_key_json(vk))
    told = {
        "G1": {"Alpha": first(key["vk_alpha_1"]), "K": [first(point) for point in key["IC"]]},
        "G2": {name: second(key[f"vk_{name.lower()}_2"]) for name in ("Beta", "Gamma", "Delta")},
    }
    assert snarkjs.verification_key_from_json(json.dumps(told)) == vk


def test_malformed_keys() -> None:
    text = snarkjs.verification_key_json(keys().vk)
    for path, value in (
        (["nPublic"], 4),
        (["nPublic"], "5"),
        (["IC"], []),
        (["IC", 0], ["0", "1", "0"]),
        (["vk_delta_2", 0, 0], "1"),
        (["vk_gamma_2"], None),
    ):
        with pytest.raises(DecodeError):
            snarkjs.verification_key_from_json(change(text, path, value))


@pytest.mark.parametrize("text", ["", "{", "[" * 100_000, "7", '{"a": 1}', '["1", 2.5]', '["-1"]'])
def test_texts_that_are_something_else(text: str) -> None:
    for read in (
        snarkjs.public_from_json,
        snarkjs.proof_from_json,
        snarkjs.verification_key_from_json,
    ):
        with pytest.raises(DecodeError):
            read(text)


@pytest.mark.parametrize(
    ("text", "why"),
    [("", "it is empty"), ('["1",]', "line 1"), ('["1"]\n```', "Extra data, line 2")],
)
def test_what_is_no_json_says_where(text: str, why: str) -> None:
    with pytest.raises(DecodeError, match=f"not JSON: .*{why}"):
        snarkjs.public_from_json(text)


def test_Z22_texts_without_end() -> None:
    with pytest.raises(DecodeError, match="at most"):
        snarkjs.public_from_json("[" + '"1",' * (1 << 24) + '"1"]')


def test_Z4_public_inputs_below_r() -> None:
    assert snarkjs.public_from_json(f'["{native.R - 1}"]') == (native.R - 1,)
    with pytest.raises(DecodeError, match="r or more"):
        snarkjs.public_from_json(f'["{native.R}"]')
    with pytest.raises(InvalidInput):
        snarkjs.public_json([native.R])


# --------------------------------------------------------------------------- .r1cs and .wtns


def test_reads_our_own_files() -> None:
    assert snarkjs.read_r1cs(R1CS) == CIRCUIT
    assert snarkjs.read_wtns(WTNS) == WITNESS
    inspection = snarkjs.inspect_r1cs(R1CS)
    assert (inspection.constraints, inspection.wires, inspection.terms) == (1, 6, 3)
    assert "1 constraints over 6 wires" in str(inspection)


def test_inputs_that_no_constraint_uses_are_counted_and_have_no_wire() -> None:
    """circom's header of a circuit with an input too many, and its lists of no custom gates."""
    raw = bytearray(R1CS)
    private = 12 + 12 + 4 + 32 + 12  # wires, outputs and public inputs stand before it
    raw[private : private + 4] = struct.pack("<I", CIRCUIT.n_wires)
    raw[private + 4 : private + 12] = struct.pack("<Q", 99)
    for kind in (4, 5):
        raw += struct.pack("<IQI", kind, 4, 0)
    raw[8] += 2
    assert snarkjs.read_r1cs(bytes(raw)) == CIRCUIT
    raw[-4] = 1
    with pytest.raises(DecodeError, match="custom gates, which Groth16 has no use for"):
        snarkjs.read_r1cs(bytes(raw))


def test_a_wire_named_twice_counts_with_both_coefficients() -> None:
    """3 left + 4 left is 7 left, for whoever reads the circuit as for whoever proves it."""
    once = replace(CIRCUIT, constraints=(({4: 3, 5: 4}, {0: 1}, {3: 1}),)).serialize()
    right, left = (struct.pack("<I", wire) + (4).to_bytes(32, "little") for wire in (5, 4))
    twice = once.replace(right, left)
    (read,) = snarkjs.read_r1cs(twice).constraints
    assert read == ({4: 7}, {0: 1}, {3: 1})
    for product, holds in ((21, True), (12, False)):
        witness = witness_file((1, 5, 6, product, 3, 0))
        assert (native.r1cs_check(twice, witness) is None) == holds


@pytest.mark.parametrize("name", CIRCOM)
def test_reads_circoms_files(vectors: Path, name: str) -> None:
    folder = vectors / "circom" / name
    raw = (folder / "circuit.r1cs").read_bytes()
    witness = snarkjs.read_wtns((folder / "witness.wtns").read_bytes())
    system = snarkjs.read_r1cs(raw)
    assert system.first_failure(witness) is None
    again = system.serialize()  # labels and the split of public wires are not kept
    assert snarkjs.read_r1cs(again) == system
    public = json.loads((folder / "public.json").read_text())
    assert witness[1 : 1 + system.n_public] == tuple(map(int, public))


@given(st.binary(max_size=400), st.integers(0, len(R1CS)), st.integers(0, 60))
def test_Z25_any_bytes_as_a_circuit(noise: bytes, place: int, removed: int) -> None:
    raw = R1CS[:place] + noise + R1CS[place + removed :]
    try:
        system = snarkjs.read_r1cs(raw)
    except GrailError:
        return
    assert snarkjs.read_r1cs(system.serialize()) == system
