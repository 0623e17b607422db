"""Exchanges in a simulation: their markets, their price histories, and `wallet.swap`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from grail.client.exchanges.market import Market, Run, not_an_exchange, sales_of
from grail.client.exchanges.paths import PathQuote, hops_of, quote_path
from grail.client.exchanges.prices import PricePoint, Prices
from grail.client.pool_calls import check_deadline, read_order
from grail.client.together.routes import HINT, Order
from grail.client.together.steps import Limits, check_apps
from grail.contract.call import DEPLOY
from grail.contract.held import CARRIER
from grail.contract.language.sales import Sale
from grail.contract.plain.app import NO_SENDER
from grail.contract.plain.maps import Stored, writes_of
from grail.display.user_input import SLIPPAGE, limit
from grail.draft.fee_limit import FeeLimit
from grail.errors import InvalidInput, Refused
from grail.protocol.charms.app import Contract
from grail.simulation.apps import SimulatedApp
from grail.simulation.arguments import Owned
from grail.simulation.history import logged
from grail.simulation.once import paid_once
from grail.simulation.options import ignore
from grail.simulation.plans import Plan
from grail.simulation.together import SimulatedSum, SimulatedTogether
from grail.simulation.world import AppState, World


class _Trial(Plan):
    """A call that only serves a quote. It prints nothing, even if the app refuses it."""

    def show(self) -> None:
        """Do nothing."""


class _Swap(SimulatedTogether):
    """A transaction of calls that are planned for the present state."""

    def __init__(self, wallet: Owned, plans: list[Plan]) -> None:
        super().__init__(wallet, Limits(FeeLimit(None), None), None)
        self._planned = plans

    def _plans(self) -> list[Plan]:
        return self._planned


def state_of(world: World, contract: Contract) -> AppState:
    """Return an app's state. Raises `InvalidInput` for a token, or an app of another network."""
    if (state := world.apps.get(contract.identity)) is None:
        if contract.token.fe in world.tokens:
            raise not_an_exchange(world.shown(contract.token.fe))
        raise InvalidInput(f"{contract} is no app of this simulation", hint="deploy it here")
    return state


def market_of(world: World, state: AppState, sender: int = NO_SENDER) -> Market:
    """An exchange as it is now, and as it treats this sender. Later calls do not change it."""
    app, name, pool = state.app, world.app_name(state.app), state.pool
    ways = sales_of(app.outline, name)
    one, other = (pool.fields[way.field] for way in ways)
    if one == other:
        raise InvalidInput(f"{name} does not name two different tokens")
    places = state.tokens.index(one, 1), state.tokens.index(other, 1)
    kept = AppState(app, state.tokens, pool, [*map(Stored, state.maps)])
    return Market(
        app.contract,
        name,
        (world.directory.tokens[one], world.directory.tokens[other]),
        (world.shown(one), world.shown(other)),
        (pool.holds[places[0]], pool.holds[places[1]]),
        pool.fields[app.plain.kinds[0].names.index("shares")],
        partial(_run, copy(world), kept, sender, ways, places),
    )


def markets(world: World) -> Iterator[Market]:
    """Yield all exchanges."""
    for state in world.apps.values():
        with suppress(InvalidInput):
            yield market_of(world, state)


def _arguments(state: AppState, way: Sale, units: int) -> list[int]:
    given = way.arguments(state.pool.fields[way.field], units)
    return [given[name] for name in way.method.parameters]


def _run(  # noqa: PLR0917 -- all but the last two are bound
    world: World,
    state: AppState,
    sender: int,
    ways: tuple[Sale, Sale],
    places: tuple[int, int],
    side: int,
    units: int,
) -> Run:
    way, (one, other) = ways[side], places
    plan = _Trial(world, state, way.method.name, _arguments(state, way, units), sender, shows=False)
    gets, pool = plan.gets, plan.tx.after[0]
    rest = [n for at, n in enumerate(gets[:-1]) if n < 0 and at not in places]

    def then() -> Market:
        maps = [*map(Stored, state.maps)]
        for stored, entries in zip(maps, plan.tx.maps, strict=True):
            stored.write(writes_of(entries))
        return market_of(world, replace(state, pool=pool, maps=maps), sender)

    return Run(
        (gets[one], gets[other]),
        (pool.holds[one], pool.holds[other]),
        then,
        max(-gets[-1], 0),
        CARRIER * (len(plan.coins) + len(plan.others)),
        bool(rest),
    )


