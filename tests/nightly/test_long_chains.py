"""Networks with `max_unconfirmed=63` on Bitcoin Core."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from drivers.own_bitcoind import OwnBitcoind
from scenarios.founding_story import DEPTH
from scenarios.full_clusters import ClusterScenario
from scenarios.operator_people import PersonHere, stopped_at_the_end

import grail
from grail.bitcoin.network import REGTEST
from grail.connection.invites import join_network
from grail.errors import ChainFull, NodeUnfit
from grail.wallet.account import Account
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.bootstrap.faucet import MATURITY, Faucet
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.nightly


@pytest.fixture(scope="module")
def scenario():
    with (
        Devnet(operators=2, quorum=2, max_unconfirmed=63, progress=str) as devnet,
        grail.connect(devnet.file, progress=False, funds=10**7) as net,
    ):
        yield ClusterScenario(net)


def mine_and_report(scenario, receipts):
    scenario.mine_all(receipts)
    vsize = sum(receipt.vsize for receipt in receipts)
    print(
        f"\none block: {len(receipts)} calls of {vsize:,} vB. The first paid "
        f"{receipts[0].fee:,} sats, and the last {receipts[-1].fee:,}"
    )


def test_a_block_takes_63_calls_of_concurrent_users_and_a_fee_bump(scenario):
    total = scenario.jar.state.total
    with ThreadPoolExecutor() as threads:
        by_user = threads.map(lambda user: [scenario.tip(user) for _ in range(21)], scenario.users)
        receipts = [receipt for user_receipts in by_user for receipt in user_receipts]
    with scenario.net.undo():  # this restarts the node and the operators, with 63 calls waiting
        child = scenario.bob.raise_fee(scenario.jar, 5, fee_limit=500_000)
        scenario.mine_all([*receipts, child])
    last = scenario.take_last_place(scenario.alice)
    assert last.fee >= sum(receipt.fee for receipt in receipts)
    scenario.expect_full(scenario.tip, scenario.bob, fee_limit=500_000)
    mine_and_report(scenario, [*receipts, last])
    scenario.mine_all(scenario.tip_in_turns(3))
    assert scenario.jar.state.total == total + 67_000


def test_large_calls_reach_the_size_limit_first_and_leave_room_for_a_fee_bump(
    scenario, monkeypatch
):
    """Each call is large because it spends 100 coins."""
    net = scenario.net
    monkeypatch.setattr(net, "funds", 0)
    users = [net.wallet(f"saver{number}") for number in range(18)]
    faucet = Faucet(net.session.node, net.session.load_faucet())
    for user in users:
        net.portal.call(faucet.pay, [(user.address, 50_000)] * 110)
    receipts = []
    for user in users:
        try:
            receipts.append(scenario.tip(user, 4_950_000))
        except ChainFull:
            break
    assert 10 < len(receipts) < len(users) - 1
    last = scenario.take_last_place(users[len(receipts)], 4_950_000)
    assert last.fee >= sum(receipt.fee for receipt in receipts)
    scenario.expect_full(scenario.tip, users[-1], 4_950_000)
    mine_and_report(scenario, [*receipts, last])
    scenario.mine_all([scenario.tip(users[-1], 4_950_000)])


@pytest.mark.parametrize("limit", ["count", "size"])
def test_a_cluster_of_payments_keeps_its_last_place_and_allows_a_replacement(scenario, limit):
    first = scenario.fill_to_last_place(limit)
    last = scenario.take_last_place(scenario.bob)
    scenario.expect_full(scenario.tip, scenario.carol, fee_limit=500_000)
    replacement = scenario.bob.raise_fee(last, 500, by="replacement", fee_limit=500_000)
    scenario.mine_all([first, replacement])
    scenario.mine_all(scenario.tip_in_turns(3))


def test_a_devnet_mines_nothing_on_a_node_with_smaller_clusters(tmp_path):
    with OwnBitcoind(tmp_path, options=["-limitclustercount=63"]) as bitcoind:
        login = {"node": bitcoind.url, "cookie": bitcoind.cookie}
        with pytest.raises(NodeUnfit) as caught:
            Devnet(operators=1, quorum=1, max_unconfirmed=63, progress=str, **login)
        assert "-limitclustercount" in caught.value.hint
        assert bitcoind.node.getblockcount() == 0


def test_a_charter_brings_its_limit_to_a_user(tmp_path_factory):
    root = tmp_path_factory.mktemp("o")  # short, for the sockets
    with (
        OwnBitcoind(root / "node") as bitcoind,
        OwnBitcoind(root / "small", options=["-limitclustercount=63"]) as small,
        reserve_free_ports(1) as (port,),
    ):
        call = bitcoind.node.portal.call
        faucet = Faucet(bitcoind.node.inner, Account.generate("miner", REGTEST))
        call(faucet.mine, MATURITY + 2)
        url = f"https://127.0.0.1:{port}"
        ann = PersonHere("ann", root / "ann", bitcoind.url, bitcoind.cookie, url)
        ann.home.mkdir()
        with stopped_at_the_end([ann]):
            ann.init()
            call(faucet.pay, [(ann.asks("operator", "status")["wallet"], 100_000)])
            call(faucet.mine, 1)
            options = "--depth", DEPTH, "--max-unconfirmed", 63
            ann.types("operator", "found", *options, into="charter")
            ann.starts("charter", ann.card)
            assert ann.waits()["stage"] == "agreed"
            ann.types("operator", "publish")
            call(faucet.mine, DEPTH)
            invite = ann.waits()["invite"]
            with pytest.raises(NodeUnfit) as caught:
                call(partial(join_network, invite, small.url, small.cookie, folder=root / "user"))
            assert "-limitclustercount" in caught.value.hint
            login = bitcoind.url, bitcoind.cookie
            joined = call(partial(join_network, invite, *login, folder=root / "user"))
            assert joined.charter.policy.max_unconfirmed == 63
