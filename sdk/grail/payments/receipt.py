"""Receipts: what a published transaction did and cost, how long it took, and who signed it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from grail.display import Cell, Html, Id, Renderable, Table, format_amount, frame_of
from grail.errors import InvalidInput
from grail.markup import card, tag
from grail.markup.long_tables import select_ends
from grail.payments import receipt_card
from grail.payments.flow import Flow
from grail.payments.status import REPLACED, WAITING, LiveStatus, format_finality
from grail.protocol.charms.app import App, Contract
from grail.quorum.report import LIED, SILENT
from grail.runtime.copying import Immutable
from grail.types import Txid
from grail.user_input.pasted_text import txid

_ABSENCE_REASONS = {SILENT: "no response", LIED: "invalid response"}


@dataclass(frozen=True, repr=False)
class Receipt(Renderable, Immutable):
    """A published transaction.

    - `constraints`: the number of constraints in the circuits of all proofs.
    - `proving_seconds`: the time for all proofs.
    - `signing_seconds`: the time from the request to the operators' last signature.
    - `signers`: the number of operators that signed.
    - `absent`: the last answer or error of each operator that was silent or lied.
    - `flow`: the transaction's coins and signers, for a picture.
    - `outlook`: the state of the transaction as of the last refresh.
    - `earlier`: whether this call only finished a transaction that an earlier, interrupted call had
      begun. The payment was still made only once.
    - `retry_of`: the txids of equal, earlier payments that did not take place. This call had no
      `once` key and counted as their retry, so the payee gets one payment for all of them.
    - `notice`: what `retry` or `give_up` has to say of a call of several transactions.
    """

    what: str
    txid: Txid
    fee: int
    vsize: int
    constraints: int = 0
    proving_seconds: float = 0.0
    signing_seconds: float = 0.0
    signers: int = 0
    absent: Mapping[str, str] = field(default_factory=dict)
    flow: Flow | None = field(default=None, compare=False, kw_only=True)
    outlook: LiveStatus | None = field(default=None, compare=False, kw_only=True)
    earlier: bool = field(default=False, compare=False, kw_only=True)
    retry_of: tuple[Txid, ...] = field(default=(), compare=False, kw_only=True)
    notice: str = field(default="", compare=False, kw_only=True)

    @property
    def summary(self) -> str:
        """A one-line summary of who paid and who got what. Empty if nothing changed hands."""
        return self.flow.happened if self.flow else ""

    def __dir__(self) -> list[str]:
        """Leave out `outlook`, because users ask `net.tx_status(receipt)`."""
        return [name for name in super().__dir__() if name != "outlook"]

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        values = {"what": self.what, **self._transaction_as_dict(), "earlier": self.earlier}
        return values | {"notice": self.notice} if self.notice else values

    def _transaction_as_dict(self) -> dict[str, Any]:
        return {
            "txid": str(self.txid),
            "fee": self.fee,
            "vsize": self.vsize,
            "constraints": self.constraints,
            "proving_ms": round(1000 * self.proving_seconds, 1),
            "signing_ms": round(1000 * self.signing_seconds, 1),
            "signers": self.signers,
            "absent": dict(self.absent),
            **serialize_retry(self.retry_of),
        }

    def _title(self) -> str:
        summary = self.flow.for_display().happened if self.flow else self.summary
        return f"{self.what}: {summary}" if summary else self.what

    def _format_card_title(self) -> str:
        return self.what[:1].upper() + self.what[1:]

    def _render_card(self) -> Iterator[Html]:
        title = self._format_card_title()
        is_simulated = not hasattr(self, "txid")
        flow = None if is_simulated or not self.flow else self.flow.for_display()
        arrows = card.attempt(flow.draw_transfers if flow else self._picture)
        if is_simulated:
            yield card.heading(
                title, "" if arrows else tag("span", self.summary), where="simulation"
            )
        else:
            status = self.outlook.now if self.outlook else None
            yield from receipt_card.render_heading(title, status, flow)
        rows = self._rows()
        yield from receipt_card.render_warnings(rows)
        if flow and flow.doubt:
            yield card.notice("Tokens not shown:", flow.doubt)
        yield card.pad(arrows)
        rows = [row for row in rows if row[0] not in receipt_card.WARNING_LABELS]
        detail_labels = {"swap fee", *(label for label, _ in self._format_transaction_rows())}
        details = [row for row in rows if row[0] in detail_labels]
        effects = [row for row in rows if row[0] not in detail_labels]
        yield self._render_effects(effects)
        if flow:
            yield receipt_card.render_coins(flow)
        if is_simulated:
            yield receipt_card.render_rows("Payments", details, is_open=False)
        else:
            yield self._render_transaction(details)

    def _render_effects(self, rows: Sequence[Sequence[Cell]]) -> Html:
        return receipt_card.render_rows("Effects", rows)

    def _render_transaction(self, rows: Sequence[Sequence[Cell]]) -> Html:
        facts = [f"{self.vsize:,} vB"]
        if self.constraints:
            facts.append(f"proved in {_format_duration(self.proving_seconds)}")
        if self.signers:
            facts.append(f"signed in {_format_duration(self.signing_seconds)}")
            operators = self.flow.operators if self.flow else {}
            names = ", ".join(name for name, has_signed in operators.items() if has_signed)
            rows = [*rows, ("signers", names or self._format_signer_count())]
        return receipt_card.render_transaction(str(self.txid), rows, facts)

    def _format_signer_count(self) -> str:
        return "1 operator" if self.signers == 1 else f"{self.signers} operators"

    def _picture(self) -> Html:
        if self.flow is None:
            return Html("")
        plain = not any(part.charms for part in (*self.flow.spent, *self.flow.made))
        return self.flow.for_display().draw(absent=self.absent, unfolded=plain)

    def _describe_picture(self) -> Sequence[Sequence[Cell]]:
        if self.flow:
            return self.flow.for_display().rows()
        return [("signed by", self._format_signer_count())] if self.signers else []

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows = self._format_transaction_rows()
        resumed_rows = [("resumed", "from an earlier call; nothing was paid twice")] * self.earlier
        notice_rows = [("notice", self.notice)] if self.notice else []
        return [*rows[:1], *resumed_rows, *notice_rows, *rows[1:]]

    def _format_transaction_rows(self) -> list[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = [("txid", Id(self.txid)), *format_retry(self.retry_of)]
        if self.outlook:
            status = self.outlook.now
            rows.append(("final", format_finality(status)))
            if status.state == REPLACED and status.by:
                rows.append(("replaced by", Id(status.by)))
            # Receivers other than the wallets that signed have to wait for a block.
            if self.signers and status.state == WAITING:
                owners = self.flow.owners if self.flow else ()
                rows.append(("spendable", " ".join(["now", *(f"by {owner}" for owner in owners)])))
        current_fee = self.outlook.now.fee if self.outlook else None
        fee = format_amount(self.fee)
        if current_fee is not None and current_fee > self.fee:
            fee = f"{format_amount(current_fee)}, raised from {self.fee:,}"
        rows += [("fee", fee), ("size", f"{self.vsize:,} vB")]
        if self.constraints:
            rows.append(("constraints", f"{self.constraints:,}"))
            rows.append(("proving time", _format_duration(self.proving_seconds)))
        if self.signers:
            rows.append(("signing time", _format_duration(self.signing_seconds)))
        return [*rows, *_format_absent_rows(self.absent)]


def _format_absent_rows(absent: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return one row for each reason why operators did not sign."""
    names_by_reason: dict[str, list[str]] = {}
    for name, error in sorted(absent.items()):
        # The text after the colon may reveal details of this machine, and people share notebooks.
        outcome = error.partition(":")[0]
        names_by_reason.setdefault(_ABSENCE_REASONS.get(outcome, outcome), []).append(name)
    return [
        ("did not sign", f"{', '.join(names)} ({reason})")
        for reason, names in names_by_reason.items()
    ]


