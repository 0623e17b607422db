"""Tells users which interrupted calls may still pay, and how to finish or cancel them."""

from __future__ import annotations

import logging
import warnings
from collections.abc import Callable, Iterable

from grail.calls import open_payments
from grail.display import amount, notebook, progress
from grail.draft.assembled import Assembled
from grail.errors import Unavailable
from grail.payments.flow import flow_of
from grail.payments.operation import key_of
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing
from grail.payments.send_context import SendContext
from grail.payments.status import DROPPED, TxStatus
from grail.types import Txid

LOGGER = logging.getLogger("grail.payments")

REPEAT_BLOCKS = 144
"""Confirmations (a day) of an interrupted call's transaction, after which an equal call is a new
payment. Without this limit, the call for next month's rent would count as a repetition of this
month's call, and would pay nothing. Payments with a key (`once=`) have no such limit."""

RECOVERY = "recovery"
"""In receipts, the name of the transaction by which an owner takes back a deposit or an order."""

GIVEN_UP = "given up"
"""In receipts, the name of the transaction that cancels unfinished ones."""

FEE_RAISE = "fee raise"
"""In receipts, the name of a child or a replacement that raises another transaction's fee."""

CANCEL_HINT = (
    "wallet.give_up(), or `grail give-up`, cancels it for a fee, unless it has completed by then"
)

KEPT_HINT = (
    "no money moved yet, as far as this wallet knows, but the transaction may still complete. "
    "When enough operators answer, run wallet.retry() or `grail retry`, or make the same call "
    "again: you pay only once. A repeated call uses the price at that time"
)

REPEAT_HINT = (
    "{txid} is stored, and may be paid already: make the same call again, and you pay only once. "
    f"That holds until {REPEAT_BLOCKS} blocks (a day) after it was paid, and for ever with "
    "once=KEY or --once KEY"
)

OUTDATED_HINT = (
    "no money moved yet, as far as this wallet knows, but the transaction may still complete. "
    "Make the same call again: it builds a new transaction from the same coins, so you pay only "
    "once"
)

ROOM_HINT = "wait for a block; on a devnet: net.mine(), or `grail devnet mine`"


def if_stopped(job: Outgoing) -> str:
    """Return the message for a user who presses Ctrl-C when others may have this transaction."""
    own = any(known.final_script_witness for known in job.psbt.inputs)
    own = own and job.what not in (RECOVERY, GIVEN_UP)  # these only bring the owner's coins back
    called = "cancellation" if job.what == GIVEN_UP else job.what
    return (
        f"the {called} had begun, and may still take place, even if you do nothing: "
        f"{job.txid}. {f'{CANCEL_HINT}. ' if own else ''}To finish it, make the same call "
        "again: you pay only once"
    )


def may_complete(jobs: Iterable[Outgoing]) -> None:
    """Record pending transactions, to list them if the user stops the running call."""
    open_payments.set_in_flight({str(job.txid): if_stopped(job) for job in jobs})


def warn_of_others(session: SendContext, script: bytes, intent: bytes, built: Assembled) -> None:
    """Warn a wallet's owner of interrupted calls that have paid or may still pay.

    Otherwise, somebody who stops a swap and then makes another one instead would pay for both. And
    somebody who wants both has to know if the second one spends the coins of the first. Calls with
    the same intent are left out, because this call finishes them.
    """
    spent = {spend.coin.outpoint for spend in built.spends}
    outbox, ledger = session.outbox, session.ledger
    jobs, locked = outbox.find(script), outbox.locks.locked()
    for job in jobs:
        if job.intent == intent or not job.coins.isdisjoint(locked):
            continue
        if outbox.pending.get(job.txid) is None:
            continue  # its call has succeeded meanwhile
        what, now = _described(session, script, job), outbox.status(job, ledger)
        if what == job.what or (key_of(job.intent) is None and now.depth > REPEAT_BLOCKS):
            continue  # it pays nothing to others, or it confirmed more than a day ago
        if ledger.is_live(job.txid):
            outcome = "it took place anyway. Get its receipt with wallet.retry(), or `grail retry`"
        elif now.state != DROPPED:
            continue  # another transaction has taken its place
        elif job.coins.isdisjoint(spent):
            outcome = f"it may still take place. {CANCEL_HINT}"
        else:
            outcome = (
                "the present call spends its coins, so it will not take place. Repeat the earlier "
                "call if you want both"
            )
        warnings.warn(f"a call was cut short before: {what}. {job.txid}: {outcome}", stacklevel=2)


def _log_warning(text: str, show: Callable[[str], None]) -> None:
    """Log a warning. A filter could turn `warnings.warn` into an error of a call that has paid."""
    LOGGER.warning(text)
    # Without handlers, `logging` prints to stderr. With them, the log may be out of sight.
    if LOGGER.hasHandlers():
        show(text)


def note_dropped(session: SendContext, script: bytes, built: Assembled) -> None:
    """Say if a transaction takes the wallet's coins from a payment whose caller has a receipt."""
    own = {each.coin.outpoint for each in built.spends if each.coin.output.script == script}
    for sent in session.outbox.dropped_rivals(session.ledger, own):
        if session.outbox.pending.get(sent.txid) is None:
            _log_warning(
                f"the node has dropped an earlier {sent.what}, {sent.txid}, and does not take it "
                "again. The present call spends its coins, so only one of the two can confirm. "
                'Repeat the earlier call if net.fate(receipt) then says "lost"',
                progress.say,
            )


