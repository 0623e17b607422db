"""Sends the parts of a call, so that retries and repeats in any order pay each part once."""

from __future__ import annotations

import re
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import partial

from grail.bitcoin.tx import Tx
from grail.calls import open_payments
from grail.errors import CoinsTaken, GrailError
from grail.payments import ancestor_fees, hints, recovery, steps
from grail.payments.multipart.progress import (
    CallProgress,
    find_progress,
    list_progress,
    measure_progress,
    prune_records,
)
from grail.payments.multipart.records import MultipartRecord, PartAttempt
from grail.payments.operation import Operation, get_idempotency_key
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, encode_signed_request
from grail.payments.send import Payer, retry_while_coins_locked
from grail.payments.session import Session
from grail.types import Txid
from grail.wallet.account import WatchOnlyAccount

_CLAIMS_OF_ONE_TRANSACTION = re.compile(
    r"no money moved|nothing was (paid|sent)|had no effect|pay only once|after it was paid",
    re.IGNORECASE,
)
"""What the hints of `send` say of a call's only transaction, and is wrong for a part."""


class PartSender:
    """One running call. It has no `record` until it turns out to need several transactions.

    `count_units` returns what a part's transaction pays.
    """

    def __init__(self, wallet: Payer, intent: bytes, count_units: Callable[[Tx], int]) -> None:
        self.record: MultipartRecord | None = None
        self.is_resumed = False
        self._session = wallet.session
        self._script = wallet.account.script
        self._can_sign = can_sign_now(wallet)
        self._intent = intent
        self._count_units = count_units

    @property
    def progress(self) -> CallProgress:
        """How much is paid. The call must have a record."""
        assert self.record is not None
        return measure_progress(self._session, self.record)

    def begin(self, kind: str, what: str, arguments: bytes, total: int, token: str = "") -> None:
        """Make this a call of several transactions. See `MultipartRecord` for the parameters.

        A wallet that cannot sign gets no record: each of its parts is a PSBT that ends the call.
        """
        if not self._can_sign:
            return
        prune_records(self._session, self._script)
        call_id = secrets.token_bytes(32)
        record = MultipartRecord(
            call_id, kind, what, self._script, self._intent, arguments, total, token
        )
        with self._session.outbox.reserve([record.lock]):
            self.record = record  # written with its first attempt

    def update(self, *, arguments: bytes | None = None, total: int | None = None) -> None:
        """Store a repeat's new limits, or a total that has changed."""
        assert self.record is not None
        arguments = self.record.arguments if arguments is None else arguments
        total = self.record.total if total is None else total
        self._save(replace(self.record, arguments=arguments, total=total))

    def discard(self) -> None:
        """Forget the parts, because they have become useless. The call can then `begin` again."""
        assert self.record is not None
        for part in self.progress.paid_parts.values():
            self._session.outbox.close(part.status.txid)
        self._session.outbox.multipart.drop(self.record)
        open_payments.set_open_rest(self.record.id, "")
        self.record = None

    def add_attempts(self, index: int, txs: Iterable[Tx]) -> None:
        """Record transactions that pay a part if they confirm."""
        if (record := self.record) is None:
            return
        new_txs = (tx for tx in txs if tx.txid not in record.txids)
        if attempts := [PartAttempt(index, tx.txid, self._count_units(tx)) for tx in new_txs]:
            self._save(replace(record, attempts=(*record.attempts, *attempts)))

    async def find_receipt(self, index: int) -> Receipt | None:
        """Return the receipt of a part that is paid."""
        if self.record is None or (part := self.progress.paid_parts.get(index)) is None:
            return None
        session = self._session
        if session.outbox.pending.get(part.status.txid) is not None:
            with suppress(CoinsTaken):  # an equal call has taken the part for its own
                return replace(
                    await recovery.finish_pending(session, part.status.txid), earlier=True
                )
        return await read_receipt(session, self.record.what, part.txid)

    async def send[AnyOperation: Operation](
        self,
        index: int,
        operation: AnyOperation,
        send: Callable[[AnyOperation], Awaitable[Receipt]],
    ) -> Receipt:
        """Send one part with the function `send`, unless that part is paid."""
        if (receipt := await self.find_receipt(index)) is not None:
            return receipt
        has_paid_parts = self.record is not None and bool(self.progress.paid_parts)
        operation = replace(
            operation,
            before_store=partial(self._record_attempt, index),
            is_rest=index > 0 or has_paid_parts,
        )
        while True:
            receipt = await send(operation)
            other_call = find_progress(self._session, receipt.txid)
            if self.record is None and other_call and other_call.record.intent == self._intent:
                await self.resume(other_call.record)  # it began while this call waited
            if self.record is None or receipt.txid in self.record.txids:
                break
            if other_call is None:
                self.add_attempts(index, [await self._session.fetch_transaction(receipt.txid)])
                break
            if not receipt.earlier or self.record.key is not None:
                break
            # That was a part of an equal call. Its coins are locked now, so `send` passes it over.
        self._update_interrupt_message()
        return receipt

    def _record_attempt(self, index: int, tx: Tx) -> None:
        self.add_attempts(index, [tx])
        self._update_interrupt_message(f". Its transaction {tx.txid} had begun, and may take place")

    def _save(self, record: MultipartRecord) -> None:
        self._session.outbox.multipart.save(record)
        self.record = record

    def _update_interrupt_message(self, in_flight: str = "") -> None:
        if self.record is None:
            return
        progress = self.progress
        message = ""
        if progress.is_partly_paid or in_flight:
            message = (
                f"the {self.record.what} is not finished ({progress.describe()}){in_flight}. "
                f"To finish it, {hints.FINISH_PARTS_HINT}"
            )
        open_payments.set_open_rest(self.record.id, message)

    async def resume(self, record: MultipartRecord) -> None:
        """Continue a stored call. Raises `CoinsTaken` if it keeps running elsewhere."""
        await retry_while_coins_locked(self._session, self._script, partial(self._lock, record))

    async def retry(self, record: MultipartRecord) -> None:
        """Continue a stored call, unless it is running or was given up. Raises `CoinsTaken`."""
        await self._lock(record, is_retry=True)

    async def _lock(self, record: MultipartRecord, *, is_retry: bool = False) -> None:
        outbox = self._session.outbox
        with outbox.reserve([record.lock]):
            await self._session.refresh()
            # Another call may have changed the record since it was read.
            record = outbox.multipart.get(record.id) or record
            progress = measure_progress(self._session, record)
            if is_retry and record.is_given_up and progress.open:
                raise CoinsTaken(f"another call has just given up the {record.what}")
            # A call that has ended stays so, even if this repeat is interrupted.
            self._save(replace(record, has_returned=progress.has_ended, is_given_up=False))
        self.is_resumed = True
        self._update_interrupt_message()

    async def resume_earlier_call(self) -> None:
        """Continue the call that this one repeats. Without a key, that is never a running one."""
        session = self._session
        has_key = get_idempotency_key(self._intent) is not None
        for call in list_progress(session, self._script):
            if call.record.intent != self._intent:
                continue
            if has_key:
                return await self.resume(call.record)
            if _is_repeatable_without_key(call):
                with suppress(CoinsTaken):  # then this call is a second payment
                    return await self._lock(call.record)
        return None

    def add_progress_to_error(self, error: GrailError) -> None:
        """Let the error of a partly paid call say so, and not that it is paid or unpaid."""
        if self.record is None:
            return
        progress = self.progress.with_broadcast(open_payments.get_paid_txids())
        if not progress.is_partly_paid:
            return
        self._update_interrupt_message()
        state = f"the {self.record.what} is partly done ({progress.describe()})"
        error.args = (f"{error}. So far, {state}", *error.args[1:])
        amounts = {"paid_units": str(progress.paid), "unsent_units": str(progress.open)}
        error.details = {**error.details, **amounts}
        cause_hint = error.hint.replace(hints.PENDING_HINT, "wait until enough operators can sign")
        clauses = re.split(
            r"; |\. |, then (?=make the same call)", cause_hint.replace(hints.CONFLICT_HINT, "")
        )
        remedy = "; ".join(c for c in clauses if c and not _CLAIMS_OF_ONE_TRANSACTION.search(c))
        error.hint = f"{remedy}{'. Then ' * bool(remedy)}{hints.FINISH_PARTS_HINT}"

    async def close(self) -> None:
        """Close the call's records once its caller has the result."""
        if (record := self.record) is None or not record.attempts:
            return
        outbox = self._session.outbox
        txid = record.attempts[-1].txid
        for index, part in self.progress.paid_parts.items():
            txid = part.txid
            is_open = outbox.pending.get(part.status.txid) is not None
            if is_open and str(txid) not in open_payments.get_paid_txids():
                await self.find_receipt(index)
        open_payments.set_open_rest(record.id, "")
        open_payments.on_acknowledged(
            str(txid),
            partial(outbox.multipart.save, replace(record, has_returned=True)),
            partial(outbox.multipart.save, record),
        )


