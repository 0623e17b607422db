"""A check after an edit skips the unchanged methods, and finds what it would with an empty cache."""

import importlib.util
import itertools
import sys
import warnings
from contextlib import contextmanager
from random import Random
from unittest.mock import patch

import pytest
from harness.scale import scale_count

from grail.contract.app_class.method_cache import MethodCache
from grail.contract.checks import same_meaning
from grail.contract.compiled import compression
from grail.contract.execution import app_cache, branches
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.pooled_compiler import check_class, describe, pack_description
from grail.contract.pipeline.traced_app import open_method_cache
from grail.errors import InvalidInput, TooLarge

TILL = """
from dataclasses import dataclass
import grail
from grail import U64, action

KIND = str
STEPS = 4
LIMIT = 100

@dataclass
class Rules:
    marker: object = None

    def check(self, tx, n, flag):
        if isinstance(n, KIND):
            tx.require(n < 5, "too large")
        if flag is self.marker:
            tx.require(n < 7, "too large")

RULES = Rules()

class Till(grail.PooledApp):
    total: U64 = 0

    def before(self, tx):
        pass

    def _cap(self, n):
        return n + LIMIT

    @action
    def add(self, tx, n: U64, flag: bool):
        RULES.check(tx, n, flag)
        self.total += grail.where(flag, n, 1)

    @action
    def count(self, tx, n: U64):
        for step in range(STEPS):
            if n > step:
                self.total += self._cap(n)
"""

ERRORS_WITH_SAME_TRACE = [
    ("KIND = str", "KIND = int"),
    ("is self.marker", "is True"),
    ("Rules()", "Rules(True)"),
]
WARNING = "n, 1)", "n, 1) + tx.blocks_since_last + tx.blocks_since_last"
EDITS = [
    WARNING,
    ("STEPS = 4", "STEPS = 1"),
    ("LIMIT = 100", "LIMIT = 101"),
    ("n + LIMIT", "n * LIMIT"),
    ("n > step", "n * n == 7 + step"),
    ("import grail\n", "import grail\n\n\n"),
    ("pass", "self.total += 1"),
    ("total: U64", "total: grail.U128"),
    ("return n", "return int(isinstance(RULES, Rules)) + n"),
]


@contextmanager
def use_cache(folder):
    """Compile as a new process with this cache on disk does."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("XDG_CACHE_HOME", str(folder))
        monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})
        yield


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return a function that imports the class after some replacements. The cache starts empty."""
    numbers = itertools.count()
    monkeypatch.setattr(same_meaning, "MAX_WORK", 5_000)

    def load_class(*edits):
        text = TILL
        for old, new in edits:
            assert old in text
            text = text.replace(old, new)
        file = tmp_path / str(next(numbers)) / "edited_till.py"
        file.parent.mkdir()
        file.write_text(text, encoding="utf-8")
        spec = importlib.util.spec_from_file_location(file.stem, file)
        module = importlib.util.module_from_spec(spec)
        monkeypatch.setitem(sys.modules, file.stem, module)
        spec.loader.exec_module(module)
        return module.Till

    with use_cache(tmp_path):
        yield load_class


def observe(app):
    """Return a check's result with the id, or its error; and the warnings."""
    with warnings.catch_warnings(record=True, action="always") as caught:
        try:
            result = check_class(app), describe(app).compiled.vk
        except InvalidInput as error:
            result = type(error), str(error)
    return result, [(warning.category, str(warning.message)) for warning in caught]


def spy(owner, name):
    return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


@pytest.mark.parametrize(
    ("seed", "steps"),
    [(0, 6), pytest.param(1, scale_count(200, minimum=6), marks=pytest.mark.nightly)],
)
def test_random_edits_give_the_same_with_a_warm_and_an_empty_cache(load, tmp_path, seed, steps):
    random = Random(seed)
    check_class(load())
    active = set()
    for step in range(steps):
        active ^= {random.choice(EDITS) if step else WARNING}
        edits = [edit for edit in EDITS if edit in active]
        if step % 3 == 2:
            edits.append(random.choice(ERRORS_WITH_SAME_TRACE))
        warm = observe(load(*edits))
        with use_cache(tmp_path / f"empty{step}"):
            assert observe(load(*edits)) == warm, edits


