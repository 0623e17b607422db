"""The router's search and quotes, against a model that tries every path and every payment."""

from __future__ import annotations

from bisect import bisect_left
from itertools import permutations

from hypothesis import given, settings
from hypothesis import strategies as st

from grail.apps.pool.quotes import PoolPort, PoolState
from grail.client.chain.exchanges.markets import build_constant_product_market
from grail.client.exchanges.paths import find_best_path, find_required_input, quote_exact_input
from grail.protocol.charms.app import App, Contract

TOKENS = [App("t", bytes([number]) * 32, bytes(32)) for number in range(5)]

token = st.integers(0, len(TOKENS) - 1)
reserve = st.one_of(st.integers(1, 50), st.integers(10**4, 10**5), st.integers(1, 10**9))
pair = st.lists(token, min_size=2, max_size=2, unique=True)
pools = st.lists(st.tuples(pair, reserve, reserve, st.sampled_from([1, 30, 1_000])), max_size=9)
units = st.one_of(st.integers(1, 30), st.integers(1, 10**5))


def markets_of(pools):
    return [
        build_constant_product_market(
            PoolPort(
                Contract(bytes([i]) * 32, bytes(32)),
                None,
                PoolState(a, b, 1, fee),
                TOKENS[x],
                TOKENS[y],
            ),
            "POOL",
            ("A", "B"),
        )
        for i, ((x, y), a, b, fee) in enumerate(pools)
    ]


def all_paths(pools, give, take):
    """Each path as (reserve in, reserve out, fee) for its pools."""
    for count in (1, 2, 3):
        for chosen in permutations(pools, count):
            seen, path = [give], []
            for (x, y), a, b, fee in chosen:
                if seen[-1] not in (x, y):
                    break
                path.append((a, b, fee) if seen[-1] == x else (b, a, fee))
                seen.append(x + y - seen[-1])
            else:
                if seen[-1] == take and len({*seen}) == count + (give != take):
                    yield path


def output(path, paid):
    for held_in, held_out, fee in path:
        paid = paid * (10_000 - fee) * held_out // (held_in * 10_000 + paid * (10_000 - fee))
    return paid


def cheapest(path, wanted):
    payments = range(2**62)
    found = bisect_left(payments, wanted, key=lambda paid: output(path, paid))
    return found if found in payments else None


@settings(max_examples=150, derandomize=True)
@given(pools, token, token, units)
def test_no_path_gives_more_than_the_one_found(pools, give, take, paid):
    outputs = [(output(path, paid), -len(path)) for path in all_paths(pools, give, take)]
    best = max((each for each in outputs if each[0]), default=None)
    hops = find_best_path(markets_of(pools), TOKENS[give], TOKENS[take], paid)
    assert best == (hops and (quote_exact_input(hops, paid).taken, -len(hops)))
    assert not hops or (hops[0].give, hops[-1].take) == (TOKENS[give], TOKENS[take])


@settings(max_examples=60, derandomize=True)
@given(pools, token, token, units)
def test_no_payment_on_any_path_buys_an_amount_for_less(pools, give, take, wanted):
    costs = [(cheapest(path, wanted), len(path)) for path in all_paths(pools, give, take)]
    best = min((each for each in costs if each[0]), default=None)
    hops = find_best_path(markets_of(pools), TOKENS[give], TOKENS[take], wanted, buying=True)
    assert best == (hops and (find_required_input(hops, wanted), len(hops)))
    assert not hops or quote_exact_input(hops, best[0]).taken >= wanted


@settings(max_examples=100, derandomize=True)
@given(pools, token, token, units, units)
def test_no_path_is_better_after_the_fee_than_the_one_found(pools, give, take, size, toll):
    paths, ends = [*all_paths(pools, give, take)], (markets_of(pools), TOKENS[give], TOKENS[take])
    left = [got - toll * len(path) for path in paths if (got := output(path, size))]
    hops = find_best_path(*ends, size, toll=toll)
    assert max(left, default=None) == (
        hops and quote_exact_input(hops, size).taken - toll * len(hops)
    )
    costs = [paid + toll * len(path) for path in paths if (paid := cheapest(path, size))]
    hops = find_best_path(*ends, size, buying=True, toll=toll)
    assert min(costs, default=None) == (hops and find_required_input(hops, size) + toll * len(hops))


def test_a_round_trip_keeps_the_best_first_pool_for_its_way_back_if_that_is_better():
    deep, shallow = ((0, 1), 10**6, 2 * 10**6, 30), ((0, 1), 100, 5_000, 30)
    pools = [shallow, deep]
    best = max(output(path, 10**4) for path in all_paths(pools, 0, 0))
    hops = find_best_path(markets_of(pools), TOKENS[0], TOKENS[0], 10**4)
    assert [hop.market.reserves[hop.side] for hop in hops] == [100, 2 * 10**6]
    assert quote_exact_input(hops, 10**4).taken == best
