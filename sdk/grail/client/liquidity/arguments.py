"""Reads the amounts, prices and positions that a provider has written."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from numbers import Integral
from typing import Any, NamedTuple

from grail.client.liquidity.prices import PriceDirection, format_significant
from grail.client.liquidity.provider import Provider, Stake
from grail.client.liquidity.results import LiquidityPosition, LiquidityQuote
from grail.client.liquidity.terms import REMOVE, Caps, LiquidityTerms, Request
from grail.client.max_amount.remainders import make_empty_error
from grail.errors import (
    InsufficientFunds,
    InvalidInput,
    WrongArguments,
)
from grail.protocol.charms.app import App
from grail.user_input.basis_points import PER_WHOLE, is_percentage, read_basis_points
from grail.user_input.quantities import is_max_word, read_integer, split_amount
from grail.user_input.short_repr import format_input
from grail.wallet.amount_reader import (
    convert_amount,
    find_price_token,
    parse_amount,
    parse_exchange_rate,
)

Prices = tuple[str | None, str | None] | str | None
Position = LiquidityPosition | int | None


def check_amount_types(request: Request) -> None:
    """Reject a float or another wrong type, before any request to the network."""
    for amount in request.amounts:
        if isinstance(amount, str | Decimal | None):
            continue  # these are read later, with their warnings
        try:
            read_integer(amount, "shares" if request.what == REMOVE else "units")
        except InvalidInput as exc:
            if request.what == REMOVE and isinstance(amount, float) and 0 < amount < 1:
                exc.hint = PART_HINT
            raise


MAX_LISTED_IDS = 10

PART_HINT = 'write a part such as "50%", or "max"'

PRICE_TOLERANCE = 1e-6
"""A typed price this near to the pool's means the pool's, which displays round to seven digits."""


def split_quote(pool: Any, request: Request) -> tuple[Any, LiquidityTerms | None]:
    """Return the pool, and the terms if a call has got a quote in its place."""
    terms = pool.terms if isinstance(pool, LiquidityQuote) else pool
    if not isinstance(terms, LiquidityTerms):
        return pool, None
    if terms.what != request.what:
        raise InvalidInput(
            f"got a quote for {terms.what}, expected one for {request.what}",
            hint="pass the quote to the call that it was made for",
        )
    if any(word is not None for word in (*request.amounts, request.prices, request.position)):
        raise InvalidInput(
            "a quote already includes its amounts, prices and position", hint="pass only the quote"
        )
    return terms.pool, terms


@dataclass(frozen=True)
class StepAmount:
    """Units that an earlier step of a transaction gives, with their token if that is known.

    If it `is_cap`, it only limits the payment, as "max" does, and so confirms no price.
    """

    units: int
    token: App | None
    is_cap: bool

    def __repr__(self) -> str:
        return f"{self.units:,} units"


class MaxPayments(NamedTuple):
    """The most to pay of each token, and the part of that which the user has typed as numbers."""

    caps: Caps
    typed: Caps


def read_amounts(provider: Provider, values: Sequence[Any]) -> MaxPayments:
    """Read one or two amounts, of which each may be "max". Raises `InvalidInput`."""
    market = provider.market
    example = f'"2 {provider.direction.scale.base.symbol}"'
    if all(value is None for value in values):
        raise WrongArguments(
            "add_liquidity: the amount is missing", hint=f"pass an amount, such as {example}"
        )
    typed: list[int | None] = [None, None]
    cap_sides = set[int]()
    for index, value in enumerate(values):
        if value is None or is_max_word(value):
            continue
        text = split_amount(value)
        token = None
        if text is not None:
            units, token = parse_amount(provider.labels, text, market.pair)
        elif isinstance(value, StepAmount):
            units, token = value.units, value.token
        if token is None and any(other is None for other in values):
            raise InvalidInput(
                f"got {format_input(value)}, expected an amount with its token, or two amounts",
                hint=f'write {example}, or "max"',
            )
        side = index if token is None else market.get_side(token)
        if typed[side] is not None:
            raise InvalidInput(
                f"got two amounts of {market.names[side]}",
                hint=f"pass one of each token: {' and '.join(market.names)}",
            )
        if isinstance(value, StepAmount):
            cap_sides |= {side} if value.is_cap else set()
        elif text is None:
            units = read_integer(value, provider.labels.format_unit(market.pair[side]))
        typed[side] = units
    has_max = any(map(is_max_word, values))
    caps = [
        provider.count_spendable(token) if has_max and units is None else units
        for token, units in zip(market.pair, typed, strict=True)
    ]
    if has_max and not any(caps):
        raise make_empty_error(market.get_denomination(typed.index(None)))
    if not any(caps) or min(cap or 0 for cap in caps) < 0:
        got = " and ".join(format_input(value) for value in values if value is not None)
        raise InvalidInput(f"got {got} to add, expected more than 0", hint=f"write {example}")
    for side in cap_sides:
        typed[side] = None
    return MaxPayments((caps[0], caps[1]), (typed[0], typed[1]))


def read_range(provider: Provider, prices: Any) -> tuple[tuple[int, ...], PriceDirection]:
    """Return the bounds for `prices=`, and the direction in which the user has written them."""
    market, direction = provider.market, provider.direction
    if not provider.has_ranges:
        if prices is not None:
            raise InvalidInput(
                f"{market.name} uses shares, and does not support price ranges", hint="omit prices="
            )
        return (), direction
    if isinstance(prices, str) and prices == "full":
        return (provider.to_bound(0.0), provider.to_bound(math.inf)), direction
    ends = list(prices) if isinstance(prices, tuple | list) else []
    texts = [end for end in ends if end is not None]
    if len(ends) != 2 or not texts or not all(isinstance(text, str) for text in texts):
        raise InvalidInput(
            f"prices: got {format_input(prices)}, expected two prices with their token. "
            + provider.describe_price(),
            hint=f'write prices=("LOW {direction.unit}", "HIGH {direction.unit}"), with None for '
            'an open end, or prices="full"',
        )
    rates = [parse_exchange_rate(provider.labels, text, *market.pair) for text in texts]
    is_flipped = find_price_token(provider.labels, texts[0], market.pair) == market.pair[0]
    open_ends = [math.inf if (ends[1] is None) != is_flipped else 0.0] if None in ends else []
    direction = replace(direction, is_flipped=is_flipped)
    low, high = sorted([*map(float, rates), *open_ends])
    lower, upper = _round_range(provider, low, high)
    if lower >= upper:
        is_bid = high <= (provider.price or 0) * (1 + PRICE_TOLERANCE)
        inner, step = (upper, -1) if is_bid else (lower, 1)
        narrowest = sorted((inner, provider.find_next_bound(inner, step)))
        raise _make_narrow_range_error(provider, prices, narrowest, direction)
    return (lower, upper), direction


def _round_range(provider: Provider, low: float, high: float) -> tuple[int, int]:
    """Return the nearest bounds that keep a range on its side of the price.

    A range across the price would also take the other token.
    """
    bounds = lower, upper = provider.to_bound(low), provider.to_bound(high)
    price = provider.price
    assert price is not None
    rounded_low, rounded_high = provider.to_rates(bounds)
    if high <= price * (1 + PRICE_TOLERANCE) and _is_above(rounded_high, price):
        upper = provider.find_next_bound(upper, -1)
    elif low >= price * (1 - PRICE_TOLERANCE) and _is_above(price, rounded_low):
        lower = provider.find_next_bound(lower, 1)
    return lower, upper


def _is_above(rate: float, other: float) -> bool:
    return rate > other and not math.isclose(rate, other, rel_tol=1e-12)


def _make_narrow_range_error(
    provider: Provider, prices: Any, bounds: Sequence[int], direction: PriceDirection
) -> InvalidInput:
    """Return the error for an empty range. Its hint has the valid range between `bounds`."""
    low, high = direction.convert_range(provider.to_rates(bounds))
    hint = "widen the range"
    example = ""
    if 0 < low < high < math.inf:
        ends = (format_significant(end).replace(",", "_") for end in (low, high))
        hint += ", as in " + " to ".join(f'"{end} {direction.unit}"' for end in ends)
        example = direction.format_range(provider.to_rates(bounds), is_typable=True)
    return InvalidInput(
        f"{provider.market.name} rounds both ends of {format_input(prices)} to the same price",
        hint=hint,
    ).with_code("range_too_narrow", low=low, high=high, price_unit=direction.unit, example=example)


def choose_stake(provider: Provider, position: Any) -> Stake:
    """Return the wallet's position with an id, or its only one. Raises `InvalidInput`."""
    name = provider.market.name
    hint = "set position= to an item of wallet.liquidity(pool), or to its id"
    listed_rates = None
    if isinstance(position, LiquidityPosition):
        if position.pool != provider.market.contract:
            raise InvalidInput(f"this position is in another pool, not in {name}", hint=hint)
        position, listed_rates = position.id, position._rates  # noqa: SLF001 -- in no direction
    if position is not None and (isinstance(position, bool) or not isinstance(position, Integral)):
        raise InvalidInput(
            f"position: got {format_input(position)}, expected a position", hint=hint
        )
    stakes = [stake for stake in provider.list_stakes() if position in (None, stake.id)]
    if len(stakes) > 1:
        ids = [str(stake.id) for stake in stakes[:MAX_LISTED_IDS]]
        ids += ["..."] if len(stakes) > MAX_LISTED_IDS else []
        raise InvalidInput(
            f"this wallet has {len(stakes):,} positions in {name}: {', '.join(ids)}", hint=hint
        )
    if not stakes and not provider.has_ranges and position is None:
        raise InsufficientFunds(
            f"this wallet has no shares of {name}",
            hint="list its positions: wallet.liquidity(pool)",
            token=provider.labels.format_token(provider.market.contract.token),
        )
    if not stakes:
        wanted = "liquidity" if position is None else f"position {format_input(int(position))}"
        raise InvalidInput(
            f"this wallet has no {wanted} in {name}",
            hint="list its positions: wallet.liquidity(pool)",
        )
    if listed_rates and listed_rates != provider.to_rates(stakes[0].bounds):  # a reorg reuses ids
        raise InvalidInput(
            f"position {position} of {name} now has a different price range", hint=hint
        )
    return stakes[0]


def read_part(provider: Provider, stake: Stake, part: Any) -> int:
    """Return the size that "max", a percentage or a number of shares stands for."""
    token = provider.market.contract.token
    if is_max_word(part):
        if stake.id is not None:
            return stake.size
        if not (shares := provider.count_spendable(token)):
            raise make_empty_error(provider.labels.get_denomination(token))
        return shares
    hint = PART_HINT
    if is_percentage(part):
        try:
            size = stake.size * read_basis_points(part, "the part") // PER_WHOLE
        except InvalidInput:
            message = f"got {format_input(part)}, expected 0.01% to 100%, in steps of 0.01%"
            raise InvalidInput(message, hint=hint) from None
    elif stake.id is None and part is not None:
        try:
            size = read_integer(convert_amount(provider.labels, part, token), "shares")
        except InvalidInput as error:
            error.hint = f"{PART_HINT}, or a whole number of shares"
            raise
    else:
        raise InvalidInput(f"got {format_input(part)}, expected the part to remove", hint=hint)
    if size <= 0:
        raise InvalidInput(f"got {format_input(part)}, which removes nothing", hint=hint)
    return size
