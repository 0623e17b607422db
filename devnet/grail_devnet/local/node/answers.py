"""Converts blocks and transactions to answers of bitcoind's RPC calls.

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
from grail_devnet.local.node.blocks import NULL, Block, wtxid
from grail_devnet.local.node.chain import Chain
from grail_devnet.local.node.mempool import Mempool


def btc(sats: int) -> Decimal:
    """Return an amount in bitcoin with eight decimals, as in RPC answers."""
    return Decimal(sats).scaleb(-8)


def work(height: int) -> str:
    """Return the chainwork in hex, up to a height. On regtest, each block has a work of 2."""
    return f"{2 * height + 2:064x}"


def header(chain: Chain, block: Block) -> dict[str, Any]:
    """Return the answer of `getblockheader`."""
    there = chain.holds(block)
    told = {
        "hash": str(block.hash),
        "confirmations": chain.tip.height - block.height + 1 if there else -1,
        "height": block.height,
        "time": block.time,
        "mediantime": block.median,
        "chainwork": work(block.height),
        "nTx": len(block.txids),
    }
    if block.height:
        told["previousblockhash"] = str(block.previous)
    if there and block is not chain.tip:
        told["nextblockhash"] = str(chain.blocks[block.height + 1].hash)
    return told


def raw_block(block: Block) -> bytes:
    """Return a block's bytes."""
    return b"".join(
        (block.header, compact_size(len(block.txs)), *(tx.serialize() for tx in block.txs))
    )


def whole_block(chain: Chain, block: Block, *, decoded: bool) -> dict[str, Any]:
    """Return the answer of `getblock`, with txids or with decoded transactions."""
    txs = _decoded(block) if decoded else list(map(str, block.txids))
    return header(chain, block) | {"tx": txs}


@lru_cache(maxsize=256)  # when a test undoes its steps, all hosts read these blocks again
def _decoded(block: Block) -> list[dict[str, Any]]:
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
    address = _address(raw)
    return {"hex": raw.hex()} if address is None else {"hex": raw.hex(), "address": address}


@lru_cache(maxsize=4_096)
def _address(raw: bytes) -> str | None:
    try:
        return to_address(raw, REGTEST.hrp)
    except InvalidInput:
        return None


def entry(mempool: Mempool, txid: Txid) -> dict[str, Any]:
    """Return the answer of `getmempoolentry`."""
    one, part = mempool.entries[txid], mempool.chunk(txid)
    above = [mempool.entries[each] for each in mempool.ancestors([txid])]
    below = [mempool.entries[each] for each in mempool.descendants([txid])]
    return {
        "vsize": one.tx.vsize,
        "weight": one.tx.weight,
        "time": one.time,
        "height": one.height,
        "descendantcount": len(below),
        "descendantsize": sum(each.tx.vsize for each in below),
        "ancestorcount": len(above),
        "ancestorsize": sum(each.tx.vsize for each in above),
        "wtxid": str(wtxid(one.tx)),
        "chunkweight": part.weight,
        "fees": {
            "base": btc(one.fee),
            "modified": btc(one.fee),
            "ancestor": btc(sum(each.fee for each in above)),
            "descendant": btc(sum(each.fee for each in below)),
            "chunk": btc(part.fee),
        },
        "depends": sorted(map(str, mempool.parents(one.tx))),
        "spentby": list(map(str, sorted(mempool.children(txid)))),
    }
