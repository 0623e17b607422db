"""Progress bars for long calls, in terminals and notebooks."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext
from functools import cache
from typing import Any

from grail.display.notebook import get_ipython_shell

DELAY = 0.4
"""Seconds before a progress bar appears, so that short calls show none."""

STATUS_DELAY = 2.0
"""Seconds before the status of a job appears, which has no bar because its length is unknown."""

Step = Callable[[str], None]
"""A function that is called with the name of each step at its beginning."""


def ignore_step(_: str) -> None:
    """A `Step` that shows nothing."""


def _is_in_notebook() -> bool:
    # A script that runs notebooks imports ipykernel too, but has no shell.
    return "ipykernel" in sys.modules and get_ipython_shell() is not None


def is_interactive() -> bool:
    """Return whether a progress bar can be seen: in a terminal or a notebook."""
    return sys.stderr.isatty() or _is_in_notebook()


class Showing:
    """A progress bar for terminals and notebooks. Call it at the beginning of each step."""

    def __init__(self, what: str, steps: int, *, shown: bool) -> None:
        self._label = what
        self._steps = steps
        self._finished_steps = -1
        self._visible_from = time.monotonic() + DELAY
        self._cell = CellLine() if shown and _is_in_notebook() else None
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
        self._finished_steps += 1
        is_visible = time.monotonic() >= self._visible_from
        if self._bar is not None:
            if self._finished_steps:
                self._bar.update(1)
            self._bar.set_description(f"{self._label}: {step}", refresh=is_visible)
        if self._cell is not None and is_visible:
            self._cell.say(f"{self._label}: {step} ({self._finished_steps + 1} of {self._steps})")

    def show_wait(self, reason: str) -> None:
        """Show at once what the call waits for. This does not count as a step."""
        self._visible_from = 0  # the next step must replace this text
        if self._bar is not None:
            self._bar.delay = 0  # or else tqdm may not erase the bar at the end
            self._bar.set_description(f"{self._label}: {reason}")
        if self._cell is not None:
            self._cell.say(f"{self._label}: {reason}")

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
        mime_bundle = {"text/plain": text}
        if self._handle is None:
            from IPython.display import display

            self._handle = display(mime_bundle, raw=True, display_id=True)  # type: ignore[no-untyped-call]
        else:
            self._handle.update(mime_bundle, raw=True)

    def close(self) -> None:
        """Remove the line."""
        if self._handle is not None:
            self._handle.update({}, raw=True)


@contextmanager
def open_progress_bar(what: str, steps: int, *, shown: bool) -> Iterator[Showing]:
    """Show a progress bar during the `with` block."""
    bar = Showing(what, steps, shown=shown)
    try:
        yield bar
    finally:
        bar.close()


@contextmanager
def show_waiting_line(text: str) -> Iterator[None]:
    """Show a line at once in a terminal or a notebook, until the `with` block ends."""
    with _open_status_line() if is_interactive() else nullcontext(ignore_step) as show_text:
        show_text(text)
        yield


@contextmanager
def show_status(*, shown: bool = True) -> Iterator[Step]:
    """Show the current step of a long job in one line, until the `with` block ends."""
    visible_from = time.monotonic() + STATUS_DELAY
    with ExitStack() as stack:
        open_line = cache(lambda: stack.enter_context(_open_status_line()))

        def show_step(step: str) -> None:
            if time.monotonic() >= visible_from:
                open_line()(step)

        yield show_step if shown and is_interactive() else ignore_step


@contextmanager
def _open_status_line() -> Iterator[Step]:
    if _is_in_notebook():
        with closing(CellLine()) as line:
            yield line.say
    else:
        from tqdm import tqdm

        with tqdm(leave=False, bar_format="{desc}") as bar:
            yield bar.set_description_str


TransferCallback = Callable[[int, int], None]
"""A function that is called with the bytes that are done, and with the bytes in total."""


@contextmanager
def show_transfer_progress(label: str, *, visible: bool) -> Iterator[TransferCallback]:
    """Show a progress bar for a download or an upload during the `with` block."""
    visible_from = time.monotonic() + DELAY
    cell = CellLine() if visible and _is_in_notebook() else None
    bar: Any = None
    if visible and sys.stderr.isatty():
        from tqdm import tqdm

        bar = tqdm(desc=label, leave=False, delay=DELAY, unit="B", unit_scale=True)

    def report_progress(done_bytes: int, total: int) -> None:
        if bar is not None:
            bar.total = total
            bar.update(done_bytes - bar.n)
        if cell is not None and time.monotonic() >= visible_from:
            blocks = "█" * (20 * done_bytes // max(total, 1))
            cell.say(f"{label}: {blocks:░<20} {done_bytes / 1e6:.1f} of {total / 1e6:.1f} MB")

    try:
        yield report_progress
    finally:
        for widget in (bar, cell):
            if widget is not None:
                widget.close()
