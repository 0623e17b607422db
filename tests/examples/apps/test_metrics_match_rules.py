"""A metric is no part of its app's rules, so only a test shows that the two agree."""

from bisect import bisect_left
from decimal import Decimal
from random import Random

import pytest
from erc4626_vault import Vault
from governor import AGAINST, FOR, GRACE, Governor
from lending_market import Market

import grail
from grail.apps.lending.bank import YEAR, Bank
from grail.errors import Unsatisfied


@pytest.fixture
def sim():
    sim = grail.simulate()
    sim.wallet("alice").issue(10**18, "USD")
    sim.wallet("bob").issue(10**15, "ETH")
    return sim


def format_price(value):
    return f"{Decimal(value).scaleb(-8):f} USD per ETH"


def check_boundary(sim, app, coin, liquidation):
    """Find the lowest price with a factor of 1, and try to liquidate on both sides of it."""
    boundary = bisect_left(
        range(10**12), 1, lo=1, key=lambda value: app.health_factor(coin, format_price(value))
    )
    for value in (boundary * 9 // 10, boundary - 1, boundary, boundary + 1):
        sim.wallet("olga").set_price(app, format_price(value))
        assert (app.health_factor(coin) < 1) == (value < boundary)
        if value < boundary:
            app.preview(sim.wallet("alice"), liquidation)
        else:
            with pytest.raises(Unsatisfied, match="is healthy"):
                app.preview(sim.wallet("alice"), liquidation)


def iter_loans(sim):
    """Yield a collateral, a debt and a delay, each in a state that is undone afterwards."""
    random = Random(1)
    loans = [(10**6, 1_360 * 10**6, 1)]
    for digits in (2, 5, 9, 14):
        collateral = random.randrange(10 ** (digits - 1), 10**digits)
        debt = random.randrange(collateral * 900, collateral * 1_500)
        loans.append((collateral, debt, random.randrange(1, 20_000)))
    for loan in loans:
        with sim.undo():
            yield loan


def open_market(sim):
    alice, bob, olga = map(sim.wallet, ("alice", "bob", "olga"))
    reserves = [sim.token("USD"), sim.token("ETH"), sim.zkbtc]
    market = alice.deploy(Market(reserves=reserves, oracle=olga))
    olga.set_price(market, "2000 USD per ETH", "60000 USD per BTC")
    alice.use(market.join())
    bob.use(market.join())
    alice.use(market.supply(1, "USD", 2 * 10**17))
    return market, bob


def test_the_markets_health_factor_is_below_1_exactly_if_it_allows_a_liquidation(sim):
    market, bob = open_market(sim)
    for collateral, debt, blocks in iter_loans(sim):
        bob.use(market.supply(2, "ETH", collateral))
        bob.use(market.borrow(2, "USD", debt))
        sim.mine(blocks)
        check_boundary(sim, market, 2, market.liquidate(2, "USD", debt // 4, "ETH"))


def test_one_unit_of_debt_too_much_is_not_lost_in_a_float(sim):
    market, bob = open_market(sim)
    bob.use(market.supply(2, "ETH", 10**14))
    for excess in (0, 1):
        sim.set(market.positions[1], borrowed=[1_700 * 10**14 + excess, 0, 0])
        assert (market.health_factor(2) < 1) == bool(excess)
    assert "0.99 (below 1)" in str(market.metrics(bob))


def open_bank(sim):
    alice, bob, olga = map(sim.wallet, ("alice", "bob", "olga"))
    rules = Bank(asset=sim.token("USD"), collateral=sim.token("ETH"), oracle=olga, least=1)
    bank = alice.deploy(rules, price="2000 USD per ETH")
    olga.set_price(bank, "2000 USD per ETH")
    alice.use(bank.supply(2 * 10**17))
    return bank, alice, bob


def test_the_banks_health_factor_is_below_1_exactly_if_it_allows_a_liquidation(sim):
    bank, alice, bob = open_bank(sim)
    for collateral, debt, blocks in iter_loans(sim):
        bob.use(bank.borrow(debt, collateral))
        sim.mine(blocks)
        check_boundary(sim, bank, 1, bank.liquidate(1))
    bob.use(bank.borrow(1_400_000, 1_000))
    sim.wallet("olga").set_price(bank, "1000 USD per ETH")
    alice.use(bank.liquidate_part(1, 100_000))
    sim.wallet("olga").set_price(bank, "3000 USD per ETH")
    assert bank.health_factor(1) == 0, "a lost loan is for sale at any price"
    alice.use(bank.liquidate(1))


@pytest.mark.parametrize(("price", "loss"), [(1_700, 0), (1_000, 450_001)])
def test_the_banks_bad_debt_is_what_a_liquidation_costs_its_suppliers(sim, price, loss):
    bank, alice, bob = open_bank(sim)
    bob.use(bank.borrow(1_400_000, 1_000))
    sim.wallet("olga").set_price(bank, f"{price} USD per ETH")
    bad_debt, owed = bank.bad_debt(1), bank.owed(1)
    assert bad_debt == pytest.approx(loss, abs=2)
    assert alice.use(bank.liquidate(1)).gets["USD"] == bad_debt - owed


@pytest.mark.parametrize("percent", [40, 90])
def test_the_banks_rates_are_what_a_year_costs_and_earns(sim, percent):
    bank, alice, bob = open_bank(sim)
    bob.use(bank.borrow(2 * 10**15 * percent, 10**15))
    before = bank.metrics(alice)
    owed = bank.owed(1)
    sim.mine(YEAR)
    assert before["utilisation"] == pytest.approx(percent / 100, rel=1e-4)
    assert bank.owed(1) / owed - 1 == pytest.approx(before["borrow_APR"], rel=1e-3)
    earned = bank.supplied(alice) / before["supplied"] - 1
    assert earned == pytest.approx(before["supply_APR"], rel=1e-3)
    assert bank.supplied(10**9) == bank.preview(alice, bank.withdraw(10**9)).gets["USD"]


def test_the_vault_pays_what_is_redeemable(sim):
    alice = sim.wallet("alice")
    vault = alice.deploy(Vault(asset=sim.token("USD")))
    alice.use(vault.deposit(1_000, alice))
    alice.use(vault.harvest(144))
    sim.mine(49)
    metrics = vault.metrics(alice)
    paid = alice.use(vault.redeem(1_000, alice)).gets["USD"]
    assert (metrics["redeemable"], metrics["share_growth"]) == (paid, 0.05)


def test_everybody_sees_the_tally_and_only_a_ready_proposal_is_executed(sim):
    alice = sim.wallet("alice")
    dao = alice.deploy(Governor(token=sim.token("USD"), period=6, delay=6, quorum=50, threshold=1))
    alice.use(dao.stake(60))
    alice.use(dao.stake(40))
    alice.use(dao.propose(1, "delay", 9))
    alice.use(dao.vote(3, 2, AGAINST))
    assert dao.short_of_quorum(3) == 50
    alice.use(dao.vote(3, 1, FOR))
    assert list(dao.metrics("bob").values()) == [60, 40, 0, 0, "voting"]
    statuses = []
    for blocks in [*[1] * 10, GRACE - 3, 1, 1, 1]:
        sim.mine(blocks)
        statuses.append(dao.status(3))
        if statuses[-1] == "ready":
            dao.preview(alice, dao.execute(3))
        else:
            with pytest.raises(Unsatisfied):
                dao.preview(alice, dao.execute(3))
    assert list(dict.fromkeys(statuses)) == ["voting", "queued", "ready", "expired"]
