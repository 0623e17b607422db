"""Lets a step take a coin that an earlier step of its block opens.

Such a coin gets another serial number if somebody else opens a coin first, and its previewed number
is then that of the other person's coin. So a later step names it by its origin. A plain number
that could stand for both coins is rejected.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from grail.client.app_coins import CoinView, Positions
from grail.client.arguments.app_arguments import CoinHandle
from grail.client.arguments.list_arguments import expand_signed_groups
from grail.client.guards.trade_limits import Quoted, make_stale_error
from grail.client.together.linked import Linked, Scope, Source, get_formula
from grail.contract.compiled.description import Description, Method
from grail.contract.datatypes.abi.composites import ForeignCoinType, GuardedCoinsType
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract

_PREFIX = "opened "
"""Begins the `token` of a `Source` that stands for a serial number. No token's name has a space."""

type CoinLinks = Mapping[int, Source]
"""The origins of a step's coins, by their indexes among all its coin arguments."""


class CoinId(NamedTuple):
    """A guarded coin of an app."""

    app: Contract
    kind: int
    serial: int

    @classmethod
    def from_view(cls, coin: CoinView) -> CoinId:
        """Identify a coin of a preview or a receipt."""
        handle = coin.handle
        assert isinstance(handle, CoinHandle)
        assert handle.contract is not None
        return cls(handle.contract, handle.kind, handle.serial)


def _iter_origins(step: int, opened: Sequence[CoinId]) -> Iterator[tuple[CoinId, Source]]:
    for index, coin in enumerate(opened):
        earlier = sum((other.app, other.kind) == (coin.app, coin.kind) for other in opened[:index])
        yield coin, Source(step, f"{_PREFIX}{coin.kind} of {coin.app}", earlier)


class OpenedCoins:
    """The serial numbers under which a block has shown the coins that its steps open."""

    def __init__(self, block: Scope) -> None:
        self._block = block
        self._origins: dict[CoinId, set[Source]] = {}

    def forget_from(self, step: int) -> None:
        """Forget the coins of this step and of all later ones."""
        for origins in self._origins.values():
            origins -= {origin for origin in origins if origin.step >= step}

    def record(self, step: int, opened: Sequence[CoinId], views: Positions) -> Positions:
        """Note what a step and its callees open. Returns its own `views`, with linked serials."""
        for coin, origin in _iter_origins(step, opened):
            self._origins.setdefault(coin, set()).add(origin)
        origins = _iter_origins(step, list(map(CoinId.from_view, views)))
        return Positions(
            replace(
                view, fields={**view.fields, "serial": Linked(coin.serial, origin, self._block)}
            )
            for view, (coin, origin) in zip(views, origins, strict=True)
        )

    def link(self, coins: Sequence[CoinId], user_values: Sequence[object]) -> CoinLinks:
        """Return the origins of those of a new step's coins that earlier steps open.

        `user_values` has each coin as the user passed it. Call `check_unambiguous` unless the step
        is a repeat.
        """
        return {
            index: self._find_stated_origin(coin, value) or min(self._origins[coin], key=str)
            for index, (coin, value) in enumerate(_pair_with_values(coins, user_values))
            if self._origins.get(coin)
        }

    def check_unambiguous(
        self,
        coins: Sequence[CoinId],
        user_values: Sequence[object],
        exists: Callable[[CoinId], bool],
    ) -> None:
        """Raise `InvalidInput` if a number may stand for a new coin, and also for another one."""
        for coin, value in _pair_with_values(coins, user_values):
            origins = self._origins.get(coin)
            if not origins or self._find_stated_origin(coin, value):
                continue
            if len(origins) > 1 or exists(coin):
                step = min(origin.step for origin in origins)
                raise InvalidInput(
                    f"the coin number {coin.serial} is ambiguous: step {step + 1} was to open a "
                    "coin with it, but somebody else has opened one since",
                    hint="for the new coin, pass an item of that step's `opened`, or its `serial` "
                    "without int(); for the other coin, begin the block again",
                )

    def _find_stated_origin(self, coin: CoinId, value: object) -> Source | None:
        """Return the origin of a coin that is passed as this block's view, or as its serial."""
        serial = value.fields.get("serial") if isinstance(value, CoinView) else value
        origin = get_formula(serial, self._block)
        return origin if isinstance(origin, Source) and origin in self._origins[coin] else None


def _pair_with_values(
    coins: Sequence[CoinId], user_values: Sequence[object]
) -> Iterable[tuple[CoinId, object]]:
    """The values are unknown for a step that is a preview, and for coins from an iterator."""
    values = user_values if len(user_values) == len(coins) else [None] * len(coins)
    return zip(coins, values, strict=True)


def collect_coin_values(
    method: Method, args: Sequence[object], kwargs: Mapping[str, object]
) -> dict[str, list[object]]:
    """Return what the user has passed for each guarded coin, by parameter in the method's order."""
    positional, named = expand_signed_groups(method, args, kwargs)
    values = {**dict(zip(method.parameters, positional, strict=False)), **named}
    coin_values: dict[str, list[object]] = {}
    for name, type_ in method.types.items():
        if isinstance(type_, GuardedCoinsType | ForeignCoinType):
            value = values.get(name)
            coin_values[name] = list(value) if isinstance(value, list | tuple) else [value]
    return coin_values


def is_coin_source(source: Source) -> bool:
    """Whether a source stands for the serial number of a new coin."""
    return source.token.startswith(_PREFIX)


def read_serial(source: Source, opened: Sequence[CoinId]) -> int:
    """Return a serial number, given the coins that its step opens now. Raises `Refused`."""
    for coin, origin in _iter_origins(source.step, opened):
        if origin == source:
            return coin.serial
    message = f"step {source.step + 1} no longer opens the coin that a later step takes"
    raise make_stale_error(message, "no coin", "a new coin", "run the same block again")


def follow_coins(
    handles: Sequence[CoinHandle], links: CoinLinks, read: Callable[[Source], int]
) -> list[CoinHandle]:
    """Return a step's coin arguments, with the current serial numbers of the linked ones."""
    return [
        CoinHandle(handle.kind, read(links[index])) if index in links else handle
        for index, handle in enumerate(handles)
    ]


def identify_coin_links(links: CoinLinks) -> list[list[str]]:
    """Return what identifies linked coins in a repeat, which may find other serial numbers."""
    return [[f"coin {index}", str(source)] for index, source in sorted(links.items())]


def hide_new_serials(
    quote: Quoted, new_coins: Sequence[CoinId], app: Contract, description: Description
) -> Quoted:
    """Label the coins of earlier steps in a quote of `app` without serials, so builds compare."""
    labels = {}
    for number, coin in enumerate(new_coins, 1):
        if coin.app == app:
            name = description.coins[coin.kind].name
            labels[f"{name} {coin.serial}"] = f"the block's new {name} ({number})"

    def rename[V](values: Mapping[tuple[str, str], V]) -> dict[tuple[str, str], V]:
        return {(labels.get(coin, coin), name): value for (coin, name), value in values.items()}

    return replace(quote, others=rename(quote.others), fields=rename(quote.fields))
