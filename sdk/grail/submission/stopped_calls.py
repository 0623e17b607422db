"""Tells users which interrupted calls may still pay, and how to finish or cancel them.

An intent is the bytes that identify a call. Two calls are equal if they have the same intent.
"""

from __future__ import annotations

import warnings
from functools import partial

from grail import notebook, open_payments
from grail.display import amount
from grail.draft.assembled import Assembled
from grail.submission.network_access import NetworkAccess
from grail.submission.paid_once import key_of
from grail.submission.receipt import Receipt
from grail.submission.transaction_picture import flow_of
from grail.submission.unfinished import Unfinished, UnfinishedFolder

REPEAT_BLOCKS = 144
"""Confirmations (a day) of an interrupted call's transaction, after which an equal call is a new
payment. Without this limit, the call for next month's rent would count as a repetition of this
month's call, and would pay nothing. Payments with a key (`once=`) have no such limit."""

RECOVERY = "recovery"
"""In receipts, the name of the transaction by which an owner takes back a deposit or an order."""

GIVEN_UP = "given up"
"""In receipts, the name of the transaction that cancels unfinished ones."""

CANCEL = (
    "wallet.give_up(), or `grail give-up`, cancels it for a fee, unless it has completed by then"
)


def if_stopped(job: Unfinished) -> str:
    """Return the message for a user who presses Ctrl-C when others may have this transaction."""
    own = any(known.final_script_witness for known in job.psbt.inputs)
    own = own and job.what not in (RECOVERY, GIVEN_UP)  # these only bring the owner's coins back
    called = "cancellation" if job.what == GIVEN_UP else job.what
    return (
        f"the {called} had begun, and may still take place, even if you do nothing: "
        f"{job.psbt.tx.txid}. {f'{CANCEL}. ' if own else ''}To finish it, make the same call "
        "again: you pay only once"
    )


def may_complete(unfinished: UnfinishedFolder, script: bytes, intent: bytes | None = None) -> None:
    """Record a wallet's unfinished transactions, to list them if the user stops the running call.

    With an `intent`, only transactions with this intent count.
    """
    jobs = map(unfinished.get, unfinished.of(script, intent))
    open_payments.begin({str(job.psbt.tx.txid): if_stopped(job) for job in jobs if job is not None})


def warn_of_others(
    network: NetworkAccess, script: bytes, intent: bytes, instead: Assembled
) -> None:
    """Warn a wallet's owner of interrupted calls that have paid or may still pay.

    Otherwise, somebody who stops a swap and then makes another one instead would pay for both. And
    somebody who wants both has to know if the second one spends the coins of the first. Calls with
    the same intent are left out, because this call finishes them.
    """
    spent = {spend.coin.outpoint for spend in instead.spends}
    open_ones = network.unfinished.of(script)
    running = network.claims.claimed()
    for txid in open_ones:
        job = network.unfinished.get(txid)  # None if its call has succeeded meanwhile
        if job is None or job.intent == intent or not job.coins.isdisjoint(running):
            continue
        what, depth = _wanted(network, script, job), network.ledger.confirmations(txid)
        if what == job.what or (key_of(job.intent) is None and depth > REPEAT_BLOCKS):
            continue  # it pays nothing to others, or it confirmed more than a day ago
        if network.ledger.is_live(txid):
            said = "it took place anyway. Get its receipt with wallet.retry(), or `grail retry`"
        elif job in network.reserved.begun(script):
            said = f"it may still take place. {CANCEL}"
            if not job.coins.isdisjoint(spent):
                said = "the present call spends its coins, so it will not take place. Repeat the "
                said += "earlier call if you want both"
        else:
            continue  # another transaction has spent its coins
        warnings.warn(f"a call was cut short before: {what}. {txid}: {said}", stacklevel=2)


def note_finished(what: str, receipt: Receipt) -> None:
    """Tell a user that this call finished an interrupted one, and is not a second payment."""
    notebook.note(
        f"an equal {what} was cut short before. This call has finished it, and nothing is paid "
        f"twice: {receipt.txid}. Make the call again if you want a second {what}"
    )


def what_frees_coins(network: NetworkAccess, script: bytes) -> str:
    """Return a hint if other transactions reserve coins of a script, else an empty text."""
    for sent in network.outbox.waiting(network.ledger):
        spent = [network.ledger.coin(txin.outpoint) for txin in sent.tx.inputs]
        held = sum(c.sats for c in spent if c is not None and c.output.script == script)
        if held:
            return (
                f"{amount(held)} are reserved for {sent.what} {sent.tx.txid}, which the node "
                f"dropped: raise its fee by wallet.raise_fee({str(sent.tx.txid)!r}, "
                f"{network.rate}), or `grail raise-fee`, or wait until blocks have room"
            )
    kept = network.reserved.coins()
    held = sum(coin.sats for coin in network.ledger.coins(script) if coin.outpoint in kept)
    begun = " and ".join(map(partial(_wanted, network, script), network.reserved.begun(script)))
    if held and begun:
        return (
            f"{amount(held)} are reserved for an interrupted call that may still complete: "
            f"{begun}. If you still want it, finish it by wallet.retry(), or `grail retry`; if "
            "not, cancel "
            "it by wallet.give_up(), or `grail give-up`, for a fee"
        )
    return (
        f"{amount(held)} are reserved for a call that still runs: wait until it has finished"
        if held
        else ""
    )


def _wanted(network: NetworkAccess, script: bytes, job: Unfinished) -> str:
    """Return what an unfinished transaction does, and what the owner of a script would pay."""
    flow = flow_of(job.psbt.tx, network.ledger, network.labels)
    who = network.labels.owners.get(script)
    gets = flow.gets(who, job.fee) if flow and who else {}
    paid = ", ".join(amount(-units, what) for what, units in gets.items() if units < 0)
    return f"{job.what}, which pays {paid}" if paid else job.what
