"""The market's limits are exact, its exits leave no dust, and neither time nor size locks it."""

import math

import pytest
from harness.sample_size import sample_size
from hypothesis import example, given, settings
from hypothesis import strategies as st
from lending_market import ALL, MAX_INDEX, NO_CASH, YEAR, Market

import grail
from grail.errors import Unsatisfied

LENDER, BORROWER = 1, 2
PAR = 10**8


class World:
    """Alice lends A, and bob borrows it against B. Carol liquidates. All prices begin at par."""

    def __init__(self, decimals=0):
        self.sim = grail.simulate(automine=False)
        self.alice, self.bob, self.carol = map(self.sim.wallet, ("alice", "bob", "carol"))
        self.oracle = grail.Oracle(bytes(32))
        self.tokens = [self.alice.issue(ALL, name, decimals=decimals).token for name in "ABC"]
        for token in self.tokens:
            for wallet in (self.bob, self.carol):
                self.alice.transfer(token, ALL // 3, wallet)
        self.market = self.alice.deploy(Market(reserves=self.tokens, oracle=self.oracle))
        self.alice.use(self.market.join())
        self.bob.use(self.market.join())

    def sign(self, b=PAR, c=PAR):
        pairs = zip(self.tokens[1:], (b, c), strict=True)
        return [self.oracle.sign(self.market, value, of=token) for token, value in pairs]

    def lend(self, supplied, collateral, debt):
        self.alice.use(self.market.supply(LENDER, "A", supplied))
        self.bob.use(self.market.supply(BORROWER, "B", collateral))
        self.bob.use(self.market.borrow(BORROWER, "A", debt, *self.sign()))

    def accepts(self, wallet, call):
        try:
            self.market.preview(wallet, call)
        except Unsatisfied:
            return False
        return True


@pytest.fixture(scope="module")
def shared_world():
    return World()


@pytest.fixture
def world(shared_world):
    with shared_world.sim.undo():
        yield shared_world


@st.composite
def loans(draw):
    """Draw what alice supplies, bob's collateral and his debt."""
    scale = 10 ** draw(st.integers(0, 14))
    collateral = draw(st.integers(100 * scale, 1_000 * scale))
    debt = draw(st.integers(collateral // 10, collateral * 80 // 100))
    return draw(st.integers(debt, 3 * collateral)), collateral, debt


waits = st.integers(1, 2 * YEAR)
quick = settings(max_examples=sample_size(45), derandomize=True)


@quick
@given(loans(), waits, st.integers(PAR // 2, 5 * PAR))
@example((10**6, 10**9, 10**5), 100, PAR)  # the cash is the limit
def test_can_borrow_is_the_largest_loan(shared_world, loan, blocks, price):
    world, market = shared_world, shared_world.market
    with world.sim.undo():
        world.lend(*loan)
        world.sim.travel(blocks)
        prices = world.sign(price)
        most = market.can_borrow(BORROWER, *prices)
        assert not world.accepts(world.bob, market.borrow(BORROWER, "A", most + 1, *prices))
        if most:
            world.bob.use(market.borrow(BORROWER, "A", most, *prices))
            limit = market.deposits(BORROWER, "B") * price * 80
            assert market.loans(BORROWER, "A") * PAR * 100 <= limit
            assert market.can_borrow(BORROWER, *prices) == 0


@quick
@given(loans(), waits)
def test_all_users_leave_without_dust(shared_world, loan, blocks):
    world, market = shared_world, shared_world.market
    with world.sim.undo():
        world.lend(*loan)
        world.sim.travel(blocks)
        owed, earned = market.loans(BORROWER, "A"), market.deposits(LENDER, "A")
        assert world.bob.use(market.repay(BORROWER, "A", ALL)).gets == {"A": -owed}
        withdrawal = market.withdraw(BORROWER, "B", ALL, *world.sign())
        assert world.bob.use(withdrawal).gets == {"B": loan[1]}
        assert world.alice.use(market.withdraw_without_debt(LENDER, "A", ALL)).gets == {"A": earned}
        world.alice.use(market.leave(LENDER))
        world.bob.use(market.leave(BORROWER))
        assert not market.positions


@quick
@given(loans(), waits, st.integers(1, PAR // 20))
def test_a_deep_liquidation_takes_all_collateral(shared_world, loan, blocks, price):
    world, market = shared_world, shared_world.market
    with world.sim.undo():
        world.lend(*loan)
        # Alice borrows some B and repays it, so that the collateral's index is not 1.
        world.alice.use(market.borrow(LENDER, "B", loan[0] // 10, *world.sign()))
        world.sim.travel(blocks)
        world.alice.use(market.repay(LENDER, "B", ALL))
        deposit = market.deposits(BORROWER, "B")
        gets = world.carol.use(market.liquidate(BORROWER, "A", ALL, "B", *world.sign(price))).gets
        assert (gets["B"], market.state.supplied[1]) == (deposit, 0)
        cost = -(-deposit * price * 100 // (PAR * 105))
        assert cost <= -gets["A"] <= cost + 10  # one scaled unit: the index is below 10


@pytest.mark.parametrize(("price", "repaid"), [(95 * 10**6 + 1, 340_000), (95 * 10**6, 680_000)])
def test_a_whole_debt_is_for_sale_from_a_health_factor_of_95_percent(world, price, repaid):
    world.lend(10**6, 850_000, 680_000)
    world.sim.set(world.market.positions[1], supplied=[0, 800_000, 0])  # the factor is 1 at par
    sale = world.market.liquidate(BORROWER, "A", ALL, "B", *world.sign(price))
    assert world.carol.use(sale).gets["A"] == -repaid


def test_only_its_owner_closes_an_account_and_only_an_empty_one(world):
    market = world.market
    assert not world.accepts(world.carol, market.leave(BORROWER))
    world.lend(1_000, 1_000, 800)
    assert not world.accepts(world.alice, market.leave(LENDER))
    world.carol.use(market.liquidate(BORROWER, "A", ALL, "B", *world.sign(PAR // 10)))
    assert market.deposits(BORROWER, "B") == 0
    assert not world.accepts(world.bob, market.leave(BORROWER))


def test_an_abandoned_debt_never_locks_the_other_reserves(world):
    market = world.market
    world.lend(10**18, 2 * 10**18, 10**18)
    world.carol.use(market.supply(LENDER, "C", 10**18))
    indexes = []
    for years in (17, 14, 2_000, 2_000):
        world.sim.travel(years * YEAR)
        world.bob.use(market.supply(BORROWER, "C", 1))
        indexes.append(market.state.borrow_index[0])
    assert indexes[1] < MAX_INDEX < indexes[2] == indexes[3]
    assert market.loans(BORROWER, "A") > ALL
    assert world.carol.use(market.liquidate(BORROWER, "A", ALL, "B", *world.sign())).gets["B"] > 0
    assert world.alice.use(market.withdraw(LENDER, "C", ALL, *world.sign())).gets == {"C": 10**18}
    assert world.alice.use(market.withdraw(LENDER, "A", 10**18, *world.sign())).gets["A"] == 10**18


def test_the_largest_amounts_and_prices_do_not_overflow(world):
    market, most = world.market, ALL // 3
    world.alice.use(market.supply(LENDER, "A", most))
    world.bob.use(market.supply(BORROWER, "B", most))
    assert market.can_borrow(BORROWER, *world.sign(ALL, 1)) == most
    world.bob.use(market.borrow(BORROWER, "A", most, *world.sign(ALL, 1)))
    world.sim.travel(YEAR)
    world.bob.use(market.withdraw(BORROWER, "B", most // 2, *world.sign(ALL, 1)))
    world.carol.use(market.liquidate(BORROWER, "A", ALL, "B", *world.sign(1, ALL)))
    assert market.deposits(BORROWER, "B") == 0


def test_the_apy_compounds_the_rate(world):
    market = world.market
    world.lend(10**12, 10**12, 4 * 10**11)
    assert market.cash("A") == 6 * 10**11
    borrow_apy, supply_apy = market.borrow_APY("A"), market.supply_APY("A")
    assert (borrow_apy, supply_apy) == pytest.approx((math.e**0.02 - 1, math.e**0.008 - 1))
    world.sim.travel(YEAR)
    assert market.loans(BORROWER, "A") / (4 * 10**11) - 1 == pytest.approx(borrow_apy, rel=1e-5)


def test_the_liquidation_prices_are_the_last_healthy_ones(world):
    market = world.market
    world.lend(10**7, 10**6, 300_007)
    assert market.liquidation_price_1(LENDER, *world.sign()) == 0
    assert market.liquidation_price_2(BORROWER, *world.sign()) == 0
    world.alice.use(market.supply(LENDER, "C", 10**7))
    world.bob.use(market.borrow(BORROWER, "C", 200_003, *world.sign()))
    world.sim.travel(1_000)
    lowest = market.liquidation_price_1(BORROWER, *world.sign())
    highest = market.liquidation_price_2(BORROWER, *world.sign())

    def is_for_sale(**prices):
        sale = market.liquidate(BORROWER, "A", ALL, "B", *world.sign(**prices))
        return world.accepts(world.carol, sale)

    assert (is_for_sale(b=lowest), is_for_sale(b=lowest - 1)) == (False, True)
    assert (is_for_sale(c=highest), is_for_sale(c=highest + 1)) == (False, True)


def test_rejections_give_the_limit_in_whole_tokens():
    world = World(decimals=2)
    market = world.market
    world.lend(100_000, 100_000, 40_000)
    prices = world.sign()
    cases = [
        (world.bob, market.borrow(BORROWER, "A", "450 A", *prices), "collateral", "400.00 A"),
        (world.bob, market.borrow(BORROWER, "C", "1 C", *prices), NO_CASH, "0.00 C"),
        (world.bob, market.withdraw(BORROWER, "B", "600 B", *prices), "collateral", "500.00 B"),
        (world.bob, market.withdraw(BORROWER, "B", "1001 B", *prices), "deposit", "1,000.00 B"),
        (world.alice, market.withdraw_without_debt(LENDER, "A", "700 A"), NO_CASH, "600.00 A"),
    ]
    for wallet, call, rule, limit in cases:
        with pytest.raises(Unsatisfied, match=rule) as caught:
            wallet.use(call)
        assert limit in caught.value.hint
