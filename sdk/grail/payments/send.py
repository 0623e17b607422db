"""Turns an `Operation` into one broadcast transaction, even if its call is repeated.

    send -> _in_turn -> _rebuilding_if_overtaken -> waiting_for_coins -> _attempt

Each wrapper handles one kind of retry. `_attempt` has the steps.
"""

from __future__ import annotations

import copy
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Protocol, TypeVar

import anyio

from grail.bitcoin.tx import Tx
from grail.display.progress import showing
from grail.display.user_input import limit
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.errors import (
    ChainFull,
    CoinsTaken,
    InsufficientFunds,
    NodeError,
    QuorumNotReached,
    Refused,
    TooManyTokens,
)
from grail.payments import ancestor_fees, coin_selection, hints, recovery, splitting, steps
from grail.payments.operation import (
    Coins,
    Operation,
    check_has_once,
    intent_of,
    key_of,
    once_required,
)
from grail.payments.outbox import key_hash
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, request_of
from grail.payments.send_context import SendContext, Step
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.quorum.pool_queue import Ready, Turn
from grail.types import OutPoint, Txid
from grail.wallet.account import Account
from grail.wallet.names import Labels
from grail.wallet.shortlist import Shortlist

STEPS = 4
"""Number of steps of a call: build, prove, sign, publish."""

REBASES = 5
"""Maximum number of times that a transaction is built again because somebody else was faster."""

RIVAL_SECONDS = 10.0
"""Maximum number of seconds to wait until the node has the competing transaction that the operators
signed."""

BUSY_SECONDS = 30.0
"""Maximum number of seconds that a call waits for change outputs from the wallet's other running
calls."""

BUSY_PAUSE = 0.05

LAST_TURN_SECONDS = 1.0
"""Maximum number of seconds to wait until the node has the transaction of the previous turn."""

NODE_PAUSE = 0.02

BLOCK_PAUSE = 0.1

CONFLICTS = frozenset({"InputSpent", "OutpointTaken"})
"""The refusals by which hosts report a rival in a block, or in their mempools."""

NEW_BLOCK = "a new block"

T = TypeVar("T")


class Payer(Protocol):
    """A wallet, as far as `send` needs it. `shown` turns on the progress bar."""

    session: Session
    account: Account
    labels: Labels
    shown: bool
    shortlist: Shortlist | None


P = TypeVar("P", bound=Payer)


def with_shortlist(wallet: P, shortlist: Shortlist) -> P:
    """Return a copy that lists the wallet only if the shortlist's largest coin cannot pay."""
    other = copy.copy(wallet)
    other.shortlist = shortlist
    return other


@dataclass
class _Call:
    """One call of `send`, and what its attempts have learned."""

    session: Session
    account: Account
    shortlist: Shortlist | None
    operation: Operation
    intent: bytes
    step: Step
    shown: bool = False
    fee_rate: int | None = None
    cancel: bool = False  # whether the coins of other pending transactions may be spent
    warned: bool = False
    made: set[Txid] = field(default_factory=set)  # the transactions of its own attempts

    def allows(self, job: Outgoing) -> bool:
        """Whether an earlier transaction is within the limits of this call."""
        try:
            self.check_limits()
        except Refused:
            return False
        return self.operation.fee_limit.allows(job.fee, job.psbt.tx.vsize)

    @property
    def is_repeat(self) -> bool:
        """Whether an earlier call with the same intent has stored a transaction."""
        outbox, script = self.session.outbox, self.account.script
        return bool(outbox.find(script, self.intent) or outbox.under_key(script, self.intent))

    def adopt_stored_intent(self) -> None:
        """Continue under the stored intent, if this call retries one of version 0.7.0 or older.

        Those versions put the app's local name into the intent. A record has that name in `what`.
        """
        if not self.operation.stable_name or self.made:
            return
        once = key_of(self.intent)
        for job in recovery.list_retryable(self.session, self.account.script, once):
            if job.intent == self.intent:
                return
            if job.intent == intent_of(job.what, self.operation.identity, once):
                self.intent = job.intent
                # A rebuilt transaction keeps the name too, so that the next retry matches it.
                self.operation = replace(self.operation, name=job.what)
                return

    def check_limits(self) -> None:
        if self.operation.check is not None:
            self.operation.check()


@dataclass(frozen=True)
class _Overtaken:
    """The result of an attempt that lost: to a rival's txid, or to a new block."""

    by: str


