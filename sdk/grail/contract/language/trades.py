"""`Trades`: the line with which a class says that it is an exchange.

The declaration says only how to call the app. Wallets get every number by running that call.
"""

from __future__ import annotations

from dataclasses import dataclass

from grail.errors import InvalidInput

EXAMPLE = 'trades = grail.Trades("token0", "token1", "sell")'


@dataclass(frozen=True, init=False)
class Trades:
    """Declares an exchange: the names of its two token fields, and of the action that trades.

    In the class, write `trades = grail.Trades("token0", "token1", "sell")`. The action takes the
    amount to pay, and either the `Token` to pay or a `bool` that is True for the first token. With
    two actions, the first sells the first token, and each takes only the amount. Other parameters
    need defaults. Subclasses inherit the declaration.
    """

    first: str
    second: str
    actions: tuple[str, ...]

    def __init__(self, first: str, second: str, *actions: str) -> None:
        names = first, second, *actions
        if len(actions) not in {1, 2} or not all(isinstance(name, str) for name in names):
            raise InvalidInput(
                "Trades takes the names of two token fields, and of one or two actions",
                hint=f"write {EXAMPLE}",
            )
        vars(self).update(first=first, second=second, actions=actions)
