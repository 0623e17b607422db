"""Play wallets, for which the server signs (threats V8 and V9).

Their session schedules every `Operation`, so a route needs no code of its own to take turns.
"""

from __future__ import annotations

import copy
import re
from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from typing import Any

import anyio

from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx
from grail.client.prices.sharing import AppSharer
from grail.crypto.schnorr import tagged_hash
from grail.draft.draft import Purse
from grail.errors import (
    ChainFull,
    GrailError,
    InsufficientFunds,
    InvalidInput,
    Refused,
    Superseded,
    Unavailable,
)
from grail.page.public import limits
from grail.page.public.session import WALLET_NAME, VisitorSession
from grail.page.public.waiting import BLOCK, POLL_SECONDS, TurnQueue, Wait, Waits
from grail.payments.operation import CoinPolicy, Operation
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing
from grail.payments.recovery import has_paid
from grail.payments.scheduling import ScheduledCall, SendAttempt
from grail.payments.session import Session
from grail.storage.store import Store
from grail.wallet import seed_words
from grail.wallet.account import Account
from grail.wallet.coins import Coin


def derive_play_account(secret: str) -> Account:
    """Return the account of a browser's secret. Raises `InvalidInput`, which does not quote it.

    The secret is hashed, so no input gives the key of a wallet that exists elsewhere.
    """
    if not re.fullmatch(r"[0-9a-f]{64}", secret):
        raise InvalidInput(
            "secret: expected 64 hexadecimal digits in lower case",
            hint="send 32 random bytes. Never send seed words or a private key",
        )
    entropy = tagged_hash("grail/play-wallet/1", bytes.fromhex(secret))[:16]
    return Account.from_words(WALLET_NAME, REGTEST, seed_words.encode_mnemonic(entropy))


class PlayCapacity:
    """What all play wallets of a server share. Use it in the network's event loop."""

    def __init__(self) -> None:
        self.calls = limits.Slots(limits.PLAY_CALLS)
        self.turns = TurnQueue()
        self.provers = anyio.CapacityLimiter(limits.PLAY_PROOFS)


@dataclass(eq=False)
class _KeyedRequest:
    key: str
    first_error: GrailError | None = None  # of an earlier request with this key


