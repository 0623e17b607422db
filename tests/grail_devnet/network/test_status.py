"""The status of a network of which little is known: said in its place, never raised."""

from __future__ import annotations

import os
import shlex
from pathlib import Path
from types import SimpleNamespace

import anyio
import pytest

from grail.node.node import Node
from grail.storage.network_file import NetworkFile, Operator, start_time
from grail.storage.private_files import ensure_private_folder
from grail.types import XOnlyKey
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.backend.processes import Process
from grail_devnet.network import clusters
from grail_devnet.network.state import StateFolder
from grail_devnet.network.status import format_bitcoin_cli_command, gather, read_replicas


def test_a_network_whose_list_of_processes_is_damaged(tmp_path: Path) -> None:
    with reserve_free_ports(1) as (port,):  # where nobody listens
        _check_unknown(tmp_path, f"http://127.0.0.1:{port}")


def _check_unknown(tmp_path: Path, url: str) -> None:
    operator = Operator("operator-01", XOnlyKey(b"\x01" * 32), url, tmp_path / "s")
    file = NetworkFile(
        "lab", tmp_path, "regtest", url, tmp_path / "c", tmp_path / "f", (operator,), (1, 1), "t"
    )

    async def look() -> None:
        async with Node(url, tmp_path / "c") as node:
            found = await gather(file, bytes(32), 1, node, [])
        (seen,) = found.operators
        assert (seen.enclave.state, seen.host.state) == ("unknown", "unknown")
        assert found.node.process.state == "unknown"
        assert "no answer" in found.node.version

    anyio.run(look)


def create_cluster(folder: Path, url: str = "") -> Operator:
    ensure_private_folder(folder / "hosts")
    socket = StateFolder(folder).get_socket_path("operator-01.a")
    return Operator("operator-01", XOnlyKey(b"\x01" * 32), url, socket, ("zone-a", "zone-b"))


@pytest.mark.parametrize(
    ("spare", "expected"),
    [
        ({"enclave": True, "host": True}, "standby"),
        ({"enclave": False, "host": False}, "down"),
        ({"enclave": True, "host": False}, "down"),
        ({"enclave": False, "host": True}, "down"),
        ({"host": True}, "unknown"),
    ],
)
def test_only_a_running_machine_stands_by(tmp_path, spare, expected):
    alive = {"a/enclave": True, "a/host": True} | {f"b/{part}": up for part, up in spare.items()}
    pid = os.getpid()
    processes = [
        Process(f"operator-01.{name}", pid, start_time(pid) if up else 0, "")
        for name, up in alive.items()
    ]

    async def fetch_status(operator):
        url = operator.url
        cookie = tmp_path / "c"
        file = NetworkFile(
            "lab", tmp_path, "regtest", url, cookie, cookie, (operator,), (1, 1), "t"
        )
        async with Node(url, cookie) as node:
            return await gather(file, bytes(32), 1, node, processes)

    with reserve_free_ports(1) as (port,):
        operator = create_cluster(tmp_path, f"http://127.0.0.1:{port}")
        status = anyio.run(fetch_status, operator)
    assert ("standby" in str(status)) == (expected == "standby")
    assert ("stands by" in list(status.to_frame()["address"])) == (expected == "standby")
    assert status.to_json()["operators"][0]["standbys"][0]["state"] == expected
    replicas = read_replicas([operator], processes)["operator-01"]
    assert [replica.state for replica in replicas] == ["active", expected]


def test_a_process_of_a_cluster_names_that_process_on_each_replica(tmp_path):
    operators = [create_cluster(tmp_path)]
    hosts = clusters.expanded("operator-01/host", operators)
    assert hosts == ["operator-01.a/host", "operator-01.b/host"]
    assert clusters.expanded("zone-b/enclave", operators) == ["operator-01.b/enclave"]
    assert clusters.expanded("operator-01.a/host", operators) == ["operator-01.a/host"]


def test_the_command_for_bitcoin_cli_names_the_cookie_without_its_secret(tmp_path) -> None:
    cookie = tmp_path / "my cookie"
    cookie.write_text("user:secret")
    file = SimpleNamespace(chain="signet", node_url="http://127.0.0.1:4321/", node_cookie=cookie)
    assert shlex.split(format_bitcoin_cli_command(file)) == [
        "bitcoin-cli",
        "-signet",
        "-rpcconnect=127.0.0.1",
        "-rpcport=4321",
        f"-rpccookiefile={cookie}",
        "getblockchaininfo",
    ]
