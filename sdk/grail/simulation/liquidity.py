"""Reads a simulated pool for its liquidity providers."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from grail.client.liquidity.declarations import read_pool_rules
from grail.client.liquidity.provider import Deploy, Provider
from grail.client.liquidity.runners import ClassRunner
from grail.simulation.history import read_logged_call
from grail.simulation.markets import build_market, read_exchange_state
from grail.simulation.other_apps import build_call_context
from grail.simulation.world import AppState, World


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
    return Provider(
        market=market,
        description=app.outline,
        rules=rules,
        runner=ClassRunner(app.plain, app.metric_program.view_app, exchange_state, coins),
        labels=world.labels,
        sender=sender,
        shares=holdings.get(state.tokens[0], 0),
        count_spendable=lambda token: spendable.get(token.fe, 0),
        find_deploy=partial(_find_deploy, world, state),
    )


def _find_deploy(world: World, state: AppState) -> Deploy | None:
    if state.app.is_forked:
        fork = world.directory.fork
        return None if fork is None else fork.deploys.get(state.app.key)
    row = read_logged_call(state, 0)
    return Deploy(row.pool, [row.sender])
