"""The tools judge the code that Python runs, and warn if the files say something else."""

import ast
import gc
import importlib
import os
import pickle
import py_compile
import runpy
import sys
from importlib.machinery import SourceFileLoader
from types import SimpleNamespace

import cloudpickle
import pytest
from IPython.extensions.autoreload import AutoreloadMagics
from sample_apps.edited_app import APP, EDITS, UNPATCHABLE, save, save_modules

import grail
from grail.client.guards.old_handles import DeployedClass
from grail.contract.audit.rules import find_rules
from grail.contract.checks.edited_source import warn_if_source_differs
from grail.contract.execution import syntax
from grail.contract.pipeline.pooled_compiler import describe, trace_rules
from grail.contract.reflection import source
from grail.contract.reflection.source_text import read_line
from grail.errors import InvalidInput, Unsatisfied
from grail.simulation.compiling import Checked
from grail.verification.trees import read_function_source

MODULES = "tap_library", "tap"
MOVED_LINES = {"lines above", "library lines"}
PARTIAL_UPDATES = {
    "input of a constant",
    "imported constant",
    "base",
    "decorator",
    "decorated action",
    "record default",
}


def forget_modules():
    for name in MODULES:
        sys.modules.pop(name, None)


@pytest.fixture
def load(tmp_path, monkeypatch):
    def load(*edits, module="tap"):
        forget_modules()
        save(tmp_path, edits)
        monkeypatch.syspath_prepend(tmp_path)
        return getattr(importlib.import_module(module), "Tap", None)

    yield load
    forget_modules()


@pytest.fixture(scope="module")
def magics():
    gc.freeze()  # each reload searches all objects
    yield AutoreloadMagics(shell=None)
    gc.unfreeze()


@pytest.fixture
def autoreload(load, magics, tmp_path, monkeypatch):
    """Import the app. The result saves edits, reloads, and returns the class as first imported."""
    app = load()
    shell = SimpleNamespace(magics_manager=SimpleNamespace(registry={"AutoreloadMagics": magics}))
    monkeypatch.setattr("IPython.get_ipython", lambda: shell)
    # The first use of a name of `grail` would register its hooks in this shell.
    monkeypatch.setattr("grail.display.notebook.prepare", lambda: None)
    reloader = magics._reloader
    reloader.enabled = True
    reloader.check_all = False
    reloader.old_objects.clear()
    for name in MODULES:
        reloader.mark_module_reloadable(name)
        reloader.deduper_reloader.source_by_modname.pop(name, None)
    reloader.check(do_reload=False)

    def edit(*edits, footer=""):
        save(tmp_path, edits, footer)
        reloader.check()
        return app

    return edit


def expect_warning(module="tap"):
    return pytest.warns(UserWarning, match=rf"reload\({module}\)")


def trace_or_reject(app):
    try:
        return trace_rules(app)
    except InvalidInput as error:
        return str(error)


@pytest.mark.parametrize("edit", sorted(EDITS.keys() - {"library lines"}))
def test_an_edit_without_a_reload_warns_until_the_hint_is_followed(load, tmp_path, edit):
    app = load()
    save(tmp_path, [edit])
    with expect_warning(EDITS[edit][0]):
        warn_if_source_differs(app)
    *_, module = (importlib.reload(sys.modules[name]) for name in MODULES)
    warn_if_source_differs(module.Tap)


@pytest.mark.parametrize("mistake", ["identity test", "identity test in a record"])
def test_a_correction_without_a_reload_loses_no_rule(load, tmp_path, mistake):
    app = load(mistake)
    save(tmp_path)
    with expect_warning(EDITS[mistake][0]), pytest.raises(InvalidInput, match="identity"):
        describe(app)


def test_a_correct_class_keeps_its_rules_and_lines_if_its_file_changes(load, tmp_path):
    expected = trace_rules(load())
    app = load("print")
    save(tmp_path, ["lines above", "identity test", "library lines"])
    assert trace_rules(app) == expected
    rule = next(rule for rule in find_rules(app) if "'paused'" in rule.text)
    assert read_line(rule.file, rule.line) == 'tx.require(not self.paused, "paused")'


def test_a_deleted_file_is_no_edit(load, tmp_path):
    expected = trace_rules(load())
    app = load("print")
    (tmp_path / "tap.py").unlink()
    warn_if_source_differs(app)
    assert trace_rules(app) == expected


