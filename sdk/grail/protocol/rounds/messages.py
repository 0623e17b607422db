"""The messages that operators sign (docs/internals/protocol.md, section 10).

    Vote      an operator votes for family F in a ballot, on all guarded outpoints at once
    Open      operator r mod n opens round r for one family
    Promise   an operator promises to vote in no ballot below (r, F), and names its locks
    Commit    an operator has locked a decision, and offers nonces for the signature
    Refusal   an operator refuses a request, and says why

The roster lists n operators, and its quorum is q. A family is all versions of a transaction that
differ only in the amount of the change output. Guarded outpoints are those that the quorum signs
for. A ballot is one attempt to agree on a family. A decision is a quorum's votes in one ballot, and
a lock is a decision that an operator has stored.

All messages are canonical CBOR arrays. A signature covers the type of message, the network, the
roster's id, the configuration's digest, the sender, the sender's chain tip and the fields. So a
signature for one type, network or roster is never valid for another (threats R17, S32). `parse`
returns a well-formed message. `verify` raises unless the signature is valid in a `Scope`.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import Annotated, Any, ClassVar, Self

from grail.codec import decode, encode
from grail.crypto import schnorr
from grail.errors import DecodeError, InvalidInput, Refused, SignatureInvalid
from grail.types import BlockHash, Fixed, OutPoint, Txid, XOnlyKey
from grail.wire import (
    U8,
    U32,
    Bits,
    Max,
    Serializable,
    Size,
    SortedUnique,
    parts_of,
    read,
    read_parts,
)


class Family(Fixed):
    """F(T), 32 bytes: the name of a family of transactions."""

    __slots__ = ()

    NAME = "family"


PASSED_BEFORE = frozenset({"HeightStale", "RecoveryNear", "RosterDoubted"})
"""Rules whose result changes with time. They may refuse a request that was accepted earlier,
because the chain has grown, or because the request proposes a roster that is no longer acceptable.
An operator skips these rules if the promises of other operators, or a decision, prove that the
request was accepted earlier."""

MAX_OPERATORS = 64
"""Maximum number of operators in a roster, which limits the length of messages. 16 are usual."""

MAX_OUTPOINTS = 128
"""Maximum number of guarded inputs of a transaction. There is room for 20 coins that back zkBTC, 32
escrows, and 8 coins with the state of each contract."""

Round = Annotated[int, Bits(31)]
"""A round that an operator reports to others. It has 31 bits, but the round of a new vote or
promise has 32. So there is always a higher round than any that a liar can report. Honest operators
never reach the limit, because a round is at most n above the last one."""

MAX_MESSAGE = 64 * 1024
"""Maximum number of bytes of a signed message. A commit for `MAX_OUTPOINTS` takes 14 KB, and the
texts of a refusal take 4 KB."""

MAX_COMMITMENTS = 256
"""Maximum number of bytes of one member's nonce commitments for one signature. Two points take far
fewer."""

MAX_TEXT = 1024
"""Maximum number of characters of a text in a refusal."""


Digest = Annotated[bytes, Size(32)]
Signature = Annotated[bytes, Size(64)]
Text = Annotated[str, Max(MAX_TEXT)]
Outpoints = Annotated[tuple[OutPoint, ...], SortedUnique(MAX_OUTPOINTS)]
"""Guarded outpoints, sorted."""
Commitments = Annotated[tuple[Annotated[bytes, Max(MAX_COMMITMENTS)], ...], Max(MAX_OUTPOINTS)]
"""One member's nonce commitments, for each input that the quorum signs, in the order of the
inputs."""


@dataclass(frozen=True, slots=True)
class BestHeader(Serializable):
    """The tip of the heaviest chain that the sender knows, and the work of that whole chain."""

    hash: BlockHash
    height: U32
    work: Annotated[int, Bits(256)]


@dataclass(frozen=True, slots=True)
class Scope:
    """The context in which messages are valid: network, configuration and one epoch's roster.

    - `roster`: the roster's id: the outpoint of the NFT that holds the roster on the chain.
    - `keys`: the operators' keys, sorted. The index of a key is called the operator's rank.
    - `internal_key`: the operators' common key (the group key), or NUMS if there is none.
    - `epoch`: the number of the roster.

    Raises `InvalidInput` unless the quorum is more than two thirds (3q > 2n). This ensures that any
    two quorums share an honest member.
    """

    network: bytes
    roster: OutPoint
    configuration: bytes
    keys: tuple[XOnlyKey, ...]
    quorum: int
    internal_key: XOnlyKey = schnorr.NUMS
    epoch: int = 0

    def __post_init__(self) -> None:
        if list(self.keys) != sorted(set(self.keys)) or not 0 < len(self.keys) <= MAX_OPERATORS:
            raise InvalidInput(f"scope: expected 1 to {MAX_OPERATORS} keys, sorted and distinct")
        if not 2 * len(self.keys) < 3 * self.quorum <= 3 * len(self.keys):
            raise InvalidInput(
                f"scope: got a quorum of {self.quorum} of {len(self.keys)}, expected 3q > 2n (more "
                "than two thirds)"
            )
        if len(self.network) != 32 or len(self.configuration) != 32:
            raise InvalidInput("scope: network id and configuration digest must have 32 bytes")

    @property
    def n(self) -> int:
        """The number of operators."""
        return len(self.keys)

    @property
    def spare(self) -> int:
        """Maximum number of operators that may be missing or lie.

        Of any `spare` + 1 operators, at least one is honest.
        """
        return self.n - self.quorum

    def index(self, key: XOnlyKey) -> int:
        """Return the rank of a member's key. Raises `InvalidInput` for any other key."""
        if key not in self.keys:
            raise InvalidInput(f"key {key} is not in the roster")
        return self.keys.index(key)


