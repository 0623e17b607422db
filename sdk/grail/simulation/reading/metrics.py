"""The metrics of a simulated app, now and in the past."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from operator import is_

from grail.client.app_coins import CoinView
from grail.client.arguments.app_arguments import CoinHandle
from grail.client.liquidity.provider import Provider
from grail.client.metrics.handles import HandleMetrics
from grail.client.metrics.moments import (
    NOW,
    CoinKey,
    Moment,
    PastAction,
    get_coin_key,
    read_prices,
)
from grail.client.metrics.source import MetricSource
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.stored import Snapshot
from grail.simulation.engine.arguments import SimulatedReader, find_coin_key
from grail.simulation.engine.coin_log import CoinLogEntry
from grail.simulation.engine.other_apps import build_frozen_context
from grail.simulation.engine.world import AppState, Deployed, World
from grail.simulation.reading.history import read_logged_call
from grail.simulation.reading.liquidity import read_provider
from grail.simulation.reading.metric_changes import make_evaluator
from grail.simulation.reading.views import Views


class SimulatedSource(MetricSource):
    """An app of a simulation."""

    def __init__(self, world: World, state: AppState) -> None:
        self._world = world
        self._state = state
        reader = SimulatedReader(world, state.app)
        super().__init__(world.get_app_name(state.app), reader, make_evaluator(reader, state))

    @cached_property
    def views(self) -> Views:
        """The views of the app's coins."""
        return Views(self._world, self._state)

    def read_now(self) -> Moment:
        """Return the present moment."""
        state = self._state
        prices = read_prices(self.reader.prices)
        maps = list(map(Snapshot, state.maps))
        context = build_frozen_context(self._world, state)
        return Moment(self._world.height, NOW, state.pool, (), prices, maps, context)

    def list_coins(self) -> list[Coin]:
        """Return the guarded coins."""
        return sorted(position.coin for position in self._state.coins.values())

    def count_coins(self) -> int:
        """Return the number of guarded coins."""
        return len(self._state.coins)

    def find_coin(self, handle: CoinHandle) -> Coin:
        """Return a coin, as a view method would get it."""
        name = self._world.get_app_name(self._state.app)  # a loop's source outlives a new name
        return self._state.coins[find_coin_key(self._state, handle, name)].coin

    def view_coin(self, coin: Coin) -> CoinView:
        """Return a coin as users see it."""
        return self.views.make_coin_view(coin)

    def count_shares(self, owner: int) -> int:
        """Return an owner's balance of the app's own token."""
        return self._world.balances.get(owner, {}).get(self._state.tokens[0], 0)

    def read_provider(self, owner: int) -> Provider:
        """Return an owner of shares as a liquidity provider."""
        return read_provider(self._world, self._state, owner)

    @cached_property
    def _coin_entries(self) -> dict[int, list[CoinLogEntry]]:
        entries: dict[int, list[CoinLogEntry]] = {}
        for entry in self._world.coin_logs.get(self._state.app.key, ()):
            entries.setdefault(entry.actions, []).append(entry)
        return entries

    def _undo_to(self, actions: int) -> dict[CoinKey, Coin | None]:
        undo: dict[CoinKey, Coin | None] = {}
        for entry in reversed(self._coin_entries.get(actions, ())):
            undo.update(dict.fromkeys(map(get_coin_key, entry.after)))
            undo.update({get_coin_key(coin): coin for coin in entry.before})
        return undo

    def undo_cheats(self) -> Mapping[CoinKey, Coin | None]:
        """Return the coins that `sim.set` has changed since the last action, as they were."""
        return self._undo_to(len(self._state.log))

    def iter_past_actions(self) -> Iterator[PastAction]:
        """Yield the rows of the app's log, the newest first."""
        state = self._state
        # The log may have dropped a cheat that came just before its oldest call.
        oldest_known = min(self._coin_entries, default=len(state.log))
        for index in reversed(range(len(state.log))):
            row = read_logged_call(state, index)
            coins = [
                coin for entry in self._coin_entries.get(index, ())[-1:] for coin in entry.after
            ]
            moment = Moment(row.height, row.action, row.pool, coins, action_block=row.height + 1)
            yield PastAction(
                index + 1, moment, self._undo_to(index) if index > oldest_known else None
            )


class _LoopSource(SimulatedSource):
    """Serves the calls of a loop over positions, which all ask for the same moment."""

    def __init__(self, world: World, state: AppState) -> None:
        super().__init__(world, state)
        self._inputs = _list_inputs(world, state)
        self._transaction_count = world.count
        self._now = super().read_now()

    def is_current(self, world: World, state: AppState) -> bool:
        """Whether a new source would be the same."""
        # Maps change in place, so any transaction or cheat may have changed them, or another app.
        has_only_main_utxo = self._now.state_key is not None and not state.waiting
        return (
            (has_only_main_utxo or world.count == self._transaction_count)
            and world.height == self._now.height
            and all(map(is_, _list_inputs(world, state), self._inputs))
        )

    def read_now(self) -> Moment:
        """Return the moment at which this source was made."""
        if self._now.state_key is None and self._now.visible is not None:
            self._now.visible.discard_views()  # the last metric may have edited a decoded map
        return self._now


def _list_inputs(world: World, state: AppState) -> tuple[object, ...]:
    """Return what a source and its moment are made of. A change replaces one of these objects."""
    app = state.app
    specs = app.metric_program.read_specs(app.outline)
    return world, world.labels, world.prices, state, state.pool, app.amount_declarations, specs


def open_handle_metrics(get_world: Callable[[], World], app: Deployed) -> HandleMetrics:
    """Return the metrics for an app's handle. An undo replaces the simulation's world."""

    def read[T](function: Callable[[MetricSource], T]) -> T:
        world = get_world()
        return function(SimulatedSource(world, world.get_app_state(app)))

    def read_for_call[T](function: Callable[[MetricSource], T]) -> T:
        world = get_world()
        state = world.get_app_state(app)
        program = state.app.metric_program
        source, program.last_source = program.last_source, None
        if not (isinstance(source, _LoopSource) and source.is_current(world, state)):
            source = _LoopSource(world, state)
        result = function(source)
        program.last_source = source  # not after an error, whose message has cached tokens' names
        return result

    state = get_world().apps.get(app.key)
    current = app if state is None else state.app
    members = current.metric_program.read_members()
    return HandleMetrics(
        app.outline, current.amount_declarations, members, read, read, read_for_call
    )
