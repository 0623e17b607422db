"""Reads lists of transactions from a chain: `wallet.history()`, `net.mempool()`, `net.block()`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from numbers import Number

from grail.bitcoin.tx import Tx
from grail.client.chain.stolen_funds import has_stolen_deposit
from grail.client.chain.transactions.summaries import NamedFlows, compute_fee, describe_transaction
from grail.client.transactions.listing import BlockTransactions, ListedTransaction, Transactions
from grail.errors import Unavailable, WrongArguments
from grail.payments.block_state import get_output_charms
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN
from grail.types import OutPoint
from grail.user_input.quantities import read_integer
from grail.user_input.short_repr import format_input
from grail.wallet.ledger import Ledger
from grail.wallet.named_values import Gets


async def list_mempool(session: Session) -> Transactions:
    """Return the unconfirmed transactions, each after its parents."""
    await session.refresh()
    txs = [
        await session.ledger.fetch_transaction(txid) for txid in session.ledger.unconfirmed_txids
    ]
    flows = NamedFlows(session)
    return Transactions((_build_entry(session, flows, tx, None) for tx in txs), "mempool")


async def list_block(session: Session, height: int | None) -> BlockTransactions:
    """Return all transactions of a block, by default of the newest. Raises `InvalidInput`."""
    if not isinstance(height, Number | None):
        raise WrongArguments(
            f"got {format_input(height, 80)}, expected a block's height",
            hint="write net.block(130), or net.block() for the latest block",
        )
    await session.refresh()
    ledger = session.ledger
    height = ledger.height if height is None else read_integer(height, "blocks")
    block_hash, txids = ledger.get_block(height)
    if ledger.selective:  # it has skipped third parties' plain payments
        [(current_hash, txs)] = await session.node.blocks(height, height)
        if current_hash != block_hash:
            raise Unavailable("the chain was reorganised while it was read", hint="try again")
    else:
        txs = [await ledger.fetch_transaction(txid) for txid in txids]
    flows = NamedFlows(session)
    entries = (_build_entry(session, flows, tx, height) for tx in txs)
    return BlockTransactions(entries, height, block_hash)


async def list_history(
    session: Session, script: bytes, name: str, limit: int | None
) -> Transactions:
    """Return a script's transactions: all, or the newest `limit`."""
    await session.refresh()
    ledger = session.ledger
    flows = NamedFlows(session)
    entries = []
    for tx in iter_script_transactions(session, script):
        entry = _build_entry(session, flows, tx, ledger.get_confirmation_height(tx.txid))
        entries.append(replace(entry, balance_change=_sum_balance_change(session, tx, script)))
        if len(entries) == limit:
            break
    since = f", from block {ledger.first:,} on" if ledger.first else ""
    return Transactions(reversed(entries), f"history of {name}{since}")


def iter_script_transactions(session: Session, script: bytes) -> Iterator[Tx]:
    """Yield what paid a script, spent from it or stole its deposit, the newest first."""
    ledger = session.ledger
    for tx in ledger.iter_newest_first(with_coinbases=True):
        if any(_iter_own_coins(ledger, tx, script)) or has_stolen_deposit(session, tx, script):
            yield tx


def _iter_own_coins(ledger: Ledger, tx: Tx, script: bytes) -> Iterator[tuple[int, OutPoint, int]]:
    """Yield the sign, outpoint and sats of each coin that a script gets (1) or spends (-1)."""
    for index, output in enumerate(tx.outputs):
        if output.script == script:
            yield 1, tx.outpoint(index), output.sats
    for txin in tx.inputs:
        parent = ledger.get_seen_tx(txin.outpoint.txid)
        if parent is not None and (spent := parent.outputs[txin.outpoint.vout]).script == script:
            yield -1, txin.outpoint, spent.sats


def _sum_balance_change(session: Session, tx: Tx, script: bytes) -> Gets:
    change = Counter[str]()
    for sign, outpoint, sats in _iter_own_coins(session.ledger, tx, script):
        change["sats"] += sign * sats
        for token, units in get_output_charms(session, outpoint).items():
            if token.tag == TOKEN:
                change[session.labels.format_token(token)] += sign * units
    return Gets({name: units for name, units in change.items() if units}, session.labels)


def _build_entry(
    session: Session, flows: NamedFlows, tx: Tx, height: int | None
) -> ListedTransaction:
    flow = flows.build(tx)
    action, summary = describe_transaction(session, tx, flow and flow.for_display())
    if flow and flow.doubt:
        summary += f" (tokens not shown: {flow.doubt})"
    confirmations = 0 if height is None else session.ledger.height - height + 1
    fee = None if flow is None else compute_fee(flow)
    return ListedTransaction(tx.txid, height, confirmations, action, summary, fee, tx.vsize)
