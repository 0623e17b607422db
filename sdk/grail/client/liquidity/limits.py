"""Holds a liquidity call to its quote, and to the limits that its user has stated."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import math
from dataclasses import dataclass
from fractions import Fraction
from typing import Any, NamedTuple

from grail.apps.pool.price_impact import ANY_LOSS
from grail.apps.pool.stated_limits import check_minimum_scale, warn_of_low_minimum
from grail.client.arguments.call_options import read_slippage
from grail.client.guards.trade_limits import make_stale_error
from grail.client.liquidity.losses import compute_kept, compute_worth
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.terms import ADD, MAX_SHRINKAGE, LiquidityTerms, Request
from grail.display import format_amount
from grail.display.amounts import Denomination
from grail.errors import InvalidInput
from grail.user_input.basis_points import PER_WHOLE
from grail.user_input.quantities import SLIPPAGE, at_least, is_max_word
from grail.user_input.short_repr import format_input
from grail.wallet.amount_reader import convert_amount

NEW_QUOTE_HINT = "make a new quote, or allow a worse result with slippage="


class _Minimum(NamedTuple):
    """One number of `min_out`, as it was `written`. 0 `units` set no limit."""

    keyword: str
    written: Any
    units: int
    token: Denomination


@dataclass(frozen=True)
class Limits:
    """A call's `min_out` as it was written, and its `slippage` in basis points, if it has them."""

    min_out: Any = None
    slippage: int | None = None

    @classmethod
    def from_arguments(cls, min_out: Any, slippage: int | str | None) -> Limits:
        """Read a call's arguments. Raises `InvalidInput` for a wrong slippage."""
        return cls(min_out, None if slippage is None else read_slippage(slippage))

    @property
    def accepted_loss(self) -> int:
        """The loss to price impact or rounding that the user has allowed, in basis points."""
        return (self.slippage or 0) if self.min_out is None else ANY_LOSS

    def states_price(self, provider: Provider, request: Request) -> bool:
        """Whether the user's numbers limit all that a call pays and gets.

        A minimum of shares does not limit an amount that follows the pool's price.
        """
        amounts = request.amounts if request.what == ADD else ()
        if self.min_out is None or any(each is None or is_max_word(each) for each in amounts):
            return False
        return all(minimum.units for minimum in self._read_minimums(provider, request.what))

    def choose_slippage(self, provider: Provider, request: Request | None) -> int:
        """Return the basis points by which a call may differ from its first quote.

        `request` is None if the user has sent a quote.
        """
        if self.slippage is not None:
            return self.slippage
        return ANY_LOSS if request and self.states_price(provider, request) else SLIPPAGE

    def check_min_out(self, provider: Provider, terms: LiquidityTerms) -> None:
        """Raise `LimitMissed` if a deposit gets fewer shares, or a removal fewer tokens."""
        for minimum, units in self._pair_with_results(provider, terms):
            check_minimum_scale(minimum.written, units, minimum.token, minimum.keyword)
            if units < minimum.units:
                raise make_stale_error(
                    f"not sent: you would get {format_amount(units, minimum.token)}, below your "
                    f"minimum of {format_amount(minimum.units, minimum.token)}",
                    units,
                    minimum.units,
                    "pass a smaller min_out, or wait for a better price",
                    has_decimals=minimum.token.decimals > 0,
                ).with_code(
                    "limit_missed", token=minimum.token.name, current=units, minimum=minimum.units
                )

    def warn_of_low_minimums(self, provider: Provider, terms: LiquidityTerms) -> None:
        """Warn of a minimum that may lack a digit, as a swap does."""
        for minimum, units in self._pair_with_results(provider, terms):
            warn_of_low_minimum(minimum.units, units, minimum.token, keyword=minimum.keyword)

    def _pair_with_results(
        self, provider: Provider, terms: LiquidityTerms
    ) -> list[tuple[_Minimum, int]]:
        if self.min_out is None:
            return []
        results = [terms.size] if terms.what == ADD else terms.gets
        return [*zip(self._read_minimums(provider, terms.what), results, strict=True)]

    def _read_minimums(self, provider: Provider, what: str) -> list[_Minimum]:
        market, labels, min_out = provider.market, provider.labels, self.min_out
        if what == ADD:
            if provider.has_ranges:
                raise InvalidInput(
                    f"min_out counts shares, but {market.name} has ranges", hint="pass slippage="
                )
            token = market.contract.token
            shares = at_least(convert_amount(labels, min_out, token), "shares") or 0
            return [_Minimum("min_out", min_out, shares, labels.get_denomination(token))]
        if not isinstance(min_out, tuple | list) or len(min_out) != 2:
            raise InvalidInput(
                f"min_out: got {format_input(min_out)}, expected a minimum for each token",
                hint=f"pass two amounts, of {' and '.join(market.names)}",
            )
        minimums = []
        for side, (written, token) in enumerate(zip(min_out, market.pair, strict=True)):
            units = at_least(convert_amount(labels, written, token), "units") or 0
            minimums.append(_Minimum(f"min_out[{side}]", written, units, provider.tokens[side]))
        return minimums


