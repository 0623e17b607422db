"""`grail.reveal` changes no value: in a circuit, in a simulation and in `verify`."""

from collections import Counter

import private_methods
import pytest
from harness.scale import scale_count
from merged_methods import class_of, compare
from reference_models.unique_apps import choices
from sample_apps.private_actions import make_app

import grail
from grail.contract.pipeline.pooled_compiler import trace_trials
from grail.errors import InvalidInput
from grail.zk.circuit import Field

TYPES = "bool", "U64", "U128", "I64", "Owner", "Token", "Hash", "str", "Bytes32", "Side"

EXPRESSIONS = (
    "reveal(n * n) % 1_000",
    "reveal(1 if n > 5 else 2) - 2",
    "reveal(0 if n > 5 else n) - 1",
    "reveal(I64(1 if n > 5 else -1)) - 2",
    "reveal(-3) + reveal(7) + reveal(n % 2)",
    "~reveal(n in (1, 2))",
    "reveal(not n) + 1",
    "reveal(n - 6) if reveal(n > 5) else U64(0)",
    "reveal('high' if n > 5 else 'low')",
)


@pytest.mark.parametrize(
    ("expression", "type_"),
    [
        *(("reveal(n)", type_) for type_ in (*TYPES, "Annotated[str, MaxBytes(60)]")),
        *((expression, "U64") for expression in EXPRESSIONS),
    ],
)
def test_Z1_a_revealed_value_is_that_of_python_and_leaves_the_prover_no_choice(expression, type_):
    app = make_app(f"tx.emit('Shown', value={expression})", f"n: Private[{type_}]")
    counts = Counter()
    compare(app, counts)
    assert counts["calls accepted"]
    assert choices(app) == []


def test_the_soundness_check_finds_a_reveal_without_its_constraint(monkeypatch):
    assert_equal = Field.assert_equal

    def skip_reveals(left, right, message=""):
        if "revealed" not in message:
            assert_equal(left, right, message)

    monkeypatch.setattr(Field, "assert_equal", skip_reveals)
    assert choices(make_app("assert n > 1\nself.total = reveal(n)"))


@pytest.mark.parametrize(
    "count", [30, pytest.param(scale_count(1_000, minimum=40), marks=pytest.mark.nightly)]
)
def test_Z1_random_private_methods_have_one_witness(count):
    proved = 0
    for seed in range(count):
        source = private_methods.write_class(seed)
        try:
            assert choices(class_of(source)) == [], source
        except InvalidInput:
            continue
        proved += 1
    assert proved > count // 4


def test_a_revealed_quotient_is_rounded_down():
    app = make_app("tx.pay_in(SATS, reveal(n // 3))")
    compare(app, Counter(), given=[{"n": 10_000}])
    alice = grail.simulate().wallet("alice")
    assert alice.use(alice.deploy(app, boss=alice).run(10_000)).gets["sats"] == -3_333


@pytest.mark.parametrize("value", ["(n, n)", "[n]", "None", "note"])
@pytest.mark.usefixtures("unchecked_deploys")
def test_circuits_and_simulations_reject_the_same_values(value):
    app = make_app(f"reveal({value})", "n: Private[U64], note: Note")
    with pytest.raises(InvalidInput, match="reveal"):
        trace_trials(app)
    alice = grail.simulate().wallet("alice")
    deployed = alice.deploy(app, boss=alice)
    with pytest.raises(InvalidInput, match="reveal"):
        alice.use(deployed.run(1, grail.Note()))


def test_outside_a_method_reveal_returns_its_argument():
    for value in (5, True, "text", grail.hash(1)):
        assert grail.reveal(value) is value


@pytest.mark.parametrize(("limit", "holds"), [(4, True), (3, False)])
def test_verify_follows_revealed_values(limit, holds):
    app = make_app(
        "if reveal(n < 10) and reveal(side) is Side.BUY and reveal(who) == self.boss:\n"
        "    self.total = reveal(n // 2)",
        "n: Private[U64], side: Private[Side], who: Private[Owner]",
        f"@grail.invariant\ndef is_small(self, step):\n    return self.total <= {limit}",
    )
    verdict = grail.verify(app).invariants["is_small"]
    assert verdict.verdict == ("proved" if holds else "broken")
