"""`grail devnet list` shows each devnet, whatever its state is."""

import os
import tempfile

import pytest
from drivers import shell

from grail.storage.network_file import (
    ELSEWHERE,
    ENDED,
    FILE,
    NetworkFile,
    get_network_folder,
    start_time,
)
from grail.storage.private_files import ensure_private_folder
from grail_devnet.network.state import FolderClaim, StateFolder


@pytest.fixture(autouse=True)
def _empty_state_folder(monkeypatch):
    with tempfile.TemporaryDirectory() as folder:  # a socket's path must be short
        monkeypatch.setenv("XDG_STATE_HOME", folder)
        yield


def write_devnet(name, manager=ENDED):
    path = ensure_private_folder(get_network_folder(name))
    NetworkFile(name, path, "regtest", "", path / "c", path / "c", (), manager, "SECRET").save()
    return StateFolder(path)


def test_no_devnet_is_no_error():
    assert shell.told("devnet", "list")["devnets"] == []
    assert "grail devnet up" in shell.grail("devnet", "list").stdout


def test_each_devnet_is_listed_with_its_state(request):
    for name in ("running", "starting"):
        request.addfinalizer(FolderClaim.take(get_network_folder(name)).release)
    write_devnet("running", (os.getpid(), start_time(os.getpid())))
    write_devnet("dead")
    write_devnet("remote", ELSEWHERE)
    write_devnet("stopped").stopped.touch()
    (write_devnet("unreadable").path / FILE).write_text("{")
    get_network_folder("stray-file").touch()

    devnets = shell.told("devnet", "list")["devnets"]
    states = ["dead", "remote", "running", "starting", "stopped", "unreadable"]
    assert [devnet["name"] for devnet in devnets] == states
    assert [devnet["state"] for devnet in devnets] == states
    assert "SECRET" not in str(devnets)
    printed = shell.grail("devnet", "list")
    assert printed.stdout.count(str(os.getpid())) == 2
    assert FILE in printed.stderr
