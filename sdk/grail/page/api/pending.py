"""The API's endpoints for pending calls: list, retry, cancel, acknowledge and dismiss."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Annotated

from msgspec import UNSET, Meta, Struct, UnsetType

from grail.client.chain.retrying import finish_parts
from grail.client.wallet import AsyncWallet
from grail.draft.assembled import Assembled
from grail.errors import LimitMissed, NodeError, Refused
from grail.page.api.balance_rows import make_reader
from grail.page.api.failure_log import FailureLog
from grail.page.api.values import (
    Amount,
    Input,
    Paying,
    Receipt,
    WalletName,
    open_local_wallet,
    open_payer,
    to_api_receipt,
)
from grail.page.call_names import name_own_transaction
from grail.payments import pending_actions
from grail.payments.balance_change import SATS, BalanceChange, Drafted
from grail.payments.flow import NOBODY, build_flow
from grail.payments.hints import PEG_IN
from grail.payments.multipart.progress import CallProgress, find_progress
from grail.payments.multipart.records import MultipartRecord
from grail.payments.pending_calls import (
    CallState,
    PendingCall,
    find_affected_by_cancel,
    find_affected_by_retry,
    list_pending_calls,
    needs_acknowledgement,
)
from grail.payments.receipt import Receipt as SdkReceipt
from grail.payments.records import CANCELLATION, Outgoing
from grail.payments.session import Session
from grail.payments.signing import OUTDATED
from grail.types import OutPoint, Txid
from grail.user_input import pasted_text
from grail.web.api import ApiCall
from grail.web.error_texts import ErrorReader

STATUS_TEXTS = {
    CallState.RUNNING: "In progress.",
    CallState.PAID: "Paid, although it was interrupted or cancelled.",
    CallState.PENDING: "Interrupted, and may still pay.",
    CallState.DROPPED: "Dropped by the node, and may still pay: the wallet keeps sending it.",
    CallState.CANCELLATION_DROPPED: (
        "May still pay: the node dropped the transaction that cancels it. The wallet keeps sending "
        "that one, or you can cancel again."
    ),
    CallState.CONFLICTED: (
        "Lost to another transaction, but may still pay until that one is final ({depth}). "
        "If you still want it, cancel it or wait, and then send a new call."
    ),
    CallState.CANCELLING: (
        "Cancelled, but may still pay until the transaction that spent its coins is final "
        "({depth})."
    ),
    CallState.CANCELLED: "Cancelled. It has not paid, and never will.",
    CallState.FAILED: "Lost to another transaction. It has not paid, and never will.",
}

PEG_IN_STATUS_TEXTS = STATUS_TEXTS | dict.fromkeys(
    (CallState.CONFLICTED, CallState.FAILED),
    "Another transaction spent this deposit. Any peg-in of it pays its owner, so check the "
    "wallet's balance before you deposit again.",
)

PARTLY_PAID_STATUS_TEXTS = {
    CallState.PENDING: "Interrupted, and partly done. The rest is still to be sent.",
    CallState.CANCELLED: "Given up. What was paid stays paid, and the rest never will be.",
    CallState.FAILED: "Given up. What was paid stays paid, and the rest never will be.",
}

RETRY_LATER_HINT = (
    "the call may still pay from your wallet. Check its state under Pending calls; then retry it "
    "when enough operators can sign, or cancel it"
)

TOO_OLD_HINT = "this transaction is too old for a retry. Cancel it, and then send a new call"

TOO_OLD_PEG_IN_HINT = (
    "this transaction is too old for a retry. Use the deposit's Peg in (POST peg-in) again. If it "
    "is too late for that, use Take back (POST recover) after the deposit's delay"
)

MAX_RECIPIENTS = 3
"""Number of a payment's recipients that its summary names."""

Affects = Annotated[
    list[str], Meta(description="The txids of the other pending calls that this affects.")
]


