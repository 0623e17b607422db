"""The steps of a history. A step lists a coin's metrics only when somebody asks for one."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from grail.client.metrics.evaluator import Evaluator
from grail.client.metrics.moments import CoinKey, Moment, get_coin_key
from grail.client.metrics.values import MetricValue
from grail.contract.execution.plain.coins import Coin


class Step(Mapping[str, MetricValue]):
    """The metrics of one moment, by key. `coin_keys` says to which coin a key belongs."""

    def __init__(
        self,
        moment: Moment,
        listed: Iterable[MetricValue],
        *,
        evaluator: Evaluator,
        owner: int,
        coin_keys: Mapping[str, CoinKey],
    ) -> None:
        self.moment = moment
        self._values = {value.key: value for value in listed}
        self._evaluator = evaluator
        self._owner = owner
        self._coin_keys = coin_keys

    def _add_coins(self, coins: Iterable[Coin]) -> None:
        for value in self._evaluator.list_coin_values(self.moment, coins, self._owner):
            self._values.setdefault(value.key, value)

    def __getitem__(self, key: str) -> MetricValue:
        if key not in self._values:
            coins, coin_key = self.moment.coins, self._coin_keys[key]
            index = bisect_left(coins, coin_key, key=get_coin_key)
            if index < len(coins) and get_coin_key(coins[index]) == coin_key:
                self._add_coins([coins[index]])
        return self._values[key]

    def __iter__(self) -> Iterator[str]:
        listed = {self._coin_keys.get(key) for key in self._values}
        self._add_coins(coin for coin in self.moment.coins if get_coin_key(coin) not in listed)
        return iter(self._values)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the values, and not the app."""
        return dict, (dict(self),)


class Timeline(NamedTuple):
    """The steps, the oldest first, and a sample of each metric that any of them has."""

    steps: Sequence[Step]
    samples: Mapping[str, MetricValue]


def build_timeline(evaluator: Evaluator, moments: Sequence[Moment], owner: int) -> Timeline:
    """Return a step for each moment. A coin is listed when it changes, and at the last moment.

    So all keys are known, and so are their units, for which a chain needs its event loop.
    """
    steps = []
    samples: dict[str, MetricValue] = {}
    coin_keys: dict[str, CoinKey] = {}
    seen_by_tokens: dict[tuple[int, ...], set[Coin]] = {}
    for moment in moments:
        seen = seen_by_tokens.setdefault(evaluator.list_token_numbers(moment), set())
        is_last = moment is moments[-1]
        coins = [coin for coin in moment.coins if is_last or coin not in seen]
        seen.update(coins)
        values = evaluator.list_values(moment, owner, coins)
        by_label = {evaluator.label_coin(coin): get_coin_key(coin) for coin in coins}
        coin_keys.update((value.key, by_label[value.coin]) for value in values if value.coin)
        samples.update((value.key, value) for value in values)
        steps.append(Step(moment, values, evaluator=evaluator, owner=owner, coin_keys=coin_keys))
    return Timeline(steps, samples)
