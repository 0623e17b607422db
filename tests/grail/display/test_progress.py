"""Progress is shown where somebody looks, and leaves nothing behind."""

from __future__ import annotations

import io
import sys

import pytest

from grail.display import progress
from grail.display.progress import CellLine, open_progress_bar


class Terminal(io.StringIO):
    """A stderr that somebody looks at."""

    def isatty(self) -> bool:
        return True


@pytest.fixture(autouse=True)
def at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(progress, "DELAY", 0.0)
    monkeypatch.delitem(sys.modules, "ipykernel", raising=False)


def test_terminal_sees_the_steps_and_an_empty_line_at_the_end(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    terminal = Terminal()
    monkeypatch.setattr(sys, "stderr", terminal)
    with open_progress_bar("swap", 2, shown=True) as step:
        step("prove")
        step("sign")
    written = terminal.getvalue()
    assert "swap: prove" in written
    assert "swap: sign" in written
    assert written.rpartition("\r")[2].strip() == ""
    assert "\n" not in written


@pytest.mark.parametrize(("stream", "shown"), [(io.StringIO, True), (Terminal, False)])
def test_nothing_is_written_without_a_terminal_or_when_turned_off(monkeypatch, stream, shown):
    monkeypatch.setattr(sys, "stderr", stderr := stream())
    with open_progress_bar("swap", 2, shown=shown) as step:
        step("prove")
    assert stderr.getvalue() == ""


def test_notebook_shows_one_line_and_ends_with_none(monkeypatch: pytest.MonkeyPatch) -> None:
    display = pytest.importorskip("IPython.display")
    told: list[object] = []

    class Handle:
        def update(self, data: object, *, raw: bool) -> None:
            told.append((data, raw))

    def shown(data: object, **options: object) -> Handle:
        told.append((data, options))
        return Handle()

    monkeypatch.setattr(display, "display", shown)
    monkeypatch.setitem(sys.modules, "ipykernel", sys)
    monkeypatch.setattr(progress, "get_ipython_shell", object)
    with open_progress_bar("swap", 2, shown=True) as step:
        step("prove")
        step("sign")
    assert told == [
        ({"text/plain": "swap: prove (1 of 2)"}, {"raw": True, "display_id": True}),
        ({"text/plain": "swap: sign (2 of 2)"}, True),
        ({}, True),
    ]


def test_a_script_that_imports_ipykernel_prints_no_progress(monkeypatch, capsys):
    monkeypatch.setitem(sys.modules, "ipykernel", sys)
    monkeypatch.setattr(progress, "get_ipython_shell", lambda: None)
    with open_progress_bar("swap", 1, shown=True) as step:
        step("prove")
    with progress.show_transfer_progress("the key", visible=True) as report:
        report(1, 2)
    assert not progress.is_interactive()
    assert capsys.readouterr() == ("", "")


def test_line_that_was_never_shown_closes_in_silence(capsys: pytest.CaptureFixture[str]) -> None:
    CellLine().close()
    assert capsys.readouterr() == ("", "")
