"""Estimates the present time, which an enclave needs to check block headers and attestations.

The sources are the security modules (the devices that sign attestation documents) of the enclave
and of its peers (docs/internals/attestation.md).
"""

from __future__ import annotations

import math
import secrets
import sys
import time
from collections.abc import Callable, Sequence
from typing import Final

from grail.bitcoin.spv import HeaderChain
from grail.errors import AttestationInvalid, DecodeError, Unavailable
from grail.protocol.attestation.clock import Clock, Reading, Span
from grail.protocol.attestation.verifier import NONCE_BYTES, NONCE_SECONDS, Policy, answered
from grail.protocol.links.identity import Own
from grail.types import XOnlyKey

OWN_SECONDS: Final = 3_600.0
"""Number of seconds after which the enclave asks its security module for the time again."""


def seconds() -> float:
    """Return monotonic seconds. On Linux, the time in which the machine sleeps is included.

    If that time were left out, old messages would look fresh after the machine wakes up.
    """
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


class Dates:
    """One enclave's knowledge of the date."""

    def __init__(
        self, own: Own, policy: Callable[[], Policy], monotonic: Callable[[], float]
    ) -> None:
        self._own = own
        self._policy = policy
        self._monotonic = monotonic
        self._clock = Clock(own.keys.public, monotonic)
        self._next_request_at = -math.inf
        self._last_request_at = -math.inf

    def renew(self) -> None:
        """Ask the security module for the time, if its last answer is old."""
        if self._monotonic() >= self._next_request_at:
            self._read_module_time()

    def _read_module_time(self) -> None:
        sent_at, nonce = self._monotonic(), secrets.token_bytes(NONCE_BYTES)
        self._last_request_at, self._next_request_at = sent_at, sent_at + NONCE_SECONDS
        try:
            raw = self._own.module.document(nonce, None, None)
            document = answered(raw, nonce, self._policy())
        except (AttestationInvalid, DecodeError, Unavailable):
            return  # no valid answer: ask again later
        received_at = self._monotonic()
        self._next_request_at = received_at + OWN_SECONDS
        self._clock.note(
            self._own.keys.public, Reading(document.timestamp / 1_000, sent_at, received_at)
        )

    def take(self, key: XOnlyKey, reading: Reading) -> None:
        """Record a reading: the time that the security module of a peer stated.

        Raises `AttestationInvalid` TimeBehind or TimeAhead if the time cannot be the present. The
        reading is recorded even then, so that a quorum of such readings can correct this enclave's
        clock. Fewer readings cannot change the clock.
        """
        self.renew()
        self._clock.note(key, reading)
        try:
            self._clock.check(reading)
        except AttestationInvalid:
            if self._monotonic() - self._last_request_at < NONCE_SECONDS:
                raise
            # Perhaps this enclave's own clock stood still, so ask its security module. Do that at
            # most once a minute, so that refused peers cannot cause much work.
            self._read_module_time()
            self._clock.note(key, reading)
            self._clock.check(reading)

    def check_recent(self, time: float, within: float) -> None:
        """Raise `AttestationInvalid` unless a document's `time` is in the last `within` seconds."""
        self.renew()
        now = self._monotonic()
        self._clock.check(Reading(time, now - within, now))

    def follow(self, members: Sequence[XOnlyKey], quorum: int) -> None:
        """Use the readings of these n members. Up to n - quorum of the readings may be false."""
        self._clock.follow(members, len(members) - quorum)

    def follow_chain(self, headers: HeaderChain) -> None:
        """Note the chain's median time after new blocks."""
        median = headers.median_time
        if median is not None:
            self._clock.follow_chain(median)

    @property
    def latest(self) -> float:
        """The latest time that a header may have: two hours after the latest possible present."""
        self.renew()
        return self._clock.latest

    def latest_for(self, time: float) -> float:
        """Return `latest`, for a batch of headers whose highest timestamp is `time`.

        If `time` is later than allowed, this enclave's clock may have stopped for a while. So the
        security module is asked first. Only this enclave's own host sends headers, so strangers
        cannot cause this extra work.
        """
        if time > self.latest:
            self._read_module_time()
        return self._clock.latest

    @property
    def span(self) -> Span:
        """The earliest and the latest possible present time."""
        self.renew()
        return self._clock.span()
