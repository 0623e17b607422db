"""Limits the number of requests and bytes per minute for each requester."""

from __future__ import annotations

import math
import time
from collections.abc import Callable

from grail.errors import Refused
from grail.runtime.lru import Bounded

MAX_REQUESTERS = 4_096
"""Maximum number of requesters in memory. The least recently seen requester is dropped first."""

MINUTE = 60.0


class Quota:
    """Token buckets for each requester's requests and bytes. They refill within `seconds`."""

    def __init__(
        self,
        requests: int,
        size: int,
        clock: Callable[[], float] = time.monotonic,
        *,
        seconds: float = MINUTE,
    ) -> None:
        self._capacities = (float(requests), float(size))
        self._clock = clock
        self._seconds = seconds
        self._buckets: Bounded[str, tuple[float, float, float]] = Bounded(MAX_REQUESTERS)

    def consume(self, requester: str, size: int) -> None:
        """Count a request of `size` bytes. Raises `Refused` QuotaExceeded."""
        now = self._clock()
        levels = self._compute_bucket_levels(requester, now)
        costs = (1.0, float(size))
        waits = [
            (cost - level) / capacity * self._seconds
            for cost, level, capacity in zip(costs, levels, self._capacities, strict=True)
            if cost > level
        ]
        charges = (0.0, 0.0) if waits else costs
        self._buckets.put(requester, (now, levels[0] - charges[0], levels[1] - charges[1]))
        if waits:
            raise Refused(
                "QuotaExceeded",
                "this requester has exceeded its quota per minute",
                hint=f"wait {math.ceil(max(waits))} s",
            )

    def charge(self, requester: str, size: int) -> None:
        """Count the bytes of an answer. A requester in debt is refused until the bucket refills."""
        now = self._clock()
        requests, bytes_left = self._compute_bucket_levels(requester, now)
        self._buckets.put(requester, (now, requests, bytes_left - size))

    def get_remaining_bytes(self, requester: str) -> int:
        """Return the bytes that a requester may still use."""
        return max(0, int(self._compute_bucket_levels(requester, self._clock())[1]))

    def _compute_bucket_levels(self, requester: str, now: float) -> list[float]:
        updated_at, *levels = self._buckets.get(requester) or (now, *self._capacities)
        return [
            min(capacity, level + capacity * (now - updated_at) / self._seconds)
            for capacity, level in zip(self._capacities, levels, strict=True)
        ]
