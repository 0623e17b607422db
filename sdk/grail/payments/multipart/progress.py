"""How much of a call of several transactions is paid, as of the session's last refresh."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

from grail.display import format_amount
from grail.display.amounts import NO_DECIMALS
from grail.errors import InvalidInput
from grail.payments.call_kinds import find_kinds
from grail.payments.multipart.old_peg_outs import read_old_peg_out, read_old_peg_outs
from grail.payments.multipart.records import MultipartRecord
from grail.payments.operation import make_keyed_intent
from grail.payments.outbox import GIVEN_UP
from grail.payments.records import Outgoing, encode_signed_request
from grail.payments.send_context import SendContext
from grail.payments.status import TxStatus
from grail.types import Txid

AmountFormatter = Callable[[int, str], str]


def _format_units(units: int, token: str) -> str:
    return format_amount(units, NO_DECIMALS.get_denomination(token))


class PaidPart(NamedTuple):
    """A part that is in a block or the mempool, or that the outbox sends again."""

    units: int
    status: TxStatus

    @property
    def txid(self) -> Txid:
        """The transaction that pays the part, which may have replaced the recorded one."""
        return self.status.by or self.status.txid


@dataclass(frozen=True)
class CallProgress:
    """A call, its `paid_parts` by index, and the statuses of the other parts' attempts."""

    record: MultipartRecord
    paid_parts: Mapping[int, PaidPart]
    unpaid_attempts: tuple[TxStatus, ...]

    @property
    def paid(self) -> int:
        """The units that are paid."""
        return sum(part.units for part in self.paid_parts.values())

    @property
    def open(self) -> int:
        """The units that are not paid."""
        return max(self.record.total - self.paid, 0)

    @property
    def is_partly_paid(self) -> bool:
        """Whether some parts are paid, and others are not."""
        return bool(self.paid_parts and self.open)

    @property
    def has_ended(self) -> bool:
        """Whether the caller has the result, and no part has since lost to another transaction."""
        return self.record.has_returned and not (self.open and self.unpaid_attempts)

    @property
    def is_resumable(self) -> bool:
        """Whether Retry finishes the call. One that has paid nothing is like any other call."""
        if self.has_ended or self.record.is_given_up:
            return False
        return bool(self.paid_parts) or any(not each.displaced for each in self.unpaid_attempts)

    def with_broadcast(self, txids: Collection[str]) -> CallProgress:
        """Count these transactions as paid. With a full disk, the outbox has not recorded them."""
        statuses = {status.txid: status for status in self.unpaid_attempts if not status.displaced}
        new_parts = {
            attempt.index: PaidPart(attempt.units, statuses[attempt.txid])
            for attempt in self.record.attempts
            if attempt.txid in statuses and str(attempt.txid) in txids
        }
        return replace(self, paid_parts={**self.paid_parts, **new_parts})

    def describe(self, format_units: AmountFormatter = _format_units) -> str:
        """Say how much is paid, and how much is not."""
        record = self.record
        rest = "given up" if record.is_given_up and self.open else "open"
        if not record.token:
            paid = f"{self.paid:,} of {record.total:,} transactions"
            return f"sent: {paid}; {rest}: {self.open:,}"
        paid = format_units(self.paid, record.token)
        return f"paid: {paid}; {rest}: {format_units(self.open, record.token)}"

    def describe_given_up(self, format_units: AmountFormatter = _format_units) -> str:
        """Tell the user of a cancellation what stays paid, and what a repeat would do."""
        if self.record.key is not None:
            repeat = "The same call with its key would send only the rest"
        elif self.record.token:
            repeat = "The same call again may start from zero, and pay the whole amount"
        else:
            repeat = "The same call again starts from zero"
        return (
            f"the {self.record.what} was partly done, which cannot be undone "
            f"({self.describe(format_units)}). {repeat}"
        )


def measure_progress(session: SendContext, record: MultipartRecord) -> CallProgress:
    """Look up which of a call's transactions pay."""
    units_by_txid = {attempt.txid: attempt.units for attempt in record.attempts}
    paid_parts = dict[int, PaidPart]()
    unpaid = list[tuple[int, TxStatus]]()
    for attempt in record.attempts:
        if (status := _find_status(session, attempt.txid)) is None:
            continue
        if status.sent and not _is_replaced_by_other_call(session, record, status):
            units = units_by_txid.get(status.by or attempt.txid, attempt.units)
            paid_parts[attempt.index] = PaidPart(units, status)
        elif not status.sent:
            unpaid.append((attempt.index, status))
    unpaid_attempts = tuple(status for index, status in unpaid if index not in paid_parts)
    return CallProgress(record, dict(sorted(paid_parts.items())), unpaid_attempts)


