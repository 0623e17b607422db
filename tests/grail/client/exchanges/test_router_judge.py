"""A brute-force search judges the router: on exchanges with limits, callees and reads.

The judge knows only `Stall`, and tries every sequence of exchanges and every payment.
"""

from __future__ import annotations

from fractions import Fraction
from itertools import permutations, product
from random import Random
from typing import NamedTuple

import pytest
from harness.scale import scale_count

from grail.client.exchanges.market import Quotes, Run
from grail.client.exchanges.paths import find_best_path
from grail.errors import Unsatisfied
from grail.protocol.charms.app import App, Contract


class Stall(NamedTuple):
    """A constant product. It takes at most `takes` of an offer, and refuses one above `accepts`."""

    number: int
    tokens: tuple[int, int]
    reserves: tuple[int, int]
    takes: int
    accepts: int
    calls: frozenset[int]
    reads: frozenset[int]

    def trade(self, side, offer):
        paid = min(offer, self.takes)
        got = paid * self.reserves[1 - side] // (self.reserves[side] + paid)
        return (paid, got) if got and offer <= self.accepts else None


def stalls_of(random, *, refusing):
    count = random.randint(2, 7)

    def others(number, chance):
        return frozenset(n for n in range(count + 2) if n != number and random.random() < chance)

    return [
        Stall(
            number,
            tuple(random.sample(range(4), 2)),
            (random.randint(200, 3_000), random.randint(200, 3_000)),
            random.choice([10**9, 10**9, random.randint(5, 300)]),
            random.choice([10**9, random.randint(50, 400)]) if refusing else 10**9,
            others(number, 0.12),
            others(number, 0.12),
        )
        for number in range(count)
    ]


def can_be_sent(path):
    acting = [n for stall in path for n in (stall.number, *stall.calls)]
    if len(acting) != len({*acting}):
        return False
    left = [*path]
    while left:  # a trade can come first if no other one reads what it changes
        first = [
            s for s in left if not any(o.reads & {s.number, *s.calls} for o in left if o is not s)
        ]
        if not first:
            return False
        left.remove(first[0])
    return True


def result(path, give, offer):
    """What the user pays and gets, or None."""
    paid = None
    for stall in path:
        side = stall.tokens.index(give)
        if (done := stall.trade(side, offer)) is None:
            return None
        paid, offer, give = paid or done[0], done[1], stall.tokens[1 - side]
    return paid, offer


def all_paths(stalls, give, take):
    for path in (path for count in (1, 2, 3) for path in permutations(stalls, count)):
        for sides in product((0, 1), repeat=len(path)):
            ins = [stall.tokens[side] for stall, side in zip(path, sides, strict=True)]
            outs = [stall.tokens[1 - side] for stall, side in zip(path, sides, strict=True)]
            is_path = [*ins, take] == [give, *outs] and len({*ins}) == len({*outs}) == len(path)
            if is_path and can_be_sent(path):
                yield path


def token(number):
    return App("t", bytes([number]) * 32, bytes(32))


def contracts(*numbers):
    return frozenset(Contract(bytes([n]) * 32, bytes(32)) for n in numbers)


def routed(stalls, give, take, units, **options):
    def market(stall):
        def run(side, offer):
            if (done := stall.trade(side, offer)) is None:
                raise Unsatisfied("refused")
            gets = (-done[0], done[1])[:: 1 - 2 * side]
            after = tuple(held - n for held, n in zip(stall.reserves, gets, strict=True))
            return Run(
                gets, after, None, called=contracts(*stall.calls), read=contracts(*stall.reads)
            )

        [own], pair = contracts(stall.number), tuple(map(token, stall.tokens))
        uses = contracts(*stall.calls, *stall.reads)
        return Quotes(own, "", pair, ("A", "B"), stall.reserves, 0, run, uses=uses)

    hops = find_best_path(map(market, stalls), token(give), token(take), units, **options)
    return hops and tuple(stalls[hop.market.contract.identity[0]] for hop in hops)


CASES = [300, pytest.param(scale_count(20_000, minimum=300), marks=pytest.mark.nightly)]


@pytest.mark.parametrize("cases", CASES)
def test_no_path_that_can_be_sent_leaves_the_seller_with_more(cases):
    partial = 0
    for seed in range(cases):
        random = Random(seed)
        stalls, units = stalls_of(random, refusing=True), random.randint(20, 600)
        give, take = random.randrange(4), random.randrange(4)
        results = {p: r for p in all_paths(stalls, give, take) if (r := result(p, give, units))}
        chosen = routed(stalls, give, take, units)
        assert (chosen in results) if results else chosen is None, seed
        if results:
            paid, got = max(results.values(), key=lambda each: (each[1], -each[0]))
            price = Fraction(95 * got, 100 * paid)
            worth = {path: got + (units - paid) * price for path, (paid, got) in results.items()}
            assert worth[chosen] == max(worth.values()), seed
            partial += results[chosen][1] < got
    assert partial  # some paths have won by what they leave


@pytest.mark.parametrize(
    "cases",
    [CASES[0] // 3, pytest.param(scale_count(3_000, minimum=100), marks=pytest.mark.nightly)],
)
def test_no_path_that_can_be_sent_buys_for_less(cases):
    for seed in range(cases):
        random = Random(seed)
        stalls, wanted = stalls_of(random, refusing=False), random.randint(1, 40)
        give, take = random.randrange(4), random.randrange(4)

        def cost(path, give=give, wanted=wanted):
            results = ((offer, result(path, give, offer)) for offer in range(1, 1_000))
            return next((offer for offer, done in results if done and done[1] >= wanted), 1_000)

        costs = {path: cost(path) for path in all_paths(stalls, give, take)}
        if (least := min(costs.values(), default=1_000)) < 1_000:
            assert costs.get(routed(stalls, give, take, wanted, buying=True)) == least, seed


def test_L12_a_good_price_for_one_unit_wins_no_route():
    nothing, plenty = frozenset(), 10**12
    pool = Stall(0, (0, 1), (10**9, 10**9), plenty, plenty, nothing, nothing)
    bait = Stall(1, (0, 1), (1, 1_000), 1, plenty, nothing, nothing)
    assert routed([pool, bait], 0, 1, 10**6) == (pool,)


def test_a_worse_first_pool_is_used_if_the_last_refuses_the_better_ones_output():
    def stall(number, tokens, reserves, accepts=10**9):
        return Stall(number, tokens, reserves, 10**9, accepts, frozenset(), frozenset())

    good, poor = stall(0, (0, 1), (9_000, 9_000)), stall(1, (0, 1), (9_000, 4_000))
    middle, capped = stall(2, (1, 2), (9_000, 9_000)), stall(3, (2, 3), (9_000, 9_000), accepts=60)
    assert routed([good, poor, middle, capped], 0, 3, 100) == (poor, middle, capped)
