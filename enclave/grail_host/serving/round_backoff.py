"""Delays promises for a higher round, so that the previous round can end.

A round is a ballot: one attempt of the operators to agree. A promise is an operator's pledge to
vote in no lower round. If several users compete for the same output, each of them can start a
higher round before the previous round has ended. Without delays, they could interrupt each other
for ever. The delays are an exponential back-off with a maximum and random jitter. They use the
host's clock, and affect liveness only.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Iterable
from random import Random, SystemRandom

from grail.types import OutPoint

BASE_DELAY = 0.05
"""The shortest delay after a promise for round 1, in seconds. It doubles with each round."""

MAX_DELAY = 2.0
"""Maximum delay in seconds. A client that collects votes waits longer than this for an answer."""

MAX_OUTPOINTS = 4_096
"""Maximum number of outpoints in memory. The one with the oldest promise is dropped first."""


class RoundBackoff:
    """Remembers for each outpoint the last promise: its round and its time."""

    def __init__(self, rng: Random | None = None) -> None:
        self._rng = rng or SystemRandom()
        self._promised: OrderedDict[OutPoint, tuple[int, float]] = OrderedDict()

    async def wait(self, outpoints: Iterable[OutPoint], round_number: int) -> None:
        """Wait until the enclave may be asked for a promise for this round."""
        now = asyncio.get_running_loop().time()
        pauses = [0.0]
        for outpoint in outpoints:
            last_round, promised_at = self._promised.get(outpoint, (0, 0.0))
            if 0 < last_round < round_number:
                pauses.append(
                    promised_at + min(BASE_DELAY * 2.0 ** min(last_round, 20), MAX_DELAY) - now
                )
        delay = min(max(pauses), MAX_DELAY)
        if delay > 0:
            await asyncio.sleep(delay * self._rng.uniform(0.5, 1))

    def record_promise(self, outpoints: Iterable[OutPoint], round_number: int) -> None:
        """Remember that the enclave has made a promise for this round."""
        for outpoint in outpoints:
            last_round, _ = self._promised.pop(outpoint, (0, 0.0))
            self._promised[outpoint] = (
                max(last_round, round_number),
                asyncio.get_running_loop().time(),
            )
            if len(self._promised) > MAX_OUTPOINTS:
                self._promised.popitem(last=False)
