"""Which connection a public host closes when a limit is reached."""

from __future__ import annotations

import itertools
import random
from collections import Counter

from grail_host.serving.connections import ConnectionLimiter

CLOCK = itertools.count()


class Line:
    def __init__(self, connections, address, *, is_served=False, is_proxy=False):
        self.priority, self.address, self.is_open = (is_served, next(CLOCK)), address, True
        connections.admit(self, address, is_proxy=is_proxy)

    def drop(self):
        self.is_open = False


def test_D25_an_address_with_many_connections_loses_its_own_idle_ones_first():
    connections = ConnectionLimiter(max_public=6, max_per_owner=4)
    wallet, served = Line(connections, "wallet"), Line(connections, "busy", is_served=True)
    flood = [Line(connections, "busy") for _ in range(10)]
    assert [line.is_open for line in flood] == [False] * 7 + [True] * 3
    later = [Line(connections, f"wallet {n}") for n in range(3)]
    assert all(line.is_open for line in (wallet, served, *later))
    assert len(connections) == 6


def test_D25_strangers_at_many_addresses_end_no_connection_or_handshake_of_a_peer():
    connections = ConnectionLimiter(max_public=4, max_per_owner=2)
    known = Line(connections, "bob's address")
    connections.assign_to_token(known, "bob")
    handshake = Line(connections, "bob's address")
    for n in range(100):
        Line(connections, f"stranger {n}")
    assert known.is_open
    assert handshake.is_open
    assert len(connections) == 6


def test_a_proxy_is_not_limited_like_one_caller():
    connections = ConnectionLimiter(max_public=8, max_per_owner=2)
    lines = [Line(connections, "proxy", is_proxy=True) for _ in range(9)]
    for line in lines:
        connections.assign_to_token(line, "bob")
    assert [line.is_open for line in lines] == [False] + [True] * 8


def test_D25_whatever_callers_do_the_limits_hold_and_nothing_is_left_behind():
    chance, connections, lines = (
        random.Random(1),
        ConnectionLimiter(max_public=8, max_per_owner=3),
        [],
    )
    for _ in range(2_000):
        act = chance.random()
        if act < 0.7 or not lines:
            lines.append(Line(connections, f"address {int(chance.expovariate(0.2))}"))
            assert lines[-1].is_open
        elif act < 0.8:
            line = chance.choice(lines)
            line.address = chance.choice("ab") if line.address not in "ab" else line.address
            connections.assign_to_token(line, line.address)
        else:
            connections.remove(lines.pop(chance.randrange(len(lines))))
        lines = [line for line in lines if line.is_open]
        assert len(connections) == len(lines) <= 8 + 2 * 2 * 3
        assert max(Counter(line.address for line in lines).values(), default=0) <= 3
    for line in lines:
        connections.remove(line)
    assert not connections._by_owner
    assert not connections._reserved
