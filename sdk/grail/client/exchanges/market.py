"""`Market`: an exchange in one state. Its quotes, prices and fee come from running its action.

Nothing here knows a formula of a curve, or believes what an app says about itself.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from fractions import Fraction
from itertools import combinations
from math import ceil, gcd, inf, sqrt
from typing import Any, NamedTuple, NoReturn

from grail.apps.pool.quotes import MAX_AMOUNT
from grail.apps.pool.rules import SCALE
from grail.contract.description import Description
from grail.contract.description_checks.sales import Sale, pairs
from grail.contract.held import CARRIER
from grail.contract.language.trades import EXAMPLE
from grail.display import amount
from grail.errors import GrailError, InvalidInput, Unsatisfied
from grail.protocol.charms.app import App, Contract

PRECISE = 1 << 19
"""A trial trade of so many units of both tokens is large enough to show a price."""

FEW = 100
"""A trade of fewer units of both tokens shows a price only to within a percent or more."""

STEEP = 0.002
"""A trial trade with a larger price impact has twice that of a constant product."""

NOISE = 4
"""The units by which an app's roundings may change what a trade gives."""

MAX_SATS = 2 * CARRIER
"""A trade may cost its sender the sats that carry two new outputs, such as a fee for an owner."""

KEPT = 256
"""Maximum number of trades that a market remembers."""


class Run(NamedTuple):
    """What one call of an exchange's action does.

    - `gets`: the units of its two tokens that the sender gets; negative if the sender pays them.
    - `sats`: the sats that the sender pays. `carriers` of them may carry the call's new outputs.
    - `takes_more`: whether the sender also pays a third token.
    - `called`, `read`: the other apps that the call makes act, and that it reads, at any depth.
    """

    gets: tuple[int, int]
    reserves: tuple[int, int]
    then: Callable[[], Market]
    sats: int = 0
    carriers: int = 0
    takes_more: bool = False
    called: frozenset[Contract] = frozenset()
    read: frozenset[Contract] = frozenset()


class Fill(NamedTuple):
    """A trade. The exchange may take less than the amount that it was `offered`."""

    offered: int
    paid: int
    taken: int
    run: Run


class Rate(NamedTuple):
    """The `units` that one unit buys in a tiny trade, and an offer that the app has `accepted`."""

    units: Fraction
    accepted: int
    is_coarse: bool = False


def sales_of(description: Description, name: str, index: int = 0) -> tuple[Sale, Sale]:
    """Return how to sell each token of one pair of the app `name`. Raises as `pairs_of` does."""
    return pairs_of(description, name)[index]


def pairs_of(description: Description, name: str) -> list[tuple[Sale, Sale]]:
    """Return the sales of each pair of an app's tokens. Raises `InvalidInput` for no exchange."""
    if description.trades is None:
        raise not_an_exchange(name)
    return pairs(description, description.trades)


class Siblings(NamedTuple):
    """All tokens of an exchange of more than two, with their names, and the market of each pair."""

    names: dict[App, str]
    market: Callable[[int], Market]


def not_an_exchange(name: str) -> InvalidInput:
    """Return the error for a token, or an app without a declaration."""
    return InvalidInput(
        f"{name} is not an exchange",
        hint=f"give a pool, or an app whose class has a line such as {EXAMPLE}",
    )


