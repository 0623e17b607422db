"""A new order for a desk: what the user has asked for, and the limit and expiry that follow."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field, replace
from fractions import Fraction
from math import ceil
from typing import Any, TypedDict

from grail import codec
from grail.bitcoin.addresses import MAX_RECOVERY
from grail.client.arguments.call_options import read_slippage
from grail.client.orders.views import Direction
from grail.contract.app_class.utxo_classes import SATS
from grail.display import Renderable, format_amount
from grail.draft.app_call import MAX_AMOUNT
from grail.draft.escrow import DEFAULT_RECOVERY_DELAY, SERVICE_MARGIN, check_delay
from grail.errors import GrailError, InvalidInput, LimitMissed, Refused, WrongArguments
from grail.payments.prepared_call import PreparedCall
from grail.protocol.charms.app import App
from grail.user_input.quantities import MAX, is_max_word, read_optional_limit, split_amount
from grail.user_input.short_repr import format_input
from grail.wallet.amount_reader import find_price_token, parse_exchange_rate, read_units
from grail.wallet.names import Labels
from grail.wire import read

MARKET_BLOCKS, LIMIT_BLOCKS = 144, 1_008
"""The default number of blocks in which a market order, and a limit order, can be filled."""

DEFAULT_TIP = 1_500
"""The default sats for an order's keeper."""

REFUND_MARGIN = 2 * SERVICE_MARGIN
"""The minimum of blocks from an order's last fill to its take-back. About half allow a refund."""


class OrderOptions(TypedDict, total=False):
    """The options of `OrderDesk.sell`. None selects the default."""

    min_out: int | str | None
    price: str | None
    slippage: int | str | None
    blocks: int | None
    tip: int | str | None
    delay: int | None


@dataclass(frozen=True)
class OrderRequest:
    """The user's arguments as numbers. They identify a repeat, which has another quote and height.

    A market order has no `min_out`, or 0 to accept any price impact. `blocks` and `delay` are None
    unless the user has chosen them.

    - `rate`: the user's `price`, as the units bought for one unit sold.
    - `is_price_inverted`: whether that price was typed in the first token of the exchange's pair.
    - `is_max`: whether the amount is "max". `amount_in` is then 0 until `with_amount`.
    - `is_minimum_bare`: whether the user gave `min_out` without a unit.
    """

    amount_in: int
    min_out: int | None
    slippage: int
    tip: int
    blocks: int | None
    delay: int | None
    rate: Fraction | None = None
    is_price_inverted: bool = False
    is_max: bool = False
    is_minimum_bare: bool = False

    def __post_init__(self) -> None:
        _check_range("amount", self.amount_in, 0 if self.is_max else 1, MAX_AMOUNT)
        _check_range("tip", self.tip, 0, MAX_AMOUNT)
        if self.min_out is not None:
            _check_range("min_out", self.min_out, 0, MAX_AMOUNT)
        if self.delay is None:
            _check_range("blocks", self.lifetime, 1, MAX_RECOVERY - DEFAULT_RECOVERY_DELAY - 1)
        else:
            check_delay(self.delay)
            hint = (
                f"the delay must exceed the order's lifetime in blocks by at least {REFUND_MARGIN}"
            )
            _check_range("blocks", self.lifetime, 1, self.delay - REFUND_MARGIN, hint)

    @classmethod
    def from_arguments(
        cls, labels: Labels, pair: Sequence[App], side: int, size: int | str, options: OrderOptions
    ) -> OrderRequest:
        """Read the arguments of `OrderDesk.sell` for `pair[side]`. Raises `InvalidInput`."""
        sold, bought = pair[side], pair[1 - side]
        limits = [key for key in ("min_out", "price", "slippage") if options.get(key) is not None]
        if len(limits) > 1:
            raise InvalidInput(
                f"got {' and '.join(limits)}, expected one limit",
                hint="a limit order has a minimum output or a price; a market order has a slippage",
            )
        is_max = is_max_word(size)
        amount_in = 0 if is_max else read_units(labels, size, sold)
        min_out, price, tip = options.get("min_out"), options.get("price"), options.get("tip")
        request = cls(
            amount_in,
            None if min_out is None else read_units(labels, min_out, bought),
            read_slippage(options.get("slippage")),
            DEFAULT_TIP if tip is None else read_units(labels, tip, None),
            read_optional_limit(options.get("blocks"), "blocks"),
            read_optional_limit(options.get("delay"), "blocks"),
            None if price is None else parse_exchange_rate(labels, price, sold, bought),
            price is not None and find_price_token(labels, price, pair) == pair[0],
            is_max,
            min_out is not None and split_amount(min_out) is None,
        )
        return request if is_max else request.with_amount(amount_in)

    def with_amount(self, units: int) -> OrderRequest:
        """Return the request for so many units. The minimum that a price gives follows them."""
        min_out = self.min_out if self.rate is None else ceil(units * self.rate)
        return replace(self, amount_in=units, min_out=min_out)

    @property
    def is_market(self) -> bool:
        """Whether the user has stated no limit."""
        return not self.min_out and self.rate is None

    @property
    def written_amount(self) -> int | str:
        """The amount that identifies the order. For "max", a repeat would find another number."""
        return MAX if self.is_max else self.amount_in

    @property
    def identity(self) -> list[object]:
        """The arguments that a repeat has too. Stored calls have this form."""
        minimum = str(self.rate) if self.is_max and self.rate else self.min_out
        return [self.written_amount, minimum, self.slippage, self.tip, self.blocks, self.delay]

    @property
    def lifetime(self) -> int:
        """The number of blocks that can have the order's fill. A short delay cuts the default."""
        if self.blocks is not None:
            return self.blocks
        default = MARKET_BLOCKS if self.is_market else LIMIT_BLOCKS
        return default if self.delay is None else min(default, self.delay - REFUND_MARGIN)


