"""The wallets of a served market's agents, which the keeper's wallet funds.

Each exchange has its own. With one wallet, its change would join the unconfirmed calls of all
exchanges into one chain, which would be full much sooner.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from grail.client.wallet import AsyncWallet
from grail.connection.blocking_wallet import Wallet
from grail.crypto.schnorr import tagged_hash
from grail.protocol.charms.app import App, Contract
from grail.storage.store import WALLETS
from grail.wallet import seed_words
from grail.wallet.account import Account
from grail.wallet.coins import Balance

KEY_PURPOSE = "market agents"
"""Stands for a class's name in `Account.derive_message_secret`. No class's name has a space."""

MIN_SATS_PAYMENT = 5_000
"""A smaller payment would not cover the fee of a trade."""


class Funds(NamedTuple):
    """Sats without tokens, and units by token."""

    sats: int
    tokens: Mapping[App, int]


def open_agent_wallet(keeper: Wallet, exchange: Contract) -> Wallet:
    """Return the agents' wallet for an exchange, and store it as a wallet of this machine.

    Its key derives from the keeper's, so the keeper's mnemonic restores its coins too.
    """
    session = keeper.inner.session
    secret = keeper.inner.account.derive_message_secret(KEY_PURPOSE)
    entropy = tagged_hash("grail/market-wallet/1", secret + bytes(exchange))[:16]
    name = f"market-{tagged_hash('grail/market-name/1', keeper.script + bytes(exchange)).hex()[:8]}"
    account = Account.from_words(name, session.network.chain, seed_words.encode_mnemonic(entropy))
    account.save_if_missing(session.store, f"{WALLETS}/{name}.json")
    return Wallet(AsyncWallet(session, account, shown=False), keeper.portal)


def read_funds(wallet: Wallet, *, only_usable: bool = False) -> Funds:
    """Return what a wallet holds; with `only_usable`, what it can pay into an app in this block."""
    session = wallet.inner.session

    async def read() -> Balance:
        await session.refresh()
        return Balance.of(
            (session.usable if only_usable else session.list_held_coins)(wallet.script)
        )

    balance = wallet.portal.call(read)
    return Funds(balance.sats, balance.tokens)


def compute_top_up(held: int, target: int, available: int) -> int:
    """Return what refills a balance that is below half of its target, as far as it is available."""
    return min(target - held, available) if 2 * held < target else 0


def top_up(keeper: Wallet, wallet: Wallet, target: Funds, wallet_count: int) -> None:
    """Refill one of `wallet_count` wallets. It gets at most an equal share of the keeper's funds.

    The keeper keeps a share of its sats for these payments' fees. Raises as `transfer` does.
    """
    held = read_funds(wallet)
    available = read_funds(keeper)
    sats = compute_top_up(held.sats, target.sats, available.sats // (wallet_count + 1))
    if sats >= MIN_SATS_PAYMENT:
        keeper.pay(sats, wallet)
    for token, target_units in target.tokens.items():
        held_units = held.tokens.get(token, 0)
        share = available.tokens.get(token, 0) // wallet_count
        units = compute_top_up(held_units, target_units, share)
        if units > max(held_units // 10, target_units // 1_000):  # crumbs are not worth a fee
            keeper.transfer(token, units, wallet)
