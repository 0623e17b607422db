"""One devnet and one open connection live through stops, new ports, power cuts and travel."""

import re
import shutil
import socket
import subprocess
import tempfile
import time
from urllib.parse import urlsplit

import pytest

import grail
from grail.errors import NodeError, Unavailable
from grail_devnet import Devnet
from grail_devnet.network.progress import Notice
from grail_devnet.network.status import format_node_commands
from grail_devnet.security_key import SecurityKey

pytestmark = pytest.mark.devnet

REINDEXED = "Reindexing finished"
"""The node writes this to its log when it has read all block files again."""


class Lab:
    def __init__(self):
        self.devnet = Devnet("lab", operators=1, progress=str)
        self.net = grail.connect("lab", progress=False, funds=5_000_000)
        self.alice = self.net.wallet("alice")
        deposit = self.alice.deposit(1_000_000)
        self.net.mine(6)
        self.alice.peg_in(deposit)
        self.net.mine(6)
        self.log = self.devnet.folder.path / "logs/bitcoind.bitcoind.log"

    def start(self):
        """Returns whether the node has reindexed, and the notices."""
        offset = len(self.log.read_text())
        messages = []
        self.devnet = Devnet.start("lab", progress=messages.append)
        notices = [message for message in messages if isinstance(message, Notice)]
        return REINDEXED in self.log.read_text()[offset:], notices

    def peg_out(self):
        assert self.alice.peg_out(20_000).signers == 1
        self.net.mine()


@pytest.fixture(scope="module")
def lab():
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", folder)
        lab = Lab()
        yield lab
        lab.devnet.down()
        lab.net.close()


def test_a_clean_start_needs_no_reindex_and_is_ready_at_its_new_ports(lab):
    passkey = SecurityKey()
    bob = lab.net.wallet("bob")
    bob.backup(passkey)
    file = lab.devnet.file
    lab.devnet.stop()
    with pytest.raises(Unavailable) as caught:
        lab.alice.balance()
    assert "grail devnet start --name lab" in caught.value.hint
    with (
        socket.create_server(("127.0.0.1", urlsplit(file.node_url).port)),
        socket.create_server(("127.0.0.1", urlsplit(file.operators[0].url).port)),
    ):
        assert lab.start() == (False, [])
        assert lab.net.restore("again", passkey=passkey).address == bob.address
        lab.peg_out()


def test_a_killed_node_is_reindexed_and_loses_nothing(lab):
    height = lab.net.mine(3)
    lab.devnet.kill("bitcoind")
    lab.devnet.stop()
    assert lab.start() == (True, [])
    assert lab.net.height == height


@pytest.mark.parametrize("has_log", [True, pytest.param(False, marks=pytest.mark.nightly)])
def test_lost_blocks_are_reported_and_the_advice_works(lab, tmp_path, has_log):
    blocks = lab.devnet.folder.node / "regtest/blocks/blk00000.dat"
    height = lab.net.height
    shutil.copy(blocks, tmp_path / "blocks")
    lab.net.mine(12)
    lab.peg_out()
    if not has_log:
        last_block = lab.devnet.folder.apps("operator-01") / "kept/last-block"
        tip = bytes(lab.devnet.node.getbestblockhash())
        deadline = time.monotonic() + 60
        while not last_block.exists() or last_block.read_bytes() != tip:
            assert time.monotonic() < deadline
            time.sleep(0.1)
        lab.devnet.kill("bitcoind")
        lab.log.write_text("")
    lab.devnet.stop()
    shutil.copy(tmp_path / "blocks", blocks)
    _, (notice,) = lab.start()
    assert lab.net.height == height
    assert str(height) in notice
    assert ("mine 14 --name lab" in notice) == has_log
    lab.net.mine(14)
    lab.peg_out()


def test_the_command_that_replaces_bitcoin_cli_works(lab, monkeypatch):
    monkeypatch.setenv("PATH", "")
    command = format_node_commands(lab.devnet.file).splitlines()[0].partition(": ")[2]
    output = subprocess.check_output(["/bin/sh", "-c", command], text=True)
    assert int(re.search(r"'blocks': (\d+)", output)[1]) == lab.net.height


def test_two_hours_ahead_each_call_mines_all_its_blocks_or_none(lab):
    lab.devnet.node.call("setmocktime", int(time.time()) + 7_198)
    lab.devnet.mine(11)
    lab.devnet.node.call("setmocktime", 0)
    height = lab.net.height
    for mine in (lab.net.travel, lab.net.mine, lab.devnet.mine):
        with pytest.raises(NodeError) as caught:
            mine(2_000)
        assert caught.value.hint
    assert lab.net.mine(18) == height + 18
    lab.peg_out()
