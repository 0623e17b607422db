"""Decides how many shares of the shipped pool a user gets or gives back, on every network."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from grail.apps.pool.fairness import Names, check_deposit, check_limit, check_removal, is_vague
from grail.apps.pool.quotes import PoolState, quote_add, quote_remove
from grail.apps.pool.rules import LOCKED
from grail.client.trade_limits import stale
from grail.display import amount
from grail.display.user_input import at_least, both_at_least, whole
from grail.errors import InsufficientFunds


@dataclass(frozen=True)
class Adding:
    """A request to pay in at most `sizes` of both tokens, for at least `least` shares."""

    action: ClassVar = "add"
    what: ClassVar = "liquidity added"
    sizes: tuple[int, int]
    least: int | None

    @classmethod
    def of(cls, a: int, b: int, least: int | None) -> Adding:
        """Read the arguments of `add_liquidity`. Raises `InvalidInput`."""
        return cls((whole(a, "units"), whole(b, "units")), at_least(least, "shares"))

    @property
    def has_limit(self) -> bool:
        """Whether the user's own limit replaces the default slippage."""
        return self.least is not None

    def shares(self, state: PoolState, names: Names, *, is_new: bool = True) -> int:
        """The shares to buy. Raises `Refused`; warns only of a state that `is_new` to the call."""
        quote = quote_add(state, *self.sizes)
        _check_least(quote.shares, self.least, "shares", warns=is_new)
        if is_new and is_vague(self.least, quote.shares):
            check_deposit(state, *self.sizes, quote, names, refuse=self.least is None)
        return quote.shares


@dataclass(frozen=True)
class Removing:
    """A request to give back the shares in `sizes`, for at least `least` of both tokens."""

    action: ClassVar = "remove"
    what: ClassVar = "liquidity removed"
    sizes: tuple[int]
    least: tuple[int | None, int | None] | None

    @classmethod
    def of(cls, shares: int, least: tuple[int, int] | None) -> Removing:
        """Read the arguments of `remove_liquidity`. Raises `InvalidInput`."""
        shares, both = whole(shares, "shares"), both_at_least(least, "units")
        return cls((shares,), None if least is None else both)

    @property
    def has_limit(self) -> bool:
        """Whether the user's own limits replace the default slippage."""
        return self.least is not None and None not in self.least

    def shares(self, state: PoolState, names: Names, *, is_new: bool = True) -> int:
        """As `Adding.shares`. Also raises `InsufficientFunds`."""
        [shares] = self.sizes
        if shares > (there := state.lp - LOCKED):
            raise InsufficientFunds(
                f"got {shares:,} shares to give back, but all wallets together have {there:,}",
                hint="look up your shares with wallet.balance()",
            )
        quote = quote_remove(state, shares)
        both = [*zip((quote.a, quote.b), self.least or (None, None), names, strict=True)]
        for each in both:
            _check_least(*each, warns=is_new)
        if is_new and any(is_vague(least, units) for units, least, _ in both if units):
            check_removal(state, quote, names, refuse=self.least is None)
        return shares


def _check_least(got: int, least: int | None, token: str, *, warns: bool) -> None:
    """Raise `Refused` if `got < least`, and warn if `least` is far too low."""
    if least is not None and got < least:
        raise stale(
            f"not done: you would get {amount(got, token)}, but you accept no less than {least:,}",
            got,
            least,
            "give a smaller `least`, or wait for a better price",
        )
    if warns and least is not None:
        check_limit(least, got, token)
