"""Turns a wallet's call into one published transaction, even if the call is interrupted."""

from __future__ import annotations

import copy
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Self

import anyio

from grail.bitcoin.tx import Tx
from grail.charms.app import Contract
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER, Draft, Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import (
    CoinsTaken,
    InsufficientFunds,
    NodeError,
    QuorumNotReached,
    Refused,
    Superseded,
)
from grail.progress import showing
from grail.submission import ancestor_fees, stopped_calls
from grail.submission.in_turn import in_turn
from grail.submission.paid_once import intent_of
from grail.submission.receipt import Receipt, Receipts
from grail.submission.session import Session
from grail.submission.unfinished import Unfinished
from grail.types import OutPoint
from grail.wallet.account import Account
from grail.wallet.shortlist import Shortlist

STEPS = 4
"""Number of steps of a call: build, prove, sign, publish."""

REBASES = 5
"""Maximum number of times that a transaction is built again because somebody else was faster."""

RIVAL_SECONDS = 10.0
"""Maximum number of seconds to wait until the node has the competing transaction that the operators
signed."""


class Sender:
    """The part of a wallet that sends transactions. `shown` turns on the progress bar."""

    def __init__(self, session: Session, account: Account, *, shown: bool = False) -> None:
        self.session = session
        self.account = account
        self.labels = session.labels
        self._shown = shown
        self._shortlist: Shortlist | None = None

    def with_shortlist(self, shortlist: Shortlist) -> Self:
        """Return a copy that lists the wallet only if the shortlist's largest coin cannot pay."""
        other = copy.copy(self)
        other._shortlist = shortlist  # noqa: SLF001 -- of the same class
        return other

    async def carry_out(
        self,
        what: str,
        details: Sequence[object],
        build: Callable[[Purse], Assembled],
        *,
        fee_limit: FeeLimit,
        allowed: Callable[[], object] = lambda: None,
        unconfirmed: bool = False,
        foreign: bool = False,
        funded: bool = False,
        once: str | None = None,
        app: Contract | None = None,
        patience: float = 0,
    ) -> Receipt:
        """Build and publish a transaction, or finish an earlier, interrupted call.

        `what` and `details` identify the call. If an equal call was interrupted, its transaction is
        finished, and nothing new is built. With the idempotency key `once`, the payment is never
        repeated, no matter how much later the call is made again. The transaction is built again if
        another call of the same wallet, or another user of the same app, was faster.

        - `build`: returns the transaction, given the coins that may pay for it.
        - `allowed`: raises `Refused` if the user's limits no longer allow the call.
        - `unconfirmed`: the transaction needs no operators, so it may spend unconfirmed change. If
          the other coins are not enough, it also spends the coins of unfinished transactions, which
          are thereby cancelled.
        - `foreign`: the transaction may spend unconfirmed coins from other people.
        - `funded`: `build` has its coins already, so it is not given the wallet's other coins.
        - `app`: the app whose coin the transaction spends. All users of the app queue for this
          coin. If too many uses of the app are unconfirmed, the call waits up to `patience` seconds
          for a block, and then raises `ChainFull`.
        """

        def within(job: Unfinished) -> bool:
            try:
                allowed()
            except Refused:
                return False
            return fee_limit.allows(job.fee, job.psbt.tx.vsize)

        def purse(among: Sequence[OutPoint] | None) -> Purse:
            return session.purse(
                script,
                unconfirmed=unconfirmed,
                foreign=foreign,
                intent=intent,
                give_up=give_up,
                empty=funded,
                among=among,
            )

        session, script = self.session, self.account.script
        intent = intent_of(what, details, once)
        give_up, winner, warned = False, "", False
        await session.take_key(script, intent)
        with showing(what, STEPS, shown=self._shown) as step:

            async def attempt() -> Receipt | None:
                nonlocal winner, warned
                begun = await session.finish_earlier(script, intent, step, within)
                if begun is not None:
                    if once is None:
                        stopped_calls.note_finished(what, begun[1])
                    return begun[1]
                allowed()
                step("build")
                built = await self._built(build, purse, fee_limit)
                if not warned:
                    warned = True
                    stopped_calls.warn_of_others(session, script, intent, built)
                try:
                    return await session.complete(
                        what,
                        built,
                        self.account,
                        step=step,
                        intent=intent,
                        fee_limit=fee_limit,
                        give_up=give_up,
                    )
                except QuorumNotReached as exc:
                    if exc.rule != "HeightStale":
                        raise
                    winner = "a new block"
                    return None  # the block height in the transaction is too old by now
                except (Refused, NodeError) as exc:
                    winner = await _winner(session, built.tx, exc)
                    return None

            async def attempts() -> Receipt:
                nonlocal give_up
                for _ in range(REBASES + 1):
                    try:
                        receipt = await session.retry_while_busy(script, attempt)
                    except InsufficientFunds:
                        # Cancel unfinished transactions to use their coins, because their owner now
                        # wants another payment.
                        if give_up or not unconfirmed or not session.reserved.could_give_up(script):
                            raise
                        give_up = True
                        continue
                    if receipt is not None:
                        return receipt
                raise Refused(
                    "StaleTip",
                    f"others were faster {REBASES + 1} times; the last attempt lost to {winner}",
                    hint="try again: this call had no effect",
                )

            if app is None:
                return await attempts()
            return await in_turn(session, app, attempts, patience=patience, step=step)

    async def _built(
        self,
        build: Callable[[Purse], Assembled],
        purse: Callable[[Sequence[OutPoint] | None], Purse],
        fee_limit: FeeLimit,
    ) -> Assembled:
        """Build a transaction. `purse` returns the usable coins among some outpoints, or all."""
        ledger, last = self.session.ledger, self.session.configuration.max_unconfirmed
        if self._shortlist is not None:
            with suppress(InsufficientFunds):
                few = purse(self._shortlist.largest(ledger))
                return await ancestor_fees.built(ledger, build, few, fee_limit, last)
        whole = purse(None)
        if self._shortlist is not None:
            self._shortlist.fill(whole.coins)
        return await ancestor_fees.built(ledger, build, whole, fee_limit, last)