async def send(
    wallet: Payer,
    operation: Operation,
    *,
    once: str | None = None,
    patience: float = 0,
    fee_rate: int | None = None,
) -> Receipt:
    """Build and broadcast an operation's transaction, or finish an earlier, interrupted call.

    With the idempotency key `once`, the payment is never repeated, however much later the call is
    made again. If too many uses of the operation's app are unconfirmed, the call waits up to
    `patience` seconds for a block, and then raises `ChainFull`. Raises the same errors as
    `Session.complete`, and `Unavailable` if a repeat has to wait for blocks.

    `fee_rate` is in sat/vB; see `Session.fee_rate`. An earlier transaction keeps its own rate.
    """
    session, account, fee_rate = wallet.session, wallet.account, limit(fee_rate, "sat/vB")
    check_has_once(once)
    intent = intent_of(operation.stable_name or operation.name, operation.identity, once)
    await lock_key(session, account.script, intent)
    with showing(operation.name, STEPS, shown=wallet.shown) as step:
        call = _Call(
            session, account, wallet.shortlist, operation, intent, step, wallet.shown, fee_rate
        )
        deadline = anyio.current_time() + patience
        try:
            return await _carry_out(call, patience)
        except TooManyTokens as exc:
            # Operators accept the new coins only after a block.
            needs_block = Coins.UNCONFIRMED not in operation.coins
            if needs_block and not (patience or session.automine):
                raise
            other = partial(send, wallet, fee_rate=fee_rate)
            purse = session.purse(account.script, unconfirmed=True, fee_rate=fee_rate)
            with once_required(required=False):  # a split pays nobody else
                splits, left = await splitting.set_apart(
                    session, exc, operation.fee_limit, other, purse
                )
        call.operation = replace(call.operation, fee_limit=left)
        await _confirmed(call, splits if needs_block else (), deadline)
        return await _carry_out(call, max(0, deadline - anyio.current_time()))


async def _carry_out(call: _Call, patience: float) -> Receipt:
    if (app := call.operation.app) is None:
        return await _rebuilding_if_overtaken(call)
    return await _in_turn(call, [app, *call.operation.other_apps], patience)


async def _confirmed(call: _Call, receipts: Sequence[Receipt], deadline: float) -> None:
    """Refresh until blocks have these transactions. Raises `ChainFull` at the deadline."""
    session = call.session
    await session.refresh()
    for receipt in receipts:
        while not session.ledger.confirmations(receipt.txid):
            call.step("wait for a block")
            if not await _next_block(session, session.ledger.height, deadline):
                raise ChainFull(
                    f"{call.operation.name} not done: its tokens got coins of their own in "
                    f"{receipt.txid}, and no block has that yet",
                    hint=hints.ROOM_HINT,
                )
            await session.refresh()


async def _in_turn(call: _Call, apps: Sequence[Contract], patience: float) -> Receipt:
    """Queue for the apps' coins, and queue again after a block if an unconfirmed chain is full.

    A proof is for one coin of an app. Without turns, others would often spend that coin first.
    """
    session, deadline = call.session, anyio.current_time() + patience
    full: tuple[ChainFull, int] | None = None

    async def has_room() -> None:
        if full is not None and not await _next_block(session, full[1], deadline):
            raise full[0]
        if len(apps) > 1 and patience:
            call.adopt_stored_intent()
            if not call.is_repeat:
                await _wait_to_join(call, apps, deadline)

    while True:
        try:
            async with _turns(session, apps, has_room) as turns:
                await _catch_up(session, [turn.last for turn in turns if turn.last])
                receipt = await _rebuilding_if_overtaken(call)
                for turn in turns:
                    turn.txid = str(receipt.txid)
                return receipt
        except ChainFull as exc:
            call.step("wait for a block")
            if anyio.current_time() >= deadline:
                raise
            full = exc, session.ledger.height


async def _wait_to_join(call: _Call, apps: Sequence[Contract], deadline: float) -> None:
    """Wait until the apps' chains have room for one transaction of all, or until the deadline.

    The call keeps its places at the front of the queues meanwhile. From the back, it would find the
    chains filled again by the apps' other users after each block.
    """
    while True:
        await call.session.refresh()
        try:
            return steps.check_join(call.session, apps)
        except ChainFull:
            call.step("wait for a block")
            if not await _next_block(call.session, call.session.ledger.height, deadline):
                return None


