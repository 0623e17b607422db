"""What a watch-only wallet's call gives its user when nobody has signed it yet."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from grail.display import Cell, Id, Renderable
from grail.errors import InvalidInput


@dataclass(frozen=True)
class PreparedCall(Renderable):
    """A proven transaction that lacks its owner's signatures. `wallet.submit` sends it.

    Show the user `summary`, because other wallet programs see only sats, and no tokens.

    - `psbt`: the PSBT in base64. `inputs` are the indexes of the inputs to sign.
    - `fee`: the miners' fee in sats.
    - `gets`: the units that the wallet gets, by token, without the fee. Payments are negative.
    - `rows`: labels and texts of what the wallet pays and gets, who else is paid, and the fee.
    - `deadline`: the height of the last block for which it can be submitted, if there is one.
    """

    psbt: str = field(repr=False)
    inputs: tuple[int, ...]
    txid: str
    summary: str
    fee: int
    gets: Mapping[str, int]
    rows: tuple[tuple[str, str], ...] = field(repr=False)
    deadline: int | None = None

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        rows = [list(row) for row in self.rows]
        return {**vars(self), "inputs": list(self.inputs), "gets": dict(self.gets), "rows": rows}

    def _title(self) -> str:
        return f"prepared {self.summary.partition(':')[0]}: not sent yet"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = [*self.rows, ("txid", Id(self.txid))]
        if self.deadline is not None:
            rows.append(("expires", f"when block {self.deadline:,} is mined"))
        return [*rows, ("next step", "sign .psbt, and pass the result to wallet.submit")]


def add_warning(prepared: PreparedCall, warning: str) -> PreparedCall:
    """Return the call with a warning for its signer, unless that is empty."""
    if not warning:
        return prepared
    summary = f"{prepared.summary.removesuffix('.')}. Warning: {warning}"
    return replace(prepared, summary=summary, rows=(("warning", warning), *prepared.rows))


class SignatureNeeded(InvalidInput):
    """A watch-only wallet has no signer. `prepared` has the PSBT for `wallet.submit`."""

    _error_code = "signature_needed"

    wallet: str
    prepared: PreparedCall

    # For the web UI: the transaction's name, and `prepared.rows` with zkBTC counted in BTC.
    action: str = ""
    btc_rows: tuple[tuple[str, str], ...] = ()

    @classmethod
    def of(cls, wallet: str, prepared: PreparedCall) -> SignatureNeeded:
        """Return the error for a call of the wallet with this name."""
        error = cls(
            f"{wallet} is a watch-only wallet, and its PSBT is not signed: nothing was sent",
            hint="sign the PSBT of wallet.prepare, and pass it to wallet.submit; or pass "
            "a signer to net.import_wallet",
        )
        error.wallet, error.prepared = wallet, prepared
        return error


class NothingToSign(InvalidInput):
    """A call needs no PSBT, since it was sent already. `result` is what the call returns."""

    result: object


def make_has_key_error(wallet: str) -> InvalidInput:
    """Return the error for `prepare` or `submit` of a wallet that is not watch-only."""
    return InvalidInput(
        f"{wallet} has its key here, and needs no PSBT: nothing was sent",
        hint="make the call directly, or create a watch-only wallet with net.import_wallet(name, "
        "descriptor), or `grail wallet import`",
    )
