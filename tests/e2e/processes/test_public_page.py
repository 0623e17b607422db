"""`grail page --public` on a real devnet."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from scenarios.public_world import FAUCET_SATS, VisitorClient, deploy_apps

import grail

pytestmark = [pytest.mark.devnet, pytest.mark.nightly]

SWAP = {"give": "USD", "pools": ["POOL"], "amount": "2100 USD"}


@contextmanager
def serve(file):
    """Run the command until Ctrl-C."""
    env = {**os.environ, "XDG_STATE_HOME": str(file.folder.parents[2])}
    command = [sys.executable, "-c", "from grail.cli import main; main()", "page", "--public"]
    command += ["--network", file.name, "--faucet", str(FAUCET_SATS), "--json"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=env) as process:
        try:
            text = ""
            for line in process.stdout:
                text += line
                if text.rstrip().endswith("}"):
                    break
            yield SimpleNamespace(**json.loads(text))
        finally:
            process.send_signal(signal.SIGINT)
    assert process.returncode == 0


@pytest.mark.usefixtures("interruptible_children")
def test_a_visitors_prepared_call_survives_a_restart_of_the_server(fresh_devnet):
    devnet = fresh_devnet(operators=1, quorum=1)
    with grail.connect(devnet.name) as net:
        net.faucet(net.wallet("alice"), 10_000_000)
        deploy_apps(net, confirm=net.mine)
        with serve(devnet.file) as page:
            visitor = VisitorClient(page).connect()
            VisitorClient(page).connect()  # this one leaves no files
            visitor.post("faucet")
            net.wallet("alice").transfer("USD", "3000 USD", visitor.address)
            net.mine()
            needed = visitor.prepare("swap", "key", **SWAP)
        folders = (devnet.file.folder / "visitors").iterdir()
        assert [folder.name for folder in folders] == [visitor.address]

        with serve(devnet.file) as page:
            visitor = VisitorClient(page, visitor.key).connect()
            assert visitor.post("faucet")["earlier"]
            txid = visitor.submit(needed)["txid"]
            assert visitor.post("swap", key="key", wallet="my-wallet", **SWAP)["txid"] == txid
            net.mine()
            loan = {"collateral": "1 GOLD", "amount": "800 USD"}
            visitor.submit(visitor.prepare("apps/LOANS/use/borrow", arguments=loan))
            assert visitor.read_holdings()["USD"] == 170_000
        imported = net.import_wallet("returned", visitor.key.descriptor)
        assert imported.address == visitor.address
