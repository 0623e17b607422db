"""`app.state` and `app.positions` in a simulation: snapshots that decode only what is read."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import Any, NamedTuple, cast

from grail.client.app_coins import CoinView, Holds, Positions, make_lazy_view
from grail.client.arguments.app_arguments import CoinHandle
from grail.contract.app_class.call import STATE
from grail.contract.datatypes.abi.author_classes import AuthorClasses
from grail.contract.datatypes.abi.types import Scalar
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.execution.plain.stored import Snapshot
from grail.errors import InvalidInput
from grail.simulation.engine.other_apps import build_frozen_context
from grail.simulation.engine.world import AppState, Position, World
from grail.simulation.engine.written_amounts import list_token_field_indexes
from grail.simulation.reading.views import ViewRunner, Views
from grail.wallet.amount_formatter import AmountFormatter


class StateViews(Views):
    """Makes lazy views of an app's coins, with the names and classes of one moment.

    It has only a copy of the world's names. So a view that is read late shows what it would have
    shown at once, and a view that is kept does not keep the simulation's history in memory.
    """

    def __init__(self, world: World, state: AppState) -> None:
        names = world.copy_names()
        super().__init__(names, names.get_app_state(state.app))
        self._live_labels = world.labels
        self._classes = state.app.author_classes
        self._token_fields = list_token_field_indexes(state.app)
        self.contract = state.app.contract
        self.slots: list[dict[str, _Slot | list[_Slot]]] = [
            coin_class.format_fields(range(len(coin_class.fields)), _Slot)
            for coin_class in self._outline.coins
        ]

    @property
    def classes(self) -> AuthorClasses:
        """The author's enums and record classes."""
        return self._classes

    @cached_property
    def position_methods(self) -> list[list[str]]:
        """The result of `list_position_methods` for each kind of coin."""
        return [self.list_position_methods(kind) for kind in range(len(self.slots))]

    def is_current(self, world: World, state: AppState) -> bool:
        """Whether the world still has the names, classes and token fields of these views."""
        old_fields = self._state.pool.fields
        return (
            world.labels is self._live_labels
            and world.labels.shares_names_with(self._world.labels)
            and len(world.apps) == len(self._world.apps)
            and state.app.author_classes is self._classes
            and all(state.pool.fields[index] == old_fields[index] for index in self._token_fields)
        )

    def view_state(self, main_utxo: Coin, map_views: dict[str, Any]) -> CoinView:
        """As `pool`, but each part is decoded when it is first read."""
        return make_lazy_view(_StateSource(self, main_utxo, map_views))

    def view_positions_lazily(
        self, world: World, state: AppState, positions: Sequence[Position]
    ) -> Positions:
        """As `view_positions`, but a view method runs when its result is first read."""
        has_methods = any(self.position_methods[position.coin.kind] for position in positions)
        run_view = _make_view_runner(world, state, run_before=has_methods)
        return Positions(
            make_lazy_view(_PositionSource(self, position, run_view)) for position in positions
        )

    def get_coin_name(self, coin: Coin) -> str:
        """Return the name of a guarded coin's class, or the app's name for its main UTXO."""
        return self._outline.coins[coin.kind].name if coin.kind else self.name

    def decode_field(self, coin: Coin, name: str) -> Any:
        """Return one field of a coin."""
        slot = self.slots[coin.kind][name]
        if isinstance(slot, list):
            return [type_.to_python(coin.fields[index], self) for type_, index in slot]
        return slot.type.to_python(coin.fields[slot.position], self)

    def decode_holdings(self, coin: Coin) -> Holds:
        """Return what a coin holds. Names that tokens get later work as keys too."""
        return Holds(self.make_gets(*self.get_holdings(coin)), self._live_labels)


def _make_view_runner(world: World, state: AppState, *, run_before: bool) -> ViewRunner:
    """Take a snapshot for view methods. With `run_before`, they share one run of `before`."""
    plain = state.app.plain
    run = partial(plain.run, height=world.height, around=build_frozen_context(world, state))
    if run_before and plain.has_before and plain.can_skip_before:
        with suppress(Refusal):  # each view then meets the rejection itself
            tx = run(STATE, state.pool, (), state.maps)
            maps = [*map(Snapshot, state.maps, map(get_map_writes, tx.maps))]
            return partial(run, main_utxo=tx.main_utxo_after, maps=maps, skip_before=True)
    return partial(run, main_utxo=state.pool, maps=[*map(Snapshot, state.maps)])


class _Slot(NamedTuple):
    """The type of a field or of a list's item, and its position in `Coin.fields`."""

    type: Scalar
    position: int


class _StateSource:
    """The `CoinSource` of `app.state`."""

    def __init__(self, views: StateViews, coin: Coin, map_views: dict[str, Any]) -> None:
        self._views = views
        self._coin = coin
        self._slots = views.slots[coin.kind]
        self._decoded = map_views

    @cached_property
    def handle(self) -> CoinHandle:
        return CoinHandle(0, 0, self._views.contract)

    @property
    def what(self) -> str:
        return self._views.get_coin_name(self._coin)

    @property
    def formatter(self) -> AmountFormatter:
        return self._views.formatter

    @cached_property
    def holds(self) -> Holds:
        return self._views.decode_holdings(self._coin)

    @cached_property
    def fields(self) -> dict[str, Any]:
        self._decoded = {name: self.get_field(name) for name in self._list_names()} | self._decoded
        return self._decoded

    def _list_names(self) -> list[str]:
        return list(self._slots)

    def has_field(self, name: str) -> bool:
        return name in self._slots or name in self._decoded

    def get_field(self, name: str) -> Any:
        if name not in self._decoded:
            self._decoded[name] = self._views.decode_field(self._coin, name)
        return self._decoded[name]


class _PositionSource(_StateSource):
    """The `CoinSource` of an item of `app.positions`. View methods add to its fields."""

    def __init__(self, views: StateViews, position: Position, run_view: ViewRunner) -> None:
        super().__init__(views, position.coin, {})
        self._position = position
        self._methods = views.position_methods[position.coin.kind]
        self._run_view = run_view

    @cached_property
    def handle(self) -> CoinHandle:
        serial = self._coin.fields[0]
        return CoinHandle(self._coin.kind, serial, self._views.contract, cast(Any, self._position))

    def _list_names(self) -> list[str]:
        return [*self._slots, *filter(self.has_field, self._methods)]

    def has_field(self, name: str) -> bool:
        if super().has_field(name):
            return True
        if name not in self._methods:
            return False
        try:
            self._decoded |= self._views.evaluate_view(self._run_view, name, self._coin)
        except AttributeError as exc:  # `hasattr` and `vars` would take it for a missing field
            raise InvalidInput(
                f"{self._views.name}.{name} raised AttributeError: {exc}",
                hint="fix the view method, and deploy the app again",
            ) from exc
        return name in self._decoded
