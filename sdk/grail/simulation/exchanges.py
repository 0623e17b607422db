"""Exchanges in a simulation: their markets and price histories."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from typing import Any

from grail.apps.pool.quotes import PoolPort, PoolState
from grail.apps.pool.rules import LOCKED, Pool
from grail.client.exchanges.market import (
    Fill,
    Market,
    Run,
    Siblings,
    list_trading_pairs,
    make_not_an_exchange_error,
)
from grail.client.exchanges.prices import PricePoint, Prices
from grail.client.together.receipts import SwapReceipt
from grail.contract.call import DEPLOY
from grail.contract.description_checks.sales import OWN_TOKEN, Sale, is_declared
from grail.contract.held import CARRIER
from grail.contract.own_tokens.fields import own_tokens_in
from grail.contract.plain.app import NO_SENDER
from grail.contract.plain.around import without_collected
from grail.contract.plain.maps import Content, Stored, writes_of
from grail.contract.plain.stored import Snapshot
from grail.draft.app_call import NO_COIN
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract
from grail.simulation.history import logged
from grail.simulation.log import Log
from grail.simulation.other_apps import state_in, state_with
from grail.simulation.plans import Plan, Trial
from grail.simulation.together import SimulatedSum
from grail.simulation.world import AppState, Deployed, World
from grail.types import TxOut
from grail.wallet.coins import Coin

_NO_LOG = Log()


class _Trial(Trial):
    """A trade that is quoted. It is also the `then` of its `Run`."""

    index = 0

    def __call__(self) -> Market:
        """Return the exchange after this call."""
        state, tx = self.state, self.tx
        maps = [*map(_with, state.maps, map(writes_of, tx.maps))]
        waiting = without_collected(state.waiting, tx.collected)
        state = replace(state, pool=tx.after[0], maps=maps, waiting=waiting)
        return market_of(self.world, state, self.sender, self.index)


def plan_of(world: World, state: AppState, fill: Fill) -> Plan:
    """Return the call of a trade that was quoted for the present state."""
    trial = fill.run.then
    assert isinstance(trial, _Trial)
    if state.app.plain.uses_others:
        return Plan(world, state, trial.name, trial.arguments, trial.sender, shows=False)
    plan = Plan.__new__(Plan)  # the same run, for the app itself in place of its copy
    plan.__dict__ = {**trial.__dict__, "world": world, "state": state}
    return plan


def state_of(world: World, contract: Contract) -> AppState:
    """Return an app's state. Raises `InvalidInput` for a token, or an app of another network."""
    if (state := world.apps.get(contract.identity)) is None:
        if contract.token.fe in world.tokens:
            raise make_not_an_exchange_error(world.shown(contract.token.fe))
        raise InvalidInput(f"{contract} is no app of this simulation", hint="deploy it here")
    return state


def _with(entries: Any, writes: Content) -> Any:
    """Return a map's entries with some writes, such that later calls do not change them."""
    if isinstance(entries, Stored):
        return Snapshot(entries, writes)
    return Snapshot(Stored(entries), writes) if writes else entries


def _kept(state: AppState) -> AppState:
    """Return what a trade reads of an app, such that later calls do not change it."""
    maps = [_with(each, {}) for each in state.maps]
    return AppState(state.app, state.tokens, state.pool, maps, log=_NO_LOG, waiting=state.waiting)


def _named_by(world: World, state: AppState) -> dict[bytes, AppState]:
    """Return the apps that an app's fields name, at any depth."""
    found = dict[bytes, AppState]()
    for each in (waiting := [state]):
        plain = each.app.plain
        others = [state_in(world, each, name) for name in plain.apps]
        values = (state_with(world, token) for token in plain.amounts.named(0, each.pool.fields))
        for other in (*others, *filter(None, values)):
            if other.app.key not in found and other is not state:
                found[other.app.key] = other
                waiting.append(other)
    return found


@lru_cache(maxsize=1024)
def _sales(app: Deployed) -> tuple[list[tuple[Sale, Sale]], list[Sale], set[int], bool]:
    """Return an exchange's pairs, a sale of each token, the fields it mints, and `is_declared`."""
    pairs, names = list_trading_pairs(app.outline, app.outline.name), app.plain.kinds[0].names
    each = [*{way.field: way for ways in pairs for way in ways}.values()]
    minted = {OWN_TOKEN, *map(names.index, own_tokens_in(app.outline.apps))}
    return pairs, each, minted, is_declared(app.outline, app.plain.rules.app)


def market_of(world: World, state: AppState, sender: int = NO_SENDER, index: int = 0) -> Market:
    """An exchange as it is now, and as it treats this sender. Later calls do not change it.

    `index` chooses among the pairs of its tokens.
    """
    if state.app.outline.trades is None:
        raise make_not_an_exchange_error(world.app_name(state.app))
    then = world.at(world.height)
    if named := _named_by(world, state):
        then.apps = world.apps | {key: _kept(each) for key, each in named.items()}
    uses = frozenset(each.app.contract for each in named.values())
    return _market(then, _kept(state), sender, uses, index)


