"""Exchanges in a simulation: their markets and price histories."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from itertools import islice
from typing import Any

from grail.apps.pool.quotes import PoolPort, PoolState
from grail.apps.pool.rules import LOCKED, Pool
from grail.client.exchanges.class_trades import build_run, list_trade_arguments, snapshot_map
from grail.client.exchanges.declarations import ExchangeClass, ExchangeState
from grail.client.exchanges.declared_price import read_declared_price
from grail.client.exchanges.market import (
    Fill,
    Quotes,
    Run,
    Siblings,
    list_trading_pairs,
    make_not_an_exchange_error,
)
from grail.client.exchanges.prices import PricePoint, Prices
from grail.client.prices.trades import NO_TRADE_PRICES, TradePrices, takes_prices
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.compiled.description_checks.sales import OWN_TOKEN, Sale, has_declared_trades
from grail.contract.datatypes.own_tokens.fields import list_own_token_fields
from grail.contract.execution.plain.app import NO_SENDER
from grail.contract.execution.plain.around import remove_collected_payments
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.stored import Content, Stored
from grail.draft.app_call import NO_COIN
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract
from grail.simulation.engine.arguments import SimulatedReader
from grail.simulation.engine.log import Log
from grail.simulation.engine.other_apps import (
    build_call_context,
    find_state_by_token,
    get_field_app_state,
)
from grail.simulation.engine.plans import Plan, QuotePlan
from grail.simulation.engine.prices import mark_as_standing, rewind_prices
from grail.simulation.engine.rows import find_first_entries
from grail.simulation.engine.world import AppState, Deployed, World
from grail.simulation.reading.history import read_logged_call
from grail.types import TxOut
from grail.wallet.coins import Coin

_NO_LOG = Log()

MAX_LOOKBACK = 500
"""Number of calls that `iter_recent_prices` searches for the earlier value of a map's entry."""


class _Trial(QuotePlan):
    """A trial run of a trade, for a quote. It also serves as the callback `Run.then`."""

    index = 0
    trade_prices = NO_TRADE_PRICES

    def __call__(self) -> Quotes:
        """Return the exchange after this call."""
        state = self.state
        tx = self.tx
        maps = [*map(snapshot_map, state.maps, map(get_map_writes, tx.maps))]
        waiting = remove_collected_payments(state.waiting, tx.collected)
        state = replace(state, pool=tx.main_utxo_after, maps=maps, waiting=waiting)
        return build_market(self.world, state, self.sender, self.index, self.trade_prices)


def plan_quoted_trade(world: World, state: AppState, fill: Fill) -> Plan:
    """Return the call of a trade that was quoted for the present state."""
    trial = fill.run.then
    assert isinstance(trial, _Trial)
    if state.app.plain.uses_others:
        return Plan(world, state, trial.name, trial.arguments, trial.sender, show_prints=False)
    plan = Plan.__new__(Plan)  # the same run, for the app itself in place of its copy
    plan.__dict__ = {**trial.__dict__, "world": world, "state": state}
    del plan.__dict__["trade_prices"]  # a receipt's pickle has its plan
    return plan


def get_exchange_state(world: World, contract: Contract) -> AppState:
    """Return an app's state. Raises `InvalidInput` for a token, or an app of another network."""
    if (state := world.find_app(contract)) is None:
        if contract.token.fe in world.tokens:
            raise make_not_an_exchange_error(world.format_token(contract.token.fe))
        raise InvalidInput(f"{contract} is not deployed in this simulation", hint="deploy it here")
    return state


def _snapshot_state(state: AppState) -> AppState:
    """Return what a trade reads of an app, such that later calls do not change it."""
    maps = [snapshot_map(entries, {}) for entries in state.maps]
    return AppState(state.app, state.tokens, state.pool, maps, log=_NO_LOG, waiting=state.waiting)


def _collect_referenced_apps(world: World, state: AppState) -> dict[bytes, AppState]:
    """Return the apps that an app's fields name, at any depth."""
    apps = dict[bytes, AppState]()
    for current in (queue := [state]):
        plain = current.app.plain
        field_apps = [get_field_app_state(world, current, name) for name in plain.apps]
        value_apps = (
            find_state_by_token(world, token)
            for token in plain.amounts.list_named_tokens(0, current.pool.fields)
        )
        for other in (*field_apps, *filter(None, value_apps)):
            if other.app.key not in apps and other is not state:
                apps[other.app.key] = other
                queue.append(other)
    return apps


@lru_cache(maxsize=1024)
def _describe_sales(app: Deployed) -> tuple[list[tuple[Sale, Sale]], list[Sale], set[int], bool]:
    """Return an exchange's pairs, a sale per token, minted fields and `has_declared_trades`."""
    pairs = list_trading_pairs(app.outline, app.outline.name)
    names = app.plain.main_kind.names
    sales = [*{sale.field: sale for pair in pairs for sale in pair}.values()]
    minted_fields = {OWN_TOKEN, *map(names.index, list_own_token_fields(app.outline.apps))}
    return pairs, sales, minted_fields, has_declared_trades(app.outline, app.plain.rules.app)


