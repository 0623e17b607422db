"""The HTTP transport: where a frame goes, and what each kind of answer becomes."""

from __future__ import annotations

import asyncio
import gzip
from collections.abc import AsyncIterator, Callable

import httpx
import pytest

from grail.errors import DecodeError, GrailError, Refused, TooLarge, Unavailable
from grail.protocol.requests import frames
from grail.protocol.requests.frames import MAX_FRAME, Frame, Reply
from grail.quorum.report import LATE, REFUSED, SILENT, Report
from grail.quorum.transport import NOBODY, Host, HttpTransport

TOKEN = "a secret of this test"
CBOR = {"content-type": "application/cbor"}


def ask(handler: Callable[[httpx.Request], httpx.Response], frame: Frame) -> Reply:
    async def main() -> Reply:
        hosts = [Host("http://127.0.0.1:1", TOKEN), Host("http://127.0.0.1:2", TOKEN)]
        async with HttpTransport(hosts, transport=httpx.MockTransport(handler)) as transport:
            assert TOKEN not in repr(transport) + repr(transport.hosts)
            return await transport.ask(1, frame)

    return asyncio.run(main())


def test_a_frame_is_posted_to_its_kind_with_the_token():
    def handler(request: httpx.Request) -> httpx.Response:
        assert (request.method, str(request.url)) == ("POST", "http://127.0.0.1:2/v1/vote")
        assert request.headers["authorization"] == f"Bearer {TOKEN}"
        assert request.headers["content-type"] == "application/cbor"
        assert request.content == frames.vote_frame(b"r").raw
        return httpx.Response(200, content=Reply([1, 2]).serialize(), headers=CBOR)

    assert ask(handler, frames.vote_frame(b"r")) == Reply([1, 2])


def fail(exc: Exception) -> Callable[[httpx.Request], httpx.Response]:
    def handler(_request: httpx.Request) -> httpx.Response:
        raise exc

    return handler


def give(status: int, **more: object) -> Callable[[httpx.Request], httpx.Response]:
    return lambda _request: httpx.Response(status, **more)  # type: ignore[arg-type]


PACKED = gzip.compress(bytes(16 * MAX_FRAME))
"""A small answer that would be sixteen times what a frame may hold."""
PROBLEM = {"error": "InputSpent", "message": "the node does not know it", "hint": ""}


@pytest.mark.parametrize(
    ("handler", "error", "said"),
    [
        (fail(httpx.ConnectError("refused")), Unavailable, "ConnectError refused"),
        (fail(httpx.ReadTimeout("slow")), Unavailable, "no answer in time"),
        (fail(httpx.RemoteProtocolError("cut")), Unavailable, "RemoteProtocolError"),
        (give(503, json=PROBLEM), Unavailable, "HTTP 503: InputSpent"),
        (give(401, json=PROBLEM), Unavailable, "HTTP 401"),
        (give(409, json=PROBLEM), Refused, "InputSpent: the node does not know it"),
        (give(409, content=b"<html>"), Unavailable, "HTTP 409"),
        (give(409, json=["InputSpent"]), Unavailable, "HTTP 409"),
        (give(500, content=b"\xff\xfe"), Unavailable, "HTTP 500"),
        (give(302, headers={"location": "http://evil.example"}), Unavailable, "HTTP 302"),
        (
            give(302, headers={"location": "http://[::1%\u00e9]/"}),
            Unavailable,
            "UnicodeEncodeError",
        ),
        (give(200, content=b"\x82", headers=CBOR), DecodeError, "end inside"),
        (give(200, content=b"<html>", headers={"content-type": "text/html"}), DecodeError, "CBOR"),
        (give(200, content=bytes(MAX_FRAME + 1), headers=CBOR), TooLarge, "longer"),
        (
            give(200, content=PACKED, headers={**CBOR, "content-encoding": "gzip"}),
            DecodeError,
            "compressed",
        ),
    ],
)
def test_what_goes_wrong_is_a_typed_error(handler, error, said):
    with pytest.raises(error, match=said) as caught:
        ask(handler, Frame(frames.STATUS))
    assert isinstance(caught.value, GrailError)
    assert TOKEN not in str(caught.value)


