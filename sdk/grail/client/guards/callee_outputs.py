"""Limits the outputs that apps behind an interface make a call's sender pay for.

Neither `pay=` nor the operators count the sats that carry an output (threat G26).
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.client.guards.trade_limits import make_stale_error
from grail.display import format_amount
from grail.draft.draft import CARRIER

DEFAULT_OUTPUT_LIMIT = 16
"""How many new outputs of unknown callees a sender pays for unasked: two actions' payments."""


def check_output_cost(
    label: str, output_counts: Sequence[int], fee: int, fee_limit: int | None
) -> None:
    """Raise `LimitMissed` if the outputs cost more than the default, and than `fee_limit` leaves.

    `output_counts` has a number for each step that the user has not previewed.
    """
    sats = CARRIER * sum(output_counts)
    max_sats = max(CARRIER * DEFAULT_OUTPUT_LIMIT * len(output_counts), (fee_limit or 0) - fee)
    if sats > max_sats:
        raise make_stale_error(
            f"{label} calls apps through an interface that take {format_amount(sats)} of "
            "yours for their "
            f"outputs, expected at most {max_sats:,}",
            sats,
            max_sats,
            f"nothing was sent. Check a preview, and send it; or allow these sats and the fee "
            f"with fee_limit={sats + fee}, or --fee-limit",
        )
