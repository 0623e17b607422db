"""Shows an app's coins as a stage of a sent transaction left them, for the repeat of a call."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from grail.client.app_coins import CoinView, Positions, get_kind_and_serial
from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps.callees import read_coin_changes
from grail.client.chain.apps.main_versions import MainVersion, find_main_version, rewind_app
from grail.draft.app_call import AppOnChain
from grail.errors import GrailError
from grail.payments.call_tags import get_lock_height
from grail.protocol.charms.stages import TxStage


def load_app_at(app: AppReader, version: MainVersion, stage: TxStage) -> AppOnChain:
    """Return an app with this version of its main UTXO, at the height that a stage was built for.

    The apps that it calls or reads are as they are now.
    """
    chain = rewind_app(app.session, app.get_chain_state(), version)
    tx = app.session.ledger.get_seen_tx(stage.txid) or stage.tx
    if height := get_lock_height(tx):
        chain = replace(chain, context=replace(chain.context, height=height + 1))
    return chain


def view_coins_after(app: AppReader, stage: TxStage) -> list[CoinView]:
    """Return the users' coins that a stage opens or changes, with their views' values as fields.

    Those values are missing if the chain no longer has the app, or the maps of that time.
    """
    changes = read_coin_changes(app.make_decoder(app.before_deploy()), app.contract, stage)
    coins = list(changes.after[1:])
    version = find_main_version(stage, app.contract)
    if not coins or version is None:
        return coins

    with suppress(GrailError):
        chain = load_app_at(app, version, stage)
        changes = read_coin_changes(app.make_decoder(chain), app.contract, stage)
        return [
            replace(coin, fields={**coin.fields, **app._run_coin_queries(chain, coin)})  # noqa: SLF001 -- users see a reader's public names
            for coin in changes.after[1:]
        ]
    return coins


def view_opened_coins(app: AppReader, stage: TxStage) -> Positions:
    """Return those of `view_coins_after` that the stage opens."""
    changes = read_coin_changes(app.make_decoder(app.before_deploy()), app.contract, stage)
    spent_serials = set(map(get_kind_and_serial, changes.before))
    coins = view_coins_after(app, stage)
    return Positions(coin for coin in coins if get_kind_and_serial(coin) not in spent_serials)
