"""Hands out the PSBT of a watch-only wallet's call, and notices if its signer broadcasts it.

The proof is part of the txid, so the order is: build, prove, the owner signs, store, operators
vote. After the proof, a call always raises `SignatureNeeded`. That releases its coins and its turn
at an app, so nobody waits for a slow signer. `submitting` has the later steps.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from grail.bitcoin.tx import Tx
from grail.display import amount
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput, LimitMissed
from grail.payments import hints, owner_psbt
from grail.payments.flow import Flow, flow_of
from grail.payments.operation import get_idempotency_key, make_key_reused_error
from grail.payments.prepared_call import PreparedCall, SignatureNeeded
from grail.payments.prepared_store import MAX_PREPARED, FirstLimits, NewContract, Unsigned
from grail.payments.records import Outgoing, request_of
from grail.payments.send_context import SendContext
from grail.payments.status import DROPPED, REPLACED, TxStatus
from grail.protocol.charms.app import TOKEN
from grail.protocol.charms.fact_list import Name
from grail.wallet.account import Account, WatchOnlyAccount

SATS = "sats"

HEIGHT_WINDOW = 1
"""Number of new blocks after which operators still sign an action that reads the height."""

NEW_LIMITS_HINT = "nothing was sent. Make the same call again if you accept the present terms"


@dataclass(frozen=True)
class Terms:
    """What a call asks of its PSBT. See `Operation` and `Unsigned` for the fields."""

    deadline: int | None = None
    slippage: int | None = None
    creates: tuple[NewContract, ...] = ()
    cancels: bool = False


NO_TERMS = Terms()


def find_outside_signer(
    accounts: Sequence[Account], assembled: Assembled
) -> WatchOnlyAccount | None:
    """Return the watch-only account that must sign. A peg-in spends no coin of its owner."""
    signers = [
        account
        for account in accounts
        if isinstance(account, WatchOnlyAccount)
        and owner_psbt.list_owner_inputs(assembled.spends, account)
    ]
    if len(signers) > 1:
        raise InvalidInput(
            f"got {len(signers)} watch-only wallets for one transaction, expected at most one"
        )
    return signers[0] if signers else None


def apply_first_limits(
    session: SendContext, script: bytes, assembled: Assembled, intent: bytes, terms: Terms
) -> Terms:
    """Hold a draft to the first PSBT of its call, and return its terms with that one's deadline.

    Otherwise each new PSBT could be worse than the last by the whole slippage. Raises
    `LimitMissed`.
    """
    first = session.outbox.prepared.get_limits(script, intent)
    if first is None:
        return terms
    if terms.deadline is None:
        terms = replace(terms, deadline=first.deadline)
        check_deadline(session, terms.deadline, NEW_LIMITS_HINT)
    if terms.slippage is not None:
        promised, gains = Counter(dict(first.gains)), _compute_gains(session, script, assembled)
        for token in sorted({*promised, *gains}):
            minimum = promised[token] - abs(promised[token]) * terms.slippage // 10_000
            if gains[token] < minimum:
                raise LimitMissed(
                    "StaleTip",
                    f"the call would change the wallet's {token} by {gains[token]:+,} units, and "
                    f"its first PSBT by {promised[token]:+,}: that is beyond the slippage",
                    got=str(gains[token]),
                    expected=f"at least {minimum}",
                    hint=NEW_LIMITS_HINT,
                )
    return terms


def check_deadline(session: SendContext, deadline: int | None, hint: str) -> None:
    """Raise `LimitMissed` if the next block is past the deadline."""
    if deadline is not None and (height := session.ledger.height + 1) > deadline:
        raise LimitMissed(
            "StaleTip",
            f"the prepared call has expired: got height {height}, expected at most {deadline}",
            got=str(height),
            expected=f"at most {deadline}",
            hint=hint,
        )


def _compute_gains(session: SendContext, script: bytes, assembled: Assembled) -> Counter[str]:
    """Return the change of a wallet's holdings by token id, without the fee.

    Tokens that the transaction creates are left out, since a rebuilt one gives them other ids.
    """
    charms = () if assembled.spell is None else assembled.spell.outs
    changes = [(-1, spend.coin.output, spend.coin.charms) for spend in assembled.spends]
    changes += [
        (1, output, charms[index] if index < len(charms) else {})
        for index, output in enumerate(assembled.tx.outputs)
    ]
    gains = Counter({SATS: assembled.fee})
    for sign, output, held in changes:
        if output.script == script:
            gains[SATS] += sign * output.sats
            for app, units in held.items():
                if app.tag == TOKEN and session.ledger.token(app.fe) is not None:
                    gains[str(app)] += sign * units
    return gains


def find_unchanged(
    session: SendContext, script: bytes, assembled: Assembled, intent: bytes
) -> Outgoing | None:
    """Return the call's earlier transaction if it has the same draft, so needs no new proof."""
    earlier = session.outbox.prepared.list(script, intent)
    return next((each.job for each in earlier if each.draft == assembled.tx.txid), None)


