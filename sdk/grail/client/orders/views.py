"""The orders of a desk as users see them. Amounts are in the smallest units."""

from __future__ import annotations

import math
import warnings
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from decimal import ROUND_CEILING, ROUND_FLOOR, Context
from fractions import Fraction
from typing import Any, Literal, NamedTuple

from grail.display import Cell, Id, Listed, Renderable, format_amount
from grail.display.amounts import Denomination, Denominations, PriceScale, to_whole_tokens
from grail.display.frames import make_frame
from grail.display.key_figures import format_decimal_figure
from grail.draft.escrow import SERVICE_MARGIN
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.types import OutPoint
from grail.wallet.named_values import OwnerName, label_owner

State = Literal["open", "filled", "refunded", "cancelled", "taken back", "undone", "unknown"]

STATES_BY_ACTION: dict[str, State] = {"fill": "filled", "refund": "refunded", "cancel": "cancelled"}

MIN_TIP = 500
"""The fewest sats for which a keeper works by default."""

MIN_ROUNDED_UNITS = 100
"""With a smaller minimum, one unit changes an order's price by over 1 %, so it is shown exactly."""

MAX_PRICE_DIGITS = 12


class Direction(NamedTuple):
    """What an order sells and buys. `side` is the index of `token` in the exchange's pair."""

    token: App
    side: int
    sold: Denomination
    bought: Denomination

    def with_btc(self) -> Direction:
        """Count zkBTC in BTC."""
        tokens = Denominations({token.name: token.decimals for token in (self.sold, self.bought)})
        sold, bought = tokens.with_btc().get_pair(self.sold.name, self.bought.name)
        return self._replace(sold=sold, bought=bought)

    def format_price(self, amount_in: int, amount_out: int, *, is_inverted: bool = False) -> str:
        """Format a trade's price in the pair's second token, or if `is_inverted` in its first."""
        price, unit = self._compute_price(amount_in, amount_out, is_inverted=is_inverted)
        return "any" if price is None else f"{format_decimal_figure(price)} {unit}"

    def format_limit_price(self, amount_in: int, least: int, *, is_inverted: bool = False) -> str:
        """Format the roundest price that gives this minimum, since that is what a user has typed.

        An order stores only its minimum, which is rounded up to a whole unit.
        """
        exact, unit = self._compute_price(amount_in, least, is_inverted=is_inverted)
        if exact is None or least < MIN_ROUNDED_UNITS:
            return self.format_price(amount_in, least, is_inverted=is_inverted)
        looser, _ = self._compute_price(amount_in, least - 1, is_inverted=is_inverted)
        assert looser is not None
        rounding = ROUND_CEILING if looser > exact else ROUND_FLOOR
        for digits in range(1, MAX_PRICE_DIGITS):
            context = Context(prec=digits, rounding=rounding)
            price = Fraction(context.divide(exact.numerator, exact.denominator))
            if abs(price - exact) < abs(looser - exact):
                return f"{format_decimal_figure(price)} {unit}"
        return f"{format_decimal_figure(exact)} {unit}"

    def _compute_price(
        self, amount_in: int, amount_out: int, *, is_inverted: bool
    ) -> tuple[Fraction | None, str]:
        legs = (self.sold, amount_in), (self.bought, amount_out)
        base_leg = self.side ^ is_inverted
        (base, base_units), (quote, quote_units) = legs[base_leg], legs[1 - base_leg]
        scale = PriceScale.from_pair(base, quote)
        if not base_units:
            return None, scale.symbol
        price = Fraction(quote_units * scale.base.scale, base_units * scale.quote.scale)
        return price, scale.symbol


class _StatusFields(NamedTuple):
    state: State
    amount_out: int = 0


class OrderStatus(Renderable, _StatusFields):
    """A tuple of an order's `state`, and the `amount_out` that its fill has paid.

    The state is "open", "filled", "refunded", "cancelled" or "taken back". It is "undone" if the
    network no longer has the order's transaction. It is "unknown" if this machine cannot tell
    whether a fee bump has replaced that transaction. With these two, `order` is None.
    """

    order: PlacedOrder | None = None

    def _title(self) -> str:
        return f"order: {self.order.format_state() if self.order else self.state}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self.order._rows() if self.order else ()  # noqa: SLF001 -- a class of this module


