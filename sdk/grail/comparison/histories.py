"""Prepares real prices for `resample`, which joins random stretches of their moves.

That is right only if each move takes the same time, and if no move undoes an earlier one. So a move
across a gap in the times is omitted, and a pegged price is rejected.
"""

from __future__ import annotations

import math
import statistics
from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import pairwise
from typing import Any

from grail.calls.user_warnings import warn
from grail.comparison.price_series import PriceSeries
from grail.errors import InvalidInput

INTERVAL_TOLERANCE = 0.25
"""Two rows are one step apart if their interval is within this share of the median interval."""

MIN_PEG_ROWS = 100
"""Fewer prices cannot show whether they are pegged."""

MAX_PEG_SPREAD = 0.01
"""Log prices are pegged if their variance is below this share of the sum of their squared moves.

For a random walk, the share has the Cramér-von Mises distribution: its mean is 1/6, and it is below
this limit in about one of 100,000 walks.
"""


def prepare_histories(paths: Mapping[Any, PriceSeries]) -> dict[Any, list[float]]:
    """Return each token's prices without gaps. All paths have the same times, or none.

    Raises `InvalidInput` for a pegged price, and for rows without a usual interval.
    """
    for token, series in paths.items():
        _check_not_pegged(token, series)

    times = next(iter(paths.values())).times
    gaps = _find_gaps(times) if times else set()
    return {token: _omit_moves(series, gaps) for token, series in paths.items()}


def _check_not_pegged(token: object, prices: Sequence[float]) -> None:
    if len(prices) < MIN_PEG_ROWS:
        return
    logs = [*map(math.log, prices)]
    mean = statistics.fmean(logs)
    variance = statistics.fmean((log - mean) ** 2 for log in logs)
    squared_moves = math.fsum((after - before) ** 2 for before, after in pairwise(logs))
    if variance >= MAX_PEG_SPREAD * squared_moves:
        return

    subject = "the price" if token is None else token
    name = "USDC" if token is None else token
    raise InvalidInput(
        f"resample: {subject} looks pegged: it keeps returning to about {math.exp(mean):.4g}, "
        "but a resampled path would drift away",
        hint="omit it here, and give it a constant path inside a study's function, as in "
        f'prices | {{"{name}": [1] * (steps + 1)}}; or break its peg with '
        "random_walk(steps, volatility=0, shocks={12: -0.1})",
    )


def _find_gaps(times: Sequence[datetime]) -> set[int]:
    """Return the rows whose next row is not one usual interval later, and warn of them."""
    intervals = [after - before for before, after in pairwise(times)]
    usual = sorted(intervals)[(len(intervals) - 1) // 2]
    tolerance = usual * INTERVAL_TOLERANCE
    gaps = {row for row, interval in enumerate(intervals) if abs(interval - usual) > tolerance}
    if not usual or 2 * len(gaps) >= len(intervals):
        raise InvalidInput(
            f"resample: the rows have no usual interval: the median is {usual}, "
            f"and {len(gaps):,} of {len(intervals):,} intervals differ from it",
            hint="use rows with a fixed interval, or pass list(prices) to make each row a step",
        )

    if gaps:
        longest = max(sorted(gaps), key=intervals.__getitem__)
        warn(
            UserWarning(
                f"resample: {len(gaps):,} of {len(intervals):,} moves are omitted, because their "
                f"rows are not {usual} apart; the longest gap is {intervals[longest]}, "
                f"after {times[longest]:%Y-%m-%d %H:%M}"
            )
        )
    return gaps


def _omit_moves(prices: Sequence[float], rows: set[int]) -> list[float]:
    """Return prices that make all moves except those that start at these rows."""
    if not rows:
        return [*map(float, prices)]
    kept_prices = [float(prices[0])]
    for row, (before, after) in enumerate(pairwise(prices)):
        if row not in rows:
            kept_prices.append(kept_prices[-1] * after / before)
    return kept_prices
