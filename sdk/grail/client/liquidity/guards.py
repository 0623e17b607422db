"""Rejects a liquidity call that is worse than its quote, or that trusts a price blindly."""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import suppress
from fractions import Fraction
from typing import Any

from grail.client.liquidity.prices import FULL_RANGE, Range
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.results import LiquidityQuote
from grail.client.liquidity.steps import Steps
from grail.client.liquidity.terms import ADD, Caps, LiquidityTerms
from grail.client.trade_limits import stale
from grail.display.amounts import short_amount
from grail.display.user_input import as_given, at_least
from grail.errors import InvalidInput, Refused
from grail.wallet.amount_parser import convert_amount

MIN_KEPT = 0.9
"""A deposit is rejected if leaving at once returns less than this part of its worth."""

FAIR_KEPT = 0.99
"""Below this part, the wallet warns."""

MAX_FOLLOWING = 10
"""Without a quote, the amount that follows may be worth this many times the typed one."""

MIN_USED = Fraction(9, 10)
"""Two typed amounts confirm the pool's price, if a deposit uses and returns this part of each."""

ROUNDING_UNITS = 2
"""Adding and removing may each cost one unit of a token."""

DEPTH_PART = 0.1
"""A deep pool trades this part of a deposit in both directions, near its price."""

MIN_RETURN = 0.5
"""The part of the price that those trades must get, for shares and for the full range."""

MIN_RANGE_RETURN = 0.9
"""The same for any other range. It trades all its tokens near the price, so it loses far more."""

MIN_TRIAL_UNITS = 4
"""A trial trade is worth at least this many units, so that it shows a price."""

NARROW_RANGE = 1.25
"""The largest ratio of a narrow range's ends. A false price in it costs up to about a tenth."""

NEW_QUOTE_HINT = "make a new quote, or allow a worse result with slippage="

_QUOTE_HINT = "check this price, and send the result of quote_add_liquidity"

_BOTH_OR_QUOTE_HINT = f"pass an amount of each token. Or {_QUOTE_HINT}"


def compute_kept(price: float | None, paid: Sequence[int], returned: Sequence[int]) -> float:
    """Return the part of a payment's worth that comes back, from 0 to 1."""
    if min(paid) < 0 or not any(paid):
        return 1.0
    rate = Fraction(price) if price else Fraction(paid[1] or 1, paid[0] or 1)
    return min(max(float(_value(returned, rate) / _value(paid, rate)), 0.0), 1.0)


def compute_kept_of_each(paid: Sequence[int], returned: Sequence[int]) -> float:
    """As `compute_kept`, but count both tokens alike. A false price could hide the loss of one."""
    return compute_kept(None, paid, [*map(min, paid, (n + ROUNDING_UNITS for n in returned))])


def _value(units: Sequence[int], rate: Fraction) -> Fraction:
    return units[0] * rate + units[1]


# ---- against a quote


def check_terms(
    provider: Provider, shown: LiquidityTerms, now: LiquidityTerms, tolerance: Fraction
) -> None:
    """Raise `LimitMissed` if a result is worse than the one that was shown."""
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
    raise stale(message, now.size, shown.size, NEW_QUOTE_HINT)


def _keeps_price(shown: LiquidityTerms, now: LiquidityTerms, tolerance: Fraction) -> bool:
    """Whether a range's price and worth have held. Its amounts shift far more than those do."""
    if not (shown.bounds and shown.price and now.price and shown.size and now.size):
        return False
    rate = Fraction(shown.price)
    old, new = (_value(terms.gets, rate) / terms.size for terms in (shown, now))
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


def check_min_out(provider: Provider, terms: LiquidityTerms, min_out: Any) -> None:
    """Raise `LimitMissed` if a deposit gets fewer shares, or a removal fewer units of a token."""
    market = provider.market
    if terms.what == ADD:
        if provider.has_ranges:
            raise InvalidInput(
                f"min_out counts shares, but {market.name} has ranges", hint="pass slippage="
            )
        limits = [(terms.size, min_out, market.contract.token)]
    elif isinstance(min_out, tuple | list) and len(min_out) == 2:
        limits = [*zip(terms.gets, min_out, market.pair, strict=True)]
    else:
        raise InvalidInput(
            f"min_out: got {as_given(min_out)}, expected a minimum for each token",
            hint=f"pass two amounts, of {' and '.join(market.names)}",
        )
    for units, written, token in limits:
        minimum = at_least(convert_amount(provider.labels, written, token), "units") or 0
        if units < minimum:
            denomination = provider.labels.denomination(token)
            raise stale(
                f"not sent: you would get {short_amount(units, denomination)}, below your minimum "
                f"of {short_amount(minimum, denomination)}",
                units,
                minimum,
                "pass a smaller min_out, or wait for a better price",
                has_decimals=denomination.decimals > 0,
            )


