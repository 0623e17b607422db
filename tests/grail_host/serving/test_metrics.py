"""A host's metrics, as Prometheus's own parser reads them, and who gets them."""

from __future__ import annotations

import asyncio
import re
import socket
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path

import httpx
import msgspec
import pytest
from prometheus_client.parser import text_string_to_metric_families
from scenarios.enclave_world import World
from scenarios.host_world import TOKEN, served
from scenarios.public_host import process_of, settings_of

from grail.errors import InvalidInput, Unavailable
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_host import process as host_process
from grail_host.runtime.settings import MetricsSettings, check_settings
from grail_host.serving import metrics

SECRET = "m" * 32
PORT = 18_999
PAGE = Path(__file__).resolve().parents[3] / "docs/how-to/monitoring.md"


@pytest.fixture(scope="module")
def world() -> World:
    return World.begun()


class Watched:
    """A public host with metrics on a real port. Its API is called in this process."""

    def __init__(self, world: World, folder: Path, **changes) -> None:
        with reserve_free_ports(1) as (self.port,):
            pass
        settings = settings_of(world, folder, PORT, requests=20)
        settings = msgspec.structs.replace(
            settings, metrics=MetricsSettings(SECRET, port=self.port), **changes
        )
        folder.chmod(0o700)
        self.process = process_of(world, folder, settings, [])
        self.app = self.process.application()
        self.api = httpx.AsyncClient(
            transport=httpx.ASGITransport(self.app),
            base_url=f"https://127.0.0.1:{PORT}",
            headers={"Content-Type": "application/cbor"},
        )

    @asynccontextmanager
    async def running(self):
        async with self.app.router.lifespan_context(self.app):
            yield self

    async def get(self, token: str = SECRET, path: str = "/metrics") -> httpx.Response:
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        async with httpx.AsyncClient(transport=httpx.AsyncHTTPTransport(verify=False)) as client:
            return await client.get(f"http://127.0.0.1:{self.port}{path}", headers=headers)

    async def scrape(self) -> dict:
        """The values by name; with labels, by name and the labels' values in their names' order."""
        families = text_string_to_metric_families((await self.get()).raise_for_status().text)
        return {
            (name, *map(labels.get, sorted(labels))) if labels else name: value
            for family in families
            for name, labels, value, *_ in family.samples
        }


def test_the_state_of_enclave_and_node_and_the_names_in_the_docs(world, tmp_path) -> None:
    async def run() -> None:
        async with Watched(world, tmp_path).running() as host:
            down = await host.scrape()
            assert (down["grail_enclave_up"], down["grail_node_up"]) == (0, 1)
            assert not {"grail_enclave_height", "grail_alarm"} & down.keys()  # unknown is not 0
            async with served(tmp_path / "e.sock", world.enclave()):
                found, text = await host.scrape(), (await host.get()).text
                status = await host.process.enclave.fetch_status()
        expected = {
            "host_working": 1,
            "enclave_up": 1,
            "enclave_height": status.best.height,
            "node_height": world.chain.height,
            "alarm": 0,
            "epoch": status.epoch,
            "members": 16,
            "quorum": 12,
            "seat_held": 1,
            "share_held": 1,
            "voting": 1,
            "transactions_unfinished": 0,
        }
        assert {name: found[f"grail_{name}"] for name in expected} == expected
        served_names = set(re.findall(r"^# TYPE (grail_\w+)", text, re.MULTILINE))
        assert {name for name in served_names if not name.endswith("_created")} <= set(
            re.findall(r"`(grail_\w+)`", PAGE.read_text())
        )

    asyncio.run(run())


