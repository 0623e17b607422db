"""All links of one enclave, by number.

A link is an encrypted connection to another enclave. The enclave's host, the untrusted process
beside it, carries the bytes. Two enclaves may have two links with each other, one begun by each of
them. With a limit of one link, two enclaves that begin a link at the same time could each close a
different link, and have none left.

An enclave that was restarted has lost its links, so its host begins new ones. A new link replaces
the old link that the same enclave began with the same peer. But a host must not be able to cut a
working link by causing a second one, for example by passing a peer's messages to the wrong enclave
(threat R8). So the enclave that begins the new link deletes the old one only if an answer on it is
overdue. The other enclave deletes the old link only when a message arrives on the new one.
"""

from __future__ import annotations

import secrets
from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import Final

from grail.errors import GrailError, LinkInvalid
from grail.protocol.attestation.attested import MEASURED
from grail.protocol.links.identity import Own
from grail.protocol.links.link import Link, Terms
from grail.protocol.requests.attesting import Image
from grail.types import XOnlyKey

MAX_HALF_OPEN: Final = 1_024
"""Maximum number of unfinished links of one kind (`_Line.kind`). At the limit, a new link replaces
the oldest one, so strangers cannot use up the memory. An honest peer's link is not replaced,
because its handshake goes on before this enclave has had time to answer 1,024 strangers."""
HANDSHAKE_SECONDS: Final = 10.0
"""Maximum number of seconds for a handshake."""
ANSWER_SECONDS: Final = 10.0
"""Maximum number of seconds between a request on a link and its answer. After that, hosts begin a
new link."""
MAX_OUTBOX: Final = 1 << 20
"""Maximum number of bytes that wait in a link's outbox. If the other end reads so slowly that more
would wait, the link is deleted."""
NUMBER_BITS: Final = 63
"""Link numbers are random numbers of this size, so that a host cannot guess the number of another
host's link and disturb the link."""


@dataclass
class _Line:
    link: Link
    begun: float
    initiator: bool
    outbox: list[bytes] = field(default_factory=list)
    waiting: int = 0
    asked: float | None = None
    spare: bool = False
    """Whether this new link waits to replace an older one, which it does with its first message."""
    doubted: bool = False
    """Whether the link is suspected to be dead, because the host began another one to this peer."""

    @property
    def kind(self) -> str | None:
        """The kind of an unfinished link; None for an open link. Each kind has its own limit.

        Strangers can begin any number of links. With separate limits, their links cannot push out
        the links that this enclave began, or links whose handshake is further along.
        """
        if self.spare:
            return "spare"
        if self.link.is_open:
            return None
        return "dialled" if self.initiator else self.link.stage.value

    @property
    def place(self) -> tuple[XOnlyKey, bool]:
        """The peer, and whether this enclave began the link. Each such pair has one open link."""
        return self.link.peer.key, self.initiator

    @property
    def answers(self) -> bool:
        """Whether the link is still valid, and has no request without an answer."""
        try:
            self.link.check()
        except GrailError:
            return False
        return self.asked is None

    def put(self, *messages: bytes) -> None:
        self.outbox += messages
        self.waiting += sum(map(len, messages))


@dataclass(frozen=True, slots=True)
class Reach:
    """What this enclave knows about a peer from the links between them.

    `age` is the number of seconds since the peer's newest attestation. `image` and `machine` are
    from that attestation. `answers` is False if an answer on one of the links is overdue.

    When enclaves expel a member, they delete their links to it without telling it. So an expelled
    enclave may show its links as open for up to an hour.
    """

    age: float
    image: Image
    machine: str
    answers: bool


