"""Old names of the send path, from before it had one outbox and one `Operation`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import TypeVar

from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx
from grail.client.app_arguments import Arguments
from grail.client.async_app import WORSE_HINT, AppReceipt, AsyncDeployedApp
from grail.client.trade_limits import Quoted
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import QuorumNotReached
from grail.payments import coin_selection, recovery, send, signing
from grail.payments.coin_locks import CoinLocks
from grail.payments.operation import CoinPolicy, Operation
from grail.payments.outbox import Outbox
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, OutgoingFolder, Sent
from grail.payments.send_context import ProgressCallback, ignore_progress
from grail.payments.session import Session
from grail.payments.status import REPLACED, TxStatus
from grail.protocol.charms.app import Contract
from grail.protocol.rounds.messages import Scope
from grail.types import OutPoint, Txid
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail.wallet.ledger import Ledger
from grail.wallet.shortlist import Shortlist

T = TypeVar("T")


class Sender:
    """The part of a wallet that sends transactions."""

    def __init__(self, session: Session, account: Account, *, shown: bool = False) -> None:
        self.session = session
        self.account = account
        self.labels = session.labels
        self.shown = shown
        self.shortlist: Shortlist | None = None

    with_shortlist = send.with_shortlist

    async def carry_out(
        self,
        what: str,
        details: Sequence[object],
        build: Callable[[Purse], Assembled],
        *,
        fee_limit: FeeLimit,
        allowed: Callable[[], object] | None = None,
        unconfirmed: bool = False,
        foreign: bool = False,
        funded: bool = False,
        once: str | None = None,
        app: Contract | None = None,
        patience: float = 0,
    ) -> Receipt:
        """Build and publish a transaction, or finish an earlier, interrupted call."""
        coins = CoinPolicy.from_flags(unconfirmed=unconfirmed, foreign=foreign, preselected=funded)
        operation = Operation(what, details, build, fee_limit, allowed, coins, app)
        return await send.send(self, operation, once=once, patience=patience)


@dataclass(frozen=True)
class Wish:
    """The arguments of `AsyncDeployedApp.operation`."""

    action: str
    what: str
    details: Sequence[object]
    arguments: Callable[[], Arguments]
    fee_limit: FeeLimit
    slippage: int | None
    quoted: Quoted | None = None
    hint: str = WORSE_HINT
    sized: bool = False


async def carry_out(
    app: AsyncDeployedApp,
    wallet: send.Payer,
    wish: Wish,
    *,
    once: str | None = None,
    patience: float = 0,
) -> AppReceipt:
    """Send an action of an app."""
    operation = await app.operation(
        wallet,
        wish.action,
        wish.what,
        wish.details,
        wish.arguments,
        fee_limit=wish.fee_limit,
        slippage=wish.slippage,
        quoted=wish.quoted,
        hint=wish.hint,
        warn_of_size=wish.sized,
    )
    return await app.send(wallet, operation, once=once, patience=patience)


class OldSession(Session):
    """Old members of `Session`."""

    @property
    def claims(self) -> CoinLocks:
        """The coins that running calls have locked."""
        return self.outbox.locks

    @property
    def once(self) -> PaidOnce:
        """The payments that have an idempotency key."""
        return PaidOnce(self.outbox)

    @property
    def reserved(self) -> Reserved:
        """The reserved coins."""
        return Reserved(self.ledger, self.outbox.locks, self.outbox.pending, self.outbox)

    async def finish_earlier(
        self,
        script: bytes,
        intent: bytes,
        step: ProgressCallback = ignore_progress,
        allowed: recovery.Allowed = lambda _: True,
    ) -> tuple[Outgoing, Receipt] | None:
        """Finish an earlier transaction with the same intent, if there is one."""
        jobs = {job.txid: job for job in self.outbox.find_pending(script, intent)}
        receipt = await recovery.resume_call(self, script, intent, step, allowed)
        if receipt is None:
            return None
        job = jobs.get(receipt.txid) or self.outbox.get_by_key(script, intent)
        return job or [*jobs.values(), *self.outbox.find_pending(script, intent)][0], receipt

    async def take_key(self, script: bytes, intent: bytes) -> None:
        """Lock the intent's idempotency key."""
        await send.lock_idempotency_key(self, script, intent)

    async def earlier(
        self, script: bytes, what: str, spending: OutPoint | None, once: str | None
    ) -> Receipt | None:
        """Return the receipt of an interrupted call if its transaction was published."""
        return await recovery.find_earlier_receipt(self, script, what, spending, once)

    def has_paid(self, script: bytes, once: str | None) -> bool:
        """Whether a wallet has paid something with this idempotency key."""
        return recovery.has_paid(self, script, once)

    async def retry(self, txid: Txid, step: ProgressCallback = ignore_progress) -> Receipt:
        """Finish a pending transaction."""
        return await recovery.finish_pending(self, txid, step)

    async def retry_while_busy(self, script: bytes, attempt: Callable[[], Awaitable[T]]) -> T:
        """Call `attempt`, and retry it while other running calls use coins of this script."""
        return await send.retry_while_coins_locked(self, script, attempt)

    def in_names(self, error: QuorumNotReached, scope: Scope) -> QuorumNotReached:
        """Return the same error, with the operators' names."""
        return signing.add_operator_names(self, error, scope)

    def named(self, text: str, scope: Scope) -> str:
        """Replace `operator 3` in a text by the operator's name."""
        return self.file.named(text, scope.keys)

    async def prepared(
        self, psbt: Psbt, bundles: Iterable[bytes], *, of_change: bool = False
    ) -> bytes:
        """Return a PSBT's signing request."""
        return await signing.prepare_request(self, psbt, bundles, of_change=of_change)


