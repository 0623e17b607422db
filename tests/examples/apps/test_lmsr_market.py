"""The figures are those of Hanson's cost function, computed with `decimal`."""

from decimal import Decimal, localcontext

import pytest
from drivers.app_drivers import REFUSED
from lmsr_market import Market

import grail

DEPTH = 100_000


def exact(yes, no):
    with localcontext(prec=60):
        return DEPTH * ((Decimal(yes) / DEPTH).exp() + (Decimal(no) / DEPTH).exp()).ln()


def test_buyers_pay_the_rise_of_the_cost_and_winners_get_a_sat_for_each_share():
    net = grail.simulate()
    alice, bob = net.wallet("alice"), net.wallet("bob")
    market, yes, no = alice.deploy(Market(judge=alice, depth=DEPTH)), 0, 0
    assert market.price_of_yes() == 500_000
    for answer, count in ((True, 10_000), (False, 250_000), (True, 7), (True, 6_000_000)):
        before = exact(yes, no)
        yes, no = yes + count * answer, no + count * (not answer)
        assert 0 <= bob.use(market.buy(answer, count)).returned - (exact(yes, no) - before) < 1
        assert abs(market.price_of_yes() - 10**6 / (1 + (Decimal(no - yes) / DEPTH).exp())) <= 1
    alice.use(market.decide(True))
    won = [bob.use(market.redeem(each)).gets.get("sats", 0) for each in market.positions]
    assert won.pop(1) <= 1_000  # the losing ticket
    assert won == [count + 1_000 for count in (10_000, 7, 6_000_000)]  # with the carrying sats


def test_only_the_judge_decides_and_then_the_market_is_closed(deploy):
    market = deploy(Market, judge="alice", depth=DEPTH)
    market.use("bob", "buy", True, 5_000)
    for who, *call in [("bob", "decide", True), ("bob", "redeem", 1)]:
        with pytest.raises(REFUSED):
            market.use(who, *call)
    market.use("alice", "decide", True)
    for who, *call in [("bob", "buy", True, 1), ("alice", "decide", False), ("carol", "redeem", 1)]:
        with pytest.raises(REFUSED):
            market.use(who, *call)
    market.use("bob", "redeem", 1)
