"""Mines a devnet's blocks at an interval: `grail devnet up --block-time 2`."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path

from grail.bitcoin.network import REGTEST
from grail.errors import GrailError, InvalidInput
from grail.node.node import Node
from grail.storage.network_file import NetworkFile
from grail.storage.private_files import read_private, write_private
from grail.storage.store import BLOCK_TIME_FILE, FAUCET
from grail.wallet.account import Account

MIN_SECONDS, MAX_SECONDS = 0.5, 86_400
"""Limits of the interval in seconds. The operators have to read each block."""

_MINING_TASKS: set[asyncio.Task[None]] = set()


def check_block_time(seconds: object) -> None:
    """Raise `InvalidInput` unless this is None, or a number of seconds within the limits."""
    if seconds is None:
        return
    if not isinstance(seconds, int | float) or not MIN_SECONDS <= seconds <= MAX_SECONDS:
        raise InvalidInput(
            f"block time: got {seconds!r:.40}, expected {MIN_SECONDS} to {MAX_SECONDS:,} seconds",
            hint="without a block time, only `grail devnet mine` and net.mine() mine blocks",
        )


def save_block_time(folder: Path, seconds: float | None) -> None:
    """Store the interval of a new devnet."""
    if seconds is not None:
        write_private(folder / BLOCK_TIME_FILE, str(float(seconds)).encode())


async def start_mining(file: NetworkFile) -> None:
    """Mine until this event loop ends, if the devnet has a block time."""
    with contextlib.suppress(ValueError):  # there is no block time
        seconds = float(read_private(file.folder / BLOCK_TIME_FILE) or b"")
        check_block_time(seconds)
        task = asyncio.create_task(_mine_forever(file, seconds))
        _MINING_TASKS.add(task)
        task.add_done_callback(_MINING_TASKS.discard)


async def _mine_forever(file: NetworkFile, interval: float) -> None:
    address = Account.load(file.folder / FAUCET, REGTEST).address
    async with Node(file.node_url, file.node_cookie) as node:
        while True:
            await asyncio.sleep(interval)
            with contextlib.suppress(GrailError):  # a test may have killed the node
                await node.generatetoaddress(1, address)
