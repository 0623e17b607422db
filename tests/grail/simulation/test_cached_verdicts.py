"""A simulation pays once for a verdict about a large class, and an edit leaves none stale."""

import warnings
from contextlib import ExitStack
from unittest.mock import Mock, patch

import pytest
from sample_apps.written_apps import write_app

import grail
from grail.contract.app_class.method_cache import MethodCache
from grail.contract.checks import ignored_code, limit_forecast, limits, pitfalls, size_bounds
from grail.contract.checks.budget import OutOfBudget
from grail.contract.circuits import compact
from grail.contract.circuits.key_cache import Cache
from grail.contract.execution import branches
from grail.contract.pipeline import pooled_compiler
from grail.simulation import compiling

ABOVE = """
from typing import Annotated
from grail import Length

COUNT = 2
REFUND = 1
Keys = Annotated[list[U64], Length(1, 2)]

@dataclass
class Batch:
    size: U64 = 3

def count_events(extra=0):
    return COUNT + extra + Batch().size

def is_small(n):
    assert n > 0
    return n < 100

class Side(enum.Enum):
    BUY = 1
    SELL = 2

class Base:
    EXTRA = 0

    def _log(self, tx, n):
        tx.emit("Base", n=n)

class Other(Base):
    EXTRA = 30

class Logs(Base):
    pass
"""
MEMBERS = """
sizes: Map[U64, U64] = Map(capacity=7)

@action
def fill(self, tx, keys: Keys):
    for key in keys:
        self.sizes[key] = self.sizes[key + 1] = 1

def _flag(self, n):
    return n > 3

side: Side = Side.BUY

@action
def bump(self, tx, step: U64):
    assert self.side == Side.BUY
    self.total += step + 1

def half(self, n: U64):
    return n // 2
"""
BODY = """
assert is_small(n)
Logs()._log(tx, n)
for step in range(count_events() + Logs.EXTRA):
    tx.emit("Step", n=step)
tx.pay_in(SATS, n)
tx.pay_out(SATS, n if REFUND == 0 else 1_000)
if self._flag(n):
    self.total += 1
"""

EDITS = {
    "helper": ("return COUNT + extra", "return 9 * COUNT + extra"),
    "constant": ("COUNT = 2", "COUNT = 20"),
    "default": ("extra=0", "extra=20"),
    "dataclass's default": ("size: U64 = 3", "size: U64 = 30"),
    "annotation's alias": ("Length(1, 2)", "Length(1, 9)"),
    "annotation": ("keys: Keys", "keys: Annotated[list[U64], Length(9, 9)]"),
    "base class": ("Logs(Base)", "Logs(Other)"),
    "base's method": ('tx.emit("Base", n=n)', 'for _ in range(20): tx.emit("Base", n=n)'),
    "refund": ("REFUND = 1", "REFUND = 0"),
    "departure": ("return n > 3", "return ~(n in (1, 2))"),
    "ignored answer": ("assert is_small(n)", "is_small(n)"),
    "dead rule in an action that writes": (
        "for key in keys:",
        "for key in keys:\n        assert key is not None",
    ),
    "dead rule in an action that computes": ("self.side == Side.BUY", "self.side != 'SELL'"),
    "field's type": ("side: Side = Side.BUY", "side: U64 = 1"),
    "mistake in an action that computes": ("step + 1", "int(step * 0.5)"),
    "mistake in a view": ("n // 2", "int(n * 0.5)"),
}


