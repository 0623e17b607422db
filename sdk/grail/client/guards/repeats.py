"""Checks a repeated call against its own limits.

Limits are no part of a call's identity, so a repeat may ask for more than the first call got.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.client.exchanges.swap_order import Order
from grail.client.guards.total_limits import TotalLimits
from grail.client.guards.trade_limits import make_stale_error
from grail.client.together.receipts import Gain, SwapReceipt
from grail.display import format_amount
from grail.draft.fee_limit import FeeLimit
from grail.payments.receipt import Receipt
from grail.wallet.names import Labels

_REPEAT_HINT = (
    "omit the limit to get that call's receipt, which pays nothing more; or pass a new key "
    "(once=, --once) to make another call"
)


def check_repeated_swap(order: Order, receipt: SwapReceipt, labels: Labels) -> None:
    """Run `check_repeat` for a swap's `min_out` or `max_in`."""
    if order.bound is None:
        return
    paid_token, taken_token = receipt.names
    if order.buying:
        token, units, minimum = paid_token, -receipt.amount_in, -order.bound
    else:
        token, units, minimum = taken_token, receipt.amount_out, order.bound
    limits = TotalLimits(FeeLimit(None), None, {token: minimum})
    check_repeat(limits, receipt, [({token: units}, 0)], labels)


def check_repeat(
    limits: TotalLimits, receipt: Receipt, gains: Sequence[Gain], labels: Labels
) -> None:
    """Raise `LimitMissed` if a sent transaction, whose steps gave `gains`, misses a minimum.

    Only an earlier call's transaction can, since a new one is checked before it is sent.
    """
    if (missed := limits.find_missed_minimum(gains)) is None:
        return
    token = labels.denominations.get_denomination(missed.token)
    txid = vars(receipt).get("txid")  # a simulated call has none
    message = (
        f"already sent{f' as {txid}' if txid else ''}: an earlier call with other limits "
        f"{'paid' if missed.units < 0 else 'got'} {format_amount(abs(missed.units), token)}, "
        f"but you {'pay at most' if missed.minimum < 0 else 'want at least'} "
        f"{format_amount(abs(missed.minimum), token)}"
    )
    current, bound, name = missed.units, missed.minimum, "minimum"
    if missed.minimum < 0:
        current, bound, name = -current, -bound, "maximum"
    error = make_stale_error(message, current, bound, _REPEAT_HINT, has_decimals=token.decimals > 0)
    raise error.with_code("limit_missed", token=token.name, current=current, **{name: bound})