def _is_repeatable_without_key(call: CallProgress) -> bool:
    """Only a call that is fully paid is forgotten after `REPEAT_BLOCKS`."""
    if call.has_ended or call.record.is_given_up:
        return False
    depths = (part.status.depth for part in call.paid_parts.values())
    if call.open:
        return bool(call.paid_parts) or not all(each.dead for each in call.unpaid_attempts)
    return min(depths) <= hints.REPEAT_BLOCKS


@asynccontextmanager
async def open_parts(
    wallet: Payer,
    intent: bytes,
    *,
    retried: MultipartRecord | None = None,
    count_units: Callable[[Tx], int] = lambda _: 1,
) -> AsyncIterator[PartSender]:
    """Run a call that may need several transactions. It ends when the `with` block returns.

    It continues the call `retried`, or else an interrupted call with this intent.
    """
    sender = PartSender(wallet, intent, count_units)
    await wallet.session.refresh()
    if retried is not None:
        await sender.retry(retried)
    elif not wallet.is_dry_run:
        await sender.resume_earlier_call()
    try:
        yield sender
        await sender.close()
    except GrailError as error:
        sender.add_progress_to_error(error)
        raise
    record = sender.record
    if record is not None and record.key is None and sender.is_resumed and retried is None:
        hints.notify_call_resumed(record.what, record.attempts[-1])


def can_sign_now(wallet: Payer) -> bool:
    """Whether a wallet has a key or a signer."""
    return not isinstance(wallet.account, WatchOnlyAccount) or wallet.account.signer is not None


async def read_receipt(session: Session, what: str, txid: Txid) -> Receipt:
    """Return the receipt of an earlier transaction that has no pending record."""
    if (sent := session.outbox.get(txid)) is not None:
        tx, fee = sent.tx, sent.fee
    else:
        tx = await session.fetch_transaction(txid)
        _, fee = await ancestor_fees.sum_size_and_fees(session.ledger, [txid])
    job = Outgoing(what, encode_signed_request(tx), fee)
    return replace(steps.build_receipt(session, job, tx, fee), earlier=True)
