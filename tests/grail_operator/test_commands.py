"""`grail operator` waits for an operator that was just launched, and its hints can be pasted."""

import contextlib
import shlex
import time
from types import SimpleNamespace

import pytest
from drivers import shell
from scenarios.charter_world import card_of, charter_of, folder_of

from grail.errors import InvalidInput
from grail_operator import cli
from grail_operator.folder import OperatorFolder


def test_status_waits_for_a_run_that_has_not_locked_its_folder_yet(tmp_path, monkeypatch):
    folder = folder_of(tmp_path, "ann")
    with contextlib.ExitStack() as run:
        steps = [lambda: run.enter_context(folder.hold_lock()), run.close]
        clock = SimpleNamespace(monotonic=time.monotonic, sleep=lambda _: steps.pop(0)())
        monkeypatch.setattr(cli, "time", clock)
        process = shell.grail("operator", "status", "--wait", "--home", str(folder.path))
    assert process.returncode == 0
    assert "checks the network" in process.stderr


@pytest.mark.parametrize("options", [["--wait"], ["--timeout", "0"]])
def test_status_reports_an_operator_that_nobody_starts(tmp_path, monkeypatch, options):
    monkeypatch.setattr(cli, "LAUNCH_SECONDS", 0.01)
    folder = folder_of(tmp_path, "ann")
    assert shell.told("operator", "status", *options, "--home", str(folder.path))["stage"] == "new"


def test_the_next_command_names_the_operators_folder(tmp_path):
    parent = tmp_path / "my operators"
    parent.mkdir(mode=0o700)
    home = str(folder_of(parent, "ann", charter_of(card_of("ann"))).path)
    hint = shell.told("operator", "status", "--home", home)["hint"]
    assert shlex.split(hint) == ["grail", "operator", "run", "--home", home]


def test_each_command_in_an_errors_hint_names_the_folder(tmp_path):
    folder = folder_of(tmp_path, "ann")
    with pytest.raises(InvalidInput) as caught:
        folder.require_charter()
    assert caught.value.hint.count(f"--home {folder.path}") == 2


def test_the_default_folder_needs_no_option():
    assert OperatorFolder.from_path(None).home_option == ""
