"""Checks that a transaction fits into its mempool cluster, before it is proved or stored."""

from __future__ import annotations

from grail.display import format_amount
from grail.draft.assembled import Assembled
from grail.errors import ChainFull
from grail.node import cluster_limits
from grail.node.cluster_limits import MAX_CLUSTER_COUNT, MAX_CLUSTER_VSIZE, ClusterSize
from grail.payments.ancestor_fees import compute_last_place_fee, measure_cluster
from grail.payments.hints import WAIT_FOR_BLOCK_HINT
from grail.payments.send_context import SendContext


async def check_cluster_room(
    session: SendContext, assembled: Assembled, *, is_fee_bump: bool = False
) -> None:
    """Raise `ChainFull` if the cluster is full, or if the fee is too low for its last place.

    Payments are checked too: one that spends a call's change would take the app's last place.
    """
    cluster = measure_cluster(session.ledger, assembled.tx)
    vsize = assembled.vsize
    _check_fits(cluster, vsize, is_fee_bump=is_fee_bump)
    if is_fee_bump:
        return
    min_fee = await compute_last_place_fee(session.ledger, assembled)
    if assembled.fee >= min_fee:
        return

    policy = session.configuration
    hint = WAIT_FOR_BLOCK_HINT
    needs_operators = any(spend.guarded is not None for spend in assembled.spends)
    if needs_operators and min_fee <= min(policy.max_fee, policy.max_fee_rate * vsize):
        hint += f"; or allow that fee with fee_limit={min_fee * 11 // 10}, or --fee-limit"
    else:
        hint += "; if one of them is yours, wallet.raise_fee() makes it confirm sooner"
    raise ChainFull(
        f"{_describe_cluster(cluster)}, and the last place in their cluster is kept for a fee "
        f"bump: got a fee of {format_amount(assembled.fee)}, "
        f"expected at least {format_amount(min_fee)}",
        hint=hint,
    )


def _check_fits(cluster: ClusterSize, vsize: int, *, is_fee_bump: bool) -> None:
    """Raise `ChainFull` if nodes would reject another transaction of `vsize` vB."""
    if cluster_limits.has_room(cluster, vsize):
        return
    hint = WAIT_FOR_BLOCK_HINT
    if is_fee_bump:
        hint += '; or, if the last one is yours, raise its fee with by="replacement"'
    raise ChainFull(
        f"{_describe_cluster(cluster)}, and another of {vsize:,} vB does not fit: nodes accept a "
        f"cluster of at most {MAX_CLUSTER_COUNT} transactions and {MAX_CLUSTER_VSIZE:,} vB",
        hint=hint,
    )


def _describe_cluster(cluster: ClusterSize) -> str:
    return f"{cluster.count} related transactions of {cluster.vsize:,} vB wait for a block"
