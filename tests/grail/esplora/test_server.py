"""The Esplora server of a local network, with the clients of other projects."""

import importlib.util
import json
import os
import socket
import subprocess
import sys
from contextlib import nullcontext
from hashlib import sha256
from types import SimpleNamespace

import httpx
import pytest
from btclib_wallet.fetch.esplora import EsploraFetcher
from harness import skips
from scenarios.bdk_wallet import BdkWallet
from scenarios.esplora_packages import check_packages
from typer.testing import CliRunner

import grail
from grail.bitcoin.addresses import from_address, to_address
from grail.bitcoin.network import SIGNET
from grail.bitcoin.script import p2wpkh
from grail.bitcoin.spv import merkle_root_of
from grail.cli import build
from grail.commands import esplora as command
from grail.errors import InvalidInput
from grail.esplora import routes
from grail.esplora.server import EsploraServer
from grail.esplora.submissions import MAX_BODY, MAX_PACKAGE_BODY
from grail.types import Txid

BITCOINLIB = """
import json, sys
from bitcoinlib.services.blockstream import BlockstreamClient
client, address = BlockstreamClient("regtest", sys.argv[1] + "/", 10**8), sys.argv[2]
print(json.dumps({
    "balance": client.getbalance([address]),
    "utxos": [utxo["value"] for utxo in client.getutxos(address, limit=100)],
    "txids": [tx.txid for tx in client.gettransactions(address, limit=100)],
}))
"""


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False) as net:
        net.wallet("alice")
        yield net


@pytest.fixture
def url(net):
    net.mine()
    return net.esplora().url


@pytest.fixture
def http(url):
    with httpx.Client(base_url=url, trust_env=False, timeout=120) as client:
        yield client


@pytest.fixture(scope="module")
def busy(net):
    """An address with thirty confirmed payments, three in each block."""
    address = to_address(p2wpkh(b"b" * 20), "bcrt")
    txids = []
    for number in range(30):
        txids.append(str(net.wallet("alice").pay(1_000 + number, address).txid))
        if number % 3 == 2:
            net.mine()
    return SimpleNamespace(address=address, txids=txids, amounts=list(range(1_000, 1_030)))


def test_bdk_syncs_through_a_reorg_and_pays(net, url, http):
    wallet = BdkWallet()
    payment = net.wallet("alice").pay(500_000, wallet.address)
    assert wallet.sync(url) == (0, 500_000)
    net.mine()
    assert wallet.sync(url) == (500_000, 500_000)
    old_tip = http.get("blocks/tip/hash").text
    net.reorg(1, [payment])
    assert wallet.sync(url)[0] == 0
    assert http.get(f"block/{old_tip}/status").json() == {"in_best_chain": False}
    net.mine()
    assert wallet.sync(url) == (500_000, 500_000)

    bob = net.wallet("bob")
    before = bob.balance().sats
    tx, fee = wallet.sign_payment(200_000, bob.address)
    client = wallet.bdk.EsploraClient(url)
    client.broadcast(tx)
    spent = tx.input()[0].previous_output
    assert str(client.get_output_status(spent.txid, spent.vout).txid) == str(tx.compute_txid())
    assert http.get(f"address/{wallet.address}/utxo").json() == []
    assert http.get(f"address/{wallet.address}").json()["mempool_stats"]["spent_txo_sum"] == 500_000
    net.mine()
    assert bob.balance().sats == before + 200_000
    assert wallet.sync(url)[0] == 300_000 - fee
    assert client.get_tx_info(tx.compute_txid()).fee == fee
    assert client.get_fee_estimates()[6] == net.session.rate
    tip = client.get_tip_hash()
    assert client.get_block_by_hash(tip).header.nonce == client.get_header_by_hash(tip).nonce


