"""The guards that the gallery's apps add to their originals."""

import pytest
from gallery import app_in
from governor import FOR

import grail
from grail.errors import Unsatisfied

pytestmark = pytest.mark.filterwarnings("ignore:.*stay in this pool")  # tiny on purpose

DAY = 144
YEAR = 52_560
UNIX_TIME = 1_800_000_000


@pytest.fixture
def sim():
    return grail.simulate()


@pytest.fixture
def alice(sim):
    wallet = sim.wallet("alice")
    for token in "ABC":
        wallet.issue(10**12, token)
    return wallet


def assert_refused(wallet, call):
    with pytest.raises(Unsatisfied):
        wallet.use(call)


def test_a_call_refuses_a_date_as_blocks(alice):
    auction = alice.deploy(app_in("english_auction"), lot="A", highest=1, seller=alice)
    assert_refused(alice, auction.begin(UNIX_TIME))
    alice.use(auction.begin(YEAR))
    htlc = alice.deploy(app_in("htlc"))
    assert_refused(alice, htlc.lock(alice, bytes(32), 5_000, UNIX_TIME))
    alice.use(htlc.lock(alice, bytes(32), 5_000, YEAR))


@pytest.mark.parametrize("name", ["airdrop", "private_vote", "lmsr_market"])
def test_a_deploy_refuses_a_date_as_blocks(alice, name):
    arguments = {
        "airdrop": {"token": "A", "giver": alice, "winners": {alice: 1}, "stock": 1},
        "private_vote": {"members": [alice]},
        "lmsr_market": {"judge": alice, "depth": 10_000},
    }[name]
    with pytest.raises(Unsatisfied):
        alice.deploy(app_in(name), **arguments, blocks=UNIX_TIME)
    alice.deploy(app_in(name), **arguments, blocks=YEAR)


@pytest.mark.parametrize("subject", ["quorum", "threshold"])
def test_a_vote_cannot_demand_more_tokens_than_have_voted(sim, alice, subject):
    dao = alice.deploy(app_in("governor"), token="A", period=16, delay=6, quorum=10, threshold=5)
    stake = alice.use(dao.stake(60)).opened[0].serial
    proposals = {}
    for value in (60, 61):
        proposals[value] = alice.use(dao.propose(stake, subject, value)).opened[0].serial
        alice.use(dao.vote(proposals[value], stake, FOR))
    sim.mine(22)
    assert_refused(alice, dao.execute(proposals[61]))
    alice.use(dao.execute(proposals[60]))
    assert getattr(dao.state, subject) == 60


def test_buyers_get_a_refund_if_the_judge_is_gone(sim, alice):
    bob = sim.wallet("bob")
    market = alice.deploy(app_in("lmsr_market"), judge=alice, depth=100_000)
    sats = bob.balance().sats
    bob.use(market.buy(True, 20_000))
    bob.use(market.buy(False, 5_000))
    assert_refused(bob, market.refund(1))
    sim.travel(YEAR)
    assert_refused(alice, market.refund(1))
    with sim.undo():
        alice.use(market.decide(True))
        assert_refused(bob, market.refund(2))
    bob.use(market.refund(1))
    assert_refused(alice, market.decide(False))
    assert_refused(bob, market.buy(True, 5_000))
    bob.use(market.refund(2))
    assert bob.balance().sats == sats


def test_a_deposit_around_a_harvest_gains_nothing(deploy):
    vault = deploy(app_in("erc4626_vault"))
    vault.use("alice", "deposit", 1_000, "alice")
    vault.use("bob", "deposit", 9_000, "bob")
    vault.use("carol", "harvest", 5_000)
    assert vault.use("bob", "redeem", 9_000, "bob")["asset"] == 9_000
    vault.wait(DAY // 2)
    assert vault.ask("to_assets", 1_000) == 3_500
    vault.wait(DAY // 2)
    assert vault.use("alice", "redeem", 1_000, "alice")["asset"] == 6_000


def deploy_pair(alice):
    pair = app_in("uniswap_v2")(token0="A", token1="B", keeper=alice)
    return alice.deploy(pair, amount0=1_000, amount1=4_000)


def test_a_provider_who_expects_another_price_gets_too_few_shares(alice):
    pair = deploy_pair(alice)
    assert_refused(alice, pair.add(2 * 10**6, 2 * 10**6, min_shares=2 * 10**6))
    alice.use(pair.add(10**6, 4 * 10**6, min_shares=2 * 10**6))


@pytest.mark.parametrize(
    ("name", "terms", "position"),
    [
        ("weighted_pool", {"weight": 80, "amount0": 1_000, "amount1": 4_000}, [10**6]),
        ("concentrated_liquidity", {"root": 2**96 + 2**89}, [-600, 600, 10**6]),
    ],
)
def test_a_provider_pays_at_most_the_limits(alice, name, terms, position):
    pool = alice.deploy(app_in(name), token0="A", token1="B", **terms)
    gets = pool.preview(alice, pool.add(*position)).gets
    assert_refused(alice, pool.add(*position, max0=-gets["A"] - 1))
    assert_refused(alice, pool.add(*position, max1=-gets["B"] - 1))
    assert alice.use(pool.add(*position, max0=-gets["A"], max1=-gets["B"])).gets == gets


def test_the_lender_refuses_a_tiny_debt(sim, alice):
    terms = {"gold": "A", "usd": "B", "pair": deploy_pair(alice), "owner": alice, "price": 2**66}
    lender = alice.deploy(app_in("average_price_lender"), **terms, amount=10**6, min_debt=500)
    alice.use(lender.update())
    sim.mine(DAY)
    alice.use(lender.update())
    assert_refused(alice, lender.borrow(499, pledge=1_000))
    alice.use(lender.borrow(500, pledge=1_000))


def test_the_market_refuses_an_older_or_expired_price():
    sim = grail.simulate(automine=False)
    alice = sim.wallet("alice")
    oracle = grail.Oracle()
    usd, eth, btc = (alice.issue(10**9, name).token for name in ("USD", "ETH", "BTC"))
    market = alice.deploy(app_in("lending_market"), reserves=[usd, eth, btc], oracle=oracle)

    def sign_prices(ether):
        prices = {eth: ether, btc: 30_000}
        return [oracle.sign(market, price * 10**8, of=token) for token, price in prices.items()]

    for account, token, amount in ((1, usd, 10**7), (2, eth, 1_000)):
        alice.use(market.join())
        alice.use(market.supply(account, token, amount))
    older = sign_prices(2_100)
    sim.mine()
    alice.use(market.borrow(2, usd, 10**6, *sign_prices(2_000)))
    assert_refused(alice, market.borrow(2, usd, 1, *older))
    expired = sign_prices(400)
    sim.mine(6)
    assert_refused(alice, market.liquidate(2, usd, 1_000, eth, *expired))
    assert alice.use(market.liquidate(2, usd, 1_000, eth, *sign_prices(400))).gets["ETH"] == 2
