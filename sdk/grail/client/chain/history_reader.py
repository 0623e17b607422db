"""Reads the history of an app from a chain."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import islice, takewhile
from typing import Any, cast

from grail.bitcoin.tx import Tx
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps import past_calls
from grail.client.results.app_history import (
    AppEvent,
    AppHistory,
    Bookmark,
    History,
    make_reorg_error,
    read_history_limits,
    read_since_argument,
)
from grail.payments.block_state import charms_at
from grail.protocol.charms import spell
from grail.protocol.charms.app import TOKEN, App, script_fe
from grail.protocol.charms.state import kind_of
from grail.types import OutPoint, TxOut


async def history(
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

    def is_new(outpoint: OutPoint) -> bool:
        if outpoint == bookmark.read or outpoint.txid == bookmark.action:
            return False
        height = ledger.confirmed_at(outpoint.txid) or ledger.height + 1
        return bookmark.action is not None or height > bookmark.above

    def iter_new_outpoints() -> Iterator[OutPoint]:
        new_outpoints = takewhile(is_new, iter_main_outpoints(app))
        return (
            outpoint
            for outpoint in new_outpoints
            if ledger.confirmations(outpoint.txid) >= confirmations
        )

    # one for the bookmark
    rows = [*islice(iter_actions_at(app, iter_new_outpoints()), 1 if most == 0 else most)]
    height = next((row.height for row in rows if row.height is not None), None)
    result = AppHistory(reversed(rows[:most]))
    result._bookmark = bookmark._replace(  # noqa: SLF001 -- hidden from users, who pass the history as `since`
        read=next(iter_new_outpoints(), bookmark.read),
        action=rows[0].txid if rows else bookmark.action,
        block=bookmark.block if height is None else (height, ledger.block(height)[0]),
    )
    return result


def _find_sender_script(app: AsyncDeployedApp, tx: Tx, tx_spell: spell.Spell) -> bytes | None:
    """The script of the action's signer, or else the one script of all coins that users added."""
    ledger = app.session.ledger
    network = app.session.network
    scripts = [
        parent.outputs[txin.outpoint.vout].script
        if (parent := ledger.ever_seen(txin.outpoint.txid))
        else None
        for txin in tx.inputs
    ]
    if signers := tx_spell.inputs(app.contract).signers:
        return scripts[signers[0]]
    if caller := past_calls.find_callers(app.session, tx, tx_spell).get(app.contract):
        return app.session.context().guard(caller).script_pubkey
    guarded_scripts = {
        s for contract in tx_spell.contracts for s in ledger.record.guarded(contract, network)
    }
    escrows = {
        row.input for contract in tx_spell.contracts for row in tx_spell.inputs(contract).rows
    }
    user_scripts = {
        s for index, s in enumerate(scripts) if s not in guarded_scripts and index not in escrows
    }
    return user_scripts.pop() if len(user_scripts) == 1 else None


def _compute_sender_flows(
    app: AsyncDeployedApp, tx: Tx, tx_spell: spell.Spell, sender: bytes | None
) -> dict[App | None, int]:
    """Return the sender's net gain from an action, by token. The key of sats is None.

    That is what the app's coins and escrows held, and what the app minted, less what stayed with
    the app or went to others. So other apps in the transaction and the fee do not count, but its
    callees do.
    """
    session = app.session
    public_inputs = tx_spell.inputs(app.contract)
    part = past_calls.CallFootprint.from_tx(session, tx, tx_spell, app.contract)
    escrows = {row.input for row in public_inputs.rows}
    payment_indices = {*part.payment_indices, *(row.output for row in public_inputs.rows)}
    flows: Counter[App | None] = Counter()

    def add_output(sign: int, output: TxOut, charms: Mapping[App, Any]) -> None:
        flows[None] += sign * output.sats
        flows.update({token: sign * n for token, n in charms.items() if token.tag == TOKEN})

    for index, txin in enumerate(tx.inputs):
        charms, parent = (
            charms_at(session, txin.outpoint),
            session.ledger.ever_seen(txin.outpoint.txid),
        )
        flows.subtract({token: charms.get(token, 0) for token in part.tokens})
        prevout = None if parent is None else parent.outputs[txin.outpoint.vout]
        if prevout is not None and (prevout.script in part.scripts or index in escrows):
            add_output(1, prevout, charms)
    for index, (output, charms) in enumerate(zip(tx.outputs, tx_spell.outs, strict=False)):
        flows.update({token: cast("int", charms.get(token, 0)) for token in part.tokens})
        if not part.nfts.isdisjoint(charms) or (
            index in payment_indices and output.script != sender
        ):
            add_output(-1, output, charms)
    return {token: units for token, units in flows.items() if units}


def iter_main_outpoints(app: AppReader) -> Iterator[OutPoint]:
    """Yield the outpoint of the app's main UTXO, then each earlier one, back to the deploy."""
    main_utxo = app.now().pool
    nft = app.contract.nft
    ledger = app.session.ledger
    assert main_utxo is not None
    outpoint: OutPoint | None = main_utxo.outpoint
    while outpoint is not None:
        tx = ledger.ever_seen(outpoint.txid)
        if tx is None or nft not in charms_at(app.session, outpoint):
            return
        yield outpoint
        inputs = (txin.outpoint for txin in tx.inputs)
        states = ((spent, charms_at(app.session, spent).get(nft)) for spent in inputs)
        outpoint = next((spent for spent, state in states if state and kind_of(state) == 0), None)


def iter_actions_at(app: AsyncDeployedApp, outpoints: Iterable[OutPoint]) -> Iterator[AppEvent]:
    """Yield the actions that created these outpoints of `iter_main_outpoints`."""
    chain = app.now()
    ledger = app.session.ledger
    main_utxo = chain.pool
    views = app.views(chain)
    assert main_utxo is not None
    for outpoint in outpoints:
        txid = outpoint.txid
        tx = ledger.ever_seen(outpoint.txid)
        charms = charms_at(app.session, outpoint)
        if tx is None or app.contract.nft not in charms:
            return
        coin = replace(
            main_utxo, outpoint=outpoint, output=tx.outputs[outpoint.vout], charms=charms
        )
        tx_spell = spell.parse(tx)
        contract = app.contract
        assert tx_spell is not None  # every action of an app has a spell
        numbers = [p.action for p in tx_spell.proofs if tx_spell.contracts[p.contract] == contract]
        if not numbers:  # another app has only read this one
            continue
        [number] = numbers
        name = app.description.compiled.bundle.actions[number].name.partition(".")[0]
        script = _find_sender_script(app, tx, tx_spell)
        sender = None if script is None else views.owner(script_fe(script))
        height = ledger.confirmed_at(txid)
        flows = _compute_sender_flows(app, tx, tx_spell, script)
        gets = dict(sorted((chain.shown(token), n) for token, n in flows.items() if token))
        gets |= {"sats": flows[None]} if None in flows else {}
        state = views.of(coin)
        published = views.published(coin)
        yield AppEvent(
            height,
            name,
            txid,
            state,
            sender,
            gets=app._label_amounts(gets),  # noqa: SLF001 -- as in a receipt
            **published,
        )
