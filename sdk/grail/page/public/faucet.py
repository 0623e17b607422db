"""The bounded faucet of a public web UI on regtest (threat V6)."""

from __future__ import annotations

import copy
import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from typing import Protocol

from grail.apps.token.transactions import draft_transfer
from grail.calls.open_payments import detach_context, tracks_payments
from grail.calls.sync_calls import Portal
from grail.client.wallet import AsyncWallet
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import ChainFull, GrailError, InsufficientFunds, Unavailable
from grail.page.public import limits
from grail.page.public.faucet_offer import FaucetOffer
from grail.page.public.waiting import POLL_SECONDS, TURN, Wait
from grail.payments.coin_selection import has_locked_coins
from grail.payments.operation import CoinPolicy, Operation, make_intent
from grail.payments.receipt import Receipt
from grail.payments.recovery import has_paid
from grail.payments.send import retry_while_coins_locked, send
from grail.payments.session import Session
from grail.protocol.charms.app import App

_TRANSFER = "faucet transfer"
"""The name of the faucet's transfers, which tells them from the author's own calls."""


class FaucetConnection(Protocol):
    """What the faucet uses of the author's connection."""

    session: Session
    portal: Portal

    def mine(self) -> int:
        """Mine a block."""

    def _faucet_without_block(self, to: str, sats: int, *, once: str | None = None) -> Receipt: ...


class VisitorFaucet:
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

        Returns the receipt of the sats, or that of a token if this call has paid only tokens. Each
        token that cannot be paid has a warning.
        """
        if address in self._receipts and self._has_paid_all(address):  # a revert undoes payments
            return replace(self._receipts[address], earlier=True), []
        used_up = Unavailable("the faucet is empty", hint="ask the site's author for sats")
        with self._hold_turn(wait), detach_context():
            if len(self._addresses | {address}) > limits.MAX_FAUCET_PAYMENTS:
                raise used_up
            self._addresses.add(address)  # a call that fails may have paid
            new_tokens, warnings = self._pay_tokens(address, wait)
            # The sats come last, so that their automined block confirms the tokens too.
            try:
                receipt = self._retry_after_blocks(partial(self._pay_sats, address), wait)
            except InsufficientFunds as exc:
                raise used_up from exc
            if new_tokens and receipt.earlier and self._connection.session.automine:
                self._connection.mine()
            if not warnings:
                self._receipts[address] = receipt
            if new_tokens and receipt.earlier:  # the faucet was refilled
                return new_tokens[-1], warnings
            return receipt, warnings

    def _has_paid_all(self, address: str) -> bool:
        session = self._connection.session
        payments = [
            (session.load_faucet(), _make_sats_key(address, self._find_sats_amount(address)))
        ]
        if (account := self.offer.account) is not None:
            payments += [(account, _make_token_key(address, token)) for token in self.offer.tokens]
        return all(has_paid(session, payer.script, key) for payer, key in payments)

    def _find_sats_amount(self, address: str) -> int:
        """Return the amount of this address's first payment, which a restart must not change."""
        session = self._connection.session
        for key in session.outbox.list_idempotency_keys(session.load_faucet().script):
            if (sats := _parse_sats_key(key, address)) is not None:
                return sats
        return self.offer.sats

    @contextmanager
    def _hold_turn(self, wait: Wait) -> Iterator[None]:
        with ExitStack() as stack:
            with wait.show(TURN):
                while not self._lock.acquire(timeout=POLL_SECONDS):
                    wait.check()
                stack.callback(self._lock.release)
            yield

    def _retry_after_blocks[T](self, pay: Callable[[], T], wait: Wait) -> T:
        session = self._connection.session
        while True:
            height = session.ledger.height
            try:
                return pay()
            except ChainFull:
                self._connection.portal.call(wait.wait_for_block, session.node, height)

    def _pay_sats(self, address: str) -> Receipt:
        sats = self._find_sats_amount(address)
        key = _make_sats_key(address, sats)
        return self._connection._faucet_without_block(address, sats, once=key)  # noqa: SLF001

    def _pay_tokens(self, address: str, wait: Wait) -> tuple[list[Receipt], list[str]]:
        receipts = []
        warnings = []
        for token in self.offer.tokens:
            transfer = partial(self._connection.portal.call, self._transfer, token, address)
            try:
                if receipt := self._retry_after_blocks(transfer, wait):
                    receipts.append(receipt)
            except Unavailable:  # a later request may succeed
                raise
            except GrailError as exc:  # it may last, and must not withhold the sats
                name = self._connection.session.labels.format_token(token)
                if not isinstance(exc, InsufficientFunds):
                    logging.getLogger(__name__).warning("the faucet cannot pay %s: %s", name, exc)
                warnings.append(f"The faucet cannot pay {name} now. Tell the site's author.")
        return receipts, warnings

    @tracks_payments
    async def _transfer(self, token: App, address: str) -> Receipt | None:
        """Return the receipt if this call has paid."""
        session = self._connection.session
        account = self.offer.account
        assert account is not None
        key = _make_token_key(address, token)
        if has_paid(session, account.script, key):  # perhaps another amount, before a restart
            return None
        if session.automine:
            session = copy.copy(session)  # everybody else's transactions still get their blocks
            session.node = session.node.without_automine()
        operation = _plan_transfer(session, token, self.offer.tokens[token], address)
        await _check_cancels_nothing(session, account.script, operation, key)
        receipt = await send(AsyncWallet(session, account, shown=False), operation, once=key)
        return replace(receipt, earlier=False)


def _plan_transfer(session: Session, token: App, units: int, address: str) -> Operation:
    """Return a transfer whose identity leaves out the amount, which a restart may change.

    A repeat then finishes or replaces an unsent transfer of another amount. `wallet.transfer` would
    reject its key for ever.
    """
    payee = session.resolve_payee(address)

    def build(funding: Purse) -> Assembled:
        return draft_transfer(session.context(), funding, token, units, to=payee)

    fee_limit = FeeLimit(None, units if token == session.zkbtc.token else 0)
    return Operation(_TRANSFER, [str(token), payee], build, fee_limit, coins=CoinPolicy.UNCONFIRMED)


async def _check_cancels_nothing(
    session: Session, script: bytes, transfer: Operation, key: str
) -> None:
    """Raise `InsufficientFunds` if a transfer needs the coins of the author's pending calls.

    It would cancel them. It may cancel the faucet's own, which a visitor can ask for again.
    """
    intent = make_intent(transfer.name, transfer.identity, key)

    async def check() -> None:
        await session.refresh()
        has_authors_calls = any(
            job.what != _TRANSFER for job in session.outbox.find_pending(script)
        )
        if has_authors_calls or has_locked_coins(session, script):
            transfer.build(session.purse(script, unconfirmed=True, intent=intent))

    await retry_while_coins_locked(session, script, check)


def _make_sats_key(address: str, sats: int) -> str:
    """Return a payment's idempotency key. It is the only stored record of the amount."""
    return f"{address}-{sats}"


def _parse_sats_key(key: str, address: str) -> int | None:
    """Return the amount in a key of `_make_sats_key` for this address; None for any other key."""
    paid_address, _, sats = key.partition("-")
    return int(sats) if paid_address == address and sats.isdecimal() else None


def _make_token_key(address: str, token: App) -> str:
    return f"{address}-{token.fe:x}"
