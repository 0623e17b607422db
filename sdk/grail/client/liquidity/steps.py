"""Runs a computation that pauses after each trial run, so that a server can serve others."""

from __future__ import annotations

from collections.abc import Generator
from typing import cast

import anyio.lowlevel

type Steps[T] = Generator[None, None, T]
"""A computation that yields at each pause, and returns its result."""


def run_now[T](steps: Steps[T]) -> T:
    """Return the result without pausing."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return cast(T, end.value)


async def run_yielding[T](steps: Steps[T]) -> T:
    """Return the result, and let the event loop's other tasks run at each pause."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return cast(T, end.value)
        await anyio.lowlevel.checkpoint()
