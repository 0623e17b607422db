"""Stores secrets that users encrypted for the operators, and helps permitted readers to open them.

Only a quorum of operators together can open a stored secret (an entry). Each enclave checks the
reader by itself. A reader first gets a one-time key from each enclave. Then it sends a `Question`:
its request to open an entry, encrypted for that key. An entry's `owner` is the public key that
identifies the entry.
"""

from __future__ import annotations

import math
import secrets
from bisect import bisect_right, insort
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from grail.codec import decode, encode
from grail.crypto.essr import KEY_BYTES, Purpose, ReceivingKey, Sealed, seal
from grail.crypto.frost import Share
from grail.crypto.schnorr import KeyPair
from grail.errors import AttestationInvalid, PasskeyInvalid, Refused, TooLarge
from grail.protocol.attestation.verifier import answered
from grail.protocol.keystore.entry import (
    Entry,
    OneTimeKey,
    Question,
    challenge,
    one_time_digest,
    packed,
    read_question,
)
from grail.protocol.keystore.passkey import check_answer
from grail.protocol.requests import frames
from grail.types import XOnlyKey
from grail.wire import U32, read
from grail_enclave.state.dates import Dates
from grail_enclave.state.records import Records

ENTRIES: Final = b"entry/"
"""Prefix for the names of the records with entries."""

MAX_BYTES: Final = 1 << 26
"""Number of bytes of all entries together, up to which users can store entries."""

COPY_ROOM: Final = 2.0
"""Copies from other operators are stored up to this multiple of `MAX_BYTES`. So users who fill the
keystore of a new operator do not keep it from inheriting older entries."""

OPEN_ROOM: Final = 1 / 16
"""An entry that comes with a request to open it is stored up to this multiple of `MAX_BYTES`. The
request is encrypted, so the host cannot count the entry against a quota."""

LISTED: Final = 1_000
"""Maximum number of entries that one answer lists."""

KEY_SECONDS: Final = 600.0
"""Number of seconds for which a one-time key is valid. The user may have to look for a passkey
first."""

MAX_KEYS: Final = 70_000
"""Maximum number of one-time keys, which take 25 MB. The oldest key is deleted first. Under the
hosts' rate limit (`grail_host.runtime.settings`), one requester gets fewer keys than this in ten
minutes. So one requester cannot evict the keys of all other users."""


@dataclass(frozen=True, slots=True)
class _StoredEntry:
    """An entry, and the highest signature counter that its passkey has reported to this enclave."""

    entry: Entry
    size: int
    counter: int = 0