def check_may_prepare(session: SendContext, script: bytes, intent: bytes, terms: Terms) -> None:
    """Raise `InvalidInput` if the call's key is taken, or if the wallet has too many PSBTs out."""
    outbox = session.outbox
    jobs = [unsigned.job for unsigned in outbox.prepared.list(script)]
    key = get_idempotency_key(intent)
    for job in jobs:
        if key is not None and job.intent != intent and get_idempotency_key(job.intent) == key:
            raise make_key_reused_error(key, f"the prepared {job.what} {job.txid}")
    count = sum(outbox.status(job, session.ledger).state == DROPPED for job in jobs)
    if count >= MAX_PREPARED and not terms.cancels:
        raise InvalidInput(
            f"{count} PSBTs of this wallet were never submitted, expected under {MAX_PREPARED}",
            hint="their signer could still broadcast them. Submit one, or revoke them all by "
            "wallet.give_up(), or `grail give-up`",
        )


def hand_out(
    session: SendContext,
    account: WatchOnlyAccount,
    draft: Assembled,
    job: Outgoing,
    terms: Terms,
) -> SignatureNeeded:
    """Store the PSBT for `job`, the proven form of `draft`. Returns the error that carries it."""
    store, script = session.outbox.prepared, account.script
    proven = replace(draft, tx=job.psbt.tx)
    psbt = owner_psbt.make_owner_psbt(proven, account)
    deadlines = [height for height in (terms.deadline, _find_expiry(draft)) if height is not None]
    unsigned = Unsigned(
        job,
        psbt.serialize(),
        draft.tx.txid,
        min(deadlines, default=None),
        terms.cancels,
        terms.creates,
        max((each.number for each in store.list(script)), default=0) + 1,
    )
    if job.intent and store.get_limits(script, job.intent) is None:
        gains = tuple(sorted(_compute_gains(session, script, draft).items()))
        first = FirstLimits(session.ledger.height, gains, terms.deadline)
        store.save_limits(script, job.intent, first)
    store.save(script, unsigned)
    return SignatureNeeded.of(account.name, _describe(session, account, proven, unsigned))


def _find_expiry(draft: Assembled) -> int | None:
    """Return the last block for which operators sign, if an action reads the height."""
    contracts = draft.check_unproven().contracts if draft.acts else ()
    facts = (fact for each in contracts if each.action is not None for fact in each.action.facts)
    if any(fact.number == Name.HEIGHT for fact in facts):
        return draft.tx.locktime + HEIGHT_WINDOW + 1
    return None


