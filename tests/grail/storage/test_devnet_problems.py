"""What a devnet's files and processes say about it."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
from dataclasses import replace
from types import SimpleNamespace

import pytest
from drivers import shell

from grail.errors import Unavailable
from grail.storage import network_file
from grail.storage.devnet_problems import NODE_PROCESS, find_outage
from grail.storage.network_file import ENDED, FILE, NetworkFile, get_network_folder, start_time
from grail_devnet.network.state import FolderClaim


@pytest.fixture
def file(monkeypatch):
    """The file of a devnet that has this process as its daemon, and no other processes."""
    with tempfile.TemporaryDirectory() as state:  # a socket's path must be short
        monkeypatch.setenv("XDG_STATE_HOME", state)
        claim = FolderClaim.take(get_network_folder("lab"), daemon=True)
        path = claim.folder.path
        manager = os.getpid(), start_time(os.getpid())
        file = NetworkFile("lab", path, "regtest", "", path / "c", path / "c", (), manager, "t")
        file.save()
        yield file
        claim.release()


@pytest.fixture
def node(file):
    """A process that the devnet lists as its node."""
    with subprocess.Popen(["sleep", "600"]) as process:
        record = {"name": NODE_PROCESS, "pid": process.pid, "started": start_time(process.pid)}
        (file.folder / "processes.json").write_text(json.dumps([record]))
        yield process
        process.kill()


def test_a_paused_node_is_resumed_and_a_dead_one_started(file, node):
    assert find_outage(file) is None
    node.send_signal(signal.SIGSTOP)
    os.waitpid(node.pid, os.WUNTRACED)
    assert "`grail devnet resume bitcoind --name lab`" in find_outage(file).hint
    node.kill()
    node.wait()
    assert "`grail devnet start --name lab`" in find_outage(file).hint


def test_the_list_of_devnets_shows_a_dead_node(file, node):
    assert shell.told("devnet", "list")["devnets"][0]["problem"] == ""
    assert "running" in shell.grail("devnet", "list").stdout
    node.kill()
    node.wait()
    [devnet] = shell.told("devnet", "list")["devnets"]
    assert (devnet["state"], devnet["problem"]) == ("running", str(find_outage(file)))
    printed = shell.grail("devnet", "list")
    assert "running" not in printed.stdout
    assert "grail devnet start --name lab" in printed.stderr


def test_a_full_disk_is_an_outage(file, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=4_096))
    assert str(file.folder) in find_outage(file).hint


@pytest.mark.parametrize("name", ["lab", None])
@pytest.mark.parametrize("is_new", [True, False])
def test_a_starting_devnet_is_neither_called_ended_nor_started_again(file, name, is_new):
    replace(file, manager=ENDED).save()
    if is_new:
        (file.folder / FILE).unlink()
    assert network_file.read_devnet_state(file.folder) == "starting"
    with pytest.raises(Unavailable) as caught:
        network_file.find(name)
    for hint in (caught.value.hint, find_outage(file).hint):
        assert "grail devnet health --name lab --wait" in hint


def test_a_devnet_that_down_has_ended_is_not_starting(file, node):
    node.kill()
    node.wait()
    (file.folder / FILE).unlink()
    assert network_file.read_devnet_state(file.folder) == "dead"


@pytest.mark.usefixtures("file")
def test_health_of_a_missing_devnet_is_a_verdict_and_no_error():
    result = shell.grail("devnet", "health", "--name", "missing", "--json")
    assert (result.returncode, json.loads(result.stdout)["status"]) == (1, "unhealthy")
    result = shell.grail("devnet", "health", "--name", "missing", "--env", "--wait", "1")
    assert (result.returncode, result.stdout) == (1, "")
    assert shell.grail("devnet", "health", "--env", "--json").returncode == 2
    assert shell.grail("devnet", "health", "--name", "No Name").returncode == 2


def test_the_logs_of_a_devnet_that_does_not_run_are_readable(file):
    replace(file, manager=ENDED).save()
    (file.folder / "logs/manager.log").write_text("first\nsecond\x1b[2J\n")
    (file.folder / "logs/operator-01.host.log").write_text("listening\n")
    assert shell.told("devnet", "logs", "-n", "1")["lines"] == [
        "== manager ==",
        "second\\x1b[2J",
        "== operator-01/host ==",
        "listening",
    ]
    assert shell.told("devnet", "logs", "operator-01")["lines"] == ["listening"]
    assert shell.grail("devnet", "logs", "operator-02").returncode == 2
    assert shell.grail("devnet", "logs", "--name", "missing").returncode == 4
