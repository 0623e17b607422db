"""Finishes or cancels the transactions that interrupted calls left pending."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace

from grail.bitcoin.tx import Tx
from grail.draft.assembled import Assembled
from grail.draft.draft import Draft, Purse
from grail.errors import CoinsTaken, NodeError, QuorumNotReached, Refused, Superseded
from grail.payments import ancestor_fees, coin_selection, hints, signing, steps
from grail.payments.operation import Coins, key_of, under_key
from grail.payments.receipt import Receipt, Receipts
from grail.payments.records import Outgoing, Sent
from grail.payments.send_context import SendContext, Step, no_progress
from grail.payments.status import DROPPED, REPLACED, TxStatus
from grail.types import OutPoint, Txid
from grail.wallet.account import Account
from grail.wallet.coins import Coin

Allowed = Callable[[Outgoing], bool]
"""Whether a pending transaction is within the limits of this call, such as the maximum fee."""


async def resume(
    session: SendContext,
    script: bytes,
    intent: bytes,
    step: Step = no_progress,
    allowed: Allowed = lambda _: True,
) -> Receipt | None:
    """Finish an earlier transaction of this call, so that a repeated call pays only once.

    A transaction that is not `allowed` is finished only if it was already broadcast. Returns None
    if the caller has to build a new transaction. The earlier ones that could still confirm are then
    pending (`coin_selection.earlier_attempts`). Raises the same errors as `retry`.
    """
    outbox = session.outbox
    hints.may_complete(outbox.find(script, intent))
    await session.refresh()
    outbox.check_key(script, intent)
    if (receipt := await _paid_under_key(session, script, intent)) is not None:
        return receipt
    outbox.reopen(script, intent, session.ledger)
    tried: set[Txid] = set()
    while (job := _next_to_finish(session, script, intent, allowed, tried)) is not None:
        tried.add(job.txid)
        try:
            return replace(await retry(session, job.txid, step), earlier=True)
        except CoinsTaken:
            # Another call works on it. Without a key, this call is a second payment.
            if key_of(intent) is not None:
                raise
        except (Refused, NodeError) as exc:
            if not await _needs_rebuild(session, job, exc):
                raise
    hints.may_complete(outbox.find(script, intent))
    return None


def list_retryable(session: SendContext, script: bytes, once: str | None) -> list[Outgoing]:
    """Return the stored transactions that a call with this key may retry, the likeliest first."""
    outbox = session.outbox
    pending = outbox.find(script)
    if once is not None:
        paid = outbox.under_key(script, under_key(once, b""))
        return pending if paid is None else [paid, *pending]

    def is_settled(job: Outgoing) -> bool:
        status = outbox.status(job, session.ledger)
        return status.dead or status.depth > hints.REPEAT_BLOCKS

    return sorted(pending + outbox.list_unpaid(script, session.ledger), key=is_settled)


def _next_to_finish(
    session: SendContext, script: bytes, intent: bytes, allowed: Allowed, tried: set[Txid]
) -> Outgoing | None:
    """Return a pending transaction of this call that can be finished; a broadcast one first.

    Deletes those that are dead, or that confirmed too long ago to be meant by this call.
    """
    unsent = list[Outgoing]()
    for job in session.outbox.find(script, intent):
        now = session.outbox.status(job, session.ledger)
        if now.dead or (key_of(intent) is None and now.depth > hints.REPEAT_BLOCKS):
            session.outbox.acknowledge(job.txid)
        elif job.txid not in tried and not now.displaced:
            if now.sent:
                return job
            unsent.append(job)
    return next(filter(allowed, unsent), None)


async def _needs_rebuild(session: SendContext, job: Outgoing, refusal: Refused | NodeError) -> bool:
    """Whether a refusal calls for a new transaction, and not for another try later."""
    if isinstance(refusal, QuorumNotReached) and refusal.rule in signing.OUTDATED:
        return True
    await session.refresh()
    now = session.outbox.status(job, session.ledger)
    # An input can be gone without a known rival, if a stranger replaced its parent.
    gone = type(refusal) is Refused and refusal.rule == "InputSpent"
    return now.displaced or (gone and not now.sent)


async def _paid_under_key(session: SendContext, script: bytes, intent: bytes) -> Receipt | None:
    """Return the receipt of the payment with this intent's key; None if it is not paid now.

    Raises `Unavailable` if the payment depends on somebody else's transaction that has vanished.
    """
    outbox, ledger = session.outbox, session.ledger
    job = outbox.under_key(script, intent)
    if job is None or job.signed is None:
        return None
    now = outbox.status(job, ledger)
    if now.displaced:
        return None
    if not now.sent:  # the outbox had stopped sending it
        foreign = tuple(job.ancestors.values())
        outbox.save(Sent(job.what, job.signed, job.fee, ledger.height, foreign=foreign))
    if now.state == DROPPED and outbox.is_orphan(job, ledger):
        raise hints.parent_gone(job)
    tx, fee = await _present_version(session, job, now)
    if outbox.find(script, job.intent):  # a call was interrupted before or after this payment
        return replace(steps.mark_broadcast(session, job, tx, fee=fee), earlier=True)
    return replace(steps.receipt_of(session, job, tx, fee), earlier=True)


async def _present_version(session: SendContext, job: Outgoing, now: TxStatus) -> tuple[Tx, int]:
    """Return the broadcast transaction that makes the payment of `job`, and its fee."""
    if now.state != REPLACED or now.by is None:
        return job.signed or await session.known(job.txid), job.fee
    fee = now.fee
    if fee is None:
        _, fee = await ancestor_fees.size_and_fees(session.ledger, [now.by])
    return await session.known(now.by), fee


async def retry(session: SendContext, txid: Txid, step: Step = no_progress) -> Receipt:
    """Finish a pending transaction. This function never builds a new one.

    Raises `CoinsTaken` while another call works on the transaction, or if another call has just
    finished it. Raises the same errors as `steps.sign` and `steps.broadcast`.
    """
    outbox = session.outbox
    job = outbox.pending.get(txid)
    with outbox.reserve(() if job is None else job.coins):
        job = outbox.pending.get(txid)
        if job is None:
            raise CoinsTaken(f"there is no unfinished transaction {txid} on this machine")
        await session.refresh()
        now = outbox.status(job, session.ledger)
        if now.sent and now.state != DROPPED:  # operators that voted may have finished it
            tx, fee = await _present_version(session, job, now)
            return steps.mark_broadcast(session, job, tx, fee=fee)
        if (sent := outbox.get(txid)) is not None:
            tx, signatures = sent.tx, None
        else:
            if job.signed is None:
                job = replace(job, request=await signing.renewed(session, job.request))
            tx, signatures = await steps.sign(session, job, step)
        await steps.broadcast(session, tx, step, shared=True)
        return steps.mark_broadcast(session, job, tx, signatures)


async def earlier_receipt(
    session: SendContext, script: bytes, what: str, spending: OutPoint | None, once: str | None
) -> Receipt | None:
    """Return the receipt of an interrupted call if its transaction was broadcast, or None.

    The arguments are those of `AsyncWallet.earlier`.
    """
    outbox = session.outbox
    hints.may_complete(outbox.find(script))
    await session.refresh()
    intent = b"" if once is None else under_key(once, b"")
    if (receipt := await _paid_under_key(session, script, intent)) is not None:
        return receipt
    for job in outbox.find(script):
        # A key alone identifies its call: `what` may have an app's name, which can change.
        if key_of(job.intent) != key_of(intent) or (once is None and job.what != what):
            continue
        if outbox.status(job, session.ledger).sent and (spending is None or spending in job.spends):
            with contextlib.suppress(CoinsTaken):
                return replace(await retry(session, job.txid), earlier=True)
    return None


def has_paid(session: SendContext, script: bytes, once: str | None) -> bool:
    """Whether a wallet has broadcast a transaction with this idempotency key."""
    return once is not None and session.outbox.under_key(script, under_key(once, b"")) is not None


async def retry_all(session: SendContext, script: bytes) -> Receipts:
    """Finish all pending transactions of a script, then raise the first error, if any."""
    outbox, ledger, receipts = session.outbox, session.ledger, Receipts()
    errors = list[Refused | NodeError | Superseded]()
    hints.may_complete(outbox.find(script))
    await session.refresh()
    # Displaced ones come last, because a finished repeat supersedes them.
    for job in sorted(outbox.find(script), key=lambda job: outbox.status(job, ledger).displaced):
        if outbox.pending.get(job.txid) is None:
            continue
        now = outbox.status(job, ledger)
        if now.dead:
            outbox.acknowledge(job.txid)
        if now.cancelled:
            continue
        try:
            now.check()
            paid = now.sent and now.state != DROPPED
            receipts.append(replace(await retry(session, job.txid), earlier=paid))
        except CoinsTaken:
            continue  # another call works on it
        except (Refused, NodeError, Superseded) as exc:
            errors.append(exc)
    if errors:
        raise errors[0]
    return receipts


async def cancel_all(
    session: SendContext, account: Account, fee_rate: int | None = None
) -> Receipts:
    """Cancel an account's pending transactions, by spending their coins to the account itself.

    Also returns the receipts of transactions that were broadcast in the meantime. `fee_rate` is
    in sat/vB, and is raised to that of the pending transactions.
    """
    script, receipts = account.script, Receipts()
    hints.may_complete(session.outbox.find(script))
    await session.refresh()
    for job in session.outbox.find(script):
        if session.ledger.is_live(job.txid):
            receipts.append(replace(await retry(session, job.txid), earlier=True))
    if coins := coin_selection.to_cancel(session, script):
        purse = coin_selection.purse(session, script, Coins.UNCONFIRMED, cancel=True)
        receipts.append(await _pay_back(session, account, coins, purse, fee_rate))
    return receipts


async def cancel(session: SendContext, account: Account, job: Outgoing) -> None:
    """Cancel one pending transaction, if it spends a coin of the account, and leave the others."""
    if coins := coin_selection.to_cancel_only(session, account.script, job):
        purse = coin_selection.purse(session, account.script, Coins.UNCONFIRMED)
        await _pay_back(session, account, coins, purse, None)


async def _pay_back(
    session: SendContext, account: Account, coins: list[Coin], purse: Purse, fee_rate: int | None
) -> Receipt:
    """Spend coins of pending transactions to their owner. `purse` adds what the fee needs."""
    purse = session.at_rate(purse, fee_rate, cancel=True)

    def build(funding: Purse) -> Assembled:
        draft = Draft(session.context())
        draft.spend(*coins)
        draft.keep_apart(account.script)
        others = [coin for coin in funding.coins if coin not in coins]
        draft.fund(replace(funding, coins=[*coins, *others]))
        return draft.assemble()

    built = build(coin_selection.protect_payments(session, purse, build))
    return await steps.complete(session, hints.GIVEN_UP, built, [account], cancel=True)
