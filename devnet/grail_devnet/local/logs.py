"""Separates the operators' log messages from those of the user's program, in the same process."""

from __future__ import annotations

import contextlib
import logging
from collections import deque
from collections.abc import Iterator
from contextvars import ContextVar

from grail.runtime.timed_lines import timed

KEPT = 1_000
"""Maximum number of lines in each operator's log. The oldest lines are dropped first."""

LogLines = deque[str]

_CURRENT_LOG: ContextVar[LogLines | None] = ContextVar("operator's log", default=None)


class _OperatorLogFilter(logging.Filter):
    """Moves operators' messages from the process's log into the operators' own logs."""

    def filter(self, record: logging.LogRecord) -> bool:
        lines = _CURRENT_LOG.get()
        if lines is None:
            return True
        text = f"{record.levelname} {record.name}: {record.getMessage()}"
        if record.exc_info:
            text += "\n" + logging.Formatter().formatException(record.exc_info)
        lines.append(timed(text))
        return False


_LOG_FILTER = _OperatorLogFilter()


def new_log() -> LogLines:
    """Return an empty log for an operator."""
    log = logging.getLogger("grail_host")
    log.addFilter(_LOG_FILTER)  # adding it again does nothing
    log.setLevel(logging.INFO)
    return deque(maxlen=KEPT)


@contextlib.contextmanager
def writing_to(lines: LogLines) -> Iterator[None]:
    """Write hosts' log messages to `lines` during the `with` block.

    This also applies to tasks that are started in the block.
    """
    token = _CURRENT_LOG.set(lines)
    try:
        yield
    finally:
        _CURRENT_LOG.reset(token)