def note_finished(what: str, receipt: Receipt) -> None:
    """Tell a user that this call finished an interrupted one, and is not a second payment."""
    _log_warning(
        f"an equal {what} was cut short before. This call has finished it, and nothing is paid "
        f"twice: {receipt.txid}. Make the call again if you want a second {what}",
        notebook.note,
    )


def note_repeated(what: str, receipt: Receipt) -> None:
    """Tell a user that this call took the place of an equal one, and is not a second payment."""
    earlier = ", ".join(map(str, receipt.retry_of))
    _log_warning(
        f"an equal {what} did not take place: {earlier}. This call, {receipt.txid}, counts as its "
        f"retry, so only one of them pays. Make the call again if you want a second {what}. To "
        "keep equal calls apart, give each its own key: once=KEY or --once KEY",
        notebook.note,
    )


def twin_first(twin: Txid, *, pending: bool) -> Unavailable:
    """Return the error for a call whose transaction would equal that of another payment."""
    remedy = (
        "Finish the earlier call by wallet.retry(), or `grail retry`, or cancel it by "
        "wallet.give_up(), or `grail give-up`"
        if pending
        else f"The node dropped the earlier one: `grail fate {twin}` says why. Wait until the "
        "node has it again"
    )
    return Unavailable(
        f"another call's transaction pays the same from the same coins, and may still complete: "
        f"{twin}. The two calls would make only one payment",
        hint=f"nothing was paid now. {remedy}. Then make this call again if you "
        "still want a payment besides the earlier one",
    )


def parent_gone(job: Outgoing) -> Unavailable:
    """Return the error for the repeat of a payment whose unconfirmed coins have vanished."""
    return Unavailable(
        f"the {job.what} with this key is not paid: {job.txid} spends a coin of a transaction "
        "that the node no longer has. It can still confirm if that transaction returns",
        hint="nothing was paid now. Ask the coin's sender to send that transaction again. A repeat "
        "with this key is safe; use a new key only if that transaction was replaced in a block",
    )


def must_wait(earlier: TxStatus) -> Unavailable:
    """Return the error for a repeat that cannot conflict with an earlier attempt."""
    cause, blocks = "the node does not know its coins now", 1
    if earlier.by is not None:
        cause = f"its rival {earlier.by} is {earlier.rival_depth} of {earlier.needed} blocks deep"
        blocks = max(1, earlier.needed - earlier.rival_depth)
    return Unavailable(
        f"an earlier call for the same payment may still complete: {earlier.txid} ({cause}). The "
        "wallet has no coin by which only one of the two could confirm",
        hint="nothing was paid now. Make the same call again after each block; on a devnet: "
        f"net.mine({blocks}), or `grail devnet mine {blocks}`",
    )


def missing_bundles(session: SendContext, scripts: Iterable[bytes]) -> str:
    """Return a hint if missing bundles hide coins at these scripts, else an empty text."""
    if not (vks := sorted(session.ledger.missing_at(scripts))):
        return ""
    more = f" and {len(vks) - 3} more" * (len(vks) > 3)
    return (
        "some coins cannot be checked, because no host delivers the bundle "
        f"{', '.join(vk.hex() for vk in vks[:3])}{more} of their history. Anybody who has that "
        "app's class can upload it: net.app(id, Class)"
    )


def what_frees_coins(session: SendContext, script: bytes) -> str:
    """Return a hint if other transactions reserve coins of a script, else an empty text."""
    for sent in session.outbox.waiting(session.ledger):
        spent = [session.ledger.coin(txin.outpoint) for txin in sent.tx.inputs]
        held = sum(c.sats for c in spent if c is not None and c.output.script == script)
        if held:
            return (
                f"{amount(held)} are reserved for {sent.what} {sent.tx.txid}, which the node "
                f"dropped: raise its fee by wallet.raise_fee({str(sent.tx.txid)!r}, "
                f"{session.rate}), or `grail raise-fee`, or wait until blocks have room"
            )
    outbox, ledger = session.outbox, session.ledger
    reserved = outbox.locks.locked() | outbox.reserved_coins(b"", ledger)
    held = sum(coin.sats for coin in session.ledger.coins(script) if coin.outpoint in reserved)
    begun = " and ".join(
        _described(session, script, job)
        for job, now in outbox.unsettled(ledger)
        if script in job.accounts and not now.displaced
    )
    if held and begun:
        return (
            f"{amount(held)} are reserved for an interrupted call that may still complete: "
            f"{begun}. If you still want it, finish it by wallet.retry(), or `grail retry`; if "
            "not, cancel it by wallet.give_up(), or `grail give-up`, for a fee"
        )
    return (
        f"{amount(held)} are reserved for a call that still runs: wait until it has finished"
        if held
        else ""
    )


def _described(session: SendContext, script: bytes, job: Outgoing) -> str:
    """Return what a pending transaction does, and what the owner of a script would pay."""
    flow = flow_of(job.psbt.tx, session.ledger, session.labels)
    who = session.labels.owners.get(script)
    gets = flow.gets(who, job.fee) if flow and who else {}
    paid = ", ".join(amount(-units, what) for what, units in gets.items() if units < 0)
    return f"{job.what}, which pays {paid}" if paid else job.what
