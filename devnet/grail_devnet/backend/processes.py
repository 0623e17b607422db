"""The process backend: runs a network's nodes as child processes, which end with this process.

Here a *node* is a named group of one or more processes: `bitcoind`, or `operator-03` with its
`enclave` and its `host`. Callers use names instead of process ids. `kill("operator-03")` ends all
processes of the node, and `kill("operator-03/host")` ends one.

To save time and memory, hosts and security modules are forked from a process that has imported
their code (`fork_server`). Enclaves that start together are forked, too (`forked_enclaves`).

No process is left behind:

- When this process ends, in whatever way, the kernel kills its children (PR_SET_PDEATHSIG).
- A process is identified by its id and its start time. So a signal never reaches another process
  that got the same id later (threat D12).
- The network's state folder lists all processes. So `grail devnet down` can end those that are left
  when the *manager*, the process that runs the network, has died.

A *confined* command that is not forked runs in a sandbox as a child of bubblewrap (`sandbox`).
When bubblewrap has reported the child's id, the command's name refers to the child. So signals
and memory readings concern the command, not bubblewrap. If one of the two processes ends, the other
one ends, too.

At its start, the child waits for a message from bubblewrap. If bubblewrap were killed before that
message, the child would wait forever. So bubblewrap must not be killed before the command runs.
Bubblewrap's standard input is a pipe, and only this process holds the other end. Only when the
command runs does this process set F_SETSIG, so that the kernel kills bubblewrap when the pipe
closes. If this process ends before setting F_SETSIG, the command reads end-of-file from the pipe,
and ends by itself.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, BinaryIO

import psutil

from grail.errors import InvalidInput, Unavailable
from grail.storage.devnet_processes import PROCESSES_FILE, read_process_state
from grail.storage.network_file import start_time
from grail.storage.private_files import ensure_private_folder, write_private
from grail_devnet.backend import fork_server
from grail_devnet.backend.fork_server import ChildProcess, ForkServer, Hosted
from grail_devnet.backend.forked_enclaves import Group, NotForked, in_groups
from grail_devnet.backend.kernel_calls import (
    create_memory_file,
    kill_on_pipe_close,
    pidfd_open,
    pidfd_send_signal,
)
from grail_devnet.backend.sandbox import Confined
from grail_devnet.bitcoin_core import bitcoind_binary
from grail_devnet.bitcoin_core.bitcoind_binary import Progress

CONTAINERS_FILE = "containers.json"
"""Name of the file in the state folder that marks a network of containers. The file contains the
name of the containers' image."""
FORKING_LOG = "forking"
"""Name of the log that says why enclaves could not be forked."""
MAX_TAIL = 1 << 20
"""Maximum number of bytes that are read for the last lines of a log."""
TERM_SECONDS = 2.0
"""Seconds in which a process has to end after SIGTERM. After that, it is killed."""
KILL_SECONDS = 5.0
"""Timeout in seconds for the kernel to remove a killed process."""

# This shell code starts every child. It forbids core files, because they would contain keys. It
# limits files to 1 GiB (in blocks of 512 bytes), so that a faulty log does not fill the disk. It
# also checks that this process is still the shell's parent: if this process died before
# PR_SET_PDEATHSIG was set, nothing would kill the command.
LAUNCH_SCRIPT = 'ulimit -c 0; ulimit -f 2097152; [ "$PPID" = "$0" ] && exec "$@"'

# This shell code runs its command when its standard input closes: when this process has died.
WATCHDOG_SCRIPT = 'read -r _; exec "$@"'

# Children get only these environment variables. The others may contain secrets of the user.
INHERITED_ENV_VARS = (
    "PATH",
    "HOME",
    "LANG",
    "TZ",
    "PYTHONPATH",
    "PYTHONPYCACHEPREFIX",
    "VIRTUAL_ENV",
)


Command = Sequence[str] | Confined | Hosted