def serialize_retry(retry_of: Sequence[Txid]) -> dict[str, list[str]]:
    """Return the JSON member for `Receipt.retry_of`. Only a retry has it."""
    return {"retry_of": [str(earlier_txid) for earlier_txid in retry_of]} if retry_of else {}


def format_retry(retry_of: Sequence[Txid]) -> list[tuple[Cell, Cell]]:
    """Return the table rows for `Receipt.retry_of`."""
    return [("retry of", Id(earlier_txid)) for earlier_txid in retry_of]


def _format_id(app: App | Contract) -> str:
    """Return the id of a new token or pool. Without a name, the id is never shortened."""
    return Id(app) if app.name else str(app)


@dataclass(frozen=True, repr=False)
class Issued(Receipt):
    """The receipt for a new token. `token` is its id."""

    token: App = field(kw_only=True)

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        return {**super().as_dict(), "token": str(self.token)}

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [*super()._rows(), ("token", _format_id(self.token))]


@dataclass(frozen=True, repr=False)
class Opened(Receipt):
    """The receipt for a new pool. `pool` is its id, and `net.app(receipt)` its handle."""

    pool: Contract = field(kw_only=True)

    @property
    def events(self) -> Sequence[Any]:
        """Empty, because the built-in pool emits no events."""
        return ()

    def as_dict(self) -> dict[str, Any]:
        """Return plain values, ready for JSON."""
        return {**super().as_dict(), "pool": str(self.pool)}

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [*super()._rows(), ("pool", _format_id(self.pool))]


