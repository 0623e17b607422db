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

Units = tuple[float, float]
"""A fee in units of the token that is paid, and of the token that is bought."""

FINE = 10**7
"""A curve that is no constant product shows its exact fee only with reserves of so many units."""

HINT = 'state it in Trades(..): fee=0.003, fee=("FIELD", 10_000) or fee="METHOD"'


def _as_share(share: float, paid: int, taken: int, *, on_output: bool) -> Units:
    return (0, taken * share / (1 - share)) if on_output else (paid * share, 0)


# ---------------------------------------------------------------------- stated fees


def statement(app: type) -> Trades | None:
    """The declaration with a fee that holds for a class.

    A subclass that overrides a part of the declaring class may have another fee. So it inherits
    only a method's name, and that only with the action that uses the method.
    """
    overridden: set[str] = set()
    for base in app.__mro__:
        trades = next((each for each in vars(base).values() if isinstance(each, Trades)), None)
        if trades is None:
            overridden |= {name for name in vars(base) if not name.startswith("__")}
            continue
        if isinstance(trades.fee, str):
            is_void = trades.fee not in overridden and not overridden.isdisjoint(trades.actions)
        else:
            parts = (name for name in overridden - {"start", "_kind"} if hasattr(base, name))
            is_void = any(parts)
        return None if trades.fee is None or is_void else trades
    return None


class StatedFee:
    """Asks the class for the fee of a trade that is about to be made."""

    def __init__(self, venue: Venue, trades: Trades) -> None:
        """Raises `InvalidInput` if the class lacks the field or the method."""
        self._fee, self.on_output = trades.fee, trades.fee_on == "output"
        app, fee = venue.state.app.plain, trades.fee
        pool, self._name = app.kinds[0], venue.name
        if isinstance(fee, str):
            method = getattr(pool.plain, fee, None)
            if not inspect.isfunction(method) or getattr(method, "is_action", False):
                raise InvalidInput(
                    f"{venue.name} states fee={fee!r:.40}, expected the name of one of its methods",
                    hint=f"for a field, give its scale too: fee=({fee!r:.40}, 10_000)",
                )
            self._roles = self._roles_of(getattr(app.layout.app, fee), fee, app.layout.app)
        elif isinstance(fee, tuple | list):
            if fee[0] not in pool.names:
                raise InvalidInput(
                    f"{venue.name} states its fee in {fee[0]!r:.40}, expected one of its fields: "
                    f"{', '.join(pool.names)}"
                )
            self._at, self._has_hook = pool.names.index(fee[0]), app._has_before  # noqa: SLF001

    def _roles_of(self, method: Callable[..., object], name: str, app: type) -> dict[str, str]:
        """What each parameter without a default gets."""
        hints, roles = get_own_annotations(method), dict[str, str]()
        is_static = isinstance(inspect.getattr_static(app, name), staticmethod)
        for each in [*inspect.signature(method).parameters.values()][not is_static :]:
            hint = hints.get(each.name)
            word = str(getattr(hint, "__name__", hint)).rpartition(".")[2]
            role = "Call" if each.name == "tx" else word
            if each.default is each.empty:
                role = role if role in {"Call", "Token", "bool"} else "amount"
                roles[each.name] = "bought" if role == "Token" and role in roles.values() else role
        if [*roles.values()].count("amount") > 1:
            raise InvalidInput(
                f"{self._name} states its fee with {name}({', '.join(roles)}), expected one amount",
                hint="it may also take tx, and the Token that is paid or a bool: annotate these",
            )
        return roles

    def of(self, venue: Venue, side: int, fill: Fill) -> Units:
        """The fee in the venue's present state. Raises `InvalidInput` if it is no fee."""
        fee = self._fee
        if isinstance(fee, str):
            units = self._asked(venue, fee, side, fill.paid)
            if isinstance(units, int | float) and (self.on_output or units <= fill.paid):
                return (0, units) if self.on_output else (units, 0)
            got, expected = repr(units), f"at most the {fill.paid:,} units that are paid"
        else:
            if isinstance(fee, tuple | list):
                pool = _state(venue).after[0] if self._has_hook else venue.state.pool
                fee = pool.fields[self._at] / fee[1]
            assert fee is not None
            if fee < 1:
                return _as_share(float(fee), fill.paid, fill.taken, on_output=self.on_output)
            got, expected = f"{fee:g}", "a share below 1"
        raise InvalidInput(f"{self._name} states a fee of {got:.40}, expected {expected}")

    def _asked(self, venue: Venue, name: str, side: int, paid: int) -> object:
        tx = _state(venue)
        given = {
            "Call": tx,
            "Token": tx.types[values.Token].read(venue.tokens[side]),
            "bought": tx.types[values.Token].read(venue.tokens[1 - side]),
            "bool": NO if side else YES,
            "amount": Unsigned(paid),
        }
        outer = values.current_plain_call.set(tx)
        try:
            units = getattr(tx.pool, name)(**{n: given[role] for n, role in self._roles.items()})
        except Refusal as refusal:
            said = refusal.error().args[0]
            raise InvalidInput(f"{self._name} cannot state the fee of {paid:,}: {said}") from None
        finally:
            values.current_plain_call.reset(outer)
        return int(units) if isinstance(units, int) else units