class Switchboard:
    """All links of an enclave, by number. `own` and `terms` are the arguments of `Link`."""

    def __init__(self, own: Own, terms: Terms) -> None:
        self._own = own
        self._terms = terms
        self._lines: dict[int, _Line] = {}
        self._open: dict[tuple[XOnlyKey, bool], int] = {}
        self._half_open: defaultdict[str, dict[int, None]] = defaultdict(dict)

    def __len__(self) -> int:
        return len(self._lines)

    @property
    def peers(self) -> frozenset[XOnlyKey]:
        """The peers with an open link."""
        return frozenset(key for key, _ in self._open)

    def has(self, number: int) -> bool:
        """Whether there is a link with this number."""
        return number in self._lines

    def reaches(self) -> dict[XOnlyKey, Reach]:
        """What this enclave knows of each peer with an open link."""
        reaches: dict[XOnlyKey, Reach] = {}
        now = self._terms.clock()
        for (key, _), number in self._open.items():
            line = self._lines[number]
            answers = line.asked is None or now - line.asked <= ANSWER_SECONDS
            document = line.link.peer.attested
            image = tuple(document.pcrs.get(index, b"") for index in MEASURED)
            reach, other = Reach(line.link.age, image, document.machine, answers), reaches.get(key)
            newest = reach if other is None or reach.age < other.age else other
            all_answer = answers and (other is None or other.answers)
            reaches[key] = replace(newest, answers=all_answer)
        return reaches

    def dial(self) -> int:
        """Begin a link; returns its number. The first message is in the link's outbox."""
        number = self._add_link(initiator=True)
        line = self._lines[number]
        line.put(line.link.start())
        return number

    def answer(self, first: bytes) -> int:
        """Accept a link that another enclave began; returns its number.

        `first` is the first message on the link. Raises the same errors as `carry`.
        """
        number = self._add_link(initiator=False)
        self.carry(number, first)
        return number

    def carry(self, number: int, message: bytes) -> bytes | None:
        """Process a message that arrived on a link; returns its plaintext.

        Returns None for a message of the handshake, and for the message that closes a link. Raises
        `LinkInvalid` (rule Doubled if an older link to the same peer still works),
        `AttestationInvalid`, and the errors of `Terms.admit`. An error deletes the link.
        """
        line = self._get_line(number)
        try:
            if line.link.is_open:
                plaintext = line.link.receive(message)
                if plaintext is None:
                    self.hang_up(number)
                elif line.spare:
                    self._register_open_link(number, line)
                    self._track_half_open(number, line)
                line.asked = None
                return plaintext
            line.put(*line.link.shake(message))
        except GrailError:
            self.hang_up(number)
            raise
        if line.link.is_open:
            self._register_open_link(number, line)
        self._track_half_open(number, line)
        return None

    def dialled(self) -> tuple[int, ...]:
        """The numbers of the open links that this enclave began."""
        return tuple(number for (_, initiator), number in self._open.items() if initiator)

    def doubted(self) -> frozenset[int]:
        """The numbers of links suspected to be dead, because the host began another to that peer.

        The enclave sends its next requests on these links. A link that does not answer is dead.
        """
        return frozenset(number for number, line in self._lines.items() if line.doubted)

    def post(self, number: int, message: bytes, *, asks: bool = False) -> None:
        """Put a message into the outbox of an open link.

        `asks` says that the message is a request, which the other end has to answer. Raises
        `TooLarge`, `LinkInvalid` if there is no such link or if its outbox is full, and the same
        errors as `Link.send`. Every error except `TooLarge` deletes the link.
        """
        line = self._get_line(number)
        if line.waiting + len(message) > MAX_OUTBOX:
            self.hang_up(number)
            raise LinkInvalid(
                "SlowReader",
                "the other end reads too slowly, and the link's outbox is full",
                expected=f"at most {MAX_OUTBOX} bytes",
            )
        if asks:
            line.doubted = False
            line.asked = self._terms.clock() if line.asked is None else line.asked
        try:
            line.put(line.link.send(message))
        except GrailError:
            if not line.link.is_open:
                self.hang_up(number)
            raise

    def fetch(self, number: int) -> list[bytes]:
        """Empty the outbox of a link; returns its messages, in order. Raises `LinkInvalid`."""
        line = self._get_line(number)
        messages, line.outbox, line.waiting = line.outbox, [], 0
        return messages

    def hang_up(self, number: int) -> None:
        """Delete a link, if it exists. The other end notices when it next sends a message."""
        self._lines.pop(number, None)
        self._untrack_half_open(number)
        for place in [place for place, held in self._open.items() if held == number]:
            del self._open[place]
            spares = [n for n, line in self._lines.items() if line.spare and line.place == place]
            if spares:
                self._open[place] = spares[-1]
                self._lines[spares[-1]].spare = False
                self._untrack_half_open(spares[-1])

    def sweep(self) -> None:
        """Delete links that are no longer valid, and handshakes that took too long."""
        for number in [number for number, line in self._lines.items() if self._is_expired(line)]:
            self.hang_up(number)

    def _is_expired(self, line: _Line) -> bool:
        if not line.link.is_open:
            return self._terms.clock() - line.begun > HANDSHAKE_SECONDS
        try:
            line.link.check()
        except GrailError:
            return True
        return False

    def _add_link(self, *, initiator: bool) -> int:
        number = secrets.randbits(NUMBER_BITS)
        link = Link(self._own, self._terms, initiator=initiator)
        line = self._lines[number] = _Line(link, self._terms.clock(), initiator)
        self._track_half_open(number, line)
        return number

    def _track_half_open(self, number: int, line: _Line) -> None:
        """Count an unfinished link by its kind. Deletes the oldest if there are too many."""
        self._untrack_half_open(number)
        if line.kind is None:
            return
        same_kind = self._half_open[line.kind]
        same_kind[number] = None
        if len(same_kind) > MAX_HALF_OPEN:
            self.hang_up(next(iter(same_kind)))

    def _untrack_half_open(self, number: int) -> None:
        for same_kind in self._half_open.values():
            same_kind.pop(number, None)

    def _register_open_link(self, number: int, line: _Line) -> None:
        older = self._open.get(line.place)
        if older is not None:
            if line.initiator and self._lines[older].answers:
                # Keep the older link, and test it with the next request. If it is dead, the answer
                # will be overdue when the host tries again, and that next link then wins.
                self._lines[older].doubted, self._lines[older].asked = True, self._terms.clock()
                self.hang_up(number)
                raise LinkInvalid("Doubled", f"an older link to {line.link.peer.key} still answers")
            if not line.initiator and not line.spare:
                line.spare = True
                return
        line.spare, self._open[line.place] = False, number
        if older is not None:
            self.hang_up(older)

    def _get_line(self, number: int) -> _Line:
        line = self._lines.get(number)
        if line is None:
            raise LinkInvalid("NotOpen", f"there is no link {number}")
        return line