class Remedy(Struct):
    """A retry or a cancellation that is possible now. Post it with the wallet's name."""

    txid: str
    affects: Affects


class Pending(Struct):
    """A call that has not ended. `key` is its idempotency key, and `status` explains its `state`.

    `retry` and `cancel` are null if they are not possible now. While it `needs_acknowledgement`, it
    stops other calls of its kind that have no key. A call of several transactions has `paid_units`
    and `unsent_units`: sats of zkBTC for a peg-out, and otherwise transactions.
    """

    txid: str
    summary: str
    key: str | None
    state: CallState
    status: str
    may_still_pay: bool
    retry: Remedy | None
    cancel: Remedy | None
    needs_acknowledgement: bool
    paid_units: Amount | UnsetType = UNSET
    unsent_units: Amount | UnsetType = UNSET


class DismissRequest(Input):
    """One of the wallet's pending calls."""

    wallet: WalletName
    txid: str


class RetryRequest(DismissRequest):
    """A pending call to finish. It is rejected if it would affect more calls than `affects`."""

    affects: Affects = []  # noqa: RUF012 -- msgspec copies it


class CancelRequest(Paying):
    """A pending call to cancel. It is rejected if it would affect more calls than `affects`."""

    wallet: WalletName
    txid: str
    affects: Affects = []  # noqa: RUF012 -- msgspec copies it


class GiveUpRequest(Paying):
    """The wallet whose pending calls and PSBTs are all cancelled."""

    wallet: WalletName


class Cancellation(Struct):
    """The cancelling transaction (null if none was needed), and the wallet's calls after it.

    `already_paid` says what each partly paid call had paid before it was given up.
    """

    receipt: Receipt | None
    pending: list[Pending]
    already_paid: list[str] | UnsetType = UNSET


class ProgressQuery(Input):
    """The idempotency key of a call."""

    key: str


class Progress(Struct):
    """The step that a call began last: `build`, `prove`, `sign`, `publish` or `wait for a block`.

    A play wallet's call may also `wait for a turn`. It is null if the call has not begun.
    """

    step: str | None


async def get_progress(call: ApiCall, query: ProgressQuery) -> Progress:
    """How far one of the wallet's recent calls has come."""
    wallet = open_local_wallet(call.session, call.path_params["wallet"])
    return Progress(call.session.last_steps.get((wallet.script, query.key)))


def summarize_call(session: Session, job: Outgoing, reader: ErrorReader) -> str:
    """Say whose call this is, and what it would pay and get."""
    flow = build_flow(job.psbt.tx, session.ledger, session.labels)
    owner = next(filter(None, map(session.labels.owners.get, job.accounts)), "")
    name = "cancellation" if job.what == CANCELLATION else job.what
    if history_name := name_own_transaction(session, job.psbt.tx):
        name = f"“{history_name}”"
    title = f"{owner}'s {name} {str(job.txid)[:8]}" if owner else f"{name} {str(job.txid)[:8]}"
    if flow is None or not owner:
        return title
    if flow.is_fee_deducted(owner):
        changes = flow.gets(owner, 0)
    else:  # as on the call's card
        change = BalanceChange.from_flows([flow], owner)
        changes = {**dict(sorted(change.tokens.items())), SATS: change.transferred_sats}
    recipients = sorted(
        {part.whose for part in flow.made} - {part.whose for part in flow.spent} - {NOBODY, owner}
    )
    if len(recipients) > MAX_RECIPIENTS:
        recipients[MAX_RECIPIENTS:] = ["others"]
    details = {
        "pays": ", ".join(reader.format_amount(-n, name) for name, n in changes.items() if n < 0),
        "gets": ", ".join(reader.format_amount(n, name) for name, n in changes.items() if n > 0),
        "to": ", ".join(recipients),
    }
    text = "; ".join(f"{label} {value}" for label, value in details.items() if value)
    return f"{title} ({text})" if text else title


