"""Tells the callers of a public host apart by their IP addresses."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Self

IPV6_PREFIX = 64
"""One subscriber has at least a network of this prefix length, and can use all its addresses."""


def parse_address(text: str) -> IPv4Address | IPv6Address | None:
    """Parse an IP address, or return None. An IPv4 address in IPv6's notation counts as IPv4."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address


def address_to_quota_key(text: str) -> str:
    """The name under which the caller at an IP address is counted."""
    address = parse_address(text)
    if isinstance(address, IPv6Address):
        return str(IPv6Network((int(address), IPV6_PREFIX), strict=False))
    return "unknown" if address is None else str(address)


@dataclass(frozen=True, slots=True)
class Proxies:
    """The networks of the operator's own HTTP proxies."""

    networks: tuple[IPv4Network | IPv6Network, ...] = ()

    @classmethod
    def from_networks(cls, networks: Iterable[str]) -> Self:
        """The proxies at these addresses or networks, such as `10.0.0.0/24`."""
        return cls(tuple(ipaddress.ip_network(network) for network in networks))

    def __contains__(self, text: str) -> bool:
        address = parse_address(text)
        return address is not None and any(address in network for network in self.networks)

    def resolve_client_address(self, socket_address: str, forwarded_for: str) -> str:
        """The caller's address, given that of the connection and the header `X-Forwarded-For`.

        Each proxy appends the address from which it was called. So the last address that is no
        proxy's is the caller's. The caller may have invented all addresses before it.
        """
        hops = forwarded_for.split(",")
        caller = socket_address
        while hops and caller in self:
            hop = hops.pop().strip()
            if parse_address(hop) is None:
                break
            caller = hop
        return caller
