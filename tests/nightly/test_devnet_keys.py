"""Devnets with the keys of a ceremony: on a private signet, and on regtest."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import httpx
import pytest
from drivers.own_bitcoind import OwnBitcoind
from drivers.private_signet import CHALLENGE, SignetMiner
from drivers.shell import grail, told
from sample_apps import ceremony_keys

from grail.apps.shipped import compile_network_apps
from grail.bitcoin.network import SIGNET
from grail.bitcoin.spv import MAX_HEADERS
from grail.connection.connection import connect
from grail.contract.circuits.ceremony import folder as ceremony
from grail.errors import InvalidInput, KeysRefused, NodeUnfit
from grail.storage.network_file import get_networks_root
from grail.wallet.account import Account
from grail_devnet.devnet import Devnet

pytestmark = [pytest.mark.nightly, pytest.mark.devnet]


@pytest.fixture(autouse=True)
def state(monkeypatch, tmp_path_factory) -> None:
    """An empty state folder, whose path is short enough for unix sockets."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("s")))


@pytest.fixture(scope="module")
def anns_keys(tmp_path_factory) -> Path:
    return ceremony_keys.held(compile_network_apps(), tmp_path_factory.mktemp("ann"), "ann")


@pytest.fixture(scope="module")
def keys(anns_keys, tmp_path_factory) -> Path:
    """New keys, so no cache has them: wallets must fetch them from the hosts."""
    both = shutil.copytree(anns_keys.parent, tmp_path_factory.mktemp("ben") / "ceremony")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(both / "state"))
        ceremony.contribute(both / "keys", compile_network_apps(), "ben")
    return both / "keys"


def test_a_devnet_on_a_signet_pegs_in_swaps_and_pegs_out(keys, tmp_path) -> None:
    wallet = tmp_path / "payer.json"
    with OwnBitcoind(tmp_path / "node", challenge=CHALLENGE) as own:
        miner = SignetMiner(own.node)
        up = ["devnet", "up", "--operators=4", "--quorum=3", f"--node={own.url}"]
        up += [f"--cookie={own.cookie}", f"--wallet={wallet}", f"--keys={keys}"]
        unpaid = grail(*up).stderr
        assert wallet.exists(), unpaid
        payer = Account.load(wallet, SIGNET)
        assert payer.address in unpaid
        miner.pay([(payer.address, 20_000_000)])
        with miner.mining(1):
            assert told(*up)["node"]["process"]["state"] == "your own"
            try:
                trade()
            finally:
                told("devnet", "stop")
            with (
                OwnBitcoind(tmp_path / "other", challenge=CHALLENGE) as other,
                pytest.MonkeyPatch.context() as patch,
            ):
                SignetMiner(other.node)  # the same first blocks, and so the same pinned header
                patch.setattr("grail_devnet.network.restart.Node", lambda *_: reach(other))
                with pytest.raises(NodeUnfit, match="lacks the first transaction"):
                    Devnet.start()
            with Devnet.start() as devnet, connect(progress=False) as net:
                assert devnet.change_roster(add=1, remove=["operator-01"]).epoch == 1
                alice = net.wallet("alice")
                before = alice.balance()
                net.wait(alice.peg_out(200_000))
                assert alice.balance().units("zkBTC") == before.units("zkBTC") - 200_000
                assert alice.balance().sats > before.sats + 190_000
                page = net.page().url
                for view in ("", "apps", "operators", "wallets"):
                    assert httpx.get(page + view, timeout=60).status_code == 200


def reach(bitcoind: OwnBitcoind):
    return type(bitcoind.node.inner)(bitcoind.url, bitcoind.cookie)


def trade() -> None:
    with connect(progress=False) as net:
        assert not net.session.configuration.single_party
        with pytest.raises(InvalidInput, match="cannot mine"):
            net.mine()
        alice = net.wallet("alice")
        net.wait(net.faucet(alice, 2_000_000))
        told("devnet", "faucet", "alice", "1000000")
        assert alice.balance().sats == 3_000_000
        net.wait(alice.deposit(1_000_000).txid, 6)
        for words in (
            ("peg-in",),
            ("issue", "1000000", "--name=TOK"),
            ("pool", "create", "zkBTC:500000", "TOK:900000", "--name=POOL"),
            ("swap", "POOL", "zkBTC", "10000"),
        ):
            net.wait(told(*words, "--wallet=alice")["txid"])
        paid = 10_000 * 9_970  # Uniswap's formula, with a fee of 0.3 %
        assert alice.balance().units("TOK") == 100_000 + 900_000 * paid // (500_000 * 10_000 + paid)


def test_an_author_tries_a_network_that_refuses_the_seeds_keys(keys, tmp_path) -> None:
    with Devnet("d", operators=2, quorum=2, keys=keys, deploy=False) as devnet:
        devnet.mine(MAX_HEADERS)  # as on a signet, late in a period: one frame holds too few
        devnet.deploy()
        with connect("d", progress=False, funds=2_000_000) as net:
            alice = net.wallet("alice")
            with pytest.raises(KeysRefused):
                alice.deploy(ceremony_keys.Till)
            deposit = alice.deposit(1_000_000)
            net.mine(6)
            alice.peg_in(deposit)
        devnet.stop()
    told("devnet", "export", "compose", str(tmp_path / "out"), "--name=d")
    (exported,) = (tmp_path / "out").rglob("network.json")
    assert len(json.loads(exported.read_text())["bundles"]) == 3
    assert len(list((tmp_path / "out").glob("seed/*/files/*"))) == 2 * len([*keys.rglob("*.zkey")])
    told("devnet", "down", "--name=d")


def test_keys_of_one_party_are_refused_before_anything_starts(anns_keys) -> None:
    with pytest.raises(InvalidInput, match="only one contribution"):
        Devnet(keys=anns_keys)
    assert list(get_networks_root().iterdir()) == []
