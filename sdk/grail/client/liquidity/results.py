"""A provider's positions and quotes, as values, cards and frames."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Any, Self

from grail.client.liquidity.prices import PriceDirection, Range, format_significant
from grail.client.liquidity.terms import (
    ADD,
    COLLECT,
    MAX_SHRINKAGE,
    REMOVE,
    LiquidityTerms,
    limit_payments,
)
from grail.display import Cell, Renderable, Table, format_amount
from grail.display.amounts import Denomination
from grail.display.frames import frame_of
from grail.display.key_figures import abbreviate_id
from grail.display.trade_figures import render_amount, render_trade
from grail.markup import Html, card
from grail.protocol.charms.app import Contract
from grail.user_input.basis_points import PER_WHOLE
from grail.user_input.quantities import SLIPPAGE

_VERBS = {ADD: "add liquidity", REMOVE: "remove liquidity", COLLECT: "collect fees"}

_AMOUNT_LABELS = "shares", "you pay at most", "leaving at once returns"


@dataclass(frozen=True, repr=False, kw_only=True)
class _InPool(Renderable):
    """Shares or a range, at one price of a pool. `_rate` and `_rates` are in units per unit."""

    pool: Contract
    size: int
    share: float | None
    _pool_name: str
    _tokens: tuple[Denomination, ...]
    _direction: PriceDirection
    _rate: float | None
    _rates: Range | None

    @property
    def price(self) -> float | None:
        """The pool's price. None for a pool with shares that does not trade."""
        return None if self._rate is None else self._direction.convert(self._rate)

    @property
    def prices(self) -> Range | None:
        """The range after the pool's rounding. An open end is 0 or infinity. None for shares."""
        return None if self._rates is None else self._direction.convert_range(self._rates)

    @property
    def price_unit(self) -> str:
        """The unit of `price` and `prices`, such as `USD per BTC`. They count whole tokens."""
        return self._direction.unit

    @property
    def in_range(self) -> bool | None:
        """Whether the range has the pool's price, and so earns fees. None for shares."""
        if self._rates is None or self._rate is None:
            return None
        return self._rates[0] <= self._rate < self._rates[1]

    def flip(self) -> Self:
        """Return a copy whose prices are in the other direction."""
        return replace(self, _direction=self._direction.flip())

    def to_frame(self) -> Any:
        """A pandas DataFrame with one row. Amounts are in units."""
        return frame_of([self._as_row()])

    def _as_row(self) -> dict[str, Any]:
        row: dict[str, Any] = {"price": self.price, "price_unit": self.price_unit}
        if self.prices is None:
            return row | {"shares": self.size, "share": self.share}
        return row | {"low": self.prices[0], "high": self.prices[1], "in_range": self.in_range}

    def _common_as_dict(self) -> dict[str, Any]:
        prices = self.prices and [end if 0 < end < math.inf else None for end in self.prices]
        values = {"size": self.size, "share": self.share, "prices": prices}
        return values | {name: getattr(self, name) for name in ("in_range", "price", "price_unit")}

    def _format_amounts(self, amounts: dict[str, int]) -> str:
        return " and ".join(map(format_amount, map(abs, amounts.values()), self._tokens))

    def _format_place(self) -> dict[str, str]:
        """Return the rows for the range or the shares."""
        if self._rates is None:
            return {"shares": f"{self.size:,}", "share of the pool": _format_share(self.share)}
        return {"range": self._direction.format_range(self._rates), "status": self._format_status()}

    def _format_status(self) -> str:
        return {True: "in range", False: "out of range", None: ""}[self.in_range]

    def _format_price(self) -> str:
        return "none" if self._rate is None else self._direction.format_price(self._rate)

    def _render_heading(self, title: str, note: str = "") -> Html:
        status = card.badge(self._format_status(), "good" if self.in_range else "")
        return card.heading(title, card.badge(abbreviate_id(self._pool_name)), status, note=note)

    def _render_place(self) -> Html:
        rows = (row for row in self._format_place().items() if row[0] != "status")
        price = card.figure("Pool price", "none")
        if self.price is not None:
            price = card.figure("Pool price", format_significant(self.price), self.price_unit)
        return card.figures(price, *(card.figure(name.capitalize(), n) for name, n in rows))


