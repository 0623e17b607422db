"""In a replay, the network's wallet of the same name takes over an oracle and its prices."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.main_versions import iter_main_versions
from grail.client.chain.history_reader import iter_actions_at
from grail.client.prices.records import (
    MAX_STORED_CHANGES,
    PriceChange,
    StandingPrice,
    encode_changes,
    make_file_name,
)
from grail.client.prices.signing import derive_signer, load_oracle_secret
from grail.contract.execution.price import Signer
from grail.errors import InvalidInput
from grail.simulation.engine.arguments import SimulatedReader
from grail.simulation.engine.prices import SimulatedPrices
from grail.simulation.engine.world import AppState, World
from grail.simulation.reading.history import read_logged_call


def find_wallet_oracle(world: World, state: AppState, key: int, net: Any) -> Signer | None:
    """Return the network's oracle for the key of a simulated wallet; None for any other key."""
    feed = SimulatedReader(world, state.app).prices
    for name in world.wallets if key else ():
        is_oracle = False
        with suppress(InvalidInput):  # an impersonated address has no key
            is_oracle = feed.derive_signer(name).key == key
        if is_oracle:
            session = net.session
            secret = load_oracle_secret(session.store, session.network.chain, net.wallet(name).name)
            return derive_signer(session.oracle_cache, secret, state.app.outline)
    return None


async def copy_price_history(
    world: World,
    state: AppState,
    app: AsyncDeployedApp,
    oracles: Mapping[int, Signer],
    *,
    is_complete: bool,
) -> None:
    """Store a simulated app's prices for its replayed counterpart.

    `oracles` has the network's oracles by their simulated keys. A partial replay gets the prices
    up to the app's last replayed action.
    """
    await app.session.refresh()
    tip = app.session.ledger.height
    versions = [*iter_main_versions(app)][::-1]
    # On a chain, an app also gets a new state when another app only reads it.
    state_numbers = {
        (version.txid, version.stage.index): number for number, version in enumerate(versions, 1)
    }
    actions = [*iter_actions_at(app, versions)]
    changes = [
        change
        for change in SimulatedPrices(world, state.app).list_changes()
        if is_complete or change.actions < len(actions)
    ][-MAX_STORED_CHANGES:]
    fields = {price.base for change in changes for price in change.prices}
    tokens = {field: app.reader.prices.get_token(field).fe for field in fields}

    def translate_price(price: StandingPrice) -> StandingPrice:
        return price._replace(token=tokens[price.base], key=oracles[price.key].key)

    def translate_change(change: PriceChange) -> PriceChange:
        previous = actions[change.actions - 1]
        blocks_since = change.height - read_logged_call(state, change.actions - 1).height
        height = tip if previous.height is None else min(previous.height - 1 + blocks_since, tip)
        prices = tuple(map(translate_price, change.prices))
        return PriceChange(state_numbers[previous.txid, previous.stage], height, prices)

    raw = encode_changes([*map(translate_change, changes)])
    app.session.store.write(make_file_name(app.contract), raw, lasting=True)
