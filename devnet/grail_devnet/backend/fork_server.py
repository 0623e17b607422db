"""Starts hosts and security modules by forking a process that has already imported their code.

The import of a host's code takes half a second of processor time and 20 MB of memory, and a network
has sixteen hosts. `python -m grail_devnet.backend.fork_server FD` imports the code only once. FD is
a socket for messages in JSON:

    request   {"module": NAME, "arguments": [...], "log": PATH}   what to run, and where it writes
    replies   {"started": PID}, later {"ended": PID, "code": -9}

After a SIGTERM, the fork server waits until its last child has ended. When the process that runs
the devnet (the manager) ends, the fork server ends at once, and the kernel kills the fork server's
children. Enclaves run from a measured image, so another process forks them (`forked_enclaves`).
"""

from __future__ import annotations

import gc
import json
import os
import select
import signal
import socket
import subprocess
import sys
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from grail.errors import Unavailable
from grail_devnet.backend.kernel_calls import pidfd_open
from grail_enclave.system.hardening import end_with_parent

NAME = "fork-server"
"""Name of the fork server in the list of processes and in the status."""

NSM = "grail_devnet.nsm"
"""The Python module that emulates the enclaves' security modules."""

START_SECONDS = 60.0
"""Timeout in seconds for the start of a child, including the fork server's own imports."""

_MAX_MESSAGE_BYTES = 65_536


class AdoptedProcess(ABC):
    """A process that another program started. It can be used like a `subprocess.Popen`."""

    pid: int

    @abstractmethod
    def poll(self) -> int | None:
        """Return the exit code, negative for a signal, or None while the process runs."""

    def wait(self, timeout: float) -> int:
        """Wait for the process to end, and return its exit code.

        Raises `subprocess.TimeoutExpired`.
        """
        deadline = time.monotonic() + timeout
        while (code := self.poll()) is None:
            if time.monotonic() > deadline:
                raise subprocess.TimeoutExpired(f"process {self.pid}", timeout)
            time.sleep(0.005)
        return code


type ChildProcess = AdoptedProcess | subprocess.Popen[bytes]


@dataclass(frozen=True, slots=True)
class Hosted:
    """A command for the fork server: the module `grail_host` or `NSM`, and its arguments."""

    arguments: tuple[str, ...]
    module: str = "grail_host"


class ForkServer:
    """The manager's connection to the fork server. `process` is the fork server's own process."""

    def __init__(self, process: ChildProcess, channel: socket.socket) -> None:
        self.process = process
        self._channel = channel
        self._codes: dict[int, int] = {}
        self._lock = threading.Lock()

    def spawn(self, host: Hosted, log: Path) -> ForkedHost:
        """Start a process that writes to `log`. Raises `Unavailable` if the fork server died."""
        request = json.dumps(asdict(host) | {"log": str(log)}).encode()
        deadline = time.monotonic() + START_SECONDS
        with self._lock:
            try:
                self._channel.send(request)
            except OSError as exc:
                raise Unavailable(f"the hosts' fork server is unreachable: {exc.strerror}") from exc
            while (seconds_left := deadline - time.monotonic()) > 0:
                message = self._receive_message(seconds_left)
                if message is not None and "started" in message:
                    return ForkedHost(self, int(message["started"]))
                if self.process.poll() is not None:
                    break
        raise Unavailable(f"the fork server started no host (exit code {self.process.poll()})")

    def code(self, pid: int) -> int | None:
        """Return the exit code of a child, or None while it runs.

        If the fork server ended before the child, the code is that of SIGKILL.
        """
        with self._lock:
            while self._receive_message(0) is not None:
                pass
            if pid not in self._codes and self.process.poll() is not None:
                return -signal.SIGKILL
            return self._codes.get(pid)

    def _receive_message(self, timeout: float) -> dict[str, Any] | None:
        """Return the next message, or None if no message comes in time. Records exit codes."""
        if self._channel.fileno() < 0 or not select.select([self._channel], [], [], timeout)[0]:
            return None
        try:
            raw = self._channel.recv(_MAX_MESSAGE_BYTES)
        except ConnectionResetError:  # the fork server died with an unread message
            return None
        if not raw:
            return None
        message: dict[str, Any] = json.loads(raw)
        if "ended" in message:
            self._codes[int(message["ended"])] = int(message["code"])
        return message

    def close(self) -> None:
        """Close the connection, which ends the fork server and its children.

        `code()` still returns the children's exit codes.
        """
        with self._lock:
            while self._receive_message(0) is not None:
                pass
            self._channel.close()


