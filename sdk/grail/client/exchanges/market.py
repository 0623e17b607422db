"""`Quotes`: an exchange in one state. Its quotes, prices and fee come from running its action.

They rely on no formula of a curve. No limit of a trade depends on the reserves or the price that a
class declares.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from fractions import Fraction
from functools import cached_property
from itertools import combinations
from math import ceil, gcd, inf, sqrt
from typing import Any, NamedTuple, NoReturn

from grail.apps.pool.quotes import MAX_AMOUNT
from grail.apps.pool.rules import SCALE
from grail.client.exchanges.declarations import ExchangeClass, find_stated_reserves
from grail.client.prices.trades import NO_TRADE_PRICES, TradePrices
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.compiled.description import Description
from grail.contract.compiled.description_checks.sales import Sale, resolve_pairs
from grail.contract.language.trades import EXAMPLE
from grail.display import format_amount
from grail.display.amounts import (
    NO_DECIMALS,
    Denomination,
    Denominations,
    PriceScale,
    format_short_amount,
)
from grail.errors import GrailError, InvalidInput, Unsatisfied
from grail.protocol.charms.app import App, Contract
from grail.runtime import web_wording

PRECISE_UNITS = 1 << 19
"""A trial trade of so many units of both tokens is large enough to show a price."""

COARSE_UNITS = 100
"""A trade of fewer units of both tokens shows a price only to within a percent or more."""

STEEP_IMPACT = 0.002
"""A trial trade with a larger price impact has twice that of a constant product."""

ROUNDING_UNITS = 4
"""The units by which an app's roundings may change what a trade gives."""

MAX_CARRIER_SATS = 2 * CARRIER
"""A trade may cost its sender the sats that carry two new outputs, such as a fee for an owner."""

MAX_CACHED_FILLS = 256
"""Maximum number of trades that a market remembers."""

_NOT_A_TRADE_HINT = web_wording.add_web_wording(
    "its action is not a simple trade: call app.preview(...) to see what it does",
    web="its action is not a simple trade: preview that action to see what it does",
)

_OTHER_TOKEN_HINT = web_wording.add_web_wording(
    "check which token it pays out, with app.preview(...)",
    web="preview its action to see which token it pays out",
)


class Run(NamedTuple):
    """What one call of an exchange's action does.

    - `gets`: the units of its two tokens that the sender gets; negative if the sender pays them.
    - `sats`: the sats that the sender pays. `carriers` of them may carry the call's new outputs.
    - `takes_more`: whether the sender also pays a third token.
    - `called`, `read`: the other apps that the call makes act, and that it reads, at any depth.
    - `other_tokens`: the names of third tokens that the sender gets, for a failed trade's hint.
    - `pays_to_sender`: whether it pays `to=` the sender, which an app would have to collect.
    - `rebate`: the sats that the sender gets.
    """

    gets: tuple[int, int]
    reserves: tuple[int, int]
    then: Callable[[], Quotes]
    sats: int = 0
    carriers: int = 0
    takes_more: bool = False
    called: frozenset[Contract] = frozenset()
    read: frozenset[Contract] = frozenset()
    other_tokens: tuple[str, ...] = ()
    pays_to_sender: bool = False
    rebate: int = 0

    @property
    def is_costly(self) -> bool:
        """Whether the sender pays more than one of the two tokens and the outputs' sats."""
        return self.takes_more or self.sats > min(self.carriers, MAX_CARRIER_SATS)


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


def get_pair_sales(description: Description, name: str, index: int = 0) -> tuple[Sale, Sale]:
    """Return how to sell each token of one pair. Raises as `list_trading_pairs` does."""
    return list_trading_pairs(description, name)[index]


def list_trading_pairs(description: Description, name: str) -> list[tuple[Sale, Sale]]:
    """Return how to trade each of an app's pairs. Raises `InvalidInput` unless an exchange."""
    if description.trades is None:
        raise make_not_an_exchange_error(name)
    return resolve_pairs(description, description.trades)


