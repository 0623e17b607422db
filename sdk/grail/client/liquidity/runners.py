"""Runs a pool's action without sending it: by the pool's class, or by its circuits."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from grail.client.exchanges.class_trades import snapshot_map
from grail.client.exchanges.declarations import ExchangeState
from grail.client.exchanges.on_chain import apply_outcome, draft_on_credit
from grail.client.metrics.moments import NOW, Moment
from grail.client.metrics.program import MetricProgram
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.compiled.description import Description, Method
from grail.contract.datatypes.abi.composites import GuardedCoinsType
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.refusal import Refusal
from grail.draft.app_call import AppOnChain, Asked, Planned

if TYPE_CHECKING:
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
class CircuitRunner:
    """Runs the description of a pool with shares."""

    chain: AppOnChain
    sender: bytes

    def run(self, method: Method, inputs: Mapping[str, int]) -> tuple[Flows, Callable[[], Runner]]:
        """See `Runner`."""
        planned = draft_on_credit(self.chain, Asked(method, private=inputs), self.sender)
        return Flows.from_plan(planned), partial(self._advance, planned)

    def _advance(self, planned: Planned) -> Runner:
        chain, outcome = self.chain, planned.outcome
        holdings = chain.units(outcome, outcome.way.main_utxo_after.units, chain.pool_fields)
        return replace(self, chain=apply_outcome(chain, outcome, holdings))


@dataclass(frozen=True)
class ClassRunner:
    """Runs a pool's class as plain Python. `coins` has its guarded coins, by kind and serial."""

    program: MetricProgram
    state: ExchangeState
    coins: Mapping[tuple[int, int], Coin]

    def run(self, method: Method, inputs: Mapping[str, int]) -> tuple[Flows, Callable[[], Runner]]:
        """See `Runner`."""
        arguments: list[Any] = [
            self.coins[type_.kinds[0], inputs[name]]
            if isinstance(type_, GuardedCoinsType)
            else inputs[name]
            for name, type_ in method.types.items()
        ]
        try:
            tx = self.state.run(self.program.plain, method.name, arguments)
        except Refusal as rejection:
            raise rejection.error() from None
        gets = Counter(dict(zip((tx.own[0], *tx.tokens()), tx.gets(), strict=True)))
        new_outputs = len(tx.after) - len(tx.before)
        for owner, token, units in tx.payments(tx.own[0]):
            if owner == self.state.sender:
                gets[token] += units
            else:
                new_outputs += 1
        sats = gets.pop(0) - CARRIER * new_outputs
        return Flows(gets, sats), partial(self._advance, tx)

    def _advance(self, tx: PlainCall) -> Runner:
        maps = [*map(snapshot_map, self.state.maps, map(get_map_writes, tx.maps))]
        state = self.state._replace(main_utxo=tx.main_utxo_after, maps=maps)
        coins = self.coins
        if len(tx.before) > 1 or len(tx.after) > 1:
            spent = index_coins(tx.before[1:])
            coins = {key: coin for key, coin in coins.items() if key not in spent}
            coins |= index_coins(tx.after[1:])
        return ClassRunner(self.program, state, coins)

    @cached_property
    def _moment(self) -> Moment:
        state = self.state
        return Moment(state.height, NOW, state.main_utxo, (), {}, state.maps, state.context)

    @cached_property
    def view(self) -> Any:
        """The pool, as a metric gets it."""
        return self.program.view_app(self._moment)

    def iter_positions(
        self, description: Description, name: str, owner: int | None
    ) -> Iterator[tuple[int, Any]]:
        """Yield the id and the view of each entry of a map, or each coin of a class, by id.

        With an `owner`, this skips those that mention the owner nowhere, which saves decoding them.
        """
        map_names = [shape.name for shape in description.maps]
        if name in map_names:
            entries = self.state.maps[map_names.index(name)]
            views = getattr(self.view, name)
            for (key,) in sorted(k for k, row in entries.items() if owner is None or owner in row):
                yield key, views[key]
            return
        wanted_kind = [coin.name for coin in description.coins].index(name)
        for (kind, serial), coin in sorted(self.coins.items()):
            if kind == wanted_kind and (owner is None or owner in coin.fields):
                yield serial, self.program.view_coin(self._moment, coin)


def index_coins(coins: Sequence[Coin]) -> dict[tuple[int, int], Coin]:
    """Return guarded coins by their kind and serial number."""
    return {(coin.kind, coin.fields[0]): coin for coin in coins}
