"""A network of 0.3.0 can be upgraded, although no lock of its enclaves ever lapses."""

import subprocess
import tempfile

import pytest
from drivers.released_install import install

import grail
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import QuorumNotReached
from grail.types import TxOut
from grail_devnet.devnet import Devnet
from grail_devnet.network.restart import format_upgrade_advice

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("git_history")]

CREATE = """
import sys
import grail
from grail_devnet.devnet import Devnet
from grail_devnet import roster_change

class Interrupted(Exception):
    pass

async def publish_and_stop(session, *arguments):
    await publish_roster(session, *arguments)
    if blocks := int(sys.argv[1]):
        await session.mine(blocks)
    raise Interrupted

publish_roster, roster_change.publish_roster = roster_change.publish_roster, publish_and_stop

with Devnet("old", operators=4, quorum=3, progress=str) as devnet:
    with grail.connect(devnet.file, progress=False, funds=10_000_000) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        deposit = alice.deposit(1_000_000)
        net.mine(6)
        alice.peg_in(deposit)
        net.mine()
        alice.transfer(net.zkbtc, 400_000, bob)
        net.mine()
    if sys.argv[1:]:
        try:
            devnet.change_roster(remove=["operator-02"], add=1, progress=str)
        except Interrupted:
            pass
        else:
            sys.exit("the roster change was not interrupted")
    devnet.stop()
"""
"""Its argument interrupts a roster change, this many blocks after the roster's transaction."""


@pytest.fixture
def create_network(tmp_path, monkeypatch):
    def create(*arguments):
        python = install("e46c316", tmp_path) / "python"
        subprocess.run([python, "-c", CREATE, *map(str, arguments)], cwd=state, check=True)

    with tempfile.TemporaryDirectory() as state:  # short, as a socket's path must be
        monkeypatch.setenv("XDG_STATE_HOME", state)
        yield create


def mine_conflict(devnet, wallet, txid):
    """Confirm a payment that spends one of the wallet's coins in an unconfirmed transaction."""

    def read_tx(txid):
        return Tx.parse(devnet.node.getrawtransaction(txid))

    outpoints = [each.outpoint for each in read_tx(txid).inputs]
    coins = {at: read_tx(at.txid).outputs[at.vout] for at in outpoints}
    own = [at for at in outpoints if coins[at].script == wallet.script]
    outpoint = max(own, key=lambda at: coins[at].sats)
    coin = coins[outpoint]
    conflict = Tx(2, (TxIn(outpoint),), (TxOut(coin.sats - 200, wallet.script),), 0)
    signed = wallet.inner.account.sign(conflict, [coin], 0)
    devnet.node.call("generateblock", f"raw({wallet.script.hex()})", [signed.serialize().hex()])


def check_peg_out(net):
    alice = net.existing("alice")
    receipt = alice.peg_out(200_000)
    net.mine()
    assert net.tx_status(receipt).state == "confirmed"
    assert alice.balance().units(net.zkbtc) < 400_000


def test_S23_an_upgrade_frees_a_coin_that_enclaves_of_0_3_have_locked(create_network):
    create_network()
    with (
        Devnet.start("old", progress=str) as devnet,
        grail.connect(devnet.file, progress=False) as net,
    ):
        assert "must be upgraded" in format_upgrade_advice(devnet.file)
        bob = net.existing("bob")
        mine_conflict(devnet, bob, bob.peg_out(100_000).txid)
        net.mine(10)
        with pytest.raises(QuorumNotReached) as caught:
            net.existing("alice").peg_out(200_000)
        assert any("BallotBlocked" in reply for reply in caught.value.replies.values())

        assert len(devnet.upgrade(str).images) == 1
        assert not format_upgrade_advice(devnet.file)
        check_peg_out(net)


@pytest.mark.parametrize("blocks", [0, 6])
def test_an_upgrade_first_finishes_a_roster_change_that_0_3_began(create_network, blocks):
    create_network(blocks)
    with Devnet.start("old", progress=str) as devnet:
        roster = devnet.upgrade(str)
        members = {each.name for each in devnet.file.operators if each.key in roster.keys}
        assert members == {"operator-01", "operator-03", "operator-04", "operator-05"}
        assert len(roster.images) == 1
        devnet.retire("operator-02")
        with grail.connect(devnet.file, progress=False) as net:
            check_peg_out(net)