@dataclass(frozen=True, repr=False)
class PlacedOrder(Renderable):
    """An order as it was at the block `height`. Its id is its outpoint, `handle`.

    - `amount_in`, `least`: the units that it sells, and the minimum that it accepts for them.
    - `expires`: the block with which fills end and refunds begin.
    - `take_back_at`: the first block for a take-back; None while the order is in no block.
    - `is_well_formed`: False unless it holds exactly one of the pair's tokens. No fill takes it.
    - `quote`: what the exchange pays for an open order now; 0 if it does not take the whole amount.
    - `is_price_inverted`: whether its price was typed here, in the pair's first token.
    - `is_at_earlier_desk`: whether a later desk has replaced its desk on this machine.
    - `funding`: the first input of its transaction on a chain, which a fee bump spends too.
    """

    handle: OutPoint
    owner: OwnerName
    direction: Direction
    amount_in: int
    least: int
    expires: int
    tip: int
    take_back_at: int | None
    is_well_formed: bool
    height: int = field(compare=False)
    state: State = "open"
    amount_out: int = 0
    quote: int | None = field(default=None, compare=False)
    is_price_inverted: bool = field(default=False, compare=False)
    is_at_earlier_desk: bool = field(default=False, compare=False)
    funding: OutPoint | None = field(default=None, compare=False)

    @property
    def status(self) -> OrderStatus:
        """The order's state and output."""
        status = OrderStatus(self.state, self.amount_out)
        status.order = self
        return status

    @property
    def is_expired(self) -> bool:
        """Whether the block `expires` is mined."""
        return self.expires <= self.height

    @property
    def cancel_until(self) -> int | None:
        """The last block for which the operators sign its fill, refund or cancel."""
        return None if self.take_back_at is None else self.take_back_at - SERVICE_MARGIN

    def is_served(self, height: int) -> bool:
        """Whether the operators would settle the order while this is the newest block."""
        return self.cancel_until is not None and height < self.cancel_until

    def needs_take_back(self) -> bool:
        """Whether a cancel must be a take-back. Raises `InvalidInput` if neither is possible."""
        if self.state in ("filled", "refunded"):
            raise InvalidInput(
                f"this order is no longer open: it was {self.format_state()}",
                hint="its tokens are in its owner's wallet",
            )
        if self.state != "open":  # the same call again, which its idempotency key may recognize
            return self.state == "taken back"
        if self.take_back_at is None or self.is_served(self.height):
            return False
        if self.height + 1 < self.take_back_at:
            raise InvalidInput(
                f"the operators no longer cancel this order, and it can be taken back from height "
                f"{self.take_back_at:,}; the next block is {self.height + 1:,}",
                hint="cancel it again at that height. Nobody can take its tokens meanwhile",
            )
        return True

    def format_state(self) -> str:
        """Describe the state in a few words, such as `filled for 5 USD`."""
        if self.state == "filled":
            return f"filled for {format_amount(self.amount_out, self.direction.bought)}"
        if self.state != "open":
            return self.state
        if self.take_back_at is None:
            return "open, in no block yet"
        if self.is_expired:
            return "open, expired"
        return "open" if self.is_well_formed else "open, but it does not sell exactly one token"

    @property
    def reason(self) -> str:
        """Why an open order is not filled, as far as its owner can know; else ""."""
        if self.quote is None:
            return ""
        if self.height + 2 > self.expires:  # as in the rules
            return "too late for a fill: cancel it, or wait for a keeper's refund"
        if not self.quote:
            return "the exchange does not take this amount now"
        if self.quote < self.least:
            return "waits for a better price"
        if self.take_back_at is None:
            return "the price is good, but it waits for a block"
        if self.tip < MIN_TIP:
            return f"the price is good, but keepers usually ignore a tip under {MIN_TIP} sats"
        keeper = "keeper of its earlier desk" if self.is_at_earlier_desk else "keeper"
        return f"the price is good, but no {keeper} has filled it yet"

    def format_price(self, amount_out: int | None) -> str:
        """Format the price that this output means, in the direction of the order's typed price."""
        if not amount_out:
            return ""
        is_inverted = self.is_price_inverted
        return self.direction.format_price(self.amount_in, amount_out, is_inverted=is_inverted)

    def format_limit_price(self) -> str:
        """Format the order's limit as its owner has probably typed it."""
        is_inverted = self.is_price_inverted
        price = self.direction.format_limit_price(
            self.amount_in, self.least, is_inverted=is_inverted
        )
        return price if self.least else "any"

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        numbers = "amount_in", "amount_out", "expires", "tip", "cancel_until", "take_back_at"
        return {
            "id": str(self.handle),
            "owner": str(self.owner),
            "state": self.state,
            "sells": self.direction.sold.name,
            "buys": self.direction.bought.name,
            "min_out": self.least,
            **{name: getattr(self, name) for name in numbers},
            "quote": self.quote,
            "reason": self.reason,
        }

    def _title(self) -> str:
        return f"order: {self.format_state()}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        cells = _format_cells(self)
        del cells["state"]  # the title has it
        rows: list[Sequence[Cell]] = [(label, text) for label, text in cells.items() if text]
        if self.state == "open" and self.take_back_at is not None:
            rows.append(("cancel", f"until block {self.cancel_until:,}"))
            rows.append(("take back", f"from block {self.take_back_at:,}"))
        return [*rows, ("id", Id(str(self.handle)))]


