"""Runs a pool's action by its class, without sending it. A chain can also run its circuits."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from grail.client.exchanges.class_trades import snapshot_map
from grail.client.exchanges.declarations import ExchangeState
from grail.client.exchanges.declared_price import view_pool
from grail.client.metrics.moments import Moment
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.compiled.description import Description, Method
from grail.contract.datatypes.abi.composites import GuardedCoinsType, PriceType
from grail.contract.datatypes.abi.scalars import Integer
from grail.contract.datatypes.abi.types import AbiType
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.refusal import Refusal
from grail.draft.app_call import Planned

if TYPE_CHECKING:
    from grail.contract.execution.plain.app import PlainApp
    from grail.contract.execution.plain.call import PlainCall


class Flows(NamedTuple):
    """What the sender gets: units by the number of each token, and sats. Negative if paid."""

    tokens: Mapping[int, int]
    sats: int

    @classmethod
    def from_plan(cls, planned: Planned) -> Flows:
        """Return the flows of a drafted transaction, without the miners' fee."""
        tokens = {token.fe: units for token, units in planned.flows.items()}
        return cls(tokens, planned.sats + planned.carrier)


class Runner(Protocol):
    """One state of a pool, for one sender."""

    def run(self, method: Method, inputs: Mapping[str, int]) -> tuple[Flows, Callable[[], Runner]]:
        """Return a call's flows, and a function for the next state. Raises `Unsatisfied`.

        `inputs` has the stored number for each parameter, and for a guarded coin its serial number.
        """


@dataclass(frozen=True)
class ClassRunner:
    """Runs a pool's class as plain Python. `coins` has its guarded coins, by kind and serial."""

    plain: PlainApp
    view_app: Callable[[Moment], Any]
    state: ExchangeState
    coins: Mapping[tuple[int, int], Coin]

    def run(self, method: Method, inputs: Mapping[str, int]) -> tuple[Flows, Callable[[], Runner]]:
        """Run an action of the class, and return its flows and a function for the next runner."""
        arguments = [self._read_argument(*parameter, inputs) for parameter in method.types.items()]
        try:
            tx = self.state.run(self.plain, method.name, arguments)
        except Refusal as rejection:
            raise rejection.make_error() from None
        gets = Counter(
            dict(zip((tx.own[0], *tx.list_extra_tokens()), tx.compute_net_amounts(), strict=True))
        )
        new_outputs = len(tx.after) - len(tx.before)
        for owner, token, units in tx.payments(tx.own[0]):
            if owner == self.state.sender:
                gets[token] += units
            else:
                new_outputs += 1
        sats = gets.pop(0) - CARRIER * new_outputs
        return Flows(gets, sats), partial(self._advance, tx)

    def _read_argument(self, name: str, type_: AbiType, inputs: Mapping[str, int]) -> Any:
        if isinstance(type_, GuardedCoinsType):
            return self.coins[type_.kinds[0], inputs[name]]
        if isinstance(type_, PriceType):
            prefix = f"{name}."
            return {
                key.removeprefix(prefix): inputs[key] for key in inputs if key.startswith(prefix)
            }
        return inputs[name]

    def _advance(self, tx: PlainCall) -> Runner:
        maps = [*map(snapshot_map, self.state.maps, map(get_map_writes, tx.maps))]
        state = self.state._replace(main_utxo=tx.main_utxo_after, maps=maps)
        coins = self.coins
        if len(tx.before) > 1 or len(tx.after) > 1:
            spent = index_coins(tx.before[1:])
            coins = {key: coin for key, coin in coins.items() if key not in spent}
            coins |= index_coins(tx.after[1:])
        return replace(self, state=state, coins=coins)

    @cached_property
    def view(self) -> Any:
        """The pool, as a metric gets it."""
        return view_pool(self.view_app, self.state)

    def iter_positions(
        self, description: Description, name: str, fields: Sequence[str]
    ) -> Iterator[tuple[int, ...]]:
        """Yield the id and these fields of each entry of a map, or of each coin of a class.

        This reads the stored numbers, since views of all positions would take far longer.
        """
        map_names = [shape.name for shape in description.maps]
        if name in map_names:
            index = map_names.index(name)
            columns = [(column.name, column.abi) for column in description.maps[index].values]
            rows = ((key[0], row) for key, row in self.state.maps[index].items())
        else:
            index = [coin.name for coin in description.coins].index(name)
            coin_class = description.coins[index]
            columns = [*zip(dict(coin_class.fields), coin_class.types, strict=True)]
            rows = ((key[1], coin.fields) for key, coin in self.coins.items() if key[0] == index)
        places = {
            column: (place, type_.range.start if isinstance(type_, Integer) else 0)
            for place, (column, type_) in enumerate(columns)
        }
        selected = [places[field] for field in fields]
        for key, row in rows:
            yield key, *(row[place] + start for place, start in selected)


def index_coins(coins: Sequence[Coin]) -> dict[tuple[int, int], Coin]:
    """Return guarded coins by their kind and serial number."""
    return {(coin.kind, coin.fields[0]): coin for coin in coins}