def test_an_edit_that_changes_no_trace_is_rejected(load):
    check_class(load())
    for edit in ERRORS_WITH_SAME_TRACE:
        with pytest.raises(InvalidInput):
            check_class(load(edit))


def test_a_new_process_checks_only_the_edited_method(load, tmp_path):
    check_class(load())
    app = load(("n, 1)", "n, 17)\n"))
    with (
        use_cache(tmp_path),
        spy(branches.TracedCall, "run") as traces,
        spy(same_meaning, "run_on_circuits") as samples,
        spy(app_cache.CachedApp, "add_hash") as hashes,
    ):
        check_class(app)
    assert [call.args[1] for call in traces.mock_calls].count("count") == 1
    assert {call.args[1].name for call in samples.mock_calls} == {"add"}
    assert not hashes.called
    with use_cache(tmp_path), spy(pooled_compiler._Compilation, "_compile_path") as compiled:
        packed = pack_description(app)
    assert not compiled.called
    expected = pooled_compiler._compile_uncached(app).compiled.bundle.about
    assert compression.hash_unpacked(packed) == expected


def test_a_deploy_after_a_check_forks_and_samples_for_itself(load):
    check_class(app := load())
    with (
        patch.object(MethodCache, "load", side_effect=AssertionError),
        spy(branches.TracedCall, "run") as runs,
        spy(same_meaning, "run_on_circuits") as samples,
    ):
        describe(app)
    assert "count" in {call.args[1] for call in runs.mock_calls if call.args[0].plan is None}
    assert {call.args[1].name for call in samples.mock_calls} == {"deploy", "add", "count"}


def test_a_changed_trace_counts_even_if_the_hash_of_the_code_misses_the_edit(load, monkeypatch):
    stale_cache = open_method_cache(app := load())
    monkeypatch.setattr(pooled_compiler, "open_method_cache", lambda _: stale_cache)
    assert check_class(app).circuit_count == 3
    assert check_class(load(("STEPS = 4", "STEPS = 1"))).circuit_count == 4


def test_a_warning_of_a_discarded_attempt_to_fork_is_repeated(load, monkeypatch):
    monkeypatch.setattr(branches, "MAX_EXPLORED_PATHS", 4)
    for _ in range(2):
        with pytest.warns(UserWarning, match="count"):
            check_class(load())


