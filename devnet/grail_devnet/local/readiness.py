"""Waits until restarted operators of a local network can sign."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable

from grail.errors import Unavailable
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.frames import ROSTER_VIEW, Frame
from grail.protocol.roster.shown import RosterShown
from grail_devnet.bootstrap.genesis import AGREE_SECONDS, all_alive
from grail_devnet.local.operators import LocalOperator

POLL_SECONDS = 0.02


async def wait_until_ready(
    operators: Iterable[LocalOperator], configuration: Configuration
) -> None:
    """Return when all running operators are in sync. Raises `Unavailable` after a timeout."""
    deadline = time.monotonic() + AGREE_SECONDS
    while (lagging := await _find_lagging_operator(operators, configuration)) is not None:
        if time.monotonic() > deadline:
            raise Unavailable(
                f"{lagging.name} runs, but is not ready to sign after {AGREE_SECONDS:.0f} s",
                hint=f'look for the cause in net.network.logs("{lagging.name}")',
            )
        await asyncio.sleep(POLL_SECONDS)


async def _find_lagging_operator(
    operators: Iterable[LocalOperator], configuration: Configuration
) -> LocalOperator | None:
    running = [operator for operator in operators if operator.is_running]
    needed_heartbeats = min(configuration.quorum, len(running))
    for operator in running:
        status = await operator.line.fetch_status()
        if status.epoch is None:  # its host has not shown it the roster on the chain yet
            return operator
        if configuration.attesting is not None:
            reply = await operator.line.ask(Frame(ROSTER_VIEW))
            if not all_alive(RosterShown.from_fields(reply.unwrap()), needed_heartbeats):
                return operator
    return None
