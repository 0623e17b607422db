"""`Inventory`: what each wallet and each app of a simulation owns at one moment."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from functools import cached_property
from typing import NamedTuple

from grail.market.declared_claims import iter_declared_claims, list_claim_specs, takes_shares
from grail.market.funding import find_issuer
from grail.market.positions import PositionBook, PositionStates
from grail.market.valuation import Holdings, Valuation, add_holdings
from grail.simulation.cheats.minting import find_supply_field
from grail.simulation.engine.world import AppState, World
from grail.simulation.reading.views import Views

Holder = int | bytes
"""The number of a wallet, or the key of an app."""


class HoldingsReading(NamedTuple):
    """What everybody owns. `failed_claims` has the problem of a holder's claim on an app."""

    holdings: Mapping[Holder, Holdings]
    positions: PositionStates
    failed_claims: Mapping[tuple[Holder, bytes], str]


class Inventory:
    """A copy of a moment. Valuing it runs app code, so that waits until somebody asks."""

    def __init__(self, world: World, positions: PositionBook, valuation: Valuation) -> None:
        self.world = world.copy()
        self.positions = positions.copy()
        self.valuation = valuation

    @cached_property
    def reading(self) -> HoldingsReading:
        """What everybody owns."""
        return read_holdings(self.world, self.positions, self.valuation)


def list_claim_shares(world: World, positions: PositionBook, tokens: Collection[int]) -> set[int]:
    """Return the share tokens that a claim values. The market prices its own two `tokens`."""
    return {
        state.share_token
        for state in world.apps.values()
        if state.share_token not in tokens and state.share_token not in positions.share_tokens
        if any(map(takes_shares, list_claim_specs(state)))
    }


def _read_app(world: World, state: AppState) -> Holdings:
    """Return an app's tokens in its own UTXOs, and in the payments that wait for it."""
    holdings = Counter[int]({token: sum(amounts) for token, amounts in state.waiting.items()})
    views = Views(world, state)
    for coin in (state.pool, *(position.coin for position in state.coins.values())):
        amounts, tokens = views.get_holdings(coin)
        holdings.update(dict(zip(tokens, amounts, strict=True)))
    del holdings[state.tokens[0]]  # an app's own shares are no claim on anybody else
    return holdings


def read_holdings(world: World, book: PositionBook, valuation: Valuation) -> HoldingsReading:
    """Return the holdings of all wallets and apps.

    A wallet owns its open orders, and what its positions and claims would pay instead of their
    shares. An app that mints one of the market's two tokens owes all of its units.
    """
    holdings = dict[Holder, dict[int, float]]()
    tokens = valuation.tokens

    def add(holder: Holder, units: Holdings, factor: int = 1) -> None:
        holdings[holder] = dict(add_holdings(holdings.get(holder, {}), units, factor))

    for owner, balances in world.balances.items():
        add(owner, {token: n for token, n in balances.items() if token not in book.share_tokens})
    for key, state in world.apps.items():
        add(key, _read_app(world, state))
        for order in state.orders.values():
            add(order.owner, dict(zip(state.tokens, order.coin.holds, strict=True)))
    positions = book.read_all(world)
    for position, position_state in positions.items():
        worth = dict(zip(tokens, position_state.worth, strict=True))
        add(position.owner, worth)
        add(position.exchange, worth, -1)

    shares = {
        token: _take_shares(world, holdings, token)
        for token in list_claim_shares(world, book, tokens)
    }
    failed_claims = {}
    for key, state in world.apps.items():
        for claim in iter_declared_claims(
            world, state, valuation, shares.get(state.share_token, {})
        ):
            holder = world.directory.apps.get(claim.owner, claim.owner)
            if claim.problem:
                failed_claims[holder, key] = claim.problem
            add(holder, {claim.token: claim.units})
            add(key, {claim.token: claim.units}, -1)

    for token in tokens:
        if (issuer := find_issuer(world, token)) is not None:
            supply_field = find_supply_field(issuer, token)
            assert supply_field is not None
            own_units = issuer.pool.holds[0] if token == issuer.tokens[0] else 0
            add(issuer.app.key, {token: own_units - issuer.pool.fields[supply_field]})
    return HoldingsReading(holdings, positions, failed_claims)


def _take_shares(
    world: World, holdings: Mapping[Holder, dict[int, float]], token: int
) -> dict[int, int]:
    """Remove a token from all holdings, and return its units by owner."""
    shares = {}
    for holder, held in holdings.items():
        if units := held.pop(token, 0):
            owner = world.apps[holder].app.owner if isinstance(holder, bytes) else holder
            shares[owner] = int(units)
    return shares
