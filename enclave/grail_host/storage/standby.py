"""Keeps a standby host from listening on its port until its machine takes over.

An operator may have machines in several data centres (zones), but only one machine is active. Only
the host of the active machine accepts connections. So a load balancer in front of the machines
finds that host.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import signal
import socket
from typing import Final

from grail.errors import StoreTaken
from grail_host.runtime.settings import LOOPBACK
from grail_host.storage.zone_lease import ZoneLease

PAUSE_SECONDS: Final = 0.05
"""Seconds between two checks whether the port is free. The previous host may still be using it."""

log = logging.getLogger("grail_host")


async def wait_until_active(lease: ZoneLease, port: int, address: str = LOOPBACK) -> None:
    """Wait until this host may listen on its port. Meanwhile, SIGTERM or SIGINT ends it at once."""
    signals = signal.SIGTERM, signal.SIGINT
    handlers = {signum: signal.signal(signum, signal.SIG_DFL) for signum in signals}
    try:
        await lease.acquired.wait()
        while _is_port_in_use(address, port):  # noqa: ASYNC110 -- by another process
            await asyncio.sleep(PAUSE_SECONDS)
    finally:
        for signum, handler in handlers.items():
            signal.signal(signum, handler)


async def exit_when_lease_lost(lease: ZoneLease) -> None:
    """End this process when another zone's enclave has taken over."""
    try:
        await lease.renew_until_lost()
    except StoreTaken as exc:
        log.warning("%s: restart this host and its enclave to put them on standby", exc)
        signal.raise_signal(signal.SIGTERM)


def _is_port_in_use(address: str, port: int) -> bool:
    """Whether another socket has the port. Other errors are reported when the host listens."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((address, port))
        except OSError as exc:
            return exc.errno == errno.EADDRINUSE
    return False
