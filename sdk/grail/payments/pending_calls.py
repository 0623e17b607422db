"""Lists the calls that have not ended, and which of them a retry or a cancellation would affect.

Nothing here writes a file or asks the node: all answers are as of the session's last refresh.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum

from grail.payments import interrupted_calls
from grail.payments.hints import RECOVERY
from grail.payments.multipart.progress import CallProgress, list_progress, make_paid_part_record
from grail.payments.operation import get_idempotency_key
from grail.payments.records import CANCELLATION, Outgoing
from grail.payments.session import Session
from grail.payments.status import DROPPED, REPLACED, TxStatus
from grail.types import OutPoint, Txid
from grail.wallet.coins import Coin


class CallState(StrEnum):
    """The state of a call. Of its attempts' states, the one that is listed first here applies."""

    RUNNING = "running"
    PAID = "paid"
    PENDING = "pending"
    DROPPED = "dropped"
    CANCELLATION_DROPPED = "cancellation_dropped"
    CONFLICTED = "conflicted"
    CANCELLING = "cancelling"
    CANCELLED = "cancelled"
    FAILED = "failed"


UNPAID_STATES = (CallState.CANCELLED, CallState.FAILED)
"""A conflicting transaction is final, so the call can never pay."""

OPEN_STATES = (
    CallState.RUNNING,
    CallState.PENDING,
    CallState.DROPPED,
    CallState.CANCELLATION_DROPPED,
    CallState.CONFLICTED,
)
"""The call may still pay, and the node has no cancellation of it."""


@dataclass(frozen=True)
class CallAttempt:
    """One transaction of a call.

    `inputs` include those of its ancestors that the node lacks, and `coins` are the unspent ones.
    Spending any of them cancels the transaction.
    """

    job: Outgoing
    status: TxStatus
    state: CallState
    inputs: frozenset[OutPoint]
    coins: tuple[Coin, ...]

    def list_own_coins(self, script: bytes) -> list[Coin]:
        """Return the coins by which the owner of a script can cancel the transaction."""
        return [coin for coin in self.coins if coin.output.script == script]


@dataclass(frozen=True, eq=False)
class PendingCall:
    """A call that has not ended. At most one of its `attempts` can confirm.

    A call of several transactions has a `progress`. Its attempts are those of all parts that are
    not paid, or else the paid ones.
    """

    attempts: tuple[CallAttempt, ...]
    progress: CallProgress | None = None
    is_sending_parts: bool = False

    @property
    def current(self) -> CallAttempt:
        """The attempt that is closest to paying."""
        states = list(CallState)
        return min(self.attempts, key=lambda a: (states.index(a.state), a.status.rival_depth))

    @property
    def txid(self) -> Txid:
        """The txid of the current attempt."""
        return self.current.job.txid

    @property
    def state(self) -> CallState:
        """The state of the current attempt. A partly paid call is pending until it is given up."""
        if self.is_sending_parts:
            return CallState.RUNNING
        state = self.current.state
        if self.progress is None or not self.progress.open:
            return state
        if not self.progress.record.is_given_up:
            return CallState.PENDING
        return CallState.CANCELLED if state is CallState.PAID else state

    @property
    def key(self) -> str | None:
        """The call's idempotency key."""
        if self.progress is not None:
            return self.progress.record.key
        return get_idempotency_key(self.current.job.intent)

    @property
    def txids(self) -> set[Txid]:
        """The attempts of the call and of its parts."""
        txids = {attempt.job.txid for attempt in self.attempts}
        if self.progress is not None:
            txids.update(self.progress.record.txids)
        return txids

    def has_transaction(self, txid: Txid) -> bool:
        """Whether a transaction is an attempt of the call or of a part, or has replaced one."""
        if txid in self.txids:
            return True

        statuses = [attempt.status for attempt in self.attempts]
        if self.progress is not None:
            statuses += [part.status for part in self.progress.paid_parts.values()]
        return any(status.state == REPLACED and status.by == txid for status in statuses)

    @property
    def may_still_pay(self) -> bool:
        """Whether the call has not paid, but one of its transactions could still confirm."""
        return self.state in (*OPEN_STATES, CallState.CANCELLING)

    @property
    def open_attempts(self) -> list[CallAttempt]:
        """The attempts with which a cancellation has to conflict."""
        if self.state not in OPEN_STATES:
            return []
        return [attempt for attempt in self.attempts if attempt.state in OPEN_STATES]

    def is_made_by(self, script: bytes) -> bool:
        """Whether the wallet with this script made the call."""
        return script in self.current.job.accounts

    def collect_own_coins(self, script: bytes) -> dict[OutPoint, Coin]:
        """Return the coins of a script that the call needs."""
        return {
            coin.outpoint: coin
            for attempt in self.open_attempts
            for coin in attempt.list_own_coins(script)
        }


def list_pending_calls(session: Session) -> list[PendingCall]:
    """Return the calls of all local wallets that have no receipt, or that the node has lost."""
    outbox = session.outbox
    jobs = dict(outbox.pending.iter_records())
    for job in outbox.list_absent(session.ledger):
        status = session.get_last_status(job.txid)
        if is_dropped(session, status) or (status.displaced and not status.dead):
            jobs.setdefault(job.txid, job)
    locked = outbox.locks.read_locked_coins()
    attempts = {txid: _inspect_attempt(session, jobs[txid], locked) for txid in sorted(jobs)}
    multipart_calls = list[PendingCall]()
    for progress in list_progress(session):
        if progress.is_resumable or (progress.record.is_given_up and progress.paid_parts):
            own = [attempts.pop(txid) for txid in sorted(progress.record.txids & attempts.keys())]
            multipart_calls += filter(None, [_group_parts(session, progress, own, locked)])
    return [*multipart_calls, *_group_by_call(attempts.values())]


