"""Blocks and transactions in the JSON formats of Esplora's API.md. Amounts are sats."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from contextlib import suppress
from itertools import zip_longest
from statistics import median_high
from typing import Any

from btclib.block.partial_merkle_tree import PartialMerkleTree

from grail.bitcoin.addresses import to_address
from grail.bitcoin.network import REGTEST
from grail.bitcoin.script import ScriptType, classify, read
from grail.bitcoin.spv import target_from_bits
from grail.bitcoin.tx import TxIn
from grail.codec import compact_size
from grail.errors import InvalidInput
from grail.esplora.index import ChainIndex, IndexedBlock, IndexedTx
from grail.esplora.scripts import disassemble, name_script_type
from grail.types import OutPoint, Txid, TxOut

_UNIT_TARGET = target_from_bits(0x1D00FFFF)
"""The target whose difficulty is 1."""

_MEDIAN_BLOCKS = 11

_HISTOGRAM_BIN_VSIZE = 50_000
"""A bin of the fee histogram ends once it is larger than this."""

_ANNEX = b"\x50"


def serialize_block(block: IndexedBlock) -> bytes:
    """Return a block's bytes."""
    txs = (tx.serialize() for tx in block.txs)
    return b"".join((block.header.serialize(), compact_size(len(block.txs)), *txs))


def serialize_merkle_block(block: IndexedBlock, txid: Txid) -> bytes:
    """Return the proof that a block has a transaction: the `merkleblock` of BIP 37."""
    tree = PartialMerkleTree.from_txids(
        [str(tx.txid) for tx in block.txs], [tx.txid == txid for tx in block.txs]
    )
    return block.header.serialize() + tree.serialize()


def describe_block(index: ChainIndex, block: IndexedBlock) -> dict[str, Any]:
    """Return Esplora's block format."""
    header = block.header
    prefix_size = len(header.serialize() + compact_size(len(block.txs)))
    recent_blocks = index.blocks[max(block.height + 1 - _MEDIAN_BLOCKS, 0) : block.height + 1]
    return {
        "id": str(block.hash),
        "height": block.height,
        "version": header.version,
        "timestamp": header.time,
        "mediantime": median_high(recent.header.time for recent in recent_blocks),
        "bits": header.bits,
        "nonce": header.nonce,
        "difficulty": _UNIT_TARGET / target_from_bits(header.bits),
        "merkle_root": header.merkle_root[::-1].hex(),
        "tx_count": len(block.txs),
        "size": prefix_size + sum(len(tx.serialize()) for tx in block.txs),
        "weight": 4 * prefix_size + sum(tx.weight for tx in block.txs),
        "previousblockhash": str(header.previous) if block.height else None,
    }


def describe_status(entry: IndexedTx | None) -> dict[str, Any]:
    """Return whether a transaction is confirmed, and in which block. An unknown one is not."""
    if entry is None or entry.block is None:
        return {"confirmed": False}
    return {
        "confirmed": True,
        "block_height": entry.block.height,
        "block_hash": str(entry.block.hash),
        "block_time": entry.block.header.time,
    }


def describe_tx(entry: IndexedTx) -> dict[str, Any]:
    """Return Esplora's transaction format."""
    tx = entry.tx
    return {
        "txid": str(tx.txid),
        "version": tx.version,
        "locktime": tx.locktime,
        "vin": [_describe_input(*pair) for pair in zip_longest(tx.inputs, entry.prevouts)],
        "vout": list(map(_describe_output, tx.outputs)),
        "size": len(tx.serialize()),
        "weight": tx.weight,
        "fee": entry.fee,
        "status": describe_status(entry),
    }


def summarize_tx(entry: IndexedTx) -> dict[str, Any]:
    """Return an item of the mempool's recent transactions."""
    return {
        "txid": str(entry.tx.txid),
        "fee": entry.fee,
        "vsize": entry.tx.vsize,
        "value": sum(prevout.sats for prevout in entry.prevouts),
    }


def describe_mempool(entries: Collection[IndexedTx]) -> dict[str, Any]:
    """Return the mempool's totals. A bin of the histogram is its lowest fee rate, and its vsize."""
    vsize_by_rate = Counter[float]()
    for entry in entries:
        vsize_by_rate[entry.fee / entry.tx.vsize] += entry.tx.vsize
    histogram: list[tuple[float, int]] = []
    for rate, vsize in sorted(vsize_by_rate.items(), reverse=True):
        if histogram and histogram[-1][1] <= _HISTOGRAM_BIN_VSIZE:
            histogram[-1] = rate, histogram[-1][1] + vsize
        else:
            histogram.append((rate, vsize))
    return {
        "count": len(entries),
        "vsize": vsize_by_rate.total(),
        "total_fee": sum(entry.fee for entry in entries),
        "fee_histogram": histogram,
    }


def describe_spend(index: ChainIndex, outpoint: OutPoint) -> dict[str, Any]:
    """Return whether an output is spent, and by which input."""
    spender = index.find_spender(outpoint)
    if spender is None:
        return {"spent": False}
    entry, vin = spender
    return {"spent": True, "txid": str(entry.tx.txid), "vin": vin, "status": describe_status(entry)}


def describe_utxo(entry: IndexedTx, vout: int) -> dict[str, Any]:
    """Return an item of an address's unspent outputs."""
    return {
        "txid": str(entry.tx.txid),
        "vout": vout,
        "value": entry.tx.outputs[vout].sats,
        "status": describe_status(entry),
    }


def _describe_output(output: TxOut) -> dict[str, Any]:
    fields = {
        "scriptpubkey": output.script.hex(),
        "scriptpubkey_asm": disassemble(output.script),
        "scriptpubkey_type": name_script_type(output.script),
        "value": output.sats,
    }
    with suppress(InvalidInput):  # not every script has an address
        fields["scriptpubkey_address"] = to_address(output.script, REGTEST.hrp)
    return fields


def _describe_input(txin: TxIn, prevout: TxOut | None) -> dict[str, Any]:
    fields = {
        "txid": str(txin.outpoint.txid),
        "vout": txin.outpoint.vout,
        "prevout": prevout and _describe_output(prevout),
        "scriptsig": txin.script_sig.hex(),
        "scriptsig_asm": disassemble(txin.script_sig),
        "is_coinbase": prevout is None,
        "sequence": txin.sequence,
    }
    if txin.witness:
        fields["witness"] = [item.hex() for item in txin.witness]
    return fields | (_describe_inner_scripts(txin, prevout.script) if prevout else {})


def _describe_inner_scripts(txin: TxIn, script: bytes) -> dict[str, str]:
    """The scripts that a valid input reveals (BIP 16, BIP 141, BIP 341)."""
    fields = {}
    if classify(script) == ScriptType.P2SH:
        script = list(read(txin.script_sig))[-1].data or b""
        fields["inner_redeemscript_asm"] = disassemble(script)
    witness = txin.witness
    if classify(script) == ScriptType.P2WSH:
        fields["inner_witnessscript_asm"] = disassemble(witness[-1])
    elif classify(script) == ScriptType.P2TR and len(witness) > 1:
        stack = witness[:-1] if witness[-1].startswith(_ANNEX) else witness
        if len(stack) > 1:
            fields["inner_witnessscript_asm"] = disassemble(stack[-2])
    return fields
