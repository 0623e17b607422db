"""A devnet on the user's regtest node: `grail devnet up --node URL`.

The devnet reads the node's chain, sends transactions and mines blocks. It never stops the node,
never touches the node's files, and never takes a block back.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from grail.bitcoin.network import REGTEST
from grail.display import amount
from grail.errors import InvalidInput, NodeUnfit, NotOnThisNetwork
from grail.node.node import Node
from grail.node.own_node import MARKER, NodeChain, examine, is_on_own_node, keep_login
from grail.protocol.requests.configuration import Configuration
from grail.storage.network_file import NetworkFile
from grail.storage.private_files import write_private
from grail_devnet.bootstrap.faucet import COINS, MATURITY, Faucet

CALLS = ("generatetoaddress", "generatetodescriptor", "scantxoutset")
"""The RPC calls that the faucet needs."""

LOGIN = "node.login"
"""The file in a devnet's folder with the name and the password that the node's URL had."""

REWARD, HALVING = 5_000_000_000, 150
"""The reward of the first regtest blocks in sats, and the number of blocks until it halves."""

LEAST, PLENTY = 1_000_000, 1_000_000_000
"""Sats that the faucet needs to found a network, and sats below which the user gets a note."""


@dataclass(frozen=True, slots=True)
class UsersNode:
    """The URL of the user's node, and the file with its cookie or with USER:PASSWORD."""

    url: str = field(repr=False)
    cookie: Path | str | None

    @classmethod
    def of(
        cls, url: str | None, cookie: Path | str | None, folder: Path, **others: object
    ) -> UsersNode | None:
        """Return None without a `url`. `others` are the options for a node of the devnet's own.

        Raises `InvalidInput` if the options do not go together.
        """
        if url is None:
            if cookie is not None:
                raise InvalidInput("got a cookie, but no node", hint="add --node URL")
            return None
        if given := [name.replace("_", "-") for name, value in others.items() if value]:
            raise InvalidInput(
                f"{given[0]}: this option needs a node that the devnet starts",
                hint="leave out either this option or --node",
            )
        if cookie and Path(cookie).expanduser().resolve().is_relative_to(folder.resolve()):
            raise InvalidInput(
                f"the node's cookie is in {folder}, which a new devnet empties",
                hint="give the devnet another name or folder",
            )
        return cls(url, cookie)

    def keep(self, folder: Path) -> tuple[str, Path]:
        """Mark a devnet's folder. Returns the URL without a password, and the file of the login."""
        write_private(folder / MARKER, b"")
        return keep_login(self.url, self.cookie, folder / LOGIN)


async def check(node: Node) -> None:
    """Raise `NodeUnfit` or `Unavailable` unless a new devnet can use the node and mine coins."""
    found = await examine(node, calls=CALLS)
    if found.chain != REGTEST:
        raise NodeUnfit(
            f"node {node.url}: it is on {found}, but a devnet needs regtest",
            hint="found a network on a signet with `grail operator`: see docs/operators.md",
        )
    height = await node.getblockcount()
    if (sats := rewards(height)) < LEAST:
        raise NodeUnfit(
            f"node {node.url}: its chain has no subsidy left: the {COINS} blocks after block "
            f"{height:,} would pay {amount(sats)}, and a devnet needs {LEAST:,}",
            hint=f"rewards halve every {HALVING} blocks: start a node with an empty -datadir",
        )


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
    await examine(node, NodeChain(REGTEST), calls=CALLS)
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