def _group_parts(
    session: Session, progress: CallProgress, attempts: list[CallAttempt], locked: set[OutPoint]
) -> PendingCall | None:
    """Return the call of these parts. With an open rest, it is pending even without any."""
    if not attempts and progress.is_resumable and progress.open:
        job = make_paid_part_record(session, progress)
        attempts = [] if job is None else [_inspect_attempt(session, job, locked)]
    unsettled = [
        attempt
        for attempt in attempts
        if attempt.state is not CallState.PAID and (progress.open or attempt.status.sent)
    ]
    if not attempts:
        return None
    return PendingCall(tuple(unsettled or attempts), progress, progress.record.lock in locked)


def needs_acknowledgement(session: Session, call: PendingCall) -> bool:
    """Whether a call stops other calls of its kind, until its user acknowledges it."""
    if call.state is CallState.RUNNING:
        return False

    for job in filter(None, map(session.outbox.pending.get, call.txids)):
        status = session.outbox.get_status(job, session.ledger)
        if interrupted_calls.needs_acknowledgement(session, job, status):
            return True
    return False


def list_reserved_coins(session: Session, script: bytes) -> list[Coin]:
    """Return the coins of a script that its interrupted calls keep from other calls."""
    outbox = session.outbox
    reserved = outbox.list_reserved_coins(b"", session.ledger) - outbox.locks.read_locked_coins()
    coins = map(session.ledger.get_coin, sorted(reserved))
    return [coin for coin in coins if coin and coin.output.script == script]


def is_dropped(session: Session, status: TxStatus) -> bool:
    """Whether the node has neither a transaction, nor its replacement, nor a rival."""
    return status.state == DROPPED or (status.state == REPLACED and not _has_rival(session, status))


def _has_rival(session: Session, status: TxStatus) -> bool:
    """Whether the node has `status.by`. The outbox also names transactions that it only resends."""
    return status.by is not None and session.ledger.is_live(status.by)


def _inspect_attempt(session: Session, job: Outgoing, locked: set[OutPoint]) -> CallAttempt:
    outbox = session.outbox
    status = outbox.get_status(job, session.ledger)
    conflict = None if status.by is None else outbox.get(status.by)
    # `status.cancelled` misses a cancellation that spends a coin of an ancestor.
    is_cancelled = status.cancelled or (conflict is not None and conflict.what == CANCELLATION)
    if not any(psbt_input.final_script_witness for psbt_input in job.psbt.inputs):
        is_cancelled = False  # as in a peg-in: no input is the user's, so anybody may have spent it
    if status.dead:
        state = CallState.CANCELLED if is_cancelled else CallState.FAILED
    elif is_cancelled and status.displaced and not _has_rival(session, status):
        state = CallState.CANCELLATION_DROPPED
    elif status.displaced:
        state = CallState.CANCELLING if is_cancelled else CallState.CONFLICTED
    elif not job.coins.isdisjoint(locked):
        state = CallState.RUNNING
    elif is_dropped(session, status):
        state = CallState.DROPPED if status.sent else CallState.PENDING
    else:
        state = CallState.PAID
    inputs = outbox.collect_needed_inputs(job, session.ledger)
    coins = filter(None, map(session.ledger.get_coin, sorted(inputs)))
    return CallAttempt(job, status, state, inputs, tuple(coins))


def _group_by_call(attempts: Iterable[CallAttempt]) -> list[PendingCall]:
    """Group the attempts. Equal calls without a key are one call only if they share a coin."""
    groups_by_intent = dict[tuple[object, ...], list[list[CallAttempt]]]()
    for attempt in attempts:
        job = attempt.job
        has_key = get_idempotency_key(job.intent) is not None
        groups = groups_by_intent.setdefault((job.accounts, job.intent or job.txid), [])
        for group in groups:
            if has_key or all(job.coins & other.job.coins for other in group):
                group.append(attempt)
                break
        else:
            groups.append([attempt])
    return [PendingCall(tuple(group)) for groups in groups_by_intent.values() for group in groups]


def find_affected_by_retry(
    call: PendingCall, calls: Sequence[PendingCall]
) -> list[PendingCall] | None:
    """Return the other calls that need the same inputs, or None if `call` cannot be retried.

    Two calls of one app spend the same UTXO, so the operators sign only one of them.
    """
    if call.state not in (CallState.PENDING, CallState.PAID):
        return None
    inputs = call.current.inputs
    return [
        other
        for other in calls
        if other is not call and any(attempt.inputs & inputs for attempt in other.open_attempts)
    ]


def find_affected_by_cancel(
    call: PendingCall, calls: Sequence[PendingCall], script: bytes
) -> list[PendingCall] | None:
    """Return the calls that are cancelled with `call`, or None if the wallet cannot cancel it.

    These share a coin of the wallet with it, directly or through a chain of other calls.
    """
    if call.state not in OPEN_STATES or call.current.job.what in (CANCELLATION, RECOVERY):
        return None
    group = [call]
    for member in group:
        outpoints = member.collect_own_coins(script).keys()
        group += [
            other
            for other in calls
            if other not in group and not outpoints.isdisjoint(other.collect_own_coins(script))
        ]
    if any(member.state is CallState.RUNNING for member in group):
        return None
    if not all(attempt.list_own_coins(script) for attempt in call.open_attempts):
        return None
    return group[1:]
