"""Waits until the enclaves of a restarted devnet have read the chain's headers and rosters."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress

import anyio

from grail.errors import GrailError
from grail.node.node import Node
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.frames import STATUS, Frame, Status
from grail.storage.network_file import NetworkFile
from grail.types import OutPoint, XOnlyKey
from grail_devnet.network import clusters
from grail_devnet.network.progress import StepUpdate

STALL_SECONDS = 60.0
"""The wait ends if no enclave has made progress for this long."""

POLL_SECONDS = 0.1


def find_keys_behind(
    keys: Collection[XOnlyKey],
    statuses: Mapping[XOnlyKey, Status],
    height: int,
    current_outpoints: Collection[OutPoint | None],
) -> set[XOnlyKey]:
    """Return the members whose enclaves lack headers up to `height`, or the newest final roster.

    `current_outpoints` are the values of `Status.port` that no final transaction has replaced.
    Until an enclave knows that roster, each operator may be a member.
    """
    current = {key: status for key, status in statuses.items() if status.port in current_outpoints}
    members = {key for status in current.values() for key in status.keys} or set(keys)
    caught_up = {key for key, status in current.items() if status.best.height >= height}
    return (members & set(keys)) - caught_up


async def wait_until_caught_up(
    file: NetworkFile, node: Node, configuration: Configuration, progress: Callable[[str], None]
) -> tuple[list[str], bool]:
    """Wait while the enclaves read the chain.

    Returns the names of the operators that are stuck, and whether the chain has a final roster.
    """
    height = await node.getblockcount()
    keys = [operator.key for operator in file.operators]
    is_current: dict[OutPoint | None, bool] = {}
    seen_positions = set[tuple[XOnlyKey, int, int | None]]()
    deadline = anyio.current_time() + STALL_SECONDS
    while True:
        statuses = await _fetch_statuses(file)
        for outpoint in {status.port for status in statuses.values()} - is_current.keys():
            # Before the deploy, an enclave waits for the spend of the grail outpoint.
            awaited = outpoint or configuration.network.grail_outpoint
            is_current[outpoint] = not await _has_final_spend(node, awaited, configuration)
        current_outpoints = [outpoint for outpoint in is_current if is_current[outpoint]]
        behind = find_keys_behind(keys, statuses, height, current_outpoints)
        positions = {
            (key, min(status.best.height, height), status.epoch) for key, status in statuses.items()
        }
        if behind and not positions <= seen_positions:
            seen_positions |= positions
            deadline = anyio.current_time() + STALL_SECONDS
            lowest = min(enclave_height for _, enclave_height, _ in positions)
            progress(StepUpdate(f"the operators have read {lowest:,} of {height:,} blocks"))
        if not behind or anyio.current_time() > deadline:
            return sorted(map(file.get_operator_name, behind)), None not in current_outpoints
        await anyio.sleep(POLL_SECONDS)


async def _fetch_statuses(file: NetworkFile) -> dict[XOnlyKey, Status]:
    statuses = {}
    for operator in file.operators:
        with suppress(GrailError):  # a standby may be taking over
            reply = await clusters.open_socket_transport([operator]).ask(0, Frame(STATUS))
            statuses[operator.key] = Status.from_fields(reply.unwrap())
    return statuses


async def _has_final_spend(node: Node, outpoint: OutPoint, configuration: Configuration) -> bool:
    """Whether a transaction spends this output, and is deep enough for hosts to report it."""
    if await node.gettxout(outpoint, mempool=False) is not None:
        return False
    height = await node.getblockcount()
    recent_blocks = await node.blocks(height - configuration.network.k + 2, height)
    recent_inputs = (txin for _, txs in recent_blocks for tx in txs for txin in tx.inputs)
    return all(txin.outpoint != outpoint for txin in recent_inputs)
