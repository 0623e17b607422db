"""Runs a host's longer work in a thread, so that its event loop is not blocked."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

MAX_INLINE_BYTES = 1 << 15
"""Maximum number of bytes to parse in the event loop. Switching threads would take as long."""


async def off_loop[**P, T](size: int, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    """Return the result of `work`, which reads `size` bytes. Raises what `work` raises."""
    if size <= MAX_INLINE_BYTES:
        return work(*args, **kwargs)
    return await asyncio.to_thread(work, *args, **kwargs)
