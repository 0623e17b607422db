"""Reads a declaration of `Trades` against an app's description: how to sell each token."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import combinations, count, takewhile
from typing import NamedTuple

from grail.contract.abi.scalars import BOOL, TOKEN, U64, U128
from grail.contract.abi.types import Scalar
from grail.contract.description import Description, Method
from grail.contract.language.trades import EXAMPLE, Trades
from grail.errors import InvalidInput

AMOUNTS = frozenset({U64, U128})
"""The types that an amount may have."""

_DIRECTIONS = frozenset({TOKEN, BOOL})


OWN_TOKEN = -1
"""Stands for the app's own token where a `Sale` has the place of a field."""


class Sale(NamedTuple):
    """How to sell one of an exchange's tokens for another one.

    `field` is the token's place among the pool's fields. `amount` and `direction` name parameters,
    and so does `wanted` if the action also takes the token to get.
    """

    field: int
    method: Method
    amount: str
    direction: str | None
    is_first: bool
    wanted: str | None = None

    def arguments(self, token: int, units: int, other: int = 0) -> dict[str, int]:
        """Return the call's arguments as numbers, to pay units of `token` for `other`."""
        given = {**self.method.defaults, self.amount: units}
        if self.direction is not None:
            by_token = self.method.types[self.direction] is TOKEN
            given[self.direction] = token if by_token else int(self.is_first)
        if self.wanted is not None:
            given[self.wanted] = other
        return given

    def token(self, fields: Sequence[int], own: int) -> int:
        """Return the number of the token to pay, given the pool's fields and the app's token."""
        return own if self.field == OWN_TOKEN else fields[self.field]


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
    """Return how to sell each of the first two tokens. Raises as `pairs` does."""
    return pairs(app, trades)[0]


def pairs(app: Description, trades: Trades) -> list[tuple[Sale, Sale]]:
    """Return the two sales of each two tokens, in the order of `itertools.combinations`.

    Raises `InvalidInput` if the declaration does not fit.
    """
    pool = app.coins[0]
    fields = enumerate(zip(pool.fields, pool.types, strict=True))
    tokens = {name: at for at, ((name, _), type_) in fields if type_ is TOKEN}
    items = [*takewhile(tokens.__contains__, (f"{trades.first}_{at}" for at in count()))]
    if trades.first == trades.second and len(items) > 1:
        return _pairs_of_list(app, trades, [tokens[name] for name in items])
    fields_named = ", ".join(tokens) or "it has none"
    tokens |= {n: OWN_TOKEN for n in ("own_token", "token") if n not in dict(pool.fields)}
    if len({tokens[name] for name in (trades.first, trades.second) if name in tokens}) != 2:
        raise InvalidInput(
            f"{app.name} trades {trades.first!r:.40} and {trades.second!r:.40}, expected two of "
            f"its fields of type Token: {fields_named}",
            hint=f'write {EXAMPLE}; "own_token" means its shares. For a list of tokens, write '
            'grail.Trades("tokens", "exchange")',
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

    first = sale(trades.first, trades.actions[0], is_first=True)
    return [(first, sale(trades.second, trades.actions[-1], is_first=False))]


def _pairs_of_list(app: Description, trades: Trades, fields: list[int]) -> list[tuple[Sale, Sale]]:
    method = app.method(trades.actions[0])
    needed = [name for name in method.types if name not in method.defaults]
    amounts = [name for name in needed if method.types[name] in AMOUNTS] or _of(method, AMOUNTS)
    ends = _of(method, frozenset({TOKEN}))
    fits = (len(trades.actions), len(amounts), len(ends)) == (1, 1, 2)
    if not (method.is_action and fits and {*needed} <= {*amounts, *ends}):
        raise InvalidInput(
            f"{app.name} trades with {method.name}({', '.join(method.parameters)}), expected one "
            "action that takes the Token to pay, then the Token to get, and the amount to pay",
            hint="give its other parameters defaults",
        )
    sale = Sale(0, method, amounts[0], ends[0], True, ends[1])
    return [
        (sale._replace(field=one), sale._replace(field=other, is_first=False))
        for one, other in combinations(fields, 2)
    ]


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
