"""Files by their hash: any honest host is enough, and nothing else reaches the cache."""

from __future__ import annotations

import hashlib
import io
import sys

import anyio
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail import codec
from grail.display import progress
from grail.errors import DecodeError, Unavailable
from grail.protocol.requests import files as wire
from grail.protocol.requests.files import PIECE, Piece
from grail.quorum import files
from grail.quorum.transport import Host
from grail.storage.hashed_files import HashedFiles

FILE = hashlib.shake_128(b"file").digest(2 * PIECE + 7)
DIGEST = hashlib.sha256(FILE).digest()
FAULTS = ("dead", "slow", "lacks", "wrong", "endless", "drips", "junk")


class Hosts:
    """Each host is honest, or has one of `FAULTS`. "late" times out once, after one piece."""

    def __init__(self, *kinds):
        self.kinds, self.asked = list(kinds), []
        self.hosts = tuple(Host(f"http://h{n}", "") for n in range(len(kinds)))

    async def post(self, host, _path, body):
        kind, (_, at) = self.kinds[host], wire.read_ask(body)
        self.asked.append(at)
        if kind == "dead":
            raise Unavailable("connection refused")
        if kind == "late" and at:
            self.kinds[host] = "honest"
        if kind == "slow" or (kind == "late" and at):
            raise TimeoutError
        if kind == "junk":
            return b"\xff"
        data = FILE[at : at + PIECE]
        return wire.answer(
            {
                "lacks": None,
                "wrong": Piece(len(FILE), data[::-1]),
                "endless": Piece(wire.MAX_FILE, bytes(PIECE)),
                "drips": Piece(len(FILE), data[:1]),
            }.get(kind, Piece(len(FILE), data))
        )


def fetch(hosts, cache, **options):
    return anyio.run(
        lambda: files.download_file(DIGEST, hosts, most=len(FILE), cache=cache, **options)
    )


@settings(max_examples=15, derandomize=True)
@given(st.lists(st.sampled_from(FAULTS), max_size=7))
def test_one_honest_host_is_enough(faults):
    hosts, cache = Hosts(*faults, "honest"), HashedFiles()
    assert fetch(hosts, cache) == FILE
    assert cache._memory == {DIGEST: FILE}


def test_without_one_the_error_names_every_host_and_nothing_is_cached():
    hosts, cache = Hosts(*FAULTS), HashedFiles()
    with pytest.raises(Unavailable) as caught:
        fetch(hosts, cache)
    assert all(host.url in str(caught.value) for host in hosts.hosts)
    assert not cache._memory
    assert len(hosts.asked) == len(FAULTS) + 3, "the slow host is asked twice, the wrong one thrice"


def test_a_host_that_never_answers_is_given_up(monkeypatch):
    monkeypatch.setattr(files, "PIECE_TIMEOUTS", (0.0, 0.0))
    hosts = Hosts("honest")
    hosts.post = lambda *_: anyio.sleep_forever()
    with pytest.raises(Unavailable):
        fetch(hosts, HashedFiles())


def test_a_slow_download_goes_on_where_it_stopped():
    hosts = Hosts("late")
    assert fetch(hosts, HashedFiles()) == FILE
    assert hosts.asked == [0, PIECE, PIECE, 2 * PIECE]


@pytest.mark.parametrize("grows", [False, True])
def test_a_host_that_answers_just_in_time_does_not_hold_up_the_download(monkeypatch, grows):
    hosts, clock = Hosts("liar", "honest"), [0.0]
    honest = hosts.post

    async def post(host, path, body):
        if host:
            return await honest(host, path, body)
        clock[0] += files.PIECE_TIMEOUTS[0] - 0.1
        size = wire.read_ask(body)[1] + PIECE + 1 if grows else 50 * PIECE
        return wire.answer(Piece(size, bytes(PIECE)))

    hosts.post = post
    monkeypatch.setattr(files.SystemRandom, "shuffle", lambda *_: None)
    monkeypatch.setattr(files, "monotonic", lambda: clock[0])
    assert anyio.run(
        lambda: files.download_file(DIGEST, hosts, most=50 * PIECE, cache=HashedFiles())
    )
    assert clock[0] < 2 * files.PIECE_TIMEOUTS[0]


def test_the_cache_is_asked_first_and_mended_and_may_be_unwritable(tmp_path):
    cache = HashedFiles(tmp_path / "files")
    assert fetch(Hosts("honest"), cache) == fetch(Hosts("dead"), cache) == FILE
    (cache.folder / DIGEST.hex()).write_bytes(FILE[:-1])
    assert fetch(Hosts("honest"), cache) == cache.get(DIGEST) == FILE
    assert fetch(Hosts("honest"), HashedFiles(cache.folder / DIGEST.hex() / "below")) == FILE


def test_a_download_shows_its_progress(monkeypatch):
    terminal, lines = io.StringIO(), []
    terminal.isatty = lambda: True
    monkeypatch.setattr(sys, "stderr", terminal)
    monkeypatch.setattr(progress, "DELAY", 0)
    monkeypatch.setitem(sys.modules, "ipykernel", None)
    monkeypatch.setattr(progress, "get_ipython_shell", object)
    monkeypatch.setattr(progress.CellLine, "say", lambda _, text: lines.append(text))
    fetch(Hosts("honest"), HashedFiles(), what="the key", shown=True)
    assert "the key" in terminal.getvalue()
    assert [line.count("█") for line in lines] == [9, 19, 20]


VALUES = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-2, 1 << 40),
    st.sampled_from([0, 1, 16, 32]),
    st.sampled_from([b"", b"x", bytes(16), bytes(32)]),
)


@settings(derandomize=True)
@given(st.lists(VALUES, max_size=7).map(codec.encode) | st.binary(max_size=40))
def test_a_body_is_read_as_it_was_written_or_refused(body):
    for read, write in (
        (wire.read_ask, lambda asked: wire.ask(*asked)),
        (lambda raw: wire.read_answer(raw, 0), wire.answer),
        (wire.read_keep, wire.keep),
    ):
        try:
            found = read(body)
        except DecodeError:
            continue
        assert write(found) == body
