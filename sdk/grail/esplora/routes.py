"""Answers Esplora's routes that read the chain. A result is text, bytes, or a value for JSON."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import asdict

from grail.bitcoin.addresses import from_address
from grail.bitcoin.network import REGTEST
from grail.bitcoin.spv import merkle_branch
from grail.errors import InvalidInput
from grail.esplora import formats
from grail.esplora.index import ChainIndex, IndexedBlock, IndexedTx, ScriptHistory, hash_script
from grail.types import BlockHash, Fixed, OutPoint, Txid
from grail.web.api import NotFound

BLOCKS_PER_PAGE = 10
TXS_PER_PAGE = 25
MAX_MEMPOOL_TXS = 50


def answer_query(index: ChainIndex, path: Sequence[str]) -> object:
    """Answer a GET request with these path segments. Raises `NotFound` and `InvalidInput`."""
    match path:
        case ["blocks", "tip", "height"]:
            return str(index.blocks[-1].height)
        case ["blocks", "tip", "hash"]:
            return str(index.tip_hash)
        case ["blocks"]:
            return _list_blocks(index, index.blocks[-1])
        case ["blocks", height]:
            return _list_blocks(index, _get_block_at(index, height))
        case ["block-height", height]:
            return str(_get_block_at(index, height).hash)
        case ["block", block_hash, "status"]:
            return _describe_block_status(index, BlockHash.from_hex(block_hash))
        case ["block", block_hash, *rest]:
            block = index.blocks_by_hash.get(BlockHash.from_hex(block_hash))
            if block is None:
                raise NotFound("Block not found")
            return _answer_block_query(index, block, rest)
        case ["tx", txid, "status"]:  # wallets also ask about one that was replaced or undone
            return formats.describe_status(index.find_tx(Txid.from_hex(txid)))
        case ["tx", txid, *rest]:
            entry = index.find_tx(Txid.from_hex(txid))
            if entry is None:
                raise NotFound("Transaction not found")
            return _answer_tx_query(index, entry, rest)
        case ["address", address, *rest]:
            script_hash = hash_script(from_address(address, REGTEST.hrp))
            return _answer_script_query(index, {"address": address}, script_hash, rest)
        case ["scripthash", text, *rest]:
            return _answer_script_query(index, {"scripthash": text}, Fixed.from_hex(text), rest)
        case ["mempool", "txids"]:
            return list(map(str, index.mempool.txs))
    raise make_unknown_route_error()


def make_unknown_route_error() -> NotFound:
    """Return the error for a path that this server lacks, even if Blockstream's has it."""
    return NotFound("this Esplora server has no such route", hint="see docs/how-to/esplora.md")


def _answer_block_query(index: ChainIndex, block: IndexedBlock, path: Sequence[str]) -> object:
    match path:
        case []:
            return formats.describe_block(index, block)
        case ["header"]:
            return block.header.serialize().hex()
        case ["raw"]:
            return formats.serialize_block(block)
        case ["txids"]:
            return [str(tx.txid) for tx in block.txs]
        case ["txid", position]:
            return str(block.txs[_parse_index(position, len(block.txs), "Transaction")].txid)
        case ["txs"] | ["txs", _]:
            start = _parse_index(path[1], len(block.txs), "Transaction") if path[1:] else 0
            txs = block.txs[start : start + TXS_PER_PAGE]
            return [formats.describe_tx(index.confirmed.txs[tx.txid]) for tx in txs]
    raise make_unknown_route_error()


def _answer_tx_query(index: ChainIndex, entry: IndexedTx, path: Sequence[str]) -> object:
    tx = entry.tx
    match path:
        case []:
            return formats.describe_tx(entry)
        case ["hex"]:
            return tx.serialize().hex()
        case ["raw"]:
            return tx.serialize()
        case ["outspend", vout]:
            outpoint = tx.outpoint(_parse_index(vout, len(tx.outputs), "Output"))
            return formats.describe_spend(index, outpoint)
        case ["outspends"]:
            outpoints = (OutPoint(tx.txid, vout) for vout in range(len(tx.outputs)))
            return [formats.describe_spend(index, outpoint) for outpoint in outpoints]
        case ["merkle-proof"]:
            if entry.block is None:
                raise NotFound("Transaction is unconfirmed")
            txids = [each.txid for each in entry.block.txs]
            position = txids.index(tx.txid)
            branch = [node[::-1].hex() for node in merkle_branch(txids, position)]
            return {"block_height": entry.block.height, "merkle": branch, "pos": position}
    raise make_unknown_route_error()


def _answer_script_query(
    index: ChainIndex, name: dict[str, str], script_hash: bytes, path: Sequence[str]
) -> object:
    confirmed = index.confirmed.get_history(script_hash)
    unconfirmed = index.mempool.get_history(script_hash)
    match path:
        case []:
            return {
                **name,
                "chain_stats": _sum_up(confirmed),
                "mempool_stats": _sum_up(unconfirmed),
            }
        case ["utxo"]:
            return [formats.describe_utxo(*utxo) for utxo in index.list_unspent(script_hash)]
        case ["txs"]:
            entries = unconfirmed.list_latest(MAX_MEMPOOL_TXS) + confirmed.list_latest(TXS_PER_PAGE)
        case ["txs", "mempool"]:
            entries = unconfirmed.list_latest(MAX_MEMPOOL_TXS)
        case ["txs", "chain"]:
            entries = confirmed.list_latest(TXS_PER_PAGE)
        case ["txs", "chain", txid]:
            # Clients also pass an unconfirmed txid, if that has ended their first page.
            last_seen = index.confirmed.txs.get(Txid.from_hex(txid))
            entries = confirmed.list_latest(TXS_PER_PAGE, last_seen) if last_seen else []
        case _:
            raise make_unknown_route_error()
    return list(map(formats.describe_tx, entries))


def _sum_up(history: ScriptHistory) -> dict[str, int]:
    return {**asdict(history.totals), "tx_count": len(history.txs)}


def _list_blocks(index: ChainIndex, newest: IndexedBlock) -> object:
    blocks = index.blocks[max(newest.height + 1 - BLOCKS_PER_PAGE, 0) : newest.height + 1]
    return [formats.describe_block(index, block) for block in reversed(blocks)]


def _describe_block_status(index: ChainIndex, block_hash: BlockHash) -> object:
    block = index.blocks_by_hash.get(block_hash)
    if block is None:
        return {"in_best_chain": False}
    next_best = None if block is index.blocks[-1] else str(index.blocks[block.height + 1].hash)
    return {"in_best_chain": True, "height": block.height, "next_best": next_best}


def _get_block_at(index: ChainIndex, height: str) -> IndexedBlock:
    return index.blocks[_parse_index(height, len(index.blocks), "Block")]


def _parse_index(text: str, count: int, kind: str) -> int:
    if not re.fullmatch(r"[0-9]{1,10}", text):
        raise InvalidInput(f"got {text[:40]!r}, expected an integer of up to 10 digits")
    if int(text) >= count:
        raise NotFound(f"{kind} not found: got {text}, expected at most {count - 1}")
    return int(text)
