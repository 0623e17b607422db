"""Listens on the local network, for `grail devnet share` and for a shared web UI."""

from __future__ import annotations

import errno
import socket
from collections.abc import Sequence
from ipaddress import IPv4Address

import psutil

from grail.errors import InvalidInput, Unavailable
from grail.user_input.short_repr import format_input
from grail.web.listener import LOOPBACK, check_port_number, open_listener

ALL_ADDRESSES = "0.0.0.0"  # noqa: S104 -- other machines connect to it

VIRTUAL_INTERFACES = (
    *("br-", "bridge", "docker", "podman", "vboxnet", "veth", "virbr", "vmnet"),
    *("tailscale", "tap", "tun", "utun", "wg"),
)
"""Prefixes of the interfaces of containers, virtual machines and VPNs. A room rarely uses them."""


def list_lan_addresses() -> list[str]:
    """Return this machine's IPv4 addresses that others may reach, the most likely one first.

    This asks only the operating system, and sends no packet.
    """
    try:
        down = {name for name, stats in psutil.net_if_stats().items() if not stats.isup}
    except OSError:  # Docker on a Mac with an ARM processor rejects the query for link speeds
        down = set()
    ranks = {}
    for name, entries in psutil.net_if_addrs().items():
        is_virtual = name.lower().startswith(VIRTUAL_INTERFACES)
        for entry in entries:
            if (
                entry.family == socket.AF_INET
                and not (ip := IPv4Address(entry.address)).is_loopback
            ):
                ranks[entry.address] = name in down, ip.is_link_local, is_virtual, ip.is_global
    return sorted(ranks, key=ranks.__getitem__)


def listen_on_lan(
    address: str | None, port: int, *, if_taken: Unavailable | None = None
) -> tuple[socket.socket, list[str]]:
    """Listen at one address of this machine, or at all. Also returns the addresses for links.

    Raises `Unavailable` if the port is taken or the address is foreign, and `InvalidInput`.
    `if_taken` replaces the error for a taken port.
    """
    check_port_number(port)
    if not isinstance(address, str | None):
        raise InvalidInput(f"address: got {format_input(address)}, expected a string")
    address = address or ALL_ADDRESSES
    own_addresses = list_lan_addresses() or [LOOPBACK]
    try:
        listener = open_listener(socket.AF_INET, address, port)
    except OSError as exc:
        is_taken = exc.errno in (errno.EADDRINUSE, errno.EACCES)
        if is_taken and if_taken is not None:
            raise if_taken from exc
        hint = f"use one of this machine's addresses: {', '.join(own_addresses)}"
        raise Unavailable(
            f"cannot listen on port {port} of {address[:60]}: {exc.strerror}",
            hint="choose another port" if is_taken else hint,
        ) from exc
    return listener, own_addresses if address == ALL_ADDRESSES else [address.lower()]


def format_sharing_warning(addresses: Sequence[str]) -> str:
    """Return what a user should know before they hand out a link with one of these addresses."""
    if all(address == "localhost" or address.startswith("127.") for address in addresses):
        return "only this machine can open the link: share again with a LAN address"
    return (
        "anybody who has the link can join, and the connection is not encrypted: "
        "use it only in a room that you trust"
    )
