"""Stops a new call that may be the repeat of an interrupted one, so that nobody pays twice.

A call is *interrupted* if its transaction is pending, and the call no longer runs: its user has no
receipt. An equal call finishes it (`recovery`). But a program that starts again often computes
other arguments, because its own payment has changed a balance or a price. The wallet cannot tell
such a repeat from a new payment, so it rejects each call of the same kind (`call_kinds`):

    the interrupted call                another call of its kind      an equal call
    may still pay                       rejected, unless it conflicts finishes it
    has paid                            rejected                      returns its receipt
    has paid over 144 blocks ago        rejected                      rejected
    is acknowledged                     is sent                       returns its receipt
    is acknowledged, and that old       is sent                       is sent

The user *acknowledges* a call by its txid. The rejection also ends with the pending record, which
is deleted when somebody gets the receipt.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable

from grail.bitcoin.tx import Tx
from grail.errors import InvalidInput
from grail.payments import hints
from grail.payments.call_kinds import find_kinds
from grail.payments.multipart.progress import find_progress
from grail.payments.operation import get_idempotency_key
from grail.payments.outbox import KEEPER_OBSERVER, make_attempt_lock
from grail.payments.records import Outgoing
from grail.payments.send_context import SendContext
from grail.payments.status import DROPPED, TxStatus
from grail.runtime.web_wording import add_web_wording
from grail.types import Txid

_ACKNOWLEDGE_HINT = add_web_wording(
    "If you want this call too, run wallet.acknowledge('{txid}'), or `grail acknowledge "
    "{arguments}`, and make this call again; or give it a key: once=KEY or --once KEY",
    web="If you want this call too, use Acknowledge under Pending calls (POST acknowledge), and "
    "make this call again; or give it an Idempotency-Key",
)

_RESTART_HINT = (
    "Caution: a script that starts again also repeats its finished calls, unless they have keys"
)


def check_no_paid_call(session: SendContext, script: bytes, kind: str, intent: bytes) -> None:
    """Raise `InvalidInput` if an interrupted call of this kind has paid.

    This runs before a call builds. After that payment, the build could fail with an error that
    hides it, such as missing funds.
    """
    for job, status in _list_blocking_calls(session, script, kind, intent):
        # The build has a more precise error for a call that looks like the rest of a peg-out.
        progress = find_progress(session, job.txid)
        is_partly_paid = progress is not None and progress.is_partly_paid
        if status.state != DROPPED and not is_partly_paid:
            raise make_interrupted_call_error(session, script, job)


def check_no_open_call(
    session: SendContext, script: bytes, kind: str, intent: bytes, tx: Tx | None
) -> None:
    """Raise `InvalidInput` if both an interrupted call of this kind and the new call could pay.

    `tx` is the new call's transaction, or None if the call must first send other ones.
    """
    for job, status in _list_blocking_calls(session, script, kind, intent):
        if status.state == DROPPED and tx is not None:
            conflict_set = session.outbox.compute_conflict_set(job, session.ledger)
            if conflict_set.hit_by(tx):
                continue  # at most one of the two can confirm
        raise make_interrupted_call_error(session, script, job)


def _list_blocking_calls(
    session: SendContext, script: bytes, kind: str, intent: bytes
) -> list[tuple[Outgoing, TxStatus]]:
    """Return the interrupted transactions that a new call may repeat; the paid ones first."""
    if not kind:
        return []
    if get_idempotency_key(intent) is not None:
        return []  # with a key, the user says that this is a separate payment
    if KEEPER_OBSERVER.get() is not None:
        return []  # a keeper finishes its own interrupted calls, and nobody watches it

    jobs = [job for job in session.outbox.find_pending(script) if kind in find_kinds(job)]
    blocking = []
    for job in select_interrupted(session, jobs):
        status = session.outbox.get_status(job, session.ledger)
        is_retried = job.intent == intent and status.depth <= hints.REPEAT_BLOCKS
        if not is_retried and needs_acknowledgement(session, job, status):
            blocking.append((job, status))
    return sorted(blocking, key=lambda pair: pair[1].state == DROPPED)


def select_interrupted(session: SendContext, jobs: list[Outgoing]) -> list[Outgoing]:
    """Return those of these pending transactions whose calls no longer run, in any process."""
    if not jobs:
        return []

    # A call deletes its record before it unlocks its coins. So the locks are read first, and the
    # record again after them.
    outbox = session.outbox
    locked = outbox.locks.read_locked_coins()
    interrupted = []
    for job in jobs:
        is_running = not job.coins.isdisjoint(locked) or make_attempt_lock(job.txid) in locked
        if not is_running and outbox.pending.get(job.txid) is not None:
            interrupted.append(job)
    return interrupted


def needs_acknowledgement(session: SendContext, job: Outgoing, status: TxStatus) -> bool:
    """Whether a pending transaction stops other calls of its kind, once its own call has ended."""
    pending = session.outbox.pending
    if (
        not find_kinds(job)
        or pending.is_acknowledged(job.txid)
        or has_expired(session, job, status)
    ):
        return False
    if status.sent:
        return True

    # Operators finish what they have voted for, even if this wallet never got their signature.
    return status.state == DROPPED and not pending.is_stale(job.txid)


def has_expired(session: SendContext, job: Outgoing, status: TxStatus) -> bool:
    """Whether a paid transaction no longer matters to calls without a key.

    One that has a kind expires only if it is acknowledged. Otherwise a restart loop would pay again
    after a day. Records of 0.16.0 and older expire, as their release promised.
    """
    if status.depth <= hints.REPEAT_BLOCKS:
        return False
    return not job.kind or session.outbox.pending.is_acknowledged(job.txid)


def mark_acknowledged(session: SendContext, txids: Iterable[Txid]) -> None:
    """Let those of these transactions that are pending stop no other calls."""
    pending = session.outbox.pending
    for txid in txids:
        if pending.get(txid) is not None:
            pending.mark_acknowledged(txid)


def close_deposit(session: SendContext, txid: Txid) -> None:
    """End a deposit's call after its user has pegged it in or taken it back, and so knows of it."""
    if KEEPER_OBSERVER.get() is not None:
        return  # a keeper's peg-in tells the user nothing
    for version in session.outbox.find_payment_versions([txid]):
        session.outbox.close(version)


