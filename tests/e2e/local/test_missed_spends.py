"""A node that has missed a pool's unconfirmed swaps shuts the pool for no host and no user."""

from contextlib import contextmanager
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from fakes.unreliable_nodes import HostLine, Nodes
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail import codec
from grail.errors import DecodeError
from grail.node import clusters
from grail.payments import signing
from grail.quorum.report import REFUSED, Report


@pytest.fixture(scope="module")
def market():
    with grail.local(1, 1, proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        for token in "AB":
            alice.issue(10**9, token)
        alice.transfer("A", 10**6, bob)
        alice.create_pool("A", 10**6, "B", 10**6, name="AB")
        net.mine()
        yield net, net.snapshot()


@pytest.fixture
def waiting(market):
    """The network, its nodes, and alice's two swaps, which wait for a block. Nobody resends them."""
    net, start = market
    with (
        Nodes(net.network) as nodes,
        patch("grail_host.chain.rebroadcaster.Rebroadcaster.rebroadcast_lost_txs"),
    ):
        net.revert(start)
        swaps = [net.wallet("alice").swap("AB", "A", units).txid for units in (100, 200)]
        for txid in swaps:
            net.session.outbox.drop(txid)
        yield net, nodes, swaps


@contextmanager
def wallets_miss(net, txids):
    line = HostLine(net.network.line)
    line.missed |= set(txids)
    with patch.object(net.network.node, "_line", line):
        yield line


def test_a_host_gives_its_node_the_ancestors_that_a_request_shows(waiting):
    net, nodes, _ = waiting
    nodes.miss([0])
    assert net.wallet("alice").swap("AB", "A", 3_000).signers == 1
    assert not nodes.hosts[0].missed


def test_a_wallet_gets_the_swaps_that_its_node_has_missed_from_a_host(waiting):
    net, _, swaps = waiting
    with wallets_miss(net, swaps) as line:
        receipt = net.wallet("bob").swap("AB", "A", 3_000)
    assert not line.missed
    entry = net.network.portal.call(net.network.node.getmempoolentry, receipt.txid)
    assert entry.depends == (swaps[-1],)


def test_a_host_that_shows_only_the_rival_hides_no_later_swap(waiting):
    """The wallet would build again for each later swap, and give up after a few."""
    net, _, swaps = waiting
    call, node, report = net.network.portal.call, net.network.node, Report()
    raws = [call(node.getrawtransaction, txid) for txid in swaps]
    for operator in (0, 1):
        report.add("voted", operator, REFUSED, "OutpointTaken", 0, got=str(swaps[0]))

    async def post(operator, *_):
        return codec.encode(raws if operator else raws[:1])

    hosts, scope = SimpleNamespace(post=post), SimpleNamespace(spare=1, keys=())
    with (
        wallets_miss(net, swaps) as line,
        patch.object(net.session, "open_transport", lambda _: hosts),
    ):
        call(signing._fetch_conflicting_tx, net.session, scope, report, str(swaps[0]))
    assert not line.missed


def test_a_cluster_lists_parents_first_whichever_member_is_named(waiting, monkeypatch):
    net, _, swaps = waiting
    call, node = net.network.portal.call, net.network.node
    raws = [call(node.getrawtransaction, txid) for txid in swaps]
    for txid in swaps:
        assert (
            codec.decode(
                call(clusters.serve_cluster_request, node, clusters.encode_cluster_request(txid))
            )
            == raws
        )
    assert codec.decode(call(clusters.serve_cluster_request, node, codec.encode(bytes(32)))) == []
    monkeypatch.setattr(clusters, "MAX_COUNT", 1)
    assert (
        codec.decode(
            call(clusters.serve_cluster_request, node, clusters.encode_cluster_request(swaps[0]))
        )
        == raws[:1]
    )


@settings(max_examples=sample_size(50))
@given(st.binary(max_size=80) | st.lists(st.binary(max_size=80), max_size=3).map(codec.encode))
def test_other_bytes_are_refused_as_a_request_and_as_a_cluster(market, body):
    network = market[0].network
    for read in (clusters.serve_cluster_request, clusters.submit_cluster):
        try:
            network.portal.call(read, network.node, body)
        except DecodeError:
            continue
        assert codec.decode(body) == [] or len(codec.decode(body)) == 32