def _check_range(name: str, value: int, low: int, high: int, hint: str = "") -> None:
    if not low <= value <= high:
        raise InvalidInput(f"{name}: got {value:,}, expected {low:,} to {high:,}", hint=hint)


@dataclass(frozen=True, repr=False)
class OrderTerms(Renderable):
    """An order for `wallet.place`, written at the block `height` for the desk `app`.

    An order for "max" gets its amount and its limit, `least`, from the wallet that places it.
    Only that wallet knows whether the order is a repeat, so it raises the `price_error`.
    """

    app: Any
    direction: Direction
    request: OrderRequest
    least: int
    height: int
    price_error: GrailError | None = field(default=None, compare=False)

    @property
    def expires(self) -> int:
        """The block with which fills end and refunds begin.

        The order itself takes the next block. The rules keep one more as a margin, since a keeper
        may show them an old height.
        """
        return self.height + 2 + self.request.lifetime

    @property
    def deadline(self) -> int:
        """The last block for the order itself that leaves one for its fill."""
        return self.expires - 2

    @property
    def delay(self) -> int:
        """The blocks from the order's confirmation until its owner can take it back alone."""
        return self.request.delay or self.request.lifetime + 1 + DEFAULT_RECOVERY_DELAY

    @property
    def holding(self) -> dict[Any, int]:
        """What the order's escrow holds."""
        return {self.direction.token: self.request.amount_in, SATS: self.request.tip}

    @property
    def fields(self) -> dict[str, int]:
        """The fields of the order's escrow."""
        return {"least": self.least, "expires": self.expires}

    @property
    def identity(self) -> list[object]:
        """What a repeat of this order has in common with it."""
        return [bytes(self.app.contract), str(self.direction.token), *self.request.identity]

    def with_place_arguments(
        self, holding: object, fields: Mapping[str, object], delay: int | None
    ) -> OrderTerms:
        """Apply the further arguments of `place`. Raises `InvalidInput` for all but `delay`."""
        if holding is not None or fields:
            raise WrongArguments(
                f"got {', '.join(fields) or format_input(holding, 40)}, "
                "but the order already includes its terms",
                hint="pass the amount and the limit to desk.sell(...)",
            )
        if delay is None:
            return self
        return replace(
            self, request=replace(self.request, delay=read_optional_limit(delay, "blocks"))
        )

    def check_price(self) -> None:
        """Raise `Refused` (PriceUnfair) or `InvalidInput` for a mistaken price or limit."""
        if self.price_error is not None:
            raise copy(self.price_error)  # each caller may add to its message

    def check_not_expired(self, height: int) -> None:
        """Raise `LimitMissed` if no block is left for a fill: placing it would waste the tip."""
        if height >= self.deadline:
            raise LimitMissed(
                "StaleTip",
                f"the order expires with block {self.expires:,}, and the next is {height + 1:,}: "
                "no block is left for a fill",
                is_deadline=True,
                hint="nothing was sent. Create a new order if you accept the current terms",
            )

    # ---- a watch-only wallet's PSBTs. The terms are their own `QuoteLimit`.

    def encode(self) -> bytes:
        """Return what a repeat of the request must keep."""
        amounts = [self.request.amount_in] if self.request.is_max else []
        return codec.encode([self.least, self.height, *amounts])

    def with_first_limit(self, first: bytes) -> OrderTerms:
        """Return these terms with an encoded expiry, and its limit if that is for this amount."""
        least, height, *amounts = read(tuple[int, ...], codec.decode(first), "an order's limit")
        if amounts not in ([], [self.request.amount_in]):
            return replace(self, height=height)  # and `check` rejects the PSBT
        error = self.find_outdated_limit_error(least)
        return replace(self, least=least, height=height, price_error=error)

    def find_outdated_limit_error(self, least: int) -> Refused | None:
        """Return the error for a repeat whose first limit is over a tenth below this one."""
        if 10 * least >= 9 * self.least:
            return None
        bought = self.direction.bought
        error = Refused(
            "PriceUnfair",
            "not sent: this order was prepared before, "
            f"with a minimum of {format_amount(least, bought)}. "
            f"A new one would ask for {format_amount(self.least, bought)}, "
            "and somebody who trades first "
            "may keep the difference",
            got=str(least),
            expected=str(self.least),
            hint="do not sign the earlier PSBT, and place a limit order with "
            f"min_out={self.least}, or --min-out {self.least}",
        )
        return error.with_code("crossed_limit", token=bought.name, minimum=least, quote=self.least)

    def check(self, first: bytes) -> None:
        """Raise `LimitMissed` if the order's first PSBT has another limit or amount."""
        if first != self.encode():
            message = "this order has just been prepared with another limit or amount"
            raise LimitMissed("StaleTip", message)

    def annotate(self, prepared: PreparedCall, height: int) -> PreparedCall:
        """Add what the signer must know. A later confirmation only postpones the deadline."""
        cancel_until = height + 1 + self.delay - SERVICE_MARGIN
        cancel = (
            f"until block {cancel_until:,}. After that, only a take-back returns the tokens, and "
            "Bitcoin Core cannot sign one"
        )
        rows = *self._rows()[1:], ("you can cancel", cancel)
        summary = f"{prepared.summary}; {'; '.join(map(' '.join, rows))}"
        *amounts, fee = prepared.rows
        all_rows = *amounts, *rows, fee
        return replace(prepared, summary=summary, rows=all_rows, deadline=self.deadline)

    def _title(self) -> str:
        kind = "market" if self.request.is_market else "limit"
        return f"{kind} order for {self.app.name}\nNothing is sent until `wallet.place(order)`."

    def _rows(self) -> Sequence[tuple[str, str]]:
        request, direction = self.request, self.direction
        units, least = request.amount_in, self.least
        if units:
            rows = [("sells", format_amount(units, direction.sold))]
        else:
            rows = [("sells", f"all {direction.sold.name} of the wallet that places it")]
            least = request.min_out or 0
        if least:
            rows.append(("minimum out", format_amount(least, direction.bought)))
        if rate := Fraction(least, units) if units else request.rate:
            price = direction.format_price(
                rate.denominator, rate.numerator, is_inverted=request.is_price_inverted
            )
            rows.append(("limit price", price))
        if self.price_error is not None:
            rows.append(("warning", "its price is unfair, so a wallet rejects this order"))
        return (
            *rows,
            ("order expires", f"with block {self.expires:,}"),
            ("tip", format_amount(request.tip)),
        )
