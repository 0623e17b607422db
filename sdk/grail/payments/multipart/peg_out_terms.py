"""The stored arguments of a peg-out, and the intents of its parts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import astuple, dataclass
from hashlib import sha256

from grail import codec
from grail.bitcoin.tx import Tx
from grail.payments.operation import make_intent, parse_idempotency_key
from grail.payments.send_context import SendContext
from grail.payments.status import find_output
from grail.types import OutPoint, TxOut

PEG_OUT = "peg-out"


@dataclass(frozen=True)
class PegOutTerms:
    """The arguments of `wallet.peg_out`. `units` is a number, or "max"."""

    units: int | str
    pay_to: bytes
    fee_rate: int | None = None
    fee_limit: int | None = None
    once: str | None = None

    def encode(self) -> bytes:
        """Return the arguments for a `MultipartRecord`."""
        return codec.encode([*astuple(self)])

    @classmethod
    def decode(cls, raw: bytes) -> PegOutTerms:
        """Read the result of `encode`."""
        return cls(*codec.decode(raw, max_bytes=len(raw)))

    def identify_part(self, index: int) -> tuple[Sequence[object], str | None]:
        """Return a part's identity and its idempotency key. The first has those of the call."""
        if index == 0:
            return [self.units, self.pay_to], self.once
        key = None
        if self.once is not None:
            key = f"{sha256(parse_idempotency_key(self.once).encode()).hexdigest()}-{index}"
        return [self.units, self.pay_to, index], key

    def make_intent(self, index: int) -> bytes:
        """Return a part's intent."""
        return make_intent(PEG_OUT, *self.identify_part(index))


def count_burned(session: SendContext, tx: Tx) -> int:
    """Return the sats by which a transaction reduces the vault."""
    record = session.ledger.record
    vault = {*record.guarded(record.zkbtc, session.network)}
    spent = (_find_spent_output(session, txin.outpoint) for txin in tx.inputs)
    sats_in = sum(output.sats for output in spent if output and output.script in vault)
    return sats_in - sum(output.sats for output in tx.outputs if output.script in vault)


def _find_spent_output(session: SendContext, outpoint: OutPoint) -> TxOut | None:
    """The outbox has the transactions that were sent since the last refresh."""
    if (parent := session.outbox.get(outpoint.txid)) is not None:
        return parent.tx.outputs[outpoint.vout]
    return find_output(outpoint, session.ledger)
