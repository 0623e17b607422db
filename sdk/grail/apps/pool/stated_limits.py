"""Compares a limit that the user has stated, such as `min_out`, with the quote."""

from __future__ import annotations

import math
from decimal import Decimal
from fractions import Fraction
from typing import SupportsIndex

from grail.calls.user_warnings import warn, warn_once
from grail.display import format_amount
from grail.display.amounts import Denomination, get_short_unit_label, to_denomination
from grail.errors import InvalidInput
from grail.user_input.quantities import make_number_hint


def format_limit(keyword: str, units: int, token: Denomination) -> str:
    """Format a limit as the user gave it. For a token with decimals, add what that means."""
    meaning = f" ({format_amount(units, token)})" if to_denomination(token).decimals else ""
    return f"{keyword}={units:,}{meaning}"


def format_argument(units: int, token: Denomination) -> str:
    """Format an amount as Python code."""
    return f'"{format_amount(units, token)}"' if to_denomination(token).decimals else str(units)


def check_minimum_scale(
    minimum: object, quoted: int, token: Denomination, keyword: str = "min_out"
) -> None:
    """Raise `InvalidInput` for a number below half of the quote that seems to count whole tokens.

    `minimum` is the value as the user gave it. An amount with a unit, such as "5 USD", always
    passes. So do the integers 0 and 1, which are stated on purpose.
    """
    if not token.decimals:
        return
    if isinstance(minimum, float | Decimal):
        units = math.ceil(minimum)
        is_mistake = minimum > 0 and units < max(quoted // 2, 2)
    elif isinstance(minimum, SupportsIndex | Fraction):
        units = int(minimum)
        is_mistake = 2 <= units < quoted // 2
    else:
        return
    if not is_mistake:
        return
    hint = f"write the minimum with its token, as in {format_argument(quoted * 99 // 100, token)}"
    error = InvalidInput(
        f"{keyword}: got {minimum}, which is only {format_amount(units, token)}, "
        f"expected a minimum near the quote of {format_amount(quoted, token)}",
        hint=make_number_hint(minimum, get_short_unit_label(token))
        if isinstance(minimum, float | Decimal)
        else hint,
    )
    raise error.with_code("missing_unit", token=token.name, minimum=units, quote=quoted)


def make_limit_warning(
    message: str, code: str, limit: int, quote: int, token: Denomination
) -> UserWarning:
    """Return a warning with the `details` from which the web UI builds its own text."""
    warning = UserWarning(message)
    name = to_denomination(token).name
    vars(warning)["details"] = {"code": code, "token": name, "limit": limit, "quote": quote}
    return warning


def warn_of_high_maximum(maximum: int, cost: int, token: Denomination) -> None:
    """Warn of a `max_in` that is more than twice what the trade costs now."""
    if maximum > 2 * cost + 1:
        message = (
            f"{format_limit('max_in', maximum, token)} is far above "
            f"the {format_amount(cost, token)} that this costs now: "
            "somebody who trades first may keep the difference. "
            f"Use max_in={format_argument(cost * 101 // 100 + 1, token)}"
        )
        warn_once(make_limit_warning(message, "high_maximum", maximum, cost, token), stacklevel=3)


def warn_of_low_minimum(
    minimum: int, quoted: int, token: Denomination, *, waits: bool = False, keyword: str = "min_out"
) -> None:
    """Warn of a minimum below half of the quote, which may lack a digit.

    A minimum of 1 accepts any price on purpose. It gets the warning only if the trade `waits`
    until somebody else fills it, as an order does.
    """
    if (waits or minimum > 1) and minimum < quoted // 2:
        message = (
            f"{format_limit(keyword, minimum, token)} is far below "
            f"the {format_amount(quoted, token)} that this gives now: "
            "somebody who trades first may keep the difference. "
            f"Use {keyword}={format_argument(quoted * 99 // 100, token)}"
        )
        warn(make_limit_warning(message, "low_minimum", minimum, quoted, token))
