"""What a watch-only wallet's call gives its user when nobody has signed it yet."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from grail.display import Cell, Id, Renderable, amount
from grail.errors import InvalidInput


@dataclass(frozen=True)
class PreparedCall(Renderable):
    """A proven transaction that lacks its owner's signatures. `wallet.submit` sends it.

    Show the user `summary`, because other wallet programs see only sats, and no tokens.

    - `psbt`: the PSBT in base64. `inputs` are the indexes of the inputs to sign.
    - `fee`: the miners' fee in sats.
    - `gets`: the units that the wallet gets, by token, without the fee. Payments are negative.
    - `deadline`: the height of the last block for which it can be submitted, if there is one.
    """

    psbt: str = field(repr=False)
    inputs: tuple[int, ...]
    txid: str
    summary: str
    fee: int
    gets: Mapping[str, int]
    deadline: int | None = None

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        return {**vars(self), "inputs": list(self.inputs), "gets": dict(self.gets)}

    def _title(self) -> str:
        return "prepared call: not signed, and not sent"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = [
            ("summary", self.summary),
            ("miners' fee", amount(self.fee)),
            ("txid", Id(self.txid)),
        ]
        if self.deadline is not None:
            rows.append(("submit before block", f"{self.deadline:,}"))
        return [*rows, ("next step", "sign .psbt, and pass the result to wallet.submit")]


class SignatureNeeded(InvalidInput):
    """A watch-only wallet has no signer. `prepared` has the PSBT for `wallet.submit`."""

    prepared: PreparedCall
