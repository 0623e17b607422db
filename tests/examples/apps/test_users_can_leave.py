"""Honest users get their deposits out of each app, also after adverse events.

Alice deploys, bob is the honest user, and mallory is a third party. Each step checks the invariants.
"""

import hashlib

import pytest
from council import Council, GovernedPair
from gallery import app_in
from governor import FOR, MARGIN
from hooked_pool import Hook
from treasury import Payment, Role

import grail
from grail.errors import Unsatisfied

DAY = 144
WEEK = 1_008
YEAR = 52_560
CARRYING_SATS = 1_000

# The crashes are trades that a wallet warns of.
pytestmark = pytest.mark.filterwarnings("ignore:.*this trade is large:UserWarning")


@pytest.fixture
def sim():
    return grail.simulate(automine=False, invariants=True)


@pytest.fixture
def alice(sim):
    wallet = sim.wallet("alice")
    for token in "ABC":
        wallet.issue(10**15, token)
    return wallet


def fund(wallet, issuer):
    for token in "ABC":
        issuer.transfer(token, 10**14, wallet)
    return wallet


@pytest.fixture
def bob(sim, alice):
    return fund(sim.wallet("bob"), alice)


@pytest.fixture
def mallory(sim, alice):
    return fund(sim.wallet("mallory"), alice)


@pytest.fixture
def launch(sim, alice):
    def deploy_and_mine(name, **arguments):
        app = alice.deploy(app_in(name), **arguments)
        sim.mine()
        return app

    return deploy_and_mine


@pytest.fixture
def pair(launch, alice):
    return launch("uniswap_v2", token0="A", token1="B", keeper=alice, amount0=10**6, amount1=10**6)


def assert_refused(wallet, call):
    with pytest.raises(Unsatisfied):
        wallet.use(call)


class TestPredictionMarket:
    @pytest.fixture
    def market(self, launch, alice):
        return launch("lmsr_market", judge=alice, depth=100_000, blocks=DAY)

    def test_a_late_bet_cannot_take_the_winners_prize(self, sim, market, alice, bob, mallory):
        bob.use(market.buy(True, 20_000))
        sim.mine(market.state.deadline - sim.height)
        assert_refused(mallory, market.buy(True, 1))
        alice.use(market.decide(True))
        assert bob.use(market.redeem(1)).gets["sats"] == 20_000 + CARRYING_SATS

    def test_a_void_market_pays_everything_back(self, sim, market, alice, bob, mallory):
        wallets = bob, mallory
        balances = [wallet.balance().sats for wallet in wallets]
        bob.use(market.buy(True, 20_000))
        mallory.use(market.buy(False, 1))
        sim.mine(DAY)
        assert_refused(alice, market.reclaim())
        mallory.use(market.refund(2))
        assert_refused(mallory, market.reclaim())
        assert alice.use(market.reclaim()).gets["sats"] == 69_315  # depth * ln 2
        assert_refused(alice, market.reclaim())
        bob.use(market.refund(1))
        assert [wallet.balance().sats for wallet in wallets] == balances


@pytest.mark.usefixtures("mallory")  # funding a wallet after the harvest would add a block
class TestVault:
    @pytest.fixture
    def vault(self, launch, alice, bob):
        vault = launch("erc4626_vault", asset="A")
        bob.use(vault.deposit(10**7, bob))
        alice.use(vault.harvest(144_000))
        return vault

    @pytest.mark.parametrize("dust", ["mint", "harvest"])
    def test_dust_does_not_hold_a_yield_back(self, sim, vault, bob, mallory, dust):
        for block in range(4, DAY + 1, 4):
            sim.mine(4)
            assert vault.state.unreleased == pytest.approx(1_000 * (DAY - block), abs=20)
            mallory.use(vault.mint(1, mallory) if dust == "mint" else vault.harvest(1))
        assert bob.use(vault.redeem(10**7, bob)).gets["A"] >= 10**7 + 144_000

    def test_earlier_dust_does_not_speed_a_yield_up(self, sim, vault, alice, mallory):
        sim.mine(DAY)
        mallory.use(vault.harvest(DAY))
        sim.mine(DAY - 1)
        alice.use(vault.harvest(144_000))
        sim.mine()
        assert vault.state.unreleased == pytest.approx(143_000, abs=10)


