"""An event loop that runs in the caller's thread, for a Python without threads.

The loop runs only while a blocking call waits for it. It has timers, but no sockets.
"""

from __future__ import annotations

import asyncio
import inspect
import math
import time
from collections.abc import Callable
from typing import Any

from grail.browser import run_sync_inline

IDLE_SECONDS = 0.05
"""Maximum number of seconds that the loop sleeps at a time."""

CLOSING_SECONDS = 5.0
"""Maximum number of seconds that `end` waits for cancelled tasks."""

_sleep = inspect.unwrap(time.sleep)  # Pyodide's wrapper would run the browser's loop inside ours


class _TimerOnlySelector:
    """A selector without files."""

    def select(self, timeout: float | None) -> list[object]:
        if timeout != 0:
            _sleep(min(timeout or IDLE_SECONDS, IDLE_SECONDS))
        return []


class InPlaceLoop(asyncio.BaseEventLoop):
    """An event loop that can run inside a task of another loop, such as a notebook's cell."""

    _selector = _TimerOnlySelector()
    _is_done: Callable[[], bool]

    def run_until(self, is_done: Callable[[], bool], timeout: float = math.inf) -> None:
        """Run the loop until `is_done()`, or for this many seconds."""
        deadline = self.time() + timeout
        self._is_done = lambda: is_done() or self.time() > deadline
        # asyncio allows one loop and one task in a thread, so the outer ones step aside.
        outer_loop = asyncio._get_running_loop()  # noqa: SLF001
        task = None if outer_loop is None else asyncio.current_task(outer_loop)
        if outer_loop and task:
            asyncio._leave_task(outer_loop, task)  # noqa: SLF001
        asyncio._set_running_loop(None)  # noqa: SLF001
        try:
            self.run_forever()
        finally:
            asyncio._set_running_loop(outer_loop)  # noqa: SLF001
            if outer_loop and task:
                asyncio._enter_task(outer_loop, task)  # noqa: SLF001

    def end(self) -> None:
        """Cancel all tasks, and close the loop unless the caller runs inside it."""
        for task in asyncio.all_tasks(self):
            task.cancel()
        if not self.is_running():
            self.run_until(lambda: not asyncio.all_tasks(self), CLOSING_SECONDS)
            self.close()

    def run_in_executor(self, _executor: Any, func: Any, *args: Any) -> Any:  # type: ignore[override]
        """Run the function as a task of the loop."""
        return self.create_task(run_sync_inline(func, *args))

    def _run_once(self) -> None:
        if self._is_done():
            self.stop()
        super()._run_once()  # type: ignore[misc]

    def _process_events(self, _events: object) -> None:
        """Do nothing, because there are no files."""

    def _write_to_self(self) -> None:
        """Do nothing, because no other thread wakes the loop."""
