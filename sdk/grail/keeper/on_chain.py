"""A keeper's `Backend` on a chain: events come from the ledger, payments from the outbox."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial, wraps
from hashlib import sha256
from pathlib import Path
from typing import Any, cast

from grail.bitcoin.tx import Tx
from grail.calls import open_payments
from grail.calls.sync_calls import Portal
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.main_versions import (
    MainVersion,
    iter_main_versions,
    list_main_versions,
)
from grail.client.chain.history_reader import iter_actions_at
from grail.client.chain.retrying import finish_parts
from grail.client.deployed_app import DeployedApp
from grail.client.results.app_history import AppEvent
from grail.client.wallet import AsyncWallet
from grail.errors import CoinsTaken, InvalidInput, NodeError, Refused, Unavailable
from grail.keeper.backend import (
    LineCallback,
    PaymentState,
    make_unknown_event_error,
    make_wallet_in_use_error,
)
from grail.keeper.failures import is_outage
from grail.keeper.progress import ProgressFile
from grail.payments import recovery
from grail.payments.multipart.progress import find_progress
from grail.payments.operation import get_idempotency_key, make_keyed_intent
from grail.payments.outbox import KEEPER_OBSERVER, OutboxObserver
from grail.payments.records import Outgoing
from grail.payments.signing import OUTDATED
from grail.storage import file_locks
from grail.storage.private_files import make_unwritable_error
from grail.storage.store import WALLETS, DiskStore
from grail.storage.this_system import system
from grail.types import Txid
from grail.user_input.short_repr import format_input
from grail.wallet.account import Account


def _run_in_event_loop[**P, T](method: Callable[P, T]) -> Callable[P, T]:
    """Run a method in the event loop of its object's `portal`, where no refresh can interleave."""

    @wraps(method)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> T:
        async def call_method() -> T:
            return method(*args, **kwargs)

        portal: Portal = cast(Any, args[0]).portal
        return portal.call(call_method)

    return wrapper


def _make_call_id(version: MainVersion) -> str:
    """Return the main UTXO's outpoint, or `TXID:stageN` if a later stage spends it.

    So an outpoint in a stored cursor always means that its whole transaction was read.
    """
    if version.is_passed:
        return f"{version.txid}:stage{version.stage.index}"
    return str(version.coin.outpoint)


def _read_txid(call: str) -> Txid:
    return Txid.from_hex(call.partition(":")[0])


class ChainFeed:
    """A keeper's `Feed` of an app's calls on a chain.

    A call's id names the version of the app's main UTXO after that call.
    """

    def __init__(self, app: AsyncDeployedApp, portal: Portal) -> None:
        self._app = app
        self._ledger = app.session.ledger
        self.portal = portal
        self.id = str(app.contract)
        self.name = app.name

    @_run_in_event_loop
    def list_calls_after(self, call: str, height: int, confirmations: int) -> list[tuple[str, int]]:
        """Return the calls after `call`, or else above `height`, with their block heights.

        The oldest comes first. Only calls in a block with enough `confirmations` are listed.
        """
        calls = []
        for version in iter_main_versions(self._app):
            call_id = _make_call_id(version)
            block = self._ledger.get_confirmation_height(version.txid)
            if call_id == call or (not call and block is not None and block <= height):
                break
            if (
                block is not None
                and self._ledger.count_confirmations(version.txid) >= confirmations
            ):
                calls.append((call_id, block))
        return calls[::-1]

    @_run_in_event_loop
    def find_newest_call(self) -> str:
        """Return the id of the ledger's newest confirmed call, or "" if there is none."""
        versions = iter_main_versions(self._app)
        confirmed = (
            version for version in versions if self._ledger.count_confirmations(version.txid)
        )
        return next(map(_make_call_id, confirmed), "")

    def get_confirmations(self, call: str) -> int | None:
        """Return a call's confirmations from the ledger; None if the network no longer has it."""
        txid = _read_txid(call)
        return self._ledger.count_confirmations(txid) if self._ledger.is_live(txid) else None

    @_run_in_event_loop
    def load_action(self, call: str) -> AppEvent | None:
        """Return what a call did; None if it is unknown, or another app only read this one."""
        tx = self._ledger.get_seen_tx(_read_txid(call))
        versions = [] if tx is None else list_main_versions(self._ledger, tx, self._app.contract)
        matches = (version for version in versions if _make_call_id(version) == call)
        return next(iter_actions_at(self._app, matches), None)