@dataclass(frozen=True, slots=True)
class Process:
    """A process that was started.

    `name` has the form `node/process`, and `started` is the start time in the kernel's units.
    """

    name: str
    pid: int
    started: int
    log: str

    @property
    def node(self) -> str:
        """The name of the node that the process belongs to."""
        return self.name.partition("/")[0]

    @property
    def alive(self) -> bool:
        """Whether this process still runs. A zombie does not run."""
        return start_time(self.pid) == self.started

    @property
    def paused(self) -> bool:
        """Whether a signal has stopped the process."""
        return read_process_state(self.pid, self.started) == "paused"

    @property
    def memory(self) -> int:
        """The process's own memory and its part of shared memory, in bytes."""
        try:
            process = psutil.Process(self.pid)
            with contextlib.suppress(psutil.AccessDenied):
                return int(process.memory_full_info().pss)
            # An enclave without a sandbox forbids reading its memory map. So count its memory apart
            # from files. Such an enclave is not forked, and shares none of that memory.
            memory = process.memory_info()
        except psutil.Error:
            return 0
        return int(memory.rss - memory.shared)

    def signal(self, number: signal.Signals) -> bool:
        """Send a signal to the process. Returns False if the process has ended.

        This opens a pidfd, checks the start time, and then signals through the pidfd. So the signal
        cannot reach a later process with the same id.
        """
        if not self.pid:  # a container that ended at its start
            return False
        try:
            pidfd = pidfd_open(self.pid)
        except ProcessLookupError:
            return False
        try:
            if not self.alive:
                return False
            pidfd_send_signal(pidfd, number)
        except ProcessLookupError:
            return False
        finally:
            os.close(pidfd)
        return True


@contextlib.contextmanager
def _resume_on_exit(processes: Sequence[Process]) -> Iterator[None]:
    """Resume these processes when the block ends. If this process dies first, a watchdog does."""
    code = f"import sys, {__name__} as backend; backend.resume_all(sys.argv[1:])"
    process_ids = [f"{process.pid}:{process.started}" for process in processes]
    command = [
        "sh",
        "-c",
        WATCHDOG_SCRIPT,
        "watchdog",
        sys.executable,
        "-P",
        "-c",
        code,
        *process_ids,
    ]
    no_output: dict[str, Any] = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    # In its own session, the watchdog survives a signal to this process's group.
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, start_new_session=True, **no_output
    ) as watchdog:
        try:
            yield
        finally:
            resume_all(process_ids)
            watchdog.kill()


def resume_all(process_ids: Iterable[str]) -> None:
    """Resume processes, each given as `PID:START_TIME`."""
    for process_id in process_ids:
        pid, start_ticks = map(int, process_id.split(":"))
        Process("", pid, start_ticks, "").signal(signal.SIGCONT)


