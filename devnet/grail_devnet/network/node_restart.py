"""Stops a devnet's Bitcoin node, starts it again with its chain, and reports lost blocks.

bitcoind saves its block index only once an hour, and when it ends normally. After any other end, it
has to reindex its block files, because it has no peers that could send the blocks.
"""

from __future__ import annotations

import re
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from grail.errors import InvalidInput, NodeError, Unavailable
from grail.node.node import NOT_FOUND, Node
from grail.storage.network_file import NetworkFile
from grail.types import BlockHash
from grail_devnet.backend import bitcoind_process
from grail_devnet.backend.bitcoind_process import NAME, PROCESS
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.bitcoin_core.bitcoind_binary import Progress
from grail_devnet.network.peers import resume_peer_port
from grail_devnet.network.progress import Notice, StepUpdate
from grail_devnet.network.state import StateFolder

FLUSH_SECONDS = 20.0
"""Seconds in which the node has to save its state after SIGTERM. After that, it is killed."""

LOG_TAIL_BYTES = 1 << 20
"""How much of the node's log is searched for its last height."""

_LOGGED_HEIGHT = re.compile(r"(?:UpdateTip: new best|hashBestChain)=\w+ height=(\d+) ")


def stop_cleanly(backend: ProcessBackend) -> None:
    """End all processes of a running devnet, and record whether its node has saved its state."""
    processes = {process.name: process for process in backend.list_processes()}
    node = processes.pop(PROCESS, None)
    if node is None:  # it is the user's own
        return
    deadline = time.monotonic() + FLUSH_SECONDS
    node.signal(signal.SIGCONT)
    was_alive = node.signal(signal.SIGTERM)
    backend.stop(processes)
    while was_alive and backend.get_exit_code(PROCESS) is None and time.monotonic() < deadline:
        time.sleep(0.01)
    if backend.get_exit_code(PROCESS) == 0:
        with suppress(OSError):  # without the marker, the next start only takes longer
            StateFolder(backend.folder).node_flushed.touch(mode=0o600)


async def resume_node(
    file: NetworkFile, backend: ProcessBackend, node: Node, binary: Path, progress: Progress
) -> None:
    """Start the node of a devnet that has ended. Raises `Unavailable`."""
    folder = StateFolder(file.folder)
    port = int(file.node_url.rpartition(":")[2])
    logged_heights = _LOGGED_HEIGHT.findall(_read_log_tail(backend, LOG_TAIL_BYTES))
    old_height = int(logged_heights[-1]) if logged_heights else 0
    peer_port = resume_peer_port(file, progress)

    async def start(*, reindex: bool) -> int:
        command = bitcoind_process.build_command(
            binary, folder.node, port, again=reindex, peer_port=peer_port
        )
        launch = partial(backend.start, NAME, {NAME: command})
        await start_node_again(backend, node, launch, progress)
        return await node.getblockcount()

    # An earlier version leaves the marker in place, but its killed node leaves a pid file.
    is_clean = folder.node_flushed.exists() and not bitcoind_process.pid_file(folder.node).exists()
    folder.node_flushed.unlink(missing_ok=True)
    height = None
    if is_clean:
        with suppress(Unavailable):  # a reindex may repair the files, or else raises this again
            height = await start(reindex=False)
    if height is None or height < old_height:
        with suppress(InvalidInput):  # no process was started
            backend.kill(PROCESS)
        height = await start(reindex=True)
    stale_files = await _find_stale_host_files(folder, node)
    if height < old_height or stale_files:
        progress(_format_lost_blocks(file.name, height, old_height))
    for path in stale_files:  # or else a standby's file would report the same loss at each start
        path.unlink()


async def start_node_again(
    backend: ProcessBackend,
    node: Node,
    start: Callable[[], None],
    progress: Progress = lambda _: None,
) -> None:
    """Start the Bitcoin node by calling `start`, and return when the node has its old chain."""

    def read_last_output() -> str:
        backend.check_runs(PROCESS)
        return _read_log_tail(backend, 500)

    def report_height(height: int, total: int) -> None:
        progress(StepUpdate(f"{NAME} has read {height:,} of {total:,} blocks"))

    start()
    await bitcoind_process.wait_until_up(node, backend)
    await bitcoind_process.wait_until_whole(node, read_last_output, report_height=report_height)


def _read_log_tail(backend: ProcessBackend, size: int) -> str:
    log = backend.folder / "logs" / f"{NAME}.{NAME}.log"
    with suppress(FileNotFoundError), log.open("rb") as file:
        file.seek(max(log.stat().st_size - size, 0))
        return file.read().decode("utf-8", "replace")
    return ""


async def _find_stale_host_files(folder: StateFolder, node: Node) -> list[Path]:
    """Return the hosts' notes of their last block, if the node lacks that block.

    They show a loss even if a power cut has also shortened the node's log.
    """
    stale_files = []
    for path in folder.path.glob("hosts/*.apps/kept/last-block"):
        try:
            await node.getblockheader(BlockHash(path.read_bytes()))
        except InvalidInput:  # the file is damaged
            continue
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            stale_files.append(path)
    return stale_files


def _format_lost_blocks(name: str, height: int, old_height: int) -> Notice:
    count = old_height - height
    if count > 0:
        loss = f"{count:,} of its {old_height:,} blocks"
        blocks = str(count + 1)
    else:
        loss = "an unknown number of blocks"
        blocks = "BLOCKS"
    return Notice(
        f"devnet {name} has lost {loss}, as after a power cut: its height is {height:,} now. "
        "Its wallets send their transactions again; other programs have to do so themselves. "
        "Operators may reject calls until the chain is longer than before: "
        f"`grail devnet mine {blocks} --name {name}`"
    )
