"""Ordinary wallets on a devnet: through Esplora, and as peers of its node."""

import asyncio

import httpx
import psutil
import pytest
from scenarios.bdk_wallet import BdkWallet
from scenarios.esplora_packages import check_packages

import grail
from grail_devnet.backend.bitcoind_process import PROCESS, reserve_free_ports
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.devnet

BLOCK_FIELDS = {
    "id": "hash",
    "timestamp": "time",
    "merkle_root": "merkleroot",
    "tx_count": "nTx",
    **{name: name for name in ("height", "version", "mediantime", "nonce", "size", "weight")},
}


@pytest.fixture(scope="module")
def peer_port():
    with reserve_free_ports(1) as (port,):
        yield port


@pytest.fixture(scope="module")
def net(tmp_path_factory, peer_port):
    folder = tmp_path_factory.mktemp("p") / "net"
    with (
        Devnet(operators=1, peer_port=peer_port, folder=folder, progress=str) as devnet,
        grail.connect(devnet.file, progress=False) as net,
    ):
        yield net


def test_esploras_blocks_are_those_of_bitcoin_core(net):
    with httpx.Client(base_url=net.esplora().url, trust_env=False, timeout=120) as http:
        for block in http.get("blocks").json() + http.get("blocks/9").json():
            core = net.network.node.call("getblock", block["id"], 2)
            assert {theirs: block[ours] for ours, theirs in BLOCK_FIELDS.items()} == {
                theirs: core[theirs] for theirs in BLOCK_FIELDS.values()
            }
            assert block["previousblockhash"] == core.get("previousblockhash")
            assert block["bits"] == int(core["bits"], 16)
            assert block["difficulty"] == pytest.approx(float(core["difficulty"]), rel=1e-12, abs=0)
            raw = http.get(f"block/{block['id']}/raw").content
            assert raw.hex() == net.network.node.call("getblock", block["id"], 0)
            txs = http.get(f"block/{block['id']}/txs").json()
            assert [(tx["txid"], tx["fee"]) for tx in txs] == [
                (tx["txid"], tx.get("fee", 0) * 10**8) for tx in core["tx"]
            ]


def test_bitcoin_core_accepts_esploras_packages_and_verifies_its_merkle_blocks(net):
    node = net.network.node
    with httpx.Client(base_url=net.esplora().url, trust_env=False, timeout=120) as http:
        check_packages(net, http)
        net.mine()
        txids = node.call("getblock", node.call("getbestblockhash"))["tx"]
        assert len(txids) >= 3
        for txid in txids:
            proof = http.get(f"tx/{txid}/merkleblock-proof").text
            assert node.call("verifytxoutproof", proof) == [txid]
            assert proof == node.call("gettxoutproof", [txid])


def test_bdk_pays_through_esplora_which_follows_a_loaded_state(net):
    wallet = BdkWallet()
    url = net.esplora().url
    with net.undo():
        net.network.faucet(wallet.address, 500_000)
        net.mine()
        assert wallet.sync(url) == (500_000, 500_000)
        tx, fee = wallet.sign_payment(200_000, net.wallet("bob").address)
        wallet.bdk.EsploraClient(url).broadcast(tx)
        assert wallet.sync(url) == (0, 300_000 - fee)
    totals = httpx.get(f"{url}/address/{wallet.address}", trust_env=False, timeout=120).json()
    assert totals["chain_stats"]["tx_count"] == totals["mempool_stats"]["tx_count"] == 0


def test_D27_a_light_client_syncs_as_a_peer_on_loopback(net, peer_port):
    wallet = BdkWallet()
    bdk = wallet.bdk
    net.revert(net.snapshot())  # the restarted node keeps its port
    [node] = net.network.backend.find_processes(PROCESS)
    sockets = psutil.Process(node.pid).net_connections()
    listening = {tuple(each.laddr) for each in sockets if each.status == psutil.CONN_LISTEN}
    rpc_port = int(net.network.file.node_url.rpartition(":")[2])
    assert listening == {("127.0.0.1", peer_port), ("127.0.0.1", rpc_port)}

    net.network.faucet(wallet.address, 500_000)
    net.mine()
    address = bdk.IpAddress.from_ipv4(127, 0, 0, 1)
    peer = bdk.Peer(address=address, port=peer_port, v2_transport=False)
    builder = bdk.CbfBuilder().peers([peer]).only_configured_peers().connections(1)
    builder = builder.configure_timeout_millis(60_000, 60_000)
    light = builder.scan_type(bdk.ScanType.SYNC()).build(wallet.inner)
    light.node.run()
    try:
        wallet.inner.apply_update(asyncio.run(asyncio.wait_for(light.client.update(), 120)))
    finally:
        light.client.shutdown()
    assert wallet.inner.balance().confirmed.to_sat() == 500_000
