"""Reads what an action did to an app: its state before and after, its writes and its events."""

from __future__ import annotations

from dataclasses import dataclass

from grail.client.app_coins import CoinView
from grail.client.chain.apps.callees import read_coin_changes
from grail.client.chain.apps.main_versions import find_main_version
from grail.client.chain.find_app import find_app
from grail.client.maps.views import Published
from grail.client.results.changes import CoinChanges
from grail.errors import GrailError
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.stages import TxStage


@dataclass(frozen=True)
class ActionEffects:
    """The effects of one action. `before` is None for a deployment."""

    before: CoinView | None
    after: CoinView
    published: Published
    coins: CoinChanges


async def read_action_effects(
    session: Session, contract: Contract, stage: TxStage
) -> ActionEffects | None:
    """What an accepted stage did to an app. None if it did nothing, or for a token."""
    if (version := find_main_version(stage, contract)) is None:
        return None
    try:
        app = await find_app(session, contract)
        views = app.make_decoder(app.get_chain_state())
    except GrailError:  # it has no description
        return None
    coins = read_coin_changes(views, contract, stage)
    before = next(iter(coins.before), None)
    published = Published(**views.published(version.coin))
    return ActionEffects(before, coins.main_utxo_after, published, coins)