def _describe(
    session: SendContext, account: Account, proven: Assembled, unsigned: Unsigned
) -> PreparedCall:
    job, tx = unsigned.job, proven.tx
    for index, spend in enumerate(proven.spends):  # witnesses tell which inputs are an app's
        tx = tx.with_witness(index, spend.witness)
    flow = flow_of(tx, session.ledger, session.labels)
    owner = session.labels.owners.get(account.script, account.name)
    gets = flow.gets(owner, job.fee) if flow else {}
    rows = [*_iter_rows(flow, owner, job.fee)] if flow else []
    # `gets` leaves these sats out, but the owner's program shows them.
    sats = _compute_gains(session, account.script, proven)[SATS]
    if SATS not in gets and sats != job.fee and abs(sats) == CARRIER:
        rows.append(("tied to tokens", f"you {'get' if sats > 0 else 'pay'} {amount(CARRIER)}"))
    return PreparedCall(
        unsigned.parsed_psbt.to_base64(),
        unsigned.inputs,
        str(job.txid),
        f"{job.what}: {flow.happened}" if flow and flow.happened else job.what,
        job.fee,
        gets,
        (*rows, ("miners' fee", amount(job.fee))),
        unsigned.deadline,
    )


def _iter_rows(flow: Flow, owner: str, fee: int) -> Iterator[tuple[str, str]]:
    """Yield what the owner pays and gets, and what those get who spend nothing."""
    senders = {owner, *(part.whose for part in flow.spent)}
    payees = dict.fromkeys(part.whose for part in flow.made if part.whose not in senders)
    own = flow.gets(owner, fee)
    parties = [("you pay", {token: -units for token, units in own.items()}), ("you get", own)]
    for label, gains in (*parties, *((f"{who} gets", flow.gets(who, 0)) for who in payees)):
        texts = [amount(n, flow.denominations.of(token)) for token, n in gains.items() if n > 0]
        if texts:
            yield label, ", ".join(texts)


def adopt_broadcast(session: SendContext, script: bytes, intent: bytes | None = None) -> None:
    """Make each PSBT pending that its signer has broadcast, and forget those that are dead.

    The call then counts as interrupted, so its repeat returns the receipt. If several calls have
    the same transaction, it goes to the first one that is repeated, whose `intent` is given.
    """
    outbox, ledger = session.outbox, session.ledger
    records = outbox.prepared.list(script)
    calls = Counter(unsigned.job.txid for unsigned in records)
    for unsigned in records:
        job = unsigned.job
        status = outbox.status(job, ledger)
        tx = _find_signers_transaction(session, status)
        if tx is None or (tx.txid != job.txid and tx.txid in calls):
            if status.dead or (status.final and outbox.pending.get(job.txid) is None):
                outbox.prepared.drop(script, job)
        elif calls[job.txid] == 1 or job.intent == intent:
            outbox.pending.save(_make_broadcast_job(unsigned, tx))
            if not unsigned.creates or tx.txid != job.txid:  # else `submit` still gives the names
                outbox.prepared.drop(script, job)
    outbox.prepared.drop_limits_before(script, ledger.height - hints.REPEAT_BLOCKS)


def _find_signers_transaction(session: SendContext, status: TxStatus) -> Tx | None:
    """Return a PSBT's transaction, or its fee bump, if the node has it and the outbox does not."""
    outbox = session.outbox
    txid = status.by if status.state == REPLACED else status.txid
    if txid is None or not session.ledger.is_live(txid):
        return None
    versions = outbox.find_payment_versions([txid])
    if any(outbox.get(each) or outbox.pending.get(each) for each in versions):
        return None
    return session.ledger.ever_seen(txid)


def _make_broadcast_job(unsigned: Unsigned, tx: Tx) -> Outgoing:
    job = unsigned.job
    if tx.txid == job.txid:
        return owner_psbt.with_witnesses(job, {i: tx.inputs[i].witness for i in unsigned.inputs})
    bump = sum(out.sats for out in job.psbt.tx.outputs) - sum(out.sats for out in tx.outputs)
    return replace(job, request=request_of(tx), fee=job.fee + bump)
