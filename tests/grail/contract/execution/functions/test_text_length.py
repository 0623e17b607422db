"""`len(text)`, and shifts by a number of the app, mean what Python says."""

from functools import cache
from random import Random

import pytest
from adversaries.forging import choices
from harness.sample_size import sample_size
from hypothesis import example, given, settings
from hypothesis import strategies as st
from reference_models.two_meanings import HEAD, Compiled, Result, agreed, app_of, some_state

import grail
from grail import native
from grail.contract.execution.functions.text_length import count_traced_characters, length
from grail.contract.execution.plain.ids import PlainText
from grail.contract.language.texts import encode_text_as_number
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput
from grail.zk.circuit import Circuit, Field
from grail.zk.r1cs import evaluate_combination

CODES = st.integers(1, 0x7F) | st.integers(0x80, 0xD7FF) | st.integers(0xE000, 0x10FFFF)
TEXTS = st.lists(CODES.map(chr), max_size=31).map(
    lambda characters: "".join(characters).encode()[:31].decode(errors="ignore")
)


@cache
def built():
    circuit = Circuit()
    result = count_traced_characters(circuit.private("text"))
    return circuit, result, native.Circuit(b"".join(circuit.r1cs_file()), circuit.program())


def lengths(number):
    """What the circuit, the compiler and a simulation say of a stored number."""
    _, result, loaded = built()
    wires, failed = loaded.run([number])
    assert failed is None
    known = count_traced_characters(Field.constant(number)).value
    return {evaluate_combination(result.terms, wires), known, int(length(PlainText.read(number)))}


@settings(max_examples=sample_size(60), deadline=None, derandomize=True)
@given(TEXTS)
@example("")
@example("x" * 31)
@example("é€😀\x01\x7f\x80")
def test_the_length_is_that_of_python(text):
    assert lengths(encode_text_as_number(text)) == {len(text)}


def test_a_number_that_is_no_text_has_one_length_everywhere():
    random = Random(1)
    for number in (2**253 - 1, 1 << 64, 0x8080, *(random.getrandbits(253) for _ in range(20))):
        assert len(lengths(number)) == 1


def test_Z1_a_prover_who_chooses_every_private_value_finds_no_second_length():
    circuit, result, _ = built()
    constraints = [*circuit.constraints]
    assert len(constraints) == 350
    assert not choices(constraints, circuit.given)
    assert constraints[-1][2] == result.terms
    for gone in Random(1).sample(range(len(constraints) - 1), 5):
        assert choices(constraints[:gone] + constraints[gone + 1 :], circuit.given)


@pytest.mark.parametrize(
    "statement",
    [
        "self.x = len(s) - 3",
        "tx.pay_in(self.coin, len(s) // 2 + len(self.name) // 3)",
        "self.t = ~(len(s) > 2)",
        "self.x = sum(map(len, (s, self.name, 'ab', self.votes)))",
        "self.x = 1_000 << (8 - where(len(s) < 8, len(s), 8))",
        "self.x = (a << a) % 1_000_003",
        "self.x = (2**130 >> a) % 1_000_003 + (a >> len(s))",
        "self.x = abs((-5 << len(s)) + (I64(a) - 9 >> 1 + a % 3))",
        "self.x = 1 << I64(a) - 1",
    ],
)
def test_an_app_its_simulation_and_python_agree(statement):
    head = "    @action\n    def go(self, tx, a: U64, s: str):\n        self.y = a\n"
    method, state = Compiled(f"{HEAD}{head}        {statement}\n"), some_state(Random(1))
    cases = [(0, ""), (1, "né"), (5, "seven77"), (127, "x" * 31), (128, "abc"), (2**64 - 1, "a")]
    found = [agreed(method, state | {"held": 5}, {"a": a, "s": s}) for a, s in cases]
    assert any(isinstance(each, Result) for each in found)


def test_the_module_of_an_app_keeps_its_own_names():
    source = "    x: U64 = 0\n    @action\n    def go(self, tx, s: str):\n        self.x = {}\n"
    app, wrong = (app_of(source.format(each)) for each in ("len(s)", "len(s) / 2"))
    describe(app)
    with pytest.raises(InvalidInput):
        describe(wrong)
    assert "len" not in app.go.__globals__ | wrong.go.__globals__

    app.go.__globals__["len"] = own = lambda text: grail.where(text == "", 0, 7)
    describe(app)
    alice = grail.simulate().wallet("alice")
    alice.use((deployed := alice.deploy(app)).go("abc"))
    assert (deployed.state.x, app.go.__globals__["len"]) == (7, own)
