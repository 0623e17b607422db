"""Compares the quotes of an exchange's class with those of its circuits."""

from hypothesis import example, given, settings
from hypothesis import strategies as st

from grail.client.chain.exchanges.markets import build_circuit_market, build_market_at

AMOUNTS = st.integers(1, 36).flatmap(lambda bits: st.integers(2 ** (bits - 1), 2**bits))
TRADES = st.tuples(st.integers(0, 2), st.integers(0, 1), AMOUNTS)


def check_equal_quotes(app, *, by_class=True, examples=15):
    """Quote sequences of trades on a deployed app. Each has a pair, a side and an amount."""
    accepted = []

    @settings(max_examples=examples, deadline=None, derandomize=True, database=None)
    @given(st.lists(TRADES, min_size=1, max_size=3))
    @example([(0, 0, 10**6), (1, 0, 10**8), (0, 1, 2**64 - 1)])
    def check(trades):
        chain = app.inner.get_chain_state()
        markets = [build(app.inner, chain) for build in (build_market_at, build_circuit_market)]
        assert (markets[0].trials is not None) == by_class
        for pair, side, units in trades:
            markets = [
                each.list_pair_markets()[pair % len(each.list_pair_markets())] for each in markets
            ]
            assert markets[0] == markets[1]
            fills = [market.try_sell(side, units) for market in markets]
            runs = [fill and fill.run._replace(then=None, other_tokens=()) for fill in fills]
            assert runs[0] == runs[1]
            if fills[0]:
                accepted.append(units)
                markets = [fill.run.then() for fill in fills]

    check()
    assert accepted
