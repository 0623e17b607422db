"""Stores why the web UI's latest calls have failed, so that a reason outlives the server.

No decision depends on this log. So a corrupt file counts as empty, and a failed write is ignored.
"""

from __future__ import annotations

from contextlib import suppress
from hashlib import sha256

import msgspec

from grail.errors import GrailError
from grail.storage.store import FAILED_CALLS, Store
from grail.web.error_texts import ErrorText

MAX_FAILURES = 100
"""Maximum number of calls in the log. The oldest one is deleted first."""


class FailureLog:
    """The failed calls of the wallet with this script, by their idempotency keys."""

    def __init__(self, store: Store, script: bytes) -> None:
        self._store = store
        self._script = script

    def find(self, key: str) -> ErrorText | None:
        """Return why a call's latest request has failed, or None if it has not."""
        return self._read_all().get(self._make_call_id(key))

    def record(self, key: str, text: ErrorText) -> None:
        """Store why a call's request has failed."""
        self._replace_entry(key, text)

    def forget(self, key: str) -> None:
        """Delete a call's failure, if it has one."""
        if self.find(key) is not None:
            self._replace_entry(key, None)

    def _replace_entry(self, key: str, text: ErrorText | None) -> None:
        call_id = self._make_call_id(key)
        with suppress(GrailError), self._store.hold_lock():
            failures = self._read_all()
            failures.pop(call_id, None)
            if text is not None:
                failures[call_id] = text
            latest = dict([*failures.items()][-MAX_FAILURES:])
            self._store.write(FAILED_CALLS, msgspec.json.encode(latest))

    def _read_all(self) -> dict[str, ErrorText]:
        with suppress(GrailError, msgspec.DecodeError, UnicodeError):
            raw = self._store.read(FAILED_CALLS) or b"{}"
            return msgspec.json.decode(raw, type=dict[str, ErrorText])
        return {}

    def _make_call_id(self, key: str) -> str:
        """Hash the key: a call may have failed because its key is too long."""
        return f"{self._script.hex()} {sha256(ascii(key).encode()).hexdigest()}"
