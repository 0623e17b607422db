"""Deploys, opens and reads a desk in a simulation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cache
from typing import Any

from grail.client.exchanges.market import Market
from grail.client.orders.async_desk import choose_desk_name, format_desk_name
from grail.client.orders.deploying import TRIAL_SENDER, build_desk
from grail.client.orders.reader import DeskReader, is_desk, make_no_desk_error
from grail.client.orders.views import STATES_BY_ACTION, PlacedOrder
from grail.protocol.charms.app import script_fe
from grail.simulation import markets
from grail.simulation.apps import Running, SimulatedApp
from grail.simulation.history import LoggedRows, read_logged_call
from grail.simulation.views import Views
from grail.simulation.world import AppState, Order
from grail.types import OutPoint
from grail.wallet.names import Labels


def deploy_desk(
    sim: Running, wallet: Any, exchange: Any, exchange_class: Any, **options: Any
) -> Any:
    """See `OrderDesk.deploy`. Returns the desk's app."""
    contract = sim.world.labels.contract(exchange)
    state = markets.get_exchange_state(sim.world, contract)
    market = markets.build_market(sim.world, state, script_fe(TRIAL_SENDER))
    desk = build_desk(exchange_class or state.app.plain.rules.app, market)
    options["name"] = options.get("name") or choose_desk_name(sim.world.labels, contract)
    return wallet.deploy(desk, **options)


def _read_fields(state: AppState) -> dict[str, int]:
    names = (name for name, _ in state.app.outline.main_utxo.fields)
    return dict(zip(names, state.pool.fields, strict=False))


def _find_desk(sim: Running, which: Any) -> AppState:
    """Return a desk, or an exchange's newest one. A stranger may have deployed a forked desk."""
    world = sim.world
    contract = sim.world.labels.contract(which)
    if (state := world.find_app(contract)) is not None and is_desk(state.app.outline):
        return state
    named = world.labels.own.get(format_desk_name(world.labels, contract))
    for state in reversed(world.apps.values()):
        is_trusted = not state.app.is_forked or state.app.contract.token == named
        is_for_exchange = _read_fields(state).get("exchange") == contract.token.fe
        if is_trusted and is_for_exchange and is_desk(state.app.outline):
            return state
    raise make_no_desk_error(world.labels.show(contract.token))


class SimulatedDeskReader(DeskReader):
    """See `DeskReader`."""

    def __init__(self, sim: Running, which: Any) -> None:
        state = _find_desk(sim, which)
        fields = _read_fields(state)
        self._sim = sim
        self._deployed = state.app
        app = SimulatedApp(sim, state.app)
        exchange = sim.world.directory.tokens[fields["exchange"]].contract
        deployed_exchange = markets.get_exchange_state(sim.world, exchange).app
        super().__init__(app, SimulatedApp(sim, deployed_exchange), fields)

    @property
    def labels(self) -> Labels:
        """See `DeskReader`."""
        return self._sim.world.labels

    @property
    def height(self) -> int:
        """See `DeskReader`."""
        return self._sim.world.height

    @property
    def _state(self) -> AppState:
        return self._sim.world.state_of(self._deployed)

    def build_market(self, *, confirmed: bool = False) -> Market:  # noqa: ARG002
        """See `DeskReader`. All calls of a simulation are its user's own."""
        world = self._sim.world
        exchange = markets.get_exchange_state(world, self.exchange.contract)
        return markets.build_market(world, exchange, self._deployed.owner)

    def is_open(self, outpoint: OutPoint) -> bool:
        """See `DeskReader`."""
        return outpoint in self._state.orders

    def iter_open(self, owner: Any) -> Iterator[PlacedOrder]:
        """See `DeskReader`."""
        return self._view_escrows(self._state.orders.items(), owner)

    def iter_all(self, owner: Any) -> Iterator[PlacedOrder]:
        """See `DeskReader`."""
        return self._add_outcomes(self._view_escrows(self._iter_escrows(), owner))

    def find(self, order: Any) -> PlacedOrder | None:
        """See `DeskReader`."""
        handle = getattr(order, "handle", None) or getattr(order, "_escrow", order)
        outpoint = OutPoint.from_text(handle) if isinstance(handle, str) else handle
        if not isinstance(outpoint, OutPoint):
            raise self._make_unknown_order_error()
        escrows = (item for item in self._iter_escrows() if item[0] == outpoint)
        placed = next(self._add_outcomes(self._view_escrows(escrows, None)), None)
        if placed is None and isinstance(order, PlacedOrder) and self._deployed.is_forked:
            return next(self._add_outcomes([order]))
        is_elsewhere = placed is None and any(outpoint in step for step in self._sim.world.steps)
        if is_elsewhere or (placed is None and isinstance(order, str)):
            raise self._make_unknown_order_error()
        return placed

    def _iter_escrows(self) -> Iterator[tuple[OutPoint, Order]]:
        """Yield the desk's escrows, the newest first. Of those before a fork, only the open."""
        steps = self._sim.world.steps
        forked = dict(self._state.orders)
        for index in reversed(range(len(steps))):
            match steps[index]:
                case ("order", height, owner, self._deployed.key, outpoint, coin, delay, *_):
                    forked.pop(outpoint, None)
                    yield outpoint, Order(coin, owner, height + 1 + delay)
        yield from reversed(forked.items())

    def _view_escrows(
        self, escrows: Iterable[tuple[OutPoint, Order]], owner: Any
    ) -> Iterator[PlacedOrder]:
        world = self._sim.world
        number = None if owner is None else world.owner(owner)
        name_owner = cache(Views(world, self._state).owner)
        indexes = {token: self._state.tokens.index(token.fe) for token in self.pair}
        for outpoint, escrow in escrows:
            if number in (None, escrow.owner):
                yield self._make_order(
                    outpoint,
                    name_owner(escrow.owner),
                    escrow.coin.fields,
                    {token: escrow.coin.holds[index] for token, index in indexes.items()},
                    tip=escrow.coin.holds[-1],
                    take_back_at=escrow.take_back_at,
                )

    def _add_outcomes(self, orders: Iterable[PlacedOrder]) -> Iterator[PlacedOrder]:
        """Read the desk's log backwards, only as far as these orders need."""
        state = self._state
        read_call = cache(LoggedRows(self._sim.world, state).__getitem__)
        unread = len(state.log)
        rows = dict[OutPoint, int]()
        for order in orders:
            if self.is_open(order.handle):
                yield order
                continue
            while unread and order.handle not in rows:
                unread -= 1
                for taken in read_logged_call(state, unread).arguments[:1]:
                    rows |= dict.fromkeys(taken if isinstance(taken, list) else [taken], unread)
            if order.handle not in rows:
                yield replace(order, state="taken back")
                continue
            call = read_call(rows[order.handle])
            shares = (order.amount_in * fill.amount_out // fill.amount_in for fill in call.events)
            yield replace(order, state=STATES_BY_ACTION[call.action], amount_out=sum(shares))
