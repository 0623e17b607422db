"""Entries: the secrets that users store with the operators.

See docs/internals/protocol.md, section 14.

Each entry has its own key pair, which the writer generates. The public key, called `owner`,
identifies the entry. The secret key signs the entry. The secret key is also in the entry's
encrypted contents. So only somebody who can open an entry can change its value. The list of readers
never changes.

The contents are encrypted to a key that depends on the entry's key and on the operators' common key
(the group key). This is a Diffie-Hellman exchange: the writer computes the encryption key from the
entry's secret key, and a quorum of operators computes the same key from their shares of the group
key.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Final, Self

from grail.codec import decode, encode
from grail.crypto.essr import MOST, Purpose, ReceivingKey, Sealed, seal
from grail.crypto.frost import GroupKey
from grail.crypto.schnorr import KeyPair, tagged_hash
from grail.errors import Incorrect, InvalidInput, TooLarge
from grail.protocol.attestation.cbor import MAX_DOCUMENT
from grail.protocol.attestation.document import PCR_BYTES
from grail.protocol.attestation.root import Root
from grail.protocol.attestation.verifier import Measurement, Policy
from grail.protocol.keystore.passkey import Answer, Passkey
from grail.protocol.rounds.messages import MAX_OPERATORS
from grail.types import XOnlyKey
from grail.wire import U8, U32, Max, Serializable, Size, read, written

MAX_VALUE: Final = 16_384
"""Maximum number of bytes in a value."""

MAX_NAME: Final = 200
"""Maximum number of characters in a name."""

MAX_CIPHERTEXT: Final = MAX_VALUE + 2_048
"""Maximum number of bytes in the ciphertext of a new entry. The longest name and value fit, also if
the value is encrypted with a passkey's secret."""

Key = Annotated[bytes, Size(32)]
Keys = Annotated[tuple[Key, ...], Max(MAX_OPERATORS)]


@dataclass(frozen=True, slots=True)
class Builds(Serializable):
    """The enclave builds that may read an entry: their root certificate's SHA-256, and PCRs."""

    root: Key
    measurements: Annotated[
        tuple[Annotated[tuple[tuple[U8, Annotated[bytes, Size(PCR_BYTES)]], ...], Max(32)], ...],
        Max(16),
    ]

    @classmethod
    def of(cls, policy: Policy) -> Self:
        """The builds that this policy accepts."""
        return cls(
            policy.root.sha256,
            tuple(tuple(sorted(each.pcrs.items())) for each in policy.measurements),
        )

    @property
    def policy(self) -> Policy:
        """These builds, as a policy for a verifier. Raises `InvalidInput`."""
        return Policy(Root(self.root), tuple(Measurement(dict(each)) for each in self.measurements))


@dataclass(frozen=True, slots=True)
class Readers(Serializable):
    """What a reader of an entry has to show.

    This is a signature by `passkey`, or an attestation of one of `builds`. If both are set, the
    reader needs both. Raises `InvalidInput` if neither is set.
    """

    passkey: Passkey | None = None
    builds: Builds | None = None

    def __post_init__(self) -> None:
        if self.passkey is None and self.builds is None:
            raise InvalidInput(
                "keystore: the entry has no readers, so nobody could read it", hint="name a passkey"
            )
        if self.builds is not None:
            _ = self.builds.policy


@dataclass(frozen=True, slots=True)
class Entry(Serializable):
    """An entry, as operators store it.

    If there are several entries with the same `owner` key, the entry with the highest `rank` is
    valid.
    """

    owner: XOnlyKey
    version: U32
    readers: Readers
    sealed: Sealed

    def check(self, network: bytes) -> None:
        """Raise `Incorrect` unless `owner` signed the entry for its readers and this network."""
        if self.sealed.sender != self.owner:
            raise Incorrect("keystore: its owner did not write this entry")
        self.sealed.check(purpose(network, self.version, self.readers))

    def check_size(self) -> None:
        """Raise `TooLarge` unless the entry is small enough to be stored as a new one.

        Earlier versions stored larger entries. Operators still copy and open those.
        """
        size = len(self.sealed.ciphertext)
        if size > MAX_CIPHERTEXT:
            raise TooLarge(
                f"keystore: got an entry of {size:,} bytes, expected at most {MAX_CIPHERTEXT:,}",
                hint="encrypt the value, store it elsewhere, and put only its key in the keystore",
            )

    @property
    def rank(self) -> tuple[int, bytes]:
        """The order of an owner's entries: first by version, then by signature."""
        return self.version, self.sealed.signature

    def serialize(self) -> bytes:
        """The canonical bytes."""
        return encode(self.fields())

    @classmethod
    def parse(cls, raw: bytes) -> Self:
        """Read the bytes. Raises `DecodeError` or `InvalidInput`."""
        return cls.from_fields(decode(raw, max_bytes=MOST + 65_536, max_depth=8))


