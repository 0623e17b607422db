"""The addresses of a shared server. The interfaces are made up, and only loopback is opened."""

import errno
import socket
from types import SimpleNamespace
from unittest.mock import Mock

import psutil
import pytest

from grail.errors import InvalidInput, Unavailable
from grail.web import lan

INTERFACES = {
    "lo": "127.0.0.1",
    "eth0": "192.168.7.2",
    "docker0": "172.17.0.1",
    "en5": "169.254.3.4",
    "utun3": "10.8.0.2",
    "Wi-Fi": "192.168.1.5",
}


def test_the_rooms_address_comes_before_those_of_containers_vpns_and_unplugged_cables(monkeypatch):
    ipv6 = SimpleNamespace(family=socket.AF_INET6, address="fe80::1")
    addresses = {
        name: [ipv6, SimpleNamespace(family=socket.AF_INET, address=address)]
        for name, address in INTERFACES.items()
    }
    stats = {name: SimpleNamespace(isup=name != "eth0") for name in INTERFACES}
    monkeypatch.setattr(psutil, "net_if_addrs", lambda: addresses)
    monkeypatch.setattr(psutil, "net_if_stats", lambda: stats)
    order = "Wi-Fi", "docker0", "utun3", "en5", "eth0"
    assert lan.list_lan_addresses() == [INTERFACES[name] for name in order]


def test_sharing_works_where_the_interfaces_have_no_statistics(monkeypatch):
    addresses = {"eth0": [SimpleNamespace(family=socket.AF_INET, address="192.168.7.2")]}
    monkeypatch.setattr(psutil, "net_if_addrs", lambda: addresses)
    monkeypatch.setattr(psutil, "net_if_stats", Mock(side_effect=OSError(errno.ENOTTY, "ioctl")))
    assert lan.list_lan_addresses() == ["192.168.7.2"]


def test_a_taken_or_invalid_port_is_rejected():
    listener, addresses = lan.listen_on_lan("127.0.0.1", 0)
    assert addresses == ["127.0.0.1"]
    with listener, pytest.raises(Unavailable):
        lan.listen_on_lan("127.0.0.1", listener.getsockname()[1])
    with pytest.raises(InvalidInput):
        lan.listen_on_lan("127.0.0.1", 70_000)


def test_the_warning_says_if_no_other_machine_can_open_the_link():
    assert "only this machine" in lan.format_sharing_warning(["127.0.0.1"])
    assert "not encrypted" in lan.format_sharing_warning(["192.168.1.5"])
