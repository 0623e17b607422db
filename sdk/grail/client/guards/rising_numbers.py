"""Rejects a call if others have sharply raised a number that may be its sender's price or debt.

The default limit rejects a lower number under the sender's key, which protects balances and shares.
An app does not declare which direction is better, so a higher number can be a loss too.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from grail.client.guards.trade_limits import (
    MAX_SLIPPAGE,
    SEND_PREVIEW_HINT,
    Quoted,
    Written,
    find_min_slippage,
    make_stale_error,
)
from grail.display.amounts import replace_hint
from grail.errors import Refused

LARGE_RISE = 1_000
"""The largest rise that passes, in basis points. A larger `slippage` replaces it."""


def check_rises(
    expected: Quoted,
    current: Quoted,
    action: str,
    slippage: int,
    override_hint: str = "",
    *,
    advice: str = SEND_PREVIEW_HINT,
) -> None:
    """Raise `LimitMissed` for a large rise that may be a loss.

    `advice` says how to preview the call. `override_hint` replaces it for a call without previews.
    """
    check = partial(_raise_for_rise, expected, current, action)
    try:
        check(slippage)
    except Refused as error:
        needed = find_min_slippage(check)
        hint = f"{advice}; or allow it with slippage={needed} or --slippage {needed}"
        replace_hint(error, override_hint or hint)
        raise


def _raise_for_rise(expected: Quoted, current: Quoted, action: str, slippage: int) -> None:
    for name, before, after in _iter_doubtful_rises(expected, current, slippage):
        old, new = before.value or 0, after.value
        outcome = f"sets {name} to {new:,} instead of {old:,}"
        if after.is_update:
            old, new = before.change or 0, after.change
            outcome = f"changes {name} by {new:+,} instead of {old:+,}"
        message = (
            f"not sent: {action} now {outcome}, because the app's state has just changed. "
            "A higher price or debt would be a loss for you"
        )
        error = make_stale_error(message, new, old, has_decimals=current.has_decimals)
        raise error.with_code("limit_missed", entry=name, quoted=old, current=new)


def _iter_doubtful_rises(
    expected: Quoted, current: Quoted, slippage: int
) -> Iterator[tuple[str, Written, Written]]:
    if slippage >= MAX_SLIPPAGE:
        return
    current_writes = expected.align_writes(current, follow_counters=True)
    for name, before in expected.written.items():
        after = current_writes.get(name)
        if after is None or not before.is_own:
            continue
        if not _is_large_rise(before, after, slippage, current.height - expected.height):
            continue
        if _is_counted_id(before, after):
            continue
        if _find_recorded_amounts(expected, before) & _find_recorded_amounts(current, after):
            continue  # the limit has checked that amount itself
        is_price = bool(before.equal_fields & after.equal_fields)
        is_debt = _is_repayment(expected, before) and (after.change or 0) > 0
        if is_price or is_debt or not _is_only_proceeds(current, after):
            yield name, before, after


def _is_large_rise(before: Written, after: Written, slippage: int, blocks: int) -> bool:
    """Whether a number is far higher than quoted. It may count blocks, so it may rise with them."""
    if before.change is None or after.change is None or after.value is None:
        return False
    if after.value <= (before.value or 0):
        return False
    old: int = before.change if after.is_update else before.value or 0
    new: int = after.change if after.is_update else after.value
    return new - old > max(abs(old) * max(slippage, LARGE_RISE) // 10_000, blocks)


def _is_counted_id(before: Written, after: Written) -> bool:
    """Whether a number is the new coin's serial, or comes from a counter such as `next_id`."""
    ids = {(before.serial, after.serial)}
    for name in before.counters.keys() & after.counters.keys():
        old_count = before.counters[name]
        new_count = after.counters[name]
        ids |= {(old_count, new_count), (old_count - 1, new_count - 1)}
    return (before.value, after.value) in ids


def _find_recorded_amounts(quote: Quoted, write: Written) -> set[tuple[str, str]]:
    """Return the sender's amounts that equal a write, as in `self.claimed[who] += payout`."""
    number = write.change if write.is_update else write.value
    return {key for key, units in quote.own.items() if abs(units) == abs(number or 0)}


def _is_repayment(quote: Quoted, write: Written) -> bool:
    """Whether the sender pays to lower a number, which therefore is not what they buy."""
    return (write.change or 0) < 0 and any(units < 0 for units in quote.own.values())


def _is_only_proceeds(quote: Quoted, write: Written) -> bool:
    """Whether a number is all that the sender gets from the call, so that more is better."""
    if any(units > 0 for units in quote.own.values()):
        return False
    others = [other for other in quote.written.values() if other.is_own and other is not write]
    changes = [other.change or 0 for other in others if other.value != quote.height]
    if any(change > 0 for change in changes):
        return False
    return write.is_update or any(units < 0 for units in (*quote.own.values(), *changes))
