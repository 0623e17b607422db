"""Quotes for swaps that pass through several pools, and the search for the best path.

A path offers all that one pool gives to the next pool. A path that the search finds has no pool
and no token twice, except that it may end with the token that it began with.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction
from math import prod
from typing import NamedTuple

from grail.client.exchanges.market import Fill, Market
from grail.client.together.receipts import total
from grail.errors import InvalidInput
from grail.protocol.charms.app import App

MAX_POOLS = 3
"""Maximum number of pools in a path that the search finds."""

HIGH_FEE = 0.1
"""A fee above this counts as a loss for the default limits of a swap."""

SWAP_VSIZE, POOL_VSIZE = 400, 476
"""A swap's transaction has approximately `SWAP_VSIZE` vB, plus `POOL_VSIZE` for each pool."""


class Hop(NamedTuple):
    """An exchange in a path, and the side of the token that is paid into it."""

    market: Market
    side: int

    @property
    def give(self) -> App:
        """The token that the exchange takes."""
        return self.market.pair[self.side]

    @property
    def take(self) -> App:
        """The token that the exchange gives."""
        return self.market.pair[1 - self.side]


def hops_of(markets: Sequence[Market], give: App) -> list[Hop]:
    """The path through these markets. Raises `InvalidInput` if one lacks the token it is given."""
    hops = list[Hop]()
    for market in markets:
        if hops and give not in market.pair:
            last = hops[-1].market
            raise InvalidInput(
                f"{market.name} trades {' and '.join(market.names)}, and not "
                f"{last.names[last.side(give)]}, which {last.name} gives",
                hint="list the pools in the order of the path; net.route(..) finds one",
            )
        hops.append(Hop(market, market.side(give)))
        give = hops[-1].take
    return hops


@dataclass(frozen=True)
class PathQuote:
    """The trade at each exchange of a path. Prices are measured only when they are needed."""

    hops: Sequence[Hop]
    fills: Sequence[Fill]

    @property
    def paid(self) -> int:
        """The units that the first exchange takes."""
        return self.fills[0].paid

    @property
    def taken(self) -> int:
        """The units that the last exchange gives."""
        return self.fills[-1].taken

    @property
    def names(self) -> list[str]:
        """The name of the token that is paid, then of the token that each exchange gives."""
        market, side = self.hops[0]
        return [market.names[side], *(hop.market.names[1 - hop.side] for hop in self.hops)]

    @property
    def gets(self) -> dict[str, int]:
        """What the sender gets, by token. What an exchange does not take stays with the sender."""
        names = self.names
        return total({names[i]: -f.paid, names[i + 1]: f.taken} for i, f in enumerate(self.fills))

    @property
    def sats(self) -> int:
        """The sats that carry the new outputs of the exchanges, such as a fee for their owners."""
        return sum(fill.run.sats for fill in self.fills)

    @property
    def fair(self) -> Fraction:
        """What the payment would buy if it did not move any price. The fees are deducted."""
        kept = (
            min(fill.taken / (fill.paid * rate), Fraction(1))
            for (market, side), fill in zip(self.hops, self.fills, strict=True)
            if (rate := market.rate(side))
        )
        return self.taken / prod(kept, start=Fraction(1))

    @property
    def price_impact(self) -> float:
        """The part of `fair` that the swap does not get."""
        return float(1 - self.taken / self.fair)

    @property
    def cost(self) -> float:
        """The part that the price impact and the fees take together."""
        trades = zip(self.hops, self.fills, strict=True)
        return 1 - prod(1 - hop.market.cost(hop.side, f.paid, f.taken) for hop, f in trades)

    @property
    def high_fee(self) -> float:
        """The part that those exchanges' fees take which are above `HIGH_FEE`."""
        fees = (
            min(market.fee or 0, market.cost(side, fill.paid, fill.taken))
            for (market, side), fill in zip(self.hops, self.fills, strict=True)
        )
        return 1 - prod(1 - fee for fee in fees if round(fee, 3) > HIGH_FEE)


def follow(hops: Sequence[Hop], offered: int) -> PathQuote:
    """The swap that offers this amount to the first exchange. Raises `InvalidInput`."""
    fills = []
    for market, side in hops:
        fills.append(market.sell(side, offered))
        offered = fills[-1].taken
    return PathQuote(hops, fills)


