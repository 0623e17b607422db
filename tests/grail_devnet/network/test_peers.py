"""The option with which a devnet's node accepts peers."""

import socket
from pathlib import Path
from types import SimpleNamespace

import pytest

from grail.errors import InvalidInput, Unavailable
from grail_devnet.backend.bitcoind_process import build_command, reserve_free_ports
from grail_devnet.devnet import Devnet
from grail_devnet.network.peers import claim_peer_port, resume_peer_port


def test_D27_a_node_with_a_peer_port_opens_itself_no_further(tmp_path):
    options = build_command(Path("bitcoind"), tmp_path / "node", 18_443, peer_port=18_444)
    assert [option for option in options if option.startswith(("-bind", "-listen="))] == [
        "-listen=1",
        "-bind=127.0.0.1:18444",
    ]
    assert {"-natpmp=0", "-listenonion=0", "-discover=0", "-connect=0"} <= set(options)


def test_a_node_accepts_its_peers_transactions_after_a_pause_of_years(tmp_path):
    options = build_command(Path("bitcoind"), tmp_path / "node", 18_443, peer_port=18_444)
    values = dict(option.partition("=")[::2] for option in options)
    assert int(values["-maxtipage"]) > 10 * 365 * 86_400


@pytest.mark.parametrize(
    "options",
    [
        {"containers": True},
        {"node": "http://127.0.0.1:1", "cookie": "cookie"},
        {"node_port": 18_444},
        {"peer_port": 0},
        {"peer_port": True},
        {"peer_port": "18444"},
    ],
    ids=str,
)
def test_an_unusable_peer_port_is_rejected_before_anything_starts(options, tmp_path):
    with pytest.raises(InvalidInput, match=r"peer.port"):
        Devnet(folder=tmp_path / "net", **{"peer_port": 18_444, **options})
    assert not (tmp_path / "net").exists()


def test_a_restart_keeps_the_port_or_says_that_it_is_taken(tmp_path):
    file = SimpleNamespace(folder=tmp_path, name="copy")
    notices = []
    assert resume_peer_port(file, notices.append) is None
    with reserve_free_ports(1) as (port,):
        claim_peer_port(tmp_path, port)
        assert (resume_peer_port(file, notices.append), notices) == (port, [])
        with socket.create_server(("127.0.0.1", port)):
            assert resume_peer_port(file, notices.append) is None
            with pytest.raises(Unavailable):
                claim_peer_port(tmp_path, port)
    [notice] = notices
    assert str(port) in notice
