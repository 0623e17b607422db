"""The results of `wallet.history()`, `net.mempool()` and `net.block()`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from grail.display import Cell, Id, Renderable, Table, make_frame
from grail.payments.receipt import resolve_txid
from grail.types import BlockHash, Txid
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
        txid = resolve_txid(transaction)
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
        return make_frame(
            _COLUMNS, [[entry[name] for name in _COLUMNS] for entry in entries], columns
        )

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