def summarize_progress(session: Session, progress: CallProgress, reader: ErrorReader) -> str:
    """Say whose call of several transactions this is, and how much of it is paid."""
    record = progress.record
    owner = session.labels.owners.get(record.account)
    title = f"{owner}'s {record.what}" if owner else record.what
    return f"{title} ({progress.describe(reader.format_amount)})"


def summarize_pending(session: Session, call: PendingCall, reader: ErrorReader) -> str:
    """Return the summary of a call of one or several transactions."""
    if call.progress is None:
        return summarize_call(session, call.current.job, reader)
    return summarize_progress(session, call.progress, reader)


def to_api_pending(
    session: Session,
    script: bytes,
    call: PendingCall,
    calls: Sequence[PendingCall],
    reader: ErrorReader,
) -> Pending:
    """One of `calls` as the API reports it to the wallet with this script."""

    def to_remedy(affected: list[PendingCall] | None) -> Remedy | None:
        if affected is None:
            return None
        return Remedy(str(call.txid), [str(other.txid) for other in affected])

    attempt = call.current
    depth = f"{attempt.status.rival_depth} of {attempt.status.needed} confirmations"
    texts = PEG_IN_STATUS_TEXTS if attempt.job.what == PEG_IN else STATUS_TEXTS
    progress = call.progress
    if progress is not None and progress.is_partly_paid:
        texts = texts | PARTLY_PAID_STATUS_TEXTS
    status = texts[call.state].format(depth=depth)
    failure = FailureLog(session.store, script).find(call.key or "")
    if failure is not None and call.state is CallState.PENDING:
        status += f" Its last attempt failed: {failure.message}"
    return Pending(
        txid=str(call.txid),
        summary=summarize_pending(session, call, reader),
        key=call.key,
        state=call.state,
        status=status,
        may_still_pay=call.may_still_pay,
        retry=to_remedy(find_affected_by_retry(call, calls)),
        cancel=to_remedy(find_affected_by_cancel(call, calls, script)),
        needs_acknowledgement=needs_acknowledgement(session, call),
        paid_units=UNSET if progress is None else str(progress.paid),
        unsent_units=UNSET if progress is None else str(progress.open),
    )


def list_cancelled(session: Session, script: bytes, spent: Collection[OutPoint]) -> list[str]:
    """Return the txids of a wallet's pending calls that a transaction with these inputs cancels."""
    return [
        str(call.txid)
        for call in list_pending_calls(session)
        if call.is_made_by(script) and not call.collect_own_coins(script).keys().isdisjoint(spent)
    ]


def _list_wallet_calls(request: ApiCall, script: bytes) -> list[Pending]:
    session = request.session
    reader = make_reader(request, in_btc=request.in_btc)
    calls = list_pending_calls(session)
    return [
        to_api_pending(session, script, call, calls, reader)
        for call in calls
        if call.is_made_by(script)
    ]


async def list_pending(call: ApiCall) -> list[Pending]:
    """The wallet's calls that were interrupted, or whose transactions the node has lost."""
    wallet = open_local_wallet(call.session, call.path_params["wallet"])
    await call.session.refresh()
    return _list_wallet_calls(call, wallet.script)


async def retry(call: ApiCall, body: RetryRequest) -> Receipt:
    """Finish a pending call. Only a call of several transactions builds new ones: its rest."""
    wallet = open_local_wallet(call.session, body.wallet)
    txid = pasted_text.txid(body.txid)
    affects = set(map(pasted_text.txid, body.affects))

    async def finish(record: MultipartRecord) -> SdkReceipt:
        # As for POST peg-out, the client repeats its request after a block.
        return (await finish_parts(wallet, record, patience=0))[-1]

    try:
        receipt = await pending_actions.retry_call(
            call.session, wallet.script, txid, affects, finish
        )
    except (Refused, NodeError) as exc:
        if "paid_units" in exc.details:
            raise
        # The SDK advises to repeat the original call, but the client may have lost its key.
        is_outdated = isinstance(exc, Refused) and exc.rule in OUTDATED
        is_outdated |= isinstance(exc, LimitMissed)
        job = call.session.outbox.pending.get(txid)
        too_old_hint = TOO_OLD_PEG_IN_HINT if job and job.what == PEG_IN else TOO_OLD_HINT
        exc.hint = too_old_hint if is_outdated else RETRY_LATER_HINT
        raise
    return await to_api_receipt(wallet, receipt, in_btc=call.in_btc)


