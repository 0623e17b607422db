"""Reads what a transaction did to an app: its state before and after, its writes and its events."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from grail.bitcoin.tx import Tx
from grail.client.app_coins import CoinView
from grail.client.chain.apps.callees import read_coin_changes
from grail.client.chain.find_app import find_app
from grail.client.maps.views import Published
from grail.client.results.changes import CoinChanges
from grail.errors import GrailError
from grail.payments.block_state import charms_at
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.state import kind_of
from grail.wallet.coins import Coin


@dataclass(frozen=True)
class ActionEffects:
    """The effects of one action. `before` is None for a deployment."""

    before: CoinView | None
    after: CoinView
    published: Published
    coins: CoinChanges


async def read_action_effects(session: Session, contract: Contract, tx: Tx) -> ActionEffects | None:
    """What a valid transaction did to an app. None if it did nothing, or for a token."""

    def find_main_utxo(coins: Iterable[Coin]) -> Coin | None:
        states = ((coin, coin.charms.get(contract.nft)) for coin in coins)
        return next((coin for coin, state in states if state and kind_of(state) == 0), None)

    outputs = ((tx.outpoint(vout), output) for vout, output in enumerate(tx.outputs))
    after = find_main_utxo(
        Coin(outpoint, output, charms_at(session, outpoint)) for outpoint, output in outputs
    )
    if after is None:
        return None
    try:
        app = await find_app(session, contract)
        views = app.views(app.now())
    except GrailError:  # it has no description
        return None
    coins = read_coin_changes(session, views, contract, tx)
    before = next(iter(coins.before), None)
    return ActionEffects(before, coins.main_utxo_after, Published(**views.published(after)), coins)
