"""The SHA-256 gadget equals hashlib, and leaves a prover no choice."""

import hashlib
from functools import cache
from itertools import product
from random import Random

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from grail import native
from grail.zk.circuit import Circuit, Field
from grail.zk.gadgets.sha256 import sha256
from grail.zk.r1cs import MODULUS, evaluate_combination


@cache
def built(*shape):
    """The circuit for a message, in which None stands for 16 bytes of input."""
    circuit = Circuit()
    parts = [circuit.private(str(at)) if each is None else each for at, each in enumerate(shape)]
    digest = sha256(parts)
    return circuit, digest, native.Circuit(b"".join(circuit.r1cs_file()), circuit.program())


def check(shape, unknown):
    _, digest, loaded = built(*shape)
    wires, failed = loaded.run([*map(int.from_bytes, unknown)])
    rest = iter(unknown)
    message = b"".join(next(rest) if each is None else each for each in shape)
    assert failed is None
    found = b"".join(evaluate_combination(half.terms, wires).to_bytes(16) for half in digest)
    assert found == hashlib.sha256(message).digest()


@settings(max_examples=15, deadline=None, derandomize=True)
@given(st.binary(min_size=32, max_size=32))
@example(bytes(32))
@example(b"\xff" * 32)
def test_32_bytes_have_the_digest_of_hashlib(message):
    check((None, None), [message[:16], message[16:]])


@pytest.mark.nightly
@pytest.mark.parametrize("before", [0, 1, 23, 24, 31, 32, 33, 64, 87, 88])
def test_each_padding_and_constants_among_the_inputs(before):
    random = Random(before)
    for _ in range(5):
        check((bytes(range(before)), None, b"", None), [random.randbytes(16) for _ in "ab"])
    built.cache_clear()


def test_constants_need_no_circuit():
    for message in (b"", b"abc", bytes(200)):
        halves = sha256([Field.constant(7), message])
        found = b"".join(half.value.to_bytes(16) for half in halves)
        assert found == hashlib.sha256((7).to_bytes(16) + message).digest()


def test_a_half_beyond_16_bytes_is_refused():
    assert built(None, None)[2].run([1 << 128, 0])[1] is not None


@cache
def is_one_bit(rows):
    """Whether a * b = c has one solution, 0 or 1, for its last wire, at all bits on the others."""
    (*a, in_a), (*b, in_b), (*c, in_c) = rows
    for bits in product((0, 1), repeat=len(a) - 1):
        x, y, z = (sum(map(int.__mul__, each, (1, *bits))) for each in (a, b, c))
        slope, rest = (in_a * y - in_c) % MODULUS, (z - x * y) % MODULUS
        if in_b or not slope or rest not in (0, slope):
            return False
    return True


def choices(constraints, given):
    """Return the wires in which a prover may have a choice, at any inputs.

    A wire has one value if it is a sum of such wires, a bit of one in at most 128 bits, or the only
    solution of a constraint on three such bits.
    """
    fixed, bits, booleans = {0, *given}, set(), set()
    for a, b, c in constraints:
        wires = {*a, *b, *c} - {0}
        new = [wire for wire in wires if wire not in fixed]
        if len(new) == 1 and (a, b, c) == ({new[0]: 1}, {new[0]: 1, 0: MODULUS - 1}, {}):
            booleans.update(new)
        elif len(new) == 1 and len(wires) <= 4 and bits.issuperset(old := wires - {*new}):
            order = 0, *sorted(old), *new
            if is_one_bit(tuple(tuple(part.get(w, 0) for w in order) for part in (a, b, c))):
                fixed.update(new)
                bits.update(new)
        elif b == {0: 1} and fixed.issuperset(a) and len(new) == 1:
            fixed.update(new)
        elif b == {0: 1} and fixed.issuperset(c) and booleans.issuperset(a):
            is_split = [*a.values()] == [1 << at for at in range(min(len(a), 128))]
            fixed.update(a if is_split else ())
            bits.update(a if is_split else ())
    return {wire for each in constraints for part in each for wire in part} - fixed


def test_Z1_a_prover_who_chooses_every_private_value_finds_no_second_digest():
    circuit, digest, _ = built(None, None)
    constraints = [*circuit.constraints]
    assert not choices(constraints, circuit.given)
    assert {wire for half in digest for wire in half.terms} == {
        wire for _, _, c in constraints[-2:] for wire in c
    }
    for gone in Random(1).sample(range(len(constraints) - 2), 3):
        assert choices(constraints[:gone] + constraints[gone + 1 :], circuit.given)


def test_the_constraints_stay_the_same():
    """Other constraints would change the ids of apps."""
    assert len(built(None, None)[0].constraints) == 17_638
