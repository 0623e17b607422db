"""Reads the unfinished peg-outs of 0.15.0, which stored only their total: `unfinished/HASH.total`.

Such a peg-out is pending only while the record of its first part is open. Otherwise the user has
retried it or given it up, and may have paid the rest by hand.
"""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha256
from itertools import count, takewhile

from grail.bitcoin.tx import Tx
from grail.payments.multipart.peg_out_terms import PEG_OUT, PegOutTerms, count_burned
from grail.payments.multipart.records import (
    OLD_TOTAL_SUFFIX,
    MultipartRecord,
    PartAttempt,
    make_old_total_name,
)
from grail.payments.operation import get_idempotency_key
from grail.payments.records import Outgoing, make_damaged_file_error
from grail.payments.send_context import SendContext
from grail.payments.status import find_output
from grail.storage.store import UNFINISHED
from grail.user_input.quantities import MAX

MAX_PARTS = 1_000
"""The number of parts whose records are looked for. They could spend 20,000 vault coins."""


def read_old_peg_outs(session: SendContext) -> Iterator[MultipartRecord]:
    """Yield a record for each such peg-out whose first part is pending. Nothing is written."""
    if any(name.endswith(OLD_TOTAL_SUFFIX) for name in session.store.list_names(UNFINISHED)):
        for _, job in session.outbox.pending.iter_records():
            if job.what == PEG_OUT and (record := read_old_peg_out(session, job)):
                yield record


def save_old_peg_outs(session: SendContext) -> None:
    """Migrate the pending ones, so that they stay pending if their first parts are closed."""
    multipart = session.outbox.multipart
    for record in [*read_old_peg_outs(session)]:
        if multipart.get(record.id) is None:
            multipart.save(record)


def read_old_peg_out(session: SendContext, first: Outgoing) -> MultipartRecord | None:
    """Return the record of the peg-out that began with this transaction, if it has a total."""
    script = first.accounts[0]
    call_id = _make_call_id(script, first.intent)
    name = make_old_total_name(call_id)
    if (raw := session.store.read(name)) is None:
        return None
    if not raw.isdigit():
        raise make_damaged_file_error(session.store.format_path(name), "expected a number")
    total = int(raw)
    # An intent with a key has only a hash of the arguments.
    candidates = (
        PegOutTerms(units, output.script, once=get_idempotency_key(first.intent))
        for units in (total, MAX)
        for output in first.psbt.tx.outputs
    )
    terms = next((each for each in candidates if each.make_intent(0) == first.intent), None)
    if terms is None:
        raise make_damaged_file_error(
            session.store.format_path(name), "it does not match its peg-out"
        )
    jobs = [*_iter_stored_parts(session, script, terms)]
    attempts = [
        PartAttempt(index, job.txid, count_burned(session, job.psbt.tx)) for index, job in jobs
    ]
    if terms.once is None:
        attempts += _find_closed_parts(session, first, terms, total, attempts)
    statuses = [(index, session.outbox.get_status(job, session.ledger)) for index, job in jobs]
    paid_indexes = {index for index, status in statuses if status.sent}
    is_cancelled = any(status.cancelled and index not in paid_indexes for index, status in statuses)
    return MultipartRecord(
        call_id,
        PEG_OUT,
        PEG_OUT,
        script,
        first.intent,
        terms.encode(),
        total,
        "zkBTC",
        tuple(attempts),
        is_given_up=is_cancelled,
    )


def drop_old_total(session: SendContext, script: bytes, intent: bytes) -> None:
    """Delete the total of a peg-out that has ended. It would else attach to a new, equal one."""
    session.store.remove(make_old_total_name(_make_call_id(script, intent)))


def _make_call_id(script: bytes, intent: bytes) -> bytes:
    return sha256(script + intent).digest()


def _iter_stored_parts(
    session: SendContext, script: bytes, terms: PegOutTerms
) -> Iterator[tuple[int, Outgoing]]:
    """Yield each part's pending and keyed transactions. Closed records may leave gaps."""
    outbox = session.outbox
    pending = outbox.find_pending(script)
    for index in range(MAX_PARTS):
        intent = terms.make_intent(index)
        jobs = {job.txid: job for job in pending if job.intent == intent}
        if (keyed := outbox.get_by_key(script, intent)) is not None:
            jobs.setdefault(keyed.txid, keyed)
        yield from ((index, job) for job in jobs.values())
        if not jobs and terms.once is not None:
            return


def _find_closed_parts(
    session: SendContext,
    first: Outgoing,
    terms: PegOutTerms,
    total: int,
    stored: list[PartAttempt],
) -> list[PartAttempt]:
    """Find the later parts whose records a Retry of one transaction has closed.

    Only the chain has them. A part burns all that is left, or exactly what its vault coins hold.
    """
    ledger = session.ledger
    if not ledger.is_live(first.txid):
        return []
    txids = {attempt.txid for attempt in stored}
    indexes = {attempt.index for attempt in stored}
    free_indexes = (index for index in count() if index not in indexes)
    remaining = total - sum(attempt.units for attempt in stored if ledger.is_live(attempt.txid))
    later = [*takewhile(lambda tx: tx.txid != first.txid, ledger.iter_newest_first())]
    parts = list[PartAttempt]()
    for tx in reversed(later):
        if tx.txid in txids or not _is_sent_to(session, tx, first.accounts[0], terms.pay_to):
            continue
        units = count_burned(session, tx)
        vault = ledger.record.guarded(ledger.record.zkbtc, session.network)
        has_vault_change = any(output.script in vault for output in tx.outputs)
        if 0 < units <= remaining and (units == remaining or not has_vault_change):
            parts.append(PartAttempt(next(free_indexes), tx.txid, units))
            remaining -= units
    return parts


def _is_sent_to(session: SendContext, tx: Tx, payer: bytes, payee: bytes) -> bool:
    if all(output.script != payee for output in tx.outputs):
        return False
    spent = filter(None, (find_output(txin.outpoint, session.ledger) for txin in tx.inputs))
    return any(output.script == payer for output in spent)
