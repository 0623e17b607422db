"""Names a call by what it did, for its app's activity, lists of transactions and pending calls."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from grail.bitcoin.tx import Tx
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.callees import read_coin_changes
from grail.client.chain.apps.main_versions import (
    MainVersion,
    find_main_version,
    iter_earlier_versions,
)
from grail.client.chain.apps.related_apps import load_description
from grail.client.chain.exchanges.markets import build_current_market
from grail.client.chain.find_app import find_app
from grail.client.chain.history_reader import iter_actions_at
from grail.client.chain.liquidity.providers import find_liquidity_actions
from grail.client.chain.stolen_funds import is_theft
from grail.client.chain.tracing.from_chain import list_actions_in_stage
from grail.client.chain.transactions.summaries import THEFT, list_calls_in_stages
from grail.client.overview.exchange import format_ticker
from grail.client.overview.units import ViewUnits
from grail.client.results.app_history import AppEvent
from grail.contract.app_class.call import DEPLOY
from grail.contract.datatypes.abi.scalars import Integer
from grail.contract.datatypes.maps.journal import MapShape
from grail.contract.language.liquidity_actions import LiquidityActions
from grail.display.key_figures import format_label
from grail.errors import GrailError
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.stages import TxStage
from grail.wallet.tx_stages import list_accepted_stages, list_stages

BUY = "Buy"
SELL = "Sell"
ADD = "Add liquidity"
REMOVE = "Remove liquidity"
COLLECT = "Collect fees"

_Calls = Sequence[tuple[str, str]]
"""The name of the app, and the action, of each of the sender's calls."""

_Sizes = tuple[int | None, int | None]
"""A position's size before and after a call, or None where that is unknown."""


def name_exchange_call(
    app: AsyncDeployedApp, version: MainVersion, event: AppEvent, tickers: Mapping[str, str]
) -> str:
    """Return a name such as `Sell BTC`, or "" for a call that is no trade and moves no liquidity.

    `tickers` has the exchange's tokens by their names, the base token first.
    """
    declared = find_liquidity_actions(app)
    if declared is not None and event.action in declared.actions:
        return _name_liquidity_call(app, declared, version, event)
    changes = {ticker: event.gets[name] for name, ticker in tickers.items() if event.gets.get(name)}
    trades = app.description.trades
    is_declared = trades is not None and event.action in trades.actions
    # An exchange may have further ways to trade, such as a `buy` of an exact amount.
    is_exchange = sorted(units > 0 for units in changes.values()) == [False, True]
    if changes and (is_declared or is_exchange):
        ticker, units = next(iter(changes.items()))
        return f"{BUY if units > 0 else SELL} {ticker}"
    return ""


async def name_transaction(session: Session, tx: Tx) -> str:
    """Return a name such as `POOL: Sell BTC`, as in the app's activity; "" if it calls no app."""
    if is_theft(session, tx):
        return THEFT
    stages = list_accepted_stages(session.ledger, tx)
    calls = list_calls_in_stages(session, stages)
    if contract := _find_only_called_app(session, stages, calls):
        with suppress(GrailError):  # the transaction then keeps the name of its action
            if name := _name_exchange_stage(await find_app(session, contract), stages[0]):
                return f"{calls[0][0]}: {name}"
    return _join_calls(calls)


def name_own_transaction(session: Session, tx: Tx) -> str:
    """Return the name that `name_transaction` will give to a local wallet's unsent transaction.

    This trusts the spell, and asks neither the node nor the operators, which may be down. The name
    is "" for a deploy, whose app has no name yet, and if the node has lost a parent.
    """
    ledger = session.ledger
    if ledger.select_absent_txids(txin.outpoint.txid for txin in tx.inputs):
        return ""
    stages = list_stages(ledger, tx)
    calls = list_calls_in_stages(session, stages)
    if any(action == DEPLOY for _, action in calls):
        return ""
    if contract := _find_only_called_app(session, stages, calls):
        with suppress(GrailError):
            description = load_description(session, contract)
            app = description and AsyncDeployedApp(session, description, contract)
            if app and (name := _name_exchange_stage(app, stages[0])):
                return f"{calls[0][0]}: {name}"
    return _join_calls(calls)


