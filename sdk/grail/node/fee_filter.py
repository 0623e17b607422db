"""Mines blocks that leave cheap transactions in the mempool, as a full block would."""

from __future__ import annotations

from collections.abc import Iterable
from fractions import Fraction
from typing import NamedTuple

from grail.errors import InvalidInput, NodeError
from grail.node.node import Node
from grail.node.rpc_answer import RpcFields
from grail.types import BlockHash

MAX_TRANSACTIONS_WEIGHT = 3_992_000
"""The weight of a block without its header and its coinbase."""


class Candidate(NamedTuple):
    """A transaction of the mempool. `chunk_rate` is in sat/vB, and counts children that pay."""

    txid: str
    chunk_rate: Fraction
    ancestors: int
    weight: int


def check_min_fee_rate(min_fee_rate: int) -> None:
    """Raise `InvalidInput` for a negative rate."""
    if min_fee_rate < 0:
        raise InvalidInput(f"min_fee_rate: got {min_fee_rate}, expected at least 0 sat/vB")


def select_transactions(candidates: Iterable[Candidate], min_fee_rate: int) -> list[str]:
    """Return the txids for one block, parents first."""
    eligible = [candidate for candidate in candidates if candidate.chunk_rate >= min_fee_rate]
    # A parent's chunk pays at least as well as its child's, so no child precedes its parent.
    eligible.sort(key=lambda entry: (-entry.chunk_rate, entry.ancestors, entry.txid))
    txids = []
    weight = 0
    for candidate in eligible:
        weight += candidate.weight
        if weight > MAX_TRANSACTIONS_WEIGHT:
            break
        txids.append(candidate.txid)
    return txids


async def generate_above_rate(
    node: Node, blocks: int, *, script: bytes, min_fee_rate: int
) -> list[BlockHash]:
    """Mine blocks without the transactions that pay less than `min_fee_rate` sat/vB.

    Nobody gets these blocks' fees. Raises `InvalidInput` or `NodeError`.
    """
    check_min_fee_rate(min_fee_rate)
    block_hashes = []
    for _ in range(blocks):
        txids = select_transactions(await _fetch_candidates(node), min_fee_rate)
        reply = await node.call("generateblock", f"raw({script.hex()})", txids)
        block_hashes.append(BlockHash.from_hex(reply["hash"]))
    return block_hashes


async def _fetch_candidates(node: Node) -> list[Candidate]:
    # One request gives a consistent view, also while other programs send transactions.
    entries = await node.call("getrawmempool", True)
    candidates = []
    for txid, entry in entries.items():
        if "chunkweight" not in entry:
            raise NodeError(
                "min_fee_rate needs a node that reports its mempool's chunks",
                hint="use Bitcoin Core 31 or later",
            )
        fields = RpcFields("getrawmempool", entry)
        chunk_fee = RpcFields("getrawmempool", fields.get("fees")).sats("chunk")
        chunk_rate = Fraction(4 * chunk_fee, fields.uint("chunkweight"))
        ancestors = fields.uint("ancestorcount")
        candidates.append(Candidate(txid, chunk_rate, ancestors, fields.uint("weight")))
    return candidates
