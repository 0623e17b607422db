"""The figures are those of test/Unipool.js in github.com/k06a/Unipool, with 12 decimals for 18.

That test allows an error of two whole tokens. Here it is at most a billionth of one for each week.
"""

import pytest
from drivers.app_drivers import REFUSED
from staking_rewards import WEEK, Staking

TOKEN = 10**12


def after_a_week(staking, *serials):
    staking.use("alice", "fund", 72_000 * TOKEN)
    staking.wait(WEEK)
    return pytest.approx([staking.ask("earned", serial) / TOKEN for serial in serials], abs=3e-9)


def test_three_stakers_earn_in_three_weeks_what_they_earn_at_unipool(deploy):
    staking = deploy(Staking, sponsor="alice")
    staking.use("alice", "stake", TOKEN)
    staking.use("bob", "stake", 3 * TOKEN)
    assert after_a_week(staking, 1, 2) == [18_000, 54_000]
    staking.use("carol", "stake", 5 * TOKEN)
    assert after_a_week(staking, 1, 2, 3) == [26_000, 78_000, 40_000]
    earned = staking.ask("earned", 2)
    assert staking.use("bob", "leave", 2) == {"staked": 3 * TOKEN, "reward": earned}
    assert after_a_week(staking, 1, 3) == [38_000, 100_000]


def test_the_sponsor_pays_only_what_the_stakers_will_get(deploy):
    staking = deploy(Staking, sponsor="alice")
    assert staking.use("alice", "fund", WEEK - 1) == {}
    assert staking.use("alice", "fund", 2 * WEEK - 1) == {"reward": -WEEK}


def test_rewards_wait_for_the_first_stake_and_are_claimed_once(deploy):
    staking = deploy(Staking, sponsor="alice")
    staking.use("alice", "fund", 5 * WEEK)
    staking.wait(3)
    staking.use("bob", "stake", 1)
    staking.wait(2)
    with pytest.raises(REFUSED):
        staking.use("carol", "claim", 1)
    assert staking.use("bob", "claim", 1) == {"reward": 10}
    assert staking.use("bob", "leave", 1) == {"staked": 1}
    assert staking.state.blocks_left == WEEK - 2