def test_an_edit_of_code_that_the_app_does_not_use_is_silent(load, tmp_path, recwarn):
    app = load()
    with (tmp_path / "tap_library.py").open("a") as file:
        file.write("def plot(): ...\n")
    warn_if_source_differs(app)
    assert not recwarn


@pytest.mark.parametrize(
    ("tool", "report"),
    [
        (describe, UserWarning),
        (lambda app: app.audit(), UserWarning),
        (lambda app: grail.simulate().wallet("alice").deploy(app), grail.errors.InvalidInput),
    ],
)
def test_each_tool_reports_a_class_from_before_a_reload(load, tmp_path, tool, report):
    app = load()
    save(tmp_path, ["class constant"])
    importlib.reload(sys.modules["tap"])
    with pytest.raises(report) as reported:
        tool(app)
    assert "reload(tap)" in getattr(reported.value, "hint", str(reported.value))


def test_a_helper_whose_text_is_lost_raises_only_if_a_rule_may_be_lost(load, tmp_path):
    load("identity test in a record", module="tap_library")
    save(tmp_path)
    with pytest.raises(InvalidInput) as rejected:
        trace_rules(importlib.import_module("tap").Tap)
    assert "reload(tap_library)" in rejected.value.hint
    load("helper", module="tap_library")
    save(tmp_path)
    app = importlib.import_module("tap").Tap
    with expect_warning("tap_library"):
        warn_if_source_differs(app)
    assert trace_rules(app) == trace_rules(load("helper"))


def test_a_helper_whose_lines_moved_before_the_class_was_created_is_watched(load, tmp_path):
    load("identity test in a record", module="tap_library")
    save(tmp_path, ["identity test in a record", "library lines"])
    with pytest.raises(InvalidInput, match=r"tap_library\.py:31: .*identity"):
        trace_rules(importlib.import_module("tap").Tap)


def test_a_module_of_the_same_name_in_another_folder_is_no_edit(load, tmp_path, recwarn):
    first = load()
    forget_modules()
    (folder := tmp_path / "other").mkdir()
    save(folder, ["constant", "imported constant"])
    sys.path.insert(0, str(folder))
    importlib.import_module("tap")
    warn_if_source_differs(first)
    assert not recwarn


def test_an_edit_of_a_script_that_has_run_warns(load, tmp_path):
    load()
    app = runpy.run_path(str(tmp_path / "tap.py"), run_name="__main__")["Tap"]
    save(tmp_path, ["constant"])
    with pytest.warns(UserWarning, match=r"tap\.py"):
        warn_if_source_differs(app)


@pytest.mark.parametrize("name", ["STEP", "FEE"])
def test_a_deleted_constant_that_survives_a_reload_warns(load, tmp_path, name):
    load()
    save_modules(tmp_path, {"tap": APP.replace(f"{name} = ", "RENAMED = ")})
    with pytest.warns(UserWarning, match=name):
        warn_if_source_differs(importlib.reload(sys.modules["tap"]).Tap)


def test_an_outdated_pyc_file_warns(load, tmp_path):
    save(tmp_path)
    file = tmp_path / "tap.py"
    py_compile.compile(file, invalidation_mode=py_compile.PycInvalidationMode.TIMESTAMP)
    saved_at = file.stat().st_mtime
    save(tmp_path, ["constant"])
    os.utime(file, (saved_at, saved_at))
    with pytest.warns(UserWarning, match="__pycache__"):
        warn_if_source_differs(load("constant"))


def test_code_that_an_import_hook_has_changed_has_its_source(tmp_path):
    class Instrumenter(SourceFileLoader):
        def source_to_code(self, data, path):
            return compile(data.replace(b"return 1", b"return 2"), path, "exec")

    (file := tmp_path / "hooked.py").write_text("def f(): return 1")
    namespace = {"__loader__": Instrumenter("hooked", str(file))}
    exec(namespace["__loader__"].source_to_code(file.read_bytes(), str(file)), namespace)
    assert ast.unparse(source.parse_function(namespace["f"]).body) == "return 1"


def test_a_pickled_class_carries_the_text_that_it_runs(load, tmp_path):
    app = load("identity test")
    save(tmp_path, ["lines above"])
    del sys.modules["tap"]  # so the class is pickled by value
    copy = pickle.loads(cloudpickle.dumps(app))
    with pytest.raises(InvalidInput, match=r"tap\.py:22: "):
        syntax.check_app(copy)


