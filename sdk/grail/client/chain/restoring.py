"""Restores wallets from seed words or passkeys."""

from __future__ import annotations

from pathlib import Path

from grail.bitcoin import taproot
from grail.bitcoin.addresses import to_address
from grail.bitcoin.network import Chain
from grail.client.keystore import WALLET, AsyncKeystore
from grail.crypto.schnorr import KeyPair
from grail.display import format_amount, notebook
from grail.errors import InvalidInput
from grail.payments.session import Session
from grail.protocol.keystore.authenticator import Authenticator
from grail.storage.store import WALLETS, Store
from grail.wallet.account import Account
from grail.wallet.ledger import Ledger
from grail.wallet.seed_words import CHANGE, RECEIVE, derive_secrets

GAP_LIMIT = 100
"""The search in a branch of addresses ends after this many unused addresses in a row (BIP 44)."""

MAX_LISTED = 5
"""Maximum number of addresses in a warning."""


def restore_from_mnemonic(
    store: Store, file: str, chain: Chain, mnemonic: str, passphrase: str = ""
) -> Account:
    """Store the key derived from the seed words. Raises `InvalidInput` if the name is taken."""
    account = Account.from_words(Path(file).stem, chain, mnemonic, passphrase)
    account.save_if_missing(store, file)
    return account


async def restore_from_passkey(
    session: Session, name: str, passkey: Authenticator | None
) -> Account:
    """Fetch a wallet's backup from the operators with a passkey, and store it as wallet `name`.

    Raises `InvalidInput` if another wallet has this name, and the same errors as
    `AsyncKeystore.get`.
    """
    credentials = () if passkey is None else (passkey,)
    backup = await AsyncKeystore(session).opened(f"{WALLET}{name}", *credentials)
    if not backup.name.startswith(WALLET):
        raise InvalidInput(
            f"this passkey is for {backup.name!r}, which is not a wallet",
            hint=f"read that entry with net.keystore.get({backup.name!r})",
        )
    file = f"{WALLETS}/{name}.json"
    original_name = backup.name.removeprefix(WALLET)
    account = Account.restore_in(session.store, file, session.network.chain, backup.value)
    if name != original_name:  # the user may have chosen another one of his passkeys
        notebook.show_note(f"{name} is the wallet that was backed up as {original_name}")
    return account


async def scan_seed_addresses(session: Session, mnemonic: str, passphrase: str = "") -> None:
    """Refresh the session, so that its ledger has the payments to all addresses of a seed."""
    ledger = session.ledger
    while ledger.selective and ledger.watch_scripts(
        _derive_scripts_to_gap_limit(ledger, mnemonic, passphrase)
    ):
        await session.refresh()
    await session.refresh()


def report_coins_elsewhere(
    ledger: Ledger, account: Account, mnemonic: str, passphrase: str = ""
) -> str:
    """A warning about coins at other addresses derived from the seed words; empty if none exist.

    Other wallet programs use a new address for each payment. This wallet has only one address. If
    the seed was never used, a note says so: a wrong passphrase opens an empty wallet.
    """
    used_scripts = {
        script
        for script, was_paid in _derive_scripts_to_gap_limit(ledger, mnemonic, passphrase).items()
        if was_paid
    }
    if not used_scripts:
        cause = "check the passphrase" if passphrase else "they may need a passphrase"
        ever, block_range = (
            ("", f"from block {ledger.first:,} on") if ledger.first else ("ever ", "")
        )
        notebook.show_note(
            f"nothing was {ever}paid to the taproot addresses of these words "
            f"{block_range or 'on this chain'}; if you expected coins, {cause}"
        )
    if ledger.first:
        notebook.show_note(
            f"this wallet does not see coins from before block {ledger.first:,}. If this seed "
            f"has any, send them to {account.address} with another wallet program"
        )
    coins = ledger.list_coins_at_scripts(used_scripts - {account.script})
    if not coins:
        return ""
    addresses = [
        *dict.fromkeys(to_address(coin.output.script, account.chain.hrp) for coin in coins)
    ]
    more_note = f" and {len(addresses) - MAX_LISTED:,} more" if len(addresses) > MAX_LISTED else ""
    return (
        f"{format_amount(sum(coin.sats for coin in coins))} of this seed are at "
        "addresses that only "
        f"other wallet programs use: {', '.join(addresses[:MAX_LISTED])}{more_note}. "
        f"With such a program, pay them to {account.address}"
    )


def _derive_scripts_to_gap_limit(
    ledger: Ledger, mnemonic: str, passphrase: str
) -> dict[bytes, bool]:
    """The seed's scripts up to the gap limit, each with whether it was ever paid."""
    paid_scripts = {output.script for tx in ledger.iter_newest_first() for output in tx.outputs}
    is_used = dict[bytes, bool]()
    for branch in (RECEIVE, CHANGE):
        next_index = 0
        end_index = GAP_LIMIT
        while next_index < end_index:
            count = max(end_index, 2 * next_index)  # doubling keeps the time linear
            secrets = derive_secrets(mnemonic, ledger.network.chain, branch, count, passphrase)
            for index in range(next_index, count):
                script = taproot.output(KeyPair(secrets[index]).public).script_pubkey
                # no coinbase in `paid`
                is_used[script] = script in paid_scripts or bool(
                    ledger.list_coins_at_scripts([script])
                )
                if is_used[script]:
                    end_index = index + 1 + GAP_LIMIT
            next_index = count
    return is_used
