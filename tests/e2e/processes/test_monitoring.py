"""What an operator sees of real processes: a host's metrics, and logs with times."""

from __future__ import annotations

import json
import re
import socket
from pathlib import Path

import httpx
import pytest
from harness.waiting import until
from prometheus_client.parser import text_string_to_metric_families

from grail.storage.private_files import write_private
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.devnet

PAGE = Path(__file__).resolve().parents[3] / "docs/how-to/monitoring.md"
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")


@pytest.mark.nightly
def test_a_real_host_reports_all_that_the_docs_name() -> None:
    token = "m" * 32
    with Devnet(operators=4, quorum=3, progress=str) as devnet:
        with reserve_free_ports(1) as (port,):
            settings = devnet.folder.host("operator-01")
            added = {"metrics": {"token": token, "port": port}}
            write_private(settings, json.dumps(json.loads(settings.read_text()) | added).encode())
        devnet.kill("operator-01/host")
        devnet.restart("operator-01")

        def scrape() -> str:
            url, headers = f"http://127.0.0.1:{port}/metrics", {"Authorization": f"Bearer {token}"}
            return httpx.get(url, headers=headers, trust_env=False, timeout=30).text

        def shows(**wanted: int) -> bool:
            families = text_string_to_metric_families(scrape())
            found = {each.name: each.value for family in families for each in family.samples}
            return all(found.get(f"grail_{name}") == value for name, value in wanted.items())

        until(lambda: shows(members_alive=4, links=3, share_held=1, members_guilty=0))
        names = re.findall(r"^# TYPE (grail_\w+)", scrape(), re.MULTILINE)
        documented = set(re.findall(r"`(grail_\w+)`", PAGE.read_text()))
        assert {name for name in names if not name.endswith("_created")} == documented
        devnet.kill("operator-04")
        until(lambda: shows(members_alive=3, members=4), seconds=180)
        devnet.kill("operator-01/enclave")
        until(lambda: shows(enclave_up=0, node_up=1))


def test_every_line_of_a_host_and_its_enclave_has_a_time(devnet: Devnet) -> None:
    operator = devnet.file.operators[0]
    port = int(operator.url.rpartition(":")[2])
    with socket.create_connection(("127.0.0.1", port), timeout=30) as line:
        line.sendall(b"no HTTP\r\n\r\n")
        assert line.recv(100).startswith(b"HTTP/1.1 400")  # uvicorn has logged it by now
    host, enclave = (devnet.logs(f"{operator.name}/{part}", 10_000) for part in ("host", "enclave"))
    assert "uvicorn" in host
    assert "ready" in enclave
    assert [line for line in f"{host}\n{enclave}".splitlines() if not TIME.match(line)] == []
