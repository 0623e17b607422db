"""An app at one point in time, in stored numbers. Chains and simulations give the same ones."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NoReturn

from grail.client.prices.declarations import Pair
from grail.client.prices.feed import PriceFeed
from grail.client.prices.records import PriceChange, count_changes_before
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.composites import PriceType
from grail.contract.execution.plain.around import CallContext
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.stored import Content
from grail.errors import GrailError, InvalidInput
from grail.types import Txid

NOW = "now"
PRICE = "price"
"""The events of moments that follow no action."""

CoinKey = tuple[int, int]
"""A guarded coin's kind and serial number."""


def get_coin_key(coin: Coin) -> CoinKey:
    """Return what identifies a guarded coin through all of its changes."""
    return coin.kind, coin.fields[0]


class Unknown(Mapping[Any, Any]):
    """Stands for data that a moment lacks. Each read raises, so that it never counts as empty."""

    def __init__(self, reason: str) -> None:
        self.reason = reason

    def __getitem__(self, _key: object) -> NoReturn:
        raise InvalidInput(self.reason)

    def __iter__(self) -> NoReturn:
        raise InvalidInput(self.reason)

    def __len__(self) -> NoReturn:
        raise InvalidInput(self.reason)


@dataclass(eq=False)
class Moment:
    """An app as it is stored, with the prices of that time. Later calls do not change it.

    - `event`: the action that led to it, `PRICE` or `NOW`.
    - `coins`: the guarded coins that its reader has asked for.
    - `maps`, `context`: None if they are unknown, as in the past.
    - `shares`: the balances of the app's own token that are known, by owner.
    - `action_block`: in the past, the block that has the last action. It comes after `height`,
      which is the newest block that the action saw.
    """

    height: int
    event: str
    main_utxo: Coin
    coins: Sequence[Coin] = ()
    prices: Mapping[Pair, int] = field(default_factory=dict)
    maps: Sequence[Content] | None = None
    context: CallContext | None = None
    shares: Mapping[int, int] = field(default_factory=dict)
    txid: Txid | None = None
    action_block: int = 0
    stage: int = 0
    visible: Any = field(default=None, init=False, repr=False)
    """The runner's cache of the state after `before`."""

    @property
    def block(self) -> int:
        """The block that displays name, as `app.history()` does."""
        return max(self.height, self.action_block)

    @property
    def state_key(self) -> tuple[object, ...] | None:
        """Identifies all that a metric's `self` can read; None if that is too much to compare."""
        context = self.context
        if self.maps or (context is not None and (context.apps or context.waiting)):
            return None
        return self.height, self.main_utxo, context is None


@dataclass(frozen=True)
class PastAction:
    """The moment after an action, whose `coins` are those that the action opened or changed.

    `number` counts the app's states up to this one. `undo` leads back to the coins of the state
    before it: None removes a coin. If `undo` itself is None, the earlier coins are unknown.
    """

    number: int
    moment: Moment
    undo: Mapping[CoinKey, Coin | None] | None


def read_prices(feed: PriceFeed) -> Mapping[Pair, int]:
    """Return the standing prices. If they cannot be read, each use of the result says why."""
    try:
        return feed.read_prices()
    except GrailError as error:
        return Unknown(str(error))


def read_call_prices(
    feed: PriceFeed, method: Method, get_parts: Callable[[str], Mapping[str, int]]
) -> Mapping[Pair, int]:
    """Return the prices that a call was given, and the standing ones for all other pairs."""
    own = {}
    for name, type_ in method.types.items():
        if isinstance(type_, PriceType) and (pair := feed.find_pair(f"{method.name}.{name}")):
            own[pair] = read_signed_value(get_parts(name))
    if len(own) == len(feed.list_pairs()):
        return own
    standing: Any = read_prices(feed)
    return ChainMap(own, standing)


def read_signed_value(parts: Mapping[str, int]) -> int:
    """Return `price.value` as a method sees it. Of two oracles' prices, that is the mean."""
    return (parts["one"] + parts["other"]) // 2 if "one" in list(parts) else parts["value"]


def iter_with_prices(
    states: Iterable[tuple[int, Moment]], changes: Sequence[PriceChange]
) -> Iterator[Moment]:
    """Give numbered states their prices, and add a moment for each change; the newest first.

    The number of actions orders them, since one block can hold a loan, a crash and a liquidation.
    """
    end = len(changes)
    for number, moment in states:
        start = min(end, count_changes_before(changes, number, moment.height))
        for index in reversed(range(start, end)):
            change = changes[index]
            height = max(moment.height, change.height)
            yield replace(moment, height=height, event=PRICE, prices=change.values, txid=None)
        yield replace(moment, prices=changes[start - 1].values if start else {})
        end = start