class Siblings(NamedTuple):
    """All tokens of an exchange of more than two, with their names, and the market of each pair."""

    names: dict[App, str]
    market: Callable[[int], Quotes]


def make_not_an_exchange_error(name: str) -> InvalidInput:
    """Return the error for a token, or for an app that does not declare `Trades`."""
    return InvalidInput(
        f"{name} is not an exchange",
        hint=f"pass a pool, or an app whose class has a line such as {EXAMPLE}",
    )


@dataclass(frozen=True)
class Quotes:
    """An exchange in one state. A *side* is the index in `pair` of the token that is paid.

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
    needs_reserve: bool = field(default=False, compare=False, repr=False, kw_only=True)
    """Whether it is certain that a trade can give only what the exchange holds."""
    source: ExchangeClass | None = field(default=None, compare=False, repr=False, kw_only=True)
    """The app's class, if this program has it."""
    trials: Quotes | None = field(default=None, compare=False, repr=False, kw_only=True)
    """The same market with a faster `run` and without useful errors, for `try_sell`."""
    fixed_fee: Fraction | None = field(default=None, compare=False, repr=False, kw_only=True)
    """The fee of a built-in pool, which is known without its class."""
    trade_prices: TradePrices = field(
        default=NO_TRADE_PRICES, compare=False, repr=False, kw_only=True
    )
    """The signed prices that `run` passes, and that a swap of these quotes must pass too."""
    denominations: Denominations = field(
        default=NO_DECIMALS, compare=False, repr=False, kw_only=True
    )
    _fills: dict[tuple[int, int], Fill] = field(
        default_factory=dict, init=False, compare=False, repr=False
    )
    _rates: dict[int, Rate] = field(default_factory=dict, init=False, compare=False, repr=False)

    def __getstate__(self) -> dict[str, Any]:
        """A pickle keeps the prices. It lacks the app, and so gives no quotes."""
        rates = {side: self._get_cached_rate(side) for side in (0, 1)}
        state = {**vars(self), "run": _unpickled, "siblings": None, "source": None}
        state.pop("trials", None)
        state.pop("trade_prices", None)
        state["denominations"] = self.denominations.select(self.names)
        with suppress(InvalidInput):  # a wrong declaration must not keep a receipt from being saved
            state["declared_reserves"] = self.declared_reserves
        return state | {"_fills": {}, "_rates": rates, "declared_price": self.declared_price}

    def __deepcopy__(self, _memo: object) -> Quotes:
        clone = replace(self)
        if self.source is None:  # an unpickled market cannot compute them again
            vars(clone)["declared_reserves"] = self.declared_reserves
            vars(clone)["declared_price"] = self.declared_price
        return clone

    @cached_property
    def declared_reserves(self) -> tuple[int, int] | None:
        """The reserves that the class declares, if any. Raises `InvalidInput`."""
        source = self.source
        if source is None or (stated := find_stated_reserves(source.app, self.name)) is None:
            return None
        reserves = stated.read_reserves(source.read_state(), [token.fe for token in self.tokens])
        return reserves[self.pair[0].fe], reserves[self.pair[1].fe]

    @property
    def provider_reserves(self) -> tuple[int, int]:
        """The liquidity providers' part of `reserves`: all of them, unless the class says less."""
        return self.declared_reserves or self.reserves

    def get_reserves_after(self, fill: Fill) -> tuple[int, int]:
        """The `provider_reserves` after a trade."""
        return fill.run.then().provider_reserves if self.declared_reserves else fill.run.reserves

    @property
    def tokens(self) -> dict[App, str]:
        """All tokens of the exchange, with their names."""
        if self.siblings is not None:
            return self.siblings.names
        return dict(zip(self.pair, self.names, strict=True))

    def get_denomination(self, side: int) -> Denomination:
        """The name and the decimals of one token of the pair."""
        return self.denominations.get_denomination(self.names[side])

    @property
    def price_scale(self) -> PriceScale:
        """How displays show `price`."""
        return PriceScale.from_pair(self.get_denomination(0), self.get_denomination(1))

    def list_pair_markets(self) -> list[Quotes]:
        """The markets of all pairs of the exchange."""
        if self.siblings is None:
            return [self]
        return [self.siblings.market(index) for index, _ in enumerate(combinations(self.tokens, 2))]

    def select_pair(self, one: App, other: App) -> Quotes:
        """The exchange's market for two tokens. Raises `InvalidInput` if it has none."""
        if {one, other} == {*self.pair}:
            return self
        for index, pair in enumerate(combinations(self.tokens, 2)):
            if self.siblings and {one, other} == {*pair}:
                return self.siblings.market(index)
        raise InvalidInput(
            f"{self.name} does not trade {one.name or one} for {other.name or other}: its tokens "
            f"are {', '.join(self.tokens.values())}"
        )

    def get_side(self, give: App) -> int:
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
        """The token that `give` buys. Raises the same error as `get_side`."""
        return self.pair[1 - self.get_side(give)]

    # ---- trades

    def sell(self, side: int, units: int) -> Fill:
        """The trade for an offer of `units`.

        Raises `InvalidInput` if the app refuses or gives nothing, or if the call would cost the
        sender anything but at most these units.
        """
        if (cached := self._fills.get((side, units))) is not None:
            return cached
        if not 1 <= units <= MAX_AMOUNT:
            raise InvalidInput(f"{self.name}: got {units:,} units, expected 1 to {MAX_AMOUNT:,}")
        try:
            run = self.run(side, units)
        except GrailError as exc:
            offer = format_amount(units, self.get_denomination(side))
            message = f"{self.name} refuses {offer}: {exc.args[0]}"
            raise InvalidInput(message, hint=exc.hint or "try another amount") from exc
        amount_in = -run.gets[side]
        amount_out = run.gets[1 - side]
        if amount_in > units or amount_out < 0 or run.is_costly:
            raise InvalidInput(
                f"{self.name} would take more than "
                f"the {format_amount(units, self.get_denomination(side))} offered",
                hint=_NOT_A_TRADE_HINT,
            )
        if amount_in < 1 or amount_out < 1:
            message = (
                f"{format_amount(units, self.get_denomination(side))} buys nothing at {self.name}"
            )
            raise InvalidInput(message, hint=self._explain_empty_trade(side, units, run))
        if len(self._fills) >= MAX_CACHED_FILLS:
            self._fills.clear()
        fill = self._fills[side, units] = Fill(units, amount_in, amount_out, run)
        return fill

    def _explain_empty_trade(self, side: int, units: int, run: Run) -> str:
        """Return the hint for an offer that buys nothing."""
        wanted = self.names[1 - side]
        advice = _OTHER_TOKEN_HINT
        if not run.gets[1 - side]:
            if run.other_tokens:
                return f"its action pays {' and '.join(run.other_tokens)} but no {wanted}: {advice}"
            if run.gets[side] == -units:
                return "pay in more"
            if run.gets[side]:
                # Only net amounts are known, so a payout looks the same as a partly taken offer.
                returned = format_amount(units + run.gets[side], self.get_denomination(side))
                return (
                    f"its action returns {returned} but pays no {wanted}: {advice}. "
                    "If that is only your change, offer more"
                )
        return (
            "its action takes nothing now. If it only moves the price, as across a gap between "
            "ranges, send it once with wallet.use(...); otherwise, try another exchange"
        )

    def try_sell(self, side: int, units: int) -> Fill | None:
        """As `sell`, but None in place of an error."""
        if self.needs_reserve and not self.reserves[1 - side]:
            return None  # a search for an accepted amount would run the circuit dozens of times
        try:
            return (self.trials or self).sell(side, units)
        except InvalidInput:
            return None

    def has_quoted_at_least(self, side: int, units: int) -> bool:
        """Whether a cached trade takes the whole of an offer of so many units or more."""
        return any(
            quoted_side == side and units <= offered == fill.paid
            for (quoted_side, offered), fill in self._fills.items()
        )

    def buy(self, side: int, wanted: int) -> Fill:
        """The smallest trade that gives at least `wanted`. Raises `InvalidInput`."""
        rate, accepted_offer, _ = self._get_cached_rate(side)
        if rate and 1 <= wanted <= MAX_AMOUNT:
            guess = min(ceil(wanted / rate), MAX_AMOUNT)
            for _ in range(4):  # each step leaves only the price impact's part of the error
                if (estimate := self.try_sell(side, guess)) is not None:
                    guess = min(max(estimate.paid * wanted // estimate.taken, 1), MAX_AMOUNT)
            if (fill := self._find_smallest_offer(side, wanted, guess, accepted_offer)) is not None:
                return fill
        raise InvalidInput(
            f"no payment buys {format_amount(wanted, self.get_denomination(1 - side))} "
            f"at {self.name}, which holds "
            f"{format_short_amount(self.reserves[1 - side], self.get_denomination(1 - side))}",
            hint="buy less",
        )

    def _find_smallest_offer(
        self, side: int, amount_out: int, guess: int, accepted_offer: int
    ) -> Fill | None:
        """Search around a guess. A rejected offer above `accepted_offer` counts as too large."""

        def is_upper_bound(units: int) -> bool:
            fill = self.try_sell(side, units)
            return units > accepted_offer if fill is None else fill.taken >= amount_out

        low = guess
        high = guess
        step = max(guess // amount_out, 1)
        while low and is_upper_bound(low):
            low, high, step = max(low - step, 0), low, 4 * step
        while not is_upper_bound(high):
            low = high
            high = high + step
            step = 4 * step
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (low, middle) if is_upper_bound(middle) else (middle, high)
        best_fill = self.try_sell(side, high)
        return best_fill if best_fill is not None and best_fill.taken >= amount_out else None

    # ---- prices

    def compute_rate(self, side: int) -> Fraction:
        """The units that one unit buys in a tiny trade, after the fee. 0 if nothing is bought."""
        return self._get_cached_rate(side).units

    @cached_property
    def declared_price(self) -> float | None:
        """The price that the class declares, if any. Only a pool of two tokens can declare one."""
        source = self.source
        if source is None or source.read_price is None or self.siblings is not None:
            return None
        return source.read_price(source.read_state())

    def small_offer(self, side: int) -> int:
        """An offer that pays the fee in `compute_rate`, and is not dominated by rounding."""
        return self._get_cached_rate(side).accepted

    @property
    def price(self) -> float | None:
        """Units of the second token for one of the first: as declared, or else as estimated."""
        return self.declared_price or self.estimated_price

    @property
    def estimated_price(self) -> float | None:
        """The price midway between buying and selling. None if the exchange trades nothing.

        If only one direction trades, or trades enough units to show a price, it is that one's.
        """
        forward = self._get_cached_rate(0)
        reverse = self._get_cached_rate(1)
        if forward.units and reverse.units and forward.is_coarse == reverse.is_coarse:
            return sqrt(forward.units / reverse.units)
        if forward.units and not (reverse.units and forward.is_coarse):
            return float(forward.units)
        return float(1 / reverse.units) if reverse.units else None

    @property
    def fee(self) -> float | None:
        """The fraction that a tiny trade loses against `price`; None unless both sides show it."""
        forward = self._get_cached_rate(0)
        reverse = self._get_cached_rate(1)
        round_trip = 0 if forward.is_coarse or reverse.is_coarse else forward.units * reverse.units
        return round(1 - sqrt(round_trip), 5) + 0.0 if round_trip else None

    @property
    def is_constant_product(self) -> bool:
        """Whether trial trades fit a constant product with one fee, to the unit."""
        return bool(self._fit_constant_product())

    @property
    def refusal(self) -> str:
        """Why an exchange with reserves trades nothing: the failed rule and its line, if any."""
        if self.estimated_price is not None:
            return ""
        if problem := self.trade_prices.describe_problem():
            return problem
        for side in (0, 1):
            try:
                if self.reserves[1 - side]:
                    self.sell(side, max(self.reserves[side] >> 10, COARSE_UNITS))
            except InvalidInput as exc:
                if isinstance(exc.__cause__, Unsatisfied):
                    return str(exc.args[0])
        return ""

    def cost(self, side: int, paid: int, taken: int) -> float:
        """The fraction that a trade loses against `price`, by its fee and its price impact."""
        fair_out = float(paid * self.compute_rate(side))
        return max(1 - taken / fair_out * (1 - (self.fee or 0)), 0.0) if fair_out else 0.0

    def fee_in(self, side: int, paid: int, taken: int) -> int:
        """Estimate a trade's fee by that of a tiny trade; at most what the trade loses."""
        return compute_trade_fee(paid, min(self.fee or 0, self.cost(side, paid, taken)))

    def _get_cached_rate(self, side: int) -> Rate:
        if not self._rates:
            self._rates.update(self._fit_constant_product())
        if side not in self._rates:
            self._rates[side] = self._measure_rate(side)
        return self._rates[side]

    def _fit_constant_product(self) -> dict[int, Rate]:
        """Both rates, if trades fit a constant product with a fee to the unit; else none.

        This takes three runs. If both reserves have few units, it takes more to find the fee.
        """
        side = int(self.reserves[0] > self.reserves[1])  # its output is the more precise one
        small_reserve = self.reserves[side]
        large_reserve = self.reserves[1 - side]

        def narrow_fee_factors(fee_factors: range, side: int, units: int) -> range:
            """Return those fee factors (`SCALE` less the fee) that explain a trade."""
            fill, reserve_in, reserve_out = (
                self.try_sell(side, units),
                *self.reserves[:: 1 - 2 * side],
            )
            amount_in, amount_out = (units, 0) if fill is None else (fill.paid, fill.taken)

            def compute_output(factor: int) -> int:
                return reserve_out * factor * amount_in // (reserve_in * SCALE + factor * amount_in)

            return fee_factors[
                bisect_left(fee_factors, amount_out, key=compute_output) : bisect_right(
                    fee_factors, amount_out, key=compute_output
                )
            ]

        large_offer = small_reserve // 2
        second_offer = max(small_reserve >> 10, 1)
        reverse_offer = large_reserve // 2
        if small_reserve <= 10:  # halves would buy next to nothing
            large_offer = 2 * small_reserve
            second_offer = 100 * small_reserve
            reverse_offer = 2 * large_reserve
        elif 1_000 <= small_reserve < 10**6:  # `other` is too coarse to show a fee on the output
            reverse_offer = large_reserve // 4
        if not small_reserve or self.try_sell(side, large_offer) is None:
            return {}
        fee_factors = range(1, SCALE + 1)
        for trade in ((side, large_offer), (side, second_offer), (1 - side, reverse_offer)):
            fee_factors = fee_factors and narrow_fee_factors(fee_factors, *trade)
        while len(fee_factors) > 1:  # the payment that buys all but one unit shows the fee best
            draining_offer = -(
                -(large_reserve - 1) * small_reserve * SCALE // fee_factors[len(fee_factors) // 2]
            )
            previous_factors = fee_factors
            fee_factors = narrow_fee_factors(fee_factors, side, draining_offer)
            if fee_factors == previous_factors:
                break
        if not fee_factors or (
            small_reserve > 1 and self.try_sell(1 - side, reverse_offer) is None
        ):
            return {}
        # the roundest
        factor = Fraction(max(fee_factors, key=lambda factor: (gcd(factor, 100), factor)), SCALE)
        return {
            side: Rate(factor * large_reserve / small_reserve, large_offer),
            1 - side: Rate(factor * small_reserve / large_reserve, reverse_offer)
            if small_reserve > 1
            else Rate(Fraction(0), 0),
        }

    def _measure_rate(self, side: int) -> Rate:
        """Extrapolate the prices of two trial trades to a trade of size 0.

        Small trades suffer from rounding, and large ones from the curve's bend. So the trials grow
        until they are precise, or until they contradict the smaller ones.
        """
        trials = list[Fill]()
        low = 0.0
        high = inf
        for fill in self._iter_trial_trades(side):
            if trials and _has_better_price(fill, trials[-1]):  # by a fixed fee, or by a discount
                if (
                    marginal_rate := self._measure_rate_after_fixed_fee(side, trials[-1])
                ) is not None:
                    return marginal_rate
                trials = []
                low = 0.0
                high = inf
            if trials:
                cost = _extrapolate_cost_to_zero(trials[-1], fill)
                error = _estimate_rounding_error(trials[-1])
                low = max(low, cost * (1 - error))
                high = min(high, cost * (1 + error))
                if low > high:
                    break
            trials.append(fill)
            if (
                len(trials) > 1
                and _estimate_rounding_error(trials[-2]) <= ROUNDING_UNITS / PRECISE_UNITS
            ):
                break
        if not trials:
            return Rate(Fraction(0), 0)
        small, large = (self.unrounded(side, fill) for fill in (trials[-2:][0], trials[-1]))
        reserve_in = self.reserves[side]
        reserve_out = self.reserves[1 - side]
        if small.paid < large.paid and max(small.paid, small.taken) >= COARSE_UNITS:
            rate = Fraction(1 / self._estimate_spot_cost(side, small, large))
        else:  # too few units to show a bend
            rate = max(Fraction(fill.taken, fill.paid) for fill in (small, large))
        # Many exchanges have the price of their reserves, and a round fee. Then this is exact.
        if reserve_in and reserve_out:
            exact = Fraction(
                round(rate * reserve_in / reserve_out * SCALE) * reserve_out, reserve_in * SCALE
            )
            if exact and abs(exact / rate - 1) <= min(_estimate_rounding_error(small), 0.001):
                rate = exact
        return Rate(rate, small.offered, max(small.paid, small.taken) < COARSE_UNITS)

    def _estimate_spot_cost(self, side: int, small: Fill, large: Fill) -> float:
        """The cost at size 0. A smaller trade checks a steep rise, which may be a fee's step."""
        cost = _extrapolate_cost_to_zero(small, large)
        is_steep = cost < (1 - STEEP_IMPACT) * small.paid / small.taken
        if (
            is_steep
            and (half := self.try_sell(side, small.offered // 2))
            and half.paid < small.paid
        ):
            smaller_trade_cost = _extrapolate_cost_to_zero(half, small)
            if smaller_trade_cost > cost * (
                1 + _estimate_rounding_error(half)
            ) and not _has_better_price(small, half):
                return smaller_trade_cost
        return cost

    def _measure_rate_after_fixed_fee(self, side: int, small: Fill) -> Rate | None:
        """The rate of the first units after a fee for each trade, if the trades show such a fee."""
        fills = [self.try_sell(side, n * small.offered) for n in (2, 3, 4)]
        increments = [
            fill._replace(paid=fill.paid - small.paid, taken=fill.taken - small.taken)
            for fill in fills
            if fill is not None and fill.taken - small.taken >= 10 * COARSE_UNITS
        ]
        if (
            len(increments) < 3
            or not 0 < increments[0].paid < increments[1].paid < increments[2].paid
        ):
            return None
        cost, second_cost = (
            _extrapolate_cost_to_zero(increments[0], increment) for increment in increments[1:]
        )
        # a discount begins between them
        if abs(cost / second_cost - 1) > _estimate_rounding_error(increments[0]) + 10**-4:
            return None
        slope = (increments[0].paid / increments[0].taken - second_cost) / increments[0].paid
        return Rate(Fraction((1 + slope * small.taken) ** 2 / second_cost), small.offered)

    def _iter_trial_trades(self, side: int) -> Iterator[Fill]:
        """Yield growing trades, from about a thousandth of the reserve or less."""
        reserve_in = self.reserves[side]
        reserve_out = self.reserves[1 - side]

        def compute_reserve_drop(fill: Fill) -> int:
            """What a trade takes from the reserve. An app may buy its output from another."""
            return reserve_out - fill.run.reserves[1 - side]

        first_offer = max(reserve_in >> 20, min(reserve_in >> 10, 2 * PRECISE_UNITS), 1)
        upwards = (first_offer << shift for shift in range(0, 65 - first_offer.bit_length(), 2))
        downwards = (first_offer >> shift for shift in range(4, first_offer.bit_length(), 4))
        offers = (units for series in (upwards, downwards, [reserve_in // 2]) for units in series)
        fill = next(filter(None, (self.try_sell(side, units) for units in offers)), None)
        while fill is not None and 64 * compute_reserve_drop(fill) > reserve_out:  # nearly sold out
            if (smaller := self.try_sell(side, min(fill.offered, 4 * fill.paid) // 16)) is None:
                break
            fill = smaller
        while fill is not None:
            yield fill
            last = fill
            fill = self.try_sell(side, 4 * fill.offered)
            if 2 * compute_reserve_drop(last) > reserve_out or (fill and fill.paid <= last.paid):
                return

    def unrounded(self, side: int, fill: Fill) -> Fill:
        """The smallest trade that gives as much, if the output's rounding hides the price."""
        if fill.taken >= min(PRECISE_UNITS, fill.paid):
            return fill
        return self._find_smallest_offer(side, fill.taken, fill.offered, fill.offered) or fill

    # ---- the curve

    def curve(self, points: int, spread: float) -> list[tuple[int, int]]:
        """The reserves to which trades lead, from the largest sale of the second token on.

        The largest trades pay `spread - 1` times a reserve. Where the app refuses a trade, or takes
        only a part, the curve goes on from the trade before.
        """
        left, right = (
            self._sample_curve_side(side, max(points // 2, 1), spread) for side in (1, 0)
        )
        return [*reversed(left), self.provider_reserves, *right]

    def _sample_curve_side(self, side: int, count: int, spread: float) -> list[tuple[int, int]]:
        if not (rate := self.compute_rate(side)):
            return []
        reserves = self.provider_reserves
        size = max(reserves[side], float(reserves[1 - side] / rate))
        market = self
        already_paid = 0
        points = list[tuple[int, int]]()
        last: Fill | None = None
        for step in range(1, count + 1):
            units = int(min(size * (spread ** (step / count) - 1), MAX_AMOUNT))
            fill = market.try_sell(side, units - already_paid)
            if last is not None and (fill is None or fill.paid <= last.paid < last.offered):
                market = last.run.then()
                already_paid = already_paid + last.paid
                fill = market.try_sell(side, units - already_paid)
            if (last := fill) is not None:
                points.append(self.get_reserves_after(last))
        return points


def compute_trade_fee(amount_in: int, fee: float | None) -> int:
    """The units of a payment that a fee takes, rounded up."""
    return max(-(-amount_in * round((fee or 0) * 10**5) // 10**5), 0)


def _estimate_rounding_error(fill: Fill) -> float:
    return ROUNDING_UNITS / min(fill.paid, fill.taken)


def _has_better_price(large: Fill, small: Fill) -> bool:
    """Whether a trade has a better price than a smaller one, and not just by rounding."""
    return large.taken * small.paid > (small.taken + ROUNDING_UNITS) * large.paid * (
        1 + _estimate_rounding_error(small)
    )


def _extrapolate_cost_to_zero(small: Fill, large: Fill) -> float:
    """Extrapolate the cost per unit linearly to size 0. That is exact for a constant product."""
    small_cost = small.paid / small.taken
    large_cost = large.paid / large.taken
    cost = small_cost - (large_cost - small_cost) * small.paid / (large.paid - small.paid)
    return min(max(cost, small_cost / 2), small_cost, large_cost)


def _unpickled(_side: int, _units: int) -> NoReturn:
    raise InvalidInput(
        "this is a pickled copy, which is not connected to the app", hint="call net.pool(..)"
    )
