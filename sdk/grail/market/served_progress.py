"""What a served market stores beside its keeper's key, so that it goes on after a restart."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Annotated

import msgspec

from grail.errors import DecodeError, TooNew
from grail.protocol.charms.app import Contract
from grail.storage.store import WALLETS, Store

FORMAT = 1

_Count = Annotated[int, msgspec.Meta(ge=0)]


class _Header(msgspec.Struct, frozen=True):
    format: int


class ServedProgress(_Header, frozen=True):
    """The last `step` that has begun, and the `height` of its block.

    `prices` is the result of `hash_prices`. `start_price` and `start_value` scale the prices and
    the orders. A restart cannot measure them again, since the exchanges have moved.
    """

    prices: str
    start_price: Annotated[float, msgspec.Meta(gt=0)]
    start_value: Annotated[float, msgspec.Meta(ge=0)]
    step: _Count
    height: _Count


def hash_prices(priced_token: int, prices: Sequence[float]) -> str:
    """Return what identifies a market's prices. Systems may differ in a walk's last digits."""
    return sha256(f"{priced_token} {[f'{price:.6g}' for price in prices]}".encode()).hexdigest()


class ServedProgressFile:
    """The file of one keeper's wallet for one set of exchanges."""

    def __init__(self, store: Store, script: bytes, exchanges: Iterable[Contract]) -> None:
        digest = sha256(script + b"".join(sorted(map(bytes, exchanges)))).hexdigest()
        self.name = f"{WALLETS}/{digest[:32]}.market"
        self._store = store

    def read(self) -> ServedProgress | None:
        """Return the stored progress, if any. Raises `TooNew`, or another `DecodeError`."""
        if (raw := self._store.read(self.name)) is None:
            return None
        location = self._store.format_path(self.name)
        try:
            TooNew.check(location, msgspec.json.decode(raw, type=_Header).format, FORMAT)
            return msgspec.json.decode(raw, type=ServedProgress)
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise DecodeError(
                f"{location}: the file of a served market is corrupt: {error}",
                hint="delete the file; the market then starts again at the exchanges' price",
            ) from None

    def write(self, progress: ServedProgress) -> None:
        """Store the progress, synced to disk. Raises `Unavailable`."""
        self._store.write(self.name, msgspec.json.encode(progress), lasting=True)
