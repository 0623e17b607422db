"""The configuration of a new network, and its deploy, from an ordinary account."""

from __future__ import annotations

import time
from dataclasses import replace

import anyio
import pytest
from scenarios.enclave_world import ALICE, World, zkbtc_app

from grail.bitcoin.network import REGTEST
from grail.client.chain.founding import build_configuration, publish_deploy
from grail.errors import InvalidInput
from grail.storage.store import FAUCET, MemoryStore
from grail.wallet import fee_rates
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
        policy = await build_configuration(node, REGTEST, coin, app.vk, operators=4, quorum=3, k=2)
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


@pytest.mark.parametrize(("estimate", "rate"), [(None, 7), (20_000, 20), (900_000, 5)])
def test_faucet_and_deploy_pay_what_a_dearer_node_asks(monkeypatch, estimate, rate):
    """The grail coin cannot pay the last estimate."""
    app, roster = replace(zkbtc_app(), simulated=True), World.begun(4, 3).epoch0

    async def estimated(_node):
        return estimate

    async def main() -> None:
        node = NodeHere(MemoryNodeTransport(Bitcoin(time.time)))
        info = await node.getmempoolinfo()

        async def dear():
            return replace(info, least=5_000)

        monkeypatch.setattr(node, "getmempoolinfo", dear)
        faucet = Faucet(node, Account.create_in(MemoryStore(), FAUCET, REGTEST))
        await faucet.mine(MATURITY + 1)
        paid = await faucet.pay([(ALICE.address, GRAIL_COIN)], confirm=False)
        assert (await node.getmempoolentry(paid.txid)).fee == 7 * paid.vsize
        await faucet.mine()
        policy = await build_configuration(
            node, REGTEST, paid.outpoint(0), app.vk, operators=4, quorum=3
        )
        monkeypatch.setattr(fee_rates, "fetch_fee_estimate", estimated)
        deployed = await publish_deploy(node, policy, app, roster, ALICE)
        assert deployed.fee // deployed.tx.vsize == rate

    anyio.run(main)
