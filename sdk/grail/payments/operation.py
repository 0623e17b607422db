"""What a wallet's call wants to send, and the intent by which a repeat of the call is recognised.

Scripts, cron jobs and CI repeat their calls. With an idempotency key, such as
`once="rent-2026-12"`, the first call pays, and every later call returns the same receipt.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import Flag, auto
from hashlib import sha256

from grail import codec
from grail.display.user_input import as_given, pasted
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract

MAX_KEY = 200
"""Maximum number of characters in a key."""


class Coins(Flag):
    """Which coins of the wallet may pay for a transaction."""

    USABLE = 0
    """The coins that operators accept: confirmed ones, and own ones that a quorum signed."""

    UNCONFIRMED = auto()
    """Also unconfirmed change, for a transaction that needs no operators. If that is not enough,
    the coins of pending transactions too, which cancels those."""

    FOREIGN = auto()
    """Also unconfirmed coins from other people, who can still double-spend them."""

    PRESELECTED = auto()
    """None: the operation has selected its coins already."""

    OLD = auto()
    """Also coins from before the pinned header, for a transaction without a spell. Operators sign
    nothing that spends one."""

    @classmethod
    def of(cls, *, unconfirmed: bool, foreign: bool, preselected: bool = False) -> Coins:
        """Return the combination of these flags."""
        flags = {cls.UNCONFIRMED: unconfirmed, cls.FOREIGN: foreign, cls.PRESELECTED: preselected}
        return cls(sum(flag.value for flag, wanted in flags.items() if wanted))


@dataclass(frozen=True)
class Operation:
    """One thing that a wallet wants done, by one transaction.

    - `name`: the kind of call, such as "payment". Receipts show it.
    - `identity`: the arguments that tell this call from others of its kind. Limits are left out.
    - `build`: returns the transaction, given the coins that may pay for it.
    - `check`: raises `Refused` if the user's limits no longer allow the call.
    - `app`: the app whose coin the transaction spends. The app's users queue for this coin.
    - `other_apps`: further such apps, if the transaction uses several.
    - `chosen`: gets the transaction that will be sent, before it is proved. `build` may have made
      other drafts before and after it. It may warn, or raise an error.
    - `stable_name`: takes the place of `name` in the intent, if `name` has an app's local name.
      Local names can change before a retry, so `identity` refers to apps and tokens by id too.
    """

    name: str
    identity: Sequence[object]
    build: Callable[[Purse], Assembled]
    fee_limit: FeeLimit
    check: Callable[[], object] | None = None
    coins: Coins = Coins.USABLE
    app: Contract | None = None
    other_apps: Sequence[Contract] = field(default=(), kw_only=True)
    chosen: Callable[[Assembled], object] | None = field(default=None, kw_only=True)
    stable_name: str = field(default="", kw_only=True)


def intent_of(what: str, details: Sequence[object], once: str | None = None) -> bytes:
    """Return a call's intent: bytes that are equal whenever the user repeats the same call.

    Without `once`, the intent is the encoded call. With `once`, it is that key and the call's hash.
    Raises `InvalidInput` for an invalid key.
    """
    call = codec.encode([what, *details])
    return call if once is None else under_key(once, call)


def under_key(once: object, call: bytes) -> bytes:
    """Return the intent of an encoded call with the idempotency key `once`. See `read_key`."""
    return codec.encode(["once", read_key(once), sha256(call).digest()])


_NEEDS_ONCE = ContextVar("whether the running code may be repeated", default=False)


@contextmanager
def once_required(*, required: bool) -> Iterator[None]:
    """Set whether the calls of the `with` block must have idempotency keys."""
    before = _NEEDS_ONCE.set(required)
    try:
        yield
    finally:
        _NEEDS_ONCE.reset(before)


def check_has_once(once: object) -> None:
    """Raise `InvalidInput` for a call without a key that a keeper might repeat."""
    if once is None and _NEEDS_ONCE.get():
        raise InvalidInput(
            "got a call without once= in a handler that may get its event again: nothing was paid",
            hint='give the call once=once, and each further call its own key: once=f"{once}-2"',
        )


def key_taken(key: str, by: str) -> InvalidInput:
    """Return the error for an idempotency key that the payment `by` has used."""
    return InvalidInput(
        f"once={key!r} stands for another payment already: {by}",
        hint="nothing was paid now. Give each payment a key of its own",
    )


def read_key(once: object) -> str:
    """Return an idempotency key in its normal form. Raises `InvalidInput` for an invalid key.

    Whitespace around a key is ignored. Different Unicode forms of the same letters are one key.
    """
    key = unicodedata.normalize("NFC", pasted(once)) if isinstance(once, str) else ""
    if not 0 < len(key) <= MAX_KEY:
        raise InvalidInput(
            f"once: got {as_given(once, 60)}, expected a text of 1 to {MAX_KEY} characters",
            hint='choose a key that names the payment, such as once="rent-2026-12"',
        )
    return key


def key_of(intent: bytes) -> str | None:
    """Return the idempotency key in an intent, or None if there is none."""
    if not intent.startswith(_BEGINS):
        return None
    match codec.decode(intent, max_bytes=len(intent)):
        case ["once", str() as key, bytes()]:
            return key
    return None


_BEGINS = codec.encode(["once", "", b""])[:6]
