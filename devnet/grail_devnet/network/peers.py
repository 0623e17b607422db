"""The port at which a devnet's node accepts peers. The devnet's folder keeps it for a restart."""

from __future__ import annotations

from pathlib import Path

from grail.errors import InvalidInput, Unavailable
from grail.storage.network_file import NetworkFile
from grail.storage.private_files import read_private, write_private
from grail_devnet.backend.bitcoind_process import is_taken
from grail_devnet.bitcoin_core.bitcoind_binary import Progress
from grail_devnet.network.progress import Notice

PEER_PORT_FILE = "peer-port"


def check_peer_port(port: object, node_port: int | None, *, containers: bool) -> None:
    """Raise `InvalidInput` unless this is None, or a port that goes with the other options."""
    if port is None:
        return
    if type(port) is not int or not 1 <= port <= 65_535 or port == node_port:
        raise InvalidInput(
            f"peer port: got {port!r:.40}, expected 1 to 65535, and not the node's RPC port",
            hint="use regtest's usual port, 18444",
        )
    if containers:
        raise InvalidInput(
            "peer-port: a node in a container cannot accept peers",
            hint="omit either --peer-port or --containers",
        )


def claim_peer_port(folder: Path, port: int) -> None:
    """Store the port of a new devnet. Raises `Unavailable` if a program listens there."""
    if is_taken(port):
        raise Unavailable(
            f"peer port {port} of 127.0.0.1 is in use",
            hint="choose another --peer-port, or stop the program that uses it",
        )
    write_private(folder / PEER_PORT_FILE, str(port).encode())


def resume_peer_port(file: NetworkFile, progress: Progress) -> int | None:
    """Return the stored port, if there is one and it is free.

    It is taken if a saved state is loaded beside its original. No peer would find another port.
    """
    stored = read_private(file.folder / PEER_PORT_FILE) or b""
    if not stored.isdigit():
        return None
    port = int(stored)
    if is_taken(port):
        progress(
            Notice(
                f"peer port {port} of 127.0.0.1 is in use, so devnet {file.name} accepts no peers. "
                "End the program that uses the port, and then stop and start the devnet"
            )
        )
        return None
    return port
