"""`fixed_exp`, `fixed_ln` and `fixed_pow` keep their stated error, and mean the same everywhere."""

from decimal import Decimal, localcontext
from random import Random

import pytest
from adversaries.forging import choices
from harness.scale import scale_count
from reference_models.two_meanings import (
    HEAD,
    Compiled,
    Refused,
    circuit_says,
    simulation_says,
    some_state,
)

import grail
from grail import fixed_exp, fixed_ln, fixed_pow
from grail.errors import InvalidInput, Unsatisfied
from grail.zk.circuit import Circuit
from grail.zk.gadgets import exponential
from grail.zk.r1cs import MODULUS, evaluate_combination

ONE, MOST = 10**18, 2**128 - 1
GADGETS = {fixed_exp: exponential.exp, fixed_ln: exponential.ln, fixed_pow: exponential.power}

BASES = [1, 2, ONE // 2, ONE - 1, ONE, ONE + 1, 2 * ONE, 4 * ONE, 2**64 - 1, 2**127, MOST]
EXPONENTS = [0, 1, -1, ONE // 2, ONE, -ONE, 2 * ONE, 10**27, -(10**27)]
EDGES = {
    fixed_exp: [
        (x,) for x in (0, 1, -1, ONE, 47 * ONE, -41 * ONE, -42 * ONE, -45 * ONE, -(10**38))
    ],
    fixed_ln: [(x,) for x in BASES],
    fixed_pow: [(0, 0), (0, 1), (0, 10**27), *((x, y) for x in BASES for y in EXPONENTS)],
}
OUTSIDE = {
    fixed_exp: [(47 * ONE + 1,), (-(10**38) - 1,), (2**250,), (-(2**250),)],
    fixed_ln: [(0,), (-1,), (MOST + 1,)],
    fixed_pow: [
        *((-1, ONE), (MOST + 1, 0), (ONE, 10**27 + 1), (ONE, -(10**27) - 1), (0, -1)),
        *((MOST, ONE + 1), (2 * ONE, 69 * ONE), (2 * ONE, 192 * ONE), (1, -(10**27))),
    ],
}


def sized(random, bits):
    return random.getrandbits(random.randint(1, bits))


def some_positive(random):
    """Any size, or near 1, or near the border between two entries of a table."""
    border = (2**18 + random.getrandbits(6) * 64 ** random.randrange(3)) << random.randrange(110)
    near = random.choice((ONE, border)) + random.choice((-1, 1)) * sized(random, 50)
    return min(MOST, max(1, random.choice((sized(random, 128), near, border - 1))))


def some_arguments(function, random):
    sign = random.choice((-1, 1))
    if function is fixed_exp:
        border = int(Decimal(2).ln() * ONE * random.randrange(-66 * 64, 67 * 64) / 64)
        anywhere = random.randint(-46 * ONE, 47 * ONE)
        return (
            random.choice((anywhere, border + sign, sign * sized(random, 65), -sized(random, 126))),
        )
    base = some_positive(random)
    if function is fixed_ln:
        return (base,)
    useful = int(random.randint(-43 * ONE, 47 * ONE) / ((Decimal(base) / ONE).ln() or 1))
    return base, max(
        -(10**27), min(10**27, random.choice((useful, useful, sign * sized(random, 90))))
    )


def exactly(function, *given):
    x = Decimal(given[0]) / ONE
    if function is fixed_ln:
        return x.ln() * ONE
    if function is fixed_exp:
        return max(x, Decimal(-1_000)).exp() * ONE
    y = Decimal(given[1]) / ONE
    if x and abs(log := x.ln() * y) > 1_000:
        return Decimal(1_000).copy_sign(log).exp()
    return x**y * ONE if y else Decimal(ONE)


def errors(function, count):
    """Yield how far each result is on its own side of the true value, and that value."""
    random = Random(function.__name__)
    with localcontext(prec=90):
        for given in [*EDGES[function], *(some_arguments(function, random) for _ in range(count))]:
            true = exactly(function, *given)
            if true > MOST + 1:
                with pytest.raises(Unsatisfied):
                    function(*given)
            elif true < MOST - MOST // 10**22:
                yield true - function(*given), true, given
                yield function(*given, round_up=True) - true, true, given


@pytest.mark.parametrize(
    "count", [400, pytest.param(scale_count(50_000, minimum=400), marks=pytest.mark.nightly)]
)
@pytest.mark.parametrize("function", GADGETS)
def test_a_result_is_on_its_side_of_the_true_value_and_close_to_it(function, count):
    found = [*errors(function, count)]
    assert len(found) > count
    for error, true, given in found:
        assert 0 <= error <= 1 + (Decimal("1e-6") if function is fixed_ln else true / 10**22), given


@pytest.mark.parametrize("up", [False, True])
def test_zeros_and_ones_are_exact(up):
    ones = [fixed_pow(*given, round_up=up) for given in ((ONE, 77), (5, 0), (0, 0))]
    assert {fixed_exp(0, round_up=up), *ones} == {ONE}
    assert fixed_ln(ONE, round_up=up) == fixed_pow(0, 1, round_up=up) == 0


def test_outside_an_app_the_numbers_are_ints():
    numpy = pytest.importorskip("numpy")
    for one in (ONE, numpy.int64(ONE), grail.ceil_div(ONE, 1)):
        assert type(fixed_exp(one)) is int
        assert fixed_exp(one) == 2_718_281_828_459_045_235


@pytest.mark.parametrize(("x", "up"), [(0.5, False), ("1", False), (True, False), (1, "yes")])
def test_other_types_are_refused(x, up):
    with pytest.raises(InvalidInput):
        fixed_exp(x, round_up=up)


def built(function, up):
    circuit = Circuit()
    inputs = [circuit.private(f"x{i}") for i in range(len(EDGES[function][0]))]
    return circuit, inputs, GADGETS[function](*inputs, round_up=up)


@pytest.mark.parametrize(
    ("function", "up"), [(fixed_exp, True), (fixed_ln, False), (fixed_pow, True)]
)
def test_a_circuit_gives_the_same_results_and_refusals(function, up):
    circuit, _, result = built(function, up)
    random = Random(1)
    some = [
        *random.sample(EDGES[function], 9),
        *(some_arguments(function, random) for _ in range(6)),
    ]
    for given in [*some, *OUTSIDE[function]]:
        inputs = [each % MODULUS for each in given]
        try:
            expected = function(*given, round_up=up) % MODULUS
        except Unsatisfied as error:
            said = str(error).partition(": ")[2].partition(" (")[0]
        else:
            assert given not in OUTSIDE[function]
            assert evaluate_combination(result.terms, circuit.solve(inputs)) == expected, given
            continue
        with pytest.raises(Unsatisfied) as refusal:
            circuit.solve(inputs)
        assert said in str(refusal.value), given


@pytest.mark.parametrize("up", [False, True])
@pytest.mark.parametrize("function", GADGETS)
def test_Z1_a_prover_who_chooses_every_private_value_finds_no_second_result(function, up):
    circuit, _, result = built(function, up)
    constraints = [*circuit.r1cs().constraints]
    assert not choices(constraints, circuit.given)
    assert circuit.auxiliary.isdisjoint(result.terms)
    assert set(result.terms) <= {0}.union(*(part for each in constraints for part in each))
    for gone in Random(1).sample(range(len(constraints)), 3):
        assert choices(constraints[:gone] + constraints[gone + 1 :], circuit.given)


def test_the_constraints_are_those_of_the_manual():
    """Other constraints would also change the ids of apps."""
    assert [len(built(each, up=False)[0].constraints) for each in GADGETS] == [3_093, 2_586, 5_628]


@pytest.mark.parametrize(
    "statement",
    [
        "self.x = grail.fixed_exp(I64(a) - b) % 1_000_003",
        "self.x = abs(grail.fixed_ln(a * b, round_up=True) - 5) % 1_000_003",
        "self.x = 10**18 - grail.fixed_pow(a, b)",
        "self.x = grail.fixed_pow(2 * 10**18, a * 8) % 7 + grail.fixed_pow(0, I64(b) - 1)",
        "self.x = grail.fixed_exp(0) - a",
        "self.x = grail.fixed_ln(0) if a > b else 1",
        "q = a // 7; self.x = grail.fixed_exp(q) % 7; tx.pay_in(self.coin, q)",
    ],
)
def test_an_app_and_its_simulation_agree(statement):
    head = "    @action\n    def go(self, tx, a: U64, b: U64):\n        self.y = a % 2 + b % 2\n"
    method, found = Compiled(f"{HEAD}{head}        {statement}\n"), []
    state = some_state(Random(1)) | {"held": 5}
    for a, b in [(0, 0), (1, 2), (ONE // 3, 2 * ONE), (ONE + 1, 3), (2**64 - 1, 2**64 - 1)]:
        found.append(circuit_says(method, state, {"a": a, "b": b}))
        simulated = simulation_says(method, state, {"a": a, "b": b})
        assert simulated == found[-1] or (found[-1] == Refused(None) and type(simulated) is Refused)
    assert not all(isinstance(each, Refused) for each in found)


@pytest.mark.parametrize("function", GADGETS)
def test_a_function_takes_few_statements_so_that_wallets_open_an_app_with_many(function):
    circuit = Circuit()
    GADGETS[function](*map(circuit.private, "xy"[: len(EDGES[function][0])]), round_up=False)
    assert len(circuit.statements) < 30
