"""Tells the user what a wallet's call with "max" leaves behind, on every kind of network."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from grail.client.guards.leaf_values import collect_numbers, iter_row_leaves
from grail.contract.datatypes.abi.scalars import OWNER
from grail.contract.datatypes.maps.journal import MapShape
from grail.contract.execution.plain.stored import Content
from grail.display import format_amount
from grail.display.amounts import Denomination
from grail.errors import InsufficientFunds
from grail.runtime.web_wording import add_web_wording


def describe_entries(app_name: str, shape: MapShape, entries: Content, owner: int) -> Iterator[str]:
    """Yield a text if entries of a map name an owner. A set or a zero value holds no money."""
    if shape.is_set:
        return
    zeros = shape.zeros
    rows = ((*key, *value) for key, value in entries.items() if value != zeros)
    count = sum(
        owner in collect_numbers(iter_row_leaves(shape.columns, row), OWNER) for row in rows
    )
    if count:
        noun = "entry" if count == 1 else "entries"
        yield f"{count:,} {noun} in the map {shape.name} of {app_name}"


MAX_NAMED = 8
"""Maximum number of holdings in a warning. Anybody can send a wallet more tokens."""

NOT_TAKEN = "that the swap does not take"

_BALANCE_HINT = add_web_wording(
    "check wallet.balance(): nothing was paid",
    web="get some first, such as by a swap or a deposit: nothing was paid",
)

RESERVED = "in coins of other unfinished calls"

RESERVED_HINT = add_web_wording(
    "finish those calls with wallet.retry(), or cancel them with wallet.give_up()",
    web="wait for those calls, or retry or cancel them under Pending calls",
)


def describe_remainder(token: Denomination, units_by_reason: dict[str, int]) -> str:
    """Return a sentence about the units that stay in the wallet, or "" if none stay."""
    parts = [
        f"{format_amount(units, token)} {why}"
        for why, units in units_by_reason.items()
        if units > 0
    ]
    return f'"max" leaves {", and ".join(parts)}.' if parts else ""


def describe_stranded(holdings: Sequence[str]) -> str:
    """Return the warning for a wallet that pays all its sats and keeps these, or ""."""
    if not holdings:
        return ""
    more = f"; and {len(holdings) - MAX_NAMED:,} more" if len(holdings) > MAX_NAMED else ""
    return (
        f"This pays only plain sats. The wallet keeps {'; '.join(holdings[:MAX_NAMED])}{more}. "
        "Moving these may need sats for fees: move them first, or fund the wallet again later."
    )


def make_empty_error(token: Denomination, remainder: str = "", hint: str = "") -> InsufficientFunds:
    """Return the error for a "max" that stands for nothing."""
    message = f'got "max", but the wallet has no {token.symbol} that it can spend now. {remainder}'
    return InsufficientFunds(message.rstrip(". "), hint=hint or _BALANCE_HINT, token=token.name)
