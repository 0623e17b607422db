"""Runs a function at intervals. Errors are logged, and do not end the loop."""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Awaitable, Callable
from contextlib import suppress

from grail.errors import GrailError
from grail_host.runtime.enclave_client import choose_log_level

log = logging.getLogger("grail_host")


class ChangeSignal:
    """Wakes a host's idle loops when the chain or the enclave's status has changed."""

    def __init__(self) -> None:
        self.version = 0
        self._condition = asyncio.Condition()

    async def notify(self, *, has_changed: bool = True) -> None:
        """Wake all waiting loops after a change, and otherwise those that have work."""
        async with self._condition:
            if has_changed:
                self.version += 1
            self._condition.notify_all()

    async def wait(self, version: int, has_work: Callable[[], bool] = lambda: False) -> None:
        """Return after a change since `version`, or when `has_work` is true at a `notify`."""
        async with self._condition:
            await self._condition.wait_for(lambda: self.version != version or has_work())


async def run_periodically(
    label: str,
    poll: Callable[[], Awaitable[float | None]],
    pause: float,
    *,
    spread: float = 0.0,
    changes: ChangeSignal | None = None,
    has_work: Callable[[], bool] = lambda: False,
) -> None:
    """Call `poll` until cancelled. An error that repeats is logged only once.

    `poll` may return the number of seconds until the next call. The default is `pause`. Each pause
    is extended by a random part, up to `spread` times the pause, so that the hosts do not all call
    at the same time.

    With `changes`, the next call also waits for a change, unless `has_work` returns True. A failed
    call is always repeated, at once if something changes.
    """
    last_error = ""
    while True:
        wait = pause
        has_failed = True
        version = changes.version if changes else 0  # a change during the call must not be lost
        try:
            wait = await poll() or pause
            has_failed = False
            last_error = ""
        except GrailError as exc:
            if str(exc) != last_error:
                last_error = str(exc)
                log.log(choose_log_level(exc), "%s: %s", label, last_error)
        except Exception:  # a bug: the host continues, and calls `poll` again
            log.exception("%s", label)
        wait *= random.SystemRandom().uniform(1, 1 + spread)
        if changes is None:
            await asyncio.sleep(wait)
        elif has_failed:
            with suppress(TimeoutError):
                async with asyncio.timeout(wait):
                    await changes.wait(version)
        else:
            await asyncio.sleep(wait)
            await changes.wait(version, has_work)
