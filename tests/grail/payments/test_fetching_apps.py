"""Fetching descriptions from hosts of which some are dead or lie."""

from __future__ import annotations

import math
from collections import Counter
from dataclasses import replace

import anyio
import pytest

from grail.apps.pool.rules import Pool
from grail.contract import shipped_cache
from grail.payments import known_apps
from grail.protocol.requests import apps
from grail.storage.store import MemoryStore


class Hosts:
    """Each host always gives its one answer. A host whose answer is `...` hangs."""

    def __init__(self, *answers):
        self.hosts, self.asked = answers, Counter()

    async def post(self, operator, _path, _body):
        self.asked[operator] += 1
        await anyio.sleep(math.inf if self.hosts[operator] is ... else 0)
        return apps.answer(self.hosts[operator])


@pytest.fixture
def known(monkeypatch):
    monkeypatch.setattr(known_apps, "HEAD_START", 0.01)
    return known_apps.KnownApps(MemoryStore())


@pytest.mark.parametrize("honest", range(4))
def test_L12_dead_and_lying_hosts_do_not_hold_up_a_description(known, monkeypatch, honest):
    monkeypatch.setattr(known_apps, "HOST_TIMEOUT", math.inf)
    (bundle, about), answers = shipped_cache.load_or_compile(Pool), [..., b"lie", None]
    answers.insert(honest, about)

    async def fetch():
        with anyio.fail_after(60):
            return await known.fetch_description(bundle, Hosts(*answers))

    assert anyio.run(fetch) == about == known.get_description(bundle.vk)


def test_L12_a_dead_host_is_not_awaited_for_each_withheld_description(known, monkeypatch):
    monkeypatch.setattr(known_apps, "HOST_TIMEOUT", 0.05)
    bundle, hosts = shipped_cache.load_or_compile(Pool)[0], Hosts(..., None)
    withheld = [replace(bundle, about=number.to_bytes(32)) for number in range(100)]
    anyio.run(known.fetch_missing_descriptions, withheld, hosts, 1)
    assert hosts.asked[0] < hosts.asked[1] == 100


def test_L12_a_withheld_description_is_asked_for_ever_more_rarely(known):
    (bundle, about), hosts = shipped_cache.load_or_compile(Pool), Hosts(None)
    for height in sorted([*range(15)] * 2):
        anyio.run(known.fetch_missing_descriptions, [bundle], hosts, height)
    assert hosts.asked[0] == 4
    anyio.run(known.fetch_missing_descriptions, [bundle], Hosts(about), 15)
    assert known.get_description(bundle.vk) == about
