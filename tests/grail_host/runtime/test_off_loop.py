"""Short work runs at once, long work in a thread, and both raise what the work raises."""

from __future__ import annotations

import asyncio
import threading

import pytest

from grail.errors import InvalidInput
from grail_host.runtime.off_loop import MAX_INLINE_BYTES, off_loop


def refuse(_: str) -> None:
    raise InvalidInput("no")


@pytest.mark.parametrize(
    ("size", "here"), [(0, True), (MAX_INLINE_BYTES, True), (MAX_INLINE_BYTES + 1, False)]
)
def test_only_long_work_runs_in_a_thread(size: int, here: bool) -> None:
    async def thread() -> int:
        with pytest.raises(InvalidInput):
            await off_loop(size, refuse, "request")
        return await off_loop(size, threading.get_ident)

    assert (asyncio.run(thread()) == threading.get_ident()) == here
