"""A devnet on the user's regtest node: `grail devnet up --node URL`.

The devnet reads the node's chain, sends transactions and mines blocks. It never stops the node,
never touches the node's files, and never takes a block back.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from grail.bitcoin.network import REGTEST
from grail.display import amount
from grail.errors import InvalidInput, NodeUnfit, NotOnThisNetwork
from grail.node.node import Node
from grail.node.own_node import MARKER, NO_MINING, NodeChain, examine, is_on_own_node, keep_login
from grail.protocol.requests.configuration import Configuration
from grail.storage.network_file import NetworkFile
from grail.storage.private_files import write_private
from grail.storage.store import FAUCET
from grail.wallet.account import Account
from grail_devnet.bootstrap.faucet import COINS, MATURITY, Faucet

LOGIN = "node.login"
"""The file in a devnet's folder with the name and the password that the node's URL had."""

REWARD, HALVING = 5_000_000_000, 150
"""The reward of the first regtest blocks in sats, and the number of blocks until it halves."""

LEAST, PLENTY = 1_000_000, 1_000_000_000
"""Sats that the faucet needs to found a network, and sats below which the user gets a note."""


@dataclass(frozen=True, slots=True)
class UsersNode:
    """The user's node.

    - `cookie`: the file with its cookie, or with USER:PASSWORD.
    - `wallet`: the file of a key that pays for everything. The devnet then mines no block.
    """

    url: str | None = field(repr=False)
    cookie: Path | str | None = field(repr=False)
    wallet: Path | str | None

    def checked(self, folder: Path, block_time: float | None, **others: object) -> Self | None:
        """Return None without a `url`. `others` are the options for a node of the devnet's own.

        Raises `InvalidInput` if the options do not go together.
        """
        files = {"cookie": self.cookie, "wallet": self.wallet}
        for what, file in files.items():
            if file is not None and self.url is None:
                raise InvalidInput(f"got a {what}, but no node", hint="add --node URL")
            if file and Path(file).expanduser().resolve().is_relative_to(folder.resolve()):
                raise InvalidInput(
                    f"the {what} is in {folder}, which a new devnet empties",
                    hint="give the devnet another name or folder",
                )
        if self.url is None:
            return None
        if given := [name.replace("_", "-") for name, value in others.items() if value]:
            raise InvalidInput(
                f"{given[0]}: this option needs a node that the devnet starts",
                hint="leave out either this option or --node",
            )
        if block_time is not None and self.wallet is not None:
            raise InvalidInput(
                "block time: a devnet with --wallet mines no blocks", hint="leave out one of them"
            )
        return self

    def keep(self, folder: Path) -> tuple[str, Path]:
        """Mark a devnet's folder. Returns the URL without a password, and the file of the login."""
        write_private(folder / MARKER, b"")
        if self.wallet is not None:
            write_private(folder / NO_MINING, b"")
        return keep_login(self.url or "", self.cookie, folder / LOGIN)

    async def check(self, node: Node) -> None:
        """Raise unless a new devnet can use the node, and can get coins there.

        Raises `NodeUnfit`, `Unavailable`, and `InvalidInput` if the wallet cannot pay.
        """
        found = await examine(node, calls=_calls(mines=self.wallet is None))
        if found.chain != REGTEST:
            raise NodeUnfit(
                f"node {node.url}: it is on {found.chain.name}, but a devnet needs regtest",
                hint="found a network on a signet with `grail operator`: see docs/operators.md",
            )
        if self.wallet is not None:
            await _check_wallet(node, _account(self.wallet))
        elif (sats := rewards(height := await node.getblockcount())) < LEAST:
            raise NodeUnfit(
                f"node {node.url}: its chain has no subsidy left: the {COINS} blocks after block "
                f"{height:,} would pay {amount(sats)}, and a devnet needs {LEAST:,}",
                hint="let a wallet pay with --wallet FILE, or start a node with an empty -datadir",
            )


def _calls(*, mines: bool) -> tuple[str, ...]:
    """The RPC calls that the faucet needs."""
    return ("scantxoutset", *(("generatetoaddress", "generatetodescriptor") if mines else ()))


def _account(wallet: Path | str) -> Account:
    """Return the key in a wallet's file. If there is no such file, it is made."""
    path = Path(wallet).expanduser()
    return Account.load(path, REGTEST) if path.exists() else Account.create(path, REGTEST)


async def _check_wallet(node: Node, account: Account) -> None:
    """Raise `InvalidInput` unless the wallet can pay for a devnet."""
    sats = sum(coin.sats for coin in await Faucet(node, account).confirmed())
    if sats < LEAST:
        raise InvalidInput(
            f"wallet {account.name} has {amount(sats)} in blocks, and a devnet needs {LEAST:,}",
            hint=f"pay it, mine a block, and try again: bitcoin-cli -regtest sendtoaddress "
            f"{account.address} 10",
        )


def paying_faucet(node: Node, folder: Path, wallet: Path | str) -> Faucet:
    """Return a faucet with the wallet's key, which is copied into the devnet's folder."""
    body = json.loads(Path(wallet).expanduser().read_bytes()) | {"name": Path(FAUCET).stem}
    write_private(folder / FAUCET, json.dumps(body).encode())
    return Faucet(node, Account.load(folder / FAUCET, REGTEST), folder)


def rewards(height: int) -> int:
    """Return the sats that a new faucet can spend, if it starts to mine after this height."""
    return sum(REWARD >> (at // HALVING) for at in range(height + 1, height + 1 + COINS))


async def new_faucet(node: Node, folder: Path, progress: Callable[[str], None]) -> Faucet:
    """Mine the coins of a new faucet."""
    if (sats := rewards(await node.getblockcount())) < PLENTY:
        progress(f"the faucet gets only {amount(sats)}: rewards have halved on this chain")
    faucet = Faucet.create(node, folder)
    await faucet.mine(MATURITY + COINS)
    return faucet


async def check_again(file: NetworkFile, node: Node) -> None:
    """Raise `NodeUnfit` or `Unavailable` unless the node is still fit, and has the same chain."""
    await examine(
        node, NodeChain(REGTEST), calls=_calls(mines=not (file.folder / NO_MINING).exists())
    )
    pinned = Configuration.from_file(file.configuration).pinned
    is_long_enough = await node.getblockcount() >= pinned.height
    if not is_long_enough or await node.getblockhash(pinned.height) != pinned.header.hash:
        raise NodeUnfit(
            f"node {node.url}: its chain lacks block {pinned.height:,} of devnet {file.name}",
            hint="start the node with its earlier -datadir, or delete this devnet: "
            f"grail devnet down --name {file.name}",
        )


def refuse(folder: Path, what: str) -> None:
    """Raise `NotOnThisNetwork` if the devnet is on the user's node. `what` needs its files."""
    if is_on_own_node(folder):
        raise NotOnThisNetwork(
            f"{what} needs the node's files, and this devnet runs on your own node",
            hint="start a devnet without --node, or use grail.local()",
        )
