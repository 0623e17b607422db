"""Quotes for swaps that pass through several pools, and the search for the best path.

A path offers all that one pool gives to the next pool. A path that the search finds has no pool
and no token twice, except that it may end with the token that it began with.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from fractions import Fraction
from itertools import combinations, permutations
from math import prod
from typing import NamedTuple

from grail.client.exchanges.budget import EACH, Budget
from grail.client.exchanges.market import Fill, Market
from grail.client.together.receipts import total
from grail.errors import InvalidInput
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.spell import MAX_CONTRACTS

MAX_POOLS = 3
"""Maximum number of pools in a path that the search finds."""

WAYS = 16
"""Number of the best ways to a token in between that the search continues."""

UNSPENT = Fraction(19, 20)
"""What a path leaves of the offer counts at this part of the price of the path that gives the most.

At the full price, a stranger's exchange would win every route by paying well for one unit."""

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


def hops_of(markets: Sequence[Market], give: App, gets: Sequence[App] = ()) -> list[Hop]:
    """The path through these exchanges. `gets` has the tokens that the last ones must give.

    Raises `InvalidInput` if one lacks its tokens, or if several tokens would fit.
    """
    if len(gets) > len(markets):
        raise InvalidInput(f"get: got {len(gets)} tokens, expected at most one for each pool")
    hops, stated = list[Hop](), [*[None] * (len(markets) - len(gets)), *gets]
    for at, exchange in enumerate(markets):
        if hops and give not in exchange.tokens:
            last = hops[-1].market
            raise InvalidInput(
                f"{exchange.name} trades {' and '.join(exchange.tokens.values())}, and not "
                f"{last.names[last.side(give)]}, which {last.name} gives",
                hint="list the pools in the order of the path; net.route(..) finds one",
            )
        take = stated[at] or (exchange.siblings and _only_output(markets[at:], stated[at:], give))
        market = exchange.between(give, take) if take else exchange
        hops.append(Hop(market, market.side(give)))
        give = hops[-1].take
    return hops


def _only_output(markets: Sequence[Market], stated: Sequence[App | None], give: App) -> App:
    """The one token that the first exchange can give, such that the path goes on as stated."""
    first, usable = markets[0], None
    for market, take in reversed([*zip(markets, stated, strict=True)]):
        outputs = {*market.tokens} if usable is None else usable & {*market.tokens}
        outputs &= {take} if take else outputs
        usable = {token for token in market.tokens if outputs - {token}}
    if len(found := outputs - {give}) != 1 or give not in first.tokens:
        raise InvalidInput(
            f"{first.name} trades {', '.join(first.tokens.values())}: it is not clear what it "
            f"should give for {give.name or give}",
            hint="name the token with get= or --get, or swap what net.route(..) finds",
        )
    return found.pop()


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


class _Way(NamedTuple):
    """A path under construction. With `buying`, it grows from the last exchange backwards.

    - `amount`: the units that it has reached.
    - `unspent`: what its first exchange leaves of the user's offer.
    - `uses`: for each exchange, the apps that act in its trade, and those that are read.
    - `marks`: those of these apps which another exchange may use too, each with whether it acts.
    """

    amount: int
    hops: tuple[Hop, ...] = ()
    unspent: int = 0
    sats: int = 0
    uses: tuple[tuple[frozenset[Contract], frozenset[Contract]], ...] = ()
    marks: frozenset[tuple[Contract, bool]] = frozenset()
    is_limited: bool = False


def best_path(
    markets: Iterable[Market],
    give: App,
    take: App,
    units: int,
    *,
    buying: bool = False,
    toll: int = 0,
    per_sat: float = 0,
    budget: Budget | None = None,
) -> Sequence[Hop] | None:
    """The path of at most `MAX_POOLS` pools that gives the most for `units`; None if there is none.

    With `buying`, it is the path that gives `units` for the smallest payment. Of equally good
    paths, the shortest is chosen. All trades of the path fit into one transaction. An exchange
    that is not declared as one is used only if there is no other path.

    `toll` is what each pool adds to the transaction's fee, in units of `take`; with `buying`, in
    units of `give`. It counts against the output, or towards the payment. So do the sats that an
    exchange takes, each as `per_sat` units. See `UNSPENT` for a path that takes only a part.
    """
    every, budget = [*markets], budget or Budget()
    declared = [market for market in every if market.is_declared]
    for some in (declared, every)[: 1 + (len(declared) < len(every))]:
        search = _Search(some, buying, toll, per_sat, budget)
        found = search.best(give, take, units)
        if buying and budget.exhausted and search.extends_budget(give, take, found):
            found = search.best(give, take, units) or found
        if found is not None:
            return found.hops
    return None


