"""A chain in memory: blocks, branches, and what waits for them."""

from __future__ import annotations

import pytest
from generators.payer import PAYER, owned, split

from grail.bitcoin.network import REGTEST
from grail.bitcoin.script import op_return
from grail.bitcoin.spv import Header, HeaderChain, PinnedHeader, check_inclusion, prove_inclusion
from grail.types import TxOut
from grail_devnet.local.node.blocks import subsidy
from grail_devnet.local.node.rules import MissingInputs, Rejected

OTHER = PAYER.script[::-1]
"""Another script for rewards: the same block is never mined twice."""


def test_a_payment_waits_for_a_block_that_holds_it(bitcoin, coins) -> None:
    tx = split(coins[:1], 1_000)
    bitcoin.send(tx)
    assert list(bitcoin.mempool.entries) == [tx.txid]
    block = bitcoin.mine(PAYER.script)
    assert block.txs[1:] == (tx,)
    assert block.txs[0].outputs[0].sats == subsidy(111) + 1_000
    assert not bitcoin.mempool.entries
    assert coins[0].outpoint not in bitcoin.chain.coins
    assert bitcoin.chain.coins[tx.outpoint(0)].height == 111


def test_headers_and_inclusions_hold_for_whoever_checks_them(bitcoin, coins) -> None:
    """What an enclave demands of a chain: work, times, and a path from transaction to header."""
    txs = [split([coin], 1_000) for coin in coins[:5]]
    for tx in txs:
        bitcoin.send(tx)
    block = bitcoin.mine(PAYER.script)
    first, *rest = (Header.parse(each.header) for each in bitcoin.chain.blocks)
    seen = HeaderChain(REGTEST, PinnedHeader(0, first))
    assert seen.extend(rest).hash == block.hash
    proof = prove_inclusion(
        block.hash, [tx.txid for tx in block.txs], txs[3].txid, block.txs[0].serialize()
    )
    check_inclusion(Header.parse(block.header), txs[3], proof)


def test_an_undone_block_s_payments_wait_again_and_follow_the_other_branch(bitcoin, coins) -> None:
    parent = split(coins[:1], 1_000)
    child = split(owned(parent), 1_000)
    bitcoin.send(parent)
    lost = bitcoin.mine(PAYER.script)
    bitcoin.send(child)
    bitcoin.mine(PAYER.script)

    bitcoin.invalidate(lost.hash)
    assert bitcoin.chain.tip.height == 110
    assert bitcoin.mempool.entries.keys() == {parent.txid, child.txid}
    assert bitcoin.chain.coins[coins[0].outpoint].coinbase

    block = bitcoin.mine(OTHER)
    assert block.txs[1:] == (parent, child)
    bitcoin.reconsider(lost.hash)  # two blocks against one
    assert bitcoin.chain.blocks[111] is lost
    assert not bitcoin.mempool.entries


def test_of_two_branches_the_longer_is_followed_and_of_equal_ones_the_older(bitcoin) -> None:
    old = bitcoin.mine(PAYER.script)
    bitcoin.invalidate(old.hash)
    bitcoin.mine(OTHER)
    longer = bitcoin.mine(OTHER)
    bitcoin.reconsider(old.hash)
    assert bitcoin.chain.tip is longer
    bitcoin.invalidate(longer.hash)
    assert bitcoin.chain.tip is old


def test_a_rival_s_block_drops_the_payment_and_all_that_hangs_on_it(bitcoin, coins) -> None:
    payment = split(coins[:1], 1_000)
    bitcoin.send(payment)
    bitcoin.send(split(owned(payment), 1_000))
    bitcoin.mine_only(PAYER.script, [split(coins[:1], 2_000)])
    assert not bitcoin.mempool.entries
    with pytest.raises(MissingInputs):
        bitcoin.send(payment)


def test_blocks_hold_what_pays_best_and_the_rest_waits(bitcoin, coins) -> None:
    large = op_return(bytes(99_000))
    bitcoin.mine_only(PAYER.script, [split(coins[:1], 0, 12)])
    fresh = owned(bitcoin.chain.tip.txs[1])
    txs = [split([coin], 50_000 + 1_000 * n, 1, TxOut(0, large)) for n, coin in enumerate(fresh)]
    for tx in txs:
        bitcoin.send(tx)
    block = bitcoin.mine(PAYER.script)
    assert block.txs[1:] == tuple(reversed(txs[-len(block.txs) + 1 :]))
    assert 0 < len(bitcoin.mempool.entries) < len(txs)


def test_a_copy_goes_on_alone(bitcoin, coins) -> None:
    bitcoin.send(split(coins[:1], 1_000))
    before = bitcoin.copy()
    bitcoin.mine(PAYER.script)
    bitcoin.send(split(coins[1:2], 1_000))
    assert (before.chain.tip.height, len(before.mempool.entries)) == (110, 1)
    assert coins[0].outpoint in before.chain.coins
    again = before.copy()
    assert again.mine(PAYER.script).hash == bitcoin.chain.tip.hash


def test_a_child_pays_for_its_parent(bitcoin, coins) -> None:
    """A miner takes both for the sake of the child, before what pays better than the parent."""
    parent, middle = split(coins[:1], 200), split(coins[1:2], 2_000)
    child = split(owned(parent), 20_000)
    for tx in (parent, middle, child):
        bitcoin.send(tx)
    assert bitcoin.mine(PAYER.script).txs[1:] == (parent, child, middle)


def test_a_replacement_pays_for_what_it_drops(bitcoin, coins) -> None:
    first = split(coins[:1], 1_000)
    child = split(owned(first), 1_000)
    bitcoin.send(first)
    bitcoin.send(child)
    with pytest.raises(Rejected, match=r"conflicting txs; 0\.000019 < 0\.00002$"):
        bitcoin.send(split(coins[:1], 1_900))
    with pytest.raises(Rejected, match="not enough additional fees to relay"):
        bitcoin.send(split(coins[:1], 2_001))
    second = split(coins[:1], 2_100)
    bitcoin.send(second)
    assert list(bitcoin.mempool.entries) == [second.txid]


def test_a_full_mempool_drops_what_pays_least_and_asks_for_more(bitcoin, coins, clock) -> None:
    bitcoin.mine_only(PAYER.script, [split(coins[:1], 0, 60)])
    fresh = owned(bitcoin.chain.tip.txs[1])
    large = op_return(bytes(99_000))
    txs = [split([coin], 100_000 + 1_000 * n, 1, TxOut(0, large)) for n, coin in enumerate(fresh)]
    for tx in txs:
        bitcoin.send(tx)
    kept = list(bitcoin.mempool.entries)
    assert kept == [tx.txid for tx in txs[-len(kept) :]]
    assert 40 < len(kept) < 52
    with pytest.raises(Rejected, match="mempool min fee not met"):
        bitcoin.send(txs[0])
    asked = bitcoin.mempool.least_rate(bitcoin.now)
    assert asked > 1_000

    bitcoin.mine(PAYER.script)
    clock.now += 12 * 3_600
    assert bitcoin.mempool.least_rate(bitcoin.now) < asked / 2 + 1


def test_a_payment_that_nobody_mines_expires(bitcoin, coins, clock) -> None:
    old = split(coins[:1], 1_000)
    bitcoin.send(old)
    clock.now += 336 * 3_600 + 1
    bitcoin.send(split(coins[1:2], 1_000))
    assert old.txid not in bitcoin.mempool.entries
    bitcoin.send(old)
