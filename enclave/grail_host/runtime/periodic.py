"""Runs a function at intervals. Errors are logged, and do not end the loop."""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Awaitable, Callable

from grail.errors import GrailError
from grail_host.runtime.enclave_client import choose_log_level

log = logging.getLogger("grail_host")


async def run_periodically(
    label: str, poll: Callable[[], Awaitable[float | None]], pause: float, *, spread: float = 0.0
) -> None:
    """Call `poll` until cancelled. An error that repeats is logged only once.

    `poll` may return the number of seconds until the next call. The default is `pause`. Each pause
    is extended by a random part, up to `spread` times the pause, so that the hosts do not all call
    at the same time.
    """
    last_error = ""
    while True:
        wait = pause
        try:
            wait = await poll() or pause
            last_error = ""
        except GrailError as exc:
            if str(exc) != last_error:
                last_error = str(exc)
                log.log(choose_log_level(exc), "%s: %s", label, last_error)
        except Exception:  # a bug: the host continues, and calls `poll` again
            log.exception("%s", label)
        await asyncio.sleep(wait * random.SystemRandom().uniform(1, 1 + spread))
