"""What displays ask about one app's metrics, in the same way on a chain and in a simulation."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice, pairwise
from typing import Any, NamedTuple

from grail.client.app_coins import CoinView
from grail.client.arguments.app_arguments import ArgumentReader, CoinHandle
from grail.client.liquidity.provider import Provider
from grail.client.metrics.changes import MetricChange, iter_changes
from grail.client.metrics.charts import MAX_CHART_STEPS, Steps
from grail.client.metrics.evaluator import Evaluator
from grail.client.metrics.holdings import iter_coin_holdings, iter_own_entries, list_share_values
from grail.client.metrics.moments import CoinKey, Moment, PastAction, get_coin_key, iter_with_prices
from grail.client.metrics.specs import Subject, list_declared_metrics
from grail.client.metrics.steps import Timeline, build_timeline
from grail.client.metrics.values import MetricValue
from grail.contract.execution.plain.coins import Coin
from grail.errors import GrailError
from grail.wallet.named_values import label_owner


class PositionRow(NamedTuple):
    """A guarded coin, such as `Loan 3`, with its owner's name or "", and its metrics."""

    coin: str
    owner: str
    values: Sequence[MetricValue]


class MetricSource(ABC):
    """One app at the newest block. An owner is `reader.owner(wallet)`, and 0 is nobody."""

    has_class = True
    """Whether this program has the app's class. Without it, only view methods run."""

    def __init__(self, name: str, reader: ArgumentReader, evaluator: Evaluator) -> None:
        self.name = name
        self.reader = reader
        self.evaluator = evaluator

    @property
    @abstractmethod
    def views(self) -> Any:
        """The network's views of the app's values. They have `owner`, `part` and `formatter`."""

    @abstractmethod
    def read_now(self) -> Moment:
        """Return the present moment, without coins and shares."""

    @abstractmethod
    def list_coins(self) -> list[Coin]:
        """Return the guarded coins, by kind and serial number."""

    @abstractmethod
    def count_coins(self) -> int:
        """Return the number of guarded coins, without decoding them."""

    @abstractmethod
    def find_coin(self, handle: CoinHandle) -> Coin:
        """Return the coin that a user has given. Raises `InvalidInput` if it is gone."""

    @abstractmethod
    def view_coin(self, coin: Coin) -> CoinView:
        """Return one of `list_coins` as users see it."""

    @abstractmethod
    def count_shares(self, owner: int) -> int:
        """Return an owner's balance of the app's own token."""

    @abstractmethod
    def read_provider(self, owner: int) -> Provider:
        """Return an owner of shares as a liquidity provider. Raises `InvalidInput`."""

    @abstractmethod
    def iter_past_actions(self) -> Iterator[PastAction]:
        """Yield the app's actions, the newest first."""

    def undo_cheats(self) -> Mapping[CoinKey, Coin | None]:
        """Return the coins that have changed since the last action, as that action left them."""
        return {}

    @property
    def missing(self) -> list[str]:
        """The declared metrics that cannot run, because this program lacks the app's class."""
        return (
            [] if self.has_class else list_declared_metrics(self.reader.amounts.get_declarations())
        )

    def detach(self, values: Iterable[MetricValue]) -> None:
        """Let values outlive this source. Without the class they need the network, so read them."""
        for value in () if self.has_class else values:
            _ = value.value

    def _read_moment_for(self, owner: int, *, with_coins: bool = True) -> Moment:
        moment = self.read_now()
        coins = self.list_coins() if with_coins else []
        moment.coins = [coin for coin in coins if self.evaluator.concerns(owner, coin)]
        specs = self.evaluator.specs.values()
        if owner and any(Subject.SHARES in spec.roles.values() for spec in specs):
            moment.shares = {owner: self.count_shares(owner)}
        return moment

    def list_values(self, owner: int = 0) -> list[MetricValue]:
        """Return the app's metrics and prices, those of coins without owners, and a position."""
        moment = self._read_moment_for(owner)
        values = self.evaluator.list_values(moment, owner)
        keys = {value.key for value in values}
        holdings = self._iter_holdings(moment, owner) if owner else ()
        return values + [value for value in holdings if value.key not in keys]

    def _iter_holdings(self, moment: Moment, owner: int) -> Iterator[MetricValue]:
        units = self.evaluator.units
        described_kinds = {spec.kind for spec in self.evaluator.specs.values()}
        for coin in moment.coins:
            if self.evaluator.find_owner(coin) == owner:
                with_fields = coin.kind not in described_kinds
                yield from iter_coin_holdings(self.view_coin(coin), units, with_fields=with_fields)
        if self.evaluator.description.trades is not None and self.count_shares(owner):
            with suppress(GrailError):  # the exchange does not declare how to leave it
                yield from list_share_values(self.read_provider(owner), units)
        views = self.views
        for shape, entries in zip(self.evaluator.description.maps, moment.maps or (), strict=True):
            yield from iter_own_entries(
                shape, entries, owner, show=views.part, formatter=views.formatter, units=units
            )

    def list_positions(self) -> list[PositionRow]:
        """Return each guarded coin that has metrics, whoever owns it."""
        moment = self.read_now()
        rows = []
        for coin in self.list_coins():
            if values := self.evaluator.list_coin_values(moment, [coin]):
                owner = self.evaluator.find_owner(coin)
                name = "" if owner is None else str(label_owner(self.views.owner(owner)))
                rows.append(PositionRow(values[0].coin, name, values))
        return rows

    def list_history(self, owner: int, limit: int) -> Timeline:
        """Return the newest moments with their metrics, the oldest first. The last one is now."""
        return self._list_steps(self._read_moment_for(owner), owner, limit)

    def _list_steps(self, now: Moment, owner: int, limit: int) -> Timeline:
        changes = self.reader.prices.list_changes()
        past = islice(iter_with_prices(self._iter_past_states(now, owner), changes), limit - 1)
        return build_timeline(self.evaluator, [now, *past][::-1], owner)

    def list_recent_steps(self, owner: int = 0, *, with_coins: bool = False) -> Steps:
        """Return the history for a card's chart, or nothing if the past is unknown.

        Without `with_coins`, it skips the present coins, which may be thousands.
        """
        if not self.has_class:
            return ()
        try:
            now = self._read_moment_for(owner, with_coins=with_coins)
            return self._list_steps(now, owner, MAX_CHART_STEPS).steps
        except GrailError:  # the prices cannot be read, which the card's dashes explain
            return ()

    def _iter_past_states(self, now: Moment, owner: int) -> Iterator[tuple[int, Moment]]:
        coins = {get_coin_key(coin): coin for coin in now.coins}
        undo: Mapping[CoinKey, Coin | None] | None = self.undo_cheats()
        for action in self.iter_past_actions():
            if undo is None:
                coins.clear()
            for key, coin in (undo or {}).items():
                if coin is not None and self.evaluator.concerns(owner, coin):
                    coins[key] = coin
                else:
                    coins.pop(key, None)
            yield action.number, replace(action.moment, coins=sorted(coins.values()))
            undo = action.undo

    def iter_past_changes(self) -> Iterator[tuple[Moment, Iterator[MetricChange]]]:
        """Yield the moment after each action, the newest first, with its changes still unread."""
        for action, previous in pairwise(self.iter_past_actions()):
            yield action.moment, self._iter_action_changes(action, previous.moment.main_utxo)

    def _iter_action_changes(self, action: PastAction, spent: Coin) -> Iterator[MetricChange]:
        prices = self.reader.prices.read_prices_at(action.number, action.moment.height)
        after = replace(action.moment, prices=prices)
        taken = list(filter(None, (action.undo or {}).values()))
        before = replace(after, main_utxo=spent, coins=taken)
        yield from iter_changes(*map(self.evaluator.list_values, (before, after)))
