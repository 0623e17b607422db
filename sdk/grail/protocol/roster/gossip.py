"""Gossip: two enclaves exchange heartbeats, proofs of equivocation, and the texts of rosters.

    A -> B   A's question: a summary of the data that A has, and which roster text A lacks
    B -> A   the data that A lacks, and B's question
    A -> B   the data that B lacks

A roster's text lists the operators (members) and the accepted builds. A proof of equivocation is
two contradictory heartbeats of one member. The receiver verifies everything: heartbeats and proofs
by their signatures, and a roster text by its digest on the chain. A message has at most one
heartbeat and one proof for each member, so no member can use up the space of the other members
(threat R10). Items that do not fit into a message follow in the next exchange.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Final, Self

from grail.bitcoin.addresses import MAX_MEMBERS
from grail.codec import decode, encode
from grail.protocol.roster.heartbeat import Equivocation, Heartbeat
from grail.protocol.roster.liveness import AGE, LivenessTracker
from grail.protocol.roster.state import RosterState
from grail.protocol.roster.texts import RosterTexts
from grail.protocol.rounds.messages import Digest
from grail.types import XOnlyKey
from grail.wire import U8, Max, Serializable

MAX_RAW: Final = 65_518
"""Maximum number of bytes in a message. A link cannot carry more at once."""
HEADS: Final = 100
"""Bytes reserved in a message for everything except the question, the heartbeats, the proofs and
the text."""
LAST: Final = 2
"""The number of the last message of an exchange. The first message has number 0."""


@dataclass(frozen=True, slots=True)
class Question(Serializable):
    """Tells the other enclave what the sender has, so that the answer contains only new data.

    - `roster`: digest of the text of the sender's newest roster.
    - `ages`: for each member, the bytes that identify its newest heartbeat
      (`LivenessTracker.ages`).
    - `guilty`: the members whose equivocation the sender can prove.
    - `lacking`: digest of the text that the sender needs, or empty.
    """

    roster: Digest
    ages: Annotated[bytes, Max(AGE * MAX_MEMBERS)]
    guilty: Annotated[tuple[XOnlyKey, ...], Max(MAX_MEMBERS)]
    lacking: Annotated[bytes, Max(32)]


@dataclass(frozen=True, slots=True)
class Talk(Serializable):
    """One of the three messages of an exchange: data that the receiver lacks, and a question."""

    number: U8
    question: Question | None
    heartbeats: Annotated[tuple[Heartbeat, ...], Max(MAX_MEMBERS)] = ()
    proofs: Annotated[tuple[Equivocation, ...], Max(MAX_MEMBERS)] = ()
    text: RosterState | None = None

    def serialize(self) -> bytes:
        """Encode the message as canonical CBOR."""
        return encode(self.fields())

    @classmethod
    def parse(cls, raw: bytes) -> Self:
        """Decode a message, but verify nothing. Raises `DecodeError` or `InvalidInput`."""
        return cls.from_fields(decode(raw, max_bytes=MAX_RAW, max_depth=6))


def _encoded_size(proof: Equivocation) -> int:
    return len(encode(proof.fields()))


class Gossip:
    """One enclave's side of the exchanges. It updates a `LivenessTracker` and `RosterTexts`.

    If `take` raises, the other enclave broke the protocol, and the caller should end the link.
    """

    def __init__(self, texts: RosterTexts, pulse: LivenessTracker) -> None:
        self._texts = texts
        self._pulse = pulse

    def begin(self) -> bytes:
        """Return the first message of an exchange."""
        return Talk(0, self._build_request()).serialize()

    def take(self, raw: bytes) -> bytes | None:
        """Process a message. Returns the answer, or None if there is nothing left to say.

        Raises `DecodeError`, `InvalidInput` or `SignatureInvalid`.
        """
        message = Talk.parse(raw)
        for heartbeat in message.heartbeats:
            self._pulse.take(heartbeat)
        for proof in message.proofs:
            self._pulse.convict(proof)
        if message.text is not None:
            self._texts.take(message.text)
        if message.question is None or message.number >= LAST:
            return None
        answer = self._build_answer(message.question, message.number + 1)
        return None if answer is None else answer.serialize()

    def _build_request(self) -> Question:
        pulse, lacking = self._pulse, self._texts.lacking
        return Question(pulse.roster, pulse.ages(), tuple(sorted(pulse.guilty)), lacking)

    def _build_answer(self, request: Question, number: int) -> Talk | None:
        text = self._texts.find(request.lacking)
        room = MAX_RAW - HEADS - (0 if text is None else len(text.serialize()))
        question = self._build_request() if number < LAST else None
        if question is not None:
            size = len(encode(question.fields()))
            if size > room:  # a long text leaves no space for the question
                question = None
            else:
                room -= size
        proofs = self._pulse.lacking(request.guilty, room)
        # `ages` is in the order of the roster, so it is usable only if both have the same roster.
        ages = request.ages if request.roster == self._pulse.roster else b""
        heartbeats = self._pulse.newer(ages, room - sum(map(_encoded_size, proofs)))
        if question is None and not (heartbeats or proofs or text):
            return None
        return Talk(number, question, heartbeats, proofs, text)
