"""The node in memory and Bitcoin Core give the same answers and the same errors."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from generators.payer import PAYER, Owned, ecdsa_spends, owned, signed, split
from reference_models.twin_nodes import START, Twins

from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx
from grail.errors import NodeError
from grail.node.cluster_limits import MAX_CLUSTER_COUNT, MAX_UNCONFIRMED
from grail.node.clusters import fetch_cluster
from grail.node.own_node import check_cluster_support
from grail.types import OutPoint, Txid, TxOut

pytestmark = pytest.mark.devnet


@pytest.fixture
def twins(tmp_path: Path, binary: Path) -> Iterator[Twins]:
    """A real node and one in memory, with 110 blocks."""
    both = Twins(tmp_path, binary)
    both.mine(110)
    yield both
    both.close()


def test_payments_refusals_and_blocks(twins: Twins) -> None:
    ask, send, coins = twins.ask, twins.send, twins.coins()
    ask("getblockchaininfo")
    first = split(coins[:1], 1_000, 20)
    assert send(first) == str(first.txid)
    assert send(first) == str(first.txid)  # twice is once
    assert "insufficient fee" in send(split(coins[:1], 999))
    assert "insufficient fee" in send(split(coins[:1], 1_001))
    second = split(coins[:1], 2_000, 20)
    assert send(second) == str(second.txid)
    assert twins.compare() == [str(second.txid)]

    parts = owned(second)
    assert "min relay fee not met" in send(split(parts[:1], 11))
    assert "in-belowout" in send(signed(parts[:1], [TxOut(parts[0].sats + 1, PAYER.script)]))
    assert "dust" in send(split(parts[:1], 1_000, 1, TxOut(329, PAYER.script)))
    assert "tx-size" in send(split(parts[:1], 90_000, 2_400))
    assert "scriptpubkey" in send(split(parts[:1], 1_000, 1, TxOut(1_000, b"\x51")))
    assert "version" in send(split(parts[:1], 1_000, version=4))
    assert "non-final" in send(split(parts[:1], 1_000, locktime=111))
    assert "non-final" in send(split(parts[:1], 1_000, locktime=START + 1_000))
    assert "non-BIP68-final" in send(split(parts[:1], 1_000, sequence=1))
    assert "non-BIP68-final" in send(split(coins[1:2], 1_000, sequence=1 << 22 | 1))
    assert "duplicate" in send(signed(parts[:1] * 2, [TxOut(1_000, PAYER.script)]))
    unknown = Owned(OutPoint(Txid(bytes(32)), 0), parts[0].output)
    assert "missingorspent" in send(split([unknown], 1_000))
    assert "premature-spend-of-coinbase" in send(split([coins[-1]], 1_000))
    assert "script-verify" in send(split(parts[:1], 1_000).with_witness(0, [bytes(64)]))
    funding, standard, odd = ecdsa_spends(coins[2])
    send(funding)
    for words, tx in odd.items():
        for node in (twins.memory, twins.real):
            with pytest.raises(NodeError, match=f"mempool-script-verify-flag-failed .*{words}"):
                node.sendrawtransaction(tx.serialize())
    assert send(standard) == str(standard.txid)
    assert "TX decode failed" in ask("sendrawtransaction", "00")
    assert send(split(parts[:1], 1_000, locktime=110)) in twins.compare()

    (block,) = twins.mine()
    for verbosity in range(3):
        ask("getblock", block, verbosity)
    ask("getblockheader", block, False)
    assert "already in utxo set" in send(second)
    assert "missingorspent" in send(first)
    ask("getrawtransaction", str(second.txid), 1)
    ask("getrawtransaction", str(second.txid), 1, block)
    for n in (0, 1, 50):
        ask("gettxout", str(second.txid), n)
    for method, *params in (
        ("getrawtransaction", str(unknown.outpoint.txid)),
        ("getmempoolentry", str(first.txid)),
        ("getblock", str(first.txid)),
        ("getblockhash", 1_000),
        ("getnewaddress",),
    ):
        assert isinstance(ask(method, *params), str)


def test_chains_of_payments_and_packages(twins: Twins) -> None:
    coins = twins.coins()
    tx = split(coins[:1], 1_000)
    for _ in range(64):
        assert twins.send(tx) == str(tx.txid)
        twins.ask("getmempoolentry", str(tx.txid))
        tx = split(owned(tx), 1_000)
    assert "too-large-cluster" in twins.send(tx)
    last = tx.inputs[0].outpoint.txid
    for node in twins.real, twins.memory:
        cluster = node.portal.call(fetch_cluster, node.inner, [last], [tx.txid])
        assert len(cluster) == MAX_CLUSTER_COUNT
        assert sum(entry.fee for entry in cluster.values()) == 64_000
    twins.real.portal.call(check_cluster_support, twins.real.inner, MAX_UNCONFIRMED)

    poor, rich = split(coins[1:2], 0), split(coins[2:3], 500)
    assert twins.package(poor, rich, split([*owned(poor), *owned(rich)], 100)) == "success"
    twins.ask("getmempoolentry", str(poor.txid))
    still = split(coins[3:4], 0)
    assert twins.package(still, split(owned(still), 10)) == "transaction failed"
    assert twins.package(split(coins[5:6], 1_000)) == "success"
    twins.compare()
    (block,) = twins.mine()
    twins.ask("getblock", block, 2)


def test_branches(twins: Twins) -> None:
    coins = twins.coins()
    paid = split(coins[:1], 1_000, 2)
    twins.send(paid)
    (old,) = twins.mine()
    child = split(owned(paid)[:1], 1_000)
    twins.send(child)
    twins.ask("invalidateblock", old)
    assert twins.compare() == sorted([str(paid.txid), str(child.txid)])
    twins.ask("getblockheader", old)
    twins.ask("getrawtransaction", str(paid.txid), 1)
    rival = split(coins[:1], 5_000)
    twins.tick()
    assert "missingorspent" in twins.mine_only(child, paid)
    twins.mine_only(rival)
    assert twins.compare() == []
    twins.ask("getrawtransaction", str(paid.txid), 1)
    twins.ask("reconsiderblock", old)
    twins.compare()
    twins.mine(2)
    twins.ask("invalidateblock", twins.ask("getblockhash", 100))
    twins.compare()
    twins.ask("reconsiderblock", old)
    assert "not accepted" not in str(twins.mine())
    twins.compare()


def test_a_full_mempool(twins: Twins) -> None:
    """What pays least goes, and a fee that was enough before is so no more."""
    twins.mine_only(fan := split(twins.coins()[:1], 0, 60))
    large = TxOut(0, op_return(bytes(99_000)))
    txs: list[Tx] = []
    for n, coin in enumerate(owned(fan)):
        txs.append(split([coin], 100_000 + 1_000 * (n * 7 % 60), 1, large))
        twins.send(txs[-1])
        twins.compare()
    assert "mempool min fee not met" in twins.send(min(txs, key=lambda tx: -tx.outputs[0].sats))
    twins.mine()
    twins.tick(12 * 3_600)
    twins.compare()
