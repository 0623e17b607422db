"""`LiquidityActions`: the line with which an exchange says how liquidity is added and removed.

The declaration says how to call the app. Wallets get every amount by running those calls.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from grail.errors import InvalidInput

EXAMPLE = 'liquidity_actions = grail.LiquidityActions(add="add", remove="remove")'


@dataclass(frozen=True, kw_only=True)
class LiquidityActions:
    """Names the actions of an exchange's liquidity providers. It is not part of the app's id.

    In a pool with shares, `add` takes the shares to buy, or an amount of each token in the order
    of `Trades`. `remove` takes shares. Other parameters need defaults. A pool may lack `add`.

    A pool with ranges also names its `positions`: a map with `U64` keys, or a class of guarded
    coins. `fields` has their names for the owner, both bounds and the size. Its actions are:

    - `add(lower, upper, size)`, which opens a position;
    - `remove(position, size)` or `remove(position)`, which also pays the position's fees;
    - optionally `increase(position, size)`, which enlarges a position;
    - optionally `collect(position)` or `collect(position, 0)`, which pays only the fees.

    Three functions translate prices, in units of the second token per unit of the first. They are
    ordinary Python, and get the pool as a metric does. Do not make them methods of the class,
    which the compiler checks as code for circuits, even if no action calls them.

    - `price(pool)` returns the pool's current price, which all quotes and charts then show;
    - `to_bound(pool, price)` returns the nearest valid bound, also for 0 and infinity;
    - `to_price(pool, bound)` returns a bound's price, which rises with the bound.
    """

    remove: str
    add: str | None = None
    increase: str | None = None
    collect: str | None = None
    positions: str | None = None
    fields: tuple[str, str, str, str] = ("owner", "lower", "upper", "liquidity")
    price: Callable[[Any], float] | None = None
    to_bound: Callable[[Any, float], int] | None = None
    to_price: Callable[[Any, int], float] | None = None

    def __post_init__(self) -> None:
        optional_names = self.add, self.increase, self.collect, self.positions
        for name in (self.remove, *(name for name in optional_names if name is not None)):
            if not isinstance(name, str):
                raise InvalidInput(
                    f"LiquidityActions: got {name!r:.40}, expected a name as a string",
                    hint=f"write {EXAMPLE}",
                )
        if [*map(type, self.fields)] != [str] * 4:
            raise InvalidInput(
                f"LiquidityActions: got fields={self.fields!r:.80}, expected four names",
                hint='write fields=("owner", "lower", "upper", "liquidity")',
            )
        functions = self.price, self.to_bound, self.to_price
        if self.positions is not None and not all(map(callable, functions)):
            raise InvalidInput(
                "LiquidityActions: ranges need the functions price, to_bound and to_price",
                hint="pass all three; see help(grail.LiquidityActions)",
            )
        if self.positions is None and any((self.increase, self.collect, *functions)):
            raise InvalidInput(
                "LiquidityActions: a pool with shares has only add and remove",
                hint="for ranges, pass positions=, the name of their map or class of coins",
            )

    @property
    def actions(self) -> frozenset[str]:
        """The names of all declared actions."""
        return frozenset(filter(None, (self.add, self.increase, self.remove, self.collect)))


def find_declared_liquidity(app: type) -> LiquidityActions | None:
    """Return the declaration of a class, or else that of its nearest base class."""
    values = (value for base in app.__mro__ for value in vars(base).values())
    return next((value for value in values if isinstance(value, LiquidityActions)), None)
