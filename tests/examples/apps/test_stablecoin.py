"""The stablecoin, with thieves and griefers. Amounts are in sats and cents."""

from types import SimpleNamespace

import pytest
from stablecoin import Stable, main

import grail
from grail.errors import Unsatisfied


@pytest.fixture
def world():
    """Bob owes $550 against 0.01 BTC (loan 2), at $100,000. Alice has $550 too."""
    sim, oracles = grail.simulate(), grail.OracleGroup()
    alice, bob = sim.wallet("alice"), sim.wallet("bob")
    btc = alice.issue(10**9, "WBTC").token
    alice.transfer(btc, 10**8, bob)
    app = alice.deploy(Stable(btc=btc, oracle=oracles, least=10_000), ceiling=200_000, name="USD")

    def at(dollars):
        return oracles.sign(app, dollars * 100)

    for wallet, sats in ((alice, 10**7), (bob, 10**6)):
        wallet.use(app.adjust(wallet.use(app.open()).returned, sats, 55_000, at(100_000)))
    return SimpleNamespace(sim=sim, alice=alice, bob=bob, app=app, at=at)


def test_its_story_runs_on_zkbtc(capsys):
    assert main(grail.simulate()).state.shares == 55_000
    assert "243750" in capsys.readouterr().out.splitlines()[-1]


def test_a_liquidator_gets_the_bonus_and_the_borrower_keeps_the_rest(world):
    app, alice = world.app, world.alice
    with pytest.raises(Unsatisfied, match="safe"):
        alice.use(app.liquidate(2, 10**9, world.at(82_500)))
    assert alice.use(app.liquidate(2, 10**9, world.at(80_000))).returned == (55_000, 756_250)
    assert world.bob.use(app.close(2)).gets["WBTC"] == 243_750


def test_a_debt_above_its_collateral_is_sold_as_far_as_that_goes(world):
    sale = world.alice.use(world.app.liquidate(2, 10**9, world.at(44_000)))
    assert sale.returned == (40_000, 10**6)
    assert world.app.state.shares == 70_000


@pytest.mark.parametrize(
    ("who", "sats", "cents"),
    [("alice", -1, 0), ("bob", 0, 4_000), ("bob", -70_000, 0), ("bob", 0, -45_001)],
)
def test_nobody_takes_from_another_overdraws_or_leaves_dust(world, who, sats, cents):
    with pytest.raises(Unsatisfied):
        getattr(world, who).use(world.app.adjust(2, sats, cents, world.at(100_000)))


def test_a_borrower_can_lower_his_risk_in_a_crash_and_leave_without_oracles(world):
    world.bob.use(world.app.adjust(2, 1_000, -1_000, world.at(60_000)))
    world.sim.mine(1_000)
    assert world.alice.use(world.app.close(1)).gets["WBTC"] == 10**7


def test_no_price_is_older_than_one_that_was_used(world):
    crash = world.at(50_000)
    world.bob.use(world.app.adjust(2, 1, 0, world.at(100_000)))
    world.sim.mine()
    world.bob.use(world.app.adjust(2, 1, 0, world.at(100_000)))
    with pytest.raises(Unsatisfied, match="price"):
        world.alice.use(world.app.liquidate(2, 1_000, crash))


def test_a_price_in_another_unit_is_refused_but_a_real_crash_counts_after_hours(world):
    app, alice = world.app, world.alice
    for call in (app.liquidate(2, 10**9, world.at(20_000)), app.adjust(1, 0, 1, world.at(10**7))):
        with pytest.raises(Unsatisfied):
            alice.use(call)
    world.sim.mine(6)
    assert alice.use(app.liquidate(2, 10**9, world.at(20_000))).returned[0] == 18_181


def test_a_liquidation_leaves_no_rest_that_is_too_small_for_the_next(world):
    with pytest.raises(Unsatisfied):
        world.alice.use(world.app.liquidate(2, 45_001, world.at(80_000)))
    assert world.alice.use(world.app.liquidate(2, 45_000, world.at(80_000))).returned[0] == 45_000


def test_all_debts_stay_within_the_ceiling(world):
    world.alice.use(world.app.adjust(1, 0, 90_000, world.at(100_000)))
    with pytest.raises(Unsatisfied):
        world.alice.use(world.app.adjust(1, 0, 1, world.at(100_000)))


def test_collateral_is_added_without_a_price(world):
    world.bob.use(world.app.top_up(2, 5))
    assert world.bob.use(world.app.close(2)).gets["WBTC"] == 10**6 + 5
