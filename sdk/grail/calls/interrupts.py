"""Ctrl-C and other signals, where Windows differs from Linux and macOS."""

from __future__ import annotations

import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager

MAX_WAIT_SECONDS = 0.1 if sys.platform == "win32" else None
"""The timeout for one wait on a lock, a queue or a future. On Windows, Ctrl-C does not interrupt
such a wait, so the main thread must wait in a loop."""

if sys.platform == "win32":
    STOP_SIGNALS = signal.SIGBREAK, signal.SIGINT

    @contextmanager
    def interrupt_after(seconds: int) -> Iterator[None]:
        """Send Ctrl-C to this process alone, if the block takes longer than this."""
        timer = threading.Timer(seconds, signal.raise_signal, [signal.SIGINT])
        timer.start()
        try:
            yield
        finally:
            timer.cancel()

else:
    STOP_SIGNALS = signal.SIGTERM, signal.SIGINT

    @contextmanager
    def interrupt_after(seconds: int) -> Iterator[None]:
        """Raise `KeyboardInterrupt` in the main thread, if the block takes longer than this."""
        old_handler = signal.signal(signal.SIGALRM, signal.default_int_handler)
        signal.alarm(seconds)
        try:
            yield
        finally:
            signal.alarm(0)
            signal.signal(signal.SIGALRM, old_handler)


def wait_for_interrupt() -> None:
    """Wait until Ctrl-C raises `KeyboardInterrupt`."""
    never_set = threading.Event()
    while not never_set.wait(MAX_WAIT_SECONDS):
        pass