def _join_calls(calls: _Calls) -> str:
    return ", ".join(f"{app_name}: {format_label(action)}" for app_name, action in calls)


def _find_only_called_app(
    session: Session, stages: Sequence[TxStage], calls: _Calls
) -> Contract | None:
    """Return the app of the sender's call, if there is only one, and it is not a deploy."""
    if len(stages) != 1 or len(calls) != 1 or (action := calls[0][1]) == DEPLOY:
        return None
    actions = list_actions_in_stage(session, stages[0])
    contracts = [contract for contract, name in actions if name == action]
    return contracts[0] if len(contracts) == 1 else None


def _name_exchange_stage(app: AsyncDeployedApp, stage: TxStage) -> str:
    version = find_main_version(stage, app.contract)
    if app.description.trades is None or version is None:
        return ""
    names = [*build_current_market(app).tokens.values()]
    units = ViewUnits(app.session.labels, names)
    tickers = {name: format_ticker(units.get_unit(name)) for name in names}
    for event in iter_actions_at(app, [version]):
        return name_exchange_call(app, version, event, tickers)
    return ""


def _name_liquidity_call(
    app: AsyncDeployedApp, declared: LiquidityActions, version: MainVersion, event: AppEvent
) -> str:
    if event.action in (declared.add, declared.increase):
        return ADD
    if declared.collect != declared.remove:
        return COLLECT if event.action == declared.collect else REMOVE
    # One action does both, and the chain does not have its arguments.
    shape = next((each for each in app.description.maps if each.name == declared.positions), None)
    if shape is None:
        old_size, new_size = _read_coin_sizes(app, declared, version)
    else:
        old_size, new_size = _read_entry_sizes(app, shape, declared.fields[-1], version)
    if new_size == 0:
        return REMOVE
    if old_size is None:
        return ""
    return COLLECT if new_size == old_size else REMOVE


def _read_coin_sizes(
    app: AsyncDeployedApp, declared: LiquidityActions, version: MainVersion
) -> _Sizes:
    changes = read_coin_changes(
        app.make_decoder(app.get_chain_state()), app.contract, version.stage
    )
    before, after = (
        [coin.fields[declared.fields[-1]] for coin in coins if coin.what == declared.positions]
        for coins in (changes.before, changes.after)
    )
    return (sum(before), sum(after)) if before else (None, None)


def _read_entry_sizes(
    app: AsyncDeployedApp, shape: MapShape, size_field: str, version: MainVersion
) -> _Sizes:
    """Search back to the entry's previous write. It reads stored numbers, since that may be far."""
    journal = app.description.journal
    assert journal is not None  # the app has a map
    size_index = [column.name for column in shape.values].index(size_field)
    size_type = shape.values[size_index].abi
    offset = size_type.range.start if isinstance(size_type, Integer) else 0
    key_count = len(shape.keys)

    def read_sizes(written_by: MainVersion) -> dict[tuple[int, ...], int]:
        entries = journal.read(written_by.coin.charms[app.contract.nft])
        rows = (row for written, row in entries if written.name == shape.name)
        # The write that removes an entry has only its key.
        return {
            row[:key_count]: row[key_count + size_index] + offset if row[key_count:] else 0
            for row in rows
        }

    if not (new_sizes := read_sizes(version)):
        return None, None
    key, new_size = next(iter(new_sizes.items()))
    if new_size == 0:
        return None, 0
    earlier = iter_earlier_versions(app.session.ledger, version)
    return next((sizes[key] for sizes in map(read_sizes, earlier) if key in sizes), None), new_size
