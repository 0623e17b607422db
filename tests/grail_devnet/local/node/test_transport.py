"""A node in memory answers as one over HTTP, to clients in many threads and event loops."""

from __future__ import annotations

import threading
import time

import pytest
from generators.payer import PAYER, ecdsa_spends, owned, split

from grail.bitcoin.tx import Tx
from grail.errors import NodeError, Unavailable
from grail.node.node import NOT_FOUND, OUT_OF_RANGE, VERIFY_REJECTED, Node, NodeSync
from grail.types import BlockHash, Txid
from grail_devnet.bootstrap.faucet import Faucet
from grail_devnet.local.node.transport import MemoryNodeTransport, NodeHere


@pytest.fixture
def line(bitcoin) -> MemoryNodeTransport:
    return MemoryNodeTransport(bitcoin)


@pytest.fixture
def node(line):
    with NodeSync(Node.over(line)) as sync:
        yield sync


def test_the_client_s_calls(node, coins) -> None:
    info = node.getblockchaininfo()
    assert (info.chain, info.blocks, info.initial_download) == ("regtest", 110, False)
    tx = split(coins[:1], 1_000, 2)
    (answer,) = node.testmempoolaccept([tx.serialize()])
    assert (answer.allowed, answer.fee, answer.vsize) == (True, 1_000, tx.vsize)
    assert node.sendrawtransaction(tx.serialize()) == tx.txid
    assert node.getrawmempool() == [tx.txid]
    assert node.getmempoolentry(tx.txid).fee == 1_000
    assert node.getmempoolinfo().least == 100
    assert node.gettxout(coins[0].outpoint) is None
    assert node.gettxout(tx.outpoint(1)).confirmations == 0

    (block,) = node.generatetoaddress(1, PAYER.address)
    status = node.transaction_status(tx.txid)
    assert (Tx.parse(status.raw), status.block, status.confirmations) == (tx, block, 1)
    assert node.getblock_txids(block)[1] == tx.txid
    assert node.getblock_transactions(block)[1] == tx.serialize()
    assert node.getblock(block)[:80] == node.getblockheader(block) == node.headers(111, 111)[0]
    assert node.getblockheader_info(block).height == 111
    assert node.inclusion(tx.txid, block).index == 1
    assert node.blocks(111, 111)[0][0] == block
    assert node.gettxout(tx.outpoint(1)).sats == tx.outputs[1].sats
    assert node.version()[0] == 310_000
    assert node.uptime() == 0


def test_the_client_here_reads_the_same(line, node, coins) -> None:
    node.sendrawtransaction(split(coins[:1], 1_000, 2).serialize())
    node.generatetoaddress(1, PAYER.address)
    with NodeSync(NodeHere(line)) as here:
        assert here.blocks(0, 111) == node.blocks(0, 111)
        assert len(here.blocks(111, 111)[0][1]) == 2
        assert here.headers(5, 111) == node.headers(5, 111)
        assert here.headers(112, 111) == node.headers(112, 111) == []
        for client in (here, node):
            with pytest.raises(NodeError) as caught:
                client.headers(100, 112)
            assert caught.value.code == OUT_OF_RANGE
        line.up = False
        with pytest.raises(Unavailable):
            here.headers(1, 2)


def test_errors_have_the_codes_of_a_node(node, coins) -> None:
    def code_of(method: str, *params: object) -> int:
        with pytest.raises(NodeError) as caught:
            node.call(method, *params)
        return caught.value.code

    assert code_of("getrawtransaction", str(Txid(bytes(32)))) == NOT_FOUND
    assert code_of("getblockheader", str(BlockHash(bytes(32)))) == NOT_FOUND
    assert code_of("sendrawtransaction", split(coins[:1], 1).serialize().hex()) == VERIFY_REJECTED
    assert code_of("getnewaddress") == -32601
    assert code_of("getblockhash") == -1
    assert code_of("getblockhash", "5") == -1


def test_a_package_is_taken_for_its_child_s_fee(node, coins) -> None:
    parent = split(coins[:1], 0)
    child = split(owned(parent), 1_000)
    with pytest.raises(NodeError, match="min relay fee not met, 0 < "):
        node.sendrawtransaction(parent.serialize())
    package = [parent.serialize(), child.serialize()]
    assert node.submitpackage(package) == [parent.txid, child.txid]


