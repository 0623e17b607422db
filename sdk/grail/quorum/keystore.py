"""Asks the operators to store a secret for a user, and to open it.

See docs/internals/protocol.md, section 14.

A stored secret is called an entry. Silent and dishonest operators do not matter as long as the
other operators are a quorum. The argument `operators` records the faulty operators in its `report`.
All functions raise `QuorumNotReached` if there are too few good answers.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Self

from grail.crypto import frost
from grail.crypto.essr import Purpose, ReceivingKey, Sealed, check_key, seal
from grail.crypto.frost import GroupKey
from grail.crypto.schnorr import KeyPair, verify
from grail.errors import Incorrect
from grail.protocol.keystore.entry import (
    Entry,
    OneTimeKey,
    Question,
    challenge,
    one_time_digest,
    packed,
    read_parts,
)
from grail.protocol.keystore.passkey import Answer
from grail.protocol.requests.frames import (
    KEYSTORE_ASK,
    KEYSTORE_GET,
    KEYSTORE_OPEN,
    KEYSTORE_PUT,
    Frame,
    Reply,
)
from grail.quorum.asking import Operators
from grail.types import XOnlyKey
from grail.wire import read


async def store_entry(operators: Operators, entry: Entry) -> int:
    """Ask the operators to store an entry. Returns how many of them did."""
    stored_by = set[int]()

    def on_reply(operator: int, reply: Reply) -> bool:
        if reply.refusal is None:
            stored_by.add(operator)
        return len(stored_by) == operators.scope.n

    quorum = operators.scope.quorum
    frame = Frame(KEYSTORE_PUT, entry.serialize())
    await operators.ask(
        "stored the entry", frame, on_reply, patient=lambda: len(stored_by) < quorum
    )
    _require_quorum(operators, "stored the entry", len(stored_by))
    return len(stored_by)


async def fetch_newest_entry(operators: Operators, owner: XOnlyKey) -> Entry | None:
    """Return the newest entry of this owner that an operator has, or None."""
    entries = list[Entry]()
    responders = set[int]()

    def on_reply(operator: int, reply: Reply) -> bool:
        responders.add(operator)
        if reply.refusal is None and reply.body is not None:
            entry = read(Entry, reply.body, "entry")
            if entry.owner != owner:
                raise Incorrect("the entry belongs to another owner")
            entry.check(operators.scope.network)
            entries.append(entry)
        return len(responders) == operators.scope.n

    quorum = operators.scope.quorum
    frame = Frame(KEYSTORE_GET, bytes(owner))
    await operators.ask(
        "answered the lookup", frame, on_reply, patient=lambda: len(responders) < quorum
    )
    if not entries:
        _require_quorum(operators, "answered the lookup", len(responders))
    return max(entries, key=lambda entry: entry.rank, default=None)


@dataclass(frozen=True)
class DecryptionRequest:
    """A request to decrypt an entry. All keys except `group` are generated for this request.

    - `group`: the public key of which each operator holds a secret share.
    - `keys`: the one-time keys of the operators that answered, by their index in the roster.
    """

    operators: Operators
    group: XOnlyKey
    keys: Mapping[int, bytes]
    reader: KeyPair = field(default_factory=KeyPair.generate)
    reply: ReceivingKey = field(default_factory=ReceivingKey.generate)

    @classmethod
    async def begin(cls, operators: Operators, group: XOnlyKey) -> Self:
        """Ask the operators for their one-time keys."""
        keys = dict[int, bytes]()

        def on_reply(operator: int, reply: Reply) -> bool:
            if reply.refusal is None:
                one_time_key = OneTimeKey.from_fields(reply.body)
                digest = one_time_digest(operators.scope.network, one_time_key.key)
                verify(operators.scope.keys[operator], digest, one_time_key.signature)
                check_key(one_time_key.key)
                keys[operator] = one_time_key.key
            return len(keys) == operators.scope.n

        quorum = operators.scope.quorum
        frame = Frame(KEYSTORE_ASK)
        await operators.ask("answered", frame, on_reply, patient=lambda: len(keys) < quorum)
        _require_quorum(operators, "answered", len(keys))
        return cls(operators, group, keys)

    @property
    def _one_time_keys(self) -> tuple[bytes, ...]:
        return tuple(self.keys.values())

    @property
    def challenge(self) -> bytes:
        """The bytes that a passkey has to sign, or that an attestation document has to contain."""
        network = self.operators.scope.network
        return challenge(network, self.reader.public, self.reply.public, self._one_time_keys)

    async def recover_secret(
        self, entry: Entry, answer: Answer | None, document: bytes | None
    ) -> bytes:
        """Combine the operators' answers into the secret that decrypts the entry, and return it."""
        quorum = self.operators.scope.quorum
        parts_by_dealing = dict[GroupKey, dict[int, bytes]]()

        def on_reply(operator: int, reply: Reply) -> bool:
            if reply.refusal is None:
                for dealing, part in self._verify_parts(operator, entry.owner, reply):
                    parts_by_dealing.setdefault(dealing, {})[operator + 1] = part
            return any(len(parts) >= quorum for parts in parts_by_dealing.values())

        request = packed(Question(entry, self._one_time_keys, self.reply.public, answer, document))
        purpose = Purpose("question", self.operators.scope.network)
        frames = {
            operator: Frame(KEYSTORE_OPEN, seal(request, self.reader, key, purpose).serialize())
            for operator, key in self.keys.items()
        }
        await self.operators.ask("helped to open it", frames, on_reply, frames.keys())
        dealing = max(
            parts_by_dealing, key=lambda candidate: len(parts_by_dealing[candidate]), default=None
        )
        parts = {} if dealing is None else parts_by_dealing[dealing]
        _require_quorum(self.operators, "helped to open it", len(parts))
        assert dealing is not None
        return frost.joined(dealing, parts)

    def _verify_parts(
        self, operator: int, owner: XOnlyKey, reply: Reply
    ) -> list[tuple[GroupKey, bytes]]:
        """Return an operator's verified parts of the secret, one for each of its key shares."""
        scope = self.operators.scope
        sealed = read(Sealed, reply.body, "parts")
        if sealed.sender != scope.keys[operator]:
            raise Incorrect("the response was not sent by this operator")
        purpose = Purpose("parts", scope.network, self.keys[operator])
        parts = read_parts(self.reply.open(sealed, purpose))
        for dealing, part in parts:
            if (dealing.key, dealing.quorum) != (self.group, scope.quorum):
                raise Incorrect("the operator's share is not for the network's group key")
            frost.check_part(dealing, operator + 1, owner, scope.network, part)
        return list(parts)


def _require_quorum(operators: Operators, stage: str, good_answers: int) -> None:
    if good_answers < operators.scope.quorum:
        raise operators.report.failure(stage, good_answers, operators.scope.quorum)
