"""Five operators and a user on a private signet, each with his own namespace, user and node."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from harness.skips import lacks

pytestmark = pytest.mark.nightly

TESTS = Path(__file__).resolve().parents[1]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can run commands as other users")
def test_strangers_found_a_network_on_a_signet_and_replace_a_member():
    if not shutil.which("ip"):
        lacks("tools", "`ip` is missing: install Debian's package iproute2")
    paths = os.pathsep.join(str(TESTS / name) for name in ("support", "campaigns"))
    command = ["unshare", "--net", sys.executable, str(TESTS / "campaigns" / "strangers.py")]
    subprocess.run(command, env=os.environ | {"PYTHONPATH": paths}, timeout=1_200, check=True)