class ProcessBackend:
    """Runs a network's nodes as child processes. `attach()` finds another manager's processes."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.follows_manager = False
        """Whether to re-read the list of processes at each use, since the manager changes it."""
        self._processes: dict[str, Process] = {}
        self._children: dict[str, ChildProcess] = {}
        self._commands: dict[str, list[str] | Hosted] = {}
        self._fork_server: ForkServer | None = None
        self._forking: list[subprocess.Popen[bytes]] = []  # the bubblewraps of forked enclaves
        # Two open files for each bubblewrap: the file in memory where bubblewrap reports its
        # child's id, and the pipe by which the kernel kills bubblewrap when this process ends.
        self._untold: dict[str, tuple[int, int]] = {}
        self._learning = threading.Lock()
        # Nobody writes to this pipe. Children read end-of-file from it when this process has ended.
        self._life: tuple[int, int] | None = None
        # The kernel kills a child when the *thread* that forked it ends (PR_SET_PDEATHSIG). So one
        # thread forks all children, and keeps running.
        self._forker = ThreadPoolExecutor(1, thread_name_prefix="grail-forker")

    @classmethod
    def attach(cls, folder: Path) -> ProcessBackend:
        """Return a backend with the processes that are listed in a state folder.

        A copied folder still lists the original network's processes. They are recognised by the
        paths of their logs, and left out. If the list is damaged, the backend has no processes.
        That does no harm: the manager knows its children, and the kernel ends them with the
        manager.
        """
        backend = cls(folder)
        backend._load_process_list()
        return backend

    def _load_process_list(self) -> None:
        try:
            records = json.loads((self.folder / PROCESSES_FILE).read_text())
            processes = [Process(**record) for record in records]
            logs = self.folder / "logs"
            self._processes = {
                process.name: process
                for process in processes
                if _is_log_in_folder(logs, process.log)
            }
        except FileNotFoundError:
            pass
        except (OSError, ValueError, TypeError, KeyError):
            self._processes = {}

    def node_binary(self, progress: Progress) -> Path:
        """Return a suitable bitcoind, which is downloaded or built if necessary.

        Raises `Unavailable` and `NodeUnfit`.
        """
        return bitcoind_binary.find(progress)

    def start(self, node: str, commands: Mapping[str, Command], *, behind: bool = False) -> None:
        """Start a node's processes. The last one is the *face*, to which other nodes connect.

        With `behind`, the new processes are listed before the node's earlier processes, so that the
        node's face stays the same. Raises `Unavailable`.
        """
        earlier_names = self._list_process_names(node) if behind else []
        for process, command in commands.items():
            if isinstance(command, Confined):
                self._start_sandboxed(f"{node}/{process}", command)
            elif isinstance(command, Hosted):
                self._start_host_program(f"{node}/{process}", command)
            else:
                self._start_process(f"{node}/{process}", list(command))
        self._move_to_end(earlier_names)
        self._save_process_list()

    def _list_process_names(self, node: str) -> list[str]:
        return [name for name in self._processes if name.startswith(f"{node}/")]

    def _move_to_end(self, names: Iterable[str]) -> None:
        for name in names:
            self._processes[name] = self._processes.pop(name)

    @contextlib.contextmanager
    def starting_enclaves(self, commands: Mapping[str, Command]) -> Iterator[None]:
        """Start the process `enclave` of each of these nodes when the `with` block ends.

        Commands with the same `parent` are forked from one process, which imports their code during
        the block. If that fails, each of them starts by itself, with the same files and the same
        filter. Raises `Unavailable`.
        """
        for node in commands:
            self._check_not_running(f"{node}/enclave")
        unforked_commands = dict(commands)
        with contextlib.ExitStack() as stack:
            groups = [
                stack.enter_context(self._open_fork_group(group_commands))
                for group_commands in in_groups(commands)
            ]
            yield
            for group in groups:
                for node, enclave in self._try_fork_enclaves(group).items():
                    name, earlier_names = f"{node}/enclave", self._list_process_names(node)
                    self._register_process(name, None, enclave, self._get_log_path(name))
                    self._move_to_end(earlier_names)
                    del unforked_commands[node]
        self._save_process_list()
        for node, command in unforked_commands.items():
            self.start(node, {"enclave": command}, behind=True)

    def _try_fork_enclaves(self, group: Group) -> Mapping[str, ChildProcess]:
        try:
            return group.start(lambda node: self._get_log_path(f"{node}/enclave"))
        except NotForked as exc:
            with appended(self._get_log_path(FORKING_LOG)) as log:
                log.write(f"enclaves cannot be forked, so each starts by itself: {exc}\n".encode())
            return {}

    def _open_fork_group(self, commands: Mapping[str, Confined]) -> contextlib.closing[Group]:
        def spawn_bubblewrap(
            argv: list[str], pass_fds: Sequence[int], lifeline_fd: int
        ) -> subprocess.Popen[bytes]:
            self._forking.append(self._spawn_child(FORKING_LOG, argv, pass_fds, lifeline_fd))
            return self._forking[-1]

        return contextlib.closing(Group(commands, self._reopen_lifeline_pipe(), spawn_bubblewrap))

    def _reopen_lifeline_pipe(self) -> int:
        """Reopen the pipe of `_get_lifeline_fd()`. F_SETSIG applies to one open file."""
        return os.open(f"/proc/self/fd/{self._get_lifeline_fd()}", os.O_RDONLY | os.O_CLOEXEC)

    def _start_sandboxed(self, name: str, command: Confined) -> None:
        # Bubblewrap reports its child's id in this file. With a pipe, SIGPIPE would kill bubblewrap
        # if this process ended first.
        info_fd = create_memory_file("told")
        lifeline_fd = self._reopen_lifeline_pipe()
        filter_fd = None if command.filter is None else _write_to_memory_file(command.filter)
        pass_fds = [fd for fd in (info_fd, filter_fd) if fd is not None]
        try:
            self._start_process(name, command.argv(info_fd, filter_fd), pass_fds, lifeline_fd)
        except BaseException:
            os.close(info_fd)
            os.close(lifeline_fd)
            raise
        finally:
            if filter_fd is not None:
                os.close(filter_fd)
        del self._commands[name]  # it names closed file descriptors, so it cannot be used again
        self._untold[name] = info_fd, lifeline_fd

    def prepare_hosts(self) -> None:
        """Start the fork server early, so that its imports are done when a host is needed."""
        if self._fork_server is not None:
            if self._fork_server.process.poll() is None:
                return
            self._fork_server.close()
        name = f"{fork_server.NAME}/{fork_server.NAME}"
        parent_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with child_end:
            command = build_module_command(
                "grail_devnet.backend.fork_server", str(child_end.fileno())
            )
            process = self._start_process(name, command, [child_end.fileno()])
        del self._commands[name]  # it names a closed file descriptor, so it cannot be used again
        self._fork_server = ForkServer(process, parent_end)

    def _start_host_program(self, name: str, command: Hosted) -> None:
        self._check_not_running(name)
        self.prepare_hosts()
        assert self._fork_server is not None
        log = self._get_log_path(name)
        self._register_process(name, command, self._fork_server.spawn(command, log), log)

    def start_again(self, name: str, *more: str) -> None:
        """Start an ended process again, with its old command and the arguments `more`.

        Raises `InvalidInput` if the process runs, or if this backend did not start it.
        """
        if name not in self._commands:
            raise InvalidInput(
                f"{name[:60]} was not started here", hint="specify the process as NODE/PROCESS"
            )
        command = self._commands[name]
        if isinstance(command, Hosted):
            self._start_host_program(name, command)
        else:
            self._start_process(
                name, [*command, *(argument for argument in more if argument not in command)]
            )
        self._save_process_list()

    def _get_lifeline_fd(self) -> int:
        """Return the read end of a pipe that closes when this process ends."""
        self._life = self._life or os.pipe2(os.O_CLOEXEC)
        return self._life[0]

    def _start_process(
        self,
        name: str,
        command: list[str],
        pass_fds: Sequence[int] = (),
        lifeline_fd: int | None = None,
    ) -> ChildProcess:
        """Start a process with `_spawn_child()`, and register it under its name."""
        self._check_not_running(name)
        child = self._spawn_child(name, command, pass_fds, lifeline_fd)
        self._register_process(name, command, child, self._get_log_path(name))
        return child

    def _spawn_child(
        self, name: str, command: list[str], pass_fds: Sequence[int], lifeline_fd: int | None
    ) -> subprocess.Popen[bytes]:
        """Start a process that the kernel kills when this process ends.

        `lifeline_fd` is a file descriptor for standard input. With `lifeline_fd`, the child is not
        yet set to die with this process: `kill_on_pipe_close()` sets that once the confined command
        runs.
        """
        setpriv = shutil.which("setpriv")
        if setpriv is None:
            raise Unavailable("setpriv is missing", hint="install Debian's package util-linux")
        wrapper = ["/bin/sh", "-c", LAUNCH_SCRIPT, str(os.getpid())]
        if lifeline_fd is None:
            wrapper = [setpriv, "--pdeathsig", "KILL", *wrapper]
        with appended(self._get_log_path(name)) as log_file:
            try:
                return self._forker.submit(
                    subprocess.Popen,
                    wrapper + command,
                    stdin=self._get_lifeline_fd() if lifeline_fd is None else lifeline_fd,
                    stdout=log_file,
                    stderr=subprocess.STDOUT,
                    cwd=self.folder,
                    env={key: os.environ[key] for key in INHERITED_ENV_VARS if key in os.environ},
                    start_new_session=True,
                    umask=0o077,
                    pass_fds=pass_fds,
                ).result()
            except OSError as exc:
                raise Unavailable(f"{name}: cannot be started: {exc}") from exc

    def _check_not_running(self, name: str) -> None:
        if name in self._processes and self._processes[name].alive:
            raise InvalidInput(f"{name} is running already")

    def _get_log_path(self, name: str) -> Path:
        return ensure_private_folder(self.folder / "logs") / f"{name.replace('/', '.')}.log"

    def _register_process(
        self,
        name: str,
        command: list[str] | Hosted | None,
        child: ChildProcess,
        log: Path,
    ) -> None:
        start_ticks = start_time(child.pid)
        if command is not None:
            self._commands.setdefault(name, command)
        if name in self._children:
            # Reap the earlier process of this name. It was killed, but on a busy machine the kernel
            # may not have removed it yet.
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._children[name].wait(KILL_SECONDS)
        self._children[name] = child
        self._processes[name] = Process(name, child.pid, start_ticks or 0, str(log))

    def _save_process_list(self) -> None:
        records = [asdict(process) for process in self._processes.values()]
        write_private(self.folder / PROCESSES_FILE, json.dumps(records, indent=1).encode())

    def list_processes(self) -> list[Process]:
        """Return all processes that were started, including dead ones."""
        if self.follows_manager:
            self._load_process_list()
        for child in (*self._children.values(), *self._forking):
            child.poll()  # reaps the child if it has ended
        with self._learning:
            if self._untold:
                for name in list(self._untold):
                    self._resolve_sandboxed_pid(name)
                self._save_process_list()
        return list(self._processes.values())

    def _resolve_sandboxed_pid(self, name: str) -> None:
        """When a confined command runs, register its process instead of bubblewrap's process.

        From then on, the kernel kills bubblewrap when this process ends. If bubblewrap failed, its
        own process stays registered.
        """
        info_fd, lifeline_fd = self._untold.pop(name)
        child = self._children[name]
        deadline = time.monotonic() + KILL_SECONDS
        pid = 0
        while time.monotonic() < deadline:
            has_exited = child.poll() is not None
            with contextlib.suppress(ValueError, KeyError, TypeError):
                pid = int(json.loads(os.pread(info_fd, 4_096, 0))["child-pid"])
            if has_exited or (pid and _read_program_name(pid) != _read_program_name(child.pid)):
                break
            time.sleep(0.002)
        if child.poll() is None:
            kill_on_pipe_close(child.pid, lifeline_fd)
        for fd in (info_fd, lifeline_fd):
            os.close(fd)
        if pid:
            self._processes[name] = replace(
                self._processes[name], pid=pid, started=start_time(pid) or 0
            )

    def forget(self, prefix: str) -> None:
        """Remove dead processes from the list, if their names begin with `prefix`."""
        for process in self.list_processes():
            if process.name.startswith(prefix) and not process.alive:
                del self._processes[process.name]
        self._save_process_list()

    def find_processes(self, name: str) -> list[Process]:
        """Return the processes of a node, or the process with this name. Raises `InvalidInput`."""
        matches = [p for p in self.list_processes() if name in (p.name, p.node)]
        if not matches:
            nodes = ", ".join(dict.fromkeys(p.node for p in self.list_processes()))
            error = InvalidInput(
                f"unknown node: no node is called {name[:60]!r}", hint=f"available: {nodes}"
            )
            error.missing_operator = name
            raise error
        return matches

    def get_exit_code(self, name: str) -> int | None:
        """Return the exit code of a child process.

        Returns None while the child runs, and for a process that is not a child of this process.
        """
        child = self._children.get(name)
        return None if child is None else child.poll()

    def check_runs(self, name: str) -> None:
        """Raise `Unavailable` with a child process's last lines if the child has ended."""
        code = self.get_exit_code(name)
        if code is not None:
            raise Unavailable(f"{name} ended (exit code {code}): {self.read_logs(name, 5)}")

    def kill(self, name: str) -> None:
        """End a node, or one process of it, without warning. Returns when it has ended."""
        self._terminate_processes(self.find_processes(name), signal.SIGKILL, KILL_SECONDS)

    def stop(self, names: Iterable[str] | None = None) -> None:
        """End nodes, or all nodes. Processes that do not end after SIGTERM are killed.

        Raises `Unavailable` with the names of processes that could not be ended.
        """
        targets = self.list_processes()
        if names is not None:
            targets = [process for name in names for process in self.find_processes(name)]
        for process in targets:
            if process.paused:
                process.signal(signal.SIGCONT)
        survivors = self._terminate_processes(
            targets, signal.SIGTERM, TERM_SECONDS, must_exit=False
        )
        self._terminate_processes(survivors, signal.SIGKILL, KILL_SECONDS)

    def _terminate_processes(
        self,
        targets: list[Process],
        signum: signal.Signals,
        timeout: float,
        *,
        must_exit: bool = True,
    ) -> list[Process]:
        survivors = [process for process in targets if process.signal(signum)]
        deadline = time.monotonic() + timeout
        while survivors and time.monotonic() < deadline:
            time.sleep(0.01)
            self.list_processes()
            survivors = [process for process in survivors if process.alive]
        if survivors and must_exit:
            raise Unavailable(f"could not stop {', '.join(process.name for process in survivors)}")
        return survivors

    def pause(self, name: str) -> None:
        """Pause a node, or one process of it. Returns when it has stopped."""
        self._pause_and_wait(name)

    @contextlib.contextmanager
    def standing_still(self) -> Iterator[None]:
        """Pause all running processes during the `with` block.

        They continue even if this process is killed in the block.
        """
        active_processes = [
            process for process in self.list_processes() if process.alive and not process.paused
        ]
        with _resume_on_exit(active_processes):
            for process in active_processes:
                process.signal(signal.SIGSTOP)
            for process in active_processes:
                self._pause_and_wait(process.name)
            yield

    def resume(self, name: str) -> None:
        """Let a node continue after `pause()` or `cut()`."""
        self._send_signal(name, signal.SIGCONT)

    def cut(self, node: str) -> None:
        """Pause only the node's face, the process to which other nodes connect.

        The face's socket accepts connections, but never answers, which looks like lost packets. The
        node's other processes keep running.
        """
        self._pause_and_wait(self.find_processes(node)[-1].name)

    def _pause_and_wait(self, name: str) -> None:
        self._send_signal(name, signal.SIGSTOP)
        deadline = time.monotonic() + KILL_SECONDS
        for process in self.find_processes(name):
            # A process stops only when it next runs, or returns from the kernel.
            while process.alive and not process.paused:
                if time.monotonic() > deadline:
                    raise Unavailable(f"{process.name} could not be paused")
                time.sleep(0.005)

    def _send_signal(self, name: str, signum: signal.Signals) -> None:
        for process in self.find_processes(name):
            if not process.signal(signum):
                raise Unavailable(
                    f"{process.name} is not running",
                    hint="start it again: "
                    f"`grail devnet restart {process.node} --name {self.folder.name}`",
                )

    def read_logs(self, name: str, lines: int = 40) -> str:
        """Return the last lines that a node's processes wrote.

        Control characters are escaped, because they could change the user's terminal (threat D21).
        """
        processes = self.find_processes(name)
        parts = []
        for process in processes:
            text = self._read_process_log(process, lines)
            parts.append(f"== {process.name} ==\n{text}" if len(processes) > 1 else text)
        return "\n".join(parts)

    def _read_process_log(self, process: Process, lines: int) -> str:
        return read_last_lines(Path(process.log), lines)

    def close(self) -> None:
        """End the thread that forks. The kernel then kills all children that still run."""
        self._forker.shutdown()
        for pipe_end in self._life or ():
            os.close(pipe_end)
        self._life = None
        while self._untold:
            for fd in self._untold.popitem()[1]:
                os.close(fd)
        for child in (*self._children.values(), *self._forking):
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(KILL_SECONDS)
        if self._fork_server is not None:
            self._fork_server.close()


