"""The steps from a drafted transaction to its receipt: reserve, prove, store, sign, broadcast.

`send` adds the retries around them. `complete` runs them once.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial

import anyio
import anyio.lowlevel

from grail.bitcoin.tx import Tx, verify_inputs
from grail.calls import open_payments
from grail.display import amount
from grail.draft.assembled import Assembled
from grail.draft.fee_limit import ANY_USUAL, FeeLimit
from grail.errors import ChainFull, InvalidInput, NodeError, QuorumNotReached, Refused, Unavailable
from grail.node.node_errors import least_fee
from grail.payments import ancestor_fees, coin_selection, hints
from grail.payments.checks import operators_rules, stored_apps
from grail.payments.flow import flow_of
from grail.payments.hints import KEPT_HINT, OUTDATED_HINT, REPEAT_HINT, ROOM_HINT, if_stopped
from grail.payments.keys import acceptance, files
from grail.payments.operation import key_of
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, request_of
from grail.payments.send_context import SendContext, Step, no_progress
from grail.payments.signing import OUTDATED
from grail.payments.status import unconfirmed_ancestors
from grail.protocol.charms.app import Contract
from grail.protocol.requests.evidence import MAX_REQUEST, MAX_TRANSACTION
from grail.quorum.client import Collected
from grail.types import Txid
from grail.wallet.account import Account


async def complete(
    session: SendContext,
    what: str,
    built: Assembled,
    accounts: Sequence[Account],
    *,
    step: Step = no_progress,
    intent: bytes = b"",
    fee_limit: FeeLimit = ANY_USUAL,
    cancel: bool = False,
) -> Receipt:
    """Take a drafted transaction through all steps, without retries. See `Session.complete`."""
    async with reserve(session, built, intent, fee_limit, cancel=cancel):
        job = await prove(session, what, built, accounts, intent=intent, step=step)
        return await submit(session, job, step)


async def submit(session: SendContext, job: Outgoing, step: Step = no_progress) -> Receipt:
    """Store a request, get it signed and broadcast it. The caller must lock the coins first."""
    await store(session, job)
    tx, signatures = await sign(session, job, step)
    await broadcast(session, tx, step, shared=signatures is not None)
    return mark_broadcast(session, job, tx, signatures)


@asynccontextmanager
async def reserve(
    session: SendContext, built: Assembled, intent: bytes, fee_limit: FeeLimit, *, cancel: bool
) -> AsyncIterator[None]:
    """Check a transaction's limits, and lock the user's coins in it; all inputs if it has none.

    Raises `InvalidInput`, `KeysRefused`, `ChainFull`, `Unavailable` if too few hosts store an app
    that it pays into, and `CoinsTaken` if another call was faster.
    """
    acceptance.check_transaction(session, built)
    await operators_rules.check(session, built)
    fee_limit.check(built.fee, built.vsize)
    _check_size(len(built.spends), built.vsize, MAX_TRANSACTION, "bytes")
    await stored_apps.check(session, built)
    spends = [spend for spend in built.spends if spend.guarded is None] or built.spends
    with session.outbox.reserve([spend.coin.outpoint for spend in spends]):
        await session.refresh()
        # The owner of an escrow may take it back even if a pending transaction spends the escrow.
        coins = [spend.coin.outpoint for spend in spends if not spend.recovery]
        coin_selection.check_unspent(session, coins, intent, cancel=cancel)
        if any(spend.guarded is not None for spend in built.spends):
            await _check_chain(session, built)
        yield


async def prove(
    session: SendContext,
    what: str,
    built: Assembled,
    accounts: Sequence[Account],
    *,
    intent: bytes,
    step: Step,
    shown: bool = False,
) -> Outgoing:
    """Make the proofs and the users' signatures. Raises `Unsatisfied` or `SpellIncorrect`.

    Missing proving keys are fetched first, with a progress bar if `shown` is set.
    """
    step("prove")
    await files.load(session, built.acts, shown=shown)
    proven = await anyio.to_thread.run_sync(built.prove)
    if proven.spell is not None and proven.check().quorum_inputs:
        request = await session.request(proven, *accounts)
        _check_size(len(built.spends), len(request), MAX_REQUEST, "bytes of evidence")
    else:
        signed = await anyio.to_thread.run_sync(proven.signed_by, *accounts)
        verify_inputs(signed, proven.spent_outputs)
        request = request_of(signed, unconfirmed_ancestors(signed, session.ledger))
    microseconds = round(proven.proving_seconds * 1e6)
    scripts = tuple(account.script for account in accounts)
    return Outgoing(what, request, proven.fee, proven.constraints, microseconds, scripts, intent)


async def store(session: SendContext, job: Outgoing) -> None:
    """Write a transaction to the outbox. A call that is stopped before this step never pays.

    Operators may complete a transaction even if this process is killed, so none is asked earlier.
    """
    with open_payments.track_in_flight(str(job.txid), if_stopped(job)):
        await anyio.lowlevel.checkpoint()  # raises if the call was cancelled while it proved
    session.outbox.store(job)


async def sign(session: SendContext, job: Outgoing, step: Step) -> tuple[Tx, Collected | None]:
    """Return the signed transaction, and the operators' signatures if it needs any.

    Raises `Refused` or `QuorumNotReached`. The transaction then stays pending.
    """
    if job.signed is not None:
        return job.signed, None
    step("sign")
    try:
        signatures = await session.sign(job.request, job.what)
    except QuorumNotReached as exc:
        raise QuorumNotReached(
            exc.rule,
            f"{job.what} not done: {exc.detail}",
            replies=exc.replies,
            hint=exc.hint or (OUTDATED_HINT if exc.rule in OUTDATED else KEPT_HINT),
        ) from exc.__cause__
    except Refused as exc:
        if not exc.hint or exc.rule == "InputSpent":  # the host may be wrong about InputSpent
            exc.hint = "the transaction is stored: make the same call again, and you pay only once"
        raise
    return signatures.tx, signatures


async def broadcast(session: SendContext, tx: Tx, step: Step, *, shared: bool) -> None:
    """Send a pending transaction to the node. Raises `NodeError`, `ChainFull` or `Unavailable`.

    `shared` says that others may have a copy: operators, or the node after an earlier call. Only a
    transaction without such copies is deleted if the node refuses it.
    """
    step("publish")
    try:
        await session.publish(tx)
    except NodeError as exc:
        if not shared:
            session.outbox.acknowledge(tx.txid)
            raise
        if least_fee(exc) is None:  # a low fee is no error: the outbox sends it again later
            exc.hint = exc.hint or REPEAT_HINT.format(txid=tx.txid)
            raise
    except ChainFull as exc:
        repeat = "make the same call again, and you pay only once"
        exc.hint = f"{tx.txid} is stored. {ROOM_HINT}; then {repeat}"
        raise
    except Unavailable as exc:  # the node may have received it
        exc.hint = REPEAT_HINT.format(txid=tx.txid)
        raise


def mark_broadcast(
    session: SendContext,
    job: Outgoing,
    tx: Tx,
    signatures: Collected | None = None,
    fee: int | None = None,
    *,
    attempts: Collection[Txid] = (),
) -> Receipt:
    """Record a broadcast transaction, and return its receipt.

    `tx` may be a replacement of `job`'s transaction, with another `fee`. `job` stays pending until
    the caller has the receipt. Raises `Unavailable` if the disk is full; the error says that the
    payment was made. `attempts` are the transactions that the running call itself has built.
    """
    outbox, fee = session.outbox, job.fee if fee is None else fee
    open_payments.record_broadcast(str(tx.txid))
    outbox.mark_broadcast(job, tx, fee, session.ledger)
    open_payments.on_acknowledged(str(tx.txid), partial(outbox.acknowledge, job.txid))
    receipt = receipt_of(session, job, tx, fee, signatures)
    if job.intent and key_of(job.intent) is None and job.what != hints.FEE_RAISE:
        replaced = outbox.same_payment([tx.txid]) - {tx.txid, job.txid, *attempts}
        if replaced:
            receipt = replace(receipt, retry_of=tuple(sorted(replaced)))
            hints.note_repeated(job.what, receipt)
    if tx.txid == job.txid:
        session.receipts.append(receipt)
    return receipt


def receipt_of(
    session: SendContext, job: Outgoing, tx: Tx, fee: int, signatures: Collected | None = None
) -> Receipt:
    """Return the receipt for `tx`, which makes the payment of `job`."""
    signed, absent = dict[str, bool](), dict[str, str]()
    if signatures is not None:  # the signature itself does not show who signed
        keys, report = signatures.scope.keys, signatures.report
        signed = {session.file.name_of(key): key in signatures.signers for key in keys}
        absent = {
            session.file.named(operator, keys): session.file.named(report.replies[operator], keys)
            for operator in (*report.dead, *report.lying)
        }
    return Receipt(
        job.what,
        tx.txid,
        fee,
        tx.vsize,
        job.constraints,
        job.proving_microseconds / 1e6,
        signatures.seconds if signatures else 0.0,
        len(signatures.signers) if signatures else 0,
        absent,
        flow=flow_of(tx, session.ledger, session.labels, signed),
        outlook=session.outlook(tx.txid),
    )


def check_join(session: SendContext, apps: Sequence[Contract]) -> None:
    """Raise `ChainFull` if one transaction of all these apps would leave one of them little room.

    After such a transaction, each app's unconfirmed chain includes those of the others. So the
    limit is that for a user whose own coins lengthen an app's chain: a third stays free.
    """
    ledger = session.ledger
    pools = [[coin.outpoint for coin in ledger.holders(app.nft, kind=0)] for app in apps]
    chains = [ledger.unconfirmed_below(pool) for pool in pools]
    joined = set().union(*chains)
    policy = session.configuration
    limit = policy.max_unconfirmed - 1 if all(c == joined for c in chains) else policy.places(1)
    if len(joined) > limit:
        raise ChainFull(
            f"{len(joined)} uses of these apps wait for a block, expected at most {limit}: one "
            "transaction of all the apps would leave too little room for their other users",
            hint=f"{ROOM_HINT}. With patience=SECONDS, the call waits and is then among the first",
        )


async def _check_chain(session: SendContext, built: Assembled) -> None:
    """Raise `ChainFull` if operators would refuse the transaction because of its ancestors."""
    for spend in built.spends:
        coin = spend.coin
        if coin.height is None and not coin.signed_by_quorum and spend.guarded is not None:
            raise ChainFull(
                f"{coin.outpoint} is unconfirmed, and the operators did not sign the "
                "transaction that created it",
                hint=ROOM_HINT,
            )
    ancestors = session.ledger.unconfirmed_ancestors(built.tx)
    own = ancestor_fees.own_ancestors(session.ledger, built)
    limit = session.configuration.places(own)
    if own and len(ancestors) > limit:
        raise ChainFull(
            f"your own coins bring {own} unconfirmed ancestors, in addition to the "
            f"{len(ancestors) - own} of the app's coins. That is too many: operators leave room "
            "for other users",
            hint=ROOM_HINT,
        )
    if len(ancestors) > limit:
        raise ChainFull(
            f"the next transaction would have {len(ancestors)} unconfirmed ancestors, and "
            f"operators accept at most {limit}",
            hint=ROOM_HINT,
        )
    if len(ancestors) == session.configuration.max_unconfirmed:
        _, paid = await ancestor_fees.size_and_fees(session.ledger, ancestors)
        if built.fee < paid:
            raise ChainFull(
                f"{len(ancestors)} earlier transactions wait for a block, and the last place is "
                f"for whoever pays as much as all of them: {amount(paid)}",
                hint=f"{ROOM_HINT}; or allow that fee with fee_limit={paid * 11 // 10}, "
                "or --fee-limit",
            )


def _check_size(coins: int, size: int, limit: int, what: str) -> None:
    """Raise `InvalidInput` for a transaction that is too large for nodes or operators."""
    if size > limit:
        raise InvalidInput(
            f"the transaction would spend {coins:,} coins and take {size:,} {what}, expected at "
            f"most {limit:,}",
            hint=f"spend less at once: {coins * limit // size:,} coins fit. Or first combine your "
            "coins with wallet.merge(), or a token's coins with wallet.merge(token)",
        )
