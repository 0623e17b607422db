"""The operator's wallet, which pays for the deploy and for roster changes."""

from __future__ import annotations

import contextlib
from typing import Final

from grail.bitcoin.network import Chain
from grail.connection.invites import CHARTER, CONFIGURATION
from grail.errors import InsufficientFunds, InvalidInput
from grail.node.node import Node
from grail.node.own_node import CHAINS
from grail.storage.network_file import FILE as FILE_NAME
from grail.storage.private_files import private_folder
from grail.storage.store import WALLETS, DiskStore
from grail.types import OutPoint
from grail.wallet.account import Account
from grail_devnet.bootstrap.faucet import GRAIL_COIN, Faucet
from grail_operator.folder import Folder

FILE: Final = f"{WALLETS}/operator.json"

NETWORK: Final = tuple(f"wallet/{name}" for name in (FILE_NAME, CONFIGURATION, CHARTER))
"""The files in an operator's folder that tie the wallet to one network."""


def store_of(folder: Folder) -> DiskStore:
    """Return the wallet's files."""
    return DiskStore.open(private_folder(folder / "wallet"))


def account_of(folder: Folder, chain: Chain) -> Account:
    """Return the wallet's account, which is made at the first call."""
    store = store_of(folder)
    return Account.find(store, FILE, chain) or Account.create_in(store, FILE, chain)


def address_of(folder: Folder) -> str:
    """Return the wallet's address, or "" if the operator has never had a node."""
    for chain in CHAINS.values():
        with contextlib.suppress(InvalidInput):  # it was made for the other chain
            if account := Account.find(store_of(folder), FILE, chain):
                return account.address
    return ""


def funding_hint(account: Account) -> str:
    """Return how to give the wallet a coin."""
    return f"send {GRAIL_COIN:,} sats to {account.address}, and wait for a block"


async def grail_coin(node: Node, account: Account) -> OutPoint:
    """Return the wallet's largest coin, which the deploy will spend. Raises `InsufficientFunds`."""
    for coin in await Faucet(node, account).confirmed():
        if coin.sats >= GRAIL_COIN // 2 and await node.gettxout(coin.outpoint) is not None:
            return coin.outpoint
    raise InsufficientFunds(
        f"the operator's wallet has no confirmed coin of {GRAIL_COIN // 2:,} sats for the deploy",
        hint=funding_hint(account),
    )