def sign_trade_prices(world: World, app: Deployed) -> TradePrices:
    """Sign the standing prices that an exchange's trades take."""
    if not _takes_prices(app):
        return NO_TRADE_PRICES
    return TradePrices.from_feed(SimulatedReader(world, app).prices, _describe_sales(app)[0])


@lru_cache(maxsize=1024)
def _takes_prices(app: Deployed) -> bool:
    return takes_prices(_describe_sales(app)[0])


def build_market(
    world: World,
    state: AppState,
    sender: int = NO_SENDER,
    index: int = 0,
    prices: TradePrices | None = None,
) -> Quotes:
    """An exchange as it is now, and as it treats this sender. Later calls do not change it.

    `index` chooses among the pairs of its tokens. `prices` replace the current standing prices.
    """
    if state.app.outline.trades is None:
        raise make_not_an_exchange_error(world.get_app_name(state.app))
    frozen_world = world.view_at_height(world.height)
    if referenced_apps := _collect_referenced_apps(world, state):
        frozen_world.apps = world.apps | {
            key: _snapshot_state(other) for key, other in referenced_apps.items()
        }
    uses = frozenset(other.app.contract for other in referenced_apps.values())
    prices = prices or sign_trade_prices(world, state.app)
    return _build_pair_market(frozen_world, _snapshot_state(state), sender, uses, prices, index)


def _build_pair_market(  # noqa: PLR0917 -- all but the last are bound
    world: World,
    state: AppState,
    sender: int,
    uses: frozenset[Contract],
    prices: TradePrices,
    index: int,
) -> Quotes:
    app = state.app
    name = world.get_app_name(state.app)
    pool = state.pool
    pairs, sales, minted_fields, declared = _describe_sales(app)
    directions = pairs[index]
    own_token = state.tokens[0]
    siblings = None
    token_a = directions[0].token(pool.fields, own_token)
    token_b = directions[1].token(pool.fields, own_token)
    if token_a == token_b:
        raise InvalidInput(f"{name} does not specify two different tokens")
    token_indexes = state.tokens.index(token_a), state.tokens.index(token_b)
    if len(pairs) > 1:
        tokens = (pool.fields[sale.field] for sale in sales)
        names = {world.directory.tokens[token]: world.format_token(token) for token in tokens}
        siblings = Siblings(names, partial(_build_pair_market, world, state, sender, uses, prices))
    return Quotes(
        app.contract,
        name,
        (world.directory.tokens[token_a], world.directory.tokens[token_b]),
        (world.format_token(token_a), world.format_token(token_b)),
        (pool.holds[token_indexes[0]], pool.holds[token_indexes[1]]),
        pool.fields[app.plain.main_kind.names.index("shares")],
        partial(_simulate_trade, world, state, sender, prices, index, token_indexes),
        uses=uses,
        is_declared=declared,
        index=index,
        siblings=siblings,
        trade_prices=prices,
        denominations=world.labels.denominations,
        mints=directions[0].field in minted_fields or directions[1].field in minted_fields,
        source=ExchangeClass(
            app.latest_plain,
            partial(read_exchange_state, world, state, sender),
            partial(_read_price, app),
        ),
    )


def _read_price(app: Deployed, state: ExchangeState) -> float | None:
    return read_declared_price(app.latest_class, app.metric_program.view_app, state)


def read_exchange_state(world: World, state: AppState, sender: int) -> ExchangeState:
    """Return the state on which an exchange's class computes its fee and its reserves."""
    needs_context = state.waiting or state.app.plain.uses_others
    context = build_call_context(world, state) if needs_context else None
    return ExchangeState(state.pool, state.maps, world.height, sender, state.app.scope, context)


def get_builtin_pool_state(world: World, state: AppState) -> PoolPort | None:
    """The state of an app whose class is the shipped pool; None for any other app."""
    if state.app.plain.rules.app is not Pool:
        return None
    fields = state.pool.fields
    _, a, b, sats = state.pool.holds
    fields_by_name = dict(zip(state.app.plain.main_kind.names, fields, strict=True))
    stored = fields_by_name | {
        name: fields_by_name[name].to_bytes(32) for name in ("asset_a", "asset_b")
    }
    pool_state = PoolState(
        a, b, fields_by_name["shares"] + LOCKED, fields_by_name["fee"], stored=stored
    )
    first, second = (world.directory.tokens[token] for token in state.tokens[1:3])
    coin = Coin(NO_COIN, TxOut(CARRIER + sats, b""))
    return PoolPort(state.app.contract, coin, pool_state, first, second)


def iter_markets(world: World) -> Iterator[Quotes]:
    """Yield each pair of each exchange."""
    for state in world.apps.values():
        with suppress(InvalidInput):
            yield from build_market(world, state).list_pair_markets()


