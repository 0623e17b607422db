"""Deploys, opens and reads a desk in a simulation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cache
from itertools import chain, dropwhile
from typing import Any

from grail.calls.user_warnings import warn
from grail.client.exchanges.market import Quotes
from grail.client.orders.deploying import TRIAL_SENDER, build_desk, forecast_desk_error
from grail.client.orders.desk_names import choose_desk_name, format_desk_name
from grail.client.orders.listing import DeskOrders
from grail.client.orders.reader import DeskReader, is_desk, make_no_desk_error
from grail.client.orders.terms import OrderTerms
from grail.client.orders.views import STATES_BY_ACTION, PlacedOrder
from grail.contract.language.over_limit import OverLimit
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract, script_fe
from grail.simulation.apps import Running, SimulatedApp, get_deployed_app
from grail.simulation.calls.whole_balance import resolve_units
from grail.simulation.compiling import DeployWarning
from grail.simulation.engine.world import AppState, Order, World, get_key
from grail.simulation.reading import markets
from grail.simulation.reading.history import LoggedRows, read_logged_call
from grail.simulation.reading.views import Views
from grail.types import OutPoint
from grail.user_input.quantities import MAX
from grail.wallet.names import Labels

INVERTED_PRICE = "inverted price"
"""Follows the delay in the step of an order whose price was typed in the pair's first token."""


def deploy_desk(
    sim: Running, wallet: Any, exchange: Any, exchange_class: Any, **options: Any
) -> Any:
    """Deploy an order desk for an exchange in a simulation, and return the desk's app.

    See `OrderDesk.deploy`.
    """
    contract = sim.world.labels.resolve_contract(exchange)
    state = markets.get_exchange_state(sim.world, contract)
    market = markets.build_market(sim.world, state, script_fe(TRIAL_SENDER))
    exchange_class = exchange_class or state.app.plain.rules.app
    desk = build_desk(exchange_class, market)
    if (error := forecast_desk_error(exchange_class)) is not None:
        if not isinstance(error, OverLimit):
            raise error
        message = f"this desk runs only in a simulation. On a chain, {error}. Hint: {error.hint}"
        warn(DeployWarning(message))
    options["name"] = options.get("name") or choose_desk_name(sim.world.labels, contract)
    app = wallet.deploy(desk, **options)
    SimulatedDeskReader(sim, app).read_orders().warn_of_earlier_orders()
    return app


def complete_max_order(wallet: Any, order: OrderTerms) -> OrderTerms:
    """Give an order for "max" a wallet's balance. Raises `InsufficientFunds` and `Refused`."""
    get_deployed_app(wallet, order.app)
    units = resolve_units(wallet, MAX, order.direction.token.fe)
    return SimulatedDeskReader(wallet.simulation, order.app).complete_order(order, units)


def _read_fields(state: AppState) -> dict[str, int]:
    names = (name for name, _ in state.app.outline.main_utxo.fields)
    return dict(zip(names, state.pool.fields, strict=False))


def _find_desk(sim: Running, which: Any) -> AppState:
    """Return a desk, or an exchange's newest one."""
    world = sim.world
    contract = sim.world.labels.resolve_contract(which)
    if (state := world.find_app(contract)) is not None and is_desk(state.app.outline):
        return state
    if (state := next(_iter_desks(world, contract), None)) is None:
        raise make_no_desk_error(world.labels.format_token(contract.token))
    return state


def _iter_desks(world: World, exchange: Contract) -> Iterator[AppState]:
    """Yield an exchange's desks, the newest first."""
    deployed_here = (state for state in reversed(world.apps.values()) if not state.app.is_forked)
    for state in chain(deployed_here, _iter_chosen_forked_apps(world, exchange)):
        if _read_fields(state).get("exchange") == exchange.token.fe and is_desk(state.app.outline):
            yield state