def make_interrupted_call_error(session: SendContext, script: bytes, job: Outgoing) -> InvalidInput:
    """Return the error for a call that may be the repeat of this interrupted one."""
    status = session.outbox.get_status(job, session.ledger)
    txid = status.by or job.txid  # a fee bump may have replaced it
    summary = hints.describe_pending_tx(session, script, job)
    wallet_name = session.labels.owners.get(script, "NAME")
    arguments = f"{txid} --wallet {shlex.quote(wallet_name)}"
    advice = [_ACKNOWLEDGE_HINT.format(txid=txid, arguments=arguments)]

    if status.state == DROPPED:
        outcome = "may still pay"
        advice.append(f"If you do not want the interrupted call, {hints.CANCEL_HINT}")
    elif status.depth > hints.REPEAT_BLOCKS:
        outcome = f"has paid {status.depth:,} blocks ago"
    else:
        outcome = "has paid"

    progress = find_progress(session, job.txid)
    if progress is not None:
        summary = f"{progress.record.what} ({progress.describe()})"
        if progress.is_partly_paid and progress.is_resumable:
            advice.append(f"To finish the interrupted call, {hints.FINISH_PARTS_HINT}")

    return InvalidInput(
        f"not sent: an interrupted call {outcome}, and this call may be its repeat. "
        f"The interrupted call is {txid}: {summary}",
        hint=". ".join(["nothing was paid now", *advice, _RESTART_HINT]),
    ).with_code("interrupted_call", txid=txid)
