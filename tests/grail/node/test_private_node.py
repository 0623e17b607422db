"""A real node with -privatebroadcast. It has no peer, so none sends a transaction back."""

import socket

import pytest
from drivers.own_bitcoind import OwnBitcoind

from grail.bitcoin.network import REGTEST
from grail.node import node as client
from grail.wallet.account import Account
from grail_devnet.bootstrap.faucet import MATURITY, Faucet

pytestmark = pytest.mark.nightly


def test_a_sent_transaction_is_in_the_mempool_of_a_node_that_only_queues_it(tmp_path, monkeypatch):
    monkeypatch.setattr(client, "PRIVATE_SECONDS", 1)
    with OwnBitcoind(tmp_path / "plain") as plain:
        if plain.node.version()[0] < 310_000:
            pytest.skip("-privatebroadcast needs Bitcoin Core 31")
    with socket.create_server(("127.0.0.1", 0)) as tor:
        options = "-privatebroadcast", f"-onion=127.0.0.1:{tor.getsockname()[1]}"
        with OwnBitcoind(tmp_path / "private", options=options) as bitcoind:
            node, payee = bitcoind.node, Account.generate("payee", REGTEST)
            faucet = Faucet(node.inner, Account.generate("miner", REGTEST))
            node.portal.call(faucet.mine, MATURITY + 2)
            for count in (1, 2):  # the faucet mines a block after each payment
                with pytest.warns(UserWarning, match="-privatebroadcast"):
                    node.portal.call(faucet.pay, [(payee.address, 10_000)])
                assert len(node.portal.call(Faucet(node.inner, payee).scan_mature_coins)) == count
