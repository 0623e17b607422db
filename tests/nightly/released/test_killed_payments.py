"""A wallet and a keeper of a release are killed during a payment, and today's version retries it."""

import signal
import subprocess
import tempfile

import pytest
from drivers import killed_payer
from drivers.released_install import install
from sample_apps.renamed_shop import CALLS, rename_all

import grail
from grail_devnet.devnet import Devnet

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.usefixtures("git_history"),
    pytest.mark.filterwarnings("ignore:a call was cut short before"),
]


@pytest.fixture
def net(monkeypatch):
    with tempfile.TemporaryDirectory() as folder:  # a socket's path must be short
        monkeypatch.setenv("XDG_STATE_HOME", folder)
        with (
            Devnet(killed_payer.NETWORK, operators=1, quorum=1, progress=str),
            grail.connect(killed_payer.NETWORK, progress=False) as connection,
        ):
            yield connection


@pytest.mark.parametrize(
    "release",
    [
        "43f0cde",
        "d5f78fd",
        "2a6371c",
        "06f2887",
        "3244796",
        "1c82faf",
        "5033c4a",
        "1c4cb8d",
        "713775d",
        "6447395",
    ],
)
def test_each_payment_is_made_once_although_names_have_changed(net, tmp_path, release):
    python = install(release, tmp_path) / "python"

    def run_release(*arguments):
        return subprocess.run([python, killed_payer.__file__, *arguments], check=False).returncode

    def kill_during(*arguments):
        before = set(net.session.outbox.pending)
        assert run_release(*arguments) == -signal.SIGKILL
        net.mine()
        [txid] = set(net.session.outbox.pending) - before
        return txid

    for name in ("alice", "owner", "erin"):
        net.faucet(net.wallet(name), 5_000_000)
    assert run_release("open") == 0
    shops = killed_payer.find_shops(net)
    payments = [(call, once) for call in CALLS for once in ("", call.__name__)]
    txids = [kill_during(call.__name__, once) for call, once in payments]
    kill_during("keep")
    erin = net.wallet("erin")
    assert erin.balance().units(shops.gold) == 50 + 1

    rename_all(shops)
    assert [call(shops, 100, once or None).txid for call, once in payments] == txids
    keeper = killed_payer.start_keeper(shops)
    net.mine(3)
    keeper.stop()
    assert not keeper.errors
    assert erin.balance().units(shops.gold) == 2 * (50 + 1 + 2)  # each block of steps has an event
    assert not list(net.session.outbox.pending)