class Entries:
    """All entries that an enclave stores, and its one-time keys. `clock` returns seconds."""

    def __init__(self, clock: Callable[[], float], records: Records) -> None:
        self._clock = clock
        self._records = records
        self._by_owner: dict[XOnlyKey, _StoredEntry] = {}
        self._keys: OrderedDict[bytes, tuple[bytes, float]] = OrderedDict()
        for _, raw in records.items(ENTRIES):
            entry, counter = read(tuple[Entry, U32], decode(raw), "entry")
            self._by_owner[entry.owner] = _StoredEntry(entry, len(raw), counter)
        self._owners = sorted(self._by_owner)
        self._size = sum(each.size for each in self._by_owner.values())

    def get(self, owner: XOnlyKey) -> Entry | None:
        """Return the entry of this owner, or None if there is none."""
        stored = self._by_owner.get(owner)
        return None if stored is None else stored.entry

    def list_after(self, owner: XOnlyKey) -> list[tuple[XOnlyKey, int]]:
        """Return up to `LISTED` owners that sort after `owner`, with their entries' versions."""
        first = bisect_right(self._owners, owner)
        later = self._owners[first : first + LISTED]
        return [(key, self._by_owner[key].entry.version) for key in later]

    def check(self, entry: Entry) -> None:
        """Raise `Refused` if this entry may not replace the stored one."""
        stored = self.get(entry.owner)
        if stored is None:
            return
        if entry.readers != stored.readers:
            raise Refused(
                "ReadersFixed",
                "the list of an entry's readers never changes",
                hint="store the value as a new entry, under another name",
            )
        if entry.rank < stored.rank:
            raise Refused(
                "EntryOld",
                "this operator stores a newer version of the entry",
                got=f"version {entry.version}",
                expected=f"version {stored.version}",
            )

    def store(self, entry: Entry, room: float = 1.0) -> None:
        """Store a checked entry.

        Raises `Refused` Busy if the keystore would grow beyond `room` times `MAX_BYTES`.
        """
        stored = self._by_owner.get(entry.owner)
        if stored is not None and stored.entry == entry:
            return
        growth = len(entry.serialize()) - (0 if stored is None else len(stored.entry.serialize()))
        limit = int(room * MAX_BYTES)
        if growth > 0 and self._size + growth > limit:
            raise Refused("Busy", "this operator's keystore is full", expected=f"{limit:,} bytes")
        self._write_entry(entry, 0 if stored is None else stored.counter)

    def store_counter(self, owner: XOnlyKey, counter: int) -> None:
        """Store the counter of a stored entry's passkey, even if the keystore is full."""
        stored = self._by_owner.get(owner)
        if stored is not None and stored.counter != counter:
            self._write_entry(stored.entry, counter)

    def _write_entry(self, entry: Entry, counter: int) -> None:
        stored, raw = self._by_owner.get(entry.owner), encode([entry.serialize(), counter])
        if stored is None:
            insort(self._owners, entry.owner)
        self._size += len(raw) - (0 if stored is None else stored.size)
        self._by_owner[entry.owner] = _StoredEntry(entry, len(raw), counter)
        self._records.put(ENTRIES + entry.owner, raw)

    def check_counter(self, owner: XOnlyKey, counter: int) -> int:
        """Return a passkey's signature `counter`. Raises `PasskeyInvalid` unless it has risen.

        A counter that has not risen suggests that somebody has copied the passkey (threat W8). A
        passkey without a counter always reports 0, which is accepted.
        """
        stored = 0 if owner not in self._by_owner else self._by_owner[owner].counter
        if (counter or stored) and counter <= stored:
            raise PasskeyInvalid(
                "CounterBack",
                "the passkey's counter did not rise: there may be a copy of the passkey",
                got=str(counter),
                expected=f"above {stored}",
            )
        return counter

    def create_one_time_key(self) -> bytes:
        """Return the public part of a new one-time key."""
        now = self._clock()
        secret = secrets.token_bytes(KEY_BYTES)  # a `ReceivingKey` takes ten times the memory
        public = ReceivingKey(secret).public
        while self._keys and (
            len(self._keys) >= MAX_KEYS or next(iter(self._keys.values()))[1] <= now
        ):
            self._keys.popitem(last=False)
        self._keys[public] = secret, now + KEY_SECONDS
        return public

    def get_one_time_key(self, public: bytes) -> ReceivingKey:
        """Return a one-time key that has not been used yet. Raises `Refused` QuestionOld."""
        secret, expiry = self._keys.get(public, (b"", -math.inf))
        if expiry <= self._clock():
            raise Refused(
                "QuestionOld",
                "the one-time key of this request was used already, or has expired",
                expected=f"a key of the last {KEY_SECONDS / 60:.0f} minutes, used once",
                hint="start again, and confirm with the passkey once more",
            )
        return ReceivingKey(secret)

    def delete_one_time_key(self, public: bytes) -> None:
        """Delete a one-time key, so that nobody can use it again."""
        self._keys.pop(public, None)


