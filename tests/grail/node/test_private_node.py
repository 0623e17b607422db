"""A real node with -privatebroadcast. It has no peer, so none sends a transaction back."""

import socket

import pytest
from drivers.own_bitcoind import OwnBitcoind

from grail.bitcoin.network import REGTEST
from grail.errors import Unavailable
from grail.node import node as client
from grail.wallet.account import Account
from grail_devnet.bootstrap.faucet import MATURITY, Faucet

pytestmark = pytest.mark.nightly


def test_a_transaction_that_a_node_only_queues_is_not_relayed_openly(tmp_path, monkeypatch):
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
            with pytest.raises(Unavailable, match="-privatebroadcast"):
                node.portal.call(faucet.pay, [(payee.address, 10_000)])
            assert node.portal.call(node.inner.call, "getrawmempool") == []
