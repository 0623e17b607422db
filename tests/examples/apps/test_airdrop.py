"""The figures are those of test/MerkleDistributor.spec.ts in github.com/Uniswap/merkle-distributor."""

import pytest
from sample_apps.map_apps import Airdrop

import grail
from grail.errors import InvalidInput, Unsatisfied


@pytest.fixture(scope="module")
def issued():
    with grail.local(operators=1, quorum=1, proofs=False) as net:
        wallets = [*map(net.wallet, ("alice", "bob", "carol"))]
        wallets[0].issue(1_000, "TKN")
        net.mine()
        yield net, wallets


@pytest.fixture
def world(issued):
    with issued[0].undo():
        yield issued


@pytest.mark.parametrize(("amounts", "stock"), [((100, 101), 201), ((200, 300, 250), 750)])
def test_each_claim_works_exactly_once(world, amounts, stock):
    net, wallets = world
    winners = dict(zip(wallets, amounts, strict=False))
    drop = wallets[0].deploy(Airdrop, token="TKN", giver="alice", winners=winners, stock=stock)
    net.mine()
    for wallet, amount in winners.items():
        assert drop.unclaimed(wallet) == amount
        assert wallet.use(drop.claim()).gets == {"TKN": amount}
    for wallet in wallets:
        with pytest.raises(Unsatisfied, match="not on the list, or claimed"):
            wallet.use(drop.claim())
    assert drop.state.holds == {}


def test_a_stock_of_99_does_not_pay_100(world):
    net, (alice, bob, _) = world
    drop = alice.deploy(Airdrop, token="TKN", giver="alice", winners={bob: 100}, stock=99)
    net.mine()
    with pytest.raises(Unsatisfied):
        bob.use(drop.claim())


def test_a_list_longer_than_its_capacity_is_refused(world):
    net, (alice, *_) = world
    chain = net.session.network.chain
    winners = {grail.Account.generate("x", chain).address: 1 for _ in range(8)}
    with pytest.raises(InvalidInput, match="winners"):
        alice.deploy(Airdrop, token="TKN", giver="alice", winners=winners, stock=8)


def test_the_giver_gets_the_rest_after_the_deadline(world):
    net, (alice, bob, carol) = world
    drop = alice.deploy(Airdrop, token="TKN", giver=carol, winners={bob: 100}, stock=201, blocks=5)
    net.mine()
    with pytest.raises(Unsatisfied, match="can still claim"):
        carol.use(drop.sweep())
    net.mine(5)
    with pytest.raises(Unsatisfied, match="time is over"):
        bob.use(drop.claim())
    assert carol.use(drop.sweep()).gets == {"TKN": 201}
