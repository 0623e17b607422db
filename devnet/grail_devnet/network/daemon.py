"""Starts a manager as a daemon: a background process that owns a devnet."""

from __future__ import annotations

import contextlib
import json
import signal
import subprocess
from collections.abc import Callable, Sequence
from importlib import import_module

from grail.errors import InvalidInput, NodeUnfit, TooNew, Unavailable
from grail_devnet.backend.processes import build_module_command
from grail_devnet.network.progress import Notice, StepUpdate


def start_daemon(
    name: str, options: Sequence[str], progress: Callable[[str], None], secret: str = ""
) -> None:
    """Run `python -m grail_devnet`, and return when its network is ready. Raises its error.

    `secret` goes to its standard input, because other users can read a command line.
    """
    with subprocess.Popen(
        build_module_command("grail_devnet", "--name", name, *options),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
        text=True,
    ) as manager:
        try:
            assert manager.stdin is not None
            with contextlib.suppress(BrokenPipeError), manager.stdin:
                manager.stdin.write(secret)
            # The caller needs this module afterwards. Import it while the manager starts.
            import_module("grail_devnet.devnet")
            _wait_until_ready(manager, progress)
        except BaseException:
            with contextlib.suppress(ProcessLookupError):
                manager.send_signal(signal.SIGTERM)
            manager.wait()
            raise
        # The manager keeps running. This made-up return code keeps `Popen` from waiting for it.
        manager.returncode = 0


def _wait_until_ready(manager: subprocess.Popen[str], progress: Callable[[str], None]) -> None:
    """Show the manager's progress until its network is ready. Raises the manager's error."""
    assert manager.stdout is not None
    plain_lines: list[str] = []
    for line in manager.stdout:
        try:
            message = json.loads(line)
        except ValueError:
            plain_lines.append(line.rstrip())
            continue
        if "progress" in message:
            message_type = {"Notice": Notice, "StepUpdate": StepUpdate}.get(
                message.get("kind"), str
            )
            progress(message_type(message["progress"]))
        elif "ready" in message:
            return
        else:
            error_types = {
                error_type.__name__: error_type for error_type in (InvalidInput, NodeUnfit, TooNew)
            }
            raise error_types.get(message["error"], Unavailable)(
                message["message"], hint=message["hint"]
            )
    last_line = plain_lines[-1] if plain_lines else "it printed no message"
    raise Unavailable(f"the devnet's manager exited: {last_line}")