@dataclass(frozen=True)
class _Search:
    """Follows the paths from one token, level by level, in a time that is linear in the pools."""

    markets: Sequence[Market]
    buying: bool
    toll: int
    per_sat: float
    budget: Budget
    prunes: bool = True
    """Whether an exchange that has accepted one way skips the worse ones."""
    refusing: set[Contract] = field(default_factory=set)
    """The exchanges that have refused the last trade of a longest path."""

    def best(self, give: App, take: App, units: int) -> PathQuote | None:
        """The best swap whose prices can be measured."""
        ends = (take, give) if self.buying else (give, take)
        ways = self.ways(*ends, units)
        trusted = [market for market in self.markets if not self.budget.limits(market)]
        if any(market.contract in self.refusing for market in trusted):
            # An exchange with a maximum may accept the smaller offer of a way that was skipped.
            ways += replace(self, markets=trusted, prunes=False).ways(*ends, units)
        for way in self._ranked(ways, units):
            hops = way.hops[::-1] if self.buying else way.hops
            with suppress(InvalidInput), self.budget.measuring([hop.market for hop in hops]):
                quote = quote_path(hops, units, buying=self.buying)
                if way.is_limited:
                    _ = quote.price_impact, quote.cost  # the markets remember their prices
                return quote
        return None

    def extends_budget(self, give: App, take: App, best: PathQuote | None) -> bool:
        """Give more work to stopped exchanges that may beat `best`. Returns whether there are any.

        A purchase takes many runs, and a sale one. So a sale of `best`'s payment shows that.
        """
        promising = {*self.budget.exhausted}
        if best is not None:
            self.budget.extend(promising, EACH // 2)
            sales = replace(self, buying=False).ways(give, take, best.paid)
            better = (way for way in sales if way.amount >= best.taken)
            promising &= {hop.market.contract for way in better for hop in way.hops}
        self.budget.extend(promising)
        return bool(promising)

    def ways(self, start: App, goal: App, units: int) -> list[_Way]:
        """The ways between two tokens that may be the best."""
        leaving = defaultdict[App, list[tuple[Hop, App]]](list)
        for market in self.markets:
            for side, (here, there) in enumerate((market.pair, market.pair[::-1])):
                leaving[here].append((Hop(market, 1 - side if self.buying else side), there))
        for here, hops in leaving.items():  # the budget goes first to those with money at stake
            hops.sort(key=lambda each: -each[0].market.reserves[each[0].market.side(here)])
        shared = frozenset[Contract]().union(*(market.uses for market in self.markets))
        shared |= {market.contract for market in self.markets if market.siblings}
        reached, found = {start: [_Way(units)]}, list[_Way]()
        for left in reversed(range(MAX_POOLS)):
            further = defaultdict[App, list[_Way]](list)
            for here, ways in reached.items():
                for hop, there in leaving[here]:
                    if there == goal or (left and there != start):
                        further[there] += self._continued(ways, hop, shared)
            found += further.pop(goal, ())
            reached = {token: self._kept(ways, units) for token, ways in further.items()}
        return found

    def _continued(self, ways: Sequence[_Way], hop: Hop, shared: frozenset[Contract]) -> list[_Way]:
        """Add a trade to each way, unless the exchange has accepted one that is as good."""
        (market, side), accepted, found = hop, list[_Way](), list[_Way]()
        for way in ways:
            if self.prunes and any(self._covers(each, way) for each in accepted):
                continue
            try:
                with self.budget.trying(market):
                    fill = (market.buy if self.buying else market.sell)(side, way.amount)
            except InvalidInput:
                if len(way.hops) == MAX_POOLS - 1:
                    self.refusing.add(market.contract)
                continue
            acting, read = fill.run.called | {market.contract}, fill.run.read
            if _fit_together(uses := (*way.uses, (acting, read))):
                accepted.append(way)
                marks = {(app, True) for app in acting & shared} | {(app, False) for app in read}
                longer = _Way(
                    fill.offered if self.buying else fill.taken,
                    (*way.hops, hop),
                    way.unspent if way.hops or self.buying else fill.offered - fill.paid,
                    way.sats + fill.run.sats,
                    uses,
                    way.marks | marks,
                    way.is_limited or self.budget.limits(market),
                )
                found.append(longer)
        return found

    def _covers(self, way: _Way, other: _Way) -> bool:
        """Whether a way is as good as another in each part. More input never gives less output."""
        return (
            (way.amount <= other.amount if self.buying else way.amount >= other.amount)
            and way.unspent >= other.unspent
            and way.sats <= other.sats
            and way.marks <= other.marks
            and way.is_limited <= other.is_limited
        )

    def _kept(self, ways: Sequence[_Way], units: int) -> list[_Way]:
        """The best ways to a token. Strangers' exchanges cannot crowd the others out."""
        ranked = self._ranked(ways, units)
        return ranked[:WAYS] + [way for way in ranked[WAYS:] if not way.is_limited][:WAYS]

    def _ranked(self, ways: Sequence[_Way], units: int) -> list[_Way]:
        if not ways:
            return []
        most = max(ways, key=lambda way: (way.amount, way.unspent))
        per_unspent = UNSPENT * Fraction(most.amount, units - most.unspent)

        def loss(way: _Way) -> tuple[Fraction | int, int]:
            fees = self.toll * len(way.hops) + round(self.per_sat * way.sats)
            gain = -way.amount if self.buying else way.amount + per_unspent * way.unspent
            return fees - gain, len(way.hops)

        return sorted(ways, key=loss)


def _fit_together(uses: Sequence[tuple[frozenset[Contract], frozenset[Contract]]]) -> bool:
    """Whether trades can share a transaction. Each is the apps that act in it, and those it reads.

    An app acts once. A read sees an app as it was, so its trade must come before that app's.
    """
    acting = [app for apps, _ in uses for app in apps]
    every = {*acting, *(app for _, read in uses for app in read)}
    return (
        len(acting) == len({*acting})
        and len(every) + len(uses) + 1 <= MAX_CONTRACTS  # the tokens are contracts too
        and any(
            all(acts.isdisjoint(read) for (acts, _), (_, read) in combinations(order, 2))
            for order in permutations(uses)
        )
    )


def worth(
    markets: Iterable[Market], give: App, take: App, units: int, budget: Budget | None = None
) -> int:
    """The units of `take` that `units` of `give` buy on the best path; 0 if there is none."""
    if give == take:
        return units
    hops = best_path(markets, give, take, units, budget=budget) if units else None
    return follow(hops, units).taken if hops else 0
