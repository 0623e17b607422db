"""Remembers each PSBT that a watch-only wallet has handed out, for as long as it could confirm.

Its signer can broadcast it at any time, without this program. So a new transaction of the same
call must conflict with it. A PSBT is not pending, though, and reserves no coins.

    unfinished/WALLET.CALL.TXID.psbt    an `Unsigned`
    unfinished/WALLET.CALL.limits       the `FirstLimits` of a call

WALLET and CALL are hashes of the wallet's script and of the call's intent.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import cached_property
from hashlib import sha256

from grail import codec
from grail.bitcoin.psbt import Psbt
from grail.errors import InvalidInput, TooNew
from grail.payments.records import Outgoing, make_damaged_file_error
from grail.storage.store import UNFINISHED, Store
from grail.types import Txid
from grail.wire import Serializable, read

FORMAT = 1

MAX_PREPARED = 100
"""Maximum number of one wallet's PSBTs that were never submitted, and could confirm now."""

MAX_LIMITS = 1_000
"""Maximum number of one wallet's unpaid calls whose first limits are stored."""

_PSBT_SUFFIX, _LIMITS_SUFFIX = ".psbt", ".limits"


@dataclass(frozen=True)
class NewContract(Serializable):
    """A token or an app that a call creates, in `txid` or else in the prepared transaction."""

    vk: bytes
    name: str | None
    txid: Txid | None = None


@dataclass(frozen=True)
class Unsigned(Serializable):
    """A proven transaction that waits for its owner's signatures.

    - `job`: the record for the outbox. The owner's witnesses in it are placeholders.
    - `psbt`: what the owner signs.
    - `draft`: the txid without proofs, by which a repeat finds that nothing has changed.
    - `deadline`: the last block for which it may be submitted.
    - `cancels`: whether it may spend the coins of pending transactions.
    - `creates`: what gets its name when the transaction is sent.
    - `number`: higher for a newer PSBT of the wallet.
    - `rivals`: other calls' transactions that have spent its coins. One may look like its fee bump.
    """

    job: Outgoing
    psbt: bytes = field(repr=False)
    draft: Txid
    deadline: int | None = None
    cancels: bool = False
    creates: tuple[NewContract, ...] = ()
    number: int = 0
    rivals: tuple[Txid, ...] = ()

    @cached_property
    def parsed_psbt(self) -> Psbt:
        """`psbt`, decoded."""
        return Psbt.parse(self.psbt)

    @property
    def inputs(self) -> tuple[int, ...]:
        """The indexes of the inputs that the owner signs."""
        inputs = enumerate(self.parsed_psbt.inputs)
        return tuple(index for index, psbt_input in inputs if psbt_input.tap_derivations)


@dataclass(frozen=True)
class FirstLimits(Serializable):
    """What a call's first PSBT promised: an encoded quote (see `QuoteLimit`), and a deadline."""

    quote: bytes | None
    deadline: int | None


