"""Lets a step take a coin that an earlier step of its block opens.

Such a coin gets another serial number if somebody else opens a coin first, and its previewed number
is then that of the other person's coin. So a later step names it by its origin, however the user
has passed it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from grail.client.app_coins import CoinView, Positions
from grail.client.arguments.app_arguments import CoinHandle
from grail.client.guards.trade_limits import Quoted, stale
from grail.client.together.linked import Linked, Source
from grail.contract.compiled.description import Description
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


def link_coins(coins: Sequence[CoinId], opened_by_step: Sequence[Sequence[CoinId]]) -> CoinLinks:
    """Return the origins of those of a new step's coins that earlier steps open."""
    origins: dict[CoinId, Source] = {}
    for step, opened in enumerate(opened_by_step):
        origins.update(_iter_origins(step, opened))
    return {index: origins[coin] for index, coin in enumerate(coins) if coin in origins}


def link_serials(coins: Positions, step: int, block: object) -> Positions:
    """Return a step's new coins with serial numbers that follow it, also as plain integers."""
    origins = _iter_origins(step, list(map(CoinId.from_view, coins)))
    return Positions(
        replace(view, fields={**view.fields, "serial": Linked(coin.serial, origin, block)})
        for view, (coin, origin) in zip(coins, origins, strict=True)
    )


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
