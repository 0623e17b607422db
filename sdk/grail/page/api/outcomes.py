"""The API's endpoint that tells what became of a call whose answer the client has lost."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Literal

from msgspec import UNSET, Struct, UnsetType

from grail.errors import GrailError
from grail.page.api.balance_rows import make_reader
from grail.page.api.failure_log import FailureLog
from grail.page.api.pending import summarize_call, summarize_progress
from grail.page.api.values import Amount, Input, WalletName, open_local_wallet
from grail.payments.multipart.progress import CallProgress, find_progress_by_key
from grail.payments.operation import get_idempotency_key, make_keyed_intent, parse_idempotency_key
from grail.payments.outbox import make_key_lock
from grail.payments.pending_calls import CallState, is_dropped, list_pending_calls
from grail.payments.prepared_call import SignatureNeeded
from grail.payments.records import Outgoing
from grail.payments.session import Session
from grail.payments.status import CONFLICTED, LOST
from grail.web.api import ApiCall
from grail.web.error_texts import ErrorText, describe_error

OutcomeState = Literal["running", "paid", "pending", "unpaid", "partly_paid"]


class OutcomeQuery(Input):
    """A call's idempotency key, and the wallet that sent it. A call to the faucet has no wallet."""

    key: str
    wallet: WalletName | None = None


class Outcome(Struct):
    """What became of a call, and its transaction if it has one.

    A `pending` call may still pay. An `unpaid` one has failed, or has not reached this server.
    It is `overtaken` if another transaction has spent a coin of its newest PSBT.

    A call of several transactions has `paid_units` and `unsent_units`, as in the list of pending
    calls. It is `pending` until all are paid, and `partly_paid` if it was given up in between.

    `failure` says why the web UI's latest request with this key failed, if it is a recent one.
    """

    state: OutcomeState
    txid: str | None = None
    summary: str = ""
    overtaken: bool = False
    paid_units: Amount | UnsetType = UNSET
    unsent_units: Amount | UnsetType = UNSET
    failure: ErrorText | UnsetType = UNSET


async def get_outcome(call: ApiCall, query: OutcomeQuery) -> Outcome:
    """What became of the call with an idempotency key. Unlike a repeat, this never pays."""
    session = call.session
    payer = (
        session.load_faucet() if query.wallet is None else open_local_wallet(session, query.wallet)
    )
    outcome = await _find_outcome(call, payer.script, query.key)
    if outcome.state not in ("running", "paid"):
        outcome.failure = FailureLog(session.store, payer.script).find(query.key) or UNSET
    return outcome


@contextmanager
def record_failure(call: ApiCall, body: object = None) -> Iterator[None]:
    """Keep the text of a form's error, since its view may have ended before the answer."""
    wallet = getattr(body, "wallet", None)
    if call.once is None or call.reader is None or wallet is None:
        yield
        return
    failures = FailureLog(call.session.store, open_local_wallet(call.session, wallet).script)
    failures.forget(call.once)
    try:
        yield
    except SignatureNeeded:
        raise
    except GrailError as error:
        text = describe_error(error, call.reader)
        text.message = call.session.labels.replace_ids_with_names(text.message)
        failures.record(call.once, text)
        raise


async def _find_outcome(call: ApiCall, script: bytes, once: str) -> Outcome:
    session = call.session
    key = parse_idempotency_key(once)
    # A call that has outlived an earlier server still has its lock.
    is_locked = make_key_lock(script, key) in session.outbox.locks.read_locked_coins()
    if is_locked or once in call.running_keys:
        return Outcome("running")
    await session.refresh()
    if (progress := find_progress_by_key(session, script, key)) is not None:
        return _describe_parts(call, progress)
    for pending in list_pending_calls(session):
        job = pending.current.job
        if pending.is_made_by(script) and get_idempotency_key(job.intent) == key:
            if pending.may_still_pay:
                return _describe_outcome(call, "pending", job)
            if pending.state is CallState.PAID:
                return _describe_outcome(call, "paid", job)
    sent = session.outbox.get_by_key(script, make_keyed_intent(key, b""))
    if sent is None:
        return Outcome("unpaid", overtaken=_is_overtaken(session, script, key))
    status = session.outbox.get_status(sent, session.ledger)
    if status.sent and not is_dropped(session, status):
        return _describe_outcome(call, "paid", sent)
    return _describe_outcome(call, "unpaid" if status.dead else "pending", sent)


async def is_interrupted(call: ApiCall, body: object = None) -> bool:
    """Whether a request repeats a call that has not paid. If it succeeds, it has paid itself."""
    session = call.session
    wallet = getattr(body, "wallet", None)
    if call.once is None or call.once in call.running_keys or wallet is None:
        return False
    key = parse_idempotency_key(call.once)
    script = open_local_wallet(session, wallet).script
    keys = {get_idempotency_key(job.intent) for job in session.outbox.find_pending(script)}
    keys |= {record.key for record in session.outbox.multipart.read_all()}
    if key not in keys:
        return False
    await session.refresh()
    return any(
        pending.state is CallState.PENDING and pending.is_made_by(script) and pending.key == key
        for pending in list_pending_calls(session)
    )


def _is_overtaken(session: Session, script: bytes, key: str) -> bool:
    for unsigned in session.outbox.prepared.list(script):
        if get_idempotency_key(unsigned.job.intent) == key:
            return session.outbox.get_status(unsigned.job, session.ledger).state in (
                CONFLICTED,
                LOST,
            )
    return False


def _describe_parts(call: ApiCall, progress: CallProgress) -> Outcome:
    session, record = call.session, progress.record
    paid_parts = [*progress.paid_parts.values()]
    may_still_pay = any(is_dropped(session, part.status) for part in paid_parts) or not all(
        status.dead for status in progress.unpaid_attempts
    )
    state: OutcomeState = "partly_paid" if progress.open else "paid"
    if record.lock in session.outbox.locks.read_locked_coins():
        state = "running"
    elif may_still_pay or (progress.open and progress.is_resumable):
        state = "pending"
    txid = paid_parts[-1].txid if paid_parts else record.attempts[-1].txid
    summary = summarize_progress(session, progress, make_reader(call, in_btc=call.in_btc))
    return Outcome(
        state, str(txid), summary, paid_units=str(progress.paid), unsent_units=str(progress.open)
    )


def _describe_outcome(call: ApiCall, state: OutcomeState, job: Outgoing) -> Outcome:
    reader = make_reader(call, in_btc=call.in_btc)
    return Outcome(state, str(job.txid), summarize_call(call.session, job, reader))