async def _winner(session: Session, tx: Tx, refusal: Refused | NodeError) -> str:
    """Return the txid of the other transaction that spent an input of `tx`.

    Raises `refusal` if there is none. The operators may know that transaction before this wallet's
    node does.
    """
    named = ""
    if isinstance(refusal, Refused) and refusal.rule == "OutpointTaken":
        named = refusal.got
    deadline = anyio.current_time() + (RIVAL_SECONDS if named else 0.0)
    while True:
        await session.refresh()
        if rivals := session.reserved.rivals(tx):
            return named or ", ".join(map(str, rivals))
        if anyio.current_time() >= deadline:
            if named:
                refusal.hint = (
                    f"the operators chose {named}, but the node dropped it or never accepted it. "
                    "Ask its sender to raise its fee, or wait until the mempool has room"
                )
            raise refusal
        await anyio.sleep(0.02)


async def finish_all(session: Session, script: bytes) -> Receipts:
    """Finish all unfinished transactions of a script, then raise the first error, if any."""
    done = Receipts()
    failed: Refused | NodeError | Superseded | None = None
    stopped_calls.may_complete(session.unfinished, script)
    await session.refresh()
    for txid in session.unfinished.of(script):
        job = session.unfinished.get(txid)
        if job is None:
            continue
        try:
            replaced = session.reserved.replaced(job)
            session.reserved.check_alive(job)
            later = session.reserved.replacement(job)
            if not replaced or later is not None:
                there = session.ledger.is_live(txid) or later is not None
                done.append(replace(await session.retry(txid), earlier=there))
        except CoinsTaken:
            continue  # another call works on it
        except (Refused, NodeError, Superseded) as exc:
            if not replaced:  # it is no error if the user replaced the transaction
                failed = failed or exc
    if failed is not None:
        raise failed
    return done


async def give_up_all(session: Session, account: Account) -> Receipts:
    """Cancel an account's unfinished transactions, by spending their coins to the account itself.

    Also returns the receipts of transactions that were published in the meantime.
    """
    stopped_calls.may_complete(session.unfinished, account.script)
    await session.refresh()
    done = Receipts()
    for txid in session.unfinished.of(account.script):
        if session.ledger.is_live(txid):
            done.append(replace(await session.retry(txid), earlier=True))
    first = session.reserved.to_give_up(account.script)
    if first:
        purse = session.purse(account.script, unconfirmed=True, give_up=True)
        others = [coin for coin in purse.coins if coin not in first]
        draft = Draft(session.context())
        draft.spend(*first)
        draft.keep_rest(account.script, CARRIER)
        draft.fund(replace(purse, coins=[*first, *others]))
        built = draft.assemble()
        done.append(await session.complete(stopped_calls.GIVEN_UP, built, account, give_up=True))
    return done
