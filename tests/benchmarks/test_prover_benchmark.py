"""The benchmark of provers measures what it says: proofs that hold, ratios of one run."""

from __future__ import annotations

import json
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "benchmarks"))

import peers
from prover import ARK, OURS, OWN_PROVER, RAPIDSNARK, SEED, ZKEY, Row, check, in_turns, repeats_for
from reference import Failed, Missing
from steps import Spent, chain

from grail import native
from grail.errors import ProofInvalid
from grail.zk import groth16, snarkjs

MULTIPLIER = ROOT / "examples" / "multiplier"


def test_a_ratio_is_their_time_by_ours() -> None:
    row = Row("2^14", {OURS: Spent(0.2, 0.4), ARK: Spent(0.5, 0.6)})
    assert row.ratio(ARK) == Spent(2.5, 0.6 / 0.4)
    assert [line.split()[-2:] for line in str(row).splitlines()] == [
        ["1.00", "1.00"],
        ["2.50", "1.50"],
    ]


def test_the_chain_fills_its_domain_and_is_proven() -> None:
    """With the constant and the public wire: 2^10 rows."""
    r1cs, program, inputs = chain(2**10 - 2)
    info = native.r1cs_info(r1cs)
    assert (info.constraints, info.publics) == (2**10 - 2, 1)
    wtns = native.program_run(program, inputs)
    assert native.r1cs_check(r1cs, wtns) is None
    keys = groth16.setup(r1cs, bytes(32))
    proof, publics = groth16.prove_witness(keys.pk, r1cs, wtns)
    groth16.verify(keys.vk, publics, proof)


def test_large_sizes_are_measured_fewer_times() -> None:
    assert repeats_for(10) > repeats_for(14) > repeats_for(18) >= 3


PEER = """
import sys
print('{"threads": 2}', flush=True)
for number, line in enumerate(sys.stdin):
    if number == 2:
        sys.exit("no more")
    print('{"run": [0.5, 0.25], "proof": "%d"}' % number, flush=True)
"""


def test_a_peer_proves_once_for_each_question() -> None:
    with peers.running(sys.executable, "-c", PEER) as peer:
        assert peer.about == {"threads": 2}
        assert [peer.prove()["proof"] for _ in range(2)] == ["0", "1"]
        with pytest.raises(Failed):
            peer.prove()


def test_a_false_proof_of_another_prover_is_no_time() -> None:
    key = snarkjs.Zkey((MULTIPLIER / "circuit.zkey").read_bytes())
    proved = key.prove((MULTIPLIER / "witness.wtns").read_bytes())
    as_json = json.loads(snarkjs.proof_json(proved.proof))
    del as_json["curve"]
    for name, proof in ((ARK, proved.proof.hex()), (RAPIDSNARK, as_json)):
        check(name, proof, {}, key.vk, proved.publics)
        with pytest.raises(ProofInvalid):
            check(name, proof, {}, key.vk, [proved.publics[0] + 1])


def test_both_kinds_of_key_are_raced_and_their_proofs_verified(tmp_path: Path) -> None:
    circuit, zkey, witness = (
        MULTIPLIER / name for name in ("circuit.r1cs", "circuit.zkey", "witness.wtns")
    )
    own_prover, seed_key = [sys.executable, OWN_PROVER], tmp_path / "seed.pk"
    subprocess.run([*own_prover, "setup", circuit, seed_key], check=True)
    commands = {
        (SEED, OURS): [*own_prover, SEED, circuit, seed_key, witness],
        (ZKEY, OURS): [*own_prover, ZKEY, zkey, witness],
    }
    key = snarkjs.Zkey(zkey.read_bytes())
    verify = partial(check, vk=key.vk, publics=key.prove(witness.read_bytes()).publics)
    rows = in_turns(commands, 1, verify)
    assert [(row.what, *row.spent) for row in rows] == [
        (SEED, OURS),
        (ZKEY, OURS),
        ("verify", OURS),
    ]


def test_without_sources_rapidsnark_is_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("RAPIDSNARK", raising=False)
    with pytest.raises(Missing, match="RAPIDSNARK"):
        peers.rapidsnark()