def price_history(world: World, state: AppState, last: int | None) -> Prices:
    """The price after each action, or after the `last` ones."""
    names, count, then = market_of(world, state).names, len(state.log), copy(world)
    start, maps, found = max(count - (last or count), 0), list[Stored](), []
    if state.maps:
        first = next(step[4] for step in world.steps if step[:2] == (DEPLOY, state.app.key))
        maps = [Stored(first.get(each.name, ())) for each in state.app.plain.maps]
    for at in range(0 if maps else start, count):
        row = logged(state, at)
        for stored, writes in zip(maps, row.writes, strict=True):
            stored.write(writes)
        if at >= start:
            then.height = row.height + 1
            price = market_of(then, replace(state, pool=row.pool, maps=maps)).price
            found.append(PricePoint(row.height + 1, row.action, price))
    return Prices(found, names)


@dataclass(frozen=True, repr=False)
class SimulatedSwap(SimulatedSum):
    """The receipt of a simulated swap. The attributes are those of `SwapReceipt`."""

    gave: int
    got: int
    names: tuple[str, str]
    overtaken: tuple[int, ...]
    market: Market | None = field(compare=False)

    @property
    def pool_fee(self) -> int:
        """The part of the payment that is the exchange's fee; 0 for several exchanges."""
        if self.market is None:
            return 0
        return self.market.fee_in(self.market.names.index(self.names[0]), self.gave, self.got)

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        told = {"gave": self.gave, "got": self.got, "overtaken": list(self.overtaken)}
        return super().as_dict() | told


def swap(
    wallet: Owned,
    pool: Any,
    give: Any = None,
    amount: int | None = None,
    *,
    least: int | None = None,
    buy: int | None = None,
    most: int | None = None,
    deadline: int | None = None,
    once: str | None = None,
    **options: object,
) -> SimulatedSwap:
    """Swap at an exchange, or along a path of exchanges, as `Wallet.swap` does."""
    ignore(options, "swap")
    world, deadline = wallet.simulation.world, limit(deadline, "blocks")
    order = read_order(world.labels, pool, give, amount, buy=buy, least=least, most=most)
    states = [state_of(world, contract) for contract in order.pools]
    if len(states) > 1:
        apps: list[Any] = [SimulatedApp(wallet.simulation, state.app) for state in states]
        check_apps(apps)

    def pay() -> SimulatedSwap:
        check_deadline(world.height, deadline)
        hops = hops_of([market_of(world, state, wallet.number) for state in states], order.give)
        quote = quote_path(hops, order.size, buying=order.buying)
        order.check_quote(quote)
        order.check_price(hops, quote, quote.names)
        _check_shown(order, quote)
        plans = [*_plans(world, states, quote, wallet.number)]
        done, shown = _Swap(wallet, plans).send(), order.shown
        is_overtaken = shown is not None and not order.buying and shown.taken != quote.taken
        return SimulatedSwap(
            "swap",
            done.gets,
            done.steps,
            quote.paid,
            quote.taken,
            (quote.names[0], quote.names[-1]),
            (shown.taken,) if shown is not None and is_overtaken else (),
            hops[0].market if len(hops) == 1 else None,
        )

    identity = "swap", [state.app.key for state in states], order.give, order.size, order.buying
    sent = paid_once(wallet, once, identity, pay)
    order.check(sent.gave, sent.got, sent.names, "an earlier call with other limits made you")
    return sent


def _check_shown(order: Order, quote: PathQuote) -> None:
    """Raise `Refused` (StaleTip) if a swap without a limit is worse than the route shown."""
    if order.shown is not None and order.bound is None:
        shown, now = (order.promised(each, quote.names) for each in (order.shown, quote))
        try:
            shown.check(now, "swap", SLIPPAGE)
        except Refused as exc:
            exc.hint = f"take a new quote; or {HINT}"
            raise


def _plans(
    world: World, states: Sequence[AppState], quote: PathQuote, sender: int
) -> Iterator[Plan]:
    for state, hop, fill in zip(states, quote.hops, quote.fills, strict=True):
        way = sales_of(state.app.outline, "")[hop.side]
        arguments = _arguments(state, way, fill.offered)
        yield Plan(world, state, way.method.name, arguments, sender, shows=False)
