"""Random circuits with blocks give the bytes, keys and verdicts of their single constraints."""

from random import Random

import pytest

from grail.contract.circuits import compact
from grail.contract.circuits.circuit_bytes import CircuitBytes, TracedBytes
from grail.contract.circuits.sliced_bytes import SlicedBytes
from grail.crypto.schnorr import tagged_hash
from grail.zk import groth16
from grail.zk.circuit import Circuit, Field
from grail.zk.gadgets.bits import from_bits, is_zero, to_bits
from grail.zk.gadgets.poseidon import poseidon
from grail.zk.r1cs import MODULUS
from grail.zk.unused_wires import find_restricted_wires

SEEDS = range(12)
INPUTS = [3, 5, 7, 11]


def drawn(seed: int) -> Circuit:
    """A circuit that `INPUTS` satisfy, with hashes, range checks and values that nothing uses."""
    random, circuit = Random(seed), Circuit()
    small = [circuit.public("a"), *map(circuit.private, "bcd")]
    values = [*small]
    for _ in range(random.randrange(3, 12)):
        a, b = random.choices(values, k=2)
        match random.randrange(7):
            case 0 | 1 if seed:  # without a hash, plain numbers lie among the registers
                parts = random.choices([*values, 0, 9], k=random.randrange(3))
                parts.insert(random.randint(0, len(parts)), a)
                values.append(poseidon(parts))
            case 2:  # a hash's constant makes a sum of 128 bits too long
                values.append(from_bits(to_bits(random.choice(small), random.choice((4, 128)))))
            case 3:
                with circuit.mark_type_checks():
                    to_bits(random.choice(small), random.randrange(4, 254))
            case 4:
                values.append(is_zero(a * 2 + b).field)
            case 5:
                values.append(a * b * 3 - a * (MODULUS - 1))
            case _:
                (a + 1).assert_nonzero()
    (values[-1] + 1).assert_nonzero()
    return circuit


@pytest.mark.parametrize("seed", SEEDS)
def test_blocks_give_the_bytes_and_the_key_of_their_constraints(seed):
    circuit = drawn(seed)
    witness = circuit.solve(INPUTS)
    plain, traced = (
        CircuitBytes(circuit.r1cs().serialize(), circuit.program()),
        TracedBytes(circuit),
    )
    assert traced.digest == tagged_hash("grail/circuit", plain.sha256 + plain.program)
    assert traced.sizes == plain.sizes
    assert (traced.short[0], [b"".join(traced.short[1])]) == plain.short
    back, packed = traced.without_trace(is_short=True), traced.without_trace(is_short=False)
    assert (packed.r1cs, packed.program) == (plain.r1cs, plain.program)
    assert compact.ExpansionBudget().measure_circuit(back.short[0], back.folded) == plain.sizes
    wires = range(0, circuit.n_wires, 50 + circuit.n_wires // 3)
    sliced, failed = SlicedBytes(back, wires, [0, 5]).loaded.run(INPUTS)
    assert ([sliced[w] for w in wires], failed) == ([witness[w] for w in wires], None)
    assert plain.r1cs.startswith(back.r1cs_until(9))
    assert (back.r1cs, back.program) == (traced.r1cs, traced.program) == (plain.r1cs, plain.program)
    vk = groth16.verifying_key(traced.build_public_r1cs(), bytes(32), sha256=traced.sha256)
    assert vk == groth16.verifying_key(plain.r1cs, bytes(32))


@pytest.mark.parametrize("seed", range(40))
def test_Z5_blocks_hide_no_unused_wire_and_no_unused_comparison(seed):
    circuit = drawn(seed)
    rows, given = [*circuit.constraints], {1, 2}
    touched, _ = find_restricted_wires([*circuit.rules()], [], given)
    assert circuit.touched(given) == touched
    assert circuit.touched_inputs(given) == touched & {1, 2, 3, 4}
    assert [circuit.constraints[i] for i in range(0, len(rows), 7)] == rows[::7]
    unused = [
        each.statement
        for each in circuit.comparisons
        if not any(each.wire in part for row in rows[each.first_use :] for part in row)
    ]
    assert [*map(id, circuit.unused_comparisons())] == [*map(id, unused)]


def test_a_circuit_with_a_hash_can_be_included_in_another():
    def rule(x: Field) -> Field:
        return poseidon([from_bits(to_bits(x, 8)), x * x]) + x

    plain, other, part = Circuit(), Circuit(), Circuit()
    rule(plain.private("x")).assert_nonzero()
    other.include(rule(part.private("x")), [other.private("x")]).assert_nonzero()
    assert TracedBytes(other) == TracedBytes(plain)
