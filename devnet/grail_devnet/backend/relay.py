"""The first process of a container. It runs a command, and forwards that command's connections.

    python -m grail_devnet.relay --port 8101 [--peers FILE] [--log FILE] [--while-open] -- COMMAND

Operators' hosts, the Bitcoin node and the key service listen only on 127.0.0.1 (threat D4), and
call each other at 127.0.0.1:PORT. But each container has its own 127.0.0.1, so the relay forwards
these connections:

- Connections from other containers arrive at port 8000. The relay forwards them to the command at
  127.0.0.1:8101.
- The command connects to 127.0.0.1:PORT. The relay forwards this connection to the container whose
  command listens at PORT. That container's name in the network is `port-PORT`.

`--peers` names a file that mentions the other containers' ports, such as a host's settings. The
relay reads this file repeatedly, because operators may join.

`--seed FOLDER COPY` copies a folder at the first start. FOLDER is part of the container's image.
COPY is in a volume, and the command works on it.

`--volume FOLDER` makes everything in a volume private again at each start. Kubernetes may open all
of a volume's files to the pod's group whenever it mounts the volume, and hosts refuse such files.

When the command ends, the container ends with the same exit code. With `--while-open`, the relay
kills the command when standard input ends. That happens when the process that started the container
ends.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import shutil
import signal
import socket
import stat
import sys
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

LOOPBACK: Final = "127.0.0.1"

EXTERNAL_PORT: Final = 8000
"""Port at which every relay accepts connections from other containers."""

POLL_SECONDS: Final = 0.5
"""Seconds between two reads of the peers' ports."""

# A container that left its network sends no packets, not even a reset. Only a timeout can detect
# this, so the timeouts are short.
KEEPALIVE_OPTIONS: Final = (
    ("TCP_USER_TIMEOUT", 2_000),
    ("TCP_KEEPIDLE", 1),
    ("TCP_KEEPINTVL", 1),
)

ConnectionHandler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


def get_container_alias(port: int) -> str:
    """Return the network name of the container whose command listens at this port."""
    return f"port-{port}"


def find_loopback_ports(text: str) -> set[int]:
    """Return the ports of 127.0.0.1 that a text mentions."""
    return {int(port) for port in re.findall(rf"\b{re.escape(LOOPBACK)}:(\d{{1,5}})\b", text)}


def copy_seed_once(seed: Path, destination: Path) -> None:
    """Copy a folder, unless the copy exists. An incomplete copy is made again."""
    if destination.exists():
        return
    partial_copy = destination.with_name(f".{destination.name}.part")
    if partial_copy.exists():
        shutil.rmtree(partial_copy)
    destination.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    shutil.copytree(seed, partial_copy)
    partial_copy.rename(destination)


def make_private(volume: Path) -> None:
    """Remove the rights of group and others from this user's files and folders in a volume.

    The volume's own folder keeps its mode, because a kubelet reads from it whether to change the
    rest. Symbolic links are not followed.
    """
    for parent, folders, files in os.walk(volume):
        for path in (Path(parent, name) for name in (*folders, *files)):
            file_stat = path.lstat()
            is_ours = file_stat.st_uid == os.geteuid() and not stat.S_ISLNK(file_stat.st_mode)
            if is_ours and file_stat.st_mode & 0o077:
                path.chmod(file_stat.st_mode & 0o700)


async def _copy_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(65_536):
            writer.write(data)
            await writer.drain()
    with suppress(OSError):
        writer.close()


def make_forwarder(host: str, port: int) -> ConnectionHandler:
    """Return a function that forwards a connection to this address."""

    async def forward_connection(
        reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        try:
            upstream_reader, upstream_writer = await asyncio.open_connection(host, port)
        except OSError:
            writer.close()
            return
        sock = upstream_writer.get_extra_info("socket")
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in KEEPALIVE_OPTIONS:
            if hasattr(socket, name):
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
        await asyncio.gather(
            _copy_stream(reader, upstream_writer), _copy_stream(upstream_reader, writer)
        )

    return forward_connection


async def forward_to_peers(own_port: int, peers_file: Path) -> None:
    """Listen at the ports of all peers, including peers that join later, and forward to them."""
    handled_ports = {own_port}
    with ExitStack() as stack:
        while True:
            with suppress(OSError, UnicodeDecodeError):
                text = peers_file.read_text()  # noqa: ASYNC240 -- a few kilobytes, twice a second
                for port in find_loopback_ports(text) - handled_ports:
                    forwarder = make_forwarder(get_container_alias(port), EXTERNAL_PORT)
                    server = await asyncio.start_server(forwarder, LOOPBACK, port)
                    stack.callback(server.close)
                    handled_ports.add(port)
            await asyncio.sleep(POLL_SECONDS)


async def run_with_forwarding(
    command: list[str],
    own_port: int | None,
    *,
    peers_file: Path | None = None,
    log: Path | None = None,
    while_open: bool = False,
) -> int:
    """Run a command, and forward its connections.

    Returns the command's exit code. If a signal killed the command, this is 128 plus the signal's
    number.
    """
    tasks = []
    if own_port is not None:
        await asyncio.start_server(make_forwarder(LOOPBACK, own_port), "0.0.0.0", EXTERNAL_PORT)  # noqa: S104 -- in a container
    if own_port is not None and peers_file is not None:
        tasks.append(asyncio.create_task(forward_to_peers(own_port, peers_file)))
    output = None
    if log is not None:
        output = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, 0o600)
    child = await asyncio.create_subprocess_exec(
        *command, stdin=asyncio.subprocess.DEVNULL, stdout=output, stderr=output
    )
    loop = asyncio.get_running_loop()
    for signum in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(signum, child.send_signal, signum)

    def kill_child_on_eof() -> None:
        if not os.read(sys.stdin.fileno(), 4_096):
            loop.remove_reader(sys.stdin.fileno())
            with suppress(ProcessLookupError):
                child.kill()

    if while_open:
        loop.add_reader(sys.stdin.fileno(), kill_child_on_eof)
    code = await child.wait()
    return code if code >= 0 else 128 - code


def main(arguments: list[str] | None = None) -> int:
    """Run a container's command, and return its exit code."""
    parser = argparse.ArgumentParser(prog="python -m grail_devnet.relay", description=__doc__)
    parser.add_argument("--port", type=int, help="the port at which the command listens, if any")
    parser.add_argument("--peers", type=Path, help="a file with the other containers' ports")
    parser.add_argument("--seed", type=Path, nargs=2, metavar=("FOLDER", "COPY"))
    parser.add_argument("--volume", type=Path, help="a folder whose content is made private")
    parser.add_argument("--log", type=Path, help="the file for the command's output")
    parser.add_argument(
        "--while-open", action="store_true", help="exit when standard input is closed"
    )
    parser.add_argument("command", nargs="*")
    options = parser.parse_args(arguments)
    if not options.command:
        parser.error("specify a command after --")
    os.umask(0o077)
    if options.seed is not None:
        copy_seed_once(*options.seed)
    if options.volume is not None:
        make_private(options.volume)
    return asyncio.run(
        run_with_forwarding(
            options.command,
            options.port,
            peers_file=options.peers,
            log=options.log,
            while_open=options.while_open,
        )
    )


if __name__ == "__main__":
    sys.exit(main())