def test_an_undo_is_followed_even_to_a_chain_of_the_same_height(net, http):
    address = to_address(p2wpkh(b"u" * 20), "bcrt")
    with net.undo():
        undone = net.wallet("alice").pay(7_000, address)
        net.mine()
        assert http.get(f"tx/{undone.txid}/status").json()["block_height"] == net.height
    net.wallet("alice").pay(8_000, address)
    net.mine()
    assert http.get(f"tx/{undone.txid}").status_code == 404
    assert http.get(f"tx/{undone.txid}/status").json() == {"confirmed": False}
    assert [utxo["value"] for utxo in http.get(f"address/{address}/utxo").json()] == [8_000]
    with net.undo():
        net.mine(3)
        assert http.get("blocks/tip/height").json() == net.height
    assert http.get("blocks/tip/height").json() == net.height


def test_a_history_has_pages_newest_first(net, busy, http):
    script_hash = sha256(from_address(busy.address, "bcrt")).hexdigest()
    with net.undo():
        unconfirmed = [str(net.wallet("alice").pay(999, busy.address).txid) for _ in range(2)]
        for path in (f"address/{busy.address}", f"scripthash/{script_hash}"):
            pages = [
                "",
                "/mempool",
                "/chain",
                f"/chain/{busy.txids[5]}",
                f"/chain/{unconfirmed[0]}",
            ]
            txids = [[tx["txid"] for tx in http.get(f"{path}/txs{p}").json()] for p in pages]
            newest = busy.txids[:4:-1]
            mempool = unconfirmed[::-1]
            assert txids == [mempool + newest, mempool, newest, busy.txids[4::-1], []]


def test_after_txid_continues_a_history_from_any_transaction(net, busy, http):
    def read_page(path, after):
        response = http.get(f"address/{busy.address}/{path}", params={"after_txid": after})
        return [tx["txid"] for tx in response.json()]

    with net.undo():
        older, newer = (str(net.wallet("alice").pay(999, busy.address).txid) for _ in range(2))
        confirmed = busy.txids[::-1]
        assert read_page("txs", "") == [newer, older, *confirmed[:25]]
        assert read_page("txs", newer) == [older, *confirmed[:25]]
        assert read_page("txs", confirmed[24]) == confirmed[25:]
        assert read_page("txs", confirmed[-1]) == []
        assert read_page("txs/mempool", newer) == [older]
        assert read_page("txs/chain", confirmed[0]) == confirmed[1:26]
    for after in (older, "xyz"):
        assert http.get(f"address/{busy.address}/txs?after_txid={after}").status_code == 400


@pytest.mark.parametrize(
    ("max_txs", "sizes"), [("", [2, 26, 5]), (2, [2] * 16 + [1]), (3, [3] * 11), (40, [33])]
)
def test_pages_reach_each_transaction_once(net, busy, http, monkeypatch, *, max_txs, sizes):
    monkeypatch.setattr(routes, "MAX_MEMPOOL_TXS", 2)
    pages = []
    query = {"max_txs": max_txs}
    with net.undo():
        unconfirmed = [str(net.wallet("alice").pay(999, busy.address).txid) for _ in range(3)]
        while page := http.get(f"address/{busy.address}/txs", params=query).json():
            pages.append([tx["txid"] for tx in page])
            query["after_txid"] = page[-1]["txid"]
    assert list(map(len, pages)) == sizes
    assert [txid for page in pages for txid in page] == [*busy.txids, *unconfirmed][::-1]


def test_only_a_confirmed_transaction_has_a_merkle_block(net, http):
    txid = str(net.wallet("alice").pay(5_000, net.wallet("bob")).txid)
    assert http.get(f"tx/{txid}/merkleblock-proof").status_code == 404
    net.mine()
    proof = http.get(f"tx/{txid}/merkleblock-proof").text
    assert proof.startswith(http.get(f"block/{http.get('blocks/tip/hash').text}/header").text)
    assert Txid.from_hex(txid) in bytes.fromhex(proof)


