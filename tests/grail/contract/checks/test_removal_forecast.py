"""A large class finds the maps that remove keys within a budget, and keeps its warnings."""

from unittest.mock import patch

import pytest
from reference_models.two_meanings import app_of

import grail
from grail.contract.checks import removal_forecast
from grail.contract.execution import branches
from grail.contract.execution.plain.app import PlainApp
from grail.contract.pipeline.pooled_compiler import describe, trace_if_needed

SOURCE = """\
    searched: Map[U64, U64] = Map(capacity=7)
    emptied: Map[U64, U64] = Map(capacity=7)
    kept: Map[U64, U64] = Map(capacity=7)
    total: U64 = 0
    @action
    def add(self, tx, key: U64):
        self.kept[key] += 1
    @action
    def drop(self, tx, key: U64):
        for step in range(100):
            self.total += key // (step + 2)
        del self.searched[key]
        del self.emptied[key]
    def _next(self, key):
        return self.searched.after(key, 0)
    def look(self, key: U64):
        return self._next(key)
    def look_again(self, key: U64):
        return self._next(key + 1)
"""


@pytest.fixture
def app(monkeypatch):
    monkeypatch.setattr(removal_forecast, "EXACT_BUDGET", 0)
    return app_of(SOURCE)


def list_removing_maps(app):
    trace_if_needed(app)
    return [each.name for each in PlainApp(app).maps if each.shape.removes]


def test_a_forecast_traces_only_the_methods_that_decide_and_warns_as_a_deploy(app):
    with patch.object(branches, "find_execution_paths", wraps=branches.find_execution_paths) as spy:
        assert list_removing_maps(app) == ["searched"]
    assert {call.args[1] for call in spy.call_args_list} == {"drop", "look"}
    with pytest.warns(UserWarning, match=r"app\.state\.emptied"):
        grail.simulate().wallet("alice").deploy(app)


def test_past_the_budget_keys_leave_with_a_note_and_the_compiler_still_decides(app, monkeypatch):
    notes = []
    monkeypatch.setattr(removal_forecast, "FORECAST_BUDGET", 0)
    monkeypatch.setattr(removal_forecast.notebook, "show_note", notes.append)
    assert list_removing_maps(app) == ["searched", "emptied"]
    assert "emptied, searched" in notes[0]
    with pytest.warns(UserWarning, match=r"app\.state\.emptied"):
        assert [shape.name for shape in describe(app).maps if shape.removes] == ["searched"]
    assert list_removing_maps(app) == ["searched"]