def test_a_size_near_the_limit_is_measured(load, monkeypatch):
    monkeypatch.setattr(compression, "MAX_PACKED", len(pack_description(load())) * 3 // 2)
    with spy(pooled_compiler, "compress_description") as measure:
        check_class(load(("STEPS = 4", "STEPS = 5")))
    assert measure.called
    monkeypatch.setattr(compression, "MAX_PACKED", 1_000)
    with pytest.raises(TooLarge):
        check_class(load(("STEPS = 4", "STEPS = 6")))


def test_postponed_warnings_come_once_at_the_next_compilation(load):
    describe(app := load(WARNING), warns=False)
    with pytest.warns(UserWarning, match="blocks_since_last"):
        describe(app)
    describe(app, warns=False)
    describe(app)


def load_with_limit(load, setup, expression):
    return load(("LIMIT = 100", setup), ("n + LIMIT", f"n + {expression}"))


@pytest.mark.parametrize(
    ("setup", "expression"),
    [
        ("def g(_): return VALUE\nf = g.__get__(1)", "f()"),
        ("def f(): pass\nf.__name__ = 'f' * VALUE", "len(f.__name__)"),
        ("s = set([8, 0, 8][VALUE - 1 :])", "next(iter(s))"),
        ("def f(n=VALUE): return n", "f()"),
        ("def f(): return f.n\nf.n = VALUE", "f()"),
        ("def make(n): return lambda: n\nf = make(VALUE)", "f()"),
        ("import functools\nf = functools.partial(max, VALUE)", "f(0)"),
        ("import operator\nf = operator.itemgetter(VALUE)", "f([0, 0, 0])"),
        ("import collections\nq = collections.deque(maxlen=VALUE)", "q.maxlen"),
        ("class D(dict):\n    def __reduce__(self): return D, ()\nd = D(a=VALUE)", "d['a']"),
        ("table = {(lambda: VALUE): 0}", "next(iter(table))()"),
        ("import enum\nclass E(enum.Enum): A = VALUE", "E.A.value"),
        ("import typing\nclass P(typing.NamedTuple): n: int = VALUE", "P().n"),
        ("class M(type): n = VALUE\nclass C(metaclass=M): pass", "C.n"),
    ],
)
def test_the_hash_covers_an_indirect_dependency(load, setup, expression):
    first, same, other = (
        open_method_cache(load_with_limit(load, setup.replace("VALUE", value), expression))
        for value in "112"
    )
    for name, method in first.methods.items():
        assert method.digest == same.methods[name].digest
    assert first.methods["count"].digest != other.methods["count"].digest


@pytest.mark.parametrize(
    ("setup", "expression"),
    [
        ("get = getattr", "get(self, 'total')"),
        ("", "globals()['STEPS']"),
        ("", "len(RULES.__dict__)"),
        ("", "len(open('limit').read())"),
        ("import operator", "operator.attrgetter('total')(self)"),
        ("from dataclasses import fields", "len(fields(RULES))"),
        ("import typing", "len(typing.get_type_hints(Rules))"),
        ("import abc\nclass K(abc.ABC): pass", "isinstance(1, K)"),
        ("", "len('{0.__doc__}'.format(RULES))"),
        ("table = [[i] for i in range(3_000)]", "table[0][0]"),
        ("table = [(i,) for i in range(10_000)]", "table[0][0]"),
        ("f = '{0.__doc__}'.format", "len(f(RULES))"),
        ("import os", "len(os.environ)"),
        ("import cbor2", "len(cbor2.dumps(1))"),
        ("import functools\nf = functools.cache(lambda: 1)", "f()"),
        ("def f():\n    import math\n    return 1", "f()"),
        ("f = eval('lambda: 1')", "f()"),
    ],
)
def test_nothing_is_cached_if_a_dependency_is_unknown(load, setup, expression):
    assert open_method_cache(load_with_limit(load, setup, expression)) is None


WITH_EXCHANGE = "    total: U64 = 0\n", "    total: U64 = 0\n    exchange: grail.Exchange\n"


def test_a_class_with_an_exchange_checks_only_the_edited_method(load):
    check_class(load(WITH_EXCHANGE))
    with spy(same_meaning, "run_on_circuits") as samples:
        check_class(load(WITH_EXCHANGE, ("n, 1)", "n, 17)")))
    assert {call.args[1].name for call in samples.mock_calls} == {"add"}
    with pytest.raises(InvalidInput):
        check_class(load(WITH_EXCHANGE, ERRORS_WITH_SAME_TRACE[0]))


@pytest.mark.parametrize("bases", ["grail.Interface", "grail.Exchange", "grail.PooledApp"])
def test_nothing_is_cached_for_a_class_that_names_an_authors_app_or_interface(load, bases):
    other = f"class Other({bases}):\n    @action\n    def poke(self, tx) -> None: ...\n"
    app = load(
        ("RULES = Rules()\n", f"RULES = Rules()\n{other}"),
        ("    total: U64 = 0\n", "    total: U64 = 0\n    other: Other\n"),
    )
    assert open_method_cache(app) is None