class PlaySession(VisitorSession):
    """A visitor's session whose calls wait for their turns and for blocks."""

    def __init__(
        self, author: Session, store: Store, sharer: AppSharer, capacity: PlayCapacity, waits: Waits
    ) -> None:
        super().__init__(author, store, sharer)
        self.capacity = capacity
        self.scheduler = self._schedule
        self.prover_limiter = capacity.provers
        self._waits = waits
        self._queued_for = set[Hashable]()
        self._keyed_requests = set[_KeyedRequest]()
        self._calls: dict[Wait, ScheduledCall] = {}
        self._unpublished = set[Wait]()  # of the calls whose transactions the node has refused

    def purse(self, script: bytes, **options: Any) -> Purse:
        """Return the coins with which a script's owner can pay, with unconfirmed ones added.

        Previews and quotes count the coins that a call will wait for.
        """
        return _add_unconfirmed(super().purse(script, **options))

    async def publish(self, tx: Tx) -> None:
        """Send a transaction. A scheduled call waits here until the node has room.

        It keeps its coins locked, or the wallet's other calls would take it for interrupted. It
        keeps its turn too: operators who have signed it refuse every other call of its app.
        """
        while True:
            height = self.ledger.height
            try:
                return await super().publish(tx)
            except ChainFull:
                if (wait := self._find_wait(tx)) is None:
                    raise
            call = self._calls[wait]
            self._unpublished.add(wait)
            try:
                await self._wait_for_block(call, wait, height)
            finally:
                self._unpublished.remove(wait)
            call.check_limits()
            call.step("publish")

    def _find_wait(self, tx: Tx) -> Wait | None:
        """Return the `Wait` of the scheduled call that has stored a transaction, if any."""
        job = self.outbox.pending.get(tx.txid)
        waits = (wait for wait, call in self._calls.items() if job and job.intent == call.intent)
        return next(waits, None)

    @asynccontextmanager
    async def hold_key(self, script: bytes, key: str) -> AsyncIterator[None]:
        """Run a request in a `with` block, after those with its key that are in progress.

        If one of those has paid, the block finds its receipt. If one fails, this raises its error:
        the block would take a new quote, and so lose the first limit.
        """
        request = _KeyedRequest(key)
        self._keyed_requests.add(request)
        try:
            with self._waits.track("Your repeat") as wait:
                async with self.capacity.turns.hold([(script, key)], wait):
                    if request.first_error is not None:
                        raise request.first_error
                    try:
                        yield
                    except GrailError as exc:
                        self._share_error(script, request, exc)
                        raise
        finally:
            self._keyed_requests.remove(request)

    def _share_error(self, script: bytes, first: _KeyedRequest, error: GrailError) -> None:
        for repeat in self._keyed_requests - {first}:
            if repeat.key == first.key and not has_paid(self, script, first.key):
                repeat.first_error = copy.copy(error)  # each answer rewrites its error's text

    async def _schedule(self, call: ScheduledCall, attempt: SendAttempt) -> Receipt:
        resources = _list_contested(call.operation)
        # A visitor who has closed the tab may not know that their first call still waits.
        own_queues = resources or {call.operation.name}
        if not self._queued_for.isdisjoint(own_queues):
            raise Unavailable(
                f"{call.operation.name} not sent: your earlier call is still in progress",
                hint="wait until it has ended, and check its result before you send another",
            )
        with self._waits.track(f"Your call “{call.operation.name}”") as wait:
            self._queued_for |= own_queues
            self._calls[wait] = call
            try:
                await self._prepare_max(call, wait)
                receipt = await self._send_in_turn(call, attempt, resources, wait)
            finally:
                self._queued_for -= own_queues
                del self._calls[wait]
        if receipt.earlier and receipt.txid in call.attempt_txids:  # stored before a block came
            return replace(receipt, earlier=False)
        return receipt

    async def _prepare_max(self, call: ScheduledCall, wait: Wait) -> None:
        """Fix the limit of a call with "max" now, and wait for the coins that it has counted."""
        if call.operation.on_funding is None or call.is_repeat:
            return
        funding = call.select_funding()
        with suppress(GrailError):  # the attempt reports the error
            await call.operation.on_funding(_add_unconfirmed(funding))
        if _list_unconfirmed(funding):
            await self._wait_for_block(call, wait, self.ledger.height)

    async def _send_in_turn(
        self, call: ScheduledCall, attempt: SendAttempt, resources: set[Hashable], wait: Wait
    ) -> Receipt:
        """A call waits for a block without its turn, since others may not need that block."""
        unsent_jobs = list[Outgoing]()
        while True:
            await self._wait_for_unpublished(call, wait)
            call.step("wait for a turn")
            async with self.capacity.turns.hold(resources, wait):
                self._check_not_cancelled(unsent_jobs)
                height = self.ledger.height
                try:
                    return await attempt()
                except ChainFull:
                    pass
                except Refused as exc:
                    # Operators may have signed an outside rival for which the node has no room.
                    if exc.rule != "OutpointTaken":
                        raise
                except InsufficientFunds:
                    if self._unpublished:
                        continue
                    funding = call.select_funding()
                    if not _list_unconfirmed(funding) and height == self.ledger.height:
                        raise
                    call.operation.build(_add_unconfirmed(funding))  # raises if no block helps
                unsent_jobs = self._list_unsent(call)
            await self._wait_for_block(call, wait, height)

    async def _wait_for_unpublished(self, call: ScheduledCall, wait: Wait) -> None:
        """Wait without a turn for the wallet's calls that keep coins locked until a block."""
        with wait.show(BLOCK):
            while self._unpublished:
                call.step("wait for a block")
                wait.check()
                await anyio.sleep(POLL_SECONDS)

    def _list_unsent(self, call: ScheduledCall) -> list[Outgoing]:
        jobs = self.outbox.list_unsettled(self.ledger)
        return [job for job, status in jobs if job.intent == call.intent and not status.displaced]

    def _check_not_cancelled(self, jobs: list[Outgoing]) -> None:
        """Raise `Superseded` if the visitor has cancelled a job. A new attempt would undo that."""
        for job in jobs:
            status = self.outbox.get_status(job, self.ledger)
            if status.cancelled:
                raise Superseded(
                    f"{job.what} not sent: your transaction {status.by} has spent its coins",
                    winner=str(status.by),
                    hint="send the same request again if you still want it: it pays only once",
                )

    async def _wait_for_block(self, call: ScheduledCall, wait: Wait, height: int) -> None:
        call.step("wait for a block")
        await wait.wait_for_block(self.node, height)
        await self.refresh()


def _list_contested(operation: Operation) -> set[Hashable]:
    """Return what an operation competes for with other wallets."""
    if operation.app is not None:
        return {operation.app, *operation.other_apps}
    needs_operators = CoinPolicy.UNCONFIRMED not in operation.coins
    return {operation.name} if needs_operators else set()


def _list_unconfirmed(funding: Purse) -> list[Coin]:
    return [coin for coin in funding.waiting if coin.height is None]


def _add_unconfirmed(funding: Purse) -> Purse:
    """Return the funding as it will be after the next block."""
    still_waiting = [coin for coin in funding.waiting if coin.height is not None]
    coins = [*funding.coins, *_list_unconfirmed(funding)]
    return replace(funding, coins=coins, waiting=still_waiting)
