"""With `max_unconfirmed` above 24, the last place of a mempool cluster is for a fee bump."""

from unittest.mock import AsyncMock

import pytest
from scenarios.full_clusters import ClusterScenario

import grail
from grail.errors import ChainFull, InvalidInput
from grail.node import cluster_limits
from grail.node.node import MempoolCluster
from grail.payments.checks import cluster_room
from grail.protocol.requests.configuration import Configuration
from grail_devnet.devnet import Devnet
from grail_host.chain import prechecks

both_limits = pytest.mark.parametrize("limit", ["count", "size"])


@pytest.fixture(scope="module")
def shared_scenario():
    with grail.local(1, 1, proofs=False, max_unconfirmed=63) as net:
        yield ClusterScenario(net)


@pytest.fixture
def scenario(shared_scenario):
    with shared_scenario.net.undo():
        yield shared_scenario


@pytest.mark.parametrize("start", [grail.local, Devnet])
@pytest.mark.parametrize("value", [0, -1, 64, 30.5, "63", True, None])
def test_an_impossible_limit_is_rejected(start, value):
    with pytest.raises(InvalidInput):
        start(max_unconfirmed=value)


def test_the_default_needs_no_clusters():
    assert Configuration.max_unconfirmed == cluster_limits.DEFAULT_UNCONFIRMED == 24
    assert not cluster_limits.uses_clusters(24)
    assert cluster_limits.uses_clusters(25)


@pytest.mark.parametrize(
    ("count", "weight", "fits", "fee"),
    [
        (62, 4 * 96_500, True, 0),
        (63, 4 * 96_500, True, 7),
        (64, 4 * 96_500, False, 7),
        (62, 4 * 96_500 + 1, True, 7),
        (62, 4 * 99_000, True, 7),
        (62, 4 * 99_000 + 1, False, 7),
    ],
)
def test_the_boundaries_for_a_call_of_2000_vb(count, weight, fits, fee):
    cluster = MempoolCluster(frozenset(range(count)), weight, fees=7)
    assert cluster_limits.has_room(cluster, 2_000) == fits
    assert cluster_limits.compute_last_place_fee(cluster, 2_000) == fee


def test_a_long_chain_confirms_in_one_block_and_reaches_a_node_that_missed_it(
    scenario, monkeypatch
):
    net = scenario.net
    with net.undo():
        receipts = scenario.tip_in_turns(26)
        request = net.session.outbox.get(receipts[-1].txid).request
        scenario.mine_all(receipts)
        assert scenario.jar.state.total == 26_000
    monkeypatch.setattr(prechecks, "MAX_TRACED", 50)  # the inputs of 25 calls
    net.portal.call(prechecks.Prechecks(net.session.node, 63).check, request)
    assert set(scenario.node.getrawmempool()) == {receipt.txid for receipt in receipts[:-1]}


@both_limits
def test_the_last_call_pays_for_the_cluster_and_can_be_replaced(scenario, limit):
    first = scenario.fill_to_last_place(limit)
    fees = scenario.node.getmempoolcluster(first.txid).fees
    last = scenario.take_last_place(scenario.bob)
    assert last.fee >= fees
    scenario.expect_full(scenario.tip, scenario.carol, fee_limit=500_000)
    replacement = scenario.bob.raise_fee(last, 500, by="replacement", fee_limit=500_000)
    scenario.mine_all([first, replacement])
    scenario.tip(scenario.carol)
    assert scenario.jar.state.total == 3_000


@both_limits
def test_a_payment_leaves_the_last_place_to_a_fee_bump(scenario, limit):
    first = scenario.fill_to_last_place(limit)
    alice = scenario.alice
    scenario.expect_full(alice.pay, 100_000, scenario.bob)
    scenario.mine_all([first, alice.raise_fee(first, 4, fee_limit=500_000)])
    alice.pay(100_000, scenario.bob)


def test_a_fee_bump_without_room_reserves_no_coin(scenario):
    scenario.fill_to_last_place("count")
    last = scenario.take_last_place(scenario.bob)
    error = scenario.expect_full(scenario.bob.raise_fee, last, 100, fee_limit=500_000)
    assert 'by="replacement"' in error.hint


@both_limits
@pytest.mark.parametrize("is_full", [False, True], ids=["last place", "no place"])
def test_hosts_sign_nothing_for_a_wallet_that_missed_the_cluster(
    scenario, monkeypatch, limit, is_full
):
    scenario.fill_to_last_place(limit)
    if is_full:
        scenario.take_last_place(scenario.bob)
    with monkeypatch.context() as patch:
        patch.setattr(cluster_room, "check_cluster_room", AsyncMock())
        with pytest.raises(ChainFull) as caught:
            scenario.tip(scenario.carol, fee_limit=500_000 if is_full else None)
    assert caught.value.__cause__.rule == "ClusterFull"
    if not is_full:
        scenario.tip(scenario.bob, fee_limit=500_000)  # no vote has locked the app's UTXO
    scenario.net.mine()
    scenario.tip(scenario.carol)
    assert scenario.jar.state.total == 3_000