# ---- without a quote


def check_unseen_deposit(provider: Provider, quote: LiquidityQuote, typed: Caps) -> Steps[str]:
    """Reject a deposit whose user has seen no quote, unless something confirms the pool's price.

    Anybody can move an empty pool's price for free, and trade it back against the deposit. Returns
    a warning, or "". Raises `InvalidInput` and `Refused`.
    """
    terms, hint = quote.terms, _BOTH_OR_QUOTE_HINT
    paid = [-units for units in terms.gets]
    payment = f"{provider.describe_price()}, where you would pay {provider.format_pair(paid)}"
    if quote.returns is None:
        message = f"not sent: {payment}, and could not leave the pool immediately"
        raise Refused("PriceUnfair", message, hint=_QUOTE_HINT)
    if typed[0] and typed[1]:
        if paid[0] < MIN_USED * typed[0] or paid[1] < MIN_USED * typed[1]:
            message = f"not sent: your amounts do not fit the pool's price. {payment}"
            raise Refused("PriceUnfair", message, hint=_QUOTE_HINT)
        # A pool that takes any mix uses both amounts at any price, but pays back its own mix.
        pairs = zip(paid, quote.returns.values(), strict=True)
        if all(min(pair) + ROUNDING_UNITS >= MIN_USED * max(pair) for pair in pairs):
            return ""
        hint = _QUOTE_HINT
    if terms.price is None:
        raise Refused("PriceUnfair", f"not sent: {payment}", hint=hint)
    worths = paid[0] * terms.price, paid[1]
    for side in 0, 1:
        if typed[side] and not typed[1 - side] and worths[1 - side] > MAX_FOLLOWING * worths[side]:
            raise InvalidInput(
                f"not sent: the other amount is worth over {MAX_FOLLOWING} times yours. {payment}",
                hint=_BOTH_OR_QUOTE_HINT,
            )
    rates = provider.to_rates(terms.bounds) if terms.bounds else FULL_RANGE
    min_return = MIN_RETURN if rates == FULL_RANGE else MIN_RANGE_RETURN
    if (yield from _is_deep(provider, terms.price, DEPTH_PART * max(worths), min_return)):
        return ""
    if rates[1] <= NARROW_RANGE * rates[0] and (deploy := provider.find_deploy()) is not None:
        with suppress(InvalidInput):  # the price may depend on more than the main UTXO
            if _is_confirmed_by_deploy(rates, terms.price, provider.read_price_at(deploy)):
                if provider.sender in deploy.payers or 0 in paid:
                    return ""
                return (
                    f"{payment}. It has little liquidity, "
                    "so only its deployer vouches for that price"
                )
    message = f"not sent: the pool has too little liquidity to confirm its price. {payment}"
    raise Refused("PriceUnfair", message, hint=hint)


def _is_deep(provider: Provider, price: float, worth: float, min_return: float) -> Steps[bool]:
    """Whether the pool trades this worth, in units of its second token, in both directions.

    One would not do: it costs nothing to bid for a token at a price that is far too low.
    """
    for side, units, rate in (0, worth / price, price), (1, worth, 1 / price):
        yield
        offer = math.ceil(max(units, MIN_TRIAL_UNITS / rate))
        fill = provider.market.tried(side, offer)
        if fill is None or fill.taken + 1 < min_return * offer * rate:
            return False
    return True


def _is_confirmed_by_deploy(rates: Range, price: float, first_price: float) -> bool:
    """Whether the price is in a narrow range, below it or above it, as it was at the deploy.

    Being narrow is not enough. A range far above the market should take only the first token. If
    the price is moved into it, it also takes the second, and buys the first far too dearly.
    """
    return all((price < end) == (first_price < end) for end in rates)
