"""A slice of a circuit agrees with the whole circuit on its wires and its constraints."""

from __future__ import annotations

from random import Random

import pytest

from grail import native
from grail.zk import slices
from grail.zk.circuit import Circuit, Field
from grail.zk.program import OPERATION, Op
from grail.zk.r1cs import MODULUS
from grail.zk.slices import CircuitSlice


def random_circuit(random):
    circuit = Circuit()
    values = [*(circuit.private(name) for name in "wxyz"), Field.constant(3)]
    for _ in range(25):
        op, (a, b, c) = random.choice([*Op]), random.choices(values, k=3)
        if op is Op.SELECT:
            values.append(circuit.allocate(circuit.compute(op, a, b, c)))
        elif op in (Op.BIT, Op.SHR, Op.LOWBITS):
            values.append(circuit.hint(op, a, random.randrange(254)))
        else:
            values.append(circuit.hint(op, a, 2 * b + 1))
        (values[-1] * values[0]).assert_equal(values[1])
    return circuit


@pytest.mark.parametrize("most", [slices.MAX_OPERATIONS, 5])
def test_a_slice_agrees_with_the_whole_circuit(most, monkeypatch):
    monkeypatch.setattr(slices, "MAX_OPERATIONS", most)
    random, failures = Random(1), set()
    for _ in range(40):
        circuit = random_circuit(random)
        system, program = circuit.r1cs(), circuit.program()
        whole = native.Circuit(r1cs := system.serialize(), program)
        wanted = random.sample(range(system.n_wires), 3)
        checked = random.sample(range(len(system.constraints)), 3)
        inputs = [random.choice([0, 1, 7, random.randrange(MODULUS)]) for _ in range(4)]
        wires, failed = CircuitSlice(lambda whole=whole: whole, r1cs, program, wanted, checked).run(
            inputs
        )
        expected = whole.run(inputs)[0]
        assert [wires[each] for each in wanted] == [expected[each] for each in wanted]
        broken = [index for index in checked if not holds(system, index, expected)]
        assert failed == min(broken, default=None)
        failures.add(failed is None)
    assert failures == {True, False}


def holds(system, index, wires):
    a, b, c = (sum(wires[w] * by for w, by in each.items()) for each in system.constraints[index])
    return (a * b - c) % MODULUS == 0


def test_a_slice_leaves_out_other_operations_and_ignores_what_the_circuit_lacks(monkeypatch):
    circuit = Circuit()
    x = power = circuit.private("x")
    [wire] = circuit.hint(Op.ADD, x, x).terms
    for _ in range(100):
        power *= x
    r1cs, program = circuit.r1cs().serialize(), circuit.program()
    sizes, real = [], native.program_run
    monkeypatch.setattr(native, "program_run", lambda p, i: sizes.append(len(p)) or real(p, i))
    part = CircuitSlice(
        lambda: native.Circuit(r1cs, program), r1cs, program, [wire, 10**9], [10**9]
    )
    wires, failed = part.run([21])
    assert (wires[wire], wires[wire + 1], wires[10**9], failed) == (42, 0, 0, None)
    assert sizes[0] < 10 * OPERATION.size
