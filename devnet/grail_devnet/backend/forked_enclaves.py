"""The devnet's side of `grail_enclave.forking`, which forks enclaves from one process.

Each forked enclave gets the files, the filter and the namespaces that its `Confined` command
describes. But forked enclaves share a user namespace, their memory layout, their stack canary, and
the seeds of hash tables. That is acceptable only because a devnet protects no real keys (threat
D16).
"""

from __future__ import annotations

import json
import os
import signal
import socket
import struct
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from grail_devnet.backend.fork_server import START_SECONDS, AdoptedProcess, open_log
from grail_devnet.backend.kernel_calls import kill_on_pipe_close
from grail_devnet.backend.sandbox import Confined
from grail_enclave.forking import CONFINED

MAX_TOGETHER = 32
"""Maximum number of enclaves that one process forks. Bubblewrap's time grows with the square of the
number of mounts."""

CAPABILITIES = ("--cap-add", "CAP_SYS_ADMIN", "--cap-add", "CAP_SETPCAP")
"""These apply only inside the sandbox. Each process drops them before it handles any request."""

type Spawn = Callable[[list[str], Sequence[int], int], subprocess.Popen[bytes]]

_CREDENTIALS = struct.Struct("3i")
_MAX_MESSAGE_BYTES = 64


class NotForked(Exception):
    """The enclaves of a group could not be forked."""


def in_groups(commands: Mapping[str, object]) -> list[dict[str, Confined]]:
    """Return the groups of two or more commands that one process can fork. Keys are node names."""
    groups: list[dict[str, Confined]] = []
    for node, command in commands.items():
        if not isinstance(command, Confined) or command.parent is None:
            continue
        for group in groups:
            if len(group) < MAX_TOGETHER and next(iter(group.values())).parent == command.parent:
                group[node] = command
                break
        else:
            groups.append({node: command})
    return [group for group in groups if len(group) > 1]


def argv(commands: Sequence[Confined], channels: Sequence[int]) -> list[str]:
    """Return the command line of the bubblewrap for these commands, which have the same parent.

    `channels` has the file descriptor of each command's socket.
    """
    parent = commands[0].parent
    assert parent is not None
    assert parent.bwrap is not None
    flags = [*parent.isolation(), *CAPABILITIES, *parent.mounts()]
    for index, command in enumerate(commands):
        root = f"/{index}"
        flags += ["--tmpfs", root, *command.mounts(root), "--remount-ro", root]
    flags += ["--remount-ro", "/", "--chdir", "/"]
    return [parent.bwrap, *flags, "--", *parent.command, *map(str, channels)]


class ForkedEnclave(AdoptedProcess):
    """A forked enclave. `channel` is the devnet's end of its socket."""

    def __init__(self, channel: socket.socket, pid: int) -> None:
        self.pid = pid
        self._channel = channel
        self._code: int | None = None
        self._lock = threading.Lock()
        channel.setblocking(False)

    def poll(self) -> int | None:
        """Return the exit code, or None while the enclave runs.

        If the parent process ended before the enclave, the code is that of SIGKILL.
        """
        with self._lock:
            if self._code is None:
                try:
                    self._code = int(self._channel.recv(_MAX_MESSAGE_BYTES) or -signal.SIGKILL)
                except BlockingIOError:
                    return None
                self._channel.close()
            return self._code


class Group:
    """Enclaves that one process forks. They run only after `start()`.

    `spawn` starts bubblewrap. It takes the command line, the file descriptors to pass on, and
    `leash`: bubblewrap's standard input, a pipe that closes when this process ends. The group
    closes `leash`.
    """

    def __init__(self, commands: Mapping[str, Confined], leash: int, spawn: Spawn) -> None:
        self._commands = commands
        self._lifeline_fd = leash
        self._channels: dict[str, socket.socket] = {}
        try:
            with ExitStack() as child_ends:
                pass_fds = []
                for node in commands:
                    parent_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
                    self._channels[node] = parent_end
                    pass_fds.append(child_ends.enter_context(child_end).fileno())
                self._bubblewrap = spawn(argv(list(commands.values()), pass_fds), pass_fds, leash)
        except BaseException:
            self.close()
            raise

    def start(self, log: Callable[[str], Path]) -> dict[str, ForkedEnclave]:
        """Let the enclaves run, and return them by their nodes. `log` returns a node's log.

        Raises `NotForked` if any enclave cannot be forked or confined. The others are then killed.
        Raises `OSError` if a log cannot be opened.
        """
        with ExitStack() as stack:
            fds_by_node = {}
            for node in self._channels:
                # Open the pipe again: an enclave could turn off the kill signal of `_lifeline_fd`.
                stdin = stack.enter_context(Path(f"/proc/self/fd/{self._lifeline_fd}").open("rb"))
                log_file = stack.enter_context(os.fdopen(open_log(log(node)), "ab"))
                fds_by_node[node] = [stdin.fileno(), log_file.fileno()]
            try:
                for node, channel in self._channels.items():
                    _send_command(channel, self._commands[node], fds_by_node[node])
                pids = {
                    node: _wait_until_confined(channel) for node, channel in self._channels.items()
                }
            except OSError as exc:
                self._bubblewrap.kill()
                self._bubblewrap.wait()
                raise NotForked(str(exc)) from exc
        kill_on_pipe_close(self._bubblewrap.pid, self._lifeline_fd)
        return {node: ForkedEnclave(self._channels.pop(node), pid) for node, pid in pids.items()}

    def close(self) -> None:
        """Free the group's resources. Enclaves that were not started end."""
        os.close(self._lifeline_fd)
        for channel in self._channels.values():
            channel.close()


def _send_command(channel: socket.socket, command: Confined, fds: Sequence[int]) -> None:
    # With this option, the kernel adds the sender's process id to each answer.
    channel.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
    request = {"command": command.command, "filter": (command.filter or b"").hex()}
    socket.send_fds(channel, [json.dumps(request).encode()], fds)


def _wait_until_confined(channel: socket.socket) -> int:
    """Wait until an enclave is in its own sandbox, and return its process id. Raises `OSError`."""
    channel.settimeout(START_SECONDS)
    message, ancillary_data, _flags, _address = channel.recvmsg(
        _MAX_MESSAGE_BYTES, socket.CMSG_SPACE(_CREDENTIALS.size)
    )
    if message != CONFINED:
        raise ChildProcessError("an enclave exited before it entered its sandbox")
    return int(_CREDENTIALS.unpack(ancillary_data[0][2])[0])
