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
        self._full = (float(requests), float(size))
        self._clock = clock
        self._seconds = seconds
        self._left: Bounded[str, tuple[float, float, float]] = Bounded(MAX_REQUESTERS)

    def take(self, requester: str, size: int) -> None:
        """Count a request of `size` bytes. Raises `Refused` QuotaExceeded."""
        now = self._clock()
        filled = self._filled(requester, now)
        wanted = (1.0, float(size))
        short = [
            (want - had) / full * self._seconds
            for want, had, full in zip(wanted, filled, self._full, strict=True)
            if want > had
        ]
        taken = (0.0, 0.0) if short else wanted
        self._left.put(requester, (now, filled[0] - taken[0], filled[1] - taken[1]))
        if short:
            raise Refused(
                "QuotaExceeded",
                "this requester has exceeded its quota per minute",
                hint=f"wait {math.ceil(max(short))} s",
            )

    def charge(self, requester: str, size: int) -> None:
        """Count the bytes of an answer. A requester in debt is refused until the bucket refills."""
        now = self._clock()
        requests, left = self._filled(requester, now)
        self._left.put(requester, (now, requests, left - size))

    def left(self, requester: str) -> int:
        """Return the bytes that a requester may still use."""
        return max(0, int(self._filled(requester, self._clock())[1]))

    def _filled(self, requester: str, now: float) -> list[float]:
        before, *left = self._left.get(requester) or (now, *self._full)
        return [
            min(full, had + full * (now - before) / self._seconds)
            for full, had in zip(self._full, left, strict=True)
        ]
