"""The fee of each trade: as the class states it, or as measured where it is a fixed share."""

from __future__ import annotations

import inspect
import math
from collections.abc import Callable
from itertools import product
from typing import Any

from grail.client.exchanges.market import Fill, Market
from grail.comparison.venue import TRADER, Trade, Venue
from grail.contract import values
from grail.contract.call import STATE
from grail.contract.language.trades import Trades
from grail.contract.list_fields import get_own_annotations
from grail.contract.plain.call import PlainCall
from grail.contract.plain.numbers import NO, YES, Unsigned
from grail.contract.plain.refusal import Refusal
from grail.errors import InvalidInput
from grail.simulation.other_apps import build_call_context

FeeUnits = tuple[float, float]
"""A fee in units of the token that is paid, and of the token that is bought."""

MIN_EXACT_RESERVE = 10**7
"""A curve that is no constant product shows its exact fee only with reserves of so many units."""

DECLARE_FEE_HINT = 'state it in Trades(..): fee=0.003, fee=("FIELD", 10_000) or fee="METHOD"'


def _fee_share_to_units(
    share: float, amount_in: int, amount_out: int, *, on_output: bool
) -> FeeUnits:
    return (0, amount_out * share / (1 - share)) if on_output else (amount_in * share, 0)


# ---------------------------------------------------------------------- stated fees


def find_fee_declaration(app: type) -> Trades | None:
    """Return the `Trades` declaration whose fee applies to a class, or None.

    A subclass that overrides a part of the declaring class may have another fee. So it inherits
    only a method's name, and that only with the action that uses the method.
    """
    overridden: set[str] = set()
    for base in app.__mro__:
        trades = next(
            (member for member in vars(base).values() if isinstance(member, Trades)), None
        )
        if trades is None:
            overridden |= {name for name in vars(base) if not name.startswith("__")}
            continue
        if isinstance(trades.fee, str):
            is_void = trades.fee not in overridden and not overridden.isdisjoint(trades.actions)
        else:
            replaced_members = (
                name for name in overridden - {"start", "_kind"} if hasattr(base, name)
            )
            is_void = any(replaced_members)
        return None if trades.fee is None or is_void else trades
    return None


class StatedFee:
    """Asks the class for the fee of a trade that is about to be made."""

    def __init__(self, venue: Venue, trades: Trades) -> None:
        """Raises `InvalidInput` if the class lacks the field or the method."""
        self._fee = trades.fee
        self.on_output = trades.fee_on == "output"
        app = venue.state.app.plain
        fee = trades.fee
        main_kind = app.kinds[0]
        self._name = venue.name
        if isinstance(fee, str):
            method = getattr(main_kind.plain, fee, None)
            if not inspect.isfunction(method) or getattr(method, "is_action", False):
                raise InvalidInput(
                    f"{venue.name} states fee={fee!r:.40}, expected the name of one of its methods",
                    hint=f"for a field, give its scale too: fee=({fee!r:.40}, 10_000)",
                )
            self._roles = self._infer_parameter_roles(
                getattr(app.layout.app, fee), fee, app.layout.app
            )
        elif isinstance(fee, tuple | list):
            if fee[0] not in main_kind.names:
                raise InvalidInput(
                    f"{venue.name} states its fee in {fee[0]!r:.40}, expected one of its fields: "
                    f"{', '.join(main_kind.names)}"
                )
            self._field_index = main_kind.names.index(fee[0])
            self._has_hook = app.has_before

    def _infer_parameter_roles(
        self, method: Callable[..., object], name: str, app: type
    ) -> dict[str, str]:
        """Return the role of each parameter without a default: which argument it gets."""
        hints = get_own_annotations(method)
        roles = dict[str, str]()
        is_static = isinstance(inspect.getattr_static(app, name), staticmethod)
        for parameter in [*inspect.signature(method).parameters.values()][not is_static :]:
            hint = hints.get(parameter.name)
            type_name = str(getattr(hint, "__name__", hint)).rpartition(".")[2]
            role = "Call" if parameter.name == "tx" else type_name
            if parameter.default is parameter.empty:
                role = role if role in {"Call", "Token", "bool"} else "amount"
                roles[parameter.name] = (
                    "bought" if role == "Token" and role in roles.values() else role
                )
        if [*roles.values()].count("amount") > 1:
            raise InvalidInput(
                f"{self._name} states its fee with {name}({', '.join(roles)}), expected one amount",
                hint="it may also take tx, and the Token that is paid or a bool: annotate these",
            )
        return roles

    def compute_fee(self, venue: Venue, side: int, fill: Fill) -> FeeUnits:
        """The fee in the venue's present state. Raises `InvalidInput` if it is no fee."""
        fee = self._fee
        if isinstance(fee, str):
            units = self._call_fee_method(venue, fee, side, fill.paid)
            if isinstance(units, int | float) and (self.on_output or units <= fill.paid):
                return (0, units) if self.on_output else (units, 0)
            got = repr(units)
            expected = f"at most the {fill.paid:,} units that are paid"
        else:
            if isinstance(fee, tuple | list):
                main_utxo = _run_before_hook(venue).after[0] if self._has_hook else venue.state.pool
                fee = main_utxo.fields[self._field_index] / fee[1]
            assert fee is not None
            if fee < 1:
                return _fee_share_to_units(
                    float(fee), fill.paid, fill.taken, on_output=self.on_output
                )
            got = f"{fee:g}"
            expected = "a share below 1"
        raise InvalidInput(f"{self._name} states a fee of {got:.40}, expected {expected}")

    def _call_fee_method(self, venue: Venue, name: str, side: int, amount_in: int) -> object:
        tx = _run_before_hook(venue)
        values_by_role = {
            "Call": tx,
            "Token": tx.types[values.Token].read(venue.tokens[side]),
            "bought": tx.types[values.Token].read(venue.tokens[1 - side]),
            "bool": NO if side else YES,
            "amount": Unsigned(amount_in),
        }
        context_token = values.current_plain_call.set(tx)
        try:
            units = getattr(tx.pool, name)(
                **{n: values_by_role[role] for n, role in self._roles.items()}
            )
        except Refusal as rejection:
            reason = rejection.error().args[0]
            raise InvalidInput(
                f"{self._name} cannot state the fee of {amount_in:,}: {reason}"
            ) from None
        finally:
            values.current_plain_call.reset(context_token)
        return int(units) if isinstance(units, int) else units


