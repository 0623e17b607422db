"""Removes a network's containers after the process that started them has ended.

    python -m grail_devnet.backend.container_remover FOLDER

The process that started the containers holds the other end of this process's standard input. So the
input ends when that process ends. Most imports come after the wait, so that this process needs
little memory while it waits.
"""

import os
import signal
import sys
from pathlib import Path


def main() -> None:
    """Wait until standard input ends, then remove the remaining containers."""
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(signum, signal.SIG_IGN)  # this process has to outlive the one that it watches
    while os.read(sys.stdin.fileno(), 4_096):
        pass
    from grail_devnet.backend.container_engine import connect_to_engine
    from grail_devnet.backend.containers import remove_containers

    remove_containers(connect_to_engine(), Path(sys.argv[1]))


if __name__ == "__main__":
    main()
