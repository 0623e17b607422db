"""Every cache sees the same edits, and a sweep over constants leaves a summary's code unchanged."""

import linecache
import pickle
import sys
import uuid
from fractions import Fraction
from types import ModuleType
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st
from sample_apps.history_apps import copy_to_worker

import grail
from grail.client.guards.old_handles import DeployedClass
from grail.contract.checks.same_meaning import MeaningDiffers
from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.edits import RulesWarning
from grail.contract.execution.plain.summary import summarize_class
from grail.contract.execution.plain.value_hash import ValueHash
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.pooled_compiler import check_class, describe
from grail.contract.pipeline.traced_app import TracedApp
from grail.simulation import compiling

PRELUDE = """
import collections, dataclasses, datetime, enum, functools, operator, os, types, typing
from decimal import Decimal
from fractions import Fraction
import numpy
import grail
from grail import U64, U128, Map, isqrt, mul_div

class Tier(enum.IntEnum):
    LOW = 3
    HIGH = 5

@dataclasses.dataclass
class Terms:
    fee: Fraction
    tags: list = dataclasses.field(default_factory=list)

class Rate(typing.NamedTuple):
    scale: int = 1
    def read(self):
        return K.numerator * self.scale

class First:
    def _bonus(self):
        return 0

class Second:
    def _bonus(self):
        return 1

package = types.ModuleType("package")
package.config = types.ModuleType("package.config")
package.config.package = package
Amount = U64
"""
APP = """
class Till(First, Second, grail.PooledApp):
    total: U64 = 0
    spare: "Amount" = 0
    seen: Map[U64, U64] = Map(capacity=7)

    @grail.action
    def add(self, tx, n: U64):
        self.total += n + self._bonus() + FEE
"""
# What a method reads, two assignments that make it 3 and 5, and whether a pickle restores it.
CONSTANTS = [
    ("K", "K = 3", "K = 5", True),
    ("K[-1]", "K = [3]", "K.append(5)", True),
    ("int(K[0])", "K = numpy.array([3])", "K[0] = 5", True),
    ("package.config.K", "package.config.K = 3", "package.config.K = 5", True),
    ("self.module.K", "First.module = package; package.K = 3", "package.K = 5", True),
    ("config.K", "class Config: K = 3\nconfig = Config()", "Config.K = 5", True),
    ("read()", "def read(): return read.K\nread.K = 3", "read.K = 5", True),
    ("int(K)", "class Money(Decimal): pass\nK = Money(3)", "K = Money(5)", False),
    ("K.numerator", "K = Fraction(3, 7)", "K = Fraction(5, 7)", False),
    ("Rate().read()", "K = Fraction(3, 7)", "K = Fraction(5, 7)", False),
    ("K.fee.numerator", "K = Terms(Fraction(3))", "K.fee = Fraction(5)", False),
    ("int(K)", "K = Decimal(3)", "K = Decimal(5)", False),
    ("K", "K = Tier.LOW", "K = Tier.HIGH", False),
    ("K", "K = isqrt(9)", "K = isqrt(25)", False),
    ("K.days", "K = datetime.timedelta(3)", "K = datetime.timedelta(5)", False),
    ("K([3, 5])", "K = operator.itemgetter(0)", "K = operator.itemgetter(1)", False),
]
EDITS = [
    ("First, Second", "Second, First"),
    ("total: U64", "total: U128"),
    ("n: U64", "n: U128"),
    ("Map[U64, U64]", "Map[U64, U128]"),
    ("class Till", "Amount = U128\nclass Till"),
    ("n + self", "2 * n + self"),
]


@pytest.fixture
def run(monkeypatch):
    """Runs cells in a new module, and returns that module."""
    module = ModuleType("summarized_cells")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    monkeypatch.setattr(compiling, "_checked_versions", set())

    def run_cells(*cells):
        for cell in cells:
            file = f"<cell {uuid.uuid4()}>"
            monkeypatch.setitem(linecache.cache, file, (0, None, cell.splitlines(True), file))
            exec(compile(cell, file, "exec"), vars(module))
        return module

    run_cells(PRELUDE)
    return run_cells


def deploy(app):
    sim = grail.simulate()
    sim.wallet("alice").deploy(app, name="TILL")
    return sim


def measure_fee(sim):
    sim.wallet("alice").use(sim.app("TILL").add(0))
    return sim.app("TILL").state.total


def spy_on(owner, name):
    return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


@pytest.mark.parametrize(("expression", "first", "second", "is_restored"), CONSTANTS)
def test_a_changed_constant_never_changes_an_app_silently(
    run, expression, first, second, is_restored
):
    app = run(first, APP.replace("FEE", expression)).Till
    sim = deploy(app)
    deployed = DeployedClass(app)
    assert measure_fee(pickle.loads(pickle.dumps(sim))) == 3
    assert summarize_class(app).matches(deployed.summary)

    run(second)
    assert deployed.change()
    with spy_on(compiling, "_check_quickly") as check:
        assert measure_fee(deploy(app)) == 5
    assert not check.called
    if is_restored:
        assert measure_fee(pickle.loads(pickle.dumps(sim))) == 3
    else:
        with pytest.warns(RulesWarning, match=r"\b(K|fee)\b"):
            pickle.loads(pickle.dumps(sim))
    assert measure_fee(sim) == 3