@dataclass(frozen=True, repr=False, kw_only=True)
class LiquidityPosition(_InPool):
    """What a wallet has in a pool: its shares, or one range. Amounts are in units, by token.

    - `id`: the number of a range. None for shares.
    - `amounts`: what leaving now pays, without `fees`. None if that is rejected; see `problem`.
    - `fees`: what collecting now pays. None if the pool pays fees only as a part of `amounts`.
    - `size`: the shares, or the pool's own measure of a range's liquidity.
    - `share`: the wallet's part of all shares, from 0 to 1. None for a range.
    """

    id: int | None
    amounts: dict[str, int] | None
    fees: dict[str, int] | None
    problem: str

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON. An open end of `prices` is None."""
        values = {"id": self.id, "amounts": self.amounts, "fees": self.fees}
        return values | self._common_as_dict() | {"problem": self.problem}

    def _as_row(self) -> dict[str, Any]:
        amounts = {f"amount {name}": units for name, units in (self.amounts or {}).items()}
        fees = {f"fees {name}": units for name, units in (self.fees or {}).items()}
        return ({} if self.id is None else {"id": self.id}) | super()._as_row() | amounts | fees

    def _format_cells(self) -> dict[str, str]:
        worth = "unknown" if self.amounts is None else self._format_amounts(self.amounts)
        fees = {} if self.fees is None else {"unpaid fees": self._format_amounts(self.fees)}
        return self._format_place() | {"worth": worth} | fees

    def _format_name(self) -> str:
        return "Shares" if self.id is None else f"Position {self.id}"

    def _title(self) -> str:
        return f"{self._format_name()} in {self._pool_name}\n{self.problem}".rstrip()

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [*self._format_cells().items(), ("pool price", self._format_price())]

    def _render_card(self) -> Iterator[Html]:
        yield self._render_heading(self._format_name())
        if self.problem:
            yield card.notice("", self.problem)
        for label, amounts in ("Worth", self.amounts), ("Unpaid fees", self.fees):
            if amounts is not None:
                quantities = map(render_amount, amounts.values(), self._tokens)
                yield card.figures(*(card.figure(label, each) for each in quantities))
        yield self._render_place()


class LiquidityPositions(Table, list[LiquidityPosition]):
    """A wallet's positions in one pool. It is a list, and shows itself as a table."""

    def __init__(self, positions: Iterable[LiquidityPosition] = ()) -> None:
        super().__init__(positions)

    def flip(self) -> LiquidityPositions:
        """Return a copy whose prices are in the other direction."""
        return LiquidityPositions(position.flip() for position in self)

    def to_frame(self) -> Any:
        """A pandas DataFrame with a row for each position. Amounts are in units."""
        return frame_of([position._as_row() for position in self])  # noqa: SLF001 -- this module's

    def _title(self) -> str:
        if not self:
            return "no liquidity"
        price = self[0]._format_price()  # noqa: SLF001 -- this module's
        heading = f"Liquidity in {self[0]._pool_name}\npool price: {price}"  # noqa: SLF001
        problems = dict.fromkeys(position.problem for position in self if position.problem)
        return "\n".join([heading, *problems])

    def _list_cells(self, position: LiquidityPosition) -> dict[str, str]:
        name = {} if position.id is None else {"position": str(position.id)}
        return name | position._format_cells()  # noqa: SLF001 -- this module's

    def _head(self) -> Sequence[str]:
        return list(self._list_cells(self[0])) if self else []

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [list(self._list_cells(position).values()) for position in self]


