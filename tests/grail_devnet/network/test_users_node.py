"""A devnet on a regtest node that the project did not start."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator

import psutil
import pytest
from drivers.own_bitcoind import OwnBitcoind
from drivers.shell import grail, told

from grail.bitcoin.network import REGTEST
from grail.connection.connection import connect
from grail.errors import InvalidInput, NodeUnfit, NotOnThisNetwork, Refused
from grail.storage.network_file import get_network_folder, get_networks_root
from grail.wallet.account import Account
from grail_devnet.devnet import Devnet
from grail_devnet.network import reverting, users_node
from grail_devnet.network.state import StateFolder

pytestmark = pytest.mark.devnet

PASSWORD = "op3n-s3same"
FEW = ("--operators", "2", "--quorum", "2")


@pytest.fixture(autouse=True)
def state(monkeypatch, tmp_path_factory) -> None:
    """An empty state folder, whose path is short enough for unix sockets."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("s")))


@pytest.fixture
def theirs(tmp_path) -> Iterator[OwnBitcoind]:
    """A node with an `rpcuser`, whose chain is past its second halving."""
    with OwnBitcoind(tmp_path / "theirs", login=f"me:{PASSWORD}") as bitcoind:
        bitcoind.node.generatetodescriptor(320, b"\x6a")
        yield bitcoind


@pytest.mark.nightly
def test_a_devnet_leaves_the_users_node_and_its_chain_alone(theirs) -> None:
    before = theirs.node.getbestblockhash()
    with (
        Devnet(operators=1, quorum=1, node=theirs.url, cookie=theirs.cookie) as devnet,
        connect(devnet.file, progress=False, funds=2_000_000) as net,
    ):
        assert net.wallet("alice").balance().sats == 2_000_000
        for call in (net.reorg, net.snapshot, lambda: net.save("x"), lambda: net.revert("x")):
            with pytest.raises(NotOnThisNetwork, match="your own node"):
                call()
    assert theirs.node.getblockheader_info(before).confirmations > 120


@pytest.mark.nightly
def test_the_shells_verbs_keep_the_node_and_hide_its_password(theirs, tmp_path) -> None:
    before = theirs.node.getbestblockhash()
    up = grail(
        "devnet", "up", *FEW, "--json", "--node", theirs.url.replace("//", f"//me:{PASSWORD}@")
    )
    try:
        assert json.loads(up.stdout)["node"]["process"]["state"] == "your own"
        with Devnet.attach() as devnet, connect(progress=False, funds=2_000_000) as net:
            assert PASSWORD not in " ".join(psutil.Process(devnet.file.manager[0]).cmdline())
            alice = net.wallet("alice")
            deposit = alice.deposit(1_000_000)
            net.mine(6)
            alice.peg_in(deposit)
        texts = [path for path in get_network_folder("default").glob("[hl]o*/*") if path.is_file()]
        for path in (*texts, get_network_folder("default") / "network.json"):
            assert PASSWORD.encode() not in path.read_bytes()
        told("devnet", "stop")
        assert "your own node" in grail("devnet", "export", "compose", str(tmp_path / "x")).stderr
        told("devnet", "salvage")
        with connect(progress=False) as net:
            assert net.wallet("alice").balance().units("zkBTC") > 990_000
    finally:
        told("devnet", "down")
    assert theirs.node.getblockheader_info(before).confirmations > 120
    assert PASSWORD not in up.stdout + up.stderr


@pytest.mark.nightly
def test_a_devnet_continues_on_the_same_chain_only(theirs) -> None:
    with Devnet("d", operators=2, quorum=2, node=theirs.url, cookie=theirs.cookie) as devnet:
        devnet.stop()
    with Devnet.start("d") as devnet, connect("d", funds=2_000_000) as net:
        assert devnet.file.node_url == theirs.url
        deposit = net.wallet("alice").deposit(1_000_000)
        net.mine(6)
        net.wallet("alice").peg_in(deposit)
    theirs.node.invalidateblock(theirs.node.getblockhash(300))
    with pytest.raises(NodeUnfit, match="lacks the first transaction"):
        Devnet.start("d")
    for _ in range(25):
        theirs.node.generatetodescriptor(100, b"\x6a\x00")
    with pytest.raises(NodeUnfit, match="no subsidy left"):
        Devnet(operators=2, quorum=2, node=theirs.url, cookie=theirs.cookie)