@pytest.mark.parametrize("edit", EDITS)
def test_an_edit_of_code_or_types_is_checked_again_and_a_pickle_warns(run, edit):
    pickled = pickle.dumps(deploy(run("FEE = 3", APP).Till))
    with spy_on(compiling, "_check_quickly") as check:
        deploy(run("\n# moved" + APP).Till)
        pickle.loads(pickled)
        assert check.call_count == 0
        deploy(run(APP.replace(*edit)).Till)
        assert check.call_count == 1
    with pytest.warns(RulesWarning):
        pickle.loads(pickled)


def test_an_edit_of_a_metaclass_is_a_change(run):
    classes = "class Meta(type): K = 3\nclass Config(metaclass=Meta): pass"
    deployed = DeployedClass(run(classes, APP.replace("FEE", "Config.K")).Till)
    run("Meta.K = 5")
    assert deployed.change()


def test_a_constant_of_another_type_is_checked_again(run):
    deploy(run("FEE = 3", APP).Till)
    with pytest.raises(grail.errors.InvalidInput):
        deploy(run("FEE = 0.3").Till)


@pytest.mark.parametrize("compile_class", [describe, check_class])
def test_an_edit_that_the_trace_misses_gets_sample_calls(run, compile_class):
    app = run("K = 3\n@functools.cache\ndef fee(): return K", APP.replace("FEE", "fee()")).Till
    compile_class(app)
    run("K = 5")
    with pytest.raises(MeaningDiffers):
        compile_class(app)


def test_warnings_and_sample_calls_are_repeated_only_after_an_edit(run):
    app = run("K = 3", APP.replace("FEE", "K // 10")).Till
    with (
        spy_on(pooled_compiler.pitfalls, "warn_about_pitfalls") as warn,
        spy_on(TracedApp, "compare_with_python") as compare,
    ):
        first = describe(app)
        describe(app)
        assert (warn.call_count, compare.call_count) == (1, 1)
        assert describe(run("K = 5").Till) is first
        assert (warn.call_count, compare.call_count) == (2, 2)


def test_an_unknown_value_counts_as_changed_but_is_not_called_an_edit(run):
    app = run("K = memoryview(b'abc')", APP.replace("FEE", "K.nbytes")).Till
    assert summarize_class(app).unknown == ("K",)
    with spy_on(TracedApp, "compare_with_python") as compare:
        describe(app)
        describe(app)
    assert compare.call_count == 2
    assert not DeployedClass(app).change()
    with pytest.warns(RulesWarning, match=r"\bK\b"):
        pickle.loads(pickle.dumps(deploy(app)))


def test_a_class_that_cloudpickle_has_sent_keeps_its_summary(run, monkeypatch):
    source = APP.replace("FEE", "Rate().read() + Terms(1).fee + Tier.LOW").replace('"', "")
    source += "    class Coin(grail.Guarded):\n        z: list[U64] = [0]; a: list[U64] = [0]"
    app = run("K = Fraction(3)", source).Till
    summary = PlainApp(app).summary
    monkeypatch.delitem(sys.modules, app.__module__)
    assert PlainApp(copy_to_worker(app)).summary.matches(summary)


def test_a_constant_that_a_payment_rounds_up_warns_and_is_the_same_everywhere(run):
    definition = "FEE = mul_div(10_000, 1, 3)"
    app = run(APP.replace("self.total +=", "tx.pay_in(grail.SATS, FEE); self.total +=")).Till
    for _ in range(2):
        run(definition)
        with pytest.warns(UserWarning, match="3,333 .* 3,334"):
            sim = deploy(app)
        assert measure_fee(sim) == 3_334
    run(definition)
    with pytest.warns(UserWarning, match="3,333 .* 3,334"):
        describe(app)
    for clear in (
        "int(mul_div(10_000, 1, 3))",
        "mul_div(9_998, 1, 3, round_up=True)",
        "mul_div(9_999, 1, 3)",
    ):
        describe(run(f"FEE = {clear}").Till)
        assert measure_fee(deploy(app)) == 3_333


DATA = st.recursive(
    st.sampled_from([0, 1, True, 1.0, "1", b"1", None, Fraction(1), int]),
    lambda inner: (
        st.lists(inner, max_size=2) | st.tuples(inner) | st.dictionaries(st.booleans(), inner)
    ),
    max_leaves=4,
)


@given(DATA, DATA)
def test_values_have_one_hash_exactly_if_they_are_written_alike(left, right):
    def identify(value):
        hashed = ValueHash(value, ())
        return hashed.digest, list(hashed.definitions)

    assert (identify(left) == identify(right)) == (repr(left) == repr(right))
    assert identify([left, left]) == identify([left, pickle.loads(pickle.dumps(left))])