class ForkedHost(AdoptedProcess):
    """A child of the fork server."""

    def __init__(self, server: ForkServer, pid: int) -> None:
        self.pid = pid
        self._fork_server = server

    def poll(self) -> int | None:
        """Return the exit code, or None while the process runs."""
        return self._fork_server.code(self.pid)


class _Children:
    """The running children. Each has a file descriptor (pidfd) that is readable once it ends."""

    def __init__(self, channel: socket.socket) -> None:
        self._channel = channel
        self._pids: dict[int, int] = {}
        self._exit_requested = False

    def request_exit(self, *_signal: object) -> None:
        """End the fork server when its last child ends, or at once if there is none."""
        self._exit_requested = True
        if not self._pids:
            sys.exit(0)

    def receive_request(self) -> dict[str, Any] | None:
        """Return the next request, or None if there will be no more requests."""
        while not self._exit_requested or self._pids:
            for ready_fd in select.select([self._channel.fileno(), *self._pids], [], [])[0]:
                if ready_fd == self._channel.fileno():
                    raw = self._channel.recv(_MAX_MESSAGE_BYTES)
                    request: dict[str, Any] | None = json.loads(raw) if raw else None
                    return request
                self._reap_child(ready_fd)
        return None

    def register_child(self, pid: int) -> None:
        """Record a new child, and report its process id."""
        self._pids[pidfd_open(pid)] = pid
        self._channel.send(json.dumps({"started": pid}).encode())

    def _reap_child(self, pidfd: int) -> None:
        pid = self._pids.pop(pidfd)
        os.close(pidfd)
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        self._channel.send(json.dumps({"ended": pid, "code": code}).encode())

    def close_inherited_fds(self) -> None:
        """In a new child, close the file descriptors that it inherited from the fork server."""
        self._channel.close()
        for pidfd in self._pids:
            os.close(pidfd)


def main(arguments: list[str]) -> int:
    """Run the fork server. In each child, run the requested program."""
    channel = socket.socket(fileno=int(arguments[0]))
    children = _Children(channel)
    signal.signal(signal.SIGTERM, children.request_exit)
    programs = _preload_programs()
    gc.freeze()  # garbage collection in a child would copy the shared memory pages
    server_pid = os.getpid()
    while (request := children.receive_request()) is not None:
        # A SIGTERM right after the fork is meant for the new child. It must not call the fork
        # server's handler.
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
        pid = os.fork()
        if not pid:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})
        if pid:
            children.register_child(pid)
            continue
        end_with_parent()
        if os.getppid() != server_pid:
            return 1  # the fork server died before `end_with_parent`
        children.close_inherited_fds()
        os.setsid()
        write_to(Path(request["log"]))
        return programs[request["module"]](request["arguments"])
    return 0


def _preload_programs() -> dict[str, Callable[[list[str]], int]]:
    """Import everything that the programs need later, and return their `main` functions."""
    import anyio

    from grail.node.node import Node
    from grail_devnet.nsm.__main__ import main as nsm
    from grail_host.__main__ import main
    from grail_host.process import get_installed_version

    get_installed_version()  # caches the version
    anyio.run(anyio.sleep, 0)  # imports anyio's asyncio backend
    Node("http://127.0.0.1:18443", Path())  # makes the TLS settings, but sends nothing
    return {"grail_host": main, NSM: nsm}


def open_log(log: Path) -> int:
    """Return a file descriptor that appends to `log`, which only its owner can read."""
    return os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, 0o600)


def write_to(log: Path) -> None:
    """Append this process's output and errors to `log`."""
    fd = open_log(log)
    os.dup2(fd, 1)
    os.dup2(fd, 2)
    os.close(fd)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
