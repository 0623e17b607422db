"""Retries, cancels or acknowledges one chosen call. `retry()` and `give_up()` treat all calls.

The user chooses from a list that may be out of date. So a request names the other calls that it
may affect, and nothing is sent if it would affect any more. Repeating a request is harmless.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import replace

from grail.bitcoin.tx import Tx
from grail.draft.assembled import Assembled
from grail.errors import CoinsTaken, GrailError, InvalidInput
from grail.payments import ancestor_fees, coin_selection, interrupted_calls, recovery
from grail.payments.flow import build_flow
from grail.payments.multipart.progress import CallProgress, find_progress, mark_given_up
from grail.payments.multipart.records import MultipartRecord
from grail.payments.operation import CoinPolicy
from grail.payments.pending_calls import (
    UNPAID_STATES,
    CallState,
    PendingCall,
    find_affected_by_cancel,
    find_affected_by_retry,
    is_dropped,
    list_pending_calls,
)
from grail.payments.receipt import Receipt
from grail.payments.records import CANCELLATION
from grail.payments.send import retry_while_coins_locked
from grail.payments.session import Session
from grail.types import Txid
from grail.wallet.account import Account

RELOAD_HINT = "nothing was sent now. Check the wallet's pending calls again"


class PendingChanged(GrailError):
    """The request does not fit the wallet's pending calls as they are now."""


class AlreadyPaid(GrailError):
    """The call has paid, so it cannot be cancelled."""


async def retry_call(
    session: Session,
    script: bytes,
    txid: Txid,
    affects: Collection[Txid],
    finish_parts: Callable[[MultipartRecord], Awaitable[Receipt]],
) -> Receipt:
    """Finish one call. If it has paid in the meantime, return its receipt with `earlier`.

    `finish_parts` finishes a call of several transactions.
    Raises `PendingChanged`, and the same errors as `recovery.finish_pending`.
    """

    async def attempt_retry() -> Receipt:
        await session.refresh()
        calls = list_pending_calls(session)
        call = _find_idle_call(calls, script, txid)
        if call is None:
            if (progress := _find_own_progress(session, script, txid)) is not None:
                if progress.is_partly_paid:
                    raise PendingChanged(progress.describe_given_up(), hint=RELOAD_HINT)
                if not progress.open:
                    return await finish_parts(progress.record)
            tx = await _find_payment(session, script, txid)
            _, fee = await ancestor_fees.sum_size_and_fees(session.ledger, [tx.txid])
            return Receipt("call", tx.txid, fee, tx.vsize, earlier=True)
        _require_accepted("retried", call, find_affected_by_retry(call, calls), affects)
        if call.progress is not None:
            return await finish_parts(call.progress.record)
        receipt = await recovery.finish_pending(session, call.txid)
        return replace(receipt, earlier=call.state is CallState.PAID)

    return await retry_while_coins_locked(session, script, attempt_retry)


async def cancel_call(
    session: Session,
    account: Account,
    txid: Txid,
    affects: Collection[Txid],
    fee_rate: int | None,
    *,
    check: Callable[[Assembled], None] | None = None,
    is_dry_run: bool = False,
) -> Receipt | None:
    """Cancel one call. Returns the cancellation's receipt, or None if none was needed any more.

    A call of several transactions is given up, even if none of them needs a cancellation.
    `check` sees the transaction before it is signed, and raises if the request `is_dry_run`.
    Raises `AlreadyPaid`, `PendingChanged` or `InsufficientFunds`.
    """
    script = account.script

    async def attempt_cancel() -> Receipt | None:
        await session.refresh()
        calls = list_pending_calls(session)
        call = _find_idle_call(calls, script, txid)
        progress = _find_own_progress(session, script, txid)
        if call is None and progress is not None and progress.is_partly_paid:
            return None  # it was given up before
        if call is None or call.state is CallState.PAID:
            if call is None:
                payment = (await _find_payment(session, script, txid)).txid
            else:
                payment = call.current.status.by or call.txid
            raise AlreadyPaid(
                f"the call has already paid, in transaction {payment}",
                hint="it cannot be cancelled any more. Nothing was sent now",
            )
        if call.state in (CallState.CANCELLING, *UNPAID_STATES):
            return None
        affected = find_affected_by_cancel(call, calls, script)
        targets = [call, *_require_accepted("cancelled", call, affected, affects)]
        others = [other for other in calls if other not in targets]
        rate = max(session.fee_rate(fee_rate), _compute_replacement_rate(targets))
        multipart_calls = [target.progress for target in targets if target.progress is not None]
        receipt = None
        with session.outbox.reserve([each.record.lock for each in multipart_calls]):
            if any(target.open_attempts for target in targets):
                receipt = await _double_spend(session, account, targets, others, rate, check=check)
                _keep_listed(session, targets)
            if not is_dry_run:
                await _give_up_parts(session, [each.record for each in multipart_calls])
        return receipt

    return await retry_while_coins_locked(session, script, attempt_cancel)


async def _give_up_parts(session: Session, records: Sequence[MultipartRecord]) -> None:
    """Drop the rests of these calls. The user has chosen them, and is told what they have paid."""
    for progress in await mark_given_up(session, records):
        if progress.open:
            for part in progress.paid_parts.values():
                session.outbox.close(part.status.txid)


async def dismiss_call(session: Session, script: bytes, txid: Txid) -> None:
    """Forget a call that can never pay. Raises `PendingChanged` for any other listed call."""
    await session.refresh()
    call = _find_idle_call(list_pending_calls(session), script, txid)
    if call is None:
        return
    if call.state not in UNPAID_STATES:
        raise _make_state_error("dismissed", call)
    for attempt in call.attempts:
        session.outbox.close(attempt.job.txid)