@dataclass(frozen=True, slots=True)
class Contents(Serializable):
    """The encrypted part of an entry.

    It has the entry's secret key, the name that the user chose, and the value. If `hardened` is
    True, the value is also encrypted with a secret of the passkey.
    """

    secret: Key = field(repr=False)
    name: Annotated[str, Max(MAX_NAME)]
    value: Annotated[bytes, Max(MAX_VALUE + 256)] = field(repr=False)
    hardened: bool


def purpose(network: bytes, version: int, readers: Readers) -> Purpose:
    """The associated data of an entry's encryption. It has the readers, so they cannot change."""
    return Purpose("entry", network, encode([version, readers.fields()]))


def entry_key(network: bytes, owner: XOnlyKey, shared: bytes) -> ReceivingKey:
    """The key to which an entry's contents are encrypted.

    `shared` is the x coordinate of the point (the entry's secret key) * (the group key).
    """
    return ReceivingKey(tagged_hash("grail/entry/key/1", network + owner + shared))


def written_entry(
    network: bytes, group: XOnlyKey, contents: Contents, readers: Readers, version: int = 0
) -> Entry:
    """Make an entry that a quorum with this group key can open. Raises `InvalidInput`."""
    owner = KeyPair(contents.secret)
    receiver = entry_key(network, owner.public, owner.shared(group))
    context = purpose(network, version, readers)
    sealed = seal(encode(contents.fields()), owner, receiver.public, context)
    return Entry(owner.public, version, readers, sealed)


def read_entry(network: bytes, entry: Entry, shared: bytes) -> Contents:
    """Open an entry with the secret that a quorum computed. Raises `Incorrect`."""
    key = entry_key(network, entry.owner, shared)
    raw = key.open(entry.sealed, purpose(network, entry.version, entry.readers))
    return Contents.from_fields(decode(raw, max_bytes=MOST, max_depth=2))


def hardened(network: bytes, contents: Contents, prf: bytes) -> Contents:
    """Also encrypt the value with the passkey's secret, so that operators cannot read it."""
    key = _derive_passkey_key(network, prf)
    context = Purpose("passkey", network)
    sealed = seal(contents.value, KeyPair(contents.secret), key.public, context)
    return replace(contents, value=sealed.serialize(), hardened=True)


def softened(network: bytes, contents: Contents, prf: bytes | None) -> Contents:
    """Undo `hardened`, if it was applied. Raises `Incorrect`."""
    if not contents.hardened:
        return contents
    if prf is None:
        raise Incorrect(
            "keystore: the value is encrypted with a secret of the passkey, but the passkey "
            "returned no secret",
            hint="use the browser and the device that made the passkey: they support the PRF "
            "extension",
        )
    context = Purpose("passkey", network)
    value = _derive_passkey_key(network, prf).open(Sealed.parse(contents.value), context)
    return replace(contents, value=value, hardened=False)


def _derive_passkey_key(network: bytes, prf: bytes) -> ReceivingKey:
    return ReceivingKey(tagged_hash("grail/entry/passkey/1", network + prf))


@dataclass(frozen=True, slots=True)
class OneTimeKey(Serializable):
    """An enclave's encryption key for one read request, signed with the operator's key."""

    key: Key
    signature: Annotated[bytes, Size(64)]


def one_time_digest(network: bytes, key: bytes) -> bytes:
    """The digest that an operator signs for a one-time key."""
    return tagged_hash("grail/keystore/key/1", network + key)


def challenge(network: bytes, reader: XOnlyKey, reply: bytes, asked: Sequence[bytes]) -> bytes:
    """The digest that a passkey signs, and that an attestation document has to contain.

    `reply` is the key to which enclaves encrypt their replies. `asked` has the one-time keys of all
    enclaves that are asked. The digest need not cover the entry, because the entry is in the
    request (`Question`), which `reader` signs.
    """
    return tagged_hash(
        "grail/keystore/challenge/1", network + encode([bytes(reader), reply, list(asked)])
    )


@dataclass(frozen=True, slots=True)
class Question(Serializable):
    """A reader's request to one enclave. It is encrypted to the enclave's one-time key."""

    entry: Entry
    asked: Keys
    reply: Key
    answer: Answer | None
    document: Annotated[bytes, Max(MAX_DOCUMENT)] | None


Part = tuple[GroupKey, Annotated[bytes, Max(97)]]
"""One member's partial decryption of an entry. The second item is computed with the member's share
of the group key. The first item says which dealing (distribution of shares) that share is from."""

Parts = Annotated[tuple[Part, ...], Max(1 + 3 * MAX_OPERATORS)]


def packed(made: Any) -> bytes:
    """Encode a reader's request or an enclave's reply before it is encrypted."""
    return encode(written(made))


def read_parts(raw: bytes) -> tuple[Part, ...]:
    """Decode an enclave's reply. Raises `DecodeError` or `InvalidInput`."""
    return read(Parts, decode(raw, max_bytes=MOST), "parts")


def read_question(raw: bytes) -> Question:
    """Decode a reader's request. Raises `DecodeError` or `InvalidInput`."""
    return Question.from_fields(decode(raw, max_bytes=MOST))
