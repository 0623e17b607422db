"""Checks the memory that a block of a test takes, including that of the crate."""

import re
from contextlib import contextmanager
from pathlib import Path

from harness.skips import lacks


def read_peak_kib():
    return int(re.search(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())[1])


def reset_peak():
    """Lower the process's peak to its current memory, as in proc(5). Return whether that worked."""
    try:
        Path("/proc/self/clear_refs").write_text("5")
    except OSError:
        return False
    return True


@contextmanager
def assert_memory_growth_below(mib):
    """Fail if resident memory grows by `mib` MiB at any time, whatever peak earlier tests had."""
    before = read_peak_kib() if reset_peak() else None
    yield
    if before is None:
        lacks("procfs", "this system cannot reset a process's peak memory")
    growth = (read_peak_kib() - before) / 1_024
    assert growth < mib, f"memory grew by {growth:.0f} MiB, expected less than {mib}"
