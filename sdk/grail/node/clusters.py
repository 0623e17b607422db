"""Copies a cluster of dependent unconfirmed transactions from a host's node to a wallet's node.

Nodes do not exchange their mempools. A wallet whose node was down builds on a pool's spent coin,
and hosts refuse that. With the spend's cluster, its node knows the pool's newest coin. The node
checks each transaction as if a peer had relayed it, so the host is trusted for nothing.
"""

from __future__ import annotations

import contextlib
from typing import Annotated, Final

from grail import codec
from grail.bitcoin.tx import Tx
from grail.errors import NodeError
from grail.node.cluster_limits import MAX_CLUSTER_COUNT, MAX_CLUSTER_VSIZE
from grail.node.node import NOT_FOUND, Node
from grail.types import Txid
from grail.wire import Max, read

PATH: Final = "cluster"
"""The URL path on a host."""

MAX_COUNT: Final = MAX_CLUSTER_COUNT
MAX_BYTES: Final = 4 * MAX_CLUSTER_VSIZE
"""The limits of a host's answer. A vB has at most four bytes."""

Cluster = Annotated[tuple[bytes, ...], Max(MAX_COUNT)]


def encode_cluster_request(txid: Txid) -> bytes:
    """Return the body of a request for a transaction's cluster."""
    return codec.encode(bytes(txid))


async def serve_cluster_request(node: Node, body: bytes) -> bytes:
    """Return the cluster, parents first. It is empty if the mempool lacks the transaction.

    Raises `DecodeError` or `Unavailable`.
    """
    txids = [read(Txid, codec.decode(body, max_bytes=64), PATH)]
    cluster = list[tuple[int, bytes]]()
    size = 0
    for txid in txids:
        try:
            entry, raw = await node.getmempoolentry(txid), await node.getrawtransaction(txid)
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            continue
        if len(cluster) == MAX_COUNT or (size := size + len(raw)) > MAX_BYTES:
            break
        cluster.append((entry.ancestors, raw))
        txids += [
            relative for relative in (*entry.depends, *entry.spent_by) if relative not in txids
        ]
    return codec.encode([raw for _, raw in sorted(cluster)])


async def submit_cluster(node: Node, body: bytes) -> None:
    """Submit a host's answer to a node, but replace no transaction of its mempool.

    Raises `DecodeError` or `Unavailable`.
    """
    payload = codec.decode(body, max_bytes=MAX_BYTES + 1_000)
    for raw in read(Cluster, payload, PATH):
        outpoints = [txin.outpoint for txin in Tx.parse(raw).inputs]
        if all(await node.gettxouts(outpoints)):
            with contextlib.suppress(NodeError):
                await node.submitpackage([raw])