class Keystore:
    """Handles the requests (frames) with which users store entries and open them."""

    def __init__(
        self,
        key: KeyPair,
        network: bytes,
        entries: Entries,
        shares: Callable[[], tuple[Share, ...]],
        dates: Dates | None,
    ) -> None:
        """`shares` returns this enclave's shares of the operators' common key.

        There is one share for each time that the key was divided among the current operators.
        `dates` is None if enclaves are not attested.
        """
        self._key = key
        self._network = network
        self._entries = entries
        self._shares = shares
        self._dates = dates

    def handlers(self) -> dict[str, Callable[..., Any]]:
        """Return the handler of each kind of frame."""
        return {
            frames.KEYSTORE_PUT: self._handle_put,
            frames.KEYSTORE_COPY: self._handle_copy,
            frames.KEYSTORE_GET: self._entries.get,
            frames.KEYSTORE_LIST: self._entries.list_after,
            frames.KEYSTORE_ASK: self._issue_one_time_key,
            frames.KEYSTORE_OPEN: self._handle_open,
        }

    def _handle_put(self, entry: Entry) -> None:
        entry.check_size()
        self._check_and_store(entry, 1.0)

    def _handle_copy(self, entry: Entry) -> None:
        """Store an entry that the enclave's own host has fetched from other operators."""
        self._check_and_store(entry, COPY_ROOM)

    def _check_and_store(self, entry: Entry, room: float) -> None:
        entry.check(self._network)
        self._entries.check(entry)
        self._entries.store(entry, room)

    def _issue_one_time_key(self) -> OneTimeKey:
        key = self._entries.create_one_time_key()
        return OneTimeKey(key, self._key.sign(one_time_digest(self._network, key)))

    def _handle_open(self, sealed: Sealed) -> Sealed:
        """Return this enclave's partial decryption for an entry, if the sender may read the entry.

        The reader sends the encrypted entry along with the request. So an enclave that was offline
        when the entry was stored can help, too.
        """
        one_time_key = self._entries.get_one_time_key(sealed.receiver)
        request = read_question(one_time_key.open(sealed, Purpose("question", self._network)))
        entry = request.entry
        entry.check(self._network)
        self._entries.check(entry)
        counter = self._authenticate_reader(request, sealed.sender, one_time_key.public)
        # Strangers may know the public key. Delete the key only now, so that they cannot use it up.
        self._entries.delete_one_time_key(one_time_key.public)
        shares = self._shares()
        if not shares:
            raise Refused("NotMember", "this enclave has no share of the group key")
        parts = [(share.group, share.part(entry.owner, self._network)) for share in shares]
        with suppress(Refused, TooLarge):  # help to open the entry even if it cannot be stored
            entry.check_size()
            self._entries.store(entry, OPEN_ROOM)
        self._entries.store_counter(entry.owner, counter)
        purpose = Purpose("parts", self._network, one_time_key.public)
        return seal(packed(parts), self._key, request.reply, purpose)

    def _authenticate_reader(self, request: Question, reader: XOnlyKey, one_time_key: bytes) -> int:
        """Check everything that the entry demands of a reader. Returns the passkey's counter.

        Raises `PasskeyInvalid`, `AttestationInvalid` or `Refused`.
        """
        if one_time_key not in request.asked:
            raise Refused(
                "QuestionOld", "the reader's challenge does not include this enclave's one-time key"
            )
        digest = challenge(self._network, reader, request.reply, request.asked)
        readers, counter = request.entry.readers, 0
        if readers.builds is not None:
            if request.document is None:
                raise AttestationInvalid(
                    "DocumentMissing", "only an attested enclave may read this entry"
                )
            attestation = answered(request.document, digest, readers.builds.policy)
            if attestation.public_key != request.reply:
                raise AttestationInvalid(
                    "KeyUnattested",
                    "the attestation document is not for the key that would receive the replies",
                )
            if self._dates is not None:
                self._dates.check_recent(attestation.timestamp / 1_000, KEY_SECONDS)
        if readers.passkey is not None:
            if request.answer is None:
                raise PasskeyInvalid(
                    "PasskeyMissing", "this entry needs the signature of a passkey"
                )
            signed_counter = check_answer(readers.passkey, request.answer, digest)
            counter = self._entries.check_counter(request.entry.owner, signed_counter)
        return counter
