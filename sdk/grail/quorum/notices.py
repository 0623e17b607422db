"""Asks a host for notices (`grail.protocol.founding.notice`).

POST /v1/notices    request: [] or [the caller's own notice]
                    answer:  [the host's own notice, those of other members..]
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from typing import Annotated, Final

from grail.codec import decode, encode
from grail.errors import GrailError
from grail.protocol.founding.charter import Charter
from grail.protocol.founding.notice import MAX_NOTICE, Notice
from grail.protocol.rounds.messages import MAX_OPERATORS
from grail.quorum.transport import HostTransport
from grail.wire import Max, read

ROUTE: Final = "notices"

Listed = Annotated[tuple[Annotated[bytes, Max(MAX_NOTICE)], ...], Max(2 * MAX_OPERATORS)]


def packed(notices: Iterable[Notice]) -> bytes:
    """Return the body of a request or an answer."""
    return encode([notice.serialize() for notice in notices])


def unpacked(body: bytes) -> list[Notice]:
    """Read a body, and leave out what is no notice. Nothing is checked. Raises `DecodeError`."""
    found = []
    for raw in read(Listed, decode(body), "notices"):
        with contextlib.suppress(GrailError):
            found.append(Notice.parse(raw))
    return found


def valid(notices: Iterable[Notice], charter: Charter) -> list[Notice]:
    """Return the notices that pass `Notice.check` for this charter."""
    found = []
    for notice in notices:
        with contextlib.suppress(GrailError):
            notice.check(charter.digest, charter.policy.network.id)
            found.append(notice)
    return found


async def ask(transport: HostTransport, place: int, own: Notice | None = None) -> list[Notice]:
    """Return a host's notices, unchecked. Raises `Unavailable`, `Refused` or `DecodeError`."""
    return unpacked(await transport.post(place, ROUTE, packed([] if own is None else [own])))