class PaidOnce:
    """The payments that have an idempotency key."""

    def __init__(self, outbox: Outbox) -> None:
        self.keep, self.get = outbox.save_under_key, outbox.get_by_key


def of(folder: OutgoingFolder, account: bytes, intent: bytes | None = None) -> list[Txid]:
    """Return the txids of an account's pending transactions, optionally of one intent."""
    jobs = folder.jobs()
    return [txid for txid, job in jobs if account in job.accounts and intent in (None, job.intent)]


def fate(outbox: Outbox, ledger: Ledger, txid: Txid) -> TxStatus:
    """Return a transaction's status."""
    return outbox.status(txid, ledger)


def replacement(outbox: Outbox, txid: Txid) -> tuple[Txid, bool] | None:
    """Return a transaction's newest replacement, and whether it is for the same payment."""
    later = [(s.height, s.txid, s.replaces[txid]) for s in outbox if txid in s.replaces]
    return max(later)[1:] if later else None


@dataclass
class Reserved:
    """The reserved coins of one user in one network."""

    ledger: Ledger
    claims: CoinLocks
    unfinished: OutgoingFolder
    outbox: Outbox

    def coins(self, intent: bytes = b"", *, give_up: bool = False) -> set[OutPoint]:
        """Return the coins that a new transaction with this intent must not spend."""
        locked = self.claims.locked()
        return locked if give_up else locked | self.outbox.list_reserved_coins(intent, self.ledger)

    def could_give_up(self, script: bytes) -> bool:
        """Whether cancelling pending transactions would free coins of this script."""
        return coin_selection.can_cancel(self, script)

    def begun(self, script: bytes) -> list[Outgoing]:
        """Return the pending transactions that reserve coins of this script."""
        pairs = self.outbox.list_unsettled(self.ledger)
        return [job for job, now in pairs if script in job.accounts and not now.displaced]

    def rate_above(self) -> int:
        """Return the sat/vB that a new transaction needs, so that no pending one replaces it."""
        return coin_selection.compute_cancel_fee_rate(self)

    def must_respend(self, intent: bytes, script: bytes) -> list[Coin]:
        """Return coins to spend, so that no earlier transaction of this intent can confirm too."""
        coins = [coin for coin in self.ledger.coins(script) if coin.outpoint not in self.coins()]
        return coin_selection.select_coins_to_respend(
            self, script, intent, coins, self.coins(intent)
        )

    def to_give_up(self, script: bytes) -> list[Coin]:
        """Return coins of a script to spend in order to cancel its pending transactions."""
        return coin_selection.select_coins_to_cancel_all(self, script)

    def check_unspent(
        self, coins: Iterable[OutPoint], intent: bytes, *, give_up: bool = False
    ) -> None:
        """Raise `CoinsTaken` for a coin that another call has spent or reserved."""
        coin_selection.check_unspent(self, coins, intent, cancel=give_up)

    def busy(self, script: bytes) -> bool:
        """Whether another running call spends coins of this script."""
        return coin_selection.has_locked_coins(self, script)

    def replaced(self, job: Outgoing) -> bool:
        """Whether the user has spent a coin of this transaction in another transaction."""
        now = self.outbox.status(job, self.ledger)
        return now.cancelled or now.state == REPLACED

    def replacement(self, job: Outgoing) -> Sent | None:
        """Return the newest replacement for the same payment."""
        later = replacement(self.outbox, job.txid)
        return self.outbox.get(later[0]) if later is not None and later[1] else None

    def replaced_by(self, tx: Tx, made: Outgoing) -> dict[Txid, bool]:
        """Return the earlier transactions that conflict with `tx`, the signed form of `made`."""
        return self.outbox.find_replaced_txids(
            tx, self.outbox.find_superseded(made, tx, self.ledger)
        )

    def check_alive(self, job: Outgoing) -> None:
        """Raise `Superseded` if a block conflicts with this pending transaction."""
        now = self.outbox.status(job, self.ledger)
        if now.dead:
            self.outbox.acknowledge(job.txid)
        now.check()

    def overtaken(self, tx: Tx) -> bool:
        """Whether another transaction spends an input of `tx`."""
        return bool(self.rivals(tx))

    def rivals(self, tx: Tx) -> set[Txid]:
        """Return the other transactions that spend an input of `tx`."""
        spenders = (self.ledger.spender(txin.outpoint) for txin in tx.inputs)
        return {txid for txid in spenders if txid is not None and txid != tx.txid}
