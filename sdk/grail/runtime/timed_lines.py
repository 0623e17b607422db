"""Begins every line of a process's output with the time, also the lines of a traceback."""

from __future__ import annotations

import io
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import TextIO


def timed(text: str) -> str:
    """Return the text with the local time, in ISO 8601, before each line."""
    now = time.strftime("%Y-%m-%dT%H:%M:%S%z")
    return "\n".join(f"{now} {line}" for line in text.split("\n"))


class TimedLines(io.TextIOBase):
    """Writes each line to another stream, with its time, as soon as the line is complete."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self._begun = ""

    def write(self, text: str) -> int:
        """Write the complete lines, and keep the rest."""
        lines, ended, self._begun = (self._begun + text).rpartition("\n")
        if ended:
            self._stream.write(timed(lines) + "\n")
            self._stream.flush()
        return len(text)

    def finish(self) -> None:
        """Write a last line that has no end."""
        if self._begun:
            self.write("\n")


@contextmanager
def timed_output() -> Iterator[None]:
    """Put times on standard output and standard error, around a program's `main`.

    An exception ends the process with its traceback and exit code 1, as it would without this.
    """
    out, err = TimedLines(sys.stdout), TimedLines(sys.stderr)
    with redirect_stdout(out), redirect_stderr(err):
        try:
            yield
        except Exception:  # noqa: BLE001 -- Python would print it later, without times
            sys.excepthook(*sys.exc_info())
            sys.exit(1)
        finally:
            out.finish()
            err.finish()
