"""Reads a simulated pool for its liquidity providers."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial

from grail.client.liquidity.declarations import read_pool_rules
from grail.client.liquidity.provider import RECENT_BLOCKS, Deploy, Provider, ReferencePrice
from grail.client.liquidity.runners import ClassRunner
from grail.client.together.liquidity_steps import add_earlier_steps
from grail.contract.execution.plain.coins import Coin
from grail.protocol.charms.app import App
from grail.simulation.engine.other_apps import build_call_context
from grail.simulation.engine.rows import HEIGHT, SENDER
from grail.simulation.engine.world import AppState, World
from grail.simulation.reading.history import read_logged_call
from grail.simulation.reading.markets import build_market, read_exchange_state


def read_provider(
    world: World, state: AppState, sender: int = 0, balances: Mapping[int, int] | None = None
) -> Provider:
    """Return a wallet at a pool's current state. Raises `InvalidInput`.

    "max" counts the wallet's `balances`, which by default are its current ones.
    """
    app = state.app
    market = build_market(world, state, sender)
    rules = read_pool_rules(market.name, app.outline, app.latest_class, app.amount_declarations)
    exchange_state = read_exchange_state(world, state, sender)._replace(
        context=build_call_context(world, state, sender)
    )
    coins = {key: position.coin for key, position in state.coins.items()}
    holdings = world.balances.get(sender, {})
    spendable = balances or holdings
    provider = Provider(
        market=market,
        description=app.outline,
        rules=rules,
        runner=ClassRunner(app.plain, app.metric_program.view_app, exchange_state, coins),
        labels=world.labels,
        sender=sender,
        shares=holdings.get(state.tokens[0], 0),
        count_spendable=lambda token: spendable.get(token.fe, 0),
        find_deploy=partial(_find_deploy, world, state),
        find_reference_price=partial(_find_reference_price, world, state, sender, market.pair),
    )
    if (start := world.before_steps) is None:
        return provider
    return add_earlier_steps(provider, partial(read_provider, start, start.apps[app.key], sender))


def _find_reference_price(
    world: World, state: AppState, sender: int, pair: tuple[App, App]
) -> ReferencePrice | None:
    """Return the market's price, or else the pool's before others' calls in `RECENT_BLOCKS`."""
    first, second = (token.fe for token in pair)
    if price := world.reference_prices.get((first, second)):
        return ReferencePrice(price, is_market=True)
    if price := world.reference_prices.get((second, first)):
        return ReferencePrice(1 / price, is_market=True)
    for main_utxo in _iter_utxos_before_others(world, state, sender):
        if price := build_market(world, replace(state, pool=main_utxo)).price:
            return ReferencePrice(price)
    return None


def _iter_utxos_before_others(world: World, state: AppState, sender: int) -> Iterator[Coin]:
    """Yield the main UTXO before each call of another wallet in `RECENT_BLOCKS`, oldest first."""
    oldest = world.height - RECENT_BLOCKS
    fork = world.directory.fork
    for call in () if fork is None else fork.recent_calls.get(state.app.key, ()):
        if call.height > oldest and sender not in call.payers:
            yield call.spent_utxo
    log = state.log
    # A row has the height before the block that confirms it.
    start = bisect_left(range(len(log)), oldest, key=lambda index: log[index][HEIGHT])
    for index in range(start, len(log)):
        is_own = log[index][SENDER] == sender
        if not is_own and (main_utxo := _find_utxo_before(world, state, index)) is not None:
            yield main_utxo


def _find_utxo_before(world: World, state: AppState, index: int) -> Coin | None:
    """Return the main UTXO that a row of the log has spent. A deploy has spent none."""
    if index:
        return read_logged_call(state, index - 1).pool
    fork = world.directory.fork
    return None if fork is None else fork.exchange_utxos.get(state.app.key)


def _find_deploy(world: World, state: AppState) -> Deploy | None:
    if state.app.is_forked:
        fork = world.directory.fork
        return None if fork is None else fork.deploys.get(state.app.key)
    row = read_logged_call(state, 0)
    return Deploy(row.pool, [row.sender])
