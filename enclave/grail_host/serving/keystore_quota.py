"""Limits how much each access token, and all anonymous callers, may add to the keystore.

Nothing deletes an entry (a user's stored secret). The enclave cannot tell requesters apart, so its
host counts what each of them adds.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from grail.errors import Refused
from grail.protocol.keystore.entry import Entry
from grail.protocol.requests.frames import KEYSTORE_GET, Frame
from grail.wire import read
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.settings import KEYSTORE_MEGABYTES
from grail_host.serving.quota import Quota

QUOTA_DAYS: Final = 30
"""Number of days in which a used-up quota refills."""

ADDRESS_SHARE_DIVISOR: Final = 16
"""Strangers share the quota of one token. One IP address may use this fraction of it: 1/16."""


class KeystoreQuota:
    """Token buckets for the bytes that requesters add to the keystore."""

    def __init__(
        self,
        size: int = KEYSTORE_MEGABYTES * 1_000_000,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._size = size
        self._quota = Quota(size, size, clock, seconds=QUOTA_DAYS * 86_400)
        self._addresses = Quota(
            size, size // ADDRESS_SHARE_DIVISOR, clock, seconds=QUOTA_DAYS * 86_400
        )

    async def consume(self, requester: str, put: Frame, enclave: EnclaveClient) -> None:
        """Count the bytes by which a `keystore/put` would make the enclave's keystore grow.

        Raises `Refused` QuotaExceeded, `TooLarge`, `DecodeError` or `Unavailable`.
        """
        growth = await _measure_keystore_growth(put, enclave)
        _consume_quota(self._quota, requester, growth, "this access token has used its", self._size)

    async def consume_anonymous(self, address: str, put: Frame, enclave: EnclaveClient) -> None:
        """Like `consume`, for a caller without a token at this IP address."""
        growth = await _measure_keystore_growth(put, enclave)
        share = self._size // ADDRESS_SHARE_DIVISOR
        _consume_quota(self._addresses, address, growth, "this IP address has used its", share)
        try:
            _consume_quota(
                self._quota, "", growth, "callers without a token have used their", self._size
            )
        except Refused:
            self._addresses.charge(address, -growth)
            raise


async def _measure_keystore_growth(put: Frame, enclave: EnclaveClient) -> int:
    entry = read(Entry, put.body, "entry")
    entry.check_size()  # enclaves of earlier versions do not check this
    stored_entry = (await enclave.ask(Frame(KEYSTORE_GET, bytes(entry.owner)))).unwrap()
    return len(entry.serialize()) - len(stored_entry or b"")


def _consume_quota(
    quota: Quota, requester: str, growth: int, message_prefix: str, size: int
) -> None:
    if growth <= 0:
        return
    try:
        quota.consume(requester, growth)
    except Refused as exc:
        raise Refused(
            exc.rule,
            f"{message_prefix} keystore quota of {size:,} bytes in {QUOTA_DAYS} days; "
            "the operator can raise the setting `keystore_megabytes`",
            hint=exc.hint,
        ) from exc