_FRAME_COLUMNS = "owner", "sells", "minimum out", "limit price", "expires", "tip", "state"
"""The text columns with which a frame begins. Programs look them up by these labels."""

_COLUMNS = *_FRAME_COLUMNS[:4], "price now", *_FRAME_COLUMNS[4:], "reason"

_VALUE_COLUMNS = (
    *("amount_in", "min_out", "amount_out", "quote", "limit_price", "price_now"),
    *("expires_at", "tip_sats", "sold_token", "bought_token", "status", "reason", "id"),
)


def _format_cells(order: PlacedOrder) -> dict[str, str]:
    texts = (
        str(label_owner(order.owner)),
        format_amount(order.amount_in, order.direction.sold),
        format_amount(order.least, order.direction.bought),
        order.format_price(order.least) or "any",
        order.format_price(order.quote),
        f"block {order.expires:,}",
        format_amount(order.tip),
        order.format_state(),
        order.reason,
    )
    return dict(zip(_COLUMNS, texts, strict=True))


def _list_frame_values(order: PlacedOrder, *, whole_tokens: bool) -> list[object]:
    """Return the values of `_VALUE_COLUMNS`."""
    direction = order.direction.with_btc()

    def scale(units: int, token: Denomination) -> float:
        return to_whole_tokens(units, token) if whole_tokens else units

    amount_in = scale(order.amount_in, direction.sold)
    min_out, amount_out, quote = (
        None if units is None else scale(units, direction.bought)
        for units in (order.least, order.amount_out, order.quote)
    )

    def compute_price(output: float | None) -> float:
        if not output or not amount_in:
            return math.nan
        return amount_in / output if direction.side else output / amount_in

    numbers = amount_in, min_out, amount_out, quote, compute_price(min_out), compute_price(quote)
    tokens = direction.sold.name, direction.bought.name
    return [
        *numbers,
        order.expires,
        order.tip,
        *tokens,
        order.state,
        order.reason,
        str(order.handle),
    ]


class OrderList(Listed[PlacedOrder]):
    """A list of orders that displays as a table."""

    def __init__(self, title: str, orders: Iterable[PlacedOrder]) -> None:
        super().__init__(title, _COLUMNS, lambda order: [*_format_cells(order).values()], orders)

    def __reduce__(self) -> tuple[Any, ...]:
        return OrderList, (self._said[0], [*self])

    def to_frame(self, *, whole_tokens: bool = False) -> Any:
        """A pandas DataFrame with each order's texts, and then its numbers, such as `amount_out`.

        Amounts are in the smallest units, or in `whole_tokens`. `limit_price` and `price_now` are
        their ratios, in the pair's second token. Raises `Unavailable` without pandas.
        """
        texts = [[cells[label] for label in _FRAME_COLUMNS] for cells in map(_format_cells, self)]
        rows = [_list_frame_values(order, whole_tokens=whole_tokens) for order in self]
        columns = {
            label: [row[index] for row in rows] for index, label in enumerate(_VALUE_COLUMNS)
        }
        return make_frame(_FRAME_COLUMNS, texts, columns)


class OrderCancellation(Renderable):
    """A request to cancel an order of the desk `app`. It warns if no wallet ever gets it."""

    def __init__(self, app: Any, order: object) -> None:
        self.app = app
        self._order = order
        self._is_noticed = False

    def accept(self) -> object:
        """Return the order as the user gave it, for the wallet that sends the request."""
        self._is_noticed = True
        return self._order

    def _mark_as_used(self) -> None:
        self._is_noticed = True

    def _title(self) -> str:
        self._is_noticed = True
        return "a cancel does nothing until a wallet sends it: alice.use(desk.cancel(order))"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return ()

    def __del__(self) -> None:
        if not self._is_noticed:
            warnings.warn(self._title(), RuntimeWarning, stacklevel=2)
