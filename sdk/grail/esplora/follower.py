"""Brings a `ChainIndex` up to date with a node. It reads only what has changed."""

from __future__ import annotations

import anyio.lowlevel

from grail.bitcoin.spv import Header
from grail.bitcoin.tx import Tx
from grail.errors import NodeError, Unavailable
from grail.esplora.index import ChainIndex
from grail.node.node import NOT_FOUND, OUT_OF_RANGE, BlockReader, Node

BATCH_BLOCKS = 500
"""Maximum number of blocks in one request to the node."""

MAX_ATTEMPTS = 10
"""An attempt fails if the node's chain changes while it is read."""


async def follow_node(index: ChainIndex, node: Node) -> None:
    """Make the index equal to one state of the node. Raises `Unavailable` and `NodeError`.

    It compares hashes and not heights, so it also follows a reorg, an undo and a loaded state.
    """
    for _ in range(MAX_ATTEMPTS):
        try:
            if await node.getbestblockhash() != index.tip_hash:
                await _follow_blocks(index, node)
            await _follow_mempool(index, node)
            if await node.getbestblockhash() == index.tip_hash:
                return
        except NodeError as exc:
            if exc.code not in (NOT_FOUND, OUT_OF_RANGE):
                raise
    raise Unavailable(
        f"the chain changed during each of {MAX_ATTEMPTS} attempts to read it",
        hint="try again when blocks are mined less often",
    )


async def _follow_blocks(index: ChainIndex, node: Node) -> None:
    height = await node.getblockcount()
    index.replace_mempool([])
    while index.blocks and (
        len(index.blocks) - 1 > height
        or await node.getblockhash(len(index.blocks) - 1) != index.tip_hash
    ):
        index.disconnect_block()
    reader = BlockReader(node, BATCH_BLOCKS)
    while (first := len(index.blocks)) <= height:
        blocks = await reader.read(first, height)
        headers = map(Header.parse, await node.headers(first, first + len(blocks) - 1))
        for header, (block_hash, txs) in zip(headers, blocks, strict=True):
            if header.hash != block_hash or header.previous != index.tip_hash:
                return  # a reorg has come between two requests
            index.connect_block(header, txs)
        await anyio.lowlevel.checkpoint()  # a local network's operators share this event loop


async def _follow_mempool(index: ChainIndex, node: Node) -> None:
    txids = await node.getrawmempool()
    known = index.mempool.txs
    current = set(txids)
    if current == known.keys():
        return
    kept_txs = [entry.tx for txid, entry in known.items() if txid in current]
    new_txs = await node.getrawtransactions([txid for txid in txids if txid not in known])
    index.replace_mempool([*kept_txs, *map(Tx.parse, new_txs)])
