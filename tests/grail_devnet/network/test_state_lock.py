"""One program at a time saves or reverts a devnet. A thread stands for the other program."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from grail.errors import Unavailable
from grail.storage import network_file
from grail_devnet.network import state_lock
from grail_devnet.network.state_lock import hold_state_lock


@pytest.fixture
def other():
    with ThreadPoolExecutor(1) as thread:
        yield lambda *call: thread.submit(*call).result()


def test_the_second_waits_and_says_so(tmp_path, other, monkeypatch, capsys):
    first, order = ExitStack(), []
    other(first.enter_context, hold_state_lock(tmp_path / "net"))

    def finish(_):
        order.append("first")
        other(first.close)

    monkeypatch.setattr(state_lock, "time", SimpleNamespace(sleep=finish, monotonic=float))
    with hold_state_lock(tmp_path / "net"):
        order.append("second")
    assert order == ["first", "second"]
    assert "devnet net" in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == []


def test_the_lock_outlasts_a_new_folder_and_an_inner_block(tmp_path, other, monkeypatch):
    monkeypatch.setattr(state_lock, "WAIT_SECONDS", 0)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    folder = network_file.get_network_folder("net")
    folder.mkdir()
    (tmp_path / "link").symlink_to(folder)

    def enter(path):
        with hold_state_lock(path):
            pass

    with hold_state_lock(folder):
        enter(folder)
        folder.rename(tmp_path / "earlier")
        folder.mkdir()
        for path in (folder, tmp_path / "link"):
            with pytest.raises(Unavailable):
                other(enter, path)
        other(enter, network_file.get_network_folder("another"))
        assert network_file.running() == []
    other(enter, folder)
