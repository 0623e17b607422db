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
from grail.client.guards.trade_limits import Quoted, stale
from grail.client.together.linked import Linked, Source, get_formula
from grail.contract.compiled.description import Description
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

    def __init__(self, block: object) -> None:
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

    def link(self, coins: Sequence[CoinId], user_values: Iterable[object]) -> CoinLinks:
        """Return the origins of those of a new step's coins that earlier steps open.

        `user_values` are the step's arguments. Call `check_unambiguous` unless it is a repeat.
        """
        stated = self._find_stated_origins(user_values)
        return {
            index: stated.get(coin) or min(self._origins[coin], key=str)
            for index, coin in enumerate(coins)
            if self._origins.get(coin)
        }

    def check_unambiguous(
        self,
        coins: Sequence[CoinId],
        user_values: Iterable[object],
        exists: Callable[[CoinId], bool],
    ) -> None:
        """Raise `InvalidInput` if a number may stand for a new coin, and also for another one."""
        stated = self._find_stated_origins(user_values)
        for coin in coins:
            origins = self._origins.get(coin)
            if origins and coin not in stated and (len(origins) > 1 or exists(coin)):
                step = min(origin.step for origin in origins)
                raise InvalidInput(
                    f"the coin number {coin.serial} is ambiguous: step {step + 1} was to open a "
                    "coin with it, but somebody else has opened one since",
                    hint="for the new coin, pass an item of that step's `opened`, or its `serial` "
                    "without int(); for the other coin, begin the block again",
                )

    def _find_stated_origins(self, user_values: Iterable[object]) -> dict[CoinId, Source]:
        """Return the coins that are passed as this block's views, or as their linked serials."""
        stated: dict[CoinId, Source] = {}
        for value in user_values:
            if isinstance(value, list | tuple):
                stated |= self._find_stated_origins(value)
                continue
            serial = value.fields.get("serial") if isinstance(value, CoinView) else value
            if isinstance(origin := get_formula(serial, self._block), Source):
                stated |= {
                    coin: origin
                    for coin, origins in self._origins.items()
                    if origin in origins and coin.serial == serial
                }
        return stated


def is_coin_source(source: Source) -> bool:
    """Whether a source stands for the serial number of a new coin."""
    return source.token.startswith(_PREFIX)


def read_serial(source: Source, opened: Sequence[CoinId]) -> int:
    """Return a serial number, given the coins that its step opens now. Raises `Refused`."""
    for coin, origin in _iter_origins(source.step, opened):
        if origin == source:
            return coin.serial
    message = f"step {source.step + 1} no longer opens the coin that a later step takes"
    raise stale(message, "no coin", "a new coin", "run the same block again")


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
