"""The host by its own OpenAPI description: what is generated from it gets what it describes.

`make test` asks a little, `make nightly` for ten minutes; SECONDS_EACH is another time.
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from collections.abc import Iterator
from itertools import count
from typing import Any

import httpx
import pytest
from harness.scale import scale_count
from harness.seeds import read_seed
from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as st
from scenarios.enclave_world import World
from scenarios.host_world import PORT, TOKEN, Running, running

from grail.calls.sync_calls import Portal
from grail.codec import encode
from grail.protocol.requests.frames import KINDS
from grail_host.serving.api import CBOR
from grail_host.serving.service import RELAYED_FRAMES

EXAMPLES = int(os.environ.get("SCHEMATHESIS_EXAMPLES", "25"))
"""Requests for each path and mode."""

SECONDS = scale_count(int(os.environ.get("SECONDS_EACH", "600")))
"""What all paths and modes together take at night."""

CHECKS = {
    "status_code_conformance",
    "content_type_conformance",
    "response_schema_conformance",
    "response_headers_conformance",
}

TURNS = ("POST /v1/turn", "POST /v1/turn/done")
ASKED = (
    "GET /openapi.json",
    "GET /v1/status",
    *TURNS,
    *(f"POST /v1/{kind}" for kind in RELAYED_FRAMES),
)

# Bodies in CBOR are any bytes to the description, so there are no wrong ones.
CASES = [(asked, "positive") for asked in ASKED] + [(asked, "negative") for asked in TURNS]


class Served:
    """A host with a real enclave behind it, on a loop of its own."""

    def __init__(self, portal: Portal, host: Running) -> None:
        self._portal, self._host = portal, host

    def ask(self, method: str, path: str, content: bytes, headers: dict[str, str]) -> Any:
        """One request through the whole application."""

        async def asked() -> httpx.Response:
            async with httpx.AsyncClient(
                transport=httpx.ASGITransport(self._host.app, raise_app_exceptions=False),
                base_url=f"http://127.0.0.1:{PORT}",
            ) as client:
                return await client.request(method, path, content=content, headers=headers)

        return self._portal.call(asked)


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    stack = contextlib.AsyncExitStack()
    folder = tmp_path_factory.mktemp("host")

    async def start() -> Running:
        return await stack.enter_async_context(running(World.begun(), folder))

    with Portal() as portal:
        host = portal.call(start)
        try:
            yield Served(portal, host)
        finally:
            portal.call(stack.aclose)


VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(1 << 64), 1 << 70) | st.binary() | st.text(),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=12,
)
FRAMES = st.one_of(st.binary(), st.builds(encode, st.tuples(st.sampled_from(KINDS), VALUES)))
"""Bodies in CBOR: bytes of any kind, and well-formed frames of every kind."""


def content(body: object) -> bytes:
    """The body as it is sent: bytes as they are, everything else as JSON."""
    if isinstance(body, bytes):
        return body
    if isinstance(body, str):
        return body.encode("utf-8", "surrogatepass")
    return json.dumps(body, default=str).encode("utf-8", "surrogatepass")


def plain(headers: Any) -> dict[str, str]:
    """What HTTP can carry of generated headers."""
    return {k: str(v) for k, v in dict(headers or {}).items() if str(v).isascii()}


@pytest.mark.ext
@pytest.mark.parametrize(("asked", "mode"), CASES)
def test_B12_every_answer_is_one_that_the_description_names(
    served: Served, asked: str, mode: str
) -> None:
    """No status, type or body but those described; of 5xx only 503, whatever is generated."""
    answers_as_described(served, asked, mode)


@pytest.mark.nightly
@pytest.mark.parametrize(("asked", "mode"), CASES)
def test_B12_ten_minutes_of_generated_requests(served: Served, asked: str, mode: str) -> None:
    """The same again and again, each path for its share of the time."""
    answers_as_described(served, asked, mode, seconds=SECONDS / len(CASES))


def answers_as_described(served: Served, asked: str, mode: str, *, seconds: float = 0) -> None:
    """Ask EXAMPLES times, and others as often until the time is over."""
    schemathesis = pytest.importorskip("schemathesis", reason="the group `fuzz` is not installed")

    schemathesis.openapi.media_type(CBOR, FRAMES)
    own = {"Authorization": f"Bearer {TOKEN}"}
    description = served.ask("GET", "/openapi.json", b"", own).json()
    schema = schemathesis.openapi.from_dict(description)
    method, path = asked.split()
    wanted = [check for check in schemathesis.checks.CHECKS.get_all() if check.__name__ in CHECKS]
    assert len(wanted) == len(CHECKS)
    statuses: set[int] = set()

    @given(case=schema[path][method].as_strategy(generation_mode=schemathesis.GenerationMode(mode)))
    @settings(
        max_examples=EXAMPLES,
        deadline=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    def conforms(case: Any) -> None:
        body = b"" if method == "GET" else content(case.body)
        kind = {} if method == "GET" else {"Content-Type": case.media_type or "text/plain"}
        answer = served.ask(method, path, body, {**plain(case.headers), **own, **kind})
        statuses.add(answer.status_code)
        case.validate_response(answer, checks=wanted)

    end = time.monotonic() + seconds
    conforms()
    seeds = count(read_seed() + 1)
    while time.monotonic() < end:
        seed(next(seeds))(conforms)()  # a fixed seed would repeat the first requests
    assert statuses, "nothing was asked"
    if asked in TURNS and mode == "positive":
        assert statuses & {200, 400}
