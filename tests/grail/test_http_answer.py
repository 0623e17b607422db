"""The reader of HTTP answers: compared with h11, and against answers that never end."""

from __future__ import annotations

import contextlib
from itertools import pairwise

import h11
import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.errors import DecodeError, TooLarge
from grail.http_answer import MAX_HEAD, Answer, AnswerReader, RemoteProtocolError

OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"transfer-encoding: chunked\r\n\r\n"


def read(*pieces: bytes, most: int = 1_000) -> tuple[Answer, bool]:
    """The answer in these pieces, after which the server closes; whether it is reusable."""
    answer = Answer("server", most)
    reader = AnswerReader(answer)
    for piece in (*filter(None, pieces), b""):
        if not reader.complete:
            reader.feed(piece)
    return answer, reader.reusable


def by_h11(raw: bytes) -> tuple[int, bytes] | None:
    """Status and body, or None where h11 finds no whole answer."""
    peer = h11.Connection(h11.CLIENT)
    peer.send(h11.Request(method="POST", target="/", headers=[("host", "x")]))
    peer.receive_data(raw)
    peer.receive_data(b"")
    status, body = 0, b""
    with contextlib.suppress(h11.ProtocolError):
        while not isinstance(event := peer.next_event(), h11.EndOfMessage):
            if isinstance(event, h11.Response):
                status = event.status_code
            elif isinstance(event, h11.Data):
                body += event.data
        return status, body
    return None


@st.composite
def answers(draw) -> bytes:
    parts = draw(st.lists(st.binary(min_size=1, max_size=20), max_size=4))
    body = b"".join(parts)
    chunks = b"".join(b"%x\r\n%b\r\n" % (len(part), part) for part in parts)
    trailer = draw(st.sampled_from([b"", b"x-sum: 1\r\n"]))
    ends = [
        b"Content-Length: %d\r\n\r\n%b" % (len(body), body),
        b"Transfer-Encoding: chunked\r\n\r\n%b0\r\n%b\r\n" % (chunks, trailer),
        b"\r\n" + body,
    ]
    early = b"HTTP/1.1 103 Early Hints\r\ncontent-encoding: gzip\r\n\r\n" * draw(st.integers(0, 2))
    first = b"HTTP/1.1 %d Why\r\n" % draw(st.sampled_from([200, 401, 503]))
    other = draw(st.sampled_from([b"", b"Connection: close\r\n", b"X-A:  1 \r\nx-a: 2\r\n"]))
    return early + first + other + draw(st.sampled_from(ends))


@given(answers(), st.data())
def test_whole_and_cut_answers_in_any_pieces_are_read_as_h11_reads_them(raw, data) -> None:
    places = st.integers(0, len(raw))
    raw = raw[: data.draw(st.just(len(raw)) | places)]
    cuts = [0, *sorted(data.draw(st.lists(places, max_size=5))), len(raw)]
    try:
        answer, _ = read(*(raw[start:end] for start, end in pairwise(cuts)))
        ours = answer.status, bytes(answer.body)
    except RemoteProtocolError:
        ours = None
    assert ours == by_h11(raw)


@given(answers(), st.data())
def test_a_damaged_answer_is_read_or_refused_with_a_known_error(raw, data) -> None:
    at = data.draw(st.integers(0, len(raw)))
    damaged = raw[:at] + data.draw(st.binary(max_size=3)) + raw[at + 1 :]
    with contextlib.suppress(RemoteProtocolError, DecodeError, TooLarge):
        assert read(damaged)[0].status >= 200


@pytest.mark.parametrize(
    ("start", "again"),
    [
        (OK + b"x: ", b"y"),
        (OK, b"x: y\r\n"),
        (b"", b"HTTP/1.1 100 Continue\r\n\r\n"),
        (CHUNKED + b"1;", b"x"),
        (CHUNKED + b"1\r\nx\r\n0\r\n", b"x: y\r\n"),
    ],
)
def test_headers_without_end_are_refused(start: bytes, again: bytes) -> None:
    with pytest.raises(RemoteProtocolError, match="headers are longer"):
        read(start, again * MAX_HEAD, again)


def test_a_long_or_compressed_body_is_refused() -> None:
    assert len(read(OK + b"\r\n", bytes(3 * MAX_HEAD), most=3 * MAX_HEAD)[0].body) == 3 * MAX_HEAD
    with pytest.raises(TooLarge):
        read(OK + b"\r\n", bytes(1_001))
    with pytest.raises(DecodeError, match="compressed"):
        read(OK + b"Content-Encoding: gzip\r\nContent-Encoding: identity\r\n\r\n")


@pytest.mark.parametrize("more", [b"junk", OK, OK + b"content-length: 1\r\n\r\nb"])
def test_a_connection_with_more_than_one_answer_is_not_used_again(more: bytes) -> None:
    one = OK + b"content-length: 1\r\n\r\na"
    assert read(one)[1]
    answer, reusable = read(one + more)
    assert (answer.body, reusable) == (b"a", False)


def test_a_connection_that_the_server_will_close_is_not_used_again() -> None:
    assert not read(OK + b"connection: close\r\ncontent-length: 0\r\n\r\n")[1]
