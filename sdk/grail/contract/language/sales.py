"""Reads a declaration of `Trades` against an app's description: how to sell each token."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from grail.contract.abi.scalars import BOOL, TOKEN, U64, U128
from grail.contract.abi.types import Scalar
from grail.contract.description import Description, Method
from grail.contract.language.trades import EXAMPLE, Trades
from grail.errors import InvalidInput

AMOUNTS = frozenset({U64, U128})
"""The types that an amount may have."""

_DIRECTIONS = frozenset({TOKEN, BOOL})


class Sale(NamedTuple):
    """How to sell one of an exchange's tokens.

    `field` is the token's place among the pool's fields. `amount` and `direction` name parameters.
    """

    field: int
    method: Method
    amount: str
    direction: str | None
    is_first: bool

    def arguments(self, token: int, units: int) -> dict[str, int]:
        """Return the call's arguments as numbers. `token` is the number of the token to pay."""
        given = {**self.method.defaults, self.amount: units}
        if self.direction is not None:
            by_token = self.method.types[self.direction] is TOKEN
            given[self.direction] = token if by_token else int(self.is_first)
        return given


RELEASED = (
    ({"fee"}, Trades("asset_a", "asset_b", "swap")),  # the pool and the batch exchange
    ({"price_sum0", "average_price"}, Trades("token0", "token1", "sell")),  # Uniswap v2
    ({"virtual_price"}, Trades("token0", "token1", "sell")),  # the stable swap
    ({"fees0", "earned0"}, Trades("token0", "token1", "sell0", "sell1")),  # concentrated liquidity
)
"""The declarations of released classes, each with the fields and methods that mark its class.

A description leaves such a declaration out, so these classes keep their ids. The table cannot go by
ids, because the subclasses that users have deployed must keep theirs too.
"""


def sales(app: Description, trades: Trades) -> tuple[Sale, Sale]:
    """Return how to sell each token. Raises `InvalidInput` if the declaration does not fit."""
    pool = app.coins[0]
    fields = enumerate(zip(pool.fields, pool.types, strict=True))
    tokens = {name: at for at, ((name, _), type_) in fields if type_ is TOKEN}
    if len({trades.first, trades.second} & tokens.keys()) != 2:
        raise InvalidInput(
            f"{app.name} trades {trades.first!r:.40} and {trades.second!r:.40}, expected two of "
            f"its fields of type Token: {', '.join(tokens) or 'it has none'}",
            hint=f"write {EXAMPLE}",
        )

    def sale(field: str, action: str, *, is_first: bool) -> Sale:
        method = app.method(action)
        needed = {n: t for n, t in method.types.items() if n not in method.defaults}
        amounts = [n for n, t in needed.items() if t in AMOUNTS] or _of(method, AMOUNTS)
        directions = [n for n, t in needed.items() if t in _DIRECTIONS]
        if len(trades.actions) == 1:
            directions = directions or _of(method, _DIRECTIONS)
        fits = len(amounts) == 1 and len(directions) == 2 - len(trades.actions)
        if not (method.is_action and fits and needed.keys() <= {*amounts, *directions}):
            also = ", and the Token to pay or a bool" if len(trades.actions) == 1 else ""
            raise InvalidInput(
                f"{app.name} trades with {action}({', '.join(method.parameters)}), expected an "
                f"action that takes the amount to pay{also}",
                hint="give its other parameters defaults, or name one action for each direction",
            )
        return Sale(tokens[field], method, amounts[0], next(iter(directions), None), is_first)

    return (
        sale(trades.first, trades.actions[0], is_first=True),
        sale(trades.second, trades.actions[-1], is_first=False),
    )


def _of(method: Method, types: frozenset[Scalar]) -> list[str]:
    return [name for name, type_ in method.types.items() if type_ in types]


def implied(app: Description) -> Trades | None:
    """Return the declaration that `RELEASED` has for an app, if any."""
    names = {*app.methods, *(name for name, _ in app.coins[0].fields)}
    for marks, trades in RELEASED:
        if marks <= names:
            with suppress(InvalidInput):
                sales(app, trades)
                return trades
    return None


def stated_by(app: type) -> Trades | None:
    """Return the declaration of a class, or else that of its nearest base class."""
    values = (value for base in app.__mro__ for value in vars(base).values())
    return next((value for value in values if isinstance(value, Trades)), None)


def is_declared(app: Description, of: type) -> bool:
    """Return False if a class is an exchange only because it has the names of the released pool.

    Such a class has the same description as one that declares these `Trades`.
    """
    return app.trades != RELEASED[0][1] or stated_by(of) is not None


def with_trades(app: Description, trades: Trades | None, of: type | None = None) -> Description:
    """Add a declaration to a description. Raises `InvalidInput` if it does not fit.

    A class `of` that has only inherited it, and has changed the action, is just no exchange.
    """
    if trades is not None:
        try:
            sales(app, trades)
        except InvalidInput:
            if of is None or any(value is trades for value in vars(of).values()):
                raise
            trades = None
    return replace(app, trades=trades or implied(app))
