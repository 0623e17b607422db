"""The web UI's cell works in each editor, or says what to do. The editors are imitated."""

import re
import sys
from types import ModuleType, SimpleNamespace

import pytest

from grail.display import notebook
from grail.web.access_checks import FRAME_ANCESTORS
from grail.web.notebook_cell import render_web_ui_cell


def list_frames(cell):
    return re.findall(r'<iframe[^>]* src="([^"]*)"', cell)


@pytest.mark.parametrize("jupyter_prefix", [None, "/grail/"])
@pytest.mark.parametrize(
    ("cell_id", "variables"),
    [("vscode-notebook-cell:/a.ipynb#W1", {}), (None, {"__vsc_ipynb_file__": "/a.ipynb"})],
)
def test_vs_code_gets_the_direct_address(monkeypatch, jupyter_prefix, cell_id, variables):
    request = {"metadata": {"cellId": cell_id}}
    shell = SimpleNamespace(user_ns=variables, execution_count=1, get_parent=lambda: request)
    monkeypatch.setattr(notebook, "get_ipython_shell", lambda: shell)
    cell = render_web_ui_cell(8000, "secret", jupyter_prefix)
    assert list_frames(cell) == ["http://localhost:8000/secret/"]
    assert "port 8000" in cell


def test_a_jupyterlab_that_vs_code_has_started_still_forwards(monkeypatch):
    monkeypatch.setenv("VSCODE_PID", "1")
    cell = render_web_ui_cell(8000, "secret", "/grail/")
    assert list_frames(cell) == ["/grail/8000/secret/"]
    assert "net.page().url" in cell


def test_colab_gets_advice_and_no_frame(monkeypatch):
    monkeypatch.setitem(sys.modules, "google.colab", ModuleType("google.colab"))
    cell = render_web_ui_cell(8000, "secret", None)
    assert "Colab" in cell
    assert list_frames(cell) == []


def test_only_this_machine_and_vs_code_may_frame_the_web_ui():
    local_site = re.compile(r"https?://(localhost|127\.0\.0\.1):\*")
    others = {source for source in FRAME_ANCESTORS.split() if not local_site.fullmatch(source)}
    assert others == {"vscode-webview:", "vscode-file:"}
