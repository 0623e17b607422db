"""Old names of `grail_devnet`."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import anyio

from grail.errors import GrailError, Unavailable
from grail.node.node import Node
from grail.payments.session import Session
from grail.protocol.requests.frames import STATUS, Frame, Reply, Status
from grail.protocol.rounds.messages import Refusal
from grail.quorum.transport import Transport
from grail.types import OutPoint, TxOut
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail_devnet.backend import bitcoind_process
from grail_devnet.backend.bitcoind_process import START_SECONDS
from grail_devnet.bitcoin_core import bitcoind_binary
from grail_devnet.bitcoin_core.node_release import URL
from grail_host.runtime.enclave_client import SocketClient

BEHIND = frozenset({"NotConfirmed", "ViewStale"})
LAG_SECONDS, LAG_PAUSE, PATIENCE, UNLIMITED = 60.0, 0.1, 30.0, 10**15


def verified(session: Session, frame: Frame, operator: int, reply: Reply) -> Refusal:
    """The refusal in a reply, after a check of the operator's signature."""
    if reply.refusal is None:
        raise GrailError(f"operator {operator} did not refuse")
    key = session.context().roster.keys[operator]
    reply.refusal.verify(session.network.id, key, frame.subject)
    return reply.refusal


async def ask_raw(socket: Path, frame: bytes, seconds: float = 30) -> bytes:
    """An enclave's reply to any bytes."""
    line = SocketClient(socket, seconds=seconds)
    try:
        return await line.ask_raw(frame)
    finally:
        await line.aclose()


async def statuses(transport: Transport, operators: int) -> list[Status]:
    """The status of each enclave."""
    replies = [await transport.ask(operator, Frame(STATUS)) for operator in range(operators)]
    return [Status.from_fields(reply.unwrap()) for reply in replies]


def find(progress: Callable[[str], None] = lambda _: None, *, release_url: str = URL) -> Path:
    """The path of a suitable bitcoind."""
    found = bitcoind_binary.from_environment() or bitcoind_binary.on_path(progress)
    return found or bitcoind_binary.made(progress, release_url=release_url)


def free_ports(count: int) -> list[int]:
    """Different ports of 127.0.0.1 that were free a moment ago."""
    with bitcoind_process.free_ports(count) as ports:
        return ports


async def check_fit(node: Node, binary: Path, funder: Account, coin: OutPoint, held: TxOut) -> None:
    """Raise `NodeUnfit` unless the node relays a spell."""
    await bitcoind_process.check_fit(node, binary, funder, Coin(coin, held))


async def wait_until_up(
    node: Node,
    exit_code: Callable[[], int | None],
    logs: Callable[[], str],
    seconds: float = START_SECONDS,
) -> None:
    """Return when the node answers."""
    backend = SimpleNamespace(exit_code=lambda _: exit_code(), logs=lambda _: logs(), folder=None)
    await _within(seconds, bitcoind_process.wait_until_up, node, cast("Any", backend))


async def wait_until_whole(
    node: Node, log: Callable[[], str], seconds: float = START_SECONDS
) -> None:
    """Return when a restarted node has read its blocks again."""
    await _within(seconds, bitcoind_process.wait_until_whole, node, log)


async def _within(seconds: float, wait: Callable[..., Any], *arguments: object) -> None:
    """Wait for `seconds`, whether that is more or less than the function's own timeout."""
    with anyio.move_on_after(seconds):
        while True:
            begun = time.monotonic()
            try:
                await wait(*arguments)
            except Unavailable:
                if time.monotonic() - begun < START_SECONDS:
                    raise
            else:
                return
    raise Unavailable(f"{bitcoind_process.NAME} was not ready within {seconds:.0f} s")


def answer(module: Any, raw: bytes) -> Any:
    """The answer of an emulated security module."""
    return module.answer(raw)
