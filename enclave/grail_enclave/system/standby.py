"""Lets an enclave wait on standby, before it imports most of its code.

An operator may have enclaves in several data centres, and only one enclave works at a time
(docs/how-to/failover.md). Each enclave first asks its host, the process beside it, for permission
to work (its *turn*). The host answers once no other enclave of the operator works.
"""

from __future__ import annotations

import select
import socket
import sys
import time
from typing import Final

from grail.errors import Unavailable
from grail_enclave.system.sockets import Address, connected

TURN: Final = b"\x82\x64turn\xf6"
GIVEN: Final = b"\x82\x62ok\xf6"
"""The call `turn` and its answer (see `host_calls`), as bytes: standby loads no CBOR encoder."""

START_SECONDS: Final = 60.0
"""Maximum number of seconds that an enclave waits for its host, at the start and after the host has
ended."""
PAUSE_SECONDS: Final = 0.02
"""Number of seconds between attempts to connect to the host."""


def wait_for_turn(host: Address, *, while_open: bool = False) -> socket.socket | None:
    """Wait until this enclave has to work, and return the connection to the host.

    Keep this connection open. When the connection ends, the host considers the enclave dead. With
    `while_open`, return None if standard input ends first. Raises `Unavailable` if no host accepts
    connections for a minute.
    """
    while True:
        stream = _connect_with_retries(host)
        try:
            stream.sendall(len(TURN).to_bytes(4, "little") + TURN)
            watched = [stream, *([sys.stdin] if while_open else ())]
            ready, _, _ = select.select(watched, [], [])
            if stream not in ready:
                stream.close()
                return None
            if stream.recv(4 + len(GIVEN), socket.MSG_WAITALL)[4:] == GIVEN:
                return stream
        except OSError:
            pass
        stream.close()  # the host ended, and may restart
        time.sleep(PAUSE_SECONDS)


def _connect_with_retries(host: Address) -> socket.socket:
    deadline = time.monotonic() + START_SECONDS
    while True:
        try:
            return connected(host)
        except OSError as exc:
            if time.monotonic() > deadline:
                raise Unavailable(
                    f"no host answered at {host.name} in {START_SECONDS:g} s: {exc.strerror}",
                    hint="start the operator's host before its enclave, or at the same time",
                ) from exc
            time.sleep(PAUSE_SECONDS)
