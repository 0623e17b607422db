"""The fee rate that a transaction pays by default, from the node's estimate and its minimum."""

from __future__ import annotations

from grail.errors import DecodeError, InvalidInput, NodeError, NodeUnfit
from grail.node.node import Node
from grail.node.rpc_answer import RpcFields

FEE_RATE = 2
"""The fee rate in sat/vB if the node has no estimate. It is enough while blocks have room."""

MAX_RATE = 1_000
"""The highest rate in sat/vB for a payer without a session, whose network would set the limit."""

CONFIRMATION_TARGET = 6
"""Number of blocks within which a transaction should confirm: the default of Core's wallet."""

TOLERANCE = 100
"""Sats per 1,000 vB of an estimate that are not rounded up. Transactions pay a little more than
their rate, so on a quiet chain the wallets' own payments would raise the estimate step by step."""


def round_up_to_sat_per_vb(minimum: int) -> int:
    """Return the lowest whole sat/vB that a node accepts. `minimum` is in sats per 1,000 vB."""
    return max(1, -(-minimum // 1_000))


def compute_default_rate(minimum: int, estimate: int | None) -> int:
    """Return the sat/vB to pay. The node's `minimum` and `estimate` are in sats per 1,000 vB.

    If the minimum decides, the result has a margin, because a full mempool raises its minimum.
    """
    target_rate = FEE_RATE if estimate is None else round_up_to_sat_per_vb(estimate - TOLERANCE)
    # Core's estimate is never below the minimum, so a raised minimum shows as an equal estimate.
    is_raised = estimate is not None and estimate <= minimum and minimum > FEE_RATE * 1_000
    return target_rate if minimum <= target_rate * 1_000 and not is_raised else minimum // 1_000 + 2


async def fetch_fee_estimate(node: Node) -> int | None:
    """Return the node's estimate in sats per 1,000 vB. Raises `Unavailable`.

    Returns None if the node has seen too few transactions, or does not offer the call to this user.
    """
    try:
        reply = RpcFields(
            "estimatesmartfee", await node.call("estimatesmartfee", CONFIRMATION_TARGET)
        )
        rate = reply.sats("feerate") if reply.has("feerate") else 0
    except (NodeError, NodeUnfit, DecodeError):
        return None
    return rate if rate > 0 else None


def check_fee_rate(rate: int, minimum: int, maximum: int, default: int) -> None:
    """Raise `InvalidInput` unless the rate that a user has asked for is within these limits."""
    if not minimum <= rate <= maximum:
        raise InvalidInput(
            f"fee rate of {rate:,} sat/vB, "
            f"expected {minimum:,} (the current minimum) to {maximum:,}",
            hint="the rate is in sats per vbyte. Omit fee_rate= or --fee-rate to pay the "
            f"usual {default:,} sat/vB",
        )


async def resolve_fee_rate(node: Node, requested_rate: int | None = None) -> int:
    """Return the sat/vB to pay at a node: the user's rate, or the usual one.

    This is for a payer without a session. Raises `InvalidInput` for a rate outside the limits.
    """
    minimum = (await node.getmempoolinfo()).least
    default = min(compute_default_rate(minimum, await fetch_fee_estimate(node)), MAX_RATE)
    if requested_rate is None:
        return default
    check_fee_rate(requested_rate, round_up_to_sat_per_vb(minimum), MAX_RATE, default)
    return requested_rate