def _state(venue: Venue) -> PlainCall:
    """Run the app's `before`, as the next trade will."""
    world, state = venue.world, venue.state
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


def doubt_about(stated: StatedFee, venue: Venue, side: int, units: int) -> str:
    """Say if a trade and its reversal lose much more or less than their stated fees; else ""."""
    venue = venue.copy()
    if (there := venue.market.tried(side, units)) is None:
        return ""
    kept, before = _kept(stated.of(venue, side, there), there), venue.market.rate(side)
    venue.make(side, there)
    if (back := venue.market.tried(1 - side, there.taken)) is None or back.paid != there.taken:
        return ""
    said, lost = (
        1 - kept * _kept(stated.of(venue, 1 - side, back), back),
        1 - back.taken / there.paid,
    )
    # A fee is worth more or less on the way back, by as much as the trade has moved the price.
    least, most = sorted((before, venue.market.rate(side)))
    move = most / least - 1 if least else 1
    if abs(said - lost) <= lost * (0.02 + move) + 2 * _rounding(there):
        return ""
    return f"states fees of {said:.3%} for a trade and its reversal, which lose {lost:.3%}"


def doubt_about_product(stated: StatedFee, venue: Venue) -> str:
    """Say if a constant product, which shows its fee in each direction, takes another; else ""."""
    market = venue.market
    for side, share in enumerate(_product_fees(market, on_output=stated.on_output) or ()):
        if (fill := market.tried(side, market.reserves[side] >> 3)) is not None:
            claimed = 1 - _kept(stated.of(venue, side, fill), fill)
            if abs(claimed - share) > share / 100 + 2 * _rounding(fill):
                return (
                    f"states a fee of {claimed:.3%} for {market.names[side]}, and takes {share:.3%}"
                )
    return ""


def _kept(fee: Units, fill: Fill) -> float:
    return (1 - fee[0] / fill.paid) * fill.taken / (fill.taken + fee[1])


def _rounding(fill: Fill) -> float:
    return 2 / fill.paid + 2 / fill.taken


# ---------------------------------------------------------------------- measured fees


class MeasuredFee:
    """The fee of a class that states none. Each trade must confirm it, or there is no answer.

    A constant product shows the fee in each trade. On any other curve, a trade and its reversal
    must lose what two tiny trades lose.
    """

    def __init__(self, venue: Venue, sizes: tuple[float, float]) -> None:
        """`sizes` has the value of both reserves in units of each token."""
        self._on_output, self._has_changed = False, False
        self._product = _product_fees(venue.market, on_output=False)
        if self._product is None and (found := _product_fees(venue.market, on_output=True)):
            self._product, self._on_output = found, True
        self._share: float | None = None
        (a, b), price = venue.market.reserves, venue.market.price
        self._is_balanced = bool(a and b) and math.isclose(price or 0, b / a, rel_tol=1e-4)
        self.trouble = ""
        """Why the fees are unknown, once they are."""
        self.estimate: tuple[float, float] | None = None
        """The fee and its error, where few units blur it. Of several, the least certain one."""
        self._sizes, self._error = sizes, 0.0
        if self._product is None:
            if _differs_by_direction(venue.market, min(sizes)):
                self.trouble = "its fee depends on the direction"
            elif min(sizes) < FINE:
                self._share = self._estimated(venue)
            else:
                self._try(venue, sizes)

    @property
    def is_assumed(self) -> bool:
        """Whether a reversal shows only the sum of both directions' fees, which is then halved."""
        return self._product is None and not self.trouble and not self._is_balanced

    def _try(self, venue: Venue, sizes: tuple[float, float]) -> None:
        """Find the fee by a trade that can be reversed, since later ones may end at an edge."""
        for part in (1e-3, 1e-4, 1e-5):
            for side in (0, 1):
                trial = venue.copy()
                if (fill := trial.market.tried(side, int(part * sizes[side]))) is not None:
                    rate = float(trial.market.rate(side))
                    self._confirmed(trial, trial.make(side, fill), rate)
                if self._share is not None or self.trouble:
                    return

    def _estimated(self, venue: Venue) -> float | None:
        """The fee that fits reversals of growing sizes, where tiny trades show only roundings."""
        low, high = -1.0, 1.0
        for shift, side in product(range(13, 1, -1), (0, 1)):
            if limits := _reversal_limits(venue.copy(), side, int(self._sizes[side]) >> shift):
                low, high = max(low, limits[0]), min(high, limits[1])
            if high - low < high / 50:
                break
        if low > high:
            self.trouble = "its fee changes with the trades"
        elif high == 1:
            self.trouble = "its reserves have too few units to show the fee"
        else:
            share, self._error = (low + high) / 2, (high - low) / 2
            if self.estimate is None or self._error > self.estimate[1]:
                self.estimate = share, self._error
            return share
        return None

    def of(self, venue: Venue, trade: Trade, rate: float) -> Units | None:
        """The fee of the last trade, before which a tiny one had this `rate`."""
        if self.trouble:
            return None
        paid, taken = trade.quoted.paid, trade.quoted.taken
        if not taken:
            share: float | None = 0.0
        elif self._product is not None:
            share = self._in_product(venue.market, trade)
        else:
            share = self._confirmed(venue, trade, rate)
        if share is None:
            self.trouble = self.trouble or "its trades cannot be reversed to show the fee"
            return None
        fee = _as_share(share, paid, taken, on_output=self._on_output)
        return fee[0] - (paid - trade.paid), fee[1] - (trade.taken - taken)  # a sender's discount

    def _in_product(self, after: Market, trade: Trade) -> float | None:
        side = trade.side
        low, high = _shares(trade.before, side, trade.quoted, on_output=self._on_output)
        assert self._product is not None
        if not low <= self._product[side] <= high:  # a new block may have another fee
            self._product = _product_fees(after, on_output=self._on_output)
        if self._product is None or not low <= self._product[side] <= high:
            self.trouble = "its fee changes with the trades"
            return None
        return _share(trade.before, side, trade.quoted, 0, on_output=self._on_output)

    def _confirmed(self, venue: Venue, trade: Trade, rate: float) -> float | None:
        fill, after = trade.quoted, venue.market
        back = after.tried(1 - trade.side, fill.taken)
        if back is None or back.paid != fill.taken:
            return None if self._has_changed else self._share
        lost = 1 - math.sqrt(back.taken / fill.paid)
        move = abs(1 - fill.taken / fill.paid / rate) if rate else 0

        def fits(share: float | None) -> bool:
            if share is None:
                return False
            blur = 1e-5 + _rounding(fill) + self._error
            return abs(lost - share) <= abs(share) * (0.01 + 2 * move) + blur

        if not fits(self._share):
            self._has_changed = self._share is not None
            self._share = self._estimated(venue) if self.estimate else after.fee
            if not fits(self._share):
                self.trouble, self._share = "its fee changes with the trades", None
        return self._share


