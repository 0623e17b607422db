"""`&`, `|`, `^` and `~` mean the same in Python, in the simulation and in circuits."""

from enum import IntFlag
from random import Random

import pytest
from harness.scale import scale_count
from reference_models.two_meanings import (
    HEAD,
    Compiled,
    Refused,
    agreed,
    app_of,
    some_number,
    some_state,
)

import grail
from grail import U64, PooledApp, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput
from grail.zk.circuit import Circuit
from grail.zk.gadgets.bitwise import apply_bitwise
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import SInt

OPERANDS = "a", "b", "(a * b)", "(a // 3)", "(a % 8)", "(I64(a) - b)", "~b", "-a", "5", "-6", "0"
LARGE = "(a << 187)", "(b << 188)", "(-a << 187)", f"{-(2**251)}", f"{2**251}"


def expression(random, depth):
    if not depth:
        return random.choice(OPERANDS if random.random() < 0.9 else LARGE[:4])
    sides = [expression(random, depth - 1), random.choice(OPERANDS[:8])]
    random.shuffle(sides)
    return f"({sides[0]} {random.choice('&|^')} {sides[1]})"


def agrees(statement, random):
    head = "    @action\n    def go(self, tx, a: U64, b: U64):\n        self.y = a % 2 + b % 2\n"
    method = Compiled(f"{HEAD}{head}        {statement}\n")
    pairs = [(1, 0), (3, 12), *((some_number(random), some_number(random)) for _ in range(12))]
    return [agreed(method, some_state(random), {"a": a, "b": b}) for a, b in pairs]


@pytest.mark.parametrize(
    "seeds",
    [
        range(60),
        pytest.param(range(60, scale_count(3_000, minimum=120)), marks=pytest.mark.nightly),
    ],
)
def test_random_expressions_are_those_of_python(seeds):
    accepted = 0
    for random in map(Random, seeds):
        found = agrees(f"return {expression(random, random.choice((1, 1, 2, 3)))}", random)
        accepted += sum(not isinstance(each, Refused) for each in found)
    assert accepted > 10 * len(seeds)


@pytest.mark.parametrize(
    "statement",
    [
        "self.x &= ~(1 << b % 64)",
        "self.x = a % 100 << 32 | b % 2**32",
        "self.x = (a & ~b) - 1",
        "self.x = (a | -1) - 1 + b + 2",
        "tx.pay_in(self.coin, a // 3 & 255)",
    ],
)
def test_results_have_the_sign_that_their_operands_give_them(statement):
    assert not all(isinstance(each, Refused) for each in agrees(statement, Random(statement)))


@pytest.mark.parametrize("sign", "&|^")
@pytest.mark.parametrize("is_signed", [False, True])
def test_no_wire_is_left_to_the_prover(sign, is_signed):
    circuit = Circuit()
    a, b = UInt.checked(circuit.private("a"), 8), circuit.private("b")
    apply_bitwise(sign, a, SInt.from_biased(b, 8) if is_signed else UInt.checked(b, 8))
    assert circuit.free_signals([0b0101_0011, 0b0011_0101]) == ()


class Role(IntFlag):
    MINT = 1
    BURN = 2


class Roles(PooledApp):
    roles: U64 = 0

    @action
    def swap(self, tx, given: U64):
        self.roles = (Role.MINT | given) & ~2
        tx.require((Role.BURN & self.roles) == 0, "burns")
        return Role.BURN ^ self.roles


def test_flags_of_an_enum_work_on_either_side():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    assert alice.use(alice.deploy(Roles).swap(6)).returned == 7
    describe(Roles)  # which compares the circuit with Python


def action_of(line):
    return app_of(f"    @action\n    def go(self, tx, a: U64, b: U64):\n        {line}\n")


def test_a_number_and_a_condition_do_not_mix():
    with pytest.raises(InvalidInput, match="condition"):
        describe(action_of("return a & (b > 1)"))
