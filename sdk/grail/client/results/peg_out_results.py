"""The preview of a peg-out, and the receipt of one that took several transactions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, Self

from grail.display import Cell, Id, Renderable, format_amount
from grail.draft.assembled import Assembled
from grail.payments.receipt import Receipt, Receipts


@dataclass(frozen=True, repr=False)
class PegOutPreview(Renderable):
    """What a peg-out of `units` would do now. `fee` is the sum for all its `transactions`."""

    units: int
    transactions: int
    fee: int

    @classmethod
    def from_drafts(cls, units: int, parts: Sequence[Assembled]) -> Self:
        """Sum the drafts of a peg-out's transactions."""
        return cls(units, len(parts), sum(part.fee for part in parts))

    @property
    def sats(self) -> int:
        """The sats that the receiver gets from the vault, after the fee."""
        return self.units - self.fee

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        return {**asdict(self), "sats": self.sats}

    def _title(self) -> str:
        return "preview of a peg-out"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            ("burns", format_amount(self.units, "zkBTC")),
            ("pays out", format_amount(self.sats)),
            ("transactions", f"{self.transactions:,}"),
            ("fee", format_amount(self.fee)),
        ]


@dataclass(frozen=True, repr=False)
class PegOutReceipt(Receipt):
    """A peg-out in several transactions, its `parts`. `txid` is the last, and `fee` their sum.

    `units` is the zkBTC that they burn. It is 0 in a receipt that 0.15.0 has pickled.
    """

    parts: Receipts = field(kw_only=True)
    units: int = field(default=0, kw_only=True)

    @classmethod
    def from_parts(cls, parts: Sequence[Receipt], units: int) -> Self:
        """Sum the receipts of a peg-out's transactions."""
        last = parts[-1]
        return cls(
            last.what,
            last.txid,
            sum(part.fee for part in parts),
            sum(part.vsize for part in parts),
            sum(part.constraints for part in parts),
            sum(part.proving_seconds for part in parts),
            sum(part.signing_seconds for part in parts),
            last.signers,
            last.absent,
            earlier=all(part.earlier for part in parts),
            parts=Receipts(parts),
            units=units,
        )

    @property
    def summary(self) -> str:
        """The amount, and the number of transactions."""
        count = f"{len(self.parts):,} transactions"
        return f"{format_amount(self.units, 'zkBTC')} in {count}" if self.units else count

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        parts = [part.as_dict() for part in self.parts]
        return {**super().as_dict(), "units": self.units, "parts": parts}

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [*super()._rows(), *(("earlier part", Id(part.txid)) for part in self.parts[:-1])]
