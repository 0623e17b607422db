"""The bounded faucet of a public web UI on regtest (threat V6)."""

from __future__ import annotations

import copy
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from typing import Protocol, TypeVar

from grail.apps.token.transactions import draft_transfer
from grail.calls.open_payments import detach_context
from grail.calls.sync_calls import Portal
from grail.client.wallet import AsyncWallet
from grail.errors import ChainFull, InsufficientFunds, Unavailable
from grail.page.public import limits
from grail.page.public.faucet_offer import FaucetOffer
from grail.page.public.waiting import POLL_SECONDS, TURN, Wait
from grail.payments.coin_selection import has_locked_coins
from grail.payments.operation import get_idempotency_key
from grail.payments.receipt import Receipt
from grail.payments.recovery import has_paid
from grail.payments.send import retry_while_coins_locked
from grail.payments.session import Session
from grail.protocol.charms.app import App

T = TypeVar("T")


class FaucetConnection(Protocol):
    """What the faucet uses of the author's connection."""

    session: Session
    portal: Portal

    def mine(self) -> int:
        """Mine a block."""

    def _faucet_without_block(self, to: str, sats: int, *, once: str | None = None) -> Receipt: ...


class Faucet:
    """Pays its `offer` once to each address. The payments' keys are stored, and outlive a restart.

    Wallets are free, so it mines only with `automine`: one block for all payments to a visitor.
    """

    def __init__(self, connection: FaucetConnection, offer: FaucetOffer) -> None:
        self.offer = offer
        self._connection = connection
        self._addresses = set[str]()
        self._receipts: dict[str, Receipt] = {}  # of the visitors who have got everything
        self._lock = threading.Lock()

    def pay(self, address: str, wait: Wait) -> tuple[Receipt, list[str]]:
        """Pay what a visitor has not got yet. Raises `Unavailable` if the sats are used up.

        Returns the receipt of the sats, and a warning for each token that is used up.
        """
        if address in self._receipts and self._has_paid_all(address):  # a revert undoes payments
            return replace(self._receipts[address], earlier=True), []
        used_up = Unavailable("the faucet is used up", hint="ask the site's author for sats")
        with self._hold_turn(wait), detach_context():
            if len(self._addresses | {address}) > limits.MAX_FAUCET_PAYMENTS:
                raise used_up
            self._addresses.add(address)  # a call that fails may have paid
            has_new_tokens, warnings = self._pay_tokens(address, wait)
            # The sats come last, so that their automined block confirms the tokens too.
            try:
                receipt = self._retry_after_blocks(partial(self._pay_sats, address), wait)
            except InsufficientFunds as exc:
                raise used_up from exc
            if has_new_tokens and receipt.earlier and self._connection.session.automine:
                self._connection.mine()
            if not warnings:
                self._receipts[address] = receipt
            return receipt, warnings

    def _has_paid_all(self, address: str) -> bool:
        session = self._connection.session
        payments = [(session.faucet(), self._make_sats_key(address))]
        if (account := self.offer.account) is not None:
            payments += [(account, _make_token_key(address, token)) for token in self.offer.tokens]
        return all(has_paid(session, payer.script, key) for payer, key in payments)

    def _make_sats_key(self, address: str) -> str:
        return f"{address}-{self.offer.sats}"

    @contextmanager
    def _hold_turn(self, wait: Wait) -> Iterator[None]:
        with ExitStack() as stack:
            with wait.show(TURN):
                while not self._lock.acquire(timeout=POLL_SECONDS):
                    wait.check()
                stack.callback(self._lock.release)
            yield

    def _retry_after_blocks(self, pay: Callable[[], T], wait: Wait) -> T:
        session = self._connection.session
        while True:
            height = session.ledger.height
            try:
                return pay()
            except ChainFull:
                self._connection.portal.call(wait.wait_for_block, session.node, height)

    def _pay_sats(self, address: str) -> Receipt:
        key = self._make_sats_key(address)
        return self._connection._faucet_without_block(address, self.offer.sats, once=key)  # noqa: SLF001

    def _pay_tokens(self, address: str, wait: Wait) -> tuple[bool, list[str]]:
        has_new_tokens = False
        warnings = []
        for token in self.offer.tokens:
            transfer = partial(self._connection.portal.call, self._transfer, token, address)
            try:
                has_new_tokens |= self._retry_after_blocks(transfer, wait)
            except InsufficientFunds:
                name = self._connection.session.labels.show(token)
                warnings.append(f"The faucet cannot pay {name} now. Tell the site's author.")
        return has_new_tokens, warnings

    async def _transfer(self, token: App, address: str) -> bool:
        """Return whether this call has paid."""
        session = self._connection.session
        account = self.offer.account
        assert account is not None
        key = _make_token_key(address, token)
        if has_paid(session, account.script, key):  # perhaps another amount, before a restart
            return False
        await self._check_cancels_nothing(account.script, token, key)
        if session.automine:
            session = copy.copy(session)  # everybody else's transactions still get their blocks
            session.node = session.node.without_automine()
        wallet = AsyncWallet(session, account, shown=False)
        await wallet.transfer(token, self.offer.tokens[token], address, once=key)
        return True

    async def _check_cancels_nothing(self, script: bytes, token: App, key: str) -> None:
        """Raise `InsufficientFunds` if a transfer needs the coins of the author's pending calls.

        It would cancel them. It may cancel the faucet's own, which a visitor can ask for again.
        """
        session = self._connection.session
        own_suffixes = tuple(_make_token_key("", offered) for offered in self.offer.tokens)

        async def check() -> None:
            await session.refresh()
            jobs = session.outbox.find_pending(script)
            pending_keys = [get_idempotency_key(job.intent) or "" for job in jobs]
            if key in pending_keys:  # the transfer has its coins already
                return
            has_authors_calls = any(not other.endswith(own_suffixes) for other in pending_keys)
            if has_authors_calls or has_locked_coins(session, script):
                funding = session.purse(script, unconfirmed=True)
                units = self.offer.tokens[token]
                draft_transfer(session.context(), funding, token, units, to=script)

        await retry_while_coins_locked(session, script, check)


def _make_token_key(address: str, token: App) -> str:
    return f"{address}-{token.fe:x}"