def cost_of(hops: Sequence[Hop], taken: int) -> int:
    """The smallest offer for which the path gives at least `taken`. Raises `InvalidInput`."""
    for market, side in reversed(hops):
        taken = market.buy(side, taken).offered
    return taken


def quote_path(hops: Sequence[Hop], size: int, *, buying: bool = False) -> PathQuote:
    """The swap that pays `size`, or with `buying` gets at least that. Raises `InvalidInput`.

    Outputs are whole units, so a smaller payment may buy as much. If that saves over a tenth, the
    swap pays only the smaller one.
    """
    found = follow(hops, cost_of(hops, size) if buying else size)
    if buying and found.taken < size:  # an app may give less for more
        raise InvalidInput(f"no payment buys {size:,} units on this path", hint="buy less")
    if not buying:
        with suppress(InvalidInput):
            if follow(hops, (found.paid * 9 - 1) // 10).taken >= found.taken:
                cheaper = follow(hops, cost_of(hops, found.taken))
                return cheaper if cheaper.taken >= found.taken and cheaper.paid < size else found
    return found


_Way = tuple[int, list[Hop], int]
"""The units that a path has reached, the path, and the sats that its exchanges take."""


def best_path(
    markets: Iterable[Market],
    give: App,
    take: App,
    units: int,
    *,
    buying: bool = False,
    toll: int = 0,
    per_sat: float = 0,
) -> Sequence[Hop] | None:
    """The path of at most `MAX_POOLS` pools that gives the most for `units`; None if there is none.

    With `buying`, it is the path that gives `units` for the smallest payment. Of equally good
    paths, the shortest is chosen. The time is linear in the number of pools: more input never gives
    less output, so only the best ways to each token in between are followed.

    `toll` is what each pool adds to the transaction's fee, in units of `take`; with `buying`, in
    units of `give`. It counts against the output, or towards the payment. So do the sats that an
    exchange takes, each as `per_sat` units.
    """
    start, goal = (take, give) if buying else (give, take)
    leaving = defaultdict[App, list[tuple[Hop, App]]](list)
    for market in markets:
        for side, (here, there) in enumerate((market.pair, market.pair[::-1])):
            leaving[here].append((Hop(market, 1 - side if buying else side), there))

    def rank(way: _Way) -> tuple[int, int]:
        amount, path, sats = way
        return (amount if buying else -amount) + toll * len(path) + round(per_sat * sats), len(path)

    reached, found = {start: [(units, list[Hop](), 0)]}, list[_Way]()
    for left in reversed(range(MAX_POOLS)):
        further = defaultdict[App, list[_Way]](list)
        for here, ways in reached.items():
            for hop, there in leaving[here]:
                is_of_use = there == goal or (left and there != start)
                for amount, path, sats in ways if is_of_use else ():
                    again = any(each.market is hop.market for each in path)
                    if not again and (fill := _across(hop, amount, buying=buying)):
                        beyond = fill.offered if buying else fill.taken
                        further[there].append((beyond, [*path, hop], sats + fill.run.sats))
        found += further.pop(goal, ())
        # Two ways, because a round trip may need the pool of the best one for its way back.
        reached = {token: sorted(ways, key=rank)[:2] for token, ways in further.items()}
    for _, path, _ in sorted(found, key=rank):
        with suppress(InvalidInput):  # one odd app must not spoil the search
            return quote_path(path[::-1], units, buying=True).hops if buying else path
    return None


def worth(markets: Iterable[Market], give: App, take: App, units: int) -> int:
    """The units of `take` that `units` of `give` buy on the best path; 0 if there is none."""
    if give == take:
        return units
    hops = best_path(markets, give, take, units) if units else None
    return follow(hops, units).taken if hops else 0


def _across(hop: Hop, units: int, *, buying: bool) -> Fill | None:
    """The trade that sells `units` at an exchange, or with `buying` buys them; None if refused."""
    market, side = hop
    try:
        return market.buy(side, units) if buying else market.sell(side, units)
    except InvalidInput:
        return None
