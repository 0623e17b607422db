"""Payments with an idempotency key, such as `once="rent-2026-12"`. Each key pays only once.

Scripts, cron jobs and CI repeat their calls. The first call with a key pays, and its transaction is
stored under this key. Every later call with the same key returns the receipt of that transaction.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Sequence
from dataclasses import replace
from hashlib import sha256

from grail import codec
from grail.bitcoin.tx import Tx
from grail.errors import DecodeError, InvalidInput
from grail.store import ONCE, Store
from grail.submission.unfinished import Unfinished, request_of
from grail.user_input import as_given, pasted

MOST = 200
"""Maximum number of characters in a key."""


def intent_of(what: str, details: Sequence[object], once: str | None = None) -> bytes:
    """Return a call's intent: bytes that are equal whenever the user repeats the same call.

    Without `once`, the intent is the encoded call. With `once`, it is that key and the call's hash.
    Raises `InvalidInput` for an invalid key.
    """
    call = codec.encode([what, *details])
    return call if once is None else under_key(once, call)


def under_key(once: object, call: bytes) -> bytes:
    """Return the intent of an encoded call that has the idempotency key `once`.

    Raises `InvalidInput` for an invalid key. Whitespace around a key is ignored. Different Unicode
    forms of the same letters are the same key.
    """
    key = unicodedata.normalize("NFC", pasted(once)) if isinstance(once, str) else ""
    if not 0 < len(key) <= MOST:
        raise InvalidInput(
            f"once: got {as_given(once, 60)}, expected a text of 1 to {MOST} characters",
            hint='choose a key that names the payment, such as once="rent-2026-12"',
        )
    return codec.encode(["once", key, sha256(call).digest()])


def key_of(intent: bytes) -> str | None:
    """Return the idempotency key in an intent, or None if there is none."""
    if not intent.startswith(_BEGINS):
        return None
    match codec.decode(intent, max_bytes=len(intent)):
        case ["once", str() as key, bytes()]:
            return key
    return None


_BEGINS = codec.encode(["once", "", b""])[:6]


class PaidOnce:
    """One network's payments that have an idempotency key. Each payment has its own file."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def keep(self, job: Unfinished, tx: Tx) -> None:
        """Store a signed transaction under its key, synced to disk. Raises `Unavailable`."""
        key = key_of(job.intent)
        if key is not None:
            whole = replace(job, request=request_of(tx)).serialize()
            for script in job.accounts:
                self._store.write(_file(script, key), whole, lasting=True)

    def get(self, script: bytes, intent: bytes) -> Unfinished | None:
        """Return the payment that a wallet made with the key of this intent, or None.

        Raises `DecodeError` for a damaged file. If the file were ignored, its payment would be made
        again.
        """
        key = key_of(intent)
        raw = None if key is None else self._store.read(_file(script, key))
        if raw is None or key is None:
            return None
        try:
            job = Unfinished.parse(raw)
            whole = job.signed is not None
        except DecodeError as exc:
            raise DecodeError(
                f"{self._store.shown(_file(script, key))}: cannot be read ({exc}), and a payment "
                f"was already made with the key {key!r}",
                hint="try a newer version, which may have written the file; otherwise check the "
                "wallet's balance, then delete the file",
            ) from exc
        if not whole:
            raise DecodeError(
                f"{self._store.shown(_file(script, key))}: the stored transaction lacks signatures"
            )
        return job


def check_same(job: Unfinished, intent: bytes) -> None:
    """Raise `InvalidInput` if the key already belongs to another payment."""
    if job.intent != intent and key_of(job.intent) == key_of(intent):
        raise InvalidInput(
            f"once={key_of(intent)!r} stands for another payment already: {job.what} "
            f"{job.psbt.tx.txid}",
            hint="nothing was paid now. Give each payment a key of its own",
        )


def _file(script: bytes, key: str) -> str:
    return f"{ONCE}/{sha256(script + key.encode()).hexdigest()}"