def _market(
    world: World, state: AppState, sender: int, uses: frozenset[Contract], index: int
) -> Market:
    app, name, pool = state.app, world.app_name(state.app), state.pool
    pairs, each, minted, declared = _sales(app)
    ways, own, siblings = pairs[index], state.tokens[0], None
    one, other = ways[0].token(pool.fields, own), ways[1].token(pool.fields, own)
    if one == other:
        raise InvalidInput(f"{name} does not name two different tokens")
    places = state.tokens.index(one), state.tokens.index(other)
    if len(pairs) > 1:
        tokens = (pool.fields[way.field] for way in each)
        names = {world.directory.tokens[token]: world.shown(token) for token in tokens}
        siblings = Siblings(names, partial(_market, world, state, sender, uses))
    return Market(
        app.contract,
        name,
        (world.directory.tokens[one], world.directory.tokens[other]),
        (world.shown(one), world.shown(other)),
        (pool.holds[places[0]], pool.holds[places[1]]),
        pool.fields[app.plain.kinds[0].names.index("shares")],
        partial(_run, world, state, sender, index, places),
        uses=uses,
        is_declared=declared,
        index=index,
        siblings=siblings,
        mints=ways[0].field in minted or ways[1].field in minted,
    )


def port_of(world: World, state: AppState) -> PoolPort | None:
    """The state of an app whose class is the shipped pool; None for any other app."""
    if state.app.plain.rules.app is not Pool:
        return None
    fields, (_, a, b, sats) = state.pool.fields, state.pool.holds
    named = dict(zip(state.app.plain.kinds[0].names, fields, strict=True))
    stored = named | {name: named[name].to_bytes(32) for name in ("asset_a", "asset_b")}
    held = PoolState(a, b, named["shares"] + LOCKED, named["fee"], stored=stored)
    first, second = (world.directory.tokens[token] for token in state.tokens[1:3])
    coin = Coin(NO_COIN, TxOut(CARRIER + sats, b""))
    return PoolPort(state.app.contract, coin, held, first, second)


def markets(world: World) -> Iterator[Market]:
    """Yield each pair of each exchange."""
    for state in world.apps.values():
        with suppress(InvalidInput):
            yield from market_of(world, state).each_pair()


def _run(  # noqa: PLR0917 -- all but the last two are bound
    world: World,
    state: AppState,
    sender: int,
    index: int,
    places: tuple[int, int],
    side: int,
    units: int,
) -> Run:
    way, (one, other) = _sales(state.app)[0][index][side], places
    given = way.arguments(state.tokens[places[side]], units, state.tokens[places[1 - side]])
    arguments = [given[name] for name in way.method.parameters]
    plan = _Trial(world, state, way.method.name, arguments, sender, shows=False)
    plan.index = index
    gets, pool = plan.gets, plan.tx.after[0]
    rest = [n for at, n in enumerate(gets[:-1]) if n < 0 and at not in places]
    run = Run(
        (gets[one], gets[other]),
        (pool.holds[one], pool.holds[other]),
        plan,
        max(-gets[-1], 0),
        CARRIER * (len(plan.coins) + len(plan.others)),
        bool(rest),
    )
    if not state.app.plain.uses_others:
        return run
    tokens = {token for each in (plan, *plan.called) for token in each.tx.read_apps}
    return run._replace(
        called=frozenset(each.state.app.contract for each in plan.called),
        read=frozenset(world.directory.tokens[token].contract for token in tokens),
    )


def price_history(world: World, state: AppState, last: int | None) -> Prices:
    """The price after each action, or after the `last` ones."""
    names, count, found = market_of(world, state).names, len(state.log), []
    start = max(count - (last or count), 0)
    maps = _maps_after(world, state, start)
    for at in range(start, count):
        row = logged(state, at)
        for stored, writes in zip(maps, row.writes, strict=True):
            if writes and at > start:
                stored.write(writes)
        then = replace(state, pool=row.pool, maps=maps)
        price = market_of(world.at(row.height + 1), then).price
        found.append(PricePoint(row.height + 1, row.action, price))
    return Prices(found, names)


def _maps_after(world: World, state: AppState, row: int) -> list[Stored]:
    """Return an app's maps as a row of its log left them. This undoes the later rows' writes."""
    maps, later = [*state.maps], range(row + 1, len(state.log))
    for at, stored in enumerate(state.maps):
        unknown = {key for each in later for key in logged(state, each).writes[at]}
        old: dict[Any, Any] = {}
        earlier = _writes_back(world, state, row, at)
        while unknown and (writes := next(earlier, None)) is not None:
            old |= {key: numbers for key, numbers in writes.items() if key in unknown}
            unknown.difference_update(writes)
        if old or unknown:  # else no row writes to the app's own map
            maps[at] = Stored({k: n for k, n in (stored | old).items() if n and k not in unknown})
    return maps


def _writes_back(world: World, state: AppState, row: int, at: int) -> Iterator[Content]:
    """Yield the writes to a map from a row back to the deploy, and then its first entries."""
    yield from (logged(state, each).writes[at] for each in range(row, -1, -1))
    first = next(step[4] for step in world.steps if step[:2] == (DEPLOY, state.app.key))
    yield first.get(state.app.plain.maps[at].name, {})


class SimulatedSwap(SimulatedSum, SwapReceipt):
    """The receipt of a simulated swap. `market` is its only exchange, as the swap found it."""

    market: Market | None = None

    @property
    def pool_fee(self) -> int:
        """The part of the payment that is the exchange's fee; 0 for several exchanges."""
        if self.market is None:
            return int(vars(self).get("pool_fee", 0))  # as `dataclasses.replace` has given it
        return self.market.fee_in(self.market.names.index(self.names[0]), self.gave, self.got)