@dataclass(frozen=True)
class Market:
    """An exchange in one state. A *side* is the place in `pair` of the token that is paid.

    `run` runs the action for a side and an amount, and raises a `GrailError` if the app refuses.
    An exchange of more than two tokens has a market for each pair. `index` numbers these.
    """

    contract: Contract
    name: str = field(compare=False)
    pair: tuple[App, App]
    names: tuple[str, str] = field(compare=False)
    reserves: tuple[int, int]
    shares: int
    run: Callable[[int, int], Run] = field(compare=False, repr=False)
    uses: frozenset[Contract] = field(default=frozenset(), compare=False, repr=False, kw_only=True)
    """The other apps that a trade may call or read."""
    is_declared: bool = field(default=True, compare=False, repr=False, kw_only=True)
    """False if the class only has the names of a pool, and no `Trades`."""
    index: int = field(default=0, repr=False, kw_only=True)
    siblings: Siblings | None = field(default=None, compare=False, repr=False, kw_only=True)
    mints: bool = field(default=False, compare=False, repr=False, kw_only=True)
    """Whether one of the two tokens is the app's own, of which it needs no reserve."""
    _fills: dict[tuple[int, int], Fill] = field(
        default_factory=dict, init=False, compare=False, repr=False
    )
    _rates: dict[int, Rate] = field(default_factory=dict, init=False, compare=False, repr=False)

    def __getstate__(self) -> dict[str, Any]:
        """A pickle keeps the prices. It lacks the app, and so gives no quotes."""
        rates = {side: self._measured(side) for side in (0, 1)}
        return {**vars(self), "run": _unpickled, "siblings": None, "_fills": {}, "_rates": rates}

    def __deepcopy__(self, _memo: object) -> Market:
        return replace(self)

    @property
    def tokens(self) -> dict[App, str]:
        """All tokens of the exchange, with their names."""
        if self.siblings is not None:
            return self.siblings.names
        return dict(zip(self.pair, self.names, strict=True))

    def each_pair(self) -> list[Market]:
        """The markets of all pairs of the exchange."""
        if self.siblings is None:
            return [self]
        return [self.siblings.market(at) for at, _ in enumerate(combinations(self.tokens, 2))]

    def between(self, one: App, other: App) -> Market:
        """The exchange's market for two tokens. Raises `InvalidInput` if it has none."""
        if {one, other} == {*self.pair}:
            return self
        for at, pair in enumerate(combinations(self.tokens, 2)):
            if self.siblings and {one, other} == {*pair}:
                return self.siblings.market(at)
        raise InvalidInput(
            f"{self.name} does not trade {one.name or one} for {other.name or other}: its tokens "
            f"are {', '.join(self.tokens.values())}"
        )

    def side(self, give: App) -> int:
        """The side of a token. Raises `InvalidInput` for any other token."""
        if give not in self.pair and give in self.tokens:
            raise InvalidInput(
                f"got {self.tokens[give]}, but this is {self.name} for {' and '.join(self.names)}",
                hint="choose the two tokens first: net.pool(app).between(one, other)",
            )
        if give not in self.pair:
            raise InvalidInput(
                f"{self.name} does not hold {give.name or give}: it trades {self.names[0]} for "
                f"{self.names[1]}"
            )
        return self.pair.index(give)

    def other(self, give: App) -> App:
        """The token that `give` buys. Raises the same error as `side`."""
        return self.pair[1 - self.side(give)]

    # ---- trades

    def sell(self, side: int, units: int) -> Fill:
        """The trade for an offer of `units`.

        Raises `InvalidInput` if the app refuses or gives nothing, or if the call would cost the
        sender anything but at most these units.
        """
        if (known := self._fills.get((side, units))) is not None:
            return known
        if not 1 <= units <= MAX_AMOUNT:
            raise InvalidInput(f"{self.name}: got {units:,} units, expected 1 to {MAX_AMOUNT:,}")
        try:
            run = self.run(side, units)
        except GrailError as exc:
            said = f"{self.name} refuses {amount(units, self.names[side])}: {exc.args[0]}"
            raise InvalidInput(said, hint=exc.hint or "try another amount") from exc
        paid, taken = -run.gets[side], run.gets[1 - side]
        is_costly = run.takes_more or run.sats > min(run.carriers, MAX_SATS)
        if paid > units or taken < 0 or is_costly:
            raise InvalidInput(
                f"{self.name} would take more than the {amount(units, self.names[side])} offered",
                hint="its action is no plain trade: app.preview(..) shows what it does",
            )
        if paid < 1 or taken < 1:
            said = f"{amount(units, self.names[side])} buys nothing at {self.name}"
            idle = (
                "its action takes nothing now. If it only moves the price, as across a gap between "
                "ranges, send it once with wallet.use(..); else try another exchange"
            )
            raise InvalidInput(said, hint="pay in more" if paid > 0 else idle)
        if len(self._fills) >= KEPT:
            self._fills.clear()
        fill = self._fills[side, units] = Fill(units, paid, taken, run)
        return fill

    def tried(self, side: int, units: int) -> Fill | None:
        """As `sell`, but None in place of an error."""
        try:
            return self.sell(side, units)
        except InvalidInput:
            return None

    def buy(self, side: int, wanted: int) -> Fill:
        """The trade with the smallest offer that gives at least `wanted`. Raises `InvalidInput`."""
        rate, accepted, _ = self._measured(side)
        if rate and 1 <= wanted <= MAX_AMOUNT:
            guess = min(ceil(wanted / rate), MAX_AMOUNT)
            for _ in range(4):  # each step leaves only the price impact's part of the error
                if (near := self.tried(side, guess)) is not None:
                    guess = min(max(near.paid * wanted // near.taken, 1), MAX_AMOUNT)
            if (found := self._smallest(side, wanted, guess, accepted)) is not None:
                return found
        raise InvalidInput(
            f"no payment buys {amount(wanted, self.names[1 - side])} at {self.name}, which holds "
            f"{self.reserves[1 - side]:,}",
            hint="buy less",
        )

    def _smallest(self, side: int, wanted: int, guess: int, accepted: int) -> Fill | None:
        """Search around a guess. A refused offer is too large if it is above an `accepted` one."""

        def is_high(units: int) -> bool:
            fill = self.tried(side, units)
            return units > accepted if fill is None else fill.taken >= wanted

        low, high, step = guess, guess, max(guess // wanted, 1)
        while low and is_high(low):
            low, high, step = max(low - step, 0), low, 4 * step
        while not is_high(high):
            low, high, step = high, high + step, 4 * step
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (low, middle) if is_high(middle) else (middle, high)
        found = self.tried(side, high)
        return found if found is not None and found.taken >= wanted else None

    # ---- prices

    def rate(self, side: int) -> Fraction:
        """The units that one unit buys in a tiny trade, after the fee. 0 if nothing is bought."""
        return self._measured(side).units

    @property
    def price(self) -> float | None:
        """Units of the second token for one of the first, midway between buying and selling.

        If only one direction trades, or trades enough units to show a price, it is that one's.
        """
        there, back = self._measured(0), self._measured(1)
        if there.units and back.units and there.is_coarse == back.is_coarse:
            return sqrt(there.units / back.units)
        if there.units and not (back.units and there.is_coarse):
            return float(there.units)
        return float(1 / back.units) if back.units else None

    @property
    def fee(self) -> float | None:
        """The part that a tiny trade loses against `price`; None unless both directions show it."""
        there, back = self._measured(0), self._measured(1)
        both = 0 if there.is_coarse or back.is_coarse else there.units * back.units
        return round(1 - sqrt(both), 5) + 0.0 if both else None

    @property
    def is_constant_product(self) -> bool:
        """Whether trial trades fit a constant product with one fee, to the unit."""
        return bool(self._as_constant_product())

    @property
    def refusal(self) -> str:
        """Why an exchange with reserves has no price: the app's refusal, with its line. Else ""."""
        if self.price is not None:
            return ""
        for side in (0, 1):
            try:
                if self.reserves[1 - side]:
                    self.sell(side, max(self.reserves[side] >> 10, FEW))
            except InvalidInput as exc:
                if isinstance(exc.__cause__, Unsatisfied):
                    return str(exc.args[0])
        return ""

    def cost(self, side: int, paid: int, taken: int) -> float:
        """The part that a trade loses against `price`, by its fee and its price impact."""
        fair = float(paid * self.rate(side))
        return max(1 - taken / fair * (1 - (self.fee or 0)), 0.0) if fair else 0.0

    def fee_in(self, side: int, paid: int, taken: int) -> int:
        """The units of a payment that the fee takes, rounded up; at most what the trade loses."""
        return fee_of(paid, min(self.fee or 0, self.cost(side, paid, taken)))

    def _measured(self, side: int) -> Rate:
        if not self._rates:
            self._rates.update(self._as_constant_product())
        if side not in self._rates:
            self._rates[side] = self._measure(side)
        return self._rates[side]

    def _as_constant_product(self) -> dict[int, Rate]:
        """Both rates, if trades fit a constant product with a fee to the unit; else none.

        This takes three runs. If both reserves have few units, it takes more to find the fee.
        """
        side = int(self.reserves[0] > self.reserves[1])  # its output is the more precise one
        few, many = self.reserves[side], self.reserves[1 - side]

        def narrowed(kept: range, side: int, units: int) -> range:
            """Those of the parts that a fee may leave which explain a trade."""
            fill, held_in, held_out = self.tried(side, units), *self.reserves[:: 1 - 2 * side]
            paid, taken = (units, 0) if fill is None else (fill.paid, fill.taken)

            def gives(part: int) -> int:
                return held_out * part * paid // (held_in * SCALE + part * paid)

            return kept[bisect_left(kept, taken, key=gives) : bisect_right(kept, taken, key=gives)]

        large, other, back = few // 2, max(few >> 10, 1), many // 2
        if few <= 10:  # halves would buy next to nothing
            large, other, back = 2 * few, 100 * few, 2 * many
        elif 1_000 <= few < 10**6:  # `other` is too coarse to show a fee on the output
            back = many // 4
        if not few or self.tried(side, large) is None:
            return {}
        kept = range(1, SCALE + 1)
        for trade in ((side, large), (side, other), (1 - side, back)):
            kept = kept and narrowed(kept, *trade)
        while len(kept) > 1:  # the payment that buys all but one unit shows the fee best
            edge = -(-(many - 1) * few * SCALE // kept[len(kept) // 2])
            before, kept = kept, narrowed(kept, side, edge)
            if kept == before:
                break
        if not kept or (few > 1 and self.tried(1 - side, back) is None):
            return {}
        part = Fraction(max(kept, key=lambda part: (gcd(part, 100), part)), SCALE)  # the roundest
        return {
            side: Rate(part * many / few, large),
            1 - side: Rate(part * few / many, back) if few > 1 else Rate(Fraction(0), 0),
        }

    def _measure(self, side: int) -> Rate:
        """Extrapolate the prices of two trial trades to a trade of size 0.

        Small trades suffer from rounding, and large ones from the curve's bend. So the trials grow
        until they are precise, or until they contradict the smaller ones.
        """
        trials, low, high = list[Fill](), 0.0, inf
        for fill in self._trials(side):
            if trials and _is_cheaper(fill, trials[-1]):  # by a fixed fee, or by a discount
                if (beyond := self._beyond_fixed_fee(side, trials[-1])) is not None:
                    return beyond
                trials, low, high = [], 0.0, inf
            if trials:
                cost, error = _cost_at_zero(trials[-1], fill), _error(trials[-1])
                low, high = max(low, cost * (1 - error)), min(high, cost * (1 + error))
                if low > high:
                    break
            trials.append(fill)
            if len(trials) > 1 and _error(trials[-2]) <= NOISE / PRECISE:
                break
        if not trials:
            return Rate(Fraction(0), 0)
        small, large = (self.unrounded(side, fill) for fill in (trials[-2:][0], trials[-1]))
        held_in, held_out = self.reserves[side], self.reserves[1 - side]
        if small.paid < large.paid and max(small.paid, small.taken) >= FEW:
            rate = Fraction(1 / self._extrapolated(side, small, large))
        else:  # too few units to show a bend
            rate = max(Fraction(fill.taken, fill.paid) for fill in (small, large))
        # Many exchanges have the price of their reserves, and a round fee. Then this is exact.
        if held_in and held_out:
            exact = Fraction(round(rate * held_in / held_out * SCALE) * held_out, held_in * SCALE)
            if exact and abs(exact / rate - 1) <= min(_error(small), 0.001):
                rate = exact
        return Rate(rate, small.offered, max(small.paid, small.taken) < FEW)

    def _extrapolated(self, side: int, small: Fill, large: Fill) -> float:
        """The cost at size 0. A smaller trade checks a steep rise, which may be a fee's step."""
        cost = _cost_at_zero(small, large)
        is_steep = cost < (1 - STEEP) * small.paid / small.taken
        if is_steep and (half := self.tried(side, small.offered // 2)) and half.paid < small.paid:
            below = _cost_at_zero(half, small)
            if below > cost * (1 + _error(half)) and not _is_cheaper(small, half):
                return below
        return cost

    def _beyond_fixed_fee(self, side: int, small: Fill) -> Rate | None:
        """The rate of the first units after a fee for each trade, if the trades show such a fee."""
        fills = [self.tried(side, n * small.offered) for n in (2, 3, 4)]
        more = [
            fill._replace(paid=fill.paid - small.paid, taken=fill.taken - small.taken)
            for fill in fills
            if fill is not None and fill.taken - small.taken >= 10 * FEW
        ]
        if len(more) < 3 or not 0 < more[0].paid < more[1].paid < more[2].paid:
            return None
        cost, again = (_cost_at_zero(more[0], each) for each in more[1:])
        if abs(cost / again - 1) > _error(more[0]) + 10**-4:  # a discount begins between them
            return None
        bend = (more[0].paid / more[0].taken - again) / more[0].paid
        return Rate(Fraction((1 + bend * small.taken) ** 2 / again), small.offered)

    def _trials(self, side: int) -> Iterator[Fill]:
        """Yield growing trades, from about a thousandth of the reserve or less."""
        held, stock = self.reserves[side], self.reserves[1 - side]

        def drawn(fill: Fill) -> int:
            """What a trade takes from the reserve. An app may buy its output from another."""
            return stock - fill.run.reserves[1 - side]

        first = max(held >> 20, min(held >> 10, 2 * PRECISE), 1)
        upwards = (first << shift for shift in range(0, 65 - first.bit_length(), 2))
        downwards = (first >> shift for shift in range(4, first.bit_length(), 4))
        offers = (units for each in (upwards, downwards, [held // 2]) for units in each)
        fill = next(filter(None, (self.tried(side, units) for units in offers)), None)
        while fill is not None and 64 * drawn(fill) > stock:  # nearly sold out
            if (smaller := self.tried(side, min(fill.offered, 4 * fill.paid) // 16)) is None:
                break
            fill = smaller
        while fill is not None:
            yield fill
            last, fill = fill, self.tried(side, 4 * fill.offered)
            if 2 * drawn(last) > stock or (fill and fill.paid <= last.paid):
                return

    def unrounded(self, side: int, fill: Fill) -> Fill:
        """The smallest trade that gives as much, if the output's rounding hides the price."""
        if fill.taken >= min(PRECISE, fill.paid):
            return fill
        return self._smallest(side, fill.taken, fill.offered, fill.offered) or fill

    # ---- the curve

    def curve(self, points: int, spread: float) -> list[tuple[int, int]]:
        """The reserves to which trades lead, from the largest sale of the second token on.

        The largest trades pay `spread - 1` times a reserve. Where the app refuses a trade, or takes
        only a part, the curve goes on from the trade before.
        """
        left, right = (self._branch(side, max(points // 2, 1), spread) for side in (1, 0))
        return [*reversed(left), self.reserves, *right]

    def _branch(self, side: int, count: int, spread: float) -> list[tuple[int, int]]:
        if not (rate := self.rate(side)):
            return []
        size = max(self.reserves[side], float(self.reserves[1 - side] / rate))
        market, before, found = self, 0, list[tuple[int, int]]()
        last: Fill | None = None
        for step in range(1, count + 1):
            units = int(min(size * (spread ** (step / count) - 1), MAX_AMOUNT))
            fill = market.tried(side, units - before)
            if last is not None and (fill is None or fill.paid <= last.paid < last.offered):
                market, before = last.run.then(), before + last.paid
                fill = market.tried(side, units - before)
            if (last := fill) is not None:
                found.append(last.run.reserves)
        return found


def fee_of(paid: int, fee: float | None) -> int:
    """The units of a payment that a fee takes, rounded up."""
    return max(-(-paid * round((fee or 0) * 10**5) // 10**5), 0)


def _error(fill: Fill) -> float:
    return NOISE / min(fill.paid, fill.taken)


def _is_cheaper(large: Fill, small: Fill) -> bool:
    """Whether a trade has a better price than a smaller one, and not just by rounding."""
    return large.taken * small.paid > (small.taken + NOISE) * large.paid * (1 + _error(small))


def _cost_at_zero(small: Fill, large: Fill) -> float:
    """The units paid for each unit got, extended in a line. A constant product is such a line."""
    near, far = small.paid / small.taken, large.paid / large.taken
    cost = near - (far - near) * small.paid / (large.paid - small.paid)
    return min(max(cost, near / 2), near, far)


def _unpickled(_side: int, _units: int) -> NoReturn:
    raise InvalidInput("this is a pickled copy, which lacks the app", hint="call net.pool(..)")