@dataclass(frozen=True, slots=True)
class Head(Serializable):
    """The fields that all signed messages except refusals have in common."""

    network: Digest
    roster: OutPoint
    configuration: Digest
    sender: U8
    best: BestHeader


@dataclass(frozen=True, slots=True)
class Message:
    """A signed message of a member of the roster. Each type of message adds its own fields."""

    KIND: ClassVar[str]
    head: Head
    signature: bytes = field(default=b"", kw_only=True, repr=False)

    def _list_signed_fields(self) -> list[Any]:
        head, *rest = parts_of(self)
        return [self.KIND, head, rest]

    def digest(self) -> bytes:
        """Return the digest that is signed: H("grail/<kind>/2", NET || [kind, head, fields])."""
        return _hash_cached(self)

    def signed(self, key: schnorr.KeyPair) -> Self:
        """Return this message with the sender's signature."""
        return replace(self, signature=key.sign(self.digest()))

    def serialize(self) -> bytes:
        """Encode the message as canonical CBOR: [kind, head, fields, signature]."""
        return encode([*self._list_signed_fields(), self.signature])

    @classmethod
    def parse(cls, raw: bytes) -> Self:
        """Decode a message of this type. Raises `DecodeError`."""
        kind: Any = cls
        message: Self = _parse_cached(kind, raw)
        return message

    @classmethod
    def _parse(cls, raw: bytes) -> Self:
        kind, head, rest, signature = read(
            tuple[Text, Any, tuple[Any, ...], Signature],
            decode(raw, max_bytes=MAX_MESSAGE),
            cls.KIND,
        )
        if kind != cls.KIND:
            raise DecodeError(f"message: got kind {kind[:40]!r}, expected {cls.KIND!r}")
        return cls(*read_parts(cls, [head, *rest]), signature=signature)

    def verify(self, scope: Scope) -> None:
        """Raise `SignatureInvalid` unless a member signed this message for this scope."""
        head = self.head
        for name, got, expected in (
            ("network", head.network, scope.network),
            ("roster id", head.roster, scope.roster),
            ("configuration", head.configuration, scope.configuration),
        ):
            if got != expected:
                raise SignatureInvalid(f"{self.KIND}: made for another {name}")
        if head.sender >= scope.n:
            raise SignatureInvalid(f"{self.KIND}: sender {head.sender} is not in the roster")
        schnorr.verify(scope.keys[head.sender], self.digest(), self.signature)


# The two functions below are cached, because the same votes arrive again in each of the requests
# that lead to one signature.


@lru_cache(maxsize=256)
def _parse_cached(kind: type[Message], raw: bytes) -> Any:
    return kind._parse(raw)  # noqa: SLF001 -- a method of this module


@lru_cache(maxsize=1024)
def _hash_cached(message: Message) -> bytes:
    covered = encode(message._list_signed_fields())  # noqa: SLF001 -- a method of this module
    return schnorr.tagged_hash(f"grail/{message.KIND}/2", message.head.network + covered)


@dataclass(frozen=True, slots=True)
class Vote(Message):
    """A vote for a family in a round, on all of `outpoints` at once.

    Round 0 is one ballot for all families. In later rounds, the ballot is (round, family).
    """

    KIND: ClassVar[str] = "vote"
    round: U32
    family: Family
    outpoints: Outpoints


Votes = Annotated[tuple[Vote, ...], Max(MAX_OPERATORS)]


@dataclass(frozen=True, slots=True)
class Open(Message):
    """Operator `round mod n` opens this round, which is at least 1, for one family."""

    KIND: ClassVar[str] = "open"
    round: U32
    family: Family


@dataclass(frozen=True, slots=True)
class LockName(Serializable):
    """The name of a decision: the id of its roster, its round, and its family."""

    roster: OutPoint
    round: Round
    family: Family


@dataclass(frozen=True, slots=True)
class Told(Serializable):
    """What a promise says about one outpoint: the decision that is locked there, or None."""

    outpoint: OutPoint
    lock: LockName | None

    def __lt__(self, other: Told) -> bool:
        return self.outpoint < other.outpoint


