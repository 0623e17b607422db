"""The bound on what a trade may lose to its own price impact, unless the user states a limit."""

from __future__ import annotations

from dataclasses import dataclass
from fractions import Fraction
from math import ceil

from grail.apps.pool.rules import SCALE
from grail.display import format_amount
from grail.display.amounts import Denomination, format_short_amount, to_denomination
from grail.errors import Refused

MAX_PRICE_IMPACT = 1_000
"""The default bound, in basis points."""

MAX_QUOTED_IMPACT = 7_500
"""The bound for an exchange's quote, which has shown its price impact to the user."""

ANY_LOSS = SCALE
"""The loss that a stated limit accepts, since the limit itself protects the trade."""


def measure_loss(received: int | Fraction, fair: int | Fraction) -> int:
    """Return the part of `fair` that a trade does not receive, in basis points, rounded up."""
    return max(ceil((1 - Fraction(received) / fair) * SCALE), 0) if fair > 0 else 0


def is_loss_too_high(loss: int, slippage: int = 0) -> bool:
    """Whether a loss exceeds both the default bound and the user's slippage, in basis points."""
    return loss > max(MAX_PRICE_IMPACT, slippage)


def format_loss(loss: int) -> str:
    """Format basis points as a percentage."""
    return f"{loss / 100:.2f} %"


@dataclass(frozen=True)
class TradeLoss:
    """A trade, and the `fair` output that it would have at a better price.

    `reference` completes the words "at ...": it names that price, and says why the trade misses it.
    """

    amount_in: int
    amount_out: int
    fair: int
    tokens: tuple[Denomination, Denomination]
    reference: str
    cause: str = "price impact"

    @property
    def basis_points(self) -> int:
        """The part of `fair` that is lost."""
        return measure_loss(self.amount_out, self.fair)

    def describe(self) -> str:
        """State the trade and its loss."""
        token_in, token_out = self.tokens
        return (
            f"{format_amount(self.amount_in, token_in)} would get "
            f"{format_amount(self.amount_out, token_out)}, "
            f"but {format_short_amount(self.fair, token_out)} at {self.reference}. "
            f"You would lose {format_loss(self.basis_points)} to {self.cause}"
        )

    def make_error(self, hint: str, message: str = "") -> Refused:
        """Return the rejection of this trade. The hint must name a limit that accepts it."""
        token_in, token_out = map(to_denomination, self.tokens)
        error = Refused(
            "PriceUnfair",
            f"not sent: {message or self.describe()}",
            got=str(self.amount_out),
            expected=str(self.fair),
            hint=hint,
        )
        return error.with_code(
            "unfair_price",
            loss_bps=self.basis_points,
            token_in=token_in.name,
            amount_in=self.amount_in,
            token_out=token_out.name,
            amount_out=self.amount_out,
            fair_out=self.fair,
        )


def check_round_trip(paid: int, taken: int, token: Denomination, limit: str) -> None:
    """Raise `Refused` (PriceUnfair) if a path from a token to itself gives no profit."""
    if taken <= paid:
        trade = TradeLoss(paid, taken, paid, (token, token), "the start")
        raise trade.make_error(
            f"this path has no arbitrage for that amount; accept the loss with {limit}",
            f"{format_amount(paid, token)} would come back as {format_amount(taken, token)}",
        )
