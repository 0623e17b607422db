"""Limits how much each access token, and all strangers, may add to the enclave's keystore.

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

DAYS: Final = 30
"""Number of days in which a used-up quota refills."""

ADDRESSES: Final = 16
"""Strangers share the quota of one token. One IP address may use this fraction of it: 1/16."""


class KeystoreQuota:
    """Token buckets for the bytes that requesters add to the keystore."""

    def __init__(
        self,
        size: int = KEYSTORE_MEGABYTES * 1_000_000,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._size = size
        self._quota = Quota(size, size, clock, seconds=DAYS * 86_400)
        self._addresses = Quota(size, size // ADDRESSES, clock, seconds=DAYS * 86_400)

    async def take(self, requester: str, put: Frame, enclave: EnclaveClient) -> None:
        """Count the bytes by which a `keystore/put` would make the enclave's keystore grow.

        Raises `Refused` QuotaExceeded, `TooLarge`, `DecodeError` or `Unavailable`.
        """
        growth = await _growth(put, enclave)
        _take(self._quota, requester, growth, "this access token has used its", self._size)

    async def take_public(self, address: str, put: Frame, enclave: EnclaveClient) -> None:
        """Like `take`, for a caller without a token at this IP address."""
        growth = await _growth(put, enclave)
        share = self._size // ADDRESSES
        _take(self._addresses, address, growth, "this IP address has used its", share)
        try:
            _take(self._quota, "", growth, "callers without a token have used their", self._size)
        except Refused:
            self._addresses.charge(address, -growth)
            raise


async def _growth(put: Frame, enclave: EnclaveClient) -> int:
    entry = read(Entry, put.body, "entry")
    entry.check_size()  # enclaves of earlier versions do not check this
    known = (await enclave.ask(Frame(KEYSTORE_GET, bytes(entry.owner)))).unwrap()
    return len(entry.serialize()) - len(known or b"")


def _take(quota: Quota, requester: str, growth: int, who: str, size: int) -> None:
    if growth <= 0:
        return
    try:
        quota.take(requester, growth)
    except Refused as exc:
        raise Refused(
            exc.rule,
            f"{who} keystore quota of {size:,} bytes in {DAYS} days; the operator can raise the "
            "setting `keystore_megabytes`",
            hint=exc.hint,
        ) from exc