def _simulate_trade(  # noqa: PLR0917 -- all but the last two are bound
    world: World,
    state: AppState,
    sender: int,
    prices: TradePrices,
    index: int,
    token_indexes: tuple[int, int],
    side: int,
    units: int,
) -> Run:
    sale = _describe_sales(state.app)[0][index][side]
    token_in = state.tokens[token_indexes[side]]
    token_out = state.tokens[token_indexes[1 - side]]
    signed = mark_as_standing(prices.get(sale))
    arguments = list_trade_arguments(sale, token_in, units, token_out, signed)
    plan = _Trial(world, state, sale.method.name, arguments, sender, show_prints=False)
    plan.index = index
    plan.trade_prices = prices
    gets = plan.gets
    run = build_run(plan.tx, gets, token_indexes, plan, len(plan.coins) + len(plan.others))
    if plan.tx.paid and any(owner == sender for owner, _, _ in plan.list_payments()):
        run = run._replace(pays_to_sender=True)
    if not run.gets[1 - side] or len(gets) - gets.count(0) > len(token_indexes):
        other_tokens = (
            world.get_denomination(plan.tokens[token_index]).name
            for token_index, amount in enumerate(gets[:-1])
            if amount > 0 and token_index not in token_indexes
        )
        run = run._replace(other_tokens=tuple(other_tokens))
    if not state.app.plain.uses_others:
        return run
    tokens = {token for call in (plan, *plan.called) for token in call.tx.read_apps}
    return run._replace(
        called=frozenset(call.state.app.contract for call in plan.called),
        read=frozenset(world.directory.tokens[token].contract for token in tokens),
    )


def compute_price_history(world: World, state: AppState, last: int | None) -> Prices:
    """The price after each action, or after the `last` ones."""
    market = build_market(world, state)
    count = len(state.log)
    points = []
    start = max(count - (last or count), 0)
    maps = _rewind_maps(world, state, start)
    for index in range(start, count):
        row = read_logged_call(state, index)
        for stored, writes in zip(maps, row.writes, strict=True):
            if writes and index > start:
                stored.write(writes)
        past_state = replace(state, pool=row.pool, maps=maps)
        past_world = rewind_prices(world, state.app, index + 1, row.height)
        price = build_market(past_world, past_state).price
        points.append(PricePoint(row.height + 1, row.action, price))
    is_declared = market.declared_price is not None
    return Prices(points, market.names, world.labels.denominations, is_declared=is_declared)


def iter_recent_prices(
    world: World, state: AppState, count: int
) -> Iterator[tuple[int, float | None]]:
    """Yield the height and the price after up to `count` calls, the newest first.

    Its cost does not grow with the log. It ends early where it does not know the past: the states
    of other apps, and a map's entry that none of the last `MAX_LOOKBACK` calls wrote before.
    """
    if build_market(world, state).uses:
        return
    last = len(state.log) - 1
    past_entries: list[dict[Any, Any]] = [{} for _ in state.maps]
    recent_writes: dict[int, list[Content]] = {}
    for age in range(min(count, len(state.log))):
        row = read_logged_call(state, last - age)
        maps = [*map(snapshot_map, state.maps, past_entries)]
        past_state = replace(state, pool=row.pool, maps=maps)
        past_world = rewind_prices(world, state.app, last - age + 1, row.height)
        yield row.height + 1, build_market(past_world, past_state).price
        for map_index, writes in enumerate(row.writes):
            if writes and map_index not in recent_writes:
                all_writes = _iter_writes_backwards(world, state, last, map_index)
                recent_writes[map_index] = list(islice(all_writes, MAX_LOOKBACK))
            for key in writes:
                earlier = recent_writes[map_index][age + 1 :]
                value = next((entries[key] for entries in earlier if key in entries), None)
                if value is None and len(state.log) >= MAX_LOOKBACK:
                    return
                past_entries[map_index][key] = value or ()


def _rewind_maps(world: World, state: AppState, row: int) -> list[Stored]:
    """Return an app's maps as a row of its log left them. This undoes the later rows' writes."""
    maps = [*state.maps]
    later_rows = range(row + 1, len(state.log))
    for map_index, stored in enumerate(state.maps):
        unresolved_keys = {
            key
            for row_index in later_rows
            for key in read_logged_call(state, row_index).writes[map_index]
        }
        old_values: dict[Any, Any] = {}
        earlier_writes = _iter_writes_backwards(world, state, row, map_index)
        while unresolved_keys and (writes := next(earlier_writes, None)) is not None:
            old_values |= {
                key: numbers for key, numbers in writes.items() if key in unresolved_keys
            }
            unresolved_keys.difference_update(writes)
        if old_values or unresolved_keys:  # else no row writes to the app's own map
            maps[map_index] = Stored(
                {
                    key: numbers
                    for key, numbers in (stored | old_values).items()
                    if numbers and key not in unresolved_keys
                }
            )
    return maps


def _iter_writes_backwards(
    world: World, state: AppState, row: int, map_index: int
) -> Iterator[Content]:
    """Yield the writes to a map from a row back to the deploy, and then its first entries."""
    yield from (
        read_logged_call(state, row_index).writes[map_index] for row_index in range(row, -1, -1)
    )
    fork = world.directory.fork
    if fork is not None and state.app.is_forked:
        first_entries = fork.exchange_maps[state.app.key]
    else:
        first_entries = find_first_entries(world.steps, state.app.key)
    yield first_entries.get(state.app.plain.maps[map_index].name, {})