def _is_log_in_folder(folder: Path, log: str) -> bool:
    """Return whether a log is in this folder, even if the folder was renamed."""
    with contextlib.suppress(OSError):
        return Path(log).parent.samefile(folder)
    return False


def appended(log: Path) -> BinaryIO:
    """Open a log for appending. Only its owner can read it."""
    return os.fdopen(fork_server.open_log(log), "ab")


def _read_program_name(pid: int) -> str:
    """Return the name of the program that a process runs, or an empty string if it has ended."""
    try:
        return str(psutil.Process(pid).name())
    except psutil.Error:
        return ""


def _write_to_memory_file(data: bytes) -> int:
    """Return a file descriptor from which these bytes can be read once."""
    fd = create_memory_file("filter")
    os.write(fd, data)
    os.lseek(fd, 0, os.SEEK_SET)
    return fd


def build_module_command(module: str, *arguments: str) -> list[str]:
    """Return the command that runs a module of ours.

    `-P` keeps the current folder out of Python's search path.
    """
    return [sys.executable, "-P", "-m", module, *arguments]


def read_last_lines(log: Path, line_count: int) -> str:
    """Return the end of a log, with its control characters escaped. A missing log is empty."""
    try:
        with log.open("rb") as file:
            file.seek(max(0, log.stat().st_size - MAX_TAIL))
            text = file.read().decode("utf-8", "replace")
    except FileNotFoundError:
        return ""
    return "\n".join(inert(line) for line in text.splitlines()[-line_count:])


def inert(line: str) -> str:
    """Return a line of text with its control characters escaped."""
    return "".join(c if c.isprintable() or c == "\t" else repr(c)[1:-1] for c in line)