def _find_status(session: SendContext, txid: Txid) -> TxStatus | None:
    """Return None for a transaction that was never stored, or that the outbox has deleted."""
    try:
        return session.outbox.get_status(session.outbox.pending.get(txid) or txid, session.ledger)
    except InvalidInput as error:
        if type(error) is not InvalidInput:  # a damaged file may hide a payment
            raise
        return None


def _is_replaced_by_other_call(
    session: SendContext, record: MultipartRecord, status: TxStatus
) -> bool:
    """The outbox cannot tell the parts of two equal calls without a key from each other."""
    if status.by is None or status.by in record.txids:
        return False
    return session.outbox.multipart.find(status.by) is not None


def list_progress(session: SendContext, script: bytes | None = None) -> list[CallProgress]:
    """Return the stored calls of several transactions: all, or those of one wallet."""
    records = {record.id: record for record in read_old_peg_outs(session)}
    records |= {record.id: record for record in session.outbox.multipart.read_all()}
    return [
        measure_progress(session, record)
        for record in records.values()
        if script in (None, record.account)
    ]


def find_progress(session: SendContext, txid: Txid) -> CallProgress | None:
    """Return the call of which this transaction is a part."""
    return next((call for call in list_progress(session) if txid in call.record.txids), None)


def find_progress_by_key(session: SendContext, script: bytes, key: str) -> CallProgress | None:
    """Return the call with this idempotency key, unless another call has paid under that key."""
    paid = session.outbox.get_by_key(script, make_keyed_intent(key, b""))
    for call in list_progress(session, script):
        is_own_key = call.record.key == key and (paid is None or paid.intent == call.record.intent)
        if is_own_key and (call.paid_parts or call.is_resumable):
            return call
    if paid is None or (record := read_old_peg_out(session, paid)) is None:
        return None
    # Its first part is closed, so only a repeat would send the rest.
    return measure_progress(session, replace(record, is_given_up=True))


def make_paid_part_record(session: SendContext, progress: CallProgress) -> Outgoing | None:
    """Return a record for a call's last paid transaction, whose own record may be closed."""
    record = progress.record
    for part in reversed([*progress.paid_parts.values()]):
        sent = session.outbox.get(part.txid)
        if (tx := sent.tx if sent else session.ledger.get_seen_tx(part.txid)) is not None:
            return Outgoing(record.what, encode_signed_request(tx), 0, accounts=(record.account,))
    return None


async def mark_given_up(
    session: SendContext, records: Collection[MultipartRecord]
) -> list[CallProgress]:
    """Record that Retry must not send these calls' other parts.

    Paid parts with a kind stay pending, so that a restarted program does not pay them twice.
    The caller has locked the records, and cancelled their unpaid transactions.
    """
    outbox = session.outbox
    if records:
        await session.refresh()
    calls = list[CallProgress]()
    for record in records:
        latest = outbox.multipart.get(record.id) or record
        call = measure_progress(session, replace(latest, is_given_up=True, has_returned=False))
        if not call.open:
            # It is too late to give it up. Like any paid call, it waits for its user to see that.
            calls.append(replace(call, record=latest))
            continue

        outbox.multipart.save(call.record)
        for part in call.paid_parts.values():
            job = outbox.pending.get(part.status.txid)
            if job is not None and not find_kinds(job):
                outbox.close(job.txid)
        calls.append(call)
    return calls


def prune_records(session: SendContext, script: bytes) -> None:
    """Delete a wallet's records that can no longer matter.

    The record of a partly paid call with a key stays for ever, so that its repeat pays the rest.
    So does that of a peg-out with a key, whose outcome would else have only the first part.
    """
    outbox = session.outbox
    calls = list_progress(session, script)
    locked = outbox.locks.read_locked_coins()
    for call in calls:
        record = call.record
        if record.lock in locked or any(map(outbox.pending.get, record.txids)):
            continue
        statuses = [part.status for part in call.paid_parts.values()]
        if statuses and record.key is not None and (record.is_given_up or record.token):
            continue
        if record.is_given_up:  # a client with an old list must not hear that the call has paid
            is_obsolete = all(status.depth > GIVEN_UP for status in statuses)
        elif call.has_ended:
            is_obsolete = all(status.final for status in statuses)
        else:
            is_obsolete = not call.paid_parts and all(each.dead for each in call.unpaid_attempts)
        if is_obsolete and outbox.multipart.get(record.id) == record:
            outbox.multipart.drop(record)
