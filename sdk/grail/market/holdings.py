"""Reads what each wallet and each app of a simulation owns."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

from grail.market.funding import find_issuer
from grail.market.positions import PositionStates
from grail.market.valuation import Holdings, add_holdings
from grail.simulation.cheats.minting import find_supply_field
from grail.simulation.engine.world import AppState, World
from grail.simulation.reading.views import Views

Holder = int | bytes
"""The number of a wallet, or the key of an app."""


def _read_app(world: World, state: AppState) -> Holdings:
    """Return an app's tokens in its own UTXOs, and in the payments that wait for it."""
    holdings = Counter[int]({token: sum(amounts) for token, amounts in state.waiting.items()})
    views = Views(world, state)
    for coin in (state.pool, *(position.coin for position in state.coins.values())):
        amounts, tokens = views.held(coin)
        holdings.update(dict(zip(tokens, amounts, strict=True)))
    del holdings[state.tokens[0]]  # an app's own shares are no claim on anybody else
    return holdings


def read_holdings(
    world: World, positions: PositionStates, tokens: tuple[int, int], share_tokens: Collection[int]
) -> Mapping[Holder, Holdings]:
    """Return the holdings of all wallets and apps.

    A wallet owns its open orders, and what its positions would pay instead of `share_tokens`.
    An app that mints one of the market's two `tokens` owes all of its units.
    """
    holdings = dict[Holder, Holdings]()

    def add(holder: Holder, units: Holdings, factor: int = 1) -> None:
        holdings[holder] = add_holdings(holdings.get(holder, {}), units, factor)

    for owner, balances in world.balances.items():
        add(owner, {token: n for token, n in balances.items() if token not in share_tokens})
    for key, state in world.apps.items():
        add(key, _read_app(world, state))
        for order in state.orders.values():
            add(order.owner, dict(zip(state.tokens, order.coin.holds, strict=True)))
    for position, position_state in positions.items():
        worth = dict(zip(tokens, position_state.worth, strict=True))
        add(position.owner, worth)
        add(position.exchange, worth, -1)
    for token in tokens:
        if (issuer := find_issuer(world, token)) is not None:
            supply_field = find_supply_field(issuer, token)
            assert supply_field is not None
            own_units = issuer.pool.holds[0] if token == issuer.tokens[0] else 0
            add(issuer.app.key, {token: own_units - issuer.pool.fields[supply_field]})
    return holdings