def _reversal_limits(venue: Venue, side: int, units: int) -> tuple[float, float] | None:
    """Make a trade, and return the least and the most fee that its reversal allows."""
    if (there := venue.market.tried(side, units)) is None:
        return None
    opposite = venue.market.tried(1 - side, there.taken)
    venue.make(side, there)
    back, further = venue.market.tried(1 - side, there.taken), venue.market.tried(side, units)
    if back is None or further is None or back.paid != there.taken:
        return None
    lost = 1 - math.sqrt(back.taken / there.paid)
    move = abs(there.taken / there.paid * further.paid / further.taken - 1)
    rounding = _rounding(there)
    most = lost + abs(lost) * move  # a price's move refunds some of the fee
    if opposite is not None and opposite.paid == there.taken:  # before the trade could raise a fee
        most = min(most, 1 - math.sqrt(opposite.taken / there.paid))
    return lost - rounding, most + rounding


def _share(
    reserves: tuple[int, int], side: int, fill: Fill, more: int, *, on_output: bool
) -> float:
    """The fee of a trade in a constant product, if each of its roundings had cost `more` units."""
    x, y, paid, taken = reserves[side], reserves[1 - side], fill.paid, fill.taken + more
    if on_output:
        return 1 - (taken + more) * (x + paid) / (y * paid)
    return 1 - (x * taken / (y - taken) + more) / paid if taken < y else -math.inf


def _shares(
    reserves: tuple[int, int], side: int, fill: Fill, *, on_output: bool
) -> tuple[float, float]:
    """The least and the most fee with which a constant product makes a trade."""
    low, high = (_share(reserves, side, fill, more, on_output=on_output) for more in (1, -1))
    return low - 1e-12, high + 1e-12


def _product_fees(market: Market, *, on_output: bool) -> tuple[float, float] | None:
    """The fee in each direction, if trades of several sizes fit a constant product and show it."""
    if not all(market.reserves):
        return None
    if market.is_constant_product:
        return None if market.fee is None or on_output else (market.fee, market.fee)
    found = []
    for side, held in enumerate(market.reserves):
        tried = (market.tried(side, held >> shift) for shift in (1, 3, 6, 10, 13))
        fills = {fill.paid: fill for fill in tried if fill is not None}
        limits = [_shares(market.reserves, side, f, on_output=on_output) for f in fills.values()]
        if len(limits) < 2:
            return None
        low, high = max(each[0] for each in limits), min(each[1] for each in limits)
        middle = (low + high) / 2
        if not 0 <= high - low <= max(1e-5, middle / 10):
            return None
        found.append(next(n for d in range(20) if low <= (n := round(middle, d)) <= high))
    return found[0], found[1]


def _differs_by_direction(market: Market, size: float) -> bool:
    """Whether the two rates are the reserves' ratio less two different round fees."""
    a, b = market.reserves
    if not (a and b):
        return False
    kept: list[Any] = [market.rate(0) * a / b * 10_000, market.rate(1) * b / a * 10_000]
    blur = 40_000 / math.sqrt(size) if size < FINE else 0  # rounding and price impact of a rate
    return abs(kept[0] - kept[1]) > blur and all(
        0 < n <= 10_000 and n.denominator == 1 for n in kept
    )
