"""Reads a cluster of dependent unconfirmed transactions from a node, and copies it to another.

Nodes do not exchange their mempools. A wallet whose node was down builds on a pool's spent coin,
and hosts refuse that. With the spend's cluster, its node knows the pool's newest coin. The node
checks each transaction as if a peer had relayed it, so the host is trusted for nothing.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from itertools import islice
from typing import Annotated, Final

from grail import codec
from grail.bitcoin.tx import Tx
from grail.errors import NodeError
from grail.node.cluster_limits import MAX_CLUSTER_COUNT, MAX_CLUSTER_VSIZE
from grail.node.node import NOT_FOUND, MempoolEntry, Node
from grail.types import Txid
from grail.wire import Max, read

PATH: Final = "cluster"
"""The URL path on a host."""

MAX_COUNT: Final = MAX_CLUSTER_COUNT
MAX_BYTES: Final = 4 * MAX_CLUSTER_VSIZE
"""The limits of a host's answer. A vB has at most four bytes."""

Cluster = Annotated[tuple[bytes, ...], Max(MAX_COUNT)]


async def fetch_cluster(
    node: Node, txids: Iterable[Txid], likely_members: Iterable[Txid] = ()
) -> dict[Txid, MempoolEntry]:
    """Return these transactions and all their relatives in the mempool, the nearest first.

    The result ends at `MAX_CLUSTER_COUNT` members, which shows that the cluster is full. Bitcoin
    Core 30 has no call for a cluster, so this follows each member's parents and children. The
    `likely_members` are fetched in the first request, which saves one for each link of a chain.
    They count only if they are relatives. Raises `Unavailable`.
    """
    cluster = dict[Txid, MempoolEntry]()
    entries = dict[Txid, MempoolEntry]()
    requested = set[Txid]()
    queue = list(dict.fromkeys(txids))
    queued = set(queue)
    guesses = list(islice(likely_members, MAX_CLUSTER_COUNT))

    for index, txid in enumerate(queue):  # the queue grows in this loop
        if txid not in requested:
            wanted = dict.fromkeys([*queue[index : index + MAX_CLUSTER_COUNT], *guesses])
            batch = [member for member in wanted if member not in requested]
            entries |= await node.getmempoolentries(batch)
            requested.update(batch)
        if txid not in entries:
            continue

        entry = cluster[txid] = entries[txid]
        if len(cluster) == MAX_CLUSTER_COUNT:
            break
        for relative in (*entry.depends, *entry.spent_by):
            if relative not in queued:
                queued.add(relative)
                queue.append(relative)
    return cluster


def encode_cluster_request(txid: Txid) -> bytes:
    """Return the body of a request for a transaction's cluster."""
    return codec.encode(bytes(txid))


async def serve_cluster_request(node: Node, body: bytes) -> bytes:
    """Return the cluster, parents first. It is empty if the mempool lacks the transaction.

    Raises `DecodeError` or `Unavailable`.
    """
    named_txid = read(Txid, codec.decode(body, max_bytes=64), PATH)
    cluster = list[tuple[int, bytes]]()
    size = 0
    for txid, entry in (await fetch_cluster(node, [named_txid])).items():
        try:
            raw = await node.getrawtransaction(txid)
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            continue
        if len(cluster) == MAX_COUNT or (size := size + len(raw)) > MAX_BYTES:
            break
        cluster.append((entry.ancestors, raw))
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
