"""Converts blocks and transactions to the results of bitcoind's RPC calls.

The answers have only the fields that this project reads.
"""

from __future__ import annotations

from decimal import Decimal
from functools import lru_cache
from typing import Any

from grail.bitcoin.addresses import to_address
from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx
from grail.codec import compact_size
from grail.errors import InvalidInput
from grail.types import Txid
from grail_devnet.local.node.blocks import NULL, LocalBlock, wtxid
from grail_devnet.local.node.chain import LocalChain
from grail_devnet.local.node.mempool import Mempool


def btc(sats: int) -> Decimal:
    """Return an amount in bitcoin with eight decimals, as in RPC answers."""
    return Decimal(sats).scaleb(-8)


def work(height: int) -> str:
    """Return the chainwork in hex, up to a height. On regtest, each block has a work of 2."""
    return f"{2 * height + 2:064x}"


def header(chain: LocalChain, block: LocalBlock) -> dict[str, Any]:
    """Return the answer of `getblockheader`."""
    on_best_chain = chain.holds(block)
    fields = {
        "hash": str(block.hash),
        "confirmations": chain.tip.height - block.height + 1 if on_best_chain else -1,
        "height": block.height,
        "time": block.time,
        "mediantime": block.median,
        "chainwork": work(block.height),
        "nTx": len(block.txids),
    }
    if block.height:
        fields["previousblockhash"] = str(block.previous)
    if on_best_chain and block is not chain.tip:
        fields["nextblockhash"] = str(chain.blocks[block.height + 1].hash)
    return fields


def raw_block(block: LocalBlock) -> bytes:
    """Return a block's bytes."""
    return b"".join(
        (block.header, compact_size(len(block.txs)), *(tx.serialize() for tx in block.txs))
    )


def whole_block(chain: LocalChain, block: LocalBlock, *, decoded: bool) -> dict[str, Any]:
    """Return the answer of `getblock`, with txids or with decoded transactions."""
    txs = _decode_block_txs(block) if decoded else list(map(str, block.txids))
    return header(chain, block) | {"tx": txs}


@lru_cache(maxsize=256)  # when a test undoes its steps, all hosts read these blocks again
def _decode_block_txs(block: LocalBlock) -> list[dict[str, Any]]:
    return list(map(transaction, block.txs))


def transaction(tx: Tx) -> dict[str, Any]:
    """Return a decoded transaction."""
    return {
        "txid": str(tx.txid),
        "hash": str(wtxid(tx)),
        "version": tx.version,
        "size": len(tx.serialize()),
        "vsize": tx.vsize,
        "weight": tx.weight,
        "locktime": tx.locktime,
        "vin": [
            {"coinbase": txin.script_sig.hex(), "sequence": txin.sequence}
            if txin.outpoint == NULL
            else {
                "txid": str(txin.outpoint.txid),
                "vout": txin.outpoint.vout,
                "txinwitness": [item.hex() for item in txin.witness],
                "sequence": txin.sequence,
            }
            for txin in tx.inputs
        ],
        "vout": [
            {"value": btc(output.sats), "n": n, "scriptPubKey": script(output.script)}
            for n, output in enumerate(tx.outputs)
        ],
        "hex": tx.serialize().hex(),
    }


def script(raw: bytes) -> dict[str, Any]:
    """Return a decoded scriptPubKey, with its address if there is one."""
    address = _script_to_address(raw)
    return {"hex": raw.hex()} if address is None else {"hex": raw.hex(), "address": address}


@lru_cache(maxsize=4_096)
def _script_to_address(raw: bytes) -> str | None:
    try:
        return to_address(raw, REGTEST.hrp)
    except InvalidInput:
        return None


def entry(mempool: Mempool, txid: Txid) -> dict[str, Any]:
    """Return the answer of `getmempoolentry`."""
    tx_entry = mempool.entries[txid]
    chunk = mempool.chunk(txid)
    ancestors = [mempool.entries[ancestor_id] for ancestor_id in mempool.ancestors([txid])]
    descendants = [
        mempool.entries[descendant_id] for descendant_id in mempool.find_descendants([txid])
    ]
    return {
        "vsize": tx_entry.tx.vsize,
        "weight": tx_entry.tx.weight,
        "time": tx_entry.time,
        "height": tx_entry.height,
        "descendantcount": len(descendants),
        "descendantsize": sum(descendant.tx.vsize for descendant in descendants),
        "ancestorcount": len(ancestors),
        "ancestorsize": sum(ancestor.tx.vsize for ancestor in ancestors),
        "wtxid": str(wtxid(tx_entry.tx)),
        "chunkweight": chunk.weight,
        "fees": {
            "base": btc(tx_entry.fee),
            "modified": btc(tx_entry.fee),
            "ancestor": btc(sum(ancestor.fee for ancestor in ancestors)),
            "descendant": btc(sum(descendant.fee for descendant in descendants)),
            "chunk": btc(chunk.fee),
        },
        "depends": sorted(map(str, mempool.parents(tx_entry.tx))),
        "spentby": list(map(str, sorted(mempool.children(txid)))),
    }