class OnChain:
    """A keeper's `Backend` for a wallet on a chain."""

    others_can_mine = True
    fatal_errors: tuple[type[Exception], ...] = ()

    def __init__(self, wallet: AsyncWallet, portal: Portal) -> None:
        self._wallet = wallet
        self._accounts = {wallet.script: wallet.account}
        self._session = wallet.session
        self.portal = portal
        self.owner: object = wallet.session
        self.hooks = portal.hooks
        # A wallet may have several names, so its script names the file.
        name = f"{WALLETS}/{sha256(wallet.script).hexdigest()[:32]}.keeper"
        store = wallet.session.store
        self._path = store.format_path(name)
        write = partial(store.write, name, lasting=True)
        self.progress = ProgressFile(self._path, partial(store.read, name), write)

    @property
    def height(self) -> int:
        """The height of the ledger's newest block."""
        return self._session.ledger.height

    def add_account(self, account: Account) -> None:
        """Also finish the interrupted transactions that handlers begin with another wallet."""
        self._accounts[account.script] = account

    def refresh(self) -> None:
        """Read new blocks into the session's ledger."""
        self.portal.call(self._session.refresh)

    def poll_tip(self) -> object:
        """Ask the node for the id of its newest block. Returns None if it does not answer."""
        try:
            return self.portal.call(self._session.node.getbestblockhash)
        except Unavailable:
            return None  # the round reports the cause

    @contextmanager
    def lock(self) -> Iterator[None]:
        """Exclude other programs' keepers from the wallet with a file lock, if it is on disk.

        Raises `InvalidInput` if another keeper holds the lock. The system releases the lock of a
        process that is killed.
        """
        if not isinstance(self._session.store, DiskStore):
            yield
            return
        path = Path(f"{self._path}-lock")
        try:
            handle = system.open_file(path, os.O_RDWR | os.O_CREAT)
        except OSError as exc:
            raise make_unwritable_error(path, exc) from exc
        with os.fdopen(handle, "rb", buffering=0) as file, file_locks.unlock_on_exit(handle):
            # A killed keeper cannot unlock, so its workers must not inherit the lock.
            system.close_in_children(file)
            try:
                file_locks.lock_file(handle, wait=False)
            except BlockingIOError:
                raise make_wallet_in_use_error(self._wallet.account.name) from None
            yield

    def open_feed(self, app: object, event: str) -> ChainFeed:
        """Return the feed of a deployed app's calls. Raises `InvalidInput` if it lacks `event`."""
        if not isinstance(app, DeployedApp):
            raise InvalidInput(
                f"got {format_input(app, 60)}, expected an app of this network",
                hint="pass the result of deploy() or net.app()",
            )
        journal = app.inner.description.journal
        names = [] if journal is None else [shape.name for shape in journal.events]
        if event not in names:
            raise make_unknown_event_error(app.name, event, names)
        return ChainFeed(app.inner.bind_to_wallet(self._wallet), self.portal)

    @contextmanager
    def track_transactions(
        self, on_sent: LineCallback, on_key: LineCallback | None = None
    ) -> Iterator[None]:
        """Record the keeper's transactions in the `with` block as pending in its progress file.

        `on_sent` gets a line after each broadcast. `on_key` gets each idempotency key before the
        outbox stores its transaction.
        """

        def before_store(job: Outgoing) -> None:
            if not self._accounts.keys().isdisjoint(job.accounts):
                self.progress.state.pending.setdefault(str(job.txid), self.height)
            if on_key is not None and (key := get_idempotency_key(job.intent)) is not None:
                on_key(f"{job.accounts[0].hex()} {key}")
            self.progress.save()

        def after_broadcast(job: Outgoing, tx: Tx) -> None:
            on_sent(f"{job.what} {tx.txid}")

        def may_have_made(job: Outgoing) -> bool:
            # The progress file has only the transactions of the keeper's own wallets.
            is_other_wallet = self._accounts.keys().isdisjoint(job.accounts)
            return is_other_wallet or str(job.txid) in self.progress.state.pending

        token = KEEPER_OBSERVER.set(OutboxObserver(before_store, after_broadcast, may_have_made))
        try:
            with open_payments.detach_context():
                yield
        finally:
            KEEPER_OBSERVER.reset(token)

    def list_pending(self) -> list[str]:
        """Return the txids of the keeper's pending transactions, and forget the finished ones."""
        state = self.progress.state
        if state.pending:
            stored = self._read_pending_txids()
            state.pending = {
                txid: height for txid, height in state.pending.items() if txid in stored
            }
        return [*state.pending]

    @_run_in_event_loop
    def _read_pending_txids(self) -> set[str]:
        return {*map(str, self._session.outbox.pending)}

    def finish_pending(self, txid: str) -> None:
        """Send a pending transaction, or cancel it if it cannot be sent any more."""
        self.portal.call(
            self._finish_or_cancel, Txid.from_hex(txid), self.progress.state.pending[txid]
        )

    async def _finish_or_cancel(self, txid: Txid, start_height: int) -> None:
        session = self._session
        outbox = self._session.outbox
        await session.refresh()
        if (job := outbox.pending.get(txid)) is None:
            return
        progress = find_progress(session, txid)
        if progress is not None and progress.is_resumable:
            if (account := self._accounts.get(progress.record.account)) is not None:
                with suppress(CoinsTaken):  # another call is finishing it
                    wallet = AsyncWallet(session, account, shown=False)
                    await finish_parts(wallet, progress.record, patience=0)
            return
        status = outbox.get_status(job, session.ledger)
        if status.dead:
            outbox.close(txid)
        if status.displaced:  # it reserves no coin, so the loser of a race pays no fee
            return
        try:
            await recovery.finish_pending(session, txid)
        except CoinsTaken:
            return  # another call is finishing it
        except (Refused, NodeError) as exc:
            if is_outage(exc):
                raise
            await session.refresh()
            status = outbox.get_status(job, session.ledger)
            if status.displaced or status.sent:
                return
            is_outdated = isinstance(exc, Refused) and exc.rule in OUTDATED
            if not is_outdated and self.height < start_height + session.network.k:
                raise
            payers = (self._accounts[script] for script in job.accounts if script in self._accounts)
            if (payer := next(payers, None)) is not None:
                await recovery.cancel_pending(session, payer, job)

    @_run_in_event_loop
    def payment(self, key: str, confirmations: int) -> PaymentState:
        """Return the outbox's state of the payment with a key from `track_transactions`."""
        script, _, once = key.partition(" ")
        outbox = self._session.outbox
        job = outbox.get_by_key(bytes.fromhex(script), make_keyed_intent(once, b""))
        if job is None:
            return "dead"
        status = outbox.get_status(job, self._session.ledger)
        if status.sent:
            return "final" if status.final and status.depth >= confirmations else "waiting"
        return "dead" if status.dead else "displaced"
