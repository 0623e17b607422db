"""Restores wallets from seed words or passkeys."""

from __future__ import annotations

from pathlib import Path

from grail import notebook
from grail.bitcoin import taproot
from grail.bitcoin.addresses import to_address
from grail.bitcoin.network import Chain
from grail.connection.keystore import WALLET, AsyncKeystore
from grail.crypto.schnorr import KeyPair
from grail.display import amount
from grail.errors import InvalidInput
from grail.keystore.authenticator import Authenticator
from grail.store import WALLETS, Store
from grail.submission.session import Session
from grail.wallet.account import Account
from grail.wallet.ledger import Ledger
from grail.wallet.seed_words import CHANGE, RECEIVE, secret_of, secrets_of

SEARCHED = 100
"""How many receiving addresses, and how many change addresses (BIP 86), are searched for coins."""


def restored(store: Store, file: str, chain: Chain, words: str) -> Account:
    """Store the key derived from the seed words. Raises `InvalidInput` if the name is taken."""
    account = Account(Path(file).stem, KeyPair(secret_of(words, chain)), chain, words)
    account.keep_in(store, file)
    return account


async def from_passkey(session: Session, name: str, passkey: Authenticator | None) -> Account:
    """Fetch a wallet's backup from the operators with a passkey, and store it as wallet `name`.

    Raises `InvalidInput` if another wallet has this name, and the same errors as
    `AsyncKeystore.get`.
    """
    credentials = () if passkey is None else (passkey,)
    kept = await AsyncKeystore(session).opened(f"{WALLET}{name}", *credentials)
    if not kept.name.startswith(WALLET):
        raise InvalidInput(
            f"this passkey is for {kept.name!r}, which is not a wallet",
            hint=f"read that entry with net.keystore.get({kept.name!r})",
        )
    file, before = f"{WALLETS}/{name}.json", kept.name.removeprefix(WALLET)
    found = Account.restore_in(session.store, file, session.network.chain, kept.value)
    if name != before:  # the user may have chosen another one of his passkeys
        notebook.note(f"{name} is the wallet that was backed up as {before}")
    return found


def coins_elsewhere(ledger: Ledger, account: Account, words: str) -> str:
    """A warning about coins at other addresses derived from the seed words; empty if none exist.

    Other wallet programs use a new address for each payment. This wallet has only one address.
    """
    scripts = {
        taproot.output(KeyPair(secret).public).script_pubkey
        for branch in (RECEIVE, CHANGE)
        for secret in secrets_of(words, account.chain, branch, SEARCHED)
    }
    coins = ledger.at(scripts - {account.script})
    if not coins:
        return ""
    places = dict.fromkeys(to_address(coin.output.script, account.chain.hrp) for coin in coins)
    return (
        f"{amount(sum(coin.sats for coin in coins))} of this seed are at addresses that only "
        f"other wallet programs use: {', '.join(places)}. With such a program, pay them to "
        f"{account.address}"
    )
