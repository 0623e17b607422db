"""What crosses the wire between users, hosts and enclaves: frames, requests, signed messages."""

from __future__ import annotations

import asyncio
import contextlib
from functools import cache
from typing import Any

from fuzz.target import Target
from grail.codec import decode, encode
from grail.errors import InvalidInput, Refused, SignatureInvalid
from grail.protocol.requests import frames, link_frames, roster
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.frames import KINDS, Frame, Reply, Status
from grail.protocol.requests.key_frames import Offer
from grail.protocol.requests.link_frames import Sealed, Tick
from grail.protocol.roster import gossip
from grail.protocol.roster.shown import RosterShown
from grail.protocol.rounds import messages
from grail.protocol.rounds.closing import Close
from grail.wire import asked
from grail_enclave.enclave import Enclave
from grail_enclave.system.serve import Server

BARE = frames.LINK_DIAL, frames.ROSTER_VIEW, frames.KEYSTORE_ASK
"""The kinds of frames that have no body."""

_BY_HAND: dict[str, Any] = {
    frames.FIRST_ROSTER_SIGN: roster.read_roster,
    frames.NEXT_ROSTER_SIGN: roster.read_next_roster,
}
"""Where the types of an enclave's handler do not say what the body is."""


def read_body(found: Frame) -> None:
    """What stands in a frame, read as an enclave reads it."""
    from fuzz import seeds

    if found.kind in _BY_HAND:
        _BY_HAND[found.kind](found.body)
    else:
        asked(seeds.attested()._handlers[found.kind], found.body, found.kind)


def frame(raw: bytes) -> None:
    """A frame and what stands in it, by its kind."""
    found = Frame.parse(raw)
    assert found.serialize() == raw, "other bytes"
    read_body(found)


_ANSWERS: tuple[Any, ...] = (
    Status,
    Offer,
    messages.Promised,
    messages.BestHeader,
    Sealed,
    Tick,
    RosterShown,
)


def reply(raw: bytes) -> None:
    """A reply, and the bodies that operators give."""
    found = Reply.parse(raw)
    assert found.serialize() == raw, "other bytes"
    body = found.unwrap()
    for kind in _ANSWERS:
        try:
            made = kind.from_fields(body)
        except InvalidInput:
            continue
        assert encode(made.fields()) == encode(body), f"{kind.__name__}: other fields"
    with contextlib.suppress(InvalidInput):
        link_frames.read_messages(body)


def request(raw: bytes) -> None:
    """A signing request has one encoding."""
    found = SigningRequest.parse(raw)
    assert found.serialize() == raw, "other bytes"
    for item in found.evidence:
        try:
            assert item.tx.serialize() == item.raw, "another transaction"
        except InvalidInput:
            continue


_SIGNED = (
    messages.Vote,
    messages.Open,
    messages.Promise,
    messages.Commit,
    Close,
    messages.Refusal,
)


def message(raw: bytes) -> None:
    """Every kind of signed message; a changed one does not verify."""
    from fuzz import seeds

    for kind in _SIGNED:
        try:
            found = kind.parse(raw)
        except InvalidInput:
            continue
        assert found.serialize() == raw, f"{kind.__name__}: other bytes"
        if isinstance(found, messages.Message):
            try:
                found.verify(seeds.scope())
            except SignatureInvalid:
                continue
            assert found.digest() in _signed(), f"{kind.__name__}: a signature for other fields"
    raise InvalidInput("read")


@cache
def _signed() -> frozenset[bytes]:
    """What the seeds' signatures are of."""
    found: set[bytes] = set()
    for raw in _messages():
        for kind in _SIGNED:
            with contextlib.suppress(InvalidInput):
                found.add(kind.parse(raw).digest())
    return frozenset(found)


def configuration(raw: bytes) -> None:
    """A configuration has one text."""
    text = raw.decode("utf-8", "replace")
    assert Configuration.from_json(text).to_json() == text, "another text"


@cache
def _enclave() -> Enclave:
    from fuzz import seeds

    return seeds.world().enclave()


def enclave(raw: bytes) -> None:
    """The enclave's one function: a refusal is signed, changes nothing, and is none of a fault."""
    _ask(_enclave(), raw)


def attested(raw: bytes) -> None:
    """The same of an enclave with links to others: whatever hosts carry between them."""
    from fuzz import seeds

    _ask(seeds.attested(), raw)