def _iter_chosen_forked_apps(world: World, exchange: Contract) -> Iterator[AppState]:
    """Yield the forked apps that the user has chosen as desks. Others may be a stranger's."""
    if (fork := world.directory.fork) is None:
        return
    # An older pickle has only the names. A new desk takes the name, and the earlier gets a number.
    desk_name = format_desk_name(world.labels, exchange)
    named = (
        get_key(token)
        for name, token in sorted(world.labels.own.items())
        if desk_name in (name, name.rpartition(".")[0])
    )
    for key in dict.fromkeys([*fork.desks.get(get_key(exchange), ()), *named]):
        if (state := world.apps.get(key)) is not None and state.app.is_forked:
            yield state


class SimulatedDeskReader(DeskReader):
    """The `DeskReader` of a simulation, which reads a desk's orders from its world."""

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
        """The simulation's names of tokens."""
        return self._sim.world.labels

    @property
    def height(self) -> int:
        """The height of the simulation's newest block."""
        return self._sim.world.height

    @property
    def _state(self) -> AppState:
        return self._sim.world.get_app_state(self._deployed)

    def read_orders(self) -> DeskOrders:
        """Return the orders at this desk, and at the exchange's earlier ones."""
        desks = _iter_desks(self._sim.world, self.exchange.contract)
        earlier = []
        for state in [*dropwhile(lambda state: state is not self._state, desks)][1:]:
            with suppress(InvalidInput):  # it has other tokens than the exchange
                earlier.append(SimulatedDeskReader(self._sim, state.app.contract))
        return DeskOrders(self, earlier)

    def build_market(self, *, confirmed: bool = False) -> Quotes:  # noqa: ARG002
        """Return the simulated exchange's quotes for the desk.

        `confirmed` is ignored, because all calls of a simulation are its user's own.
        """
        world = self._sim.world
        exchange = markets.get_exchange_state(world, self.exchange.contract)
        return markets.build_market(world, exchange, self._deployed.owner)

    def is_open(self, outpoint: OutPoint) -> bool:
        """Whether the simulated desk still has this order open."""
        return outpoint in self._state.orders

    def iter_open(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the simulated desk's open orders of a wallet, or with None of all, oldest first."""
        return self._view_escrows(self._state.orders.items(), owner)

    def iter_all(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the open and finished orders of a wallet, or with None of all, the newest first."""
        return self._add_outcomes(self._view_escrows(self._iter_escrows(), owner))

    def find(self, order: Any) -> PlacedOrder | None:
        """Return an order, or None if the simulation lacks it.

        Raises `InvalidInput` for another desk's order, an unknown id, or a value that is no order.
        """
        handle = getattr(order, "handle", None) or getattr(order, "_escrow", order)
        outpoint = OutPoint.from_text(handle) if isinstance(handle, str) else handle
        if not isinstance(outpoint, OutPoint):
            raise self._make_unknown_order_error()
        world = self._sim.world
        escrows = (item for item in self._iter_escrows() if item[0] == outpoint)
        placed = next(self._add_outcomes(self._view_escrows(escrows, None)), None)
        if placed is None and isinstance(order, PlacedOrder) and self._deployed.is_forked:
            # The steps lack an order from before the fork. It may also be another desk's.
            finished = next(self._add_outcomes([order]))
            if finished.state != "taken back" or self._has_taken_back(outpoint):
                return finished
        is_elsewhere = placed is None and (
            any(outpoint in state.orders for state in world.apps.values())
            or any(outpoint in step for step in world.steps)
        )
        if is_elsewhere or (placed is None and isinstance(order, str)):
            raise self._make_unknown_order_error()
        return placed

    def _has_taken_back(self, outpoint: OutPoint) -> bool:
        steps = self._sim.world.steps
        return any(outpoint in step and self._deployed.key in step for step in steps)

    def _iter_escrows(self) -> Iterator[tuple[OutPoint, Order]]:
        """Yield the desk's escrows, the newest first. Of those before a fork, only the open."""
        steps = self._sim.world.steps
        forked = dict(self._state.orders)
        for index in reversed(range(len(steps))):
            match steps[index]:
                case ("order", height, owner, self._deployed.key, outpoint, coin, delay, *rest):
                    forked.pop(outpoint, None)
                    yield outpoint, Order(coin, owner, height + 1 + delay, INVERTED_PRICE in rest)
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
                    is_price_inverted=escrow.is_price_inverted,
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