class PreparedStore:
    """The files of prepared calls. Methods that read raise `DecodeError` for a damaged file."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._cache: dict[str, tuple[bytes, Unsigned]] = {}  # each file, raw and parsed

    def list(self, script: bytes, intent: bytes | None = None) -> tuple[Unsigned, ...]:
        """Return a wallet's PSBTs, the newest first: all, or those of one call."""
        records = filter(None, map(self._read_unsigned, self._names(script, intent, _PSBT_SUFFIX)))
        return tuple(sorted(records, key=lambda unsigned: -unsigned.number))

    def has_files(self, script: bytes) -> bool:
        """Whether a wallet has a PSBT or limits."""
        return bool(self._names(script, None, (_PSBT_SUFFIX, _LIMITS_SUFFIX)))

    def find(self, script: bytes, txid: Txid, intent: bytes | None = None) -> Unsigned | None:
        """Return the PSBT with this txid, or None. No two calls of a wallet share a txid."""
        return next((each for each in self.list(script, intent) if each.job.txid == txid), None)

    def save(self, script: bytes, unsigned: Unsigned) -> None:
        """Write a PSBT, synced to disk, before anybody gets it. Raises `Unavailable`."""
        self._write(_make_psbt_name(script, unsigned.job), unsigned)

    def drop(self, script: bytes, job: Outgoing) -> None:
        """Forget a PSBT that cannot confirm, or that the outbox's own records have taken over."""
        name = _make_psbt_name(script, job)
        self._store.remove(name)
        self._cache.pop(name, None)

    def mark_sent(self, script: bytes, job: Outgoing) -> None:
        """Forget a broadcast call's limits, and tell other calls' PSBTs that it is not theirs."""
        for unsigned in self.list(script):
            is_rival = unsigned.job.intent != job.intent and unsigned.job.coins & job.coins
            if is_rival and job.txid not in unsigned.rivals:
                self.save(script, replace(unsigned, rivals=(*unsigned.rivals, job.txid)))
        self.drop_limits(script, job.intent)

    def get_limits(self, script: bytes, intent: bytes) -> FirstLimits | None:
        """Return the limits of a call's first PSBT, or None."""
        return self._read_limits(_make_prefix(script, intent) + _LIMITS_SUFFIX)

    def save_limits(self, script: bytes, intent: bytes, limits: FirstLimits) -> None:
        """Write the limits of a call's first PSBT. Raises `Unavailable`."""
        self._write(_make_prefix(script, intent) + _LIMITS_SUFFIX, limits)

    def drop_limits(self, script: bytes, intent: bytes) -> None:
        """Let the call's next PSBT set new limits."""
        self._store.remove(_make_prefix(script, intent) + _LIMITS_SUFFIX)

    def count_limits(self, script: bytes) -> int:
        """Return the number of a wallet's calls that have limits."""
        return len(self._names(script, None, _LIMITS_SUFFIX))

    def drop_all_limits(self, script: bytes) -> None:
        """Let each call of a wallet set new limits."""
        for name in self._names(script, None, _LIMITS_SUFFIX):
            self._store.remove(name)

    def _names(
        self, script: bytes, intent: bytes | None, suffix: str | tuple[str, ...]
    ) -> tuple[str, ...]:
        names = [
            f"{UNFINISHED}/{n}" for n in self._store.list_names(UNFINISHED) if n.endswith(suffix)
        ]
        prefix = _make_prefix(script, intent) if names else ""
        return tuple(name for name in names if name.startswith(prefix))

    def _read_unsigned(self, name: str) -> Unsigned | None:
        if (raw := self._store.read(name)) is None:  # another program has deleted it
            return None
        cached = self._cache.get(name)
        if cached is None or cached[0] != raw:
            cached = self._cache[name] = raw, self._parse(Unsigned, name, raw)
        return cached[1]

    def _read_limits(self, name: str) -> FirstLimits | None:
        raw = self._store.read(name)
        return None if raw is None else self._parse(FirstLimits, name, raw)

    def _parse[Record: (Unsigned, FirstLimits)](
        self, kind: type[Record], name: str, raw: bytes
    ) -> Record:
        path = self._store.format_path(name)
        try:
            version, body = read(tuple[int, bytes], codec.decode(raw, max_bytes=len(raw)), "file")
            TooNew.check(path, version, FORMAT)
            return kind.from_fields(codec.decode(body, max_bytes=len(body)))
        except TooNew:
            raise
        except InvalidInput as exc:
            raise make_damaged_file_error(path, str(exc)) from exc

    def _write(self, name: str, record: Serializable) -> None:
        self._store.write(name, codec.encode([FORMAT, codec.encode(record.fields())]), lasting=True)


def _make_prefix(script: bytes, intent: bytes | None) -> str:
    parts = (script,) if intent is None else (script, intent)
    return f"{UNFINISHED}/" + ".".join(sha256(part).hexdigest()[:24] for part in parts)


def _make_psbt_name(script: bytes, job: Outgoing) -> str:
    return f"{_make_prefix(script, job.intent)}.{job.txid}{_PSBT_SUFFIX}"
