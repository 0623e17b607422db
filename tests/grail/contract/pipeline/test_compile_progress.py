"""A long compilation shows its current step, and leaves nothing behind."""

import io
import sys

import pytest
from sample_apps.written_apps import write_app

import grail
from grail.contract.pipeline import pooled_compiler
from grail.display import progress
from grail.simulation import compiling


class Terminal(io.StringIO):
    def isatty(self):
        return True


@pytest.fixture
def app(monkeypatch, tmp_path):
    """A new class whose helper needs a watched trace, and whose compilation counts as long."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(progress, "STATUS_DELAY", 0.0)
    monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})
    monkeypatch.delitem(sys.modules, "ipykernel", raising=False)
    above = "class Fee:\n def of(self, n): return n // 100"
    return write_app("self.total += Fee().of(n)\ntx.emit('Put')", above)[0]


def read_terminal(run):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "stderr", terminal := Terminal())
        run()
    return terminal.getvalue()


@pytest.mark.parametrize("compile_", [pooled_compiler.describe, pooled_compiler.check_class])
def test_a_terminal_sees_each_step_in_one_line(app, compile_):
    written = read_terminal(lambda: compile_(app))
    assert all(step in written for step in ("App: trace put", "circuit 2 of 2", "sample calls"))
    assert "\n" not in written
    assert written.rpartition("\r")[2].strip() == ""


def test_a_simulated_deploy_shows_its_forecast(app, monkeypatch):
    monkeypatch.setattr(compiling, "BUDGET", 0)
    monkeypatch.setattr(compiling, "_checked_versions", set())
    assert "trace put" in read_terminal(lambda: grail.simulate().wallet("alice").deploy(app))


def test_a_short_or_quiet_compilation_shows_nothing(app, monkeypatch):
    assert read_terminal(lambda: pooled_compiler.describe(app, progress=False)) == ""
    monkeypatch.setattr(progress, "STATUS_DELAY", 10**6)
    assert read_terminal(lambda: pooled_compiler.describe(app)) == ""


def test_a_notebook_sees_one_line_that_goes_away(app, monkeypatch):
    display = pytest.importorskip("IPython.display")
    lines = []

    class Line(list):
        def __init__(self, data, **_):
            lines.append(self)
            self.append(data)

        def update(self, data, **_):
            self.append(data)

    monkeypatch.setattr(display, "display", Line)
    monkeypatch.setitem(sys.modules, "ipykernel", sys)
    monkeypatch.setattr(progress, "get_ipython_shell", object)
    pooled_compiler.describe(app)
    [line] = lines
    assert {"text/plain": "compile App: trace put"} in line
    assert line[-1] == {}
