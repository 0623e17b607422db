"""An edit always counts, however it reaches the class; and it compiles only what it has changed."""

# ruff: noqa: ARG002 -- actions have fixed parameters

import gc
import importlib
import os
import time
from types import SimpleNamespace

import pytest
from IPython.extensions.autoreload import AutoreloadMagics, superreload

import grail
from grail import U64, PooledApp, action
from grail.contract.circuits import memory
from grail.contract.circuits.compiler import Files
from grail.contract.compiled import app_bytes
from grail.contract.execution import branches
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.pooled_compiler import describe, pack_description
from grail.errors import InvalidInput, Unsatisfied

TILL = """
from grail import U64, Map, PooledApp, action


class Till(PooledApp):
    total: U64 = 0
    seen: Map[U64, U64] = Map(capacity=7)
    FEE = 0

    @action
    def add(self, tx, amount: U64):
        self.total += amount + self.FEE

    @action
    def note(self, tx, key: U64):
        tx.require(key < 100, "too large")
        self.seen[key] += 1
"""


@pytest.fixture(scope="module", autouse=True)
def _older_objects_hidden():
    """Each reload searches all objects for instances of the class: millions, after other tests."""
    gc.freeze()
    yield
    gc.unfreeze()


@pytest.fixture(scope="module")
def alice():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net.wallet("alice")


@pytest.fixture
def edited(tmp_path, monkeypatch):
    """Write a module and return its class, which later edits change in place, as %autoreload."""
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})
    file, classes = tmp_path / f"till_{tmp_path.name}.py", []

    def write(text):
        file.write_text(text)
        os.utime(file, (len(classes),) * 2)
        module = importlib.import_module(file.stem)
        classes.append(module.Till)
        superreload(module, old_objects={(file.stem, "Till"): [lambda: classes[0]]})
        return classes[0]

    return write


@pytest.fixture
def compiled(monkeypatch):
    """The execution paths that get new keys from here on."""
    names, real = [], Files.compiled
    monkeypatch.setattr(Files, "compiled", lambda f: names.append(f.traced.spec.name) or real(f))
    return names


def test_a_sweep_deploys_each_value_of_an_attribute_and_of_an_object(alice):
    params = SimpleNamespace(fee=0)

    class Till(PooledApp):
        total: U64 = 0
        FEE = 0

        @action
        def add(self, tx, amount: U64):
            self.total += amount + self.FEE + params.fee

    for Till.FEE, params.fee in ((0, 0), (100, 0), (100, 30), (0, 0)):
        till = alice.deploy(Till)
        alice.use(till.add(5))
        assert till.state.total == 5 + Till.FEE + params.fee


def test_autoreload_changes_a_constant_a_default_and_the_fields(alice, edited):
    old = alice.deploy(edited(TILL))
    text = TILL.replace("FEE = 0", "FEE = 30\n    calls: U64 = 7").replace("U64 = 0", "U64 = 1_000")
    till = alice.deploy(edited(text))
    for each in (old, till):
        alice.use(each.add(5))
    assert (old.state.total, till.state.total, till.state.calls) == (5, 1_035, 7)


BOXES = """
from grail import I64, U64, U128, Guarded, Map, PooledApp, action


class Till(PooledApp):
    total: I64 = 0
    votes: list[U64] = [0] * 2

    class Box(Guarded):
        size: U64

    @action
    def add(self, tx, amount: U64):
        self.total += amount

    @action
    def shut(self, tx, box: Box):
        tx.close(box)
"""


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("amount: U64", "amount: I64"),
        ("amount: U64):", "amount: U64, more: U64):\n        self.total += more"),
        ("total: I64", "total: U128"),
        ("[0] * 2", "[1]"),
        ("size: U64", "size: U128"),
        ("size: U64", "size: U64\n        more: U64 = 1"),
    ],
)
def test_a_reloaded_class_is_the_app_that_its_file_says(tmp_path, monkeypatch, old, new):
    monkeypatch.syspath_prepend(tmp_path)
    name, fresh = (f"{each}_{tmp_path.name}" for each in ("reloaded", "fresh"))
    (file := tmp_path / f"{name}.py").write_text(BOXES)
    (tmp_path / f"{fresh}.py").write_text(BOXES.replace(old, new))
    app, expected = (importlib.import_module(each).Till for each in (name, fresh))
    before = describe(app).compiled.vk
    magics = AutoreloadMagics(shell=None)
    shell = SimpleNamespace(
        magics_manager=SimpleNamespace(registry={"AutoreloadMagics": magics}),
        compile=SimpleNamespace(format_code_name=lambda _: None),
    )
    monkeypatch.setattr("IPython.get_ipython", lambda: shell)
    magics._reloader.mark_module_reloadable(name)
    magics._reloader.enabled, magics._reloader.check_all = True, False
    file.write_text(BOXES.replace(old, new))
    os.utime(file, (time.time() + 5,) * 2)
    magics._reloader.check()
    assert before != describe(app).compiled.vk == describe(expected).compiled.vk