def test_requests_and_refusals_are_counted_without_a_callers_text(world, tmp_path) -> None:
    async def run() -> None:
        junk, peer = Frame(frames.VOTE, b"junk").raw, {"Authorization": f"Bearer {TOKEN}"}
        async with (
            served(tmp_path / "e.sock", world.enclave()),
            Watched(world, tmp_path).running() as host,
        ):
            refused = await host.api.post("/v1/vote", content=junk, headers=peer)
            rule = frames.Reply.parse(refused.content).refusal.rule
            await host.api.post("/v1/vote", content=b"\xff", headers=peer)
            for number in range(3):
                await host.api.get(f"/v1/mallory{number}", headers=peer)
            statuses = [(await host.api.get("/v1/status")).status_code for _ in range(30)]
            found, text = await host.scrape(), (await host.get()).text
        assert found["grail_refusals_total", "enclave", "vote", rule] == 1
        assert found["grail_requests_total", "vote", "200"] == 1
        assert found["grail_requests_total", "vote", "400"] == 1
        assert found["grail_request_duration_seconds_count", "vote"] == 2
        assert found["grail_refusals_total", "host", "other", "NotFound"] == 3
        over = statuses.count(429)
        assert found["grail_quota_refusals_total"] == over > 0
        assert found["grail_refusals_total", "host", "status", "QuotaExceeded"] == over
        assert not re.search(f"mallory|127\\.0\\.|{TOKEN}|{SECRET}", text)

    asyncio.run(run())


def test_the_number_of_rules_is_bounded(world, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(metrics, "MAX_RULES", 1)

    async def run() -> None:
        async with Watched(world, tmp_path).running() as host:
            for path in ("/v1/nothing", "/v1/vote", "/v1/nothing"):
                await host.api.get(path, headers={"Authorization": f"Bearer {TOKEN}"})
            found = await host.scrape()
        rules = {key[3]: n for key, n in found.items() if key[0] == "grail_refusals_total"}
        assert rules == {"NotFound": 2, "other": 1}

    asyncio.run(run())


def test_only_the_token_of_the_metrics_gets_them_and_only_at_their_port(world, tmp_path) -> None:
    async def run() -> None:
        async with Watched(world, tmp_path).running() as host:
            for token in ("", TOKEN, SECRET[:-1]):
                assert (await host.get(token)).status_code == 401
            assert (await host.get(path="/v1/status")).status_code == 404
            for token in (TOKEN, SECRET):
                got = await host.api.get("/metrics", headers={"Authorization": f"Bearer {token}"})
                assert got.status_code in (401, 404)

    asyncio.run(run())


def test_a_host_on_standby_reports_that(world, tmp_path, monkeypatch) -> None:
    seen = []
    key = {"arn": "arn", "credentials": "", "server": ""}
    host = Watched(
        world,
        tmp_path,
        zone="north",
        calls=str(tmp_path / "calls"),
        store=str(tmp_path / "store.sqlite"),
        key=host_process.KeySettings(**key),
    )

    async def stand_by(*_given) -> None:
        seen.append((await host.scrape())["grail_host_working"])

    async def run() -> None:
        async with host.running():
            seen.append((await host.scrape())["grail_host_working"])

    monkeypatch.setattr(host_process, "wait_until_active", stand_by)
    asyncio.run(run())
    assert seen == [0, 1]


def test_a_burst_of_silent_connections_keeps_no_scrape_out(world, tmp_path) -> None:
    async def run() -> None:
        async with Watched(world, tmp_path).running() as host:
            with ExitStack() as stack:
                for _ in range(3 * metrics.MAX_CONNECTIONS):  # the host accepts them all at once
                    stack.enter_context(socket.create_connection(("127.0.0.1", host.port)))
                assert (await host.get()).status_code == 200

    asyncio.run(run())


def test_a_port_that_is_taken_is_named(world, tmp_path) -> None:
    host = Watched(world, tmp_path)

    async def run() -> None:
        async with host.running():
            pass

    with socket.create_server(("127.0.0.1", host.port)), pytest.raises(Unavailable) as caught:
        asyncio.run(run())
    assert str(host.port) in str(caught.value)


@pytest.mark.parametrize(
    ("given", "name"),
    [
        (MetricsSettings("short"), "token"),
        (MetricsSettings(TOKEN), "token"),
        (MetricsSettings(SECRET, port=PORT), "port"),
        (MetricsSettings(SECRET, port=70_000), "port"),
        (MetricsSettings(SECRET, address="everywhere"), "address"),
    ],
)
def test_unfit_settings_are_refused_by_name(world, tmp_path, given, name) -> None:
    settings = msgspec.structs.replace(settings_of(world, tmp_path, PORT), metrics=given)
    with pytest.raises(InvalidInput, match=rf"metrics\.{name}") as caught:
        check_settings(settings)
    assert given.token not in f"{caught.value} {given!r}"
