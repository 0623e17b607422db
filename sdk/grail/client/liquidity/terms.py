"""What a provider has asked for, and the terms to which a quote holds the call."""

from __future__ import annotations

import math
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

import msgspec

from grail.errors import GrailError, InvalidInput, WrongArguments
from grail.protocol.charms.app import App, Contract
from grail.user_input.basis_points import PER_WHOLE
from grail.user_input.quantities import is_max_word, read_integer

ADD = "liquidity added"
REMOVE = "liquidity removed"
COLLECT = "fees collected"

MAX_ENCODED_LENGTH = 4_000
"""Maximum number of characters in encoded terms. Real ones have about 500."""

MAX_NUMBER = 2**128

MAX_SHRINKAGE = Fraction(1, 10)
"""The part of its quoted worth by which a deposit may shrink, unless the slippage is larger."""

Pair = tuple[int, int]
"""Units of the pool's first and second token."""

Caps = tuple[int | None, int | None]
"""The most units to pay of each token. None is no limit."""


@dataclass(frozen=True)
class Request:
    """The arguments of a call, as the user has written them."""

    what: str
    amounts: tuple[Any, ...] = ()
    prices: Any = None
    position: Any = None

    def __post_init__(self) -> None:
        first = self.amounts[0] if self.what == ADD and self.amounts else None
        is_name = isinstance(first, str) and first.isalpha() and not is_max_word(first)
        if is_name or isinstance(first, App):  # as `swap` takes them: a token, then its amount
            raise WrongArguments(
                "add_liquidity: got a token or a word, expected an amount",
                hint='write the token inside the amount: add_liquidity(pool, "500 USD"), or "max"',
            )

    @property
    def position_id(self) -> Any:
        """The id of `position`, which may be a `LiquidityPosition`."""
        return getattr(self.position, "id", self.position)

    @property
    def words(self) -> tuple[str, ...]:
        """What identifies a repeated call. Amounts would not: "50%" is less the second time."""
        prices = self.prices if isinstance(self.prices, tuple | list) else [self.prices]
        values = *self.amounts, *prices, self.position_id
        return tuple(
            str(read_integer(each, "units") if type(each) is int else each) for each in values
        )


class LiquidityTerms(msgspec.Struct, frozen=True, kw_only=True):
    """The result that a quote has shown. A wallet takes it in place of the quote.

    - `position`: the id of the position that changes. None for shares, and for a new range.
    - `size`: the shares, or the pool's measure of a range's liquidity.
    - `gets`: negative for a deposit, where it leaves out the fees that an increase collects.
    - `caps`: the amounts that the user has typed, or a quote's `max_in`. If `follows`, the reserves
      decide their mix.
    - `price`: the pool's, in units of the second token per unit of the first.
    - `kept`: the part of a deposit's worth that leaving at once returns. None if that is rejected.
    """

    contract: bytes
    sender: int
    what: str
    words: tuple[str, ...]
    position: int | None
    bounds: tuple[int, ...]
    size: int
    gets: Pair
    price: float | None
    caps: Caps = None, None
    follows: bool = False
    kept: float | None = None

    @property
    def pool(self) -> Contract:
        """The pool's id."""
        return Contract.parse(self.contract)

    def encode(self) -> str:
        """Return JSON as a string, in which a browser cannot round the numbers."""
        return msgspec.json.encode(self).decode()

    @classmethod
    def decode(cls, text: str | bytes) -> LiquidityTerms:
        """Read the result of `encode`. Raises `InvalidInput`."""
        try:
            if len(text) <= MAX_ENCODED_LENGTH:
                terms = msgspec.json.decode(text, type=cls)
                if terms.pool and _is_within_limits(terms):
                    return terms
        except (msgspec.DecodeError, UnicodeError, RecursionError, TypeError, GrailError):
            pass
        raise InvalidInput("the terms of this quote are corrupt", hint="make a new quote")


def limit_payments(terms: LiquidityTerms, slippage: int) -> Pair:
    """Return the most that a deposit pays of each token, at a slippage in basis points."""
    limits = [-units * (PER_WHOLE + slippage) // PER_WHOLE for units in terms.gets]
    pairs = zip(limits, terms.caps, strict=True)
    first, second = (limit if cap is None else min(limit, cap) for limit, cap in pairs)
    return first, second


def _is_within_limits(terms: LiquidityTerms) -> bool:
    sign = -1 if terms.what == ADD else 1
    amounts = terms.size, terms.position, *terms.caps, *(sign * units for units in terms.gets)
    return (
        terms.what in (ADD, REMOVE, COLLECT)
        and len(terms.bounds) in (0, 2)
        and all(abs(bound) < MAX_NUMBER for bound in terms.bounds)
        and all(number is None or 0 <= number < MAX_NUMBER for number in amounts)
        and (terms.price is None or 0 < terms.price < math.inf)
        and (terms.kept is None or 0 <= terms.kept <= 1)
    )
