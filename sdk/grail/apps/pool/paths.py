"""Quotes for swaps that pass through several pools, and the search for the best path.

A path passes on all that one pool gives to the next pool. A path that the search finds has no pool
and no token twice, except that it may end with the token that it began with.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fractions import Fraction
from math import prod

from grail.apps.pool.quotes import PoolPort, SwapQuote
from grail.apps.pool.rules import SCALE
from grail.errors import InvalidInput
from grail.protocol.charms.app import App

MAX_POOLS = 3
"""Maximum number of pools in a path that the search finds."""

SWAP_VSIZE, POOL_VSIZE = 400, 476
"""A swap's transaction has approximately `SWAP_VSIZE` vB, plus `POOL_VSIZE` for each pool."""


@dataclass(frozen=True)
class Hop:
    """A pool in a path, and the token that is paid into it."""

    port: PoolPort
    give: App

    @property
    def take(self) -> App:
        """The token that the pool gives."""
        return self.port.other(self.give)

    @property
    def reserves(self) -> tuple[int, int]:
        """The reserve of `give`, and the reserve of `take`."""
        return self.port.state.reserves(self.port.side(self.give))

    @property
    def price(self) -> Fraction:
        """Units of `take` for one unit of `give` in a tiny swap, after the pool's fee."""
        reserve_in, reserve_out = self.reserves
        return Fraction(reserve_out * (SCALE - self.port.state.fee), reserve_in * SCALE)

    def cost(self, taken: int) -> int:
        """The smallest payment that buys at least `taken` units. Raises `InvalidInput`."""
        reserve_in, reserve_out = self.reserves
        if not 1 <= taken < reserve_out:
            raise InvalidInput(
                f"{self.port.contract} would have to give {taken:,} units of {self.take}, "
                f"expected 1 to {reserve_out - 1:,}: a pool never gives all that it holds",
                hint="buy less",
            )
        below = (reserve_out - taken) * (SCALE - self.port.state.fee)
        return -(-taken * reserve_in * SCALE // below)


def hops_of(ports: Sequence[PoolPort], give: App) -> list[Hop]:
    """The path through these pools. Raises `InvalidInput` if a pool lacks the token it is given."""
    hops = list[Hop]()
    for port in ports:
        if give not in (port.asset_a, port.asset_b):
            source = f"which {hops[-1].port.contract} gives" if hops else "which you pay"
            raise InvalidInput(
                f"{port.contract} trades {port.asset_a} and {port.asset_b}, and not {give}, "
                f"{source}",
                hint="list the pools in the order of the path; net.route(..) finds one",
            )
        hops.append(Hop(port, give))
        give = hops[-1].take
    return hops


def quote_path(hops: Sequence[Hop], paid: int) -> list[SwapQuote]:
    """The swap at each pool, if `paid` goes into the first. Raises `InvalidInput`."""
    quotes = []
    for hop in hops:
        quotes.append(hop.port.quote(hop.give, paid))
        paid = quotes[-1].taken
    return quotes


def cost_of(hops: Sequence[Hop], taken: int) -> int:
    """The smallest payment for which the path gives at least `taken`. Raises `InvalidInput`."""
    for hop in reversed(hops):
        taken = hop.cost(taken)
    return taken


def fair_output(hops: Sequence[Hop], paid: int) -> Fraction:
    """What `paid` would buy if it did not move any price. The pools' fees are deducted."""
    return paid * prod((hop.price for hop in hops), start=Fraction(1))


def best_path(
    ports: Iterable[PoolPort],
    give: App,
    take: App,
    units: int,
    *,
    buying: bool = False,
    toll: int = 0,
) -> list[Hop] | None:
    """The path of at most `MAX_POOLS` pools that gives the most for `units`; None if there is none.

    With `buying`, it is the path that gives `units` for the smallest payment. Of equally good
    paths, the shortest is chosen. The time is linear in the number of pools: more input never gives
    less output, so only the best ways to each token in between are followed.

    `toll` is what each pool adds to the transaction's fee, in units of `take`; with `buying`, in
    units of `give`. It counts against the output, or towards the payment.
    """
    start, goal = (take, give) if buying else (give, take)
    leaving = defaultdict[App, list[tuple[Hop, App]]](list)
    for port in ports:
        for here, there in ((port.asset_a, port.asset_b), (port.asset_b, port.asset_a)):
            leaving[here].append((Hop(port, there if buying else here), there))

    def rank(way: tuple[int, list[Hop]]) -> tuple[int, int]:
        return (way[0] if buying else -way[0]) + toll * len(way[1]), len(way[1])

    reached, found = {start: [(units, list[Hop]())]}, list[tuple[int, list[Hop]]]()
    for _ in range(MAX_POOLS):
        further = defaultdict[App, list[tuple[int, list[Hop]]]](list)
        for here, ways in reached.items():
            for hop, there in leaving[here]:
                for amount, path in ways:
                    again = any(each.port is hop.port for each in path)
                    if not again and (beyond := _across(hop, amount, buying=buying)):
                        further[there].append((beyond, [*path, hop]))
        found += further.pop(goal, ())
        further.pop(start, None)
        # Two ways, because a round trip may need the pool of the best one for its way back.
        reached = {token: sorted(ways, key=rank)[:2] for token, ways in further.items()}
    if not found:
        return None
    path = min(found, key=rank)[1]
    return path[::-1] if buying else path


def worth(ports: Iterable[PoolPort], give: App, take: App, units: int) -> int:
    """The units of `take` that `units` of `give` buy on the best path; 0 if there is none."""
    if give == take:
        return units
    hops = best_path(ports, give, take, units)
    return quote_path(hops, units)[-1].taken if hops else 0


def _across(hop: Hop, units: int, *, buying: bool) -> int:
    """What `units` buy at a pool, or with `buying` what they cost. 0 if the pool refuses."""
    try:
        quote = hop.port.quote(hop.give, hop.cost(units) if buying else units)
    except InvalidInput:
        return 0
    return quote.paid if buying else quote.taken