async def acknowledge_call(session: Session, script: bytes, txid: Txid) -> None:
    """Let an interrupted call stop no other calls. Nothing is sent, and the call stays pending.

    For a call that has ended since, this does nothing. Raises `InvalidInput` if the transaction is
    not the wallet's, and `CoinsTaken` while its call is running.
    """
    await session.refresh()
    calls = list_pending_calls(session)
    if _find_idle_call(calls, script, txid) is not None:
        acknowledge_listed_call(session, script, txid)
        return

    try:
        await _find_payment(session, script, txid)
    except PendingChanged:
        listed_txids = [str(call.txid) for call in calls if call.is_made_by(script)]
        raise InvalidInput(
            f"got the txid {txid}, expected that of an interrupted call of this wallet, "
            f"which has {', '.join(listed_txids) or 'none'}",
            hint="pass the txid that the error names, to the wallet that raised it",
        ) from None


def acknowledge_listed_call(session: Session, script: bytes, txid: Txid) -> None:
    """Mark all attempts and parts of the wallet's pending call with this transaction, if any."""
    for call in list_pending_calls(session):
        if call.is_made_by(script) and call.has_transaction(txid):
            interrupted_calls.mark_acknowledged(session, call.txids)


def _compute_replacement_rate(targets: Sequence[PendingCall]) -> int:
    """Return the sat/vB that outbid earlier cancellations. An equal one would be dropped again."""
    jobs = [call.current.job for call in targets if call.current.job.what == CANCELLATION]
    return max((job.fee // job.signed.vsize + 1 for job in jobs if job.signed), default=0)


def _keep_listed(session: Session, calls: Sequence[PendingCall]) -> None:
    """Make calls with a receipt pending again, so that the user sees how they end."""
    for call in calls:
        for job in (attempt.job for attempt in call.open_attempts):
            if job.accounts and session.outbox.pending.get(job.txid) is None:
                session.outbox.store(job)


async def _double_spend(
    session: Session,
    account: Account,
    targets: Sequence[PendingCall],
    others: Sequence[PendingCall],
    fee_rate: int,
    *,
    check: Callable[[Assembled], None] | None,
) -> Receipt:
    """Spend a coin of each attempt of `targets`, and no coin that `others` need."""
    script = account.script
    groups = [attempt.list_own_coins(script) for call in targets for attempt in call.open_attempts]
    funding = coin_selection.select_funding(session, script, CoinPolicy.UNCONFIRMED, cancel=True)
    # The funding lacks the coins of a dropped target, which may be the only ones for the fee.
    available = {coin.outpoint: coin for group in (*groups, funding.coins) for coin in group}
    needed = {outpoint for call in others for outpoint in call.collect_own_coins(script)}
    fee_coins = [coin for outpoint, coin in available.items() if outpoint not in needed]
    coins = coin_selection.pick_covering_coins(groups)
    return await recovery.send_cancellation(
        session, account, coins, replace(funding, coins=fee_coins), fee_rate, check=check
    )


def _find_idle_call(calls: Sequence[PendingCall], script: bytes, txid: Txid) -> PendingCall | None:
    """Return the wallet's call with this transaction. Raises `CoinsTaken` while it runs."""
    for call in calls:
        if call.is_made_by(script) and call.has_transaction(txid):
            if call.state is CallState.RUNNING:
                raise CoinsTaken(f"the call {txid} is still running", hint="wait until it ends")
            return call
    return None


def _find_own_progress(session: Session, script: bytes, txid: Txid) -> CallProgress | None:
    progress = find_progress(session, txid)
    return progress if progress is not None and progress.record.account == script else None


async def _find_payment(session: Session, script: bytes, txid: Txid) -> Tx:
    """Return the transaction by which a wallet's unlisted call paid. Raises `PendingChanged`."""
    try:
        status = session.get_last_status(txid)
    except InvalidInput:
        status = None
    if status is not None and status.sent and not is_dropped(session, status):
        tx = await session.fetch_transaction(status.by or txid)
        if _is_own_transaction(session, script, tx):
            return tx
    raise PendingChanged(f"the wallet has no pending call {txid}", hint=RELOAD_HINT)


def _is_own_transaction(session: Session, script: bytes, tx: Tx) -> bool:
    """Judge by the coins, because the outbox forgets who made a final transaction."""
    flow = build_flow(tx, session.ledger, session.labels)
    if flow is None:
        return False
    # A peg-in, a recovery or a private call spends no wallet's coin, and belongs to its payee.
    parts = [part for part in flow.spent if part.whose in flow.owners] or flow.made
    return any(part.whose == session.labels.owners.get(script) for part in parts)


def _require_accepted(
    verb: str, call: PendingCall, affected: list[PendingCall] | None, accepted: Collection[Txid]
) -> list[PendingCall]:
    """Return the affected calls. Raises `PendingChanged` unless the user has accepted them all."""
    if affected is None:
        raise _make_state_error(verb, call)
    if unnamed := [other for other in affected if other.txid not in accepted]:
        names = ", ".join(f"{other.current.job.what} {other.txid}" for other in unnamed)
        raise PendingChanged(
            f"the call was not {verb}, because that would also affect: {names}", hint=RELOAD_HINT
        )
    return affected


def _make_state_error(verb: str, call: PendingCall) -> PendingChanged:
    return PendingChanged(
        f'the call {call.txid} cannot be {verb} now: its state is "{call.state}"', hint=RELOAD_HINT
    )