@pytest.fixture(autouse=True)
def _large_classes_and_an_empty_cache(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(compiling, "BUDGET", 0)


def write(old="", new=""):
    return write_app(*(part.replace(old, new) for part in (BODY, ABOVE, MEMBERS)))[0]


def deploy(app):
    """Deploy as a new process does. Returns its warnings or error, and the slow checks that have run."""
    slow_checks = [
        (pooled_compiler, "LimitSurvey"),
        (ignored_code, "find_departures"),
        (pitfalls, "find_exact_refunds"),
    ]
    with ExitStack() as stack:
        stack.enter_context(patch.object(compiling, "_checked_versions", set()))
        caught = stack.enter_context(warnings.catch_warnings(record=True, action="always"))
        spies = [
            stack.enter_context(patch.object(owner, name, wraps=getattr(owner, name)))
            for owner, name in slow_checks
        ]
        try:
            grail.simulate().wallet("alice").deploy(app)
        except grail.errors.InvalidInput as error:
            warnings.warn(str(error), stacklevel=1)
    return [str(warning.message) for warning in caught], sum(spy.called for spy in spies)


def test_an_unchanged_class_is_checked_once_wherever_its_lines_are():
    assert deploy(write()) == ([], 3)
    assert deploy(write("COUNT = 2", "\n\nCOUNT = 2  # a comment")) == ([], 0)


@pytest.mark.parametrize("name", EDITS)
def test_an_edit_warns_with_a_warm_cache_as_with_none_and_on_every_run(name):
    assert deploy(write())[0] == []
    app = write(*EDITS[name])
    expected = deploy_cold(app)
    assert expected
    assert [deploy(app)[0] for _ in range(2)] == [expected] * 2


@pytest.mark.parametrize(
    "hint",
    ['Annotated["Keys", "a note"]', "\"'Keys'\"", '"Annotated[list[U64], Length(config.MOST)]"'],
    ids=["inside a type", "twice", "with a name that only the SDK has"],
)
def test_an_edit_of_what_an_annotation_quotes_counts(hint):
    members = f"@action\ndef log(self, tx, keys: {hint}):\n    for n in keys: tx.emit('Key', n=n)"
    for most in (2, 20):
        above = (
            "import grail, types\nfrom typing import Annotated\n"
            f"config = types.ModuleType('config')\nconfig.MOST = {most}\n"
            "Keys = Annotated[list[U64], grail.Length(config.MOST)]"
        )
        assert bool(deploy(write_app("self.total = n", above, members)[0])[0]) == (most == 20)


def deploy_cold(app):
    with patch.object(Cache, "load", return_value=None), patch.object(Cache, "store"):
        return deploy(app)[0]


def list_traced_methods(app):
    with patch.object(branches, "find_execution_paths", wraps=branches.find_execution_paths) as spy:
        assert deploy(app)[0] == []
    return {call.args[1] for call in spy.call_args_list}


ALL_METHODS = {"deploy", "state", "put", "fill", "bump", "half"}


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("step + 1", "step + 2", {"bump"}),
        ("key + 1", "key + 2", {"fill"}),
        ("n > 3", "n > 4", {"put"}),
        ("COUNT = 2", "COUNT = 3", {"put"}),
        ("step: U64", "step: I64", ALL_METHODS),
        ("capacity=7", "capacity=70", ALL_METHODS),
        ("Length(1, 2)", "Length(1, 3)", ALL_METHODS),
    ],
)
def test_an_edit_traces_only_the_methods_that_it_can_change(monkeypatch, old, new, expected):
    monkeypatch.setattr(compiling, "check_without_keys", Mock(side_effect=OutOfBudget))
    assert list_traced_methods(write()) == ALL_METHODS
    assert list_traced_methods(write(old, new)) == expected


def write_pair(body):
    """Return a class whose action `other` has four paths, beside the action `put`."""
    other = "@action\ndef other(self, tx, n: U64):\n    self.sizes[n] = 1\n    " + PAYMENTS
    return write_app(body, members=f"sizes: Map[U64, U64] = Map(capacity=7)\n{other}")[0]


PAYMENTS = "for i in range(2): n > i and tx.pay_out(SATS, 999, to=tx.sender)"


@pytest.mark.parametrize("total", ["paths", "size"])
def test_a_total_counts_the_actions_that_an_edit_has_not_changed(monkeypatch, total):
    edit = f"self.sizes[n] = 1\n{PAYMENTS}"
    if total == "paths":
        for module in (limits, limit_forecast):
            monkeypatch.setattr(module, "MAX_ACTIONS", 6)
    else:
        paths = pooled_compiler.trace_trials(write_pair(edit)).action_paths["other"]
        monkeypatch.setattr(
            compact, "MAX_EXPANDED", size_bounds.bound_size(paths).r1cs_bytes * 3 // 2
        )
    assert deploy(write_pair("self.total = n"))[0] == []
    app = write_pair(edit)
    [warning] = deploy_cold(app)
    assert deploy(app)[0] == [warning]


