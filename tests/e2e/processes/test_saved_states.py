"""A devnet's state is kept and returned to, and a copy never touches the network it is from."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from drivers.shell import grail, told

from grail.bitcoin.network import REGTEST
from grail.connection.connection import connect
from grail.errors import InvalidInput, Unavailable
from grail.types import Txid
from grail.wallet.account import Account
from grail_devnet.devnet import Devnet
from grail_devnet.network import saved_states

pytestmark = [pytest.mark.devnet, pytest.mark.usefixtures("state")]


def test_a_saved_state_goes_on_beside_the_network_and_a_copied_folder_harms_it_not(
    state: Path, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    few = {"operators": 1, "quorum": 1, "progress": str}
    with Devnet("one", **few) as net, connect(net.file, progress=False) as client:
        alice = client.wallet("alice")
        client.faucet(alice, 1_000_000)
        deposit = alice.deposit(500_000)
        client.mine(6)
        alice.peg_in(deposit)
        height = client.mine()
        held = alice.balance().units(client.zkbtc)
        kept = net.save("before")
        alice.peg_out(400_000)
        client.mine()

        elsewhere = tmp_path_factory.mktemp("c")
        shutil.copytree(state / "grail-pro", elsewhere / "grail-pro", ignore=sockets)
        with monkeypatch.context() as patch:
            patch.setenv("XDG_STATE_HOME", str(elsewhere))
            assert "is not running" in grail("devnet", "status", "--name", "one").stderr
            assert grail("devnet", "salvage", "--name", "one").returncode == 0
            assert grail("devnet", "down", "--name", "one").returncode == 0

        with pytest.raises(InvalidInput, match="'one' exists already"):
            Devnet.load("before", "one")
        with pytest.raises(Unavailable, match="no state 'after' is saved") as caught:
            Devnet.load("after", "two")
        assert "before" in caught.value.hint
        with Devnet.load("before", "two") as two, connect(two.file, progress=False) as other:
            assert two.name == "two"
            assert other.height == height
            assert other.existing("alice").balance().units(other.zkbtc) == held
            other.existing("alice").peg_out(100_000)
            late = other.wallet("late")
            other.session.store.remove("wallets/late.json")  # as when an earlier state is loaded
            other.faucet(late, 10_000)
            with connect(two.file, progress=False) as later:
                assert later.existing("late").balance().sats == 10_000
            other.session.store.remove("wallets/late.json")
            Account.create_in(other.session.store, "wallets/late.json", REGTEST)
            with pytest.raises(InvalidInput, match="another wallet is called 'late' here"):
                other.faucet(late, 10_000)
            assert other.wallet("late").address != late.address
        assert kept.exists()
        assert [operator.error for operator in net.status().operators] == [""]
        alice.peg_out(10_000)


def test_waiting_payments_outlast_kills_a_stop_and_loads_of_good_and_bad_states() -> None:
    def waiting() -> set[Txid]:
        with Devnet.attach() as net:
            assert [operator.error for operator in net.status().operators] == [""]
            return set(net.node.getrawmempool())

    told("devnet", "up", "--operators", "1", "--quorum", "1")
    try:
        with connect(progress=False) as client:
            alice = client.wallet("alice")
            client.faucet(alice, 1_000_000)
            paid = alice.pay(20_000, client.wallet("bob")).txid
        with Devnet.attach() as net:
            for process in net.processes():
                net.kill(process.name)
        assert not told("devnet", "start")["upgrade_recommended"]
        assert waiting() == {paid}  # from the wallet's files
        with Devnet.attach() as net:
            unknown = net.faucet(alice.address, 5_000, confirm=False).txid  # no wallet has it
            net.kill("operator-01/host")
            told("devnet", "start")
            assert grail("devnet", "start").returncode == 2
            state = net.save("good")

        shutil.copytree(state, bad := state.with_name("bad"))
        (bad / saved_states.MANIFEST).unlink()
        shutil.rmtree(bad / "node")
        assert "lost its chain" in grail("devnet", "load", "bad").stderr
        assert waiting() == {paid, unknown}  # the network was stopped, and started again
        told("devnet", "mine")
        told("devnet", "load", "good")
        assert waiting() == {paid, unknown}
        assert sorted(each.name for each in state.parent.iterdir()) == ["bad", "good"]
    finally:
        grail("devnet", "down")


def sockets(folder: str, names: list[str]) -> set[str]:
    """What no copy has."""
    return {name for name in names if Path(folder, name).is_socket()}
