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

RawNotices = Annotated[tuple[Annotated[bytes, Max(MAX_NOTICE)], ...], Max(2 * MAX_OPERATORS)]


def encode_notices(notices: Iterable[Notice]) -> bytes:
    """Return the body of a request or an answer."""
    return encode([notice.serialize() for notice in notices])


def decode_notices(body: bytes) -> list[Notice]:
    """Decode a body, skipping malformed notices. Nothing is verified. Raises `DecodeError`."""
    notices = []
    for raw in read(RawNotices, decode(body), "notices"):
        with contextlib.suppress(GrailError):
            notices.append(Notice.parse(raw))
    return notices


def filter_valid_notices(notices: Iterable[Notice], charter: Charter) -> list[Notice]:
    """Return the notices that pass `Notice.check` for this charter."""
    valid_notices = []
    for notice in notices:
        with contextlib.suppress(GrailError):
            notice.check(charter.digest, charter.policy.network.id)
            valid_notices.append(notice)
    return valid_notices


async def fetch_notices(
    transport: HostTransport, host_index: int, own_notice: Notice | None = None
) -> list[Notice]:
    """Return a host's notices, unchecked. Raises `Unavailable`, `Refused` or `DecodeError`."""
    return decode_notices(
        await transport.post(
            host_index, ROUTE, encode_notices([] if own_notice is None else [own_notice])
        )
    )
