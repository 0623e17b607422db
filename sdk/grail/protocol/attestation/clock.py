"""Estimates the date in an enclave, from sources that the host cannot set (threats A11, R16).

The enclave does not know the exact time. It knows a span of time that contains the present. Three
sources determine this span:

- Readings: a security module states the time in an attestation document that also contains a nonce
  of this enclave. The enclave notes the time of its own monotonic clock twice: when it generates
  the nonce, and when the answer arrives. The module read its clock between these two moments. If
  the host delays the answer, the span of this reading only becomes wider.
- The chain: the median time past of the best header is at most two hours ahead of the present.
- The monotonic clock: it measures the time that has passed since each reading.

Up to f of the operators (the members) may send false readings. Each reading gives an earliest and a
latest possible time. The enclave discards the f highest of the earliest times, and its span begins
at the highest one that remains. Likewise it discards the f lowest of the latest times, and its span
ends at the lowest one that remains. If the present were outside this span, more than f readings
would be false.

With fewer than 2f+1 readings, the enclave uses only the reading of its own module. If that reading
is missing too, only the chain limits the date. docs/internals/attestation.md derives how far a
host can shift the span.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from grail.errors import AttestationInvalid
from grail.types import XOnlyKey

MODULE_SECONDS: Final = 2.0
"""Maximum error of an honest module's clock, in seconds. One second is for clocks that spread a
leap second over a day. The other second is for rounding, and for corrections of the clock."""
DRIFT: Final = 0.001
"""Maximum relative error of the monotonic clock's speed. Linux adjusts the speed by at most 500 ppm
(MAXFREQ in include/linux/timex.h), and the crystal is off by at most 100 ppm."""
CHAIN_AHEAD: Final = 7_200.0
"""Maximum number of seconds by which a block's time may be ahead of the present (consensus,
MAX_FUTURE_BLOCK_TIME)."""
MAX_READINGS: Final = 1_024
"""Maximum number of stored readings, including those of enclaves that are not members yet."""


@dataclass(frozen=True, slots=True)
class Span:
    """A span of time that contains the present, in seconds since 1970. By default, all time."""

    low: float = -math.inf
    high: float = math.inf

    def __str__(self) -> str:
        return f"{_format_date(self.low)} to {_format_date(self.high)} UTC"


@dataclass(frozen=True, slots=True)
class Reading:
    """The `time` that a security module stated for a nonce, in seconds since 1970.

    `asked` and `answered` are times of this enclave's monotonic clock: when it generated the nonce,
    and when the answer arrived.
    """

    time: float
    asked: float
    answered: float

    def span(self, now: float) -> Span:
        """Return the span that contains the present if the module is honest.

        `now` is the present time of the monotonic clock.
        """
        return Span(
            self.time - MODULE_SECONDS + (now - self.answered) * (1 - DRIFT),
            self.time + MODULE_SECONDS + (now - self.asked) * (1 + DRIFT),
        )


class Clock:
    """One enclave's estimate of the date. `monotonic` returns the seconds of a monotonic clock."""

    def __init__(self, own: XOnlyKey, monotonic: Callable[[], float]) -> None:
        self._own = own
        self._monotonic = monotonic
        self._readings: dict[XOnlyKey, Reading] = {}
        self._members: frozenset[XOnlyKey] = frozenset()
        self._liars = 0
        self._median = -math.inf

    def follow(self, members: Iterable[XOnlyKey], liars: int) -> None:
        """Use the readings of these members. At most `liars` of the readings may be false."""
        self._members, self._liars = frozenset(members), liars

    def note(self, key: XOnlyKey, reading: Reading) -> None:
        """Store the reading of a verified document. It replaces the last reading of that operator.

        If a new reading of this enclave's own module contradicts the last one, then either the
        monotonic clock stood still, or the module's clock was changed. All earlier readings are
        then deleted.
        """
        before = self._readings.get(key) if key == self._own else None
        if before is not None and not _spans_overlap(
            before.span(reading.answered), reading.span(reading.answered)
        ):
            self._readings.clear()
        is_full = len(self._readings) >= MAX_READINGS and key not in self._readings
        if is_full and key != self._own:
            non_members = self._readings.keys() - self._members - {self._own}
            if key not in self._members or not non_members:
                return
            del self._readings[min(non_members)]
        self._readings[key] = reading

    def follow_chain(self, median: int) -> None:
        """Set the median time past of the heaviest known chain."""
        self._median = float(median)

    def span(self) -> Span:
        """Return the span that contains the present.

        If too many readings are false, `low` can be higher than `high`.
        """
        now = self._monotonic()
        span = self._estimate_span(now)
        # Ignore the chain if its time is later than the readings allow.
        earliest = self._median - CHAIN_AHEAD
        return Span(max(span.low, earliest), span.high) if earliest <= span.high else span

    def _estimate_span(self, now: float) -> Span:
        """Return the span from the members' readings, or else from this enclave's own reading."""
        spans = [each.span(now) for key, each in self._readings.items() if key in self._members]
        if len(spans) > 2 * self._liars:
            return Span(
                sorted((each.low for each in spans), reverse=True)[self._liars],
                sorted(each.high for each in spans)[self._liars],
            )
        own = self._readings.get(self._own)
        return Span() if own is None else own.span(now)

    def check(self, reading: Reading) -> None:
        """Raise `AttestationInvalid` if the reading's document cannot be from the present.

        The reading of an honest module always passes, because its span and this enclave's span both
        contain the present.
        """
        claimed, expected = reading.span(self._monotonic()), self.span()
        if claimed.high < expected.low:
            raise AttestationInvalid(
                "TimeBehind",
                "the document is older than its nonce",
                **_describe_mismatch(reading, expected),
            )
        if claimed.low > expected.high:
            raise AttestationInvalid(
                "TimeAhead",
                "the document is dated in the future",
                **_describe_mismatch(reading, expected),
            )

    @property
    def latest(self) -> float:
        """The highest timestamp that the enclave accepts in the header of a new block."""
        return self.span().high + CHAIN_AHEAD


def _spans_overlap(one: Span, two: Span) -> bool:
    return one.low <= two.high and two.low <= one.high


def _describe_mismatch(reading: Reading, expected: Span) -> dict[str, str]:
    return {
        "got": _format_date(reading.time),
        "expected": str(expected),
        "hint": "the expected time comes from the members' security modules; if this machine's "
        "clock is wrong, start the enclave on another instance",
    }


def _format_date(seconds: float) -> str:
    if not 0 <= seconds < 253_402_300_800:  # a calendar has years up to 9999
        return "any time"
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S}"
