"""What holds of every clearing: one price, limits kept, nothing from nothing, no worse a pool."""

from __future__ import annotations

from functools import cache

import pytest
from generators.order_facts import Facts, facts_of, payouts, prove
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.apps.batch.book import Offer, Reserves
from grail.apps.batch.rules import Exchange
from grail.contract.compiled.description import Description
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import CARRIER
from grail.errors import Unsatisfied

FIELDS = {"last_block": 0, "shares": 10**6, "opened": 0, "asset_a": 77, "asset_b": 88}


@cache
def exchange() -> Description:
    return describe(Exchange)  # which traces the class at each call


def facts(pool: Reserves, offers: list[Offer]) -> Facts:
    orders = [(CARRIER + o.sats, o.a, o.b, 1, o.least) for o in offers]
    return facts_of(exchange(), FIELDS | {"fee": pool.fee}, (pool.a, pool.b), orders)


amounts = st.one_of(st.integers(1, 1_000), st.integers(1, 1 << 40))
pools = st.builds(
    Reserves, st.integers(1, 1 << 50), st.integers(1, 1 << 50), st.sampled_from([1, 30, 1_000])
)
offers = st.builds(
    lambda sells_a, n: Offer(n if sells_a else 0, 0 if sells_a else n, 0), st.booleans(), amounts
)


@settings(max_examples=15, deadline=None)
@given(pool=pools, offered=st.lists(offers, min_size=1, max_size=32))
def test_every_clearing(pool: Reserves, offered: list[Offer]) -> None:
    outcome = exchange().get_method("clear").follow(facts(pool, offered), {})
    got = [(a, b) for sats, a, b in payouts(outcome) if sats]
    # the plain twin says the same, so a book shows what owners will get
    assert [a + b for a, b in got] == pool.fill(offered)
    a, b = (outcome.evaluate_terms(terms) for _, terms in outcome.way.coins[0].units[1:])
    assert a + sum(x for x, _ in got) == pool.a + sum(o.a for o in offered)
    assert b + sum(y for _, y in got) == pool.b + sum(o.b for o in offered)
    assert a * b >= pool.a * pool.b
    # one price: whoever sells more of a token gets at least as much, in proportion but for a unit
    for one, (_, this) in zip(offered, got, strict=True):
        for other, (_, that) in zip(offered, got, strict=True):
            assert this * other.a < (that + 1) * one.a or not (one.a and other.a)


POOL = Reserves(10_000, 20_000, 30)


def test_one_order_alone_is_a_swap() -> None:
    after_fee = 1_000 * 9_970
    swapped = 20_000 * after_fee // (10_000 * 10_000 + after_fee)
    assert abs(POOL.fill([Offer(1_000, 0, 0)])[0] - swapped) <= 20_000 * 1_000 * 3 // 10_000**2 + 5


TWO = [Offer(1_000, 0, 1_800), Offer(0, 3_000, 1_400)]


@pytest.mark.parametrize("altered", [(0, "b", -1), (0, "b", 1), (1, "a", -1), (0, "sats", -1)])
def test_who_clears_pays_no_owner_a_unit_more_or_less(altered: tuple[int, str, int]) -> None:
    given = facts(POOL, TWO)
    outcome = exchange().get_method("clear").follow(given, {})
    with pytest.raises(Unsatisfied, match="to an owner"):
        prove(exchange(), outcome, given, altered=altered)


@pytest.mark.parametrize(
    ("offer", "said"),
    [
        (Offer(1_000, 0, 1_995), r"less than its limit.* 1,8\d\d, expected at least 1,995"),
        (Offer(1, 0, 2), "less than its limit"),
        (Offer(10, 10, 0), "an order that sells both tokens"),
    ],
)
def test_an_order_that_cannot_be_filled_stays(offer: Offer, said: str) -> None:
    with pytest.raises(Unsatisfied, match=said):
        exchange().get_method("clear").follow(facts(POOL, [offer]), {})


@settings(max_examples=sample_size(40), deadline=None)
@given(pool=pools, offered=st.lists(st.builds(Offer, amounts, st.just(0), amounts), max_size=40))
def test_what_fits_is_within_all_limits(pool: Reserves, offered: list[Offer]) -> None:
    chosen = pool.fitting(offered)
    assert len(chosen) == len(set(chosen)) <= 32
    picked = [offered[i] for i in chosen]
    assert all(n >= o.least for n, o in zip(pool.fill(picked), picked, strict=True))
    if not chosen:  # then none fits alone either
        assert all(pool.fill([o])[0] < o.least for o in offered)