def test_costs_are_those_of_the_edited_class():
    class Power(PooledApp):
        value: U64 = 0
        ROUNDS = 1

        @action
        def square(self, tx):
            for _ in range(self.ROUNDS):
                self.value = U64(self.value * self.value)

    before = grail.costs(Power, timed=False).actions["square"].constraints
    Power.ROUNDS = 3
    assert grail.costs(Power, timed=False).actions["square"].constraints > before


def test_an_edit_outside_the_constraints_counts_too(edited):
    ids = {describe(edited(TILL)).compiled.vk}
    for old, new in (
        ("too large", "too big"),
        ("key: U64):", 'key: U64):\n        """Count a key."""'),
        ("capacity=7", "capacity=8"),
        ("class Till(PooledApp):", "class Till(PooledApp):\n    def one(self):\n        return 1"),
    ):
        vk = describe(edited(TILL.replace(old, new))).compiled.vk
        assert vk not in ids, new
        ids.add(vk)


@pytest.mark.parametrize("where", ["in memory", "on disk"])
def test_an_edit_compiles_its_action_only_and_moves_the_lines_of_the_others(
    alice, edited, compiled, where
):
    pack_description(edited(TILL))
    compiled.clear()
    if where == "on disk":
        pooled_compiler._compiled_apps.clear()
    app = edited(TILL.replace("self.FEE\n", "self.FEE\n        self.total += 1\n"))
    till = alice.deploy(app)
    assert compiled == ["add"]
    alice.use(till.note(1))
    with pytest.raises(Unsatisfied) as refused:
        alice.use(till.note(100))
    assert refused.value.line == 17
    anew = pooled_compiler._Compilation(app).done().description
    assert app_bytes.serialize(describe(app)) == app_bytes.serialize(anew)
    assert describe(app).compiled.vk == anew.compiled.vk
    assert describe(app).methods == anew.methods


def test_a_cached_circuit_shows_no_lines_of_a_later_edit(edited):
    app = edited(TILL)
    pack_description(app)
    pooled_compiler._compiled_apps.clear()
    circuit = describe(app).compiled.circuits["add"]
    app.FEE = 1
    with pytest.raises(InvalidInput):
        _ = circuit.traced
    with pytest.raises(Unsatisfied) as refused:
        circuit.explain([0] * (2 + len(circuit.facts) + len(circuit.private)))
    assert not refused.value.file


def test_a_call_traces_nothing(alice, edited, monkeypatch):
    till = alice.deploy(edited(TILL))
    monkeypatch.setattr(branches, "find_execution_paths", lambda *_, **__: pytest.fail("traced"))
    alice.use(till.add(5))
    assert till.state.total == 5


def test_a_long_sweep_keeps_a_bounded_number_of_apps(edited, monkeypatch):
    app = edited(TILL)
    describe(app)
    [first] = pooled_compiler._compiled_apps.values()
    monkeypatch.setenv("GRAIL_CACHE_MB", str(1.5 * first.size / memory.OLD_VERSIONS_SHARE / 10**6))
    for app.FEE in range(1, 4):
        describe(app)
    assert len(pooled_compiler._compiled_apps) == 2


def test_an_action_may_only_return_its_parameter(alice):
    class Echo(PooledApp):
        @action
        def text(self, tx, s: str):
            return s

        @action
        def number(self, tx, n: U64):
            return n

    class Deaf(PooledApp):
        @action
        def text(self, tx, s: str, other: str):
            return s

    echo = alice.deploy(Echo)
    assert (alice.use(echo.text("hi")).returned, alice.use(echo.number(7)).returned) == ("hi", 7)
    with pytest.raises(InvalidInput, match="does not use other"):
        describe(Deaf)