@pytest.mark.parametrize(("budget", "is_found"), [(45_000, False), (90_000, True)])
def test_a_cached_action_uses_up_the_budget_as_its_trace_did(monkeypatch, budget, is_found):
    """Each action takes about 30,000, and the one with the mistake comes second."""
    monkeypatch.setattr(compiling, "FORECAST_BUDGET", budget)
    costly = "self.sizes[n] = sum((n + i) // 7 for i in range(COUNT))"

    def write_costly(rule):
        other = f"@action\ndef other(self, tx, n: U64):\n    {costly}"
        members = f"sizes: Map[U64, U64] = Map(capacity=7)\n{other}"
        return write_app(f"{costly}\n{rule}", "COUNT = 100", members)[0]

    deploy(write_costly(""))
    app = write_costly("assert n is not None")
    assert [bool(deploy_cold(app)), bool(deploy(app)[0])] == [is_found] * 2


@pytest.mark.parametrize("name", [name for name in EDITS if name.startswith(("dead", "mistake"))])
def test_a_large_class_is_rejected_as_on_a_chain(name):
    app = write(*EDITS[name])
    with pytest.raises(grail.errors.InvalidInput) as on_chain:
        pooled_compiler.describe_for_deploy(app)
    with pytest.raises(grail.errors.InvalidInput) as simulated:
        grail.simulate().wallet("alice").deploy(app)
    assert str(on_chain.value) in str(simulated.value)


def test_a_constant_that_changes_after_the_definition_counts():
    deploy(app := write())
    app.put.__globals__["COUNT"] = 20
    assert deploy(app)[0]


def test_a_constant_that_is_set_on_the_sdk_counts(monkeypatch):
    for count in (2, 20):
        monkeypatch.setattr(grail, "COUNT", count, raising=False)
        app = write_app("for i in range(grail.COUNT): tx.emit('Step', n=n)", "import grail")[0]
        assert bool(deploy(app)[0]) == (count == 20)


def test_a_constant_that_the_forecast_rounds_warns_on_every_run():
    for _ in range(2):
        app = write_app(
            "tx.emit('Paid')\ntx.pay_in(SATS, FEE)\nself.total += n", "FEE = mul_div(10, 1, 3)"
        )[0]
        assert len(deploy(app)[0]) == 1


def test_a_larger_budget_forecasts_again(monkeypatch):
    app = write(*EDITS["constant"])
    with monkeypatch.context() as small:
        small.setattr(compiling, "FORECAST_BUDGET", 0)
        deploy(app)
    assert deploy(app)[0]


def test_a_damaged_or_unwritable_cache_only_repeats_the_checks():
    deploy(write())
    for file in Cache().folder.iterdir():
        file.write_bytes(b"")
    with patch("grail.contract.circuits.key_cache.write_private", side_effect=PermissionError):
        assert [deploy(write()) for _ in range(2)] == [([], 3)] * 2


def test_an_entry_under_the_name_of_another_is_ignored():
    cache = MethodCache({}, b"class")
    cache.store(None, "first", b"1")
    cache.store(None, "second", b"2")
    assert cache.load(None, "first") == b"1"
    files = list(Cache().folder.iterdir())
    for file, content in zip(files, [file.read_bytes() for file in files[::-1]], strict=True):
        file.write_bytes(content)
    assert [cache.load(None, inputs) for inputs in ("first", "second")] == [None, None]


def test_a_cache_that_others_can_write_does_not_stop_a_simulation():
    deploy(write())
    Cache().folder.chmod(0o777)
    assert deploy(write()) == ([], 3)


def test_a_deploy_on_a_chain_reads_no_verdict():
    deploy(app := write())
    with (
        patch.object(MethodCache, "load", side_effect=AssertionError),
        patch.object(ignored_code, "find_departures", return_value=[]) as walk,
    ):
        pooled_compiler.describe(app)
    walk.assert_called_once()