def test_the_faucet_pays_from_it(node, tmp_path) -> None:
    faucet = Faucet(node.inner, PAYER, tmp_path)
    paid = node.portal.call(faucet.pay, [(PAYER.address, 123_456)])
    assert node.transaction_status(paid.txid).confirmations == 1


def test_whoever_waits_has_the_block_at_once_and_costs_nothing_before(node, line) -> None:
    tip = node.getbestblockhash()
    assert node.waitfornewblock(tip, 0.05) == tip
    arrived: list[tuple[BlockHash, float]] = []

    def wait() -> None:
        with NodeSync(Node.over(line)) as other:  # a thread and an event loop of its own
            arrived.append((other.waitfornewblock(tip, 30), time.monotonic()))

    threads = [threading.Thread(target=wait) for _ in range(8)]
    for thread in threads:
        thread.start()
    time.sleep(0.2)
    used = time.process_time()
    time.sleep(0.5)
    assert time.process_time() - used < 0.05
    (mined,) = node.generatetodescriptor(1, PAYER.script)
    end = time.monotonic()
    for thread in threads:
        thread.join()
    assert {block for block, _ in arrived} == {mined}
    assert max(at for _, at in arrived) < end + 1


def test_a_node_that_was_off_has_its_chain_and_no_mempool(node, line, coins) -> None:
    node.sendrawtransaction(split(coins[:1], 1_000).serialize())
    failed: list[Exception] = []

    def wait() -> None:
        with NodeSync(Node.over(line)) as other, pytest.raises(Unavailable) as caught:
            other.waitfornewblock(node.getbestblockhash(), 30)
        failed.append(caught.value)

    thread = threading.Thread(target=wait)
    thread.start()
    time.sleep(0.2)
    line.up = False
    thread.join(5)
    assert failed
    with pytest.raises(Unavailable, match="is the node up"):
        node.getblockcount()
    line.up = True
    assert node.getblockcount() == 110
    assert node.getrawmempool() == []


def test_spenders_names_only_spends_in_the_mempool(node, coins) -> None:
    mined, waiting = split(coins[:1], 1_000), split(coins[1:3], 1_000)
    node.sendrawtransaction(mined.serialize())
    node.generatetodescriptor(1, PAYER.script)
    node.sendrawtransaction(waiting.serialize())
    found = node.spenders([coin.outpoint for coin in coins[:4]])
    assert found == {coin.outpoint: waiting.txid for coin in coins[1:3]}


def test_S26_an_uncompressed_key_and_a_high_s_are_valid_but_not_relayed(node, coins) -> None:
    funding, standard, odd = ecdsa_spends(coins[0])
    node.sendrawtransaction(funding.serialize())
    node.generatetodescriptor(1, PAYER.script)
    assert node.testmempoolaccept([standard.serialize()])[0].allowed
    for words, tx in odd.items():
        with pytest.raises(NodeError, match=f"mempool-script-verify-flag-failed .*{words}") as said:
            node.sendrawtransaction(tx.serialize())
        assert said.value.code == VERIFY_REJECTED
    raws = [tx.serialize().hex() for tx in odd.values()]
    node.call("generateblock", f"raw({PAYER.script.hex()})", raws)
    assert [node.transaction_status(tx.txid).confirmations for tx in odd.values()] == [1, 1]


def test_a_saved_state_is_gone_back_to_as_often_as_one_likes(node, line, coins) -> None:
    saved = line.save()
    for fee in (1_000, 2_000):
        tx = split(coins[:1], fee)
        node.sendrawtransaction(tx.serialize())
        node.generatetodescriptor(2, PAYER.script)
        assert node.transaction_status(tx.txid).confirmations == 2
        line.restore(saved)
        assert node.getblockcount() == 110


def test_many_threads_send_at_once(line, bitcoin, coins) -> None:
    def send(coin) -> None:
        with NodeSync(Node.over(line)) as node:
            parent = [coin]
            for _ in range(10):
                tx = split(parent, 1_000)
                node.sendrawtransaction(tx.serialize())
                parent = owned(tx)

    threads = [threading.Thread(target=send, args=(coin,)) for coin in coins]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(bitcoin.mempool.entries) == 100
