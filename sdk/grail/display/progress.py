"""Progress bars for long calls, in terminals and notebooks."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from grail.display.notebook import shell

DELAY = 0.4
"""Seconds before a progress bar appears, so that short calls show none."""

Step = Callable[[str], None]
"""A function that is called with the name of each step at its beginning."""


def say(text: str) -> None:
    """Print a line below the running cell, or else to stderr, so that it is also in a log."""
    (sys.stderr if shell() is None else sys.stdout).write(f"{text}\n")


class Showing:
    """A progress bar for terminals and notebooks. Call it at the beginning of each step."""

    def __init__(self, what: str, steps: int, *, shown: bool) -> None:
        self._what = what
        self._steps = steps
        self._done = -1
        self._readable_at = time.monotonic() + DELAY
        self._cell = CellLine() if shown and "ipykernel" in sys.modules else None
        self._bar: Any = None
        if shown and sys.stderr.isatty():
            from tqdm import tqdm  # type: ignore[import-untyped]  # it ships no types

            self._bar = tqdm(
                total=steps,
                desc=what,
                leave=False,
                delay=DELAY,
                bar_format="{l_bar}{bar}| {n_fmt}/{total_fmt}",
            )

    def __call__(self, step: str) -> None:
        """Begin the next step."""
        self._done += 1
        readable = time.monotonic() >= self._readable_at
        if self._bar is not None:
            if self._done:
                self._bar.update(1)
            self._bar.set_description(f"{self._what}: {step}", refresh=readable)
        if self._cell is not None and readable:
            self._cell.say(f"{self._what}: {step} ({self._done + 1} of {self._steps})")

    def close(self) -> None:
        """Remove the progress bar."""
        if self._bar is not None:
            self._bar.close()
        if self._cell is not None:
            self._cell.close()


class CellLine:
    """A line of text below a notebook's cell. It can be replaced, and disappears at the end.

    An ordinary progress bar would leave a line for each step in the saved notebook.
    """

    def __init__(self) -> None:
        self._handle: Any = None

    def say(self, text: str) -> None:
        """Show this text in place of the previous one."""
        shown = {"text/plain": text}
        if self._handle is None:
            from IPython.display import display

            self._handle = display(shown, raw=True, display_id=True)  # type: ignore[no-untyped-call]
        else:
            self._handle.update(shown, raw=True)

    def close(self) -> None:
        """Remove the line."""
        if self._handle is not None:
            self._handle.update({}, raw=True)


@contextmanager
def showing(what: str, steps: int, *, shown: bool) -> Iterator[Step]:
    """Show a progress bar during the `with` block."""
    bar = Showing(what, steps, shown=shown)
    try:
        yield bar
    finally:
        bar.close()


Transferred = Callable[[int, int], None]
"""A function that is called with the bytes that are done, and with the bytes in total."""


@contextmanager
def transferring(what: str, *, shown: bool) -> Iterator[Transferred]:
    """Show a progress bar for a download or an upload during the `with` block."""
    readable_at = time.monotonic() + DELAY
    cell = CellLine() if shown and "ipykernel" in sys.modules else None
    bar: Any = None
    if shown and sys.stderr.isatty():
        from tqdm import tqdm

        bar = tqdm(desc=what, leave=False, delay=DELAY, unit="B", unit_scale=True)

    def progress(done: int, total: int) -> None:
        if bar is not None:
            bar.total = total
            bar.update(done - bar.n)
        if cell is not None and time.monotonic() >= readable_at:
            filled = "█" * (20 * done // max(total, 1))
            cell.say(f"{what}: {filled:░<20} {done / 1e6:.1f} of {total / 1e6:.1f} MB")

    try:
        yield progress
    finally:
        for each in (bar, cell):
            if each is not None:
                each.close()