def check_terms(
    provider: Provider, shown: LiquidityTerms, now: LiquidityTerms, slippage: int
) -> None:
    """Raise `LimitMissed` if a result is over `slippage` basis points worse than the shown one."""
    tolerance = Fraction(slippage, PER_WHOLE)
    keeps_amounts = now.size >= math.floor(shown.size * (1 - tolerance)) and all(
        new >= math.floor(old - abs(old) * tolerance)
        for old, new in zip(shown.gets, now.gets, strict=True)
    )
    if not (keeps_amounts or _keeps_price(shown, now, tolerance)):
        verb = "pay" if shown.what == ADD else "get"
        change = f"you would {verb} {_describe(provider, now)}, not {_describe(provider, shown)}"
    elif not _keeps_exit(shown, now, tolerance):
        change = f"withdrawing immediately would return {now.kept or 0:.1%}, not {shown.kept:.1%}"
    else:
        return
    message = f"not sent: {provider.market.name} has changed: {change}"
    raise make_stale_error(message, now.size, shown.size, NEW_QUOTE_HINT)


def check_not_shrunk(
    provider: Provider, shown: LiquidityTerms, now: LiquidityTerms, slippage: int
) -> None:
    """Raise `LimitMissed` if only a part of a quoted deposit would go in.

    Near the end of a range, a small move of the price changes the mix of the tokens a lot.
    """
    quoted, paid = ([-units for units in terms.gets] for terms in (shown, now))
    part = compute_kept(shown.price, quoted, paid)
    if 1 - part > max(MAX_SHRINKAGE, Fraction(slippage, PER_WHOLE)):
        percent = math.floor(1_000 * part) / 10  # rounded up, it could equal the limit
        message = (
            f"not sent: {provider.market.name} has changed: it would take only {percent:g} % of "
            f"your deposit's worth, {provider.format_pair(paid)} of {provider.format_pair(quoted)}"
        )
        raise make_stale_error(message, now.size, shown.size, NEW_QUOTE_HINT).with_code(
            "deposit_shrunk",
            shrinkage_bps=math.ceil((1 - part) * PER_WHOLE),
            **provider.list_details(now),
        )


def _keeps_price(shown: LiquidityTerms, now: LiquidityTerms, tolerance: Fraction) -> bool:
    """Whether a range's price and worth have held. Its amounts shift far more than those do."""
    if not (shown.bounds and shown.price and now.price and shown.size and now.size):
        return False
    rate = Fraction(shown.price)
    old, new = (compute_worth(terms.gets, rate) / terms.size for terms in (shown, now))
    return abs(Fraction(now.price) / rate - 1) <= tolerance and new >= old - abs(old) * tolerance


def _keeps_exit(shown: LiquidityTerms, now: LiquidityTerms, tolerance: Fraction) -> bool:
    if shown.kept is None or now.kept is None:
        return shown.kept is None
    rounding = compute_kept(now.price, [-units for units in now.gets], (1, 1))
    return now.kept + rounding >= shown.kept - tolerance


def _describe(provider: Provider, terms: LiquidityTerms) -> str:
    text = provider.format_pair(terms.gets)
    if not terms.bounds:
        return f"{text} for {terms.size:,} shares"
    return f"{text} at {provider.direction.format_price(terms.price)}" if terms.price else text
