"""The API's endpoints for wallets: balances, payments, and the peg between bitcoin and zkBTC."""

from __future__ import annotations

from typing import Annotated, Any, Protocol, cast

from msgspec import Meta, Struct

from grail.client.deposits import PendingDeposit
from grail.client.wallet import AsyncWallet
from grail.display import user_input
from grail.errors import InvalidInput
from grail.page.api.values import (
    Amount,
    Input,
    Payee,
    Paying,
    Receipt,
    TokenName,
    WalletName,
    number,
    own_wallet,
    receipt_of,
    spent_under_key,
)
from grail.payments import receipt
from grail.payments.ancestor_fees import size_and_fees
from grail.wallet.payee import has_wallet, namesakes
from grail.web.api import Call, NotFound


class Blocking(Protocol):
    """The blocking methods of a connection that the API uses."""

    def wallet(self, name: str) -> Any:
        """Open or create a wallet."""

    def faucet(
        self, to: str, sats: int, *, fee_rate: int | None = None, once: str | None = None
    ) -> receipt.Receipt:
        """Pay play money."""

    def mine(self, blocks: int = 1) -> int:
        """Mine blocks."""


class Holding(Struct):
    """The units of one token in a wallet."""

    name: str
    id: str
    amount: Amount


class Deposit(Struct):
    """Bitcoin that waits to become zkBTC. It can be pegged in after `blocks_needed` more blocks."""

    outpoint: str
    sats: Amount
    confirmations: int
    blocks_needed: int
    recoverable_at: Annotated[
        int | None, Meta(description="The height from which its owner can take it back.")
    ]


class Wallet(Struct):
    """A wallet's address and balances, including unconfirmed coins."""

    name: str
    address: str
    sats: Amount
    tokens: list[Holding]
    deposits: list[Deposit]


class NewWallet(Input):
    """The name for a wallet: lower-case letters, digits, - and _."""

    name: str


class FromFaucet(Paying):
    """Play money for a wallet or an address."""

    to: Payee
    sats: Amount


class Payment(Paying):
    """A payment of sats, or of units of a `token`."""

    wallet: WalletName
    to: Payee
    amount: Amount
    token: TokenName | None = None


class NewDeposit(Paying):
    """Sats that are to become zkBTC."""

    wallet: WalletName
    sats: Amount


class OfDeposit(Paying):
    """One of a wallet's deposits, by its outpoint (TXID:VOUT)."""

    wallet: WalletName
    deposit: str


class PegOut(Paying):
    """zkBTC to burn. The sats go to `to`, or by default to the wallet."""

    wallet: WalletName
    sats: Amount
    to: Payee | None = None


async def described(wallet: AsyncWallet) -> Wallet:
    """A wallet as the API reports it."""
    held, needed = await wallet.balance(), wallet.session.network.k
    tokens = [Holding(held.labels[app], str(app), str(n)) for app, n in held.balance.tokens.items()]
    deposits = [
        Deposit(
            str(each.coin.outpoint),
            str(each.sats),
            each.confirmations,
            max(0, needed - each.confirmations),
            each.recoverable_at,
        )
        for each in await wallet.deposits()
    ]
    tokens.sort(key=lambda each: (each.name == each.id, each.name.lower()))
    return Wallet(wallet.account.name, wallet.account.address, str(held.sats), tokens, deposits)


async def list_wallets(call: Call) -> list[Wallet]:
    """The wallets on this machine, with their balances."""
    session = call.session
    found = namesakes(session.store, session.network.chain).values()
    return [await described(AsyncWallet(session, first, shown=False)) for first, *_ in found]


async def get_wallet(call: Call) -> Wallet:
    """One wallet: its address, balances and deposits."""
    return await described(own_wallet(call.session, call.named["wallet"]))


def create_wallet(call: Call, given: NewWallet) -> Wallet:
    """Create a wallet. Its key stays on this machine."""
    if has_wallet(call.session.store, given.name):
        raise InvalidInput(f"a wallet is called {given.name} already", hint="choose another name")
    made = cast(Blocking, call.network).wallet(given.name)
    return call.network.portal.call(described, made.inner)


def faucet(call: Call, given: FromFaucet) -> Receipt:
    """Get play money, and mine a block that confirms it."""
    sent = cast(Blocking, call.network).faucet(
        given.to, number(given.sats, "sats"), fee_rate=given.fee_rate, once=call.once
    )
    payer = AsyncWallet(call.session, call.session.faucet(), shown=False)
    return call.network.portal.call(receipt_of, payer, sent)


async def pay(call: Call, given: Payment) -> Receipt:
    """Pay sats or tokens."""
    wallet, units = own_wallet(call.session, given.wallet), number(given.amount, "amount")
    if given.token is None:
        sent = await wallet.pay(units, given.to, fee_rate=given.fee_rate, once=call.once)
    else:
        sent = await wallet.transfer(
            given.token, units, given.to, fee_rate=given.fee_rate, once=call.once
        )
    return await receipt_of(wallet, sent)


async def deposit(call: Call, given: NewDeposit) -> Receipt:
    """Pay a deposit: the first step of a peg-in. Its outpoint is TXID:0."""
    wallet = own_wallet(call.session, given.wallet)
    made = await wallet.deposit(number(given.sats, "sats"), fee_rate=given.fee_rate, once=call.once)
    session = wallet.session
    tx = await session.known(made.txid)
    _, fee = await size_and_fees(session.ledger, [tx.txid])
    return await receipt_of(
        wallet, receipt.Receipt("deposit", tx.txid, fee, tx.vsize, earlier=made.earlier)
    )


async def peg_in(call: Call, given: OfDeposit) -> Receipt:
    """Turn a deposit that is deep enough into zkBTC."""
    wallet = own_wallet(call.session, given.wallet)
    found = await _deposit(wallet, given.deposit, call.once)
    if isinstance(found, PendingDeposit):
        found = await wallet.peg_in(found, fee_rate=given.fee_rate, once=call.once)
    return await receipt_of(wallet, found)


async def recover(call: Call, given: OfDeposit) -> Receipt:
    """Take back a deposit that has not become zkBTC, from the height `recoverable_at` on."""
    wallet = own_wallet(call.session, given.wallet)
    found = await _deposit(wallet, given.deposit, call.once)
    if isinstance(found, PendingDeposit):
        found = await wallet.recover(found, fee_rate=given.fee_rate, once=call.once)
    return await receipt_of(wallet, found)


async def _deposit(
    wallet: AsyncWallet, text: str, once: str | None
) -> PendingDeposit | receipt.Receipt:
    """The deposit at an outpoint, or the receipt of the call with this key that spent it."""
    at = user_input.outpoint(text)
    for each in await wallet.deposits():
        if each.coin.outpoint == at:
            return each
    if earlier := await spent_under_key(wallet, at, once):
        return earlier
    raise NotFound(
        f"{wallet.account.name} has no unspent deposit {at}",
        hint="choose one of the wallet's deposits",
    )


async def peg_out(call: Call, given: PegOut) -> Receipt:
    """Burn zkBTC, and get as many sats from the vault, less the fee."""
    wallet = own_wallet(call.session, given.wallet)
    sent = await wallet.peg_out(
        number(given.sats, "sats"), given.to, fee_rate=given.fee_rate, once=call.once
    )
    return await receipt_of(wallet, sent)
