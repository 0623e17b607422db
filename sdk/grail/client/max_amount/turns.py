"""Runs a search in the event loop, and pauses it so that the loop's other tasks go on.

A worker thread would not do: trials read the ledger and the app's maps, which the loop changes,
and a browser's Python has no threads.
"""

from __future__ import annotations

import time
from collections.abc import Callable

import anyio

from grail.client.max_amount.trials import Trial, TrialEffects
from grail.errors import InvalidInput, Unsatisfied

TURN_SECONDS = 0.05
"""Time after which a search starts no further trial before it has paused."""

PAUSE_SECONDS = 0.005
"""Length of a pause. A request takes several rounds of the loop, so one round is too short."""


class _TurnEnded(Exception):
    """Interrupts a search."""


async def search_in_turns[T](search: Callable[[Trial], T], run_trial: Trial) -> T:
    """Return `search(run_trial)`. It must choose its trials from their results alone.

    After a pause, the search starts again, and gets the results of its earlier trials from a cache.
    """
    results = dict[int, TrialEffects | Unsatisfied | InvalidInput]()
    turn_end: float | None = None

    def run_cached(amount: int) -> TrialEffects:
        nonlocal turn_end
        if amount not in results:
            if turn_end is None:
                turn_end = time.monotonic() + TURN_SECONDS
            elif time.monotonic() >= turn_end:
                raise _TurnEnded
            try:
                results[amount] = run_trial(amount)
            except (Unsatisfied, InvalidInput) as error:
                results[amount] = error
        result = results[amount]
        if isinstance(result, Exception):
            raise result
        return result

    while True:
        try:
            return search(run_cached)
        except _TurnEnded:
            turn_end = None
        await anyio.sleep(PAUSE_SECONDS)
