"""Reads a span of time that a caller gives in blocks or in days."""

from __future__ import annotations

import math
from decimal import Decimal
from numbers import Real

from grail.display.user_input import as_given, whole
from grail.errors import InvalidInput, WrongArguments

BLOCKS_PER_DAY = 144

_HINT = "write net.travel(1_008), or net.travel(days=7)"


def read_travel_blocks(blocks: object, days: object) -> int:
    """Return the blocks for the arguments of `travel`. Days are rounded to the nearest block."""
    if (blocks is None) == (days is None):
        got = "neither blocks nor days" if days is None else "both blocks and days"
        raise WrongArguments(f"travel: got {got}, expected one of them", hint=_HINT)
    if days is None:
        return whole(blocks, "blocks")
    if isinstance(days, bool) or not isinstance(days, Real | Decimal):
        raise WrongArguments(f"days: got {as_given(days)}, expected a number", hint=_HINT)
    exact_blocks = float(days) * BLOCKS_PER_DAY
    if not 0 <= exact_blocks < math.inf:
        raise InvalidInput(
            f"days: got {as_given(days)}, expected a finite number of 0 or more",
            hint="to go back in time: net.revert(snapshot)",
        )
    return round(exact_blocks)