async def cancel(call: ApiCall, body: CancelRequest) -> Cancellation:
    """Cancel a pending call, by spending one of its coins back to the wallet, for a fee.

    This needs no operators. The call may still pay until the cancellation is final.
    """
    session = call.session
    wallet = open_payer(call, body.wallet, body.balance_limits)
    txid = pasted_text.txid(body.txid)
    affects = set(map(pasted_text.txid, body.affects))

    def check(draft: Assembled) -> None:
        if wallet.balance_limits is not None:
            change = BalanceChange.from_drafts([draft], wallet.script, wallet.labels)
            change.check(wallet.balance_limits, wallet.labels)
        if wallet.is_dry_run:
            raise Drafted(draft)

    receipt = await pending_actions.cancel_call(
        session,
        wallet.account,
        txid,
        affects,
        body.fee_rate,
        check=check,
        is_dry_run=wallet.is_dry_run,
    )
    if wallet.is_dry_run:
        raise pending_actions.PendingChanged(
            "the call needs no further cancellation", hint=pending_actions.RELOAD_HINT
        )
    return await _describe_cancellation(call, wallet, receipt, [txid, *affects])


async def give_up(call: ApiCall, body: GiveUpRequest) -> Cancellation:
    """Cancel all pending calls, and revoke a watch-only wallet's PSBTs, by one transaction."""
    wallet = open_local_wallet(call.session, body.wallet)
    receipts = await wallet.give_up(fee_rate=body.fee_rate)
    cancellation = next((receipt for receipt in receipts if not receipt.earlier), None)
    paid_txids = [receipt.txid for receipt in receipts if receipt.earlier]
    return await _describe_cancellation(call, wallet, cancellation, paid_txids)


async def _describe_cancellation(
    call: ApiCall, wallet: AsyncWallet, receipt: SdkReceipt | None, txids: Sequence[Txid]
) -> Cancellation:
    """`txids` has a transaction of each call that may have been partly paid."""
    await wallet.session.refresh()
    pending = _list_wallet_calls(call, wallet.script)
    reader = make_reader(call, in_btc=call.in_btc)
    calls = filter(None, (find_progress(wallet.session, txid) for txid in txids))
    texts = (each.describe_given_up(reader.format_amount) for each in calls if each.is_partly_paid)
    already_paid = [*dict.fromkeys(texts)] or UNSET
    if receipt is None:
        return Cancellation(None, pending, already_paid)
    # The cancellation itself counts as running until the client has this answer.
    pending = [other for other in pending if other.txid != str(receipt.txid)]
    return Cancellation(await to_api_receipt(wallet, receipt), pending, already_paid)


async def acknowledge(call: ApiCall, body: DismissRequest) -> list[Pending]:
    """Let other calls follow an interrupted one. Sends nothing, and returns the pending calls."""
    wallet = open_local_wallet(call.session, body.wallet)
    await wallet.acknowledge(body.txid)
    return _list_wallet_calls(call, wallet.script)


async def dismiss(call: ApiCall, body: DismissRequest) -> list[Pending]:
    """Remove a call that can never pay from the list. Returns the remaining calls."""
    wallet = open_local_wallet(call.session, body.wallet)
    await pending_actions.dismiss_call(call.session, wallet.script, pasted_text.txid(body.txid))
    return _list_wallet_calls(call, wallet.script)
