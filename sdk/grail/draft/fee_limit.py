"""Limits on the fee of a transaction, and fees that are deducted from the paid amount."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from grail.display import format_amount
from grail.draft.assembled import Assembled
from grail.errors import InvalidInput

_MAX_FEE_ITERATIONS = 8

SMALL_FEE = 10_000
"""The fee in sats that the default limit always allows: 65 sat/vB for an ordinary payment."""

SHARE = 2
"""The number by which the paid amount is divided to get the default limit."""

USUAL_RATE = 100
"""The highest allowed fee rate, in sat/vB, for a transaction that pays no sats, such as a swap."""

_NEEDED_LIMIT = "_needed_fee_limit"

_LOWER_RATE_HINT = "choose a lower fee rate, or wait for lower fee rates"


@dataclass(frozen=True)
class FeeLimit:
    """The maximum fee of a transaction.

    The fee rate comes from the Bitcoin node, and the wallet cannot verify it. So a limit is needed.
    `most` is the user's own limit in sats. Without it, the limit is half of the `paid` sats, or the
    fee at `USUAL_RATE` if no sats are paid. This default is never below `SMALL_FEE`.
    """

    most: int | None = None
    paid: int = 0

    def check(self, fee: int, vsize: int) -> None:
        """Raise `InvalidInput` for a fee above the limit."""
        max_fee = self.most
        if max_fee is None:
            share = self.paid // SHARE if self.paid else USUAL_RATE * vsize
            max_fee = max(SMALL_FEE, share)
        if fee > max_fee:
            purpose = f" to pay {format_amount(self.paid)}" if self.paid else ""
            raise _make_allowable_error(
                f"the fee is {format_amount(fee)}{purpose} ({fee / vsize:.0f} sat/vB), "
                "expected at most "
                f"{max_fee:,}",
                fee,
            )

    def allows(self, fee: int, vsize: int) -> bool:
        """Whether a fee is within the limit."""
        try:
            self.check(fee, vsize)
        except InvalidInput:
            return False
        return True


def check_worth(what: str, sats: int, fee: int, most: int | None) -> None:
    """Raise `InvalidInput` if moving the user's own sats costs more than half of them.

    If the user has set a fee limit of their own (`most`), any fee below `sats` passes this check.
    """
    if fee >= sats:
        raise InvalidInput(
            f"{what} of {format_amount(sats)} would cost {format_amount(fee)}",
            hint=_LOWER_RATE_HINT,
        )
    if most is None and 2 * fee > sats:
        raise _make_allowable_error(
            f"{what} of {format_amount(sats)} would cost {format_amount(fee)}", fee
        )


def _make_allowable_error(message: str, fee: int) -> InvalidInput:
    """Return the error for a fee that the user may accept with a higher limit."""
    error = InvalidInput(message)
    vars(error)[_NEEDED_LIMIT] = fee
    set_fee_advice(error, _LOWER_RATE_HINT)
    return error


def set_fee_advice(error: InvalidInput, advice: str) -> None:
    """Replace the hint of an error about a fee. It still names the limit that allows the fee."""
    limit = vars(error).get(_NEEDED_LIMIT)
    if limit is not None:
        advice += f", or allow it: fee_limit={limit}, or --fee-limit"
    error.hint = advice


ANY_USUAL = FeeLimit()
"""The default limit, for transactions that pay no sats."""


def build_at_rate(build: Callable[[int], Assembled], rate: int, below: int = 0) -> Assembled:
    """Build a transaction with the smallest fee that pays `rate` sat/vB, plus `below` sats.

    `build` gets a fee, and deducts it from an output. This can change the size of the transaction,
    so `build` is called again until the fee fits the size. Raises `InvalidInput` if no fee fits.
    """
    if rate < 1:
        raise InvalidInput(f"fee rate of {rate} sat/vB, expected at least 1")
    fee = 0
    for _ in range(_MAX_FEE_ITERATIONS):
        assembled = build(fee)
        required_fee = rate * assembled.vsize + below
        if required_fee <= fee:
            return assembled
        fee = required_fee
    raise InvalidInput(
        "could not compute a fee that covers this transaction's size", hint="try another amount"
    )
