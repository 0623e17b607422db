"""A devnet on the user's node, on regtest or a signet: `grail devnet up --node URL`.

The devnet reads the node's chain, sends transactions, and may mine. It never stops the node,
never touches the node's files, and never takes a block back.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from grail.bitcoin.network import REGTEST, Chain
from grail.display import format_amount
from grail.errors import InvalidInput, NodeError, NodeUnfit, NotOnThisNetwork
from grail.node.node import Node
from grail.node.own_node import (
    LOGIN,
    MARKER,
    NO_MINING,
    NodeChain,
    check_node_requirements,
    is_on_own_node,
    move_login_to_file,
)
from grail.protocol.requests.configuration import Configuration
from grail.storage.network_file import NetworkFile, format_delete_command
from grail.storage.private_files import write_private
from grail.storage.store import FAUCET
from grail.wallet.account import Account
from grail_devnet.bootstrap.faucet import COINS, MATURITY, Faucet

REWARD, HALVING = 5_000_000_000, 150
"""The reward of the first regtest blocks in sats, and the number of blocks until it halves."""

MIN_SATS, LOW_FUNDS_SATS = 1_000_000, 1_000_000_000
"""Sats that the faucet needs to found a network, and sats below which the user gets a note."""

SIGNET_HINTS = {
    "--keys": "keys from the public seed are valid on regtest only: "
    "run a ceremony with `grail keys`, and add --keys FOLDER",
    "--wallet": "a devnet cannot mine there: add --wallet FILE, and `up` prints an address to pay",
}


@dataclass(frozen=True, slots=True)
class UsersNode:
    """The user's node.

    - `cookie`: the file with its cookie, or with USER:PASSWORD.
    - `wallet`: the file of a key that pays for everything. The devnet then mines no block.
    """

    url: str | None = field(repr=False)
    cookie: Path | str | None = field(repr=False)
    wallet: Path | str | None

    def validate_options(
        self, folder: Path, block_time: float | None, **node_options: object
    ) -> Self | None:
        """Return None without a `url`. `node_options` are for a node that the devnet starts.

        Raises `InvalidInput` if the options do not go together.
        """
        for label, file in {"cookie": self.cookie, "wallet": self.wallet}.items():
            if file is not None and self.url is None:
                raise InvalidInput(f"a {label} was specified, but no node", hint="add --node URL")
            check_outside_folder(folder, label, file)
        if self.url is None:
            return None
        if conflicts := [name.replace("_", "-") for name, value in node_options.items() if value]:
            raise InvalidInput(
                f"{conflicts[0]}: this option needs a node that the devnet starts",
                hint="omit either this option or --node",
            )
        if block_time is not None and self.wallet is not None:
            raise InvalidInput(
                "block time: a devnet with --wallet mines no blocks", hint="omit one of them"
            )
        return self

    def save_to_folder(self, folder: Path) -> tuple[str, Path]:
        """Mark a devnet's folder. Returns the URL without a password, and the file of the login."""
        write_private(folder / MARKER, b"")
        if self.wallet is not None:
            write_private(folder / NO_MINING, b"")
        return move_login_to_file(self.url or "", self.cookie, folder / LOGIN)

    async def check_usable(self, node: Node, *, has_keys: bool) -> Chain:
        """Return the node's chain, if a new devnet can use the node, and can get coins there.

        Raises `NodeUnfit`, `Unavailable`, and `InvalidInput` if the wallet cannot pay.
        """
        chain = (
            await check_node_requirements(
                node, calls=_list_required_rpcs(can_mine=self.wallet is None)
            )
        ).chain
        has_option = {"--keys": has_keys, "--wallet": self.wallet is not None}
        if chain != REGTEST and (
            missing := [option for option in has_option if not has_option[option]]
        ):
            raise NodeUnfit(
                f"node {node.url}: it is on a signet, where a devnet needs {' and '.join(missing)}",
                hint="; ".join(SIGNET_HINTS[option] for option in missing),
            )
        if self.wallet is not None:
            await _check_wallet_balance(node, _load_or_create_account(self.wallet, chain))
        elif (sats := compute_faucet_rewards(height := await node.getblockcount())) < MIN_SATS:
            raise NodeUnfit(
                f"node {node.url}: its chain has no subsidy left: the {COINS} blocks after block "
                f"{height:,} would pay {format_amount(sats)}, and a devnet needs {MIN_SATS:,}",
                hint="let a wallet pay with --wallet FILE, or start a node with an empty -datadir",
            )
        return chain


