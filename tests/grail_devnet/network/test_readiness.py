"""For which operators `restart` waits. It must not wait where signing is impossible."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from grail_devnet.network.readiness import (
    ReadinessReport,
    find_lagging_keys,
    list_running_operators,
)

READY = ReadinessReport(epoch=1, members=frozenset("abcd"), quorum=3, heard=frozenset("abcd"))
STARTED = replace(READY, epoch=None, heard=frozenset("a"))


@pytest.mark.parametrize(
    ("group", "report", "lagging"),
    [
        pytest.param("abc", READY, "", id="ready"),
        pytest.param("abc", None, "a", id="no answer"),
        pytest.param("abc", replace(READY, epoch=None), "a", id="no roster on record"),
        pytest.param("abc", replace(READY, epoch=0), "a", id="old epoch"),
        pytest.param("abc", replace(READY, has_share=False), "a", id="no key share"),
        pytest.param("abc", replace(READY, heard=frozenset("abd")), "a", id="heard a dead one"),
        pytest.param("ab", STARTED, "", id="no quorum"),
        pytest.param("abe", STARTED, "", id="quorum only with a non-member"),
        pytest.param("abc", replace(STARTED, build=b"other"), "", id="wrong build"),
    ],
)
def test_an_operator_is_awaited_only_if_it_can_catch_up(group, report, lagging):
    reports = dict.fromkeys(group[1:], READY) | ({"a": report} if report else {})
    assert find_lagging_keys(group, reports) == set(lagging)


def test_an_expelled_operator_is_not_awaited():
    others = dict.fromkeys("bcd", replace(READY, members=frozenset("bcd")))
    assert not find_lagging_keys("abcd", {"a": replace(STARTED, epoch=1)} | others)


def test_all_are_awaited_after_a_full_outage():
    reports = dict.fromkeys("abc", replace(READY, epoch=None))
    assert find_lagging_keys("abc", reports) == set("abc")


@pytest.mark.parametrize(
    ("dead", "paused", "runs"),
    [
        (["op.a/host", "op.a/enclave"], [], True),
        (["op.a/host", "op.b/enclave"], [], False),
        ([], ["op.a/host"], False),
        ([], ["bitcoind/bitcoind"], False),
        (["nsm/nsm"], [], False),
    ],
)
def test_an_operator_needs_a_whole_replica_and_the_services(dead, paused, runs):
    operator = SimpleNamespace(name="op", zones=("zone-a", "zone-b"))
    names = [f"op.{zone}/{part}" for zone in "ab" for part in ("host", "enclave")]
    processes = [
        SimpleNamespace(name=name, alive=name not in dead, paused=name in paused)
        for name in [*names, "bitcoind/bitcoind", "nsm/nsm"]
    ]
    assert bool(list_running_operators([operator], processes)) == runs
