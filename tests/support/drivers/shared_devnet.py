"""Runs `grail devnet share`."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from grail_devnet.devnet import Devnet


@contextmanager
def shared(devnet: Devnet, address: str, port: int = 8765) -> Iterator[str]:
    """Share a network, as a teacher does, and give the line that it prints. Ctrl-C ends it."""
    command = [sys.executable, "-c", "from grail.cli import main; main()", "devnet", "share"]
    command += ["--name", devnet.name, "--address", address, "--port", str(port)]
    env = {**os.environ, "XDG_STATE_HOME": str(devnet.file.folder.parents[2])}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, **pipes, text=True, env=env) as share:
        try:
            assert share.stdout is not None
            told = "".join(share.stdout.readline() for _ in range(3))
            [found] = re.findall(r'join\("(.+?)"', told)
            yield found
        finally:
            share.send_signal(signal.SIGINT)
        assert share.stderr is not None
        assert "the class is over" in (said := share.stderr.read())
        assert "paid" not in said
        assert share.wait() == 0
