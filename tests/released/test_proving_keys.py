"""A proving key in the form that 0.16.0 introduced still proves."""

from released_pickles import RECORDS
from sample_apps.sample_circuit import PUBLICS, R1CS, WTNS, keys

from grail.zk import groth16


def test_a_key_with_a_point_for_each_row_in_use_proves_for_its_verifying_key():
    stored = (RECORDS / "6447395" / "sample-circuit.pk").read_bytes()
    proof, publics = groth16.prove_witness(stored, R1CS, WTNS)
    assert publics == PUBLICS
    groth16.verify(keys().vk, publics, proof)
