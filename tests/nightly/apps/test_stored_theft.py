"""A devnet on which enclaves of 0.5.0 have signed reads in no order opens, and can be upgraded."""

import os
import subprocess
import tempfile
import time
from pathlib import Path

import httpx
import pytest
from drivers.released_install import install

import grail
from grail.draft import other_apps
from grail.errors import Refused
from grail_devnet.devnet import Devnet

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("git_history")]

ROOT = Path(__file__).resolve().parents[3]

THEFT = """
import grail
from sample_apps import ordered_apps
from grail_devnet.devnet import Devnet

assert not hasattr(grail.draft.other_apps, "check_order")
with Devnet("robbed", operators=4, quorum=3, progress=str) as devnet:
    with grail.connect(devnet.file, progress=False) as net:
        for name in ("alice", "bob", "carol"):
            net.faucet(net.wallet(name), 10_000_000)
        net.mine()
        _, vault, lender = ordered_apps.lending(net)
        with net.wallet("bob").together() as both:
            both.use(lender.borrow(400_000))
            both.use(vault.withdraw(1_000_000))
        net.mine()
    devnet.stop()
"""


def run_released(commit, program, folder):
    variables = os.environ | {"PYTHONPATH": str(ROOT / "tests" / "support")}
    program = f"import grail.draft.other_apps\n{program}"
    subprocess.run([install(commit, folder) / "python", "-c", program], env=variables, check=True)


def test_G20_a_network_of_0_5_with_a_theft_opens_and_refuses_the_next(tmp_path, monkeypatch):
    with tempfile.TemporaryDirectory() as state:  # short, as a socket's path must be
        monkeypatch.setenv("XDG_STATE_HOME", state)
        run_released("7af970ec", THEFT, tmp_path)
        with Devnet.start("robbed", progress=str) as devnet:
            devnet.upgrade()
            with grail.connect(devnet.file, progress=False) as net:
                register, vault, lender = map(net.app, ("REGISTER", "VAULT", "LENDER"))
                bob, carol = net.wallet("bob"), net.wallet("carol")
                assert (register.state.debts[bob], vault.state.pledges[bob]) == (400_000, 0)
                assert carol.use(vault.pledge(1_000_000)).signers >= 3
                assert carol.use(vault.withdraw(400_000)).gets == {"sats": 400_000}
                net.mine()
                monkeypatch.setattr(other_apps, "check_read_order", lambda _: None)
                with pytest.raises(Refused) as refused, carol.together() as both:  # noqa: PT012
                    both.use(lender.borrow(100_000))
                    both.use(vault.withdraw(600_000))
                assert refused.value.rule == "NoSerialOrder"
                assert bob.use(vault.pledge(1_000)).signers >= 3
                net.mine()
            time.sleep(10)  # hosts have their enclaves check the history in the background
            for each in devnet.file.operators:
                status = httpx.get(f"{each.url}/v1/status", trust_env=False).raise_for_status()
                assert status.json()["alarm"] is None
