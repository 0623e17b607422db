"""Wide and signed arithmetic gives Python's result or no proof, whatever the prover does."""

from __future__ import annotations

import operator
from itertools import product
from random import Random

import pytest
from adversaries.forging import Gadget, deviations, first_failure, forged

from grail import native
from grail.errors import Unsatisfied
from grail.zk.circuit import Circuit, Field
from grail.zk.gadgets import signed, wide
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import LIMIT, SInt
from grail.zk.location import center_field_element
from grail.zk.r1cs import MODULUS, evaluate_combination


def built(make, compute, widths):
    circuit = Circuit()
    inputs = [make(circuit.private(f"x{i}"), bits) for i, bits in enumerate(widths)]
    found = compute(*inputs)
    return circuit, [each.field for each in (found if isinstance(found, tuple) else (found,))]


def runner(circuit, outputs):
    loaded = native.Circuit(circuit.r1cs().serialize(), circuit.program())

    def run(inputs):
        wires, failed = loaded.run(inputs)
        return (
            None
            if failed is not None
            else [center_field_element(evaluate_combination(f.terms, wires)) for f in outputs]
        )

    return run


def some(random, bits):
    size = random.choice((1, 2, bits // 2, bits - 1, bits, bits, random.randint(1, bits)))
    return random.choice(((1 << size) - 1, 1 << size - 1, random.getrandbits(size)))


def plain(compute, values, allowed):
    try:
        found = compute(*values)
    except ZeroDivisionError:
        return None
    found = [*found] if isinstance(found, tuple) else [found]
    return found if all(each in allowed for each in found) else None


def mul_divmod(a, b, c):
    return divmod(a * b, c)


@pytest.mark.parametrize(
    ("gadget", "python", "widths"),
    [
        (wide.add, operator.add, (252, 252)),
        (wide.multiply, operator.mul, (128, 128)),
        (wide.multiply, operator.mul, (252, 252)),
        (wide.divide, divmod, (252, 252)),
        (wide.divide, divmod, (128, 128)),
        (wide.mul_div, mul_divmod, (64, 64, 64)),
        (wide.mul_div, mul_divmod, (128, 128, 128)),
        (wide.mul_div, mul_divmod, (252, 252, 252)),
    ],
)
def test_L4_wide_results_are_pythons_or_refused(gadget, python, widths):
    run, random = runner(*built(UInt.checked, gadget, widths)), Random(1)
    for _ in range(150):
        values = [some(random, bits) for bits in widths]
        assert run(values) == plain(python, values, range(1 << 252)), values


@pytest.mark.parametrize("bits", [64, 252])
@pytest.mark.parametrize(
    ("gadget", "python", "count"),
    [
        *((op, op, 2) for op in (operator.add, operator.sub, operator.mul)),
        (operator.neg, operator.neg, 1),
        (SInt.is_less_than, operator.lt, 2),
        (signed.mul_div, mul_divmod, 3),
    ],
)
def test_L4_signed_results_are_pythons_or_refused(gadget, python, count, bits):
    run, random = runner(*built(SInt.from_biased, gadget, [bits] * count)), Random(2)
    for _ in range(150):
        sizes = [some(random, bits - 1) for _ in range(count)]
        values = [random.choice((size, ~size)) for size in sizes]
        found = run([value + (1 << bits - 1) for value in values])
        assert found == plain(python, values, range(-LIMIT, LIMIT)), values


def test_Z2_a_product_that_wraps_to_a_small_number_has_no_proof():
    circuit, outputs = built(UInt.checked, wide.multiply, (128, 128))
    a = 1 << 127
    b = MODULUS // a + 1
    assert a * b % MODULUS < 1 << 128
    assert runner(circuit, outputs)([a, b]) is None


@pytest.mark.parametrize("widths", [(128, 128, 128), (252, 1, 252), (100, 100, 100)])
def test_Z18_no_other_quotient_that_fits_the_field_equation_has_a_proof(widths):
    circuit, outputs = built(UInt.checked, wide.mul_div, widths)
    [q_wire], [rest_wire] = (each.terms for each in outputs)
    a, b, c = ((1 << bits) - 1 - (bits > 1) * i for i, bits in enumerate(widths))
    q, rest = divmod(a * b, c)
    assert first_failure(circuit, forged(circuit, [a, b, c], {q_wire: q, rest_wire: rest})) is None
    lies = [
        (q - 1, rest + c),
        (q + 1, rest - c),
        *(divmod(a * b + k * MODULUS, c) for k in (1, -1)),
    ]
    for other, left in lies:
        changed = {q_wire: other % MODULUS, rest_wire: left % MODULUS}
        assert first_failure(circuit, forged(circuit, [a, b, c], changed)) is not None


def test_Z18_every_witness_of_a_small_signed_division_is_pythons():
    def build(a, c):
        found = signed.mul_div(SInt.from_biased(a, 2), SInt.constant(1), SInt.from_biased(c, 2))
        return [each.field for each in found]

    def python(a, c):
        return None if c == 2 else tuple(n % MODULUS for n in divmod(a - 2, c - 2))

    assert not deviations(Gadget(build, python, [*product(range(4), repeat=2)]))


def test_constants_follow_the_same_limits_as_wires():
    big = UInt.constant(1 << 200)
    assert wide.mul_div(big, big, big)[0].field.value == 1 << 200
    with pytest.raises(Unsatisfied):
        wide.multiply(big, big)
    with pytest.raises(Unsatisfied):
        SInt.constant(-LIMIT) - SInt.from_biased(Field.constant(3), 2)
