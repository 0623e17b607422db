"""Lists transactions: `wallet.history()`, `net.mempool()` and `net.block()`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from numbers import Number
from typing import Any

from grail.bitcoin.tx import Tx
from grail.client.transactions.summaries import NamedFlows, compute_fee, describe_transaction
from grail.display import Cell, Id, Renderable, Table, frame
from grail.display.user_input import as_given, whole
from grail.errors import Unavailable, WrongArguments
from grail.payments.block_state import charms_at
from grail.payments.receipt import txid_of
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN
from grail.types import BlockHash, OutPoint, Txid
from grail.wallet.ledger import Ledger
from grail.wallet.named_values import Gets

_COLUMNS = ("txid", "height", "confirmations", "action", "summary", "fee", "vsize")
_DISPLAYED_COLUMNS = ("txid", "block", "action", "fee in sats", "summary")


@dataclass(frozen=True, repr=False)
class ListedTransaction(Renderable):
    """A transaction at the time of its list. `net.tx_status` and `net.wait` accept it.

    - `height`: the height of its block; None if it is unconfirmed.
    - `action`, `summary`: text for people, such as `POOL.swap`, and who paid and got what.
    - `fee`: the miners' fee in sats; None if this machine has not read all of its inputs.
    - `balance_change`: in a wallet's history, its gain or loss by token. Unlike a receipt's `gets`,
      it counts the fee and the sats in token outputs.
    """

    txid: Txid
    height: int | None
    confirmations: int
    action: str
    summary: str
    fee: int | None
    vsize: int
    balance_change: Gets | None = None

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON. Amounts are in the smallest units."""
        values = {name: getattr(self, name) for name in _COLUMNS} | {"txid": str(self.txid)}
        if (change := self.balance_change) is not None:
            values["balance_change"] = dict(change)
            values |= change.denominations.select(change).as_dict()
        return values

    def _title(self) -> str:
        return "transaction"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return list(zip(_DISPLAYED_COLUMNS, _format_cells(self), strict=True))


def _format_cells(tx: ListedTransaction) -> Sequence[Cell]:
    block = "mempool" if tx.height is None else tx.height
    return Id(tx.txid), block, tx.action, "unknown" if tx.fee is None else tx.fee, tx.summary


class Transactions(Table, list[ListedTransaction]):
    """A table of transactions, the oldest first. `in` takes a receipt or a txid."""

    def __init__(self, transactions: Iterable[ListedTransaction], subject: str = "list") -> None:
        super().__init__(transactions)
        self._subject = subject

    def __contains__(self, transaction: Any) -> bool:
        txid = txid_of(transaction)
        return any(tx.txid == txid for tx in self)

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        return {"transactions": [tx.as_dict() for tx in self]}

    def to_frame(self) -> Any:
        """Return a DataFrame. A wallet's history has columns such as `balance_change.sats`."""
        changes = [tx.balance_change or Gets() for tx in self]
        tokens = dict.fromkeys(token for change in changes for token in change)
        columns = {
            f"balance_change.{token}": [change.get(token, 0) for change in changes]
            for token in tokens
        }
        entries = (tx.as_dict() for tx in self)
        return frame(_COLUMNS, [[entry[name] for name in _COLUMNS] for entry in entries], columns)

    def _title(self) -> str:
        return self._subject if self else f"{self._subject}: no transactions"

    def _head(self) -> Sequence[str]:
        return _DISPLAYED_COLUMNS

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [_format_cells(tx) for tx in self]


class BlockTransactions(Transactions):
    """The transactions of the block with this `height` and `hash`. The first is its reward."""

    def __init__(
        self, transactions: Iterable[ListedTransaction], height: int, block_hash: BlockHash
    ) -> None:
        super().__init__(transactions, f"block {height:,}")
        self.height = height
        self.hash = block_hash

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        return {"height": self.height, "hash": str(self.hash), **super().as_dict()}

    def _id(self) -> str:
        return str(self.hash)


async def list_mempool(session: Session) -> Transactions:
    """Return the unconfirmed transactions, each after its parents."""
    await session.refresh()
    txs = [await session.ledger.transaction(txid) for txid in session.ledger.waiting]
    flows = NamedFlows(session)
    return Transactions((_build_entry(session, flows, tx, None) for tx in txs), "mempool")


async def list_block(session: Session, height: int | None) -> BlockTransactions:
    """Return all transactions of a block, by default of the newest. Raises `InvalidInput`."""
    if not isinstance(height, Number | None):
        raise WrongArguments(
            f"got {as_given(height, 80)}, expected a block's height",
            hint="write net.block(130), or net.block() for the latest block",
        )
    await session.refresh()
    ledger = session.ledger
    height = ledger.height if height is None else whole(height, "blocks")
    block_hash, txids = ledger.block(height)
    if ledger.selective:  # it has skipped third parties' plain payments
        [(current_hash, txs)] = await session.node.blocks(height, height)
        if current_hash != block_hash:
            raise Unavailable("the chain was reorganised while it was read", hint="try again")
    else:
        txs = [await ledger.transaction(txid) for txid in txids]
    flows = NamedFlows(session)
    entries = (_build_entry(session, flows, tx, height) for tx in txs)
    return BlockTransactions(entries, height, block_hash)


async def list_history(
    session: Session, script: bytes, name: str, limit: int | None
) -> Transactions:
    """Return the transactions that paid a script or spent from it: all, or the newest `limit`."""
    await session.refresh()
    ledger = session.ledger
    flows = NamedFlows(session)
    entries = []
    for tx in iter_script_transactions(ledger, script):
        entry = _build_entry(session, flows, tx, ledger.confirmed_at(tx.txid))
        entries.append(replace(entry, balance_change=_sum_balance_change(session, tx, script)))
        if len(entries) == limit:
            break
    since = f", from block {ledger.first:,} on" if ledger.first else ""
    return Transactions(reversed(entries), f"history of {name}{since}")


def iter_script_transactions(ledger: Ledger, script: bytes) -> Iterator[Tx]:
    """Yield the transactions that paid a script or spent from it, the newest first."""
    for tx in ledger.newest(with_coinbases=True):
        if any(_iter_own_coins(ledger, tx, script)):
            yield tx


def _iter_own_coins(ledger: Ledger, tx: Tx, script: bytes) -> Iterator[tuple[int, OutPoint, int]]:
    """Yield the sign, outpoint and sats of each coin that a script gets (1) or spends (-1)."""
    for index, output in enumerate(tx.outputs):
        if output.script == script:
            yield 1, tx.outpoint(index), output.sats
    for txin in tx.inputs:
        parent = ledger.ever_seen(txin.outpoint.txid)
        if parent is not None and (spent := parent.outputs[txin.outpoint.vout]).script == script:
            yield -1, txin.outpoint, spent.sats


def _sum_balance_change(session: Session, tx: Tx, script: bytes) -> Gets:
    change = Counter[str]()
    for sign, outpoint, sats in _iter_own_coins(session.ledger, tx, script):
        change["sats"] += sign * sats
        for token, units in charms_at(session, outpoint).items():
            if token.tag == TOKEN:
                change[session.labels.show(token)] += sign * units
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