@dataclass(frozen=True, slots=True)
class Promise(Message):
    """A promise to vote in no ballot below (round, family). `told` has each outpoint's lock."""

    KIND: ClassVar[str] = "promise"
    round: U32
    family: Family
    told: Annotated[tuple[Told, ...], SortedUnique(MAX_OUTPOINTS)]

    @property
    def outpoints(self) -> tuple[OutPoint, ...]:
        """The guarded outpoints that the promise covers."""
        return tuple(each.outpoint for each in self.told)


@dataclass(frozen=True, slots=True)
class Commit(Message):
    """The sender has locked the decision of ballot (round, family), and offers new nonces.

    `dealing` is the SHA-256 of the group key with all public shares. Only shares of the same
    dealing can be combined.
    """

    KIND: ClassVar[str] = "commit"
    round: U32
    family: Family
    outpoints: Outpoints
    dealing: Digest
    nonces: Commitments


Promises = Annotated[tuple[Promise, ...], Max(MAX_OPERATORS)]
Commits = Annotated[tuple[Commit, ...], Max(MAX_OPERATORS)]
Decisions = Annotated[tuple[Votes, ...], Max(MAX_OPERATORS * MAX_OUTPOINTS)]
"""The votes of decisions. There can be as many decisions as promises can name."""


@dataclass(frozen=True, slots=True)
class Promised(Serializable):
    """A promise, with the votes of each decision that it names."""

    promise: Promise
    decisions: Annotated[tuple[Votes, ...], Max(MAX_OUTPOINTS)]


@dataclass(frozen=True, slots=True)
class Evidence(Serializable):
    """Other operators' promises for a transaction, or the votes of its decision."""

    promises: Promises = ()
    votes: Votes = ()


@dataclass(frozen=True, slots=True)
class Refusal:
    """An operator's signed refusal of a request. It names no roster, because there may be none yet.

    - `subject`: the SHA-256 of the refused request (its frame).
    - `rule`: the name of the refusal in docs/internals/protocol.md.
    - `got`, `expected`: short texts for people. They contain no secrets.
    """

    KIND: ClassVar[str] = "refusal"
    network: Digest
    configuration: Digest
    operator: XOnlyKey
    subject: Digest
    rule: Text
    message: Text
    got: Text = ""
    expected: Text = ""
    signature: bytes = field(default=b"", kw_only=True, repr=False)

    def _list_signed_fields(self) -> list[Any]:
        parts = parts_of(self)
        return [self.KIND, [p[:MAX_TEXT] if isinstance(p, str) else p for p in parts]]

    def digest(self) -> bytes:
        """Return the digest that is signed: H("grail/refusal/2", NET || [kind, fields])."""
        return schnorr.tagged_hash(
            "grail/refusal/2", self.network + encode(self._list_signed_fields())
        )

    def signed(self, key: schnorr.KeyPair) -> Refusal:
        """Return this refusal with the operator's signature."""
        return replace(self, signature=key.sign(self.digest()))

    def serialize(self) -> bytes:
        """Encode the refusal as canonical CBOR: [kind, fields, signature]."""
        return encode([*self._list_signed_fields(), self.signature])

    @classmethod
    def parse(cls, raw: bytes) -> Refusal:
        """Decode a refusal. Raises `DecodeError`."""
        value = decode(raw, max_bytes=MAX_MESSAGE)
        kind, parts, signature = read(tuple[Text, Any, Signature], value, cls.KIND)
        if kind != cls.KIND:
            raise DecodeError("message: not a refusal")
        return cls(*read_parts(cls, parts), signature=signature)

    def verify(self, network: bytes, operator: XOnlyKey, subject: bytes) -> None:
        """Raise `SignatureInvalid` unless this operator refused this frame, on this network."""
        if self.network != network or self.operator != operator or self.subject != subject:
            raise SignatureInvalid("refusal: it is for another network, operator or request")
        schnorr.verify(operator, self.digest(), self.signature)

    def error(self) -> Refused:
        """Return the refusal as an error. This does not check the signature."""
        operator = self.operator.hex()
        return Refused(
            self.rule, self.message, operator=operator, got=self.got, expected=self.expected
        )


@dataclass(frozen=True, slots=True)
class Blocker(Serializable):
    """The transaction or ballot that blocks a request, with data to complete that transaction.

    - `promised`: the highest round promised on the outpoints of the request.
    - `round`, `family`: the ballot of the blocking transaction. `family` is None if only a promise
      blocks.
    - `outpoints`, `txid`: those of the blocking transaction.
    - `decision`: the votes for the blocking transaction, if its decision is locked.
    - `body`: the signing request of the blocking transaction. It is empty if the operator deleted
      it to save memory.

    An operator also answers with a `Blocker` when it is asked for a stored signing request (a
    `body` frame). The fields then describe the transaction of that request.
    """

    rule: Text
    promised: Round
    round: U32 = 0
    family: Family | None = None
    outpoints: Annotated[tuple[OutPoint, ...], Max(MAX_OUTPOINTS)] = ()
    txid: Txid | None = None
    decision: Votes = ()
    body: bytes = field(default=b"", repr=False)
