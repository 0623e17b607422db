"""The manager's log says once how each process has ended."""

import subprocess

import pytest

from grail.storage.network_file import start_time
from grail_devnet.backend.processes import Process
from grail_devnet.network.exit_log import ExitWatcher, describe_exit


def test_a_killed_process_is_reported_once():
    with subprocess.Popen(["sleep", "60"]) as child:
        processes = [Process("bitcoind", child.pid, start_time(child.pid), "log")]
        watcher = ExitWatcher(lambda _: child.poll())
        assert watcher.describe_new_exits(processes) == []
        child.kill()
    [line] = watcher.describe_new_exits(processes)
    assert "bitcoind" in line
    assert "SIGKILL" in line
    assert watcher.describe_new_exits(processes) == []


@pytest.mark.parametrize(
    ("exit_code", "fact"), [(137, "SIGKILL"), (-15, "SIGTERM"), (9, "code 9"), (0, "code 0")]
)
def test_an_exit_code_is_told_from_a_signal(exit_code, fact):
    assert fact in describe_exit("operator-01/enclave", exit_code)