def _run_before_hook(venue: Venue) -> PlainCall:
    """Run the app's `before`, as the next trade will."""
    world = venue.world
    state = venue.state
    app = state.app
    return app.plain.run(
        STATE,
        state.pool,
        maps=state.maps,
        height=world.height,
        sender=TRADER,
        scope=app.scope,
        around=build_call_context(world, state) if state.waiting or app.plain.uses_others else None,
    )


def describe_round_trip_mismatch(fee: StatedFee, venue: Venue, side: int, units: int) -> str:
    """Say if a trade and its reversal lose much more or less than their stated fees; else ""."""
    venue = venue.copy()
    if (forward := venue.market.tried(side, units)) is None:
        return ""
    net_share = _compute_share_after_fee(fee.compute_fee(venue, side, forward), forward)
    rate_before = venue.market.rate(side)
    venue.execute_trade(side, forward)
    if (
        reverse := venue.market.tried(1 - side, forward.taken)
    ) is None or reverse.paid != forward.taken:
        return ""
    stated_loss = 1 - net_share * _compute_share_after_fee(
        fee.compute_fee(venue, 1 - side, reverse), reverse
    )
    actual_loss = 1 - reverse.taken / forward.paid
    # A fee is worth more or less on the way back, by as much as the trade has moved the price.
    min_rate, max_rate = sorted((rate_before, venue.market.rate(side)))
    price_move = max_rate / min_rate - 1 if min_rate else 1
    if abs(stated_loss - actual_loss) <= actual_loss * (
        0.02 + price_move
    ) + 2 * _estimate_rounding_error(forward):
        return ""
    return (
        f"states fees of {stated_loss:.3%} for a trade and its reversal, "
        f"which lose {actual_loss:.3%}"
    )


def describe_product_fee_mismatch(fee: StatedFee, venue: Venue) -> str:
    """Return a warning if a constant product takes another fee than it states, or else ""."""
    market = venue.market
    for side, share in enumerate(_fit_constant_product_fees(market, on_output=fee.on_output) or ()):
        if (fill := market.tried(side, market.reserves[side] >> 3)) is not None:
            stated_share = 1 - _compute_share_after_fee(fee.compute_fee(venue, side, fill), fill)
            if abs(stated_share - share) > share / 100 + 2 * _estimate_rounding_error(fill):
                return (
                    f"states a fee of {stated_share:.3%} for {market.names[side]}, "
                    f"and takes {share:.3%}"
                )
    return ""


def _compute_share_after_fee(fee: FeeUnits, fill: Fill) -> float:
    return (1 - fee[0] / fill.paid) * fill.taken / (fill.taken + fee[1])


def _estimate_rounding_error(fill: Fill) -> float:
    return 2 / fill.paid + 2 / fill.taken


# ---------------------------------------------------------------------- measured fees


