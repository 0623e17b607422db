"""Errors name their cell even in IPython 7, which keeps no table of its cells' files."""

import runpy
from types import SimpleNamespace

import pytest

from grail.display import notebook


def test_an_error_has_its_cell_in_an_ipython_that_is_as_old_as_colabs(monkeypatch, tmp_path):
    cell = tmp_path / "cell.py"
    cell.write_text("x = 0\n1 / x\n")
    history = SimpleNamespace(input_hist_parsed=["", "import grail", "pass", cell.read_text()])
    shell = SimpleNamespace(compile=object(), history_manager=history)
    monkeypatch.setattr(notebook, "get_ipython_shell", lambda: shell)
    with pytest.raises(ZeroDivisionError) as failure:
        runpy.run_path(str(cell))
    assert notebook.place_of(failure.value) == "cell 3, line 2"