def _ask(asked: Enclave, raw: bytes) -> None:
    before = asked.state_hash()
    answer = asked.reply(raw)
    assert Reply.parse(answer.serialize()) == answer, "an answer that is not read"
    if answer.refusal is not None:
        said = answer.refusal
        assert said.rule != "InternalError", f"a fault inside: {said.message}"
        assert asked.state_hash() == before, "a refusal that changed something"
        raise Refused(said.rule, said.message)


@cache
def _gossips() -> Any:
    from fuzz import seeds

    return seeds.gossips()


def gossiped(raw: bytes) -> None:
    """What comes over a link: one encoding, and nobody's word is believed without a signature."""
    found = gossip.Talk.parse(raw)
    assert found.serialize() == raw, "other bytes"
    net = _gossips()
    for member in net.members[:2]:
        state = member.texts.state
        with contextlib.suppress(InvalidInput, SignatureInvalid, Refused):
            answer = member.gossip.take(raw)
            assert answer is None or len(answer) <= gossip.MAX_RAW, "too long for a link"
        named = {roster.text for roster in member.texts._rosters}
        assert member.texts.state.digest in named, "a roster that the chain does not name"
        assert state is member.texts.state or member is net.members[1]
        assert not member.pulse.guilty, "guilty without two signatures"


class _Line:
    """The writing half of a connection that takes everything."""

    def __init__(self) -> None:
        self.raw = bytearray()
        self.transport = self

    def set_write_buffer_limits(self, high: int) -> None:
        """Whatever is written is taken at once."""

    def write(self, raw: bytes) -> None:
        self.raw += raw

    async def drain(self) -> None:
        return


@cache
def _loop() -> asyncio.AbstractEventLoop:
    return asyncio.new_event_loop()


def socket(raw: bytes) -> None:
    """All that a peer sends on one connection: each frame is answered, the rest is dropped."""
    seen: list[bytes] = []

    def answer(frame: bytes) -> bytes:
        seen.append(frame)
        return encode(["ok", len(frame)])

    async def served() -> None:
        reader, line = asyncio.StreamReader(limit=1 << 16), _Line()
        reader.feed_data(raw)
        reader.feed_eof()
        server = Server(None, answer)  # type: ignore[arg-type]
        try:
            while await server._serve_frame(reader, line):  # type: ignore[arg-type]
                pass
        except (OSError, EOFError, TimeoutError, InvalidInput):
            pass
        assert bytes(line.raw) == b"".join(
            frames.lengthened(encode(["ok", len(each)])) for each in seen
        ), "answers mixed"

    _loop().run_until_complete(served())
    whole = b"".join(frames.lengthened(each) for each in seen)
    assert raw.startswith(whole), "a frame that nobody sent"


def _frames() -> list[bytes]:
    from fuzz import seeds

    return [frame.raw for frame in seeds.frames()]


def _replies() -> list[bytes]:
    from fuzz import seeds

    return seeds.replies()


def _told() -> list[bytes]:
    from fuzz import seeds

    return seeds.gossip()


def _requests() -> list[bytes]:
    from fuzz import seeds

    return [seeds.request().serialize(), SigningRequest(b"").serialize()]


def _messages() -> list[bytes]:
    from fuzz import seeds

    return seeds.messages()


def _configurations() -> list[bytes]:
    from fuzz import seeds

    return [seeds.configuration().to_json().encode()]


def _lines() -> list[bytes]:
    raws = _frames()
    some = [frames.lengthened(raw) for raw in sorted(raws, key=len)[:6]]
    return [b"".join(some), *some, b"\xff\xff\xff\xff", b"\x00\x00\x00\x00" * 3]


def _bare() -> list[bytes]:
    return [*_frames(), *(encode([kind, None]) for kind in KINDS), encode(decode(encode([])))]


TARGETS = (
    Target("frame", frame, _frames, most=32_768),
    Target("reply", reply, _replies, refusals=(InvalidInput, Refused), most=8_192),
    Target("signing request", request, _requests, most=32_768),
    Target("signed message", message, _messages),
    Target("configuration", configuration, _configurations),
    Target("socket frame", socket, _lines, most=8_192),
    Target("enclave", enclave, _bare, refusals=(Refused,), most=32_768),
    Target("attested enclave", attested, _bare, refusals=(Refused,), most=32_768),
    Target("gossip", gossiped, _told),
)