@asynccontextmanager
async def _turns(
    session: SendContext, apps: Sequence[Contract], ready: Ready
) -> AsyncIterator[list[Turn]]:
    """Wait for `ready` and for the turns. A call of several apps queues during that wait."""
    if len(apps) > 1:
        async with session.turns(apps, ready) as turns:
            yield turns
    else:
        await ready()
        async with session.turn(apps[0]) as turn:
            yield [turn]


async def _rebuilding_if_overtaken(call: _Call) -> Receipt:
    """Build the transaction again if somebody else was faster, or if it must cancel others."""
    session, script, winner = call.session, call.account.script, ""
    faster = "new blocks"
    for _ in range(REBASES + 1):
        try:
            outcome = await waiting_for_coins(session, script, partial(_attempt, call))
        except InsufficientFunds:
            # The owner of the pending transactions now wants another payment with their coins.
            may_cancel = Coins.UNCONFIRMED in call.operation.coins and not call.cancel
            if not may_cancel or not coin_selection.can_cancel(session, script):
                raise
            call.cancel = True
            continue
        if isinstance(outcome, Receipt):
            return outcome
        winner = outcome.by
        faster = faster if winner == NEW_BLOCK else "others"
    raise Refused(
        "StaleTip",
        f"{faster} were faster {REBASES + 1} times; the last attempt lost to {winner}",
        hint="try again: this call had no effect",
    )


async def waiting_for_coins(
    session: SendContext, script: bytes, attempt: Callable[[], Awaitable[T]]
) -> T:
    """Call `attempt`, and retry it while other running calls use coins of this script.

    The change of those calls may soon be spendable. Raises the same errors as `attempt`.
    """
    deadline = anyio.current_time() + BUSY_SECONDS
    while True:
        busy = coin_selection.busy(session, script)
        try:
            return await attempt()
        except (CoinsTaken, InsufficientFunds) as exc:
            busy = busy or isinstance(exc, CoinsTaken) or coin_selection.busy(session, script)
            if not busy or anyio.current_time() >= deadline:
                exc.hint = hints.what_frees_coins(session, script) or exc.hint
                record = session.ledger.record
                scripts = (script, *record.guarded(record.zkbtc, session.network))
                if hidden := hints.missing_bundles(session, scripts):
                    exc.hint = f"{exc.hint}. Besides, {hidden}" if exc.hint else hidden
                raise
        await anyio.sleep(BUSY_PAUSE)
        await session.refresh()


async def _attempt(call: _Call) -> Receipt | _Overtaken:
    """Finish an earlier transaction of the call, or take a new one through all steps."""
    call.adopt_stored_intent()
    session, account, intent, step = call.session, call.account, call.intent, call.step
    name, fee_limit = call.operation.name, call.operation.fee_limit
    if receipt := await recovery.resume(session, account.script, intent, step, call.allows):
        if key_of(intent) is None:
            hints.note_finished(name, receipt)
        return receipt
    built, job = await _build(call), None
    try:
        async with steps.reserve(session, built, intent, fee_limit, cancel=call.cancel):
            job = await steps.prove(
                session, name, built, [account], intent=intent, step=step, shown=call.shown
            )
            call.made.add(job.txid)
            await steps.store(session, job)
            tx, signatures = await steps.sign(session, job, step)
            await steps.broadcast(session, tx, step, shared=signatures is not None)
            return steps.mark_broadcast(session, job, tx, signatures, attempts=call.made)
    except (Refused, NodeError) as refusal:
        return await _overtaken(session, job or _unproven(built), refusal)