@dataclass(frozen=True, repr=False, kw_only=True)
class LiquidityQuote(_InPool):
    """What adding or removing would do now. Pass it to the wallet instead of the pool.

    - `gets`: units by token; negative for what the wallet pays.
    - `returns`: what leaving right after a deposit would pay. None if the pool rejects that.
    - `size`, `share`: the shares and their part of the pool, or a range's liquidity and None.
    - `max_in`: the most units that a deposit pays of each token, at any `slippage`.
    - `price_impact`: the part of its worth that a deposit loses, with fees, when traders restore
      the pool's price. None if the deposit has the pool's mix, and so does not move the price.
    - `warning`: says so if the call loses over 1 %, or leaving is locked.
    - `loss_warning`: states a loss for which the call would be rejected without this quote.
    - `loss_bps`: that loss in basis points. None if it is unknown, as at an unconfirmed price.
    - `action`, `arguments`: the pool's own call. The wallet computes it again when it sends.
    - `terms`: what the call is held to.
    """

    gets: dict[str, int]
    returns: dict[str, int] | None
    warning: str
    action: str
    arguments: tuple[int, ...]
    terms: LiquidityTerms
    _is_on_fork: bool
    price_impact: float | None = None
    loss_warning: str = ""
    loss_bps: int | None = None

    @property
    def max_in(self) -> dict[str, int] | None:
        """The most units that a deposit pays, by token. None for a removal."""
        if self.what != ADD:
            return None
        return dict(zip(self.gets, limit_payments(self.terms, SLIPPAGE), strict=True))

    @property
    def what(self) -> str:
        """The kind of call, as its receipt names it."""
        return self.terms.what

    @property
    def position(self) -> int | None:
        """The id of the range that would change. None for shares, and for a new range."""
        return self.terms.position

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON. An open end of `prices` is None."""
        values = {"what": self.what, "gets": self.gets, "position": self.position}
        notes = {"returns": self.returns, "warning": self.warning, "terms": self.terms.encode()}
        losses = {name: getattr(self, name) for name in ("max_in", "price_impact", "loss_warning")}
        return values | self._common_as_dict() | losses | notes

    def _as_row(self) -> dict[str, Any]:
        gets = {f"gets {name}": units for name, units in self.gets.items()}
        returns = {f"returns {name}": units for name, units in (self.returns or {}).items()}
        return {"what": self.what} | super()._as_row() | gets | returns

    def _format_name(self) -> str:
        position = "" if self.position is None else f", position {self.position}"
        return f"Quote: {_VERBS[self.what]}{position}"

    def _list_flows(self) -> list[tuple[int, Denomination]]:
        return [pair for pair in zip(self.gets.values(), self._tokens, strict=True) if pair[0]]

    def _title(self) -> str:
        return f"{self._format_name()} ({self._pool_name})\n{self.warning}".rstrip()

    def _rows(self) -> Sequence[Sequence[Cell]]:
        flows = [
            ("you pay" if units < 0 else "you get", format_amount(abs(units), token))
            for units, token in self._list_flows()
        ]
        price = "pool price", self._format_price()
        return [*flows, price, *self._format_place().items(), *self._format_notes()]

    def format_card_rows(self, slippage: int) -> list[tuple[str, str]]:
        """Return the rows for a card that shows the amounts and their limits itself."""
        place = self._format_place()
        if self._rate is not None:
            place["pool price"] = self._direction.format_price(self._rate, is_typable=True)
        if self._rates is not None:
            place["range"] = self._direction.format_range(self._rates, is_typable=True)
        rows = [*place.items()]
        if self.what == ADD and self._rates is not None:
            part = 1 - max(MAX_SHRINKAGE, Fraction(slippage, PER_WHOLE))
            rows.append(("if the price moves", f"at least {float(100 * part):g} % goes in"))
        rows += self._format_notes()
        return [row for row in rows if row[0] not in _AMOUNT_LABELS]

    def compute_worst_gets(self, slippage: int) -> dict[str, int]:
        """Return `gets` at the limit of a slippage in basis points."""
        if self.what == ADD:
            limits = limit_payments(self.terms, slippage)
            rows = zip(self.gets.items(), self.terms.gets, limits, strict=True)
            return {name: units - cost - limit for (name, units), cost, limit in rows}
        tolerance = slippage / PER_WHOLE
        parts = [1 - Fraction(slippage, PER_WHOLE)] * 2
        if self._rates is not None and self._rate is not None:
            # The mix of a range shifts far more than the price does.
            now = _compute_range_amounts(self._rates, self._rate)
            first, _ = _compute_range_amounts(self._rates, self._rate * (1 + tolerance))
            _, second = _compute_range_amounts(self._rates, self._rate * (1 - tolerance))
            for side, worst in enumerate((first, second)):
                if now[side]:
                    parts[side] = min(parts[side], Fraction(worst / now[side]))
        pairs = zip(self.gets.items(), parts, strict=True)
        return {name: math.floor(units * part) for (name, units), part in pairs}

    def _format_notes(self) -> list[tuple[str, str]]:
        pairs = zip(self.gets.items(), self.terms.gets, strict=True)
        fees = {name: units - cost for (name, units), cost in pairs}
        rows = (
            [("after collected fees of", self._format_amounts(fees))] if any(fees.values()) else []
        )
        max_in = self.max_in
        if max_in is not None and [*max_in.values()] != [-units for units in self.terms.gets]:
            rows.append(("you pay at most", self._format_amounts(max_in)))
        rows += self._format_impact_rows()
        if self.returns is not None:
            rows.append(("leaving at once returns", self._format_amounts(self.returns)))
        return rows

    def _format_impact_rows(self) -> list[tuple[str, str]]:
        if self.price_impact is None:
            return []
        return [("price impact", f"{100 * self.price_impact:.2f} %, with the pool's fee")]

    def format_receipt_rows(self) -> list[tuple[str, str]]:
        """Return the rows that a receipt adds to its amounts: the range, or the price impact."""
        if self._rates is None:
            return self._format_impact_rows()
        return [("range", self._direction.format_range(self._rates))]

    def _render_card(self) -> Iterator[Html]:
        call = _VERBS[self.what].replace(" ", "_")
        note = card.prose(f"Nothing is sent until `wallet.{call}(quote)`.")
        yield self._render_heading(self._format_name(), note)
        if self.warning:
            yield card.notice("", self.warning)
        yield render_trade(self._list_flows())
        yield self._render_place()
        if rows := self._format_notes():
            yield card.pad(card.pairs(rows))


def _compute_range_amounts(rates: Range, rate: float) -> tuple[float, float]:
    """Return the tokens of one unit of a range's liquidity (Uniswap v3 whitepaper, 6.29, 6.30)."""
    low, high = map(math.sqrt, rates)
    root = min(max(math.sqrt(rate), low), high)
    return 1 / root - 1 / high if root else math.inf, root - low


def _format_share(share: float | None) -> str:
    return f"{format_significant(100 * share, 4) if share else 0} %"
