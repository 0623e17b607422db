"""`Trades`: the line with which a class says that it is an exchange.

The declaration says how to call the app. Wallets get every amount by running that call.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from numbers import Real
from typing import Literal

from grail.errors import InvalidInput

EXAMPLE = 'trades = grail.Trades("token0", "token1", "sell")'

RESERVES_HINT = (
    'write reserves=("reserve0", "reserve1"), or name one list field or method: '
    'reserves="_reserves"'
)

Fee = float | tuple[str, int] | str


@dataclass(frozen=True, init=False)
class Trades:
    """Declares an exchange: the names of its two token fields, and of the action that trades.

    In the class, write `trades = grail.Trades("token0", "token1", "sell")`. The action takes the
    amount to pay, and either the `Token` to pay or a `bool` that is True for the first token. With
    two actions, the first sells the first token, and each takes only the amount. Other parameters
    need defaults. Subclasses inherit the declaration. The name "own_token" means the app's shares.

    The action may also take a `Price` with a `PriceOf`, which gets the app's standing price. Then
    the class must have the declaration itself, and a subclass must repeat it.

    `Trades("tokens", "exchange")` trades any two tokens of a list field. Its action takes the
    `Token` to pay, then the `Token` to get, and the amount. `first` and `second` then are equal.

    `fee` tells quotes, receipts and `grail.compare` what each trade pays. It is one of:

    - a fixed share, such as `0.003`;
    - a field that has the share, and the field's scale: `("fee", 10_000)`;
    - the name of a method that returns the fee in units. It runs on the state before the trade,
      and may take `tx`, the amount that is paid, and the `Token` or `bool` as the action does.

    With `fee_on="output"`, the fee is taken from the token that is bought.

    `reserves` says what belongs to the liquidity providers, if the app also holds protocol fees or
    orders. It names a field for each token, as in `("reserve0", "reserve1")`, or one list field or
    method that gives these amounts. By default, all that the app holds counts.

    `fee`, `fee_on` and `reserves` are not part of the app's id.
    """

    first: str
    second: str
    actions: tuple[str, ...]
    fee: Fee | None = field(default=None, compare=False, repr=False)
    fee_on: str = field(default="input", compare=False, repr=False)
    reserves: str | tuple[str, ...] | None = field(default=None, compare=False, repr=False)

    def __init__(
        self,
        first: str,
        second: str,
        *actions: str,
        fee: Fee | None = None,
        fee_on: Literal["input", "output"] = "input",
        reserves: str | Sequence[str] | None = None,
    ) -> None:
        if not actions:
            actions = (second,)
            second = first
        names = first, second, *actions
        if len(actions) not in {1, 2} or not all(isinstance(name, str) for name in names):
            raise InvalidInput(
                "Trades takes the names of two token fields and of one or two actions, or those of "
                "a list of tokens and of one action",
                hint=f"write {EXAMPLE}",
            )
        if not _is_valid_fee(fee):
            raise InvalidInput(
                f"fee: got {fee!r:.40}, expected a fraction below 1, a field with its scale, or "
                "the name of a method",
                hint='write fee=0.003, fee=("fee", 10_000) or fee="fee_of"',
            )
        if fee_on not in ("input", "output"):
            raise InvalidInput(f'fee_on: got {fee_on!r:.40}, expected "input" or "output"')
        vars(self).update(first=first, second=second, actions=actions, fee=fee, fee_on=fee_on)
        if reserves is not None:
            vars(self)["reserves"] = _read_reserve_names(reserves)


def _read_reserve_names(reserves: object) -> str | tuple[str, ...]:
    match reserves:
        case str():
            return reserves
        case [*names] if len(names) >= 2 and all(isinstance(name, str) for name in names):
            return tuple(map(str, names))
    raise InvalidInput(
        f"reserves: got {reserves!r:.40}, expected a name, or a name for each token",
        hint=RESERVES_HINT,
    )


def _is_valid_fee(fee: object) -> bool:
    match fee:
        case None | str():
            return True
        case (str(), int(scale)):
            return scale > 0
    return isinstance(fee, Real) and 0 <= float(fee) < 1
