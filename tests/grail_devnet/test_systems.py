"""On macOS and Windows, the first message says what cannot run, and what can."""

import platform
import subprocess
import sys

import pytest
from typer.testing import CliRunner

from grail.errors import Unavailable
from grail_devnet import Devnet
from grail_operator import cli as operator_cli

AS_WINDOWS = """
import os, platform, sys
sys.modules["fcntl"] = sys.modules["resource"] = None
del os.geteuid, os.O_NOFOLLOW, os.O_DIRECTORY
from grail.storage import on_windows, this_system
this_system.system = on_windows
on_windows._move_file = lambda source, target, _: source.replace(target)
platform.system = lambda: "Windows"
import grail, grail_devnet.networks_for_tests

class Counter(grail.PooledApp):
    n: grail.U64 = 0

    @grail.action
    def add(self, tx, amount: grail.U64):
        self.n += amount

sim = grail.simulate()
alice = sim.wallet("alice")
alice.use(alice.deploy(Counter).add(5))
sim.check()
try:
    grail_devnet.Devnet()
except grail.errors.Unavailable as error:
    print(error.hint)
"""


def test_a_devnet_on_a_mac_points_to_what_runs_there(monkeypatch, tmp_path):
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    with pytest.raises(Unavailable, match="macOS") as refusal:
        Devnet(folder=tmp_path / "net")
    assert "grail.local()" in refusal.value.hint
    assert not (tmp_path / "net").exists()


@pytest.mark.parametrize(("system", "exit_code"), [("Darwin", 0), ("Windows", 1)])
def test_only_windows_rejects_all_operator_commands(monkeypatch, system, exit_code):
    monkeypatch.setattr(platform, "system", lambda: system)
    result = CliRunner().invoke(operator_cli.verbs, ["status", "--help"])
    assert result.exit_code == exit_code
    assert isinstance(result.exception, Unavailable) == (system == "Windows")


def test_the_command_says_so_too():
    program = (
        "import platform; platform.system = lambda: 'Darwin'; from grail.cli import main; main()"
    )
    command = [sys.executable, "-c", program, "devnet", "up"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert "Docker" in done.stderr
    assert "Traceback" not in done.stderr


def test_a_simulation_runs_without_the_calls_that_windows_lacks(monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    done = subprocess.run(
        [sys.executable, "-c", AS_WINDOWS], capture_output=True, text=True, check=False
    )
    assert "WSL" in done.stdout, done.stderr