def test_the_mempools_totals_are_those_of_the_node(net, http):
    empty = {"count": 0, "vsize": 0, "total_fee": 0, "fee_histogram": []}
    assert http.get("mempool").json() == empty
    with net.undo():
        txids = [net.wallet("alice").pay(2_000, net.wallet("bob")).txid for _ in range(2)]
        entries = [net.portal.call(net.session.node.getmempoolentry, txid) for txid in txids]
        vsize = sum(entry.vsize for entry in entries)
        assert http.get("mempool").json() == {
            "count": 2,
            "vsize": vsize,
            "total_fee": sum(entry.fee for entry in entries),
            "fee_histogram": [[min(entry.fee / entry.vsize for entry in entries), vsize]],
        }
        assert [
            (tx["txid"], tx["fee"], tx["vsize"]) for tx in http.get("mempool/recent").json()
        ] == [(str(entry.txid), entry.fee, entry.vsize) for entry in reversed(entries)]


def test_a_child_pays_for_its_parent_in_a_package(net, http):
    with net.undo():
        check_packages(net, http)


def test_a_malformed_package_gets_400(busy, http):
    raw = http.get(f"tx/{busy.txids[0]}/hex").text
    for package in ([], [raw] * 26, [42], ["00"], ["é"], {"txs": [raw]}, raw):
        assert http.post("txs/package", json=package).status_code == 400
    for body in (b"", b'["\xff"]', b"[" * 100_000, b" " * (MAX_PACKAGE_BODY + 1)):
        assert http.post("txs/package", content=body).status_code == 400
    assert http.post("txs/package?maxfeerate=high", json=[raw]).status_code == 400


def test_bitcoinlib_reads_an_address(busy, url, tmp_path):
    if importlib.util.find_spec("bitcoinlib") is None:
        skips.lacks("setup", "bitcoinlib is not installed on this Python")
    env = {**os.environ, "BCL_DATA_DIR": str(tmp_path), "no_proxy": "127.0.0.1"}
    output = subprocess.check_output([sys.executable, "-c", BITCOINLIB, url, busy.address], env=env)
    result = json.loads(output)
    assert result["balance"] == sum(busy.amounts)
    assert sorted(result["utxos"]) == busy.amounts
    assert sorted(result["txids"]) == sorted(busy.txids)


def test_btclib_checks_headers_and_transactions(net, busy, url, http):
    fetcher = EsploraFetcher(url, network="regtest")
    assert fetcher.get_block_count() == net.height
    assert fetcher.get_balance(busy.address).confirmed == sum(busy.amounts)
    tx = fetcher.get_tx(busy.txids[1])
    described = http.get(f"tx/{busy.txids[1]}").json()
    assert (described["size"], described["weight"]) == (tx.size, tx.weight)
    proof = http.get(f"tx/{busy.txids[1]}/merkle-proof").json()
    branch = list(map(Txid.from_hex, proof["merkle"]))
    root = merkle_root_of(Txid.from_hex(busy.txids[1]), proof["pos"], branch)
    assert root[::-1] == fetcher.get_block_header(proof["block_height"]).merkle_root


def test_a_request_asks_the_node_only_for_what_has_changed(net, busy, http, monkeypatch):
    http.get("blocks/tip/height")
    net.mine(2)
    ranges = []
    read_blocks = net.session.node.blocks
    monkeypatch.setattr(
        net.session.node, "blocks", lambda *heights: ranges.append(heights) or read_blocks(*heights)
    )
    for _ in range(2):
        assert http.get(f"address/{busy.address}").json()["chain_stats"]["tx_count"] == 30
    assert [last - first for first, last in ranges] == [1]


