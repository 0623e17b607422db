"""Ctrl-C during a devnet's start has nothing to do with payments."""

from importlib import import_module
from unittest.mock import Mock

from drivers import shell


def test_ctrl_c_during_up_gives_no_advice_about_payments(monkeypatch):
    lifecycle = import_module("grail_devnet.cli.lifecycle")
    monkeypatch.setattr(lifecycle, "run_manager", Mock(side_effect=KeyboardInterrupt))
    stderr = shell.grail("devnet", "up", "--name", "interrupted").stderr
    assert "stopped" in stderr
    assert "give-up" not in stderr