@pytest.mark.parametrize("edit", sorted(EDITS.keys() - PARTIAL_UPDATES))
def test_autoreload_gives_the_rules_or_the_error_of_a_fresh_import(autoreload, load, edit):
    app = autoreload(edit)
    warn_if_source_differs(app)
    assert trace_or_reject(app) == trace_or_reject(load(edit))


@pytest.mark.parametrize("edit", sorted(PARTIAL_UPDATES))
def test_a_partial_update_by_autoreload_warns(autoreload, edit):
    with expect_warning(r"\w+"):
        warn_if_source_differs(autoreload(edit))


@pytest.mark.parametrize(
    "edit", sorted(EDITS.keys() - MOVED_LINES - {"field type", "wrapped action"})
)
def test_an_edit_from_before_autoreload_was_loaded_warns(autoreload, magics, tmp_path, edit):
    save(tmp_path, [edit])
    magics._reloader.check(do_reload=False)
    with expect_warning(EDITS[edit][0]):
        warn_if_source_differs(autoreload(edit))


@pytest.mark.parametrize("edit", sorted(EDITS))
def test_a_patch_after_a_full_reload_is_applied_or_warns(autoreload, load, recwarn, edit):
    warn_if_source_differs(autoreload(footer=UNPATCHABLE))
    assert not recwarn
    app = autoreload(edit, footer=UNPATCHABLE)
    warn_if_source_differs(app)
    if recwarn:
        assert edit not in MOVED_LINES
        recwarn.clear()
        *_, module = (importlib.reload(sys.modules[name]) for name in MODULES)
        warn_if_source_differs(module.Tap)
        assert not recwarn
    else:
        assert "invariant" not in edit
        assert trace_or_reject(app) == trace_or_reject(load(edit))


@pytest.mark.parametrize("tool", [describe, grail.verify, lambda app: app.audit()])
def test_each_tool_warns_of_a_class_that_a_patch_has_missed(autoreload, tool):
    autoreload(footer=UNPATCHABLE)
    app = autoreload("new invariant", footer=UNPATCHABLE)
    with pytest.raises(UserWarning, match="is_running"):
        tool(app)


def test_a_string_that_names_an_edited_action_is_no_old_value(autoreload, recwarn):
    footer = 'STEP = len("take")\n'
    autoreload(footer=footer)
    autoreload("message", footer=footer)
    warn_if_source_differs(sys.modules["tap"].Tap)
    assert [str(each.message) for each in recwarn] == []


def test_check_and_replay_do_not_warn_of_a_class_that_was_deployed_again(load, tmp_path, recwarn):
    sim = grail.simulate()
    sim.wallet("alice").deploy(load())
    save(tmp_path, ["new action"])
    with expect_warning():
        sim.check()
    sim.wallet("alice").deploy(importlib.reload(sys.modules["tap"]).Tap)
    sim.check()
    with grail.local(1, 1, proofs=False, automine=True) as net:
        sim.replay(net)
    assert not recwarn


def test_check_counts_an_unreached_side_once_for_apps_of_one_name():
    checked = Checked([("Tap", "Tap", "compiles")] * 2, [("Tap", "take", "a side")] * 2)
    assert ".unreached" not in str(checked)


def test_a_call_of_a_helper_suggests_the_decorator_and_then_a_deploy(autoreload):
    with grail.local(1, 1, proofs=False, automine=True) as net:
        taps = [each.wallet("alice").deploy(autoreload()) for each in (net, grail.simulate())]
        for edits, hint in ((), "@grail.action"), (["added @action"], "after this deploy"):
            autoreload(*edits)
            for tap in taps:
                with pytest.raises(AttributeError, match=hint):
                    tap.reset()


def test_a_deploy_with_a_value_for_a_fixed_field_suggests_removing_its_default(load):
    with pytest.raises(InvalidInput) as rejected:
        grail.simulate().wallet("alice").deploy(load()(total=5))
    assert "default" in rejected.value.hint


def test_verify_reads_an_autoreloaded_invariant(autoreload):
    app = autoreload("invariant", "lines above")
    tree = read_function_source(app.is_small, app).tree
    assert ast.unparse(tree.body) == "return self.total < 10"
    assert tree.lineno == app.is_small.__code__.co_firstlineno + 1