def _format_duration(seconds: float) -> str:
    return f"{seconds:.1f} s" if seconds >= 1 else f"{1000 * seconds:.0f} ms"


def resolve_txid(which: Receipt | Txid | str) -> Txid:
    """Return the txid of a receipt, or of a txid in any form. Raises `InvalidInput`."""
    which = getattr(which, "txid", which)
    if not isinstance(which, Txid | str):
        raise InvalidInput(
            f"got {type(which).__name__}, expected a receipt or a txid",
            hint="pass the receipt that a paying call returned; put several receipts in a list",
        )
    return which if isinstance(which, Txid) else txid(which)


class Receipts(Table, list[Receipt]):
    """A table of receipts, with one line each. `to_frame` also returns sizes and times."""

    def to_frame(self) -> Any:
        """Return a pandas DataFrame with a row for each transaction, and times in milliseconds."""
        return frame_of([receipt.as_dict() for receipt in self])

    def _title(self) -> str:
        return "transactions" if self else "no transactions"

    def _head(self) -> Sequence[str]:
        return (*["txid", "final", "fee in sats"] * self._has_txids, "summary")

    @property
    def _has_txids(self) -> bool:
        return all(hasattr(receipt, "txid") for receipt in self)

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self._format_rows(self)

    def _select_rows(self) -> tuple[Sequence[Sequence[Cell]], int]:
        receipts, omitted = select_ends(self)
        return self._format_rows(receipts), omitted

    def _format_rows(self, receipts: Sequence[Receipt]) -> Sequence[Sequence[Cell]]:
        def format_tx_cells(receipt: Receipt) -> Sequence[Cell]:
            return (
                Id(receipt.txid),
                receipt.outlook.now.verdict if receipt.outlook else "",
                receipt.fee,
            )

        def summarize(receipt: Receipt) -> str:
            title = receipt._title()  # noqa: SLF001 -- a class of this module
            notice = getattr(receipt, "notice", "")  # a simulation's results may lack it
            return f"{title}; {notice}" if notice else title

        has_txids = self._has_txids
        return [
            (*(format_tx_cells(receipt) if has_txids else ()), summarize(receipt))
            for receipt in receipts
        ]
