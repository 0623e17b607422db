"""Reads the history of an app from a chain."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import islice, takewhile

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps import known_adapters, past_calls
from grail.client.chain.apps.main_versions import MainVersion, iter_main_versions
from grail.client.results.app_history import (
    AppEvent,
    AppHistory,
    Bookmark,
    History,
    make_reorg_error,
    read_history_limits,
    read_since_argument,
)
from grail.protocol.charms.app import TOKEN, App, Contract, script_fe
from grail.protocol.charms.stages import TxStage
from grail.wallet.coins import Coin
from grail.wallet.tx_stages import list_made_coins, list_spent_coins


async def read_app_history(
    app: AsyncDeployedApp,
    most: int | None = None,
    *,
    since: History | int | None = None,
    confirmations: int = 0,
) -> AppHistory:
    """The app's actions, the oldest first, each with the app's state after it.

    - `most`: only this many of the newest.
    - `since`: only those after an earlier result, or above a height. Raises `Reorganised` if an
      action of the earlier results was undone, or if its block was replaced.
    - `confirmations`: only those that are so many blocks deep.

    Example:
        new = market.history(since=new)
    """
    most, confirmations = read_history_limits(most, confirmations)
    start = read_since_argument(since, app.contract)
    ledger = app.session.ledger
    bookmark: Bookmark = Bookmark(app.contract, start) if isinstance(start, int) else start
    await app.session.refresh()
    if not bookmark.is_intact(ledger):
        raise make_reorg_error(app.name)

    def is_new(version: MainVersion) -> bool:
        if version.coin.outpoint == bookmark.read or version.txid == bookmark.action:
            return False
        height = ledger.get_confirmation_height(version.txid) or ledger.height + 1
        return bookmark.action is not None or height > bookmark.above

    def iter_new_versions() -> Iterator[MainVersion]:
        versions = takewhile(is_new, iter_main_versions(app))
        return (each for each in versions if ledger.count_confirmations(each.txid) >= confirmations)

    # one for the bookmark
    rows = [*islice(iter_actions_at(app, iter_new_versions()), 1 if most == 0 else most)]
    height = next((row.height for row in rows if row.height is not None), None)
    result = AppHistory(reversed(rows[:most]))
    result._bookmark = bookmark._replace(  # noqa: SLF001 -- hidden from users, who pass the history as `since`
        read=next((version.coin.outpoint for version in iter_new_versions()), bookmark.read),
        action=rows[0].txid if rows else bookmark.action,
        block=bookmark.block if height is None else (height, ledger.get_block(height)[0]),
    )
    return result


def _find_sender_script(app: AsyncDeployedApp, stage: TxStage) -> bytes | None:
    """The script of the action's signer, or else the one script of all coins that users added."""
    ledger = app.session.ledger
    network = app.session.network
    spell = stage.spell
    scripts = [coin.script or None for coin in stage.prevouts]  # None if it is unknown
    if trader := _find_trader_behind_adapter(app, stage):
        return app.session.context().get_guarded_address(trader).script_pubkey
    if signers := spell.inputs(app.contract).signers:
        return scripts[signers[0]]
    if caller := past_calls.find_callers(app.session, stage).get(app.contract):
        return app.session.context().get_guarded_address(caller).script_pubkey
    guarded_scripts = {
        s for contract in spell.contracts for s in ledger.record.guarded(contract, network)
    }
    skipped = {row.input for contract in spell.contracts for row in spell.inputs(contract).rows}
    if not stage.is_whole:
        skipped.add(0)  # the purse
    user_scripts = {
        s for index, s in enumerate(scripts) if s not in guarded_scripts and index not in skipped
    }
    return user_scripts.pop() if len(user_scripts) == 1 else None


def _find_trader_behind_adapter(app: AsyncDeployedApp, stage: TxStage) -> Contract | None:
    """Return the app whose `tx.swap` has reached this exchange through an adapter, if any."""
    if app.description.trades is None or len(stage.actions) < 3:
        return None
    callers = past_calls.find_callers(app.session, stage)
    if (caller := callers.get(app.contract)) is None or caller not in callers:
        return None
    is_adapter = known_adapters.find_adapted_exchange(app.session, caller) == app.contract
    return callers[caller] if is_adapter else None


def _compute_sender_flows(
    app: AsyncDeployedApp, stage: TxStage, sender: bytes | None
) -> dict[App | None, int]:
    """Return the sender's net gain from an action, by token. The key of sats is None.

    That is what the app's coins and escrows held, and what the app minted, less what stayed with
    the app or went to others. So other apps in the transaction and the fee do not count, but its
    callees do.
    """
    public_inputs = stage.spell.inputs(app.contract)
    part = past_calls.CallFootprint.from_stage(app.session, stage, app.contract)
    escrows = {row.input for row in public_inputs.rows}
    payment_indices = {*part.payment_indices, *(row.output for row in public_inputs.rows)}
    flows: Counter[App | None] = Counter()

    def add_coin(sign: int, coin: Coin) -> None:
        flows[None] += sign * coin.sats
        flows.update({token: sign * n for token, n in coin.charms.items() if token.tag == TOKEN})

    for index, coin in enumerate(list_spent_coins(stage)):
        flows.subtract({token: coin.units(token) for token in part.tokens})
        if coin.output.script in part.scripts or index in escrows:
            add_coin(1, coin)
    for index, coin in enumerate(list_made_coins(stage)):
        flows.update({token: coin.units(token) for token in part.tokens})
        if not part.nfts.isdisjoint(coin.charms) or (
            index in payment_indices and coin.output.script != sender
        ):
            add_coin(-1, coin)
    return {token: units for token, units in flows.items() if units}


def iter_actions_at(app: AsyncDeployedApp, versions: Iterable[MainVersion]) -> Iterator[AppEvent]:
    """Yield the actions that made these versions of the main UTXO."""
    chain = app.get_chain_state()
    ledger = app.session.ledger
    main_utxo = chain.pool
    views = app.make_decoder(chain)
    assert main_utxo is not None
    for version in versions:
        stage = version.stage
        if (number := stage.actions.get(app.contract)) is None:  # another app has only read it
            continue
        made = version.coin
        coin = replace(main_utxo, outpoint=made.outpoint, output=made.output, charms=made.charms)
        name = app.description.compiled.bundle.actions[number].name.partition(".")[0]
        script = _find_sender_script(app, stage)
        sender = None if script is None else views.owner(script_fe(script))
        flows = _compute_sender_flows(app, stage, script)
        gets = dict(sorted((chain.shown(token), n) for token, n in flows.items() if token))
        gets |= {"sats": flows[None]} if None in flows else {}
        yield AppEvent(
            ledger.get_confirmation_height(stage.txid),
            name,
            stage.txid,
            views.decode_coin(coin),
            sender,
            gets=app._label_amounts(gets),  # noqa: SLF001 -- as in a receipt
            stage=stage.index,
            **views.published(coin),
        )