def check_outside_folder(folder: Path, label: str, file: Path | str | None) -> None:
    """Raise `InvalidInput` if a user's file is in the folder of a new devnet."""
    if file and Path(file).expanduser().resolve().is_relative_to(folder.resolve()):
        raise InvalidInput(
            f"the {label} is in {folder}, which a new devnet empties",
            hint="use another name or folder for the devnet",
        )


def _list_required_rpcs(*, can_mine: bool) -> tuple[str, ...]:
    """The RPC calls that the faucet needs."""
    return ("scantxoutset", *(("generatetoaddress", "generatetodescriptor") if can_mine else ()))


def _load_or_create_account(wallet: Path | str, chain: Chain) -> Account:
    """Return the key in a wallet's file. If there is no such file, it is made."""
    path = Path(wallet).expanduser()
    return Account.load(path, chain) if path.exists() else Account.create(path, chain)


async def _check_wallet_balance(node: Node, account: Account) -> None:
    """Raise `InvalidInput` unless the wallet can pay for a devnet."""
    sats = sum(coin.sats for coin in await Faucet(node, account).scan_mature_coins())
    if sats < MIN_SATS:
        raise InvalidInput(
            f"wallet {account.name} has {format_amount(sats)} confirmed, "
            f"and a devnet needs {MIN_SATS:,}",
            hint=f"pay it, and try again after a block: bitcoin-cli -{account.chain.name} "
            f"sendtoaddress {account.address} {10 if account.chain == REGTEST else 0.05}",
        )


def create_wallet_faucet(node: Node, folder: Path, wallet: Path | str, chain: Chain) -> Faucet:
    """Return a faucet with the wallet's key, which is copied into the devnet's folder."""
    body = json.loads(Path(wallet).expanduser().read_bytes()) | {"name": Path(FAUCET).stem}
    write_private(folder / FAUCET, json.dumps(body).encode())
    return Faucet(node, Account.load(folder / FAUCET, chain), folder)


def compute_faucet_rewards(height: int) -> int:
    """Return the sats that a new faucet can spend, if it starts to mine after this height."""
    return sum(
        REWARD >> (block_height // HALVING)
        for block_height in range(height + 1, height + 1 + COINS)
    )


async def create_mining_faucet(node: Node, folder: Path, progress: Callable[[str], None]) -> Faucet:
    """Mine the coins of a new faucet."""
    if (sats := compute_faucet_rewards(await node.getblockcount())) < LOW_FUNDS_SATS:
        progress(f"the faucet gets only {format_amount(sats)}: rewards have halved on this chain")
    faucet = Faucet.create(node, folder)
    await faucet.mine(MATURITY + COINS)
    return faucet


async def recheck_node(file: NetworkFile, node: Node) -> None:
    """Raise `NodeUnfit` or `Unavailable` unless the node is still fit, and has the same chain."""
    network = Configuration.from_file(file.configuration).network
    calls = _list_required_rpcs(can_mine=not (file.folder / NO_MINING).exists())
    await check_node_requirements(node, NodeChain(network.chain), calls=calls)
    # The pinned header would not tell: all signets have the same first block.
    with contextlib.suppress(NodeError):
        if (await node.transaction_status(network.grail_outpoint.txid)).confirmations > 0:
            return
    raise NodeUnfit(
        f"node {node.url}: its chain lacks the first transaction of devnet {file.name}",
        hint="start the node with its earlier -datadir, or delete this devnet: "
        f"{format_delete_command(file.folder)}",
    )


def reject_if_users_node(folder: Path, operation: str) -> None:
    """Raise `NotOnThisNetwork` on the user's node, whose files `operation` would need."""
    if is_on_own_node(folder):
        raise NotOnThisNetwork(
            f"{operation} needs the node's files, and this devnet runs on your own node",
            hint="start a devnet without --node, or use grail.local()",
        )