@pytest.mark.nightly
def test_with_a_wallet_the_devnet_mines_no_block(theirs, tmp_path) -> None:
    file, ended = tmp_path / "payer.json", threading.Event()
    options = {"node": theirs.url, "cookie": theirs.cookie, "wallet": file}
    with pytest.raises(InvalidInput) as caught:
        Devnet(**options)
    payer = Account.load(file, REGTEST)
    assert payer.address in caught.value.hint
    theirs.node.generatetoaddress(1, payer.address)
    mined = theirs.node.generatetodescriptor(100, b"\x6a")

    def mine() -> None:
        while not ended.wait(1):
            mined.extend(theirs.node.generatetodescriptor(1, b"\x6a"))

    (miner := threading.Thread(target=mine)).start()
    try:
        with Devnet(operators=4, quorum=3, **options) as devnet, connect(devnet.file) as net:
            for call in (net.mine, devnet.mine):
                with pytest.raises(Refused, match="--wallet"):
                    call()
            alice = net.wallet("alice")
            net.wait(net.faucet(alice, 2_000_000))
            deposit = alice.deposit(1_000_000)
            net.wait(deposit.txid, 6)
            alice.peg_in(deposit)
            assert devnet.change_roster(add=1, remove=["operator-01"]).epoch == 1
    finally:
        ended.set()
        miner.join()
    assert theirs.node.hashes(322, theirs.node.getblockcount()) == mined
    assert Account.load(file, REGTEST).address == payer.address


def test_an_unfit_node_is_refused_with_every_option_that_it_lacks(tmp_path) -> None:
    options = ["-txindex=0", "-prune=1", "-blocksonly", "-datacarriersize=83", "-dustrelayfee=0.01"]
    with OwnBitcoind(tmp_path / "theirs", options=options) as theirs:
        with pytest.raises(NodeUnfit) as caught:
            Devnet(operators=2, quorum=2, node=theirs.url, cookie=theirs.cookie)
        for option in options:
            assert option.partition("=")[0] in caught.value.hint
        assert theirs.node.getblockcount() == 0
    assert list(get_networks_root().iterdir()) == []


def test_a_signet_is_refused_with_the_options_that_it_needs(tmp_path) -> None:
    old_tip = ["-maxtipage=9999999999"]  # or else a chain without new blocks counts as syncing
    with OwnBitcoind(tmp_path / "theirs", challenge=b"\x51", options=old_tip) as theirs:
        for wallet in (None, tmp_path / "payer.json"):
            with pytest.raises(NodeUnfit) as caught:
                Devnet(node=theirs.url, cookie=theirs.cookie, wallet=wallet)
            assert "--keys" in caught.value.hint
            assert ("--wallet" in caught.value.hint) == (wallet is None)
    assert list(get_networks_root().iterdir()) == []


@pytest.mark.parametrize(
    "options",
    [
        {"node": None},
        {"node_port": 1},
        {"containers": True},
        {"cookie": None},
        {"wallet": "w", "block_time": 2},
    ],
    ids=str,
)
def test_options_that_do_not_go_with_a_node_are_refused(options, tmp_path) -> None:
    with pytest.raises(InvalidInput):
        Devnet(**{"node": "http://127.0.0.1:1", "cookie": tmp_path / "cookie", **options})
    assert list(get_networks_root().iterdir()) == []


def test_a_folder_with_the_users_node_is_not_emptied(tmp_path) -> None:
    (cookie := tmp_path / ".cookie").write_text("a:b")
    with pytest.raises(InvalidInput, match="empties"):
        Devnet(folder=tmp_path, node="http://127.0.0.1:1", cookie=cookie)
    with pytest.raises(InvalidInput, match="empties"):
        Devnet(folder=tmp_path, keys=tmp_path / "keys")
    assert cookie.exists()


def test_a_marked_devnet_cannot_return_to_a_state(tmp_path) -> None:
    reverting.check_revertible(StateFolder(tmp_path))
    users_node.UsersNode("http://127.0.0.1:1", "cookie", None).save_to_folder(tmp_path)
    with pytest.raises(NotOnThisNetwork):
        reverting.check_revertible(StateFolder(tmp_path))


def test_the_faucets_rewards_follow_the_halvings() -> None:
    assert users_node.compute_faucet_rewards(0) == 20 * 5_000_000_000
    assert users_node.compute_faucet_rewards(139) == 10 * 5_000_000_000 + 10 * 2_500_000_000
    assert users_node.compute_faucet_rewards(33 * 150) == 0
