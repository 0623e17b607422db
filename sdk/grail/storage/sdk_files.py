"""Detects that the SDK's files have changed under a running process.

After `git pull` or `pip install` under an open notebook, the process runs the old code of the
modules that it had imported, and the new code of the others. A cache whose keys are hashes of the
files must not pass the results of such a process on to other processes.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from pathlib import Path


def has_changed_since_import(files: Iterable[Path]) -> bool:
    """Return whether any of these files may differ from the code that this process has loaded."""
    # The package has the time, because this module may be loaded long after the others.
    import_time = sys.modules["grail"]._IMPORT_TIME_NS  # noqa: SLF001
    try:
        return any(_read_change_time(path) > import_time for path in files)
    except FileNotFoundError:
        return True


def _read_change_time(path: Path) -> int:
    stat = path.stat()
    if sys.platform == "win32":  # there, ctime is the time of creation
        return max(stat.st_ctime_ns, stat.st_mtime_ns)
    return stat.st_ctime_ns  # an installer can restore a file's mtime, but not its ctime