def test_a_host_leaves_no_cookies():
    """Else each answer would make every later request longer, to any host."""
    asked = []

    def handler(request: httpx.Request) -> httpx.Response:
        asked.append(request)
        return httpx.Response(
            200, content=Reply([]).serialize(), headers={**CBOR, "set-cookie": "a=b"}
        )

    async def main() -> None:
        hosts = [Host("http://127.0.0.1:1", TOKEN)]
        async with HttpTransport(hosts, transport=httpx.MockTransport(handler)) as transport:
            for _ in range(2):
                await transport.ask(0, Frame(frames.STATUS))

    asyncio.run(main())
    assert ["cookie" in request.headers for request in asked] == [False, False]


def test_an_answer_that_trickles_in_is_given_up():
    """Every byte comes in time, and the whole never does."""

    async def trickle() -> AsyncIterator[bytes]:
        while True:
            yield b"\0"
            await asyncio.sleep(0.01)

    async def main() -> None:
        slow = httpx.MockTransport(lambda _: httpx.Response(200, content=trickle(), headers=CBOR))
        hosts = [Host("http://127.0.0.1:1", TOKEN)]
        async with HttpTransport(hosts, timeout=0.2, transport=slow) as transport:
            await transport.ask(0, Frame(frames.STATUS))

    with pytest.raises(Unavailable, match="no answer in time"):
        asyncio.run(asyncio.wait_for(main(), 20))


def test_a_report_says_how_many_and_names_who():
    report = Report()
    for operator in range(11):
        report.add("voted", operator, "voted", "", 0.1)
    for operator in range(11, 15):
        report.add("voted", operator, SILENT, "connection refused", 0.1)
    report.add("voted", 15, LATE, "", 0.0)
    error = report.failure("voted", 11, 12)
    assert error.rule == "QuorumNotReached"
    assert "11 operators voted, 12 are needed; no answer from operator 11, operator 12" in str(
        error
    )
    assert error.replies["operator 11"] == "silent: connection refused"
    assert error.replies["operator 0"] == "voted"
    assert len(error.replies) == 16


def test_a_quorum_of_one_is_reported_in_the_singular():
    assert "1 is needed" in str(Report().failure("voted", 0, 1))


def test_a_report_takes_the_rule_of_most_refusals_when_they_made_it_impossible():
    report = Report()
    for operator in range(16):
        rule = "ProofInvalid" if operator < 14 else "FeeOutOfRange"
        report.add("voted", operator, REFUSED, f"{rule}: no", 0.1)
    assert report.failure("voted", 0, 12).rule == "ProofInvalid"
    few = Report()
    for operator in range(16):
        few.add("voted", operator, REFUSED if operator < 4 else SILENT, "ViewStale: no", 0.1)
    assert few.failure("voted", 0, 12).rule == "QuorumNotReached"


def test_a_caller_past_his_quota_is_told_how_long_to_wait():
    said = {"error": "QuotaExceeded", "message": "too many", "hint": "wait 3 s"}
    with pytest.raises(Unavailable) as caught:
        ask(lambda _: httpx.Response(429, json=said), frames.vote_frame(b"r"))
    assert caught.value.hint == "wait 3 s"


def test_nothing_is_sent_to_the_placeholder_of_an_unknown_host():
    sent = []
    transport = HttpTransport([NOBODY], transport=httpx.MockTransport(sent.append))
    with pytest.raises(Unavailable):
        asyncio.run(transport.ask(0, frames.vote_frame(b"r")))
    assert not sent


def test_a_report_says_why_hosts_do_not_answer_and_who_has_refused():
    report = Report()
    report.add("voted", 0, SILENT, "host https://a:1: wrong certificate", 0.1)
    for operator in (1, 2):
        report.add("voted", operator, SILENT, "host https://b: HTTP 503: Unavailable: no node", 0.1)
    report.add("voted", 3, REFUSED, "InputSpent: unknown", 0.1)
    for operator in range(4, 10):
        report.add("voted", operator, "voted", "", 0.1)
    error = report.failure("voted", 6, 7)
    assert error.rule == "QuorumNotReached"
    for fact in ("operator 0: wrong certificate", "operator 1: no node", "operator 3: InputSpent"):
        assert fact in str(error)
    assert str(error).count("no node") == 1