def test_bad_requests_get_400_unknown_things_404_and_other_routes_501(busy, http):
    txid = busy.txids[0]
    missing = [f"tx/{'0' * 64}", f"block/{'0' * 64}", "block-height/99999999"]
    missing += [f"tx/{'0' * 64}/outspend/0", f"tx/{'0' * 64}/merkleblock-proof"]
    assert http.get(f"tx/{txid}/outspend/99").json() == {"spent": False}
    lacking = ["", "address-prefix/bcrt", f"tx/{txid}/rbf", f"address/{busy.address}/txs/summary"]
    assert {path: http.get(path).status_code for path in lacking} == dict.fromkeys(lacking, 501)
    invalid = ["tx/xyz", "tx/ab", "block-height/-1", "blocks/²", f"blocks/{'9' * 5_000}"]
    invalid += [f"address/{to_address(p2wpkh(bytes(20)), 'bc')}", "scripthash/%ff/txs"]
    assert {path: http.get(path).status_code for path in missing} == dict.fromkeys(missing, 404)
    assert {path: http.get(path).status_code for path in invalid} == dict.fromkeys(invalid, 400)
    assert http.post("blocks").status_code == 501
    for body in (b"", b"zz", b"\xff", b"0200"):
        assert http.post("tx", content=body).status_code == 400
    assert f"{MAX_BODY:,}" in http.post("tx", content=b"0" * (MAX_BODY + 1)).text
    rejected = http.post("tx", content=http.get(f"tx/{txid}/hex").text)
    assert rejected.status_code == 400
    assert json.loads(rejected.text.partition("RPC error: ")[2])["code"] == -27


def test_D26_only_extensions_and_pages_on_localhost_may_use_the_api(http):
    uuid = "0F1E2D3C-4b5a-6978-8796-a5b4c3d2e1f0"
    origins = ["http://localhost:5173", "https://127.0.0.1", "http://[::1]:8080"]
    origins += [f"chrome-extension://{'a' * 32}"]
    origins += [f"moz-extension://{uuid}", f"safari-web-extension://{uuid}"]
    for origin in origins:
        for method in ("GET", "OPTIONS"):
            response = http.request(method, "blocks", headers={"origin": origin})
            assert response.is_success
            assert response.headers["access-control-allow-origin"] == origin
    websites = ["https://example.org", "http://localhost.example.org", "null", "http://10.0.2.2"]
    for origin in (*websites, "https://chrome-extension.example.org"):
        response = http.post("tx", headers={"origin": origin})
        assert response.status_code == 403
        assert "access-control-allow-origin" not in response.headers


def test_D26_the_host_is_localhost_or_that_of_an_android_emulator(http):
    statuses = {"10.0.2.2:3000": 200, "10.0.3.2": 200}
    statuses |= {"localhost.example.org": 421, "10.0.2.2.example.org": 421, "10.0.2.20": 421}
    assert {
        host: http.get("blocks", headers={"host": host}).status_code for host in statuses
    } == statuses
    website = {"host": "10.0.2.2:3000", "origin": "https://example.org"}
    assert http.get("blocks", headers=website).status_code == 403


def test_D26_the_server_needs_regtest():
    network = SimpleNamespace(session=SimpleNamespace(network=SimpleNamespace(chain=SIGNET)))
    with pytest.raises(InvalidInput, match="regtest"):
        EsploraServer(network)


def test_a_connection_has_one_server_which_ends_with_it(net):
    with net.connect() as other:
        server = other.esplora()
        assert other.esplora(port=server.port) is server
        with pytest.raises(InvalidInput):
            other.esplora(port=server.port - 1)
        assert server.url in str(server)
    with socket.socket() as probe:
        assert probe.connect_ex(("127.0.0.1", server.port)) != 0


def test_the_command_prints_the_url(net, monkeypatch):
    monkeypatch.setattr(command, "open_network", lambda _: nullcontext(net))
    monkeypatch.setattr(command, "wait_for_interrupt", lambda: None)
    result = CliRunner().invoke(build(), ["esplora"])
    assert result.stdout.splitlines()[0] == net.esplora().url