async def _build(call: _Call) -> Assembled:
    """Build a transaction that conflicts with all earlier attempts of the call."""
    session, operation, script = call.session, call.operation, call.account.script
    call.check_limits()
    if operation.app is not None and operation.other_apps:
        steps.check_join(session, [operation.app, *operation.other_apps])
    call.step("build")
    ledger, last = session.ledger, session.configuration.max_unconfirmed
    earlier = coin_selection.earlier_attempts(session, script, call.intent)

    def select(among: Sequence[OutPoint] | None = None) -> Purse:
        coins = coin_selection.purse(
            session, script, operation.coins, call.intent, cancel=call.cancel, among=among
        )
        return session.at_rate(coins, call.fee_rate, cancel=call.cancel)

    built = None
    if (
        call.shortlist is not None
        and not earlier
        and not coin_selection.list_at_risk(session, cancel=call.cancel)
    ):
        with suppress(InsufficientFunds):
            purse = select(among=call.shortlist.largest(ledger))
            built = await ancestor_fees.built(
                ledger, operation.build, purse, operation.fee_limit, last
            )
    if built is None:
        purse = select()
        if call.shortlist is not None:
            call.shortlist.fill(purse.coins)
        purse = coin_selection.protect_payments(session, purse, operation.build, cancel=call.cancel)
        built = await ancestor_fees.built(ledger, operation.build, purse, operation.fee_limit, last)
    coin_selection.check_conflicts(built.tx, earlier)
    await _check_no_twin(session, built.tx, [attempt.job.txid for attempt in earlier])
    if operation.chosen is not None:
        operation.chosen(built)
    if not call.warned:
        call.warned = True
        hints.warn_of_others(session, script, call.intent, built)
    hints.note_dropped(session, script, built)
    return built


async def _check_no_twin(session: SendContext, tx: Tx, attempts: list[Txid]) -> None:
    """Raise `Unavailable` if two calls would get receipts for one payment."""
    outbox = session.outbox
    if (twin := outbox.twin(tx, attempts, session.ledger)) is None:
        return
    # If the twin's call still runs or has just paid, these steps raise `CoinsTaken`.
    coins = [txin.outpoint for txin in tx.inputs]
    with outbox.reserve(coins):
        await session.refresh()
        coin_selection.check_unspent(session, coins, b"", cancel=True)
        raise hints.twin_first(twin, pending=outbox.pending.get(twin) is not None)


def _unproven(built: Assembled) -> Outgoing:
    """Return a record without proofs, by which the rivals of a draft can be looked up."""
    return Outgoing("", request_of(built.tx), built.fee)


async def _overtaken(
    session: SendContext, job: Outgoing, refusal: Refused | NodeError
) -> _Overtaken:
    """Return what has overtaken a refused transaction. Raises `refusal` if nothing has.

    The operators may know the rival before this wallet's node does.
    """
    if isinstance(refusal, QuorumNotReached) and refusal.rule not in CONFLICTS:
        if refusal.rule != "HeightStale":
            raise refusal
        return _Overtaken(NEW_BLOCK)
    named = refusal.got if isinstance(refusal, Refused) and refusal.rule == "OutpointTaken" else ""
    deadline = anyio.current_time() + (RIVAL_SECONDS if named else 0.0)
    while True:
        await session.refresh()
        if (rival := session.outbox.status(job, session.ledger).by) is not None:
            return _Overtaken(named or str(rival))
        if anyio.current_time() >= deadline:
            if named:
                refusal.hint = (
                    f"the operators chose {named}, but this wallet's node does not have it. Wait "
                    "for a block, then make the same call again: you pay only once"
                )
            raise refusal
        await anyio.sleep(NODE_PAUSE)


async def lock_key(session: SendContext, script: bytes, intent: bytes) -> None:
    """Lock the intent's idempotency key, if any. Waits while another call holds that lock."""
    key = key_of(intent)
    if key is None:
        return

    async def lock() -> None:
        # It is a lock on a coin that cannot exist, and lasts until the running call returns.
        with session.outbox.reserve([OutPoint(Txid(key_hash(script, key)), 0)]):
            pass

    await waiting_for_coins(session, script, lock)


async def _catch_up(session: SendContext, last: Sequence[str]) -> None:
    """Refresh until the node has the transactions of the previous turns, or for a short time."""
    deadline = anyio.current_time() + LAST_TURN_SECONDS
    while True:
        await session.refresh()
        if all(session.ledger.is_live(Txid.from_hex(txid)) for txid in last):
            return
        if anyio.current_time() >= deadline:
            return
        await anyio.sleep(NODE_PAUSE)


async def _next_block(session: SendContext, height: int, deadline: float) -> bool:
    """Wait for another newest block than that at `height`. Returns False if none comes in time."""
    tip = await session.node.getbestblockhash()
    if await session.node.getblockcount() != height:
        return True
    while anyio.current_time() < deadline:
        await anyio.sleep(BLOCK_PAUSE)
        if await session.node.getbestblockhash() != tip or session.ledger.height != height:
            return True
    return False
