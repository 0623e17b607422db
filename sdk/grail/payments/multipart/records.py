"""The file of a call of several transactions: `sent/ID.parts`."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from grail import codec
from grail.errors import InvalidInput
from grail.payments.operation import get_idempotency_key
from grail.payments.records import MAX_FILE, make_damaged_file_error
from grail.storage.store import SENT, UNFINISHED, Store
from grail.types import OutPoint, Txid
from grail.wire import Serializable

PARTS_SUFFIX = ".parts"

OLD_TOTAL_SUFFIX = ".total"
"""Before `.parts` files, a peg-out had only its total in `unfinished/`. See `old_peg_outs`."""


def make_old_total_name(call_id: bytes) -> str:
    """Return the name of the file that a record with this id replaces."""
    return f"{UNFINISHED}/{call_id.hex()}{OLD_TOTAL_SUFFIX}"


@dataclass(frozen=True)
class PartAttempt(Serializable):
    """A transaction for the part `index`, which pays `units`. One attempt of a part can confirm."""

    index: int
    txid: Txid
    units: int


@dataclass(frozen=True)
class MultipartRecord(Serializable):
    """A call of several transactions.

    - `kind`: selects the function that finishes the call.
    - `what`: the call's name in messages.
    - `account`, `intent`: the wallet's script, and the bytes by which a repeat finds the call.
    - `arguments`: what the function of its `kind` needs, in CBOR. It never has a secret.
    - `total`: the units of `token` that all parts pay. Without a token, the number of parts.
    - `attempts`: each is written before anybody else has its transaction.
    - `has_returned`: whether the caller got the result. A reorganisation may still undo a part.
    """

    id: bytes
    kind: str
    what: str
    account: bytes
    intent: bytes
    arguments: bytes = field(repr=False)
    total: int
    token: str = ""
    attempts: tuple[PartAttempt, ...] = ()
    has_returned: bool = False
    is_given_up: bool = False

    @property
    def key(self) -> str | None:
        """The call's idempotency key."""
        return get_idempotency_key(self.intent)

    @property
    def lock(self) -> OutPoint:
        """The outpoint that is locked while a call sends the parts. No coin has it."""
        return OutPoint(Txid(self.id), 0)

    @property
    def txids(self) -> set[Txid]:
        """The transactions of all attempts."""
        return {attempt.txid for attempt in self.attempts}


class MultipartFolder:
    """The records of one user in one network."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._ids: set[str] = set()

    def set_file_names(self, names: Iterable[str]) -> None:
        """Learn which records exist, from a listing of `sent/`."""
        self._ids = {
            name.removesuffix(PARTS_SUFFIX) for name in names if name.endswith(PARTS_SUFFIX)
        }

    def read_all(self) -> list[MultipartRecord]:
        """Return the records. Raises `DecodeError` for a damaged file."""
        return [*filter(None, map(self._read, sorted(self._ids)))]

    def get(self, call_id: bytes) -> MultipartRecord | None:
        """Return a record as it is on disk now."""
        return self._read(call_id.hex())

    def _read(self, hex_id: str) -> MultipartRecord | None:
        name = f"{SENT}/{hex_id}{PARTS_SUFFIX}"
        if (raw := self._store.read(name)) is None:
            return None
        try:
            return MultipartRecord.from_fields(codec.decode(raw, max_bytes=MAX_FILE))
        except InvalidInput as exc:
            raise make_damaged_file_error(self._store.format_path(name), str(exc)) from exc

    def find(self, txid: Txid) -> MultipartRecord | None:
        """Return the call of which this transaction is a part."""
        return next((record for record in self.read_all() if txid in record.txids), None)

    def save(self, record: MultipartRecord) -> None:
        """Write a record, synced to disk. Raises `Unavailable`."""
        hex_id = record.id.hex()
        raw = codec.encode(record.fields())
        self._store.write(f"{SENT}/{hex_id}{PARTS_SUFFIX}", raw, lasting=True)
        self._ids.add(hex_id)
        self._store.remove(make_old_total_name(record.id))

    def drop(self, record: MultipartRecord) -> None:
        """Delete a record."""
        hex_id = record.id.hex()
        self._store.remove(make_old_total_name(record.id))
        self._store.remove(f"{SENT}/{hex_id}{PARTS_SUFFIX}")
        self._ids.discard(hex_id)
