"""On every network, the last place of a mempool cluster is for a fee bump."""

import re
from unittest.mock import AsyncMock

import pytest
from drivers.outside_wallet import OutsideWallet
from scenarios.full_clusters import ClusterScenario

import grail
from grail.errors import ChainFull, InvalidInput
from grail.node import cluster_limits, clusters
from grail.node.cluster_limits import ClusterSize
from grail.node.node import MAX_BROADCAST_RATE, Node
from grail.payments.checks import cluster_room
from grail.protocol.requests.configuration import Configuration
from grail.types import Txid
from grail_devnet.devnet import Devnet
from grail_host.chain import prechecks

both_limits = pytest.mark.parametrize("limit", ["count", "size"])


@pytest.fixture(scope="module")
def shared_scenario():
    with grail.local(1, 1, proofs=False) as net:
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
    ("count", "vsize", "fits", "is_last"),
    [
        (62, 96_500, True, False),
        (63, 96_500, True, True),
        (64, 96_500, False, True),
        (62, 96_501, True, True),
        (62, 99_000, True, True),
        (62, 99_001, False, True),
    ],
)
def test_the_boundaries_for_a_call_of_2000_vb(count, vsize, fits, is_last):
    cluster = ClusterSize(count, vsize)
    assert cluster_limits.has_room(cluster, 2_000) == fits
    assert cluster_limits.is_last_place(cluster, 2_000) == is_last


def test_a_long_chain_confirms_in_one_block_and_reaches_a_node_that_missed_it(monkeypatch):
    with grail.local(1, 1, proofs=False, max_unconfirmed=63) as net:
        scenario = ClusterScenario(net)
        with net.undo():
            receipts = scenario.tip_in_turns(26)
            request = net.session.outbox.get(receipts[-1].txid).request
            scenario.mine_all(receipts)
            assert scenario.jar.state.total == 26_000
        monkeypatch.setattr(prechecks, "MAX_TRACED", 50)  # the inputs of 25 calls
        net.portal.call(prechecks.Prechecks(net.session.node, 63).check, request)
        assert set(scenario.node.getrawmempool()) == {receipt.txid for receipt in receipts[:-1]}


def test_a_host_finds_all_relatives_and_needs_one_request_for_a_shown_chain(scenario, monkeypatch):
    stranger = scenario.carol.pay(1_000, scenario.carol).txid
    calls = [scenario.tip(user) for user in (scenario.alice, scenario.bob)]
    cousins = scenario.build_descendants(scenario.alice, calls[0], 2)
    for tx in cousins:
        scenario.node.sendrawtransaction(tx.serialize())
    relatives = [each.txid for each in (*calls, *cousins)]

    def fetch(*likely_members):
        arguments = scenario.net.session.node, [calls[-1].txid], likely_members
        return set(scenario.net.portal.call(clusters.fetch_cluster, *arguments))

    assert fetch() == set(relatives)
    assert fetch(stranger, Txid(bytes(32))) == set(relatives)

    batches = []
    getmempoolentries = Node.getmempoolentries

    async def record_batch(node, txids):
        batches.append(txids)
        return await getmempoolentries(node, txids)

    monkeypatch.setattr(Node, "getmempoolentries", record_batch)
    assert fetch(*relatives) == set(relatives)
    assert len(batches) == 1


@both_limits
def test_the_last_call_pays_for_the_cluster_and_can_be_replaced(scenario, limit):
    first = scenario.fill_to_last_place(limit)
    fees = sum(scenario.node.getmempoolentry(txid).fee for txid in scenario.node.getrawmempool())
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


def test_payments_that_hold_up_no_app_may_fill_their_cluster(scenario):
    alice = scenario.alice
    first = alice.pay(1_000, scenario.bob)
    for tx in scenario.build_descendants(alice, first, 62):
        scenario.node.sendrawtransaction(tx.serialize())
    last = alice.pay(1_000, scenario.bob)
    assert scenario.node.getmempoolentry(last.txid).ancestors == 64

    scenario.expect_full(alice.pay, 2_000, scenario.bob)
    scenario.mine_all([first, alice.raise_fee(last, 10, by="replacement")])


def measure_package_rate(scenario, receipt):
    entry = scenario.node.getmempoolentry(receipt.txid)
    return entry.ancestor_fees / entry.ancestor_vsize


@pytest.mark.parametrize("rate", [50, 58, 100, 1_000])
def test_a_child_lifts_large_ancestors_within_the_nodes_maximum_rate(scenario, rate):
    alice = scenario.alice
    [large] = scenario.build_descendants(alice, scenario.tip(alice), 1, padding=19_000)
    scenario.node.sendrawtransaction(large.serialize())
    child = alice.raise_fee(large.txid, rate, by="child", fee_limit=30_000_000)
    assert measure_package_rate(scenario, child) == rate
    assert child.vsize == 111 or 0.85 < child.fee / child.vsize / MAX_BROADCAST_RATE <= 1
    scenario.mine_all([child])


def test_a_padded_child_keeps_the_tokens_of_its_input(scenario):
    alice, bob = scenario.alice, scenario.bob
    token = alice.issue(100, "GOLD")
    scenario.net.mine()
    [large] = scenario.build_descendants(alice, scenario.tip(alice), 1, padding=19_000)
    scenario.node.sendrawtransaction(large.serialize())
    transfer = alice.transfer(token, 7, bob)
    child = bob.raise_fee(transfer, 100, by="child", fee_limit=3_000_000)
    assert measure_package_rate(scenario, child) == 100
    scenario.mine_all([child])
    bob.transfer(token, 7, alice)


def test_an_outside_signer_signs_a_padded_child(scenario):
    alice, keys = scenario.alice, OutsideWallet()
    dave = scenario.net.import_wallet("dave", keys.descriptor, signer=keys.sign)
    [large] = scenario.build_descendants(alice, scenario.tip(alice), 1, padding=19_000)
    scenario.node.sendrawtransaction(large.serialize())
    payment = alice.pay(5_000_000, dave)
    child = dave.raise_fee(payment, 100, fee_limit=3_000_000)
    assert measure_package_rate(scenario, child) >= 100
    scenario.mine_all([child])


def test_a_child_that_is_too_large_for_its_cluster_names_the_highest_rate(scenario):
    first = scenario.fill_to_last_place("size")
    alice = scenario.alice
    limit = {"fee_limit": 50_000_000}
    error = scenario.expect_full(alice.raise_fee, first, 400, **limit)
    rate = int(re.search(r"(\d+) sat/vB", error.hint)[1])
    scenario.expect_full(alice.raise_fee, first, rate + 1, **limit)
    scenario.mine_all([alice.raise_fee(first, rate, **limit)])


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
