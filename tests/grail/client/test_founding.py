"""The configuration of a new network, and its deploy, from an ordinary account."""

from __future__ import annotations

import time
from dataclasses import replace

import anyio
import pytest
from enclave_world import ALICE, World, zkbtc_app

from grail.bitcoin.network import REGTEST
from grail.client.founding import configure, publish_deploy
from grail.errors import InvalidInput
from grail.storage.store import FAUCET, MemoryStore
from grail.wallet.account import Account
from grail_devnet.bootstrap.faucet import GRAIL_COIN, MATURITY, Faucet
from grail_devnet.local.node.bitcoin import Bitcoin
from grail_devnet.local.node.transport import MemoryNodeTransport, NodeHere


def test_only_the_grail_coins_owner_deploys_and_only_once():
    app, roster = replace(zkbtc_app(), simulated=True), World.begun(4, 3).epoch0

    async def main() -> None:
        node = NodeHere(MemoryNodeTransport(Bitcoin(time.time)))
        faucet = Faucet(node, Account.create_in(MemoryStore(), FAUCET, REGTEST))
        await faucet.mine(MATURITY + 1)
        below = await node.getblockcount()
        coin = (await faucet.pay([(ALICE.address, GRAIL_COIN)])).outpoint(0)
        await faucet.mine(3)
        policy = await configure(node, REGTEST, coin, app.vk, operators=4, quorum=3, k=2)
        assert (policy.pinned.height, policy.network.k, policy.single_party) == (below, 2, False)

        with pytest.raises(InvalidInput, match="does not belong"):
            await publish_deploy(node, policy, app, roster, faucet.account)
        with pytest.raises(InvalidInput, match="vk"):
            await publish_deploy(node, replace(policy, zkbtc_vk=bytes(32)), app, roster, ALICE)
        deployed = await publish_deploy(node, policy, app, roster, ALICE)
        assert (await node.transaction_status(deployed.tx.txid)).block is None
        with pytest.raises(InvalidInput, match="deployed already"):
            await publish_deploy(node, policy, app, roster, ALICE)

    anyio.run(main)
