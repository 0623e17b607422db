"""Blocks that are mined and read in runs are the same as blocks that are handled one by one."""

from __future__ import annotations

import anyio
import pytest
from generators.payer import PAYER, split
from harness.sample_size import sample_size
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from grail.bitcoin.network import REGTEST, Network
from grail.bitcoin.tx import Tx
from grail.node.node import Node, NodeSync
from grail.protocol.charms.app import Contract
from grail.wallet.ledger import Ledger
from grail_devnet.local.node import blocks
from grail_devnet.local.node.answers import raw_block
from grail_devnet.local.node.blocks import NOBODY, NULL, idle_coinbase, idle_txids, subsidy
from grail_devnet.local.node.chain import LocalChain
from grail_devnet.local.node.rules import Rejected
from grail_devnet.local.node.transport import MemoryNodeTransport, NodeHere

NOW = 1_800_000_000


def told(chain: LocalChain) -> list[object]:
    """Everything that a chain says about its blocks."""
    return [
        [(raw_block(b), b.hash, b.height, b.time, b.median, b.number) for b in chain.blocks],
        list(chain.known),
        {txid: block.hash for txid, block in chain.places.items()},
        chain.coins,
        list(chain._branch_tips),
    ]


@seed(1)
@settings(max_examples=sample_size(40))
@given(st.lists(st.lists(st.integers(NOW, NOW + 20), max_size=40), max_size=4))
def test_a_run_has_the_same_blocks_as_single_steps(runs: list[list[int]]) -> None:
    fast, plain = LocalChain(), LocalChain()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(blocks, "HALVING", 1)  # the reward ends at height 33
        for nows in runs:
            fast.extend_empty(PAYER.script, nows)
            for now in nows:
                median = sorted(b.time for b in plain.blocks[-11:])[len(plain.blocks[-11:]) // 2]
                script = PAYER.script if subsidy(len(plain.blocks)) else NOBODY
                assert plain.extend(script, (), 0, now).time == max(now, median + 1)
    assert told(fast) == told(plain)


@pytest.mark.parametrize("height", [1, 16, 17, 127, 128, 32_767, 32_768, 2**23, 2**31 - 1])
def test_the_txid_of_an_idle_block_is_the_hash_of_its_coinbase(height: int) -> None:
    tx = Tx.parse(idle_coinbase(height).serialize())
    assert idle_txids(range(height, height + 1)) == [tx.txid] == [idle_coinbase(height).txid]


def test_a_run_that_was_invalidated_is_not_mined_again(bitcoin) -> None:
    bitcoin.chain.extend_empty(PAYER.script, [NOW] * 3)
    bitcoin.invalidate(bitcoin.chain.blocks[111].hash)
    before = told(bitcoin.chain)
    with pytest.raises(Rejected, match="duplicate-invalid"):
        bitcoin.chain.extend_empty(PAYER.script, [NOW] * 5)
    assert told(bitcoin.chain) == before


@pytest.mark.parametrize("undone", [3, 8, 30])
def test_a_ledger_that_skips_idle_blocks_knows_the_same(
    bitcoin, coins, monkeypatch: pytest.MonkeyPatch, undone: int
) -> None:
    monkeypatch.setattr(blocks, "HALVING", 4)  # the reward ends at height 132
    monkeypatch.setattr("grail.protocol.charms.index.MAX_UNDO", 8)
    monkeypatch.setattr("grail.wallet.ledger.CHUNK", 4)
    line, chain = MemoryNodeTransport(bitcoin), bitcoin.chain
    network, zkbtc = Network(REGTEST, NULL), Contract(bytes(32), bytes(32))
    fast, plain = (Ledger(node, network, zkbtc) for node in (NodeHere(line), Node.over(line)))

    def compare() -> None:
        anyio.run(fast.follow_node)
        anyio.run(plain.follow_node)
        assert (fast.height, fast.state_hash()) == (chain.tip.height, plain.state_hash())
        assert fast.list_coins(PAYER.script) == plain.list_coins(PAYER.script)
        assert list(fast.iter_newest_first()) == list(plain.iter_newest_first())
        for height in range(fast.height + 1):
            assert fast.get_block(height) == plain.get_block(height)
        for txid in chain.places:
            for ask in (
                Ledger.get_seen_tx,
                Ledger.count_confirmations,
                Ledger.build_inclusion_proof,
                Ledger.is_live,
            ):
                assert ask(fast, txid) == ask(plain, txid)

    chain.extend_empty(PAYER.script, [NOW] * 50)
    bitcoin.send(split(coins[:1], 1_000))
    bitcoin.mine(PAYER.script)
    chain.extend_empty(PAYER.script, [NOW] * 20)
    compare()
    assert len(fast._transactions) < len(plain._transactions) - 40
    lost = chain.blocks[-undone]
    bitcoin.invalidate(lost.hash)
    compare()
    chain.extend_empty(PAYER.script, [NOW + 600] * 2)
    compare()
    bitcoin.reconsider(lost.hash)
    compare()
    with NodeSync(Node.over(line)) as node:
        status = node.transaction_status(lost.txids[0])
    assert (Tx.parse(status.raw).txid, status.block) == (lost.txids[0], lost.hash)


@given(st.lists(st.lists(st.integers(-1, 9), max_size=15), max_size=4), st.booleans())
def test_the_times_of_a_run_are_those_of_its_blocks_one_by_one(runs, rising) -> None:
    together, alone = LocalChain(), LocalChain()
    now = together.tip.time
    for steps in [[1] * 12, *runs]:
        nows = [now := now + (abs(step) + 1 if rising else step) for step in steps]
        together.extend_empty(NOBODY, nows)
        for each in nows:
            alone.extend(NOBODY, (), 0, each)
    times = [block.time for block in together.blocks]
    assert times == [block.time for block in alone.blocks]
    for block in together.blocks[11:]:
        assert block.median == sorted(times[block.height - 10 : block.height + 1])[5]
