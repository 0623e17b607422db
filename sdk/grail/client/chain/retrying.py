"""`wallet.retry()` and `wallet.give_up()`, which treat a call of several transactions as one."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace

from grail.client.chain import merging, multipart_deploys
from grail.client.chain.app_calls import Deployer, register_submitted
from grail.client.chain.peg_outs import send_peg_out
from grail.errors import CoinsTaken, GrailError
from grail.payments import hints, pending_actions, recovery
from grail.payments.multipart.old_peg_outs import save_old_peg_outs
from grail.payments.multipart.peg_out_terms import PEG_OUT, PegOutTerms
from grail.payments.multipart.progress import (
    find_progress,
    find_progress_by_key,
    list_progress,
    mark_given_up,
    measure_progress,
    prune_records,
)
from grail.payments.multipart.records import MultipartRecord
from grail.payments.multipart.sending import read_receipt
from grail.payments.operation import parse_idempotency_key, require_idempotency_keys
from grail.payments.receipt import Receipt, Receipts
from grail.payments.send import Payer
from grail.types import OutPoint

Finisher = Callable[[Deployer, MultipartRecord, float | None], Awaitable[Sequence[Receipt]]]
"""Sends the rest of a stored call. Each part may wait for so many seconds; None is its default."""


async def _finish_peg_out(
    wallet: Deployer, record: MultipartRecord, patience: float | None
) -> Sequence[Receipt]:
    return [await send_peg_out(wallet, PegOutTerms.decode(record.arguments), patience, record)]


async def _finish_merge(
    wallet: Deployer, record: MultipartRecord, _patience: float | None
) -> Sequence[Receipt]:
    return await merging.finish_merge(wallet, record)


async def _finish_deploy(
    wallet: Deployer, record: MultipartRecord, _patience: float | None
) -> Sequence[Receipt]:
    call = multipart_deploys.MultipartDeploy.from_record(wallet, record)
    minters, receipt = await call.send(record)
    if minters or call.terms.adapters:
        await register_submitted(wallet, receipt, call.list_new_contracts(minters))
    return [Receipt(**await wallet.named(receipt))]


_FINISHERS: dict[str, Finisher] = {
    PEG_OUT: _finish_peg_out,
    merging.OPERATION_NAME: _finish_merge,
    multipart_deploys.KIND: _finish_deploy,
}
"""By `MultipartRecord.kind`."""


async def finish_parts(
    wallet: Deployer, record: MultipartRecord, *, patience: float | None = None
) -> list[Receipt]:
    """Finish a call of several transactions. The last receipt says what a repeat would do now.

    Raises `CoinsTaken` while the call is running, and the call's own errors.
    """
    with require_idempotency_keys(required=False):  # the record identifies the call
        receipts = [*await _FINISHERS[record.kind](wallet, record, patience)]
    if not receipts:  # a merge whose records were closed, and that has no coins left
        *_, last_part = measure_progress(wallet.session, record).paid_parts.values()
        receipts.append(await read_receipt(wallet.session, record.what, last_part.txid))
    if record.key is None:
        notice = f"the {record.what} is finished: the same call again would be a new payment"
        receipts[-1] = replace(receipts[-1], notice=notice)
    return receipts


async def retry_calls(wallet: Deployer) -> Receipts:
    """Finish all interrupted calls of a wallet, then raise the first error, if any."""
    session, script = wallet.session, wallet.account.script
    hints.register_in_flight(session.outbox.find_pending(script))
    await session.refresh()
    prune_records(session, script)
    records = [call.record for call in list_progress(session, script) if call.is_resumable]
    part_txids = {txid for record in records for txid in record.txids}

    finished, errors = await recovery.retry_all(session, script, skip=part_txids)
    receipts = Receipts(_add_part_notice(wallet, receipt) for receipt in finished)
    for record in records:
        if record.lock in session.outbox.locks.read_locked_coins():
            continue  # another call works on it
        try:
            receipts += await finish_parts(wallet, record)
        except CoinsTaken as exc:
            if "paid_units" in exc.details:  # else another call has just taken it over
                errors.append(exc)
        except GrailError as exc:
            errors.append(exc)

    if not errors:
        return receipts

    # The error of a partly paid call comes first, or the others would say that all is paid.
    for error in errors:
        if "paid_units" in error.details:
            raise error

    # The caller gets no receipts, so the finished calls stay pending for a repeat. But the error
    # names them, so they need not stop other calls for as long as one call cannot be finished.
    for receipt in receipts:
        pending_actions.acknowledge_listed_call(session, script, receipt.txid)
    raise errors[0]


async def give_up_calls(wallet: Payer, fee_rate: int | None) -> Receipts:
    """Cancel a wallet's pending transactions, and drop the rest of its partly paid calls."""
    session, script = wallet.session, wallet.account.script
    hints.register_in_flight(session.outbox.find_pending(script))
    await session.refresh()
    records = [
        call.record
        for call in list_progress(session, script)
        if not call.has_ended and not call.record.is_given_up
    ]
    with session.outbox.reserve([record.lock for record in records]):
        receipts = await recovery.cancel_all(session, wallet.account, fee_rate)
        calls = await mark_given_up(session, records)
    for call in calls:
        if call.is_partly_paid:
            txids = [part.txid for part in call.paid_parts.values()]
            if all(receipt.txid not in txids for receipt in receipts):
                receipts.insert(0, await read_receipt(session, call.record.what, txids[-1]))
    return Receipts(_add_part_notice(wallet, receipt) for receipt in receipts)


async def find_earlier_receipts(
    wallet: Payer, what: str, spending: OutPoint | None, once: str | None
) -> Receipts:
    """Return the receipt of a call that was interrupted after it published its transaction.

    The result is empty if there was no such call. See `AsyncWallet.earlier`. The rest of a partly
    paid call stays pending.
    """
    session, script = wallet.session, wallet.account.script
    hints.register_in_flight(session.outbox.find_pending(script))
    await session.refresh()
    save_old_peg_outs(session)
    receipt = await recovery.find_earlier_receipt(session, script, what, spending, once)
    return Receipts([] if receipt is None else [_add_part_notice(wallet, receipt, once)])


def _add_part_notice(wallet: Payer, receipt: Receipt, once: str | None = None) -> Receipt:
    """Let the receipt of one transaction of a call say that it is only a part."""
    session = wallet.session
    call = find_progress(session, receipt.txid)
    if call is None and once is not None:
        call = find_progress_by_key(session, wallet.account.script, parse_idempotency_key(once))
    if call is None or not call.paid_parts or not (call.open or len(call.paid_parts) > 1):
        return receipt
    if not call.open:
        notice = f"this is one part of a finished {call.record.what} ({call.describe()})"
        return replace(receipt, notice=notice)
    if call.record.is_given_up:
        return replace(receipt, notice=call.describe_given_up())
    return replace(receipt, notice=f"the {call.record.what} is not finished ({call.describe()})")