class MeasuredFee:
    """The fee of a class that states none. Each trade must confirm it, or there is no answer.

    A constant product shows the fee in each trade. On any other curve, a trade and its reversal
    must lose what two tiny trades lose.
    """

    def __init__(self, venue: Venue, sizes: tuple[float, float]) -> None:
        """`sizes` has the value of both reserves in units of each token."""
        self._on_output = False
        self._has_changed = False
        self._product_fees = _fit_constant_product_fees(venue.market, on_output=False)
        if self._product_fees is None and (
            output_fees := _fit_constant_product_fees(venue.market, on_output=True)
        ):
            self._product_fees = output_fees
            self._on_output = True
        self._share: float | None = None
        a, b = venue.market.reserves
        price = venue.market.price
        self._is_balanced = bool(a and b) and math.isclose(price or 0, b / a, rel_tol=1e-4)
        self.unknown_reason = ""
        """Why the fees are unknown, once they are."""
        self.estimate: tuple[float, float] | None = None
        """The fee and its error, where few units blur it. Of several, the least certain one."""
        self._sizes = sizes
        self._error = 0.0
        if self._product_fees is None:
            if _has_asymmetric_fee(venue.market, min(sizes)):
                self.unknown_reason = "its fee depends on the direction"
            elif min(sizes) < MIN_EXACT_RESERVE:
                self._share = self._estimate_from_round_trips(venue)
            else:
                self._measure_with_trial_trades(venue, sizes)

    @property
    def is_assumed(self) -> bool:
        """Whether a reversal shows only the sum of both directions' fees, which is then halved."""
        return self._product_fees is None and not self.unknown_reason and not self._is_balanced

    def _measure_with_trial_trades(self, venue: Venue, sizes: tuple[float, float]) -> None:
        """Find the fee by a trade that can be reversed, since later ones may end at an edge."""
        for fraction in (1e-3, 1e-4, 1e-5):
            for side in (0, 1):
                trial = venue.copy()
                if (fill := trial.market.tried(side, int(fraction * sizes[side]))) is not None:
                    rate = float(trial.market.rate(side))
                    self._confirm_fee_by_reversal(trial, trial.execute_trade(side, fill), rate)
                if self._share is not None or self.unknown_reason:
                    return

    def _estimate_from_round_trips(self, venue: Venue) -> float | None:
        """The fee that fits reversals of growing sizes, where tiny trades show only roundings."""
        low = -1.0
        high = 1.0
        for shift, side in product(range(13, 1, -1), (0, 1)):
            if limits := _bound_fee_by_reversal(
                venue.copy(), side, int(self._sizes[side]) >> shift
            ):
                low = max(low, limits[0])
                high = min(high, limits[1])
            if high - low < high / 50:
                break
        if low > high:
            self.unknown_reason = "its fee changes with the trades"
        elif high == 1:
            self.unknown_reason = "its reserves have too few units to show the fee"
        else:
            share = (low + high) / 2
            self._error = (high - low) / 2
            if self.estimate is None or self._error > self.estimate[1]:
                self.estimate = share, self._error
            return share
        return None

    def compute_fee(self, venue: Venue, trade: Trade, rate: float) -> FeeUnits | None:
        """The fee of the last trade, before which a tiny one had this `rate`."""
        if self.unknown_reason:
            return None
        amount_in = trade.quoted.paid
        amount_out = trade.quoted.taken
        if not amount_out:
            share: float | None = 0.0
        elif self._product_fees is not None:
            share = self._measure_product_fee(venue.market, trade)
        else:
            share = self._confirm_fee_by_reversal(venue, trade, rate)
        if share is None:
            self.unknown_reason = (
                self.unknown_reason or "its trades cannot be reversed to show the fee"
            )
            return None
        fee = _fee_share_to_units(share, amount_in, amount_out, on_output=self._on_output)
        # a sender's discount
        return fee[0] - (amount_in - trade.paid), fee[1] - (trade.taken - amount_out)

    def _measure_product_fee(self, market_after: Market, trade: Trade) -> float | None:
        side = trade.side
        low, high = _bound_implied_fee(trade.before, side, trade.quoted, on_output=self._on_output)
        assert self._product_fees is not None
        if not low <= self._product_fees[side] <= high:  # a new block may have another fee
            self._product_fees = _fit_constant_product_fees(market_after, on_output=self._on_output)
        if self._product_fees is None or not low <= self._product_fees[side] <= high:
            self.unknown_reason = "its fee changes with the trades"
            return None
        return _compute_implied_fee(trade.before, side, trade.quoted, 0, on_output=self._on_output)

    def _confirm_fee_by_reversal(self, venue: Venue, trade: Trade, rate: float) -> float | None:
        fill = trade.quoted
        market_after = venue.market
        reverse = market_after.tried(1 - trade.side, fill.taken)
        if reverse is None or reverse.paid != fill.taken:
            return None if self._has_changed else self._share
        loss = 1 - math.sqrt(reverse.taken / fill.paid)
        price_move = abs(1 - fill.taken / fill.paid / rate) if rate else 0

        def matches_loss(share: float | None) -> bool:
            if share is None:
                return False
            tolerance = 1e-5 + _estimate_rounding_error(fill) + self._error
            return abs(loss - share) <= abs(share) * (0.01 + 2 * price_move) + tolerance

        if not matches_loss(self._share):
            self._has_changed = self._share is not None
            self._share = (
                self._estimate_from_round_trips(venue) if self.estimate else market_after.fee
            )
            if not matches_loss(self._share):
                self.unknown_reason = "its fee changes with the trades"
                self._share = None
        return self._share


