"""A node that ends takes its reason with it into the error."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from grail.errors import InvalidInput, Unavailable
from grail_devnet.backend.bitcoind_process import build_command, explain, reserve_free_ports

FULL = """2026-12-22T05:32:40Z init message: Done loading
2026-12-22T05:32:41Z Error: A fatal internal error occurred: Disk space is too low!
2026-12-22T05:32:41Z Shutdown in progress...
"""


def test_a_full_disk_is_named_where_the_node_only_hangs_up() -> None:
    error = Unavailable("node http://127.0.0.1:1: it is shutting down (503)", hint="see its log")
    error.is_node = True
    explain(error, FULL)
    assert error.hint.endswith("Disk space is too low!")


def test_other_errors_keep_their_own_hint() -> None:
    for error in (InvalidInput("amount", hint="less"), Unavailable("operator-01", hint="less")):
        explain(error, FULL)
        assert error.hint == "less"
    error = Unavailable("node http://127.0.0.1:1: no answer in time", hint="less")
    error.is_node = True
    explain(error, "all is well")
    assert error.hint == "less"


@pytest.mark.parametrize("again", [False, True])
def test_the_node_runs_no_self_tests_that_grow_with_its_chain(tmp_path: Path, again: bool) -> None:
    options = build_command(Path("bitcoind"), tmp_path / "node", 18_443, again=again)
    assert {"-checkblockindex=0", "-checkmempool=0"} <= set(options)


def test_a_free_port_is_given_to_nobody_else_until_its_server_listens() -> None:
    """Of three networks that started at once, one in thirty times two had drawn the same port."""
    with reserve_free_ports(1) as (port,):
        with socket.socket() as other, pytest.raises(OSError, match="in use"):
            other.bind(("127.0.0.1", port))
        server = socket.create_server(("127.0.0.1", port))
    with server, socket.create_connection(("127.0.0.1", port)):
        pass


def test_the_connection_limit_is_raised_in_the_file_that_old_nodes_tolerate(tmp_path) -> None:
    settings = tmp_path / "bitcoin.conf"
    settings.write_text("[regtest]\ndebug=rpc\n")
    for _ in range(2):
        assert "rpcmaxconnections" not in " ".join(build_command(Path("bitcoind"), tmp_path, 1))
        assert settings.read_text() == "rpcmaxconnections=256\n[regtest]\ndebug=rpc\n"
