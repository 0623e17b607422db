"""Operators get back to signing by the steps of docs/how-to/run-an-operator.md, "When the network stops"."""

import shutil
import subprocess

import pytest
from drivers.own_bitcoind import OwnBitcoind
from harness.waiting import until
from scenarios.founding_story import DEPTH, Chain
from scenarios.operator_people import PersonHere, each, stopped_at_the_end

from grail.bitcoin.network import REGTEST
from grail.wallet.account import Account
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.bootstrap.faucet import MATURITY, Faucet

pytestmark = pytest.mark.nightly


def test_a_restored_operator_moved_founders_and_a_new_certificate(tmp_path_factory):
    def user_gets_a_signature():
        invite = each(founders, signing)[0]["invite"]
        uma.types("join", invite, *uma.login)
        chain.pays(uma.asks("address", "--wallet", "uma")["address"], 1_000_000)
        uma.types("deposit", 100_000, "--wallet", "uma")
        chain.grows(DEPTH)
        uma.types("peg-in", "--wallet", "uma")

    def signing(founder):
        status = founder.waits()
        assert status["stage"] == "signing"
        return status

    root = tmp_path_factory.mktemp("o")  # short, for the sockets
    with OwnBitcoind(root / "node") as bitcoind, reserve_free_ports(5) as ports:
        node, urls = bitcoind.node, [f"https://127.0.0.1:{port}" for port in ports]
        faucet = Faucet(node.inner, Account.generate("miner", REGTEST))
        chain = Chain(
            [node],
            lambda blocks: node.portal.call(faucet.mine, blocks),
            lambda payments: node.portal.call(faucet.pay, payments),
        )
        chain.grows(MATURITY + 2)
        ann, bob, uma = people = [
            PersonHere(name, root / name, bitcoind.url, bitcoind.cookie, urls.pop())
            for name in ("ann", "bob", "uma")
        ]
        founders, folder = [ann, bob], bob.home / "s" / "grail-pro" / "operator"
        for person in people:
            person.home.mkdir()
        with stopped_at_the_end(people):
            for founder in founders:
                founder.init()
                founder.sends(founder.card, founders)
            chain.pays(ann.asks("operator", "status")["wallet"], 100_000)
            ann.types("operator", "found", ann.card, bob.card, "--depth", DEPTH, into="charter")
            ann.sends("charter", founders)
            each(founders, lambda founder: founder.starts("charter", ann.card, bob.card))
            assert ann.waits()["stage"] == "agreed"
            ann.types("operator", "publish")
            chain.grows(DEPTH)
            each(founders, signing)

            bob.stops()
            until(lambda: ann.asks("operator", "status")["stage"] == "alone")
            subprocess.run(["cp", "-a", folder, root / "backup"], check=True)
            for _ in range(2):
                bob.starts()
                user_gets_a_signature()
                bob.stops()
            folder.rename(root / "lost")
            (root / "backup").rename(folder)
            bob.starts()
            user_gets_a_signature()

            for founder in founders:
                founder.stops()
                founder.url = urls.pop()
                founder.init()
            bob.sends(bob.card, founders)
            ann.starts(bob.card)
            bob.starts()
            user_gets_a_signature()

            bob.stops()
            for name in ("tls.key", "tls.pem"):
                shutil.copy(ann.home / "s" / "grail-pro" / "operator" / name, folder / name)
            assert "certificate" in bob.tries("operator", "run").stderr
            (folder / "tls.key").unlink()
            bob.init()
            bob.starts()
            user_gets_a_signature()