def _bound_fee_by_reversal(venue: Venue, side: int, units: int) -> tuple[float, float] | None:
    """Make a trade, and return the minimum and the maximum fee that its reversal allows."""
    if (forward := venue.market.tried(side, units)) is None:
        return None
    opposite = venue.market.tried(1 - side, forward.taken)
    venue.execute_trade(side, forward)
    reverse = venue.market.tried(1 - side, forward.taken)
    repeat = venue.market.tried(side, units)
    if reverse is None or repeat is None or reverse.paid != forward.taken:
        return None
    loss = 1 - math.sqrt(reverse.taken / forward.paid)
    price_move = abs(forward.taken / forward.paid * repeat.paid / repeat.taken - 1)
    rounding = _estimate_rounding_error(forward)
    max_fee = loss + abs(loss) * price_move  # a price's move refunds some of the fee
    # before the trade could raise a fee
    if opposite is not None and opposite.paid == forward.taken:
        max_fee = min(max_fee, 1 - math.sqrt(opposite.taken / forward.paid))
    return loss - rounding, max_fee + rounding


def _compute_implied_fee(
    reserves: tuple[int, int], side: int, fill: Fill, rounding: int, *, on_output: bool
) -> float:
    """Return a trade's fee in a constant product, if each rounding had cost `rounding` units."""
    x = reserves[side]
    y = reserves[1 - side]
    amount_in = fill.paid
    amount_out = fill.taken + rounding
    if on_output:
        return 1 - (amount_out + rounding) * (x + amount_in) / (y * amount_in)
    return (
        1 - (x * amount_out / (y - amount_out) + rounding) / amount_in
        if amount_out < y
        else -math.inf
    )


def _bound_implied_fee(
    reserves: tuple[int, int], side: int, fill: Fill, *, on_output: bool
) -> tuple[float, float]:
    """Return the minimum and the maximum fee with which a constant product makes a trade."""
    low, high = (
        _compute_implied_fee(reserves, side, fill, rounding, on_output=on_output)
        for rounding in (1, -1)
    )
    return low - 1e-12, high + 1e-12


def _fit_constant_product_fees(market: Market, *, on_output: bool) -> tuple[float, float] | None:
    """The fee in each direction, if trades of several sizes fit a constant product and show it."""
    if not all(market.reserves):
        return None
    if market.is_constant_product:
        return None if market.fee is None or on_output else (market.fee, market.fee)
    fees = []
    for side, reserve in enumerate(market.reserves):
        quotes = (market.tried(side, reserve >> shift) for shift in (1, 3, 6, 10, 13))
        fills = {fill.paid: fill for fill in quotes if fill is not None}
        limits = [
            _bound_implied_fee(market.reserves, side, f, on_output=on_output)
            for f in fills.values()
        ]
        if len(limits) < 2:
            return None
        low = max(bounds[0] for bounds in limits)
        high = min(bounds[1] for bounds in limits)
        middle = (low + high) / 2
        if not 0 <= high - low <= max(1e-5, middle / 10):
            return None
        fees.append(next(n for d in range(20) if low <= (n := round(middle, d)) <= high))
    return fees[0], fees[1]


def _has_asymmetric_fee(market: Market, size: float) -> bool:
    """Whether the two rates are the reserves' ratio less two different round fees."""
    a, b = market.reserves
    if not (a and b):
        return False
    net_bps: list[Any] = [market.rate(0) * a / b * 10_000, market.rate(1) * b / a * 10_000]
    # rounding and price impact of a rate
    tolerance = 40_000 / math.sqrt(size) if size < MIN_EXACT_RESERVE else 0
    return abs(net_bps[0] - net_bps[1]) > tolerance and all(
        0 < n <= 10_000 and n.denominator == 1 for n in net_bps
    )