class TestLendingMarket:
    """Alice (account 1) supplies A and C. Bob (2) owes 700,000 A against 1,000,000 B."""

    ORACLE = grail.Oracle(bytes(32))
    PAR = 10**8

    @pytest.fixture
    def market(self, launch):
        return launch("lending_market", reserves=["A", "B", "C"], oracle=self.ORACLE)

    @pytest.fixture
    def prices(self, sim, market):
        def sign(b=self.PAR, c=self.PAR):
            values = {"B": b, "C": c}.items()
            return [self.ORACLE.sign(market, value, of=sim.token(name)) for name, value in values]

        return sign

    @pytest.fixture(autouse=True)
    def accounts(self, market, prices, alice, bob):
        alice.use(market.join())
        alice.use(market.supply(1, "A", 10**7))
        alice.use(market.supply(1, "C", 10**7))
        bob.use(market.join())
        bob.use(market.supply(2, "B", 10**6))
        bob.use(market.borrow(2, "A", 700_000, *prices()))

    def test_all_leave_without_the_oracle(self, sim, market, alice, bob):
        sim.travel(YEAR)
        assert_refused(bob, market.withdraw_without_debt(2, "B", 1))
        assert_refused(bob, market.withdraw_without_debt(1, "A", 1))
        bob.use(market.repay(2, "A", 10**6))
        assert bob.use(market.withdraw_without_debt(2, "B", 10**6)).gets == {"B": 10**6}
        assert alice.use(market.withdraw_without_debt(1, "A", 10**7)).gets == {"A": 10**7}

    @pytest.mark.parametrize("price", [PAR // 10**5, PAR * 10**5])
    def test_a_jump_of_one_price_stops_no_exit(self, market, prices, alice, bob, price):
        assert alice.use(market.withdraw(1, "C", 10**6, *prices(c=price))).gets == {"C": 10**6}
        assert bob.use(market.withdraw(2, "B", 10**5, *prices(c=price))).gets == {"B": 10**5}
        sale = market.liquidate(2, "A", 1_000, "B", *prices(b=self.PAR // 2, c=price))
        assert alice.use(sale).gets == {"A": -1_000, "B": 2_100}

    def test_no_older_price_follows_a_newer_one(self, sim, market, prices, alice, bob):
        older_b, _ = prices()
        sim.mine()
        crashed_b, c = prices(b=1_000)
        alice.use(market.withdraw(1, "A", 1, crashed_b, c))
        assert_refused(bob, market.borrow(2, "A", 1, older_b, c))

    def test_a_borrower_can_top_up_after_any_price(self, market, prices, alice, bob):
        alice.use(market.withdraw(1, "A", 1, *prices(b=1_000)))
        bob.use(market.supply(2, "B", 10**6))
        assert_refused(alice, market.liquidate(2, "A", 1_000, "B", *prices(b=self.PAR // 2)))

    def test_a_collapse_counts_at_once(self, market, prices, alice):
        sale = market.liquidate(2, "A", 5, "B", *prices(b=1_000))
        assert alice.use(sale).gets == {"A": -5, "B": 525_000}


def test_a_stablecoin_borrower_leaves_after_a_collapse_without_oracles(sim, launch, bob):
    oracles = grail.OracleGroup()
    stable = launch("stablecoin", btc="A", oracle=oracles, least=100, price=10**8)
    bob.use(stable.open())
    bob.use(stable.adjust(1, 10**6, 10**5, oracles.sign(stable, 10**8)))
    sim.travel(YEAR)
    assert_refused(bob, stable.adjust(1, -1, 0, oracles.sign(stable, 1)))
    assert bob.use(stable.close(1)).gets["A"] == 10**6


def test_borrower_and_lender_leave_after_a_crash_without_updates(sim, launch, pair, alice, bob):
    terms = {"gold": "A", "usd": "B", "pair": pair, "owner": alice, "price": 2**64}
    lender = launch("average_price_lender", **terms, amount=10**6)
    bob.use(lender.update())
    sim.mine(DAY)
    bob.use(lender.update())
    bob.use(lender.borrow(500, pledge=1_000))
    alice.use(pair.sell("A", 10**13))
    sim.travel(YEAR)
    assert bob.use(lender.repay(1)).gets["A"] == 1_000
    assert alice.use(lender.withdraw(10**6)).gets == {"B": 10**6}


def test_a_bidder_settles_long_after_the_seller_is_gone(sim, launch, alice, bob, mallory):
    auction = launch("english_auction", lot="A", highest=0, seller=alice)
    alice.use(auction.begin(DAY))
    mallory.use(auction.bid(1))
    bob.use(auction.bid(50_000))
    sats = alice.balance().sats
    sim.travel(YEAR)
    assert bob.use(auction.settle()).gets["A"] == 1
    assert alice.balance().sats == sats + 50_000 + CARRYING_SATS


def test_each_party_of_an_htlc_leaves_alone_after_the_deadline(sim, launch, alice, bob, mallory):
    htlc = launch("htlc")
    digest = hashlib.sha256(bytes(32)).digest()
    alice.use(htlc.lock(bob, digest, 50_000, DAY))
    mallory.use(htlc.lock(bob, digest, 1, YEAR))
    sim.travel(YEAR)
    for wallet, call in ((alice, htlc.refund(1)), (bob, htlc.claim(1, bytes(32)))):
        with sim.undo():
            assert wallet.use(call).gets["sats"] == 50_000 + CARRYING_SATS


def test_a_giver_gets_back_what_winners_never_claim(sim, launch, alice, bob, mallory):
    winners = {bob: 100, mallory: 50}
    drop = launch("airdrop", token="A", giver=alice, winners=winners, stock=150, blocks=DAY)
    assert bob.use(drop.claim()).gets["A"] == 100
    sim.travel(YEAR)
    assert alice.use(drop.sweep()).gets["A"] == 50


def test_a_voter_leaves_though_no_proposal_is_executed(sim, launch, bob, mallory):
    dao = launch("governor", token="A", period=16, delay=6, quorum=100, threshold=1)
    bob.use(dao.stake(60))
    mallory.use(dao.stake(1))
    mallory.use(dao.propose(2, "period", WEEK))
    bob.use(dao.vote(3, 1, FOR))
    sim.mine(16 + MARGIN)
    mallory.use(dao.propose(2, "delay", WEEK))
    assert bob.use(dao.unstake(1)).gets["A"] == 60


def test_two_owners_empty_a_multisig_without_the_third(sim, launch, alice, bob, mallory):
    safe = launch("multisig", required=2, owners=[alice, bob, mallory])
    bob.use(safe.deposit(50_000))
    bob.use(safe.propose("pay", 50_000, bob))
    mallory.use(safe.deposit(1))
    mallory.use(safe.propose("require", 3))
    sim.travel(YEAR)
    alice.use(safe.confirm(1))
    assert bob.use(safe.execute(1)).gets["sats"] == 50_000 + CARRYING_SATS


def test_a_treasury_pays_after_its_guardian_left_it_paused(sim, launch, alice, mallory):
    treasury = launch("treasury", usd="A", admin=alice, funds=10_000)
    alice.use(treasury.grant(Role.GUARDIAN, mallory))
    alice.use(treasury.grant(Role.PROPOSER | Role.EXECUTOR, alice))
    alice.use(treasury.schedule(Payment(alice, 10_000)))
    mallory.use(treasury.pause())
    sim.travel(YEAR)  # the payment expires
    alice.use(treasury.grant(Role.GUARDIAN, alice))
    alice.use(treasury.pause(False))
    payment = Payment(alice, 10_000, salt=1)
    alice.use(treasury.schedule(payment))
    sim.mine(10)
    assert alice.use(treasury.execute(payment)).gets["A"] == 10_000


def test_the_last_note_leaves_the_private_pool(sim, launch, bob, mallory):
    pool = launch("private_pool")
    for wallet in (bob, mallory):
        wallet.use(pool.deposit(wallet.note(pool, 0)))
    sim.wallet("first").use(pool.withdraw(mallory.note(pool, 0)))
    sim.travel(YEAR)
    assert sim.wallet("last").use(pool.withdraw(bob.note(pool, 0))).gets["sats"] == 100_000


def test_a_staker_leaves_with_the_reward_after_dust_calls(sim, launch, alice, bob, mallory):
    staking = launch("staking_rewards", staked="A", reward="B", sponsor=alice)
    bob.use(staking.stake(10**9))
    alice.use(staking.fund(1_000 * WEEK))
    for _ in range(7):
        mallory.use(staking.stake(1))
        sim.mine(DAY)
    gets = bob.use(staking.leave(1)).gets
    assert (gets["A"], gets["B"]) == (10**9, 1_000 * WEEK - 1)
    sim.travel(YEAR)
    assert mallory.use(staking.leave(2)).gets["A"] == 1


def test_a_maker_closes_an_order_after_a_dust_fill(launch, bob, mallory):
    book = launch("order_book", base="A", money="B", lot=1)
    bob.use(book.place(False, 7, lots=1_000))
    mallory.use(book.take(False, 7, lots=1))
    mallory.use(book.place(False, 1, lots=1))
    gets = bob.use(book.close(1)).gets
    assert (gets["A"], gets["B"]) == (999, 7)


def test_an_investor_leaves_a_fund_after_a_crash_without_its_manager(launch, pair, alice, bob):
    managed = launch("pool_fund", gold="A", usd="B", pair=pair, manager=alice)
    bob.use(managed.join(20_000))
    alice.use(managed.buy(10_000, least=1))
    alice.use(managed.invest(least=1))
    alice.use(pair.sell("A", 10**8))
    shares = managed.state.holds[pair.token]
    assert bob.use(managed.leave(20_000)).gets[pair.token] == shares
    assert bob.use(pair.remove(shares)).gets["A"] > 900_000


def assert_provider_leaves(provider, pool):
    """The only provider gets all reserves, except for the locked shares' part and a protocol fee."""
    reserves = pool.state.holds
    gets = provider.use(pool.remove(provider.balance()[pool.token])).gets
    for token in "AB":
        assert gets.get(token, 0) == pytest.approx(reserves[token], rel=0.002, abs=1)


def test_a_provider_refills_a_drained_pair_with_dust_and_leaves(pair, alice, mallory):
    mallory.use(pair.sell("A", 10**13))
    assert pair.state.holds["B"] == 1
    alice.use(pair.sell("B", 10))
    assert_provider_leaves(alice, pair)


@pytest.mark.parametrize("keeper", ["silent", "nobody", "council"])
def test_a_provider_leaves_whoever_keeps_the_pair(sim, alice, bob, mallory, keeper):
    terms = GovernedPair(token0="A", token1="B", keeper=mallory)
    pair = bob.deploy(terms, amount0=10**6, amount1=10**6)
    sim.mine()
    mallory.use(pair.set_fee(True))
    if keeper == "nobody":
        mallory.use(pair.hand_over(grail.NOBODY))
    elif keeper == "council":
        council = alice.deploy(Council(pair=pair, delay=0, members=[alice, bob, mallory]))
        mallory.use(pair.hand_over(council))
        mallory.use(council.propose("fee", 1))
        alice.use(council.second(1))
        alice.use(council.execute(1))
    mallory.use(pair.sell("A", 10**8))
    sim.travel(YEAR)
    assert_provider_leaves(bob, pair)


def test_a_provider_leaves_a_stable_swap_that_is_too_lopsided_to_trade(launch, alice, mallory):
    pool = launch("stable_swap", token0="A", token1="B", amount=10**6)
    mallory.use(pool.sell("A", 5 * 10**6))
    assert_refused(mallory, pool.sell("A", 5 * 10**6))
    assert_provider_leaves(alice, pool)


def test_a_provider_leaves_a_weighted_pool_after_a_crash(launch, alice, mallory):
    pool = launch("weighted_pool", token0="A", token1="B", weight=98, amount0=10**6, amount1=10**6)
    mallory.use(pool.sell("A", 500_000))
    assert pool.state.holds["B"] == 1
    assert_provider_leaves(alice, pool)


def test_a_provider_leaves_a_range_that_the_price_has_left(launch, bob, mallory):
    pool = launch("concentrated_liquidity", token0="A", token1="B", root=2**96)
    paid = bob.use(pool.add(-600, 600, 10**9)).gets
    mallory.use(pool.add(-600, 60, 1))
    mallory.use(pool.sell0(10**12))
    assert pool.state.liquidity == 0
    assert bob.use(pool.remove(1)).gets["A"] > -paid["A"] - paid["B"]


class OneTradeHook(grail.PooledApp, Hook):
    is_used: bool = False

    @grail.action
    def on_swap(self, tx: grail.Call, move: grail.U64) -> grail.U64:
        tx.require(not self.is_used, "no more trades")
        self.is_used = True
        return move


def test_a_provider_leaves_a_drained_pool_whose_hook_refuses_trades(sim, launch, alice, mallory):
    hook = mallory.deploy(OneTradeHook())
    sim.mine()
    pool = launch("hooked_pool", token0="A", token1="B", hook=hook, amount0=10**6, amount1=10**6)
    mallory.use(pool.sell("A", 10**13))
    assert pool.state.holds["B"] == 1
    assert_refused(alice, pool.sell("B", 10))
    assert_provider_leaves(alice, pool)