@pytest.mark.parametrize(
    ("imports", "library", "old", "new"),
    [
        ("from tap_library import *", "FEE = 1", "= 1", "= 22"),
        ("from tap_library import FEE", "FEE = 1\nFEE = 0", "\nFEE = 0", ""),
        ("", "N = 1\nFEE = globals()['N']", "= 1", "= 22"),
        ("", "FEE = 1\nFEE += 5", "= 1", "= 22"),
        ("", "N = 1\nFEE = []\nfor n in [N]: FEE.append(n)", "= 1", "= 22"),
        ("", "TEST = 1\nif TEST:\n    def FEE(): return 0", "= 1", "= None"),
        ("", "from functools import cache\nN = 1\n@cache\ndef FEE(): return N", "= 1", "= 22"),
        ("", "N = 1\nFEE = []\ndef add(n): FEE.append(n)\nadd(N)", "= 1", "= 22"),
    ],
)
@pytest.mark.usefixtures("autoreload")
def test_a_value_that_was_read_before_its_edit_warns(
    magics, tmp_path, *, imports, library, old, new
):
    text = f"import grail, tap_library\n{imports}\nclass Tap(grail.PooledApp):\n"
    text += f"    def fee(self): return {'FEE' if imports else 'tap_library.FEE'}"
    save_modules(tmp_path, {"tap_library": library, "tap": text})
    forget_modules()
    app = importlib.import_module("tap").Tap
    magics._reloader.deduper_reloader.source_by_modname["tap_library"] = library
    magics._reloader.check(do_reload=False)
    warn_if_source_differs(app)
    save_modules(tmp_path, {"tap_library": library.replace(old, new)})
    magics._reloader.check()
    with expect_warning("tap" if imports else "tap_library"):
        warn_if_source_differs(app)


def test_an_action_that_autoreload_has_added_sees_later_edits(autoreload, load):
    autoreload("new action")
    edits = "new action", "constant"
    assert trace_rules(autoreload(*edits)) == trace_rules(load(*edits))


def test_errors_and_the_audit_name_the_lines_of_autoreloaded_methods(autoreload, load):
    def list_lines(app):
        alice = grail.simulate(invariants=True).wallet("alice")
        tap = alice.deploy(app)
        with pytest.raises(Unsatisfied) as rejected:
            alice.use(tap.take(0))
        with pytest.raises(AssertionError) as broken:
            alice.use(tap.take(1))
        rules = [(rule.line, rule.text) for rule in find_rules(app)]
        return rejected.value.line, broken.value.line, rules

    edits = "lines above", "message", "invariant"
    assert list_lines(autoreload(*edits)) == list_lines(load(*edits))


@pytest.mark.parametrize(
    "edit", ["constant", "helper", "property", "lines above", "added @action", "default"]
)
def test_a_handle_is_outdated_once_its_rules_are_edited(autoreload, edit):
    deployed = DeployedClass(autoreload())
    warn_if_source_differs(autoreload(edit))
    assert bool(deployed.change()) == (edit != "lines above")


def test_an_app_that_was_deployed_without_its_rule_opens_without_its_class(load, monkeypatch):
    app = load("identity test")
    with grail.local(1, 1, proofs=False, automine=True) as net:
        with monkeypatch.context() as release:  # which checked another text
            release.setattr(syntax, "check_app", lambda _: [])
            release.setattr(
                "grail.contract.pipeline.traced_app.TracedApp.watch_methods", lambda _: None
            )
            release.setattr(
                "grail.contract.pipeline.pooled_compiler._Compilation.compare_with_python",
                lambda *_: None,
            )
            net.wallet("alice").deploy(app, name="TAP")
        with pytest.raises(InvalidInput, match=r"tap\.py:22: "):
            net.app("TAP", app)
        tap = net.app("TAP")
        net.wallet("alice").use(tap.give(1))
        assert tap.state.total == 903
        with pytest.raises(InvalidInput):
            net.app("TAP", load())


@pytest.mark.parametrize("option", ["fee=0.01", "fee_on='output'", "reserves='reserves'"])
def test_an_option_of_trades_that_autoreload_skips_warns(autoreload, magics, tmp_path, option):
    autoreload()
    text = "import grail\nclass Tap(grail.PooledApp):\n    trades = grail.Trades('a', 'b', {})\n"
    for each in "", option:
        save_modules(tmp_path, {"tap": text.format(each)})
        app = sys.modules["tap"].Tap
        magics._reloader.check()
    with pytest.warns(UserWarning, match="Trades"):
        warn_if_source_differs(app)
    warn_if_source_differs(sys.modules["tap"].Tap)
