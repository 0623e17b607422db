"""The fee rate that a transaction pays by default, from the node's estimate and its minimum."""

from __future__ import annotations

from grail.errors import DecodeError, InvalidInput, NodeError, NodeUnfit
from grail.node.node import Node
from grail.node.rpc_answer import Fields

FEE_RATE = 2
"""The fee rate in sat/vB if the node has no estimate. It is enough while blocks have room."""

MOST = 1_000
"""The highest rate in sat/vB for a payer without a session, whose network would set the limit."""

TARGET = 6
"""Number of blocks within which a transaction should confirm: the default of Core's wallet."""

TOLERANCE = 100
"""Sats per 1,000 vB of an estimate that are not rounded up. Transactions pay a little more than
their rate, so on a quiet chain the wallets' own payments would raise the estimate step by step."""


def lowest(minimum: int) -> int:
    """Return the lowest whole sat/vB that a node accepts. `minimum` is in sats per 1,000 vB."""
    return max(1, -(-minimum // 1_000))


def usual(minimum: int, estimate: int | None) -> int:
    """Return the sat/vB to pay. The node's `minimum` and `estimate` are in sats per 1,000 vB.

    If the minimum decides, the result has a margin, because a full mempool raises its minimum.
    """
    wanted = FEE_RATE if estimate is None else lowest(estimate - TOLERANCE)
    # Core's estimate is never below the minimum, so a raised minimum shows as an equal estimate.
    is_raised = estimate is not None and estimate <= minimum and minimum > FEE_RATE * 1_000
    return wanted if minimum <= wanted * 1_000 and not is_raised else minimum // 1_000 + 2


async def estimate(node: Node) -> int | None:
    """Return the node's estimate in sats per 1,000 vB. Raises `Unavailable`.

    Returns None if the node has seen too few transactions, or does not offer the call to this user.
    """
    try:
        answer = Fields("estimatesmartfee", await node.call("estimatesmartfee", TARGET))
        found = answer.sats("feerate") if answer.has("feerate") else 0
    except (NodeError, NodeUnfit, DecodeError):
        return None
    return found if found > 0 else None


def check(asked: int, least: int, most: int, default: int) -> None:
    """Raise `InvalidInput` unless the rate that a user has asked for is within these limits."""
    if not least <= asked <= most:
        raise InvalidInput(
            f"fee rate of {asked:,} sat/vB, expected {least:,} (the least that is accepted now) to "
            f"{most:,}",
            hint=f"the rate is for each byte. Leave out fee_rate= or --fee-rate to pay the usual "
            f"{default:,} sat/vB",
        )


async def rate_at(node: Node, asked: int | None = None) -> int:
    """Return the sat/vB to pay at a node: the user's rate, or the usual one.

    This is for a payer without a session. Raises `InvalidInput` for a rate outside the limits.
    """
    minimum = (await node.getmempoolinfo()).least
    default = min(usual(minimum, await estimate(node)), MOST)
    if asked is None:
        return default
    check(asked, lowest(minimum), MOST, default)
    return asked
