"""An owner with only his seed words and an app's id takes out what is his, on real processes."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from drivers.released_install import ROOT, files_of, install
from harness.scale import scale_count

from grail_devnet.devnet import Devnet
from grail_devnet.network.state import StateFolder

pytestmark = [pytest.mark.nightly, pytest.mark.devnet]

RELEASE = "82f20601"

FLOOD = scale_count(300)

RUN_UNTIL_TOLD = """
from grail_devnet.devnet import Devnet

with Devnet("net", operators=4, quorum=3, progress=str) as devnet:
    input("up\\n")
    devnet.stop()
"""


@pytest.fixture
def users(tmp_path, monkeypatch):
    """Runs a step of `savers.py`. A withdrawal begins without any folder or cache."""
    home = tmp_path / "home"

    def run(step, *numbers, python=sys.executable):
        if step == "withdraw":
            shutil.rmtree(home)
        # Helpers use internals, so the release gets its own version of those that it has.
        roots = [ROOT] if python == sys.executable else [files_of(RELEASE), ROOT]
        helpers = os.pathsep.join(str(root / "tests" / "support") for root in roots)
        own = {"XDG_CACHE_HOME": str(home), "PYTHONPATH": helpers}
        command = [python, ROOT / "tests/campaigns/savers.py", step, "net", *map(str, numbers)]
        subprocess.run(command, cwd=tmp_path, env=os.environ | own, check=True)

    with tempfile.TemporaryDirectory() as state:  # short, as a socket's path must be
        monkeypatch.setenv("XDG_STATE_HOME", state)
        yield run


def folders(devnet) -> dict[str, Path]:
    state = StateFolder(devnet.file.folder)
    return {each.name: state.apps(each.name) for each in devnet.file.operators}


def test_I13_owners_get_out_after_a_flood_and_with_new_operators(users):
    with Devnet("net", operators=4, quorum=3, progress=str) as devnet:
        users("save")
        users("flood", FLOOD)
        old = folders(devnet)
        devnet.change_roster(remove=[*old], add=len(old), progress=str)
        devnet.retire(*old)
        for folder in old.values():
            shutil.rmtree(folder)
        users("withdraw", 100_000)
        assert not folders(devnet).keys() & old.keys()
        for folder in folders(devnet).values():
            assert len([*folder.glob("kept/descriptions/[0-9a-f]*")]) == FLOOD + 10


@pytest.mark.usefixtures("git_history")
def test_I13_a_network_of_0_6_upgrades_with_its_apps_and_serves_old_wallets(users, tmp_path):
    (release := tmp_path / "release").mkdir()
    old, pipe = install(RELEASE, release) / "python", subprocess.PIPE
    with subprocess.Popen(
        [old, "-c", RUN_UNTIL_TOLD], stdin=pipe, stdout=pipe, cwd=tmp_path
    ) as net:
        assert net.stdout.readline() == b"up\n"
        users("save", python=old)
        net.communicate(b"\n")
    with Devnet.start("net", progress=str) as devnet:
        users("withdraw", 40_000, python=old)
        devnet.upgrade(str)
        users("flood", 1, python=old)
        users("withdraw", 60_000)
        for folder in folders(devnet).values():
            assert len([*folder.glob("kept/descriptions/[0-9a-f]*")]) == 11
