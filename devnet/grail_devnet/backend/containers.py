"""The container backend: runs the Bitcoin node, hosts, security modules and enclaves in containers.

It has the same interface as the process backend. It tracks each container's command by the process
id that the command has outside the container. So signals, memory and status work as for ordinary
processes. This requires a container engine that runs on this machine (`container_engine`).

The container of an enclave has only the enclave's measured image, which is mounted read-only. It
has no network and no capabilities. Its system calls (`seccomp_filter`), its memory and its number
of processes are limited. All other containers run this project's image, can access the state
folder, and reach each other through port forwarders (`relay`).

No container is left behind. This process holds the standard input of each container open. When this
process ends, in whatever way, the engine closes that input, and the container ends. A second
process (`container_remover`) then removes paused containers, ended containers, and the Docker
network.
"""

from __future__ import annotations

import hashlib
import importlib
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import psutil

from grail.storage.network_file import start_time
from grail_devnet.aws import kms_service as key_service
from grail_devnet.backend import bitcoind_process, relay, seccomp_filter
from grail_devnet.backend.container_engine import (
    ENGINE_SECONDS,
    connect_to_engine,
    engine_errors,
    find_container_process,
)
from grail_devnet.backend.fork_server import NSM, AdoptedProcess, Hosted
from grail_devnet.backend.processes import (
    CONTAINERS_FILE,
    KILL_SECONDS,
    Process,
    ProcessBackend,
    appended,
    build_module_command,
    inert,
)
from grail_devnet.backend.sandbox import Confined
from grail_devnet.bitcoin_core.bitcoind_binary import Progress

LABEL: Final = "grail.network"
"""Label with the path of the state folder. A devnet's containers and its Docker network have it."""

EMPTY_IMAGE: Final = "grail-empty"
"""Name of an empty Docker image. An enclave's container mounts the measured files into it."""

MAX_MEMORY: Final = 2 << 30
"""Maximum memory of each container in bytes. This is far above what any container needs."""

MAX_PROCESSES: Final = 256
"""Maximum number of processes and threads in a container. An enclave gets a quarter of this."""

PARALLEL_REMOVALS: Final = 8
"""Number of containers that are removed at the same time."""


def remove_containers(client: Any, folder: Path, names: Iterable[str] | None = None) -> None:
    """Remove the named containers, or with None a devnet's containers and Docker network.

    The engine deletes an enclave's output together with the container. So the output is appended to
    the enclave's log first.
    """
    label_filter = {"label": f"{LABEL}={folder}"}
    with engine_errors():
        containers = client.containers.list(all=True, filters=label_filter, ignore_removed=True)
    targets = [
        container
        for container in containers
        if names is None or container.labels["grail.name"] in set(names)
    ]
    with ThreadPoolExecutor(PARALLEL_REMOVALS) as pool:
        list(pool.map(lambda container: _remove_container(container, folder), targets))
    if names is None:
        with engine_errors():
            networks = client.networks.list(filters=label_filter)
        for network in networks:
            _call_ignoring_missing(network.remove)


def _remove_container(container: Any, folder: Path) -> None:
    name = container.labels["grail.name"]
    logs = folder / "logs"
    if name.endswith("/enclave") and logs.is_dir():
        with (logs / f"{name.replace('/', '.')}.log").open("ab") as log:
            log.write(_call_ignoring_missing(lambda: container.logs(timestamps=True)) or b"")
    _call_ignoring_missing(lambda: container.remove(force=True))


def _call_ignoring_missing(call: Any) -> Any:
    """Run `call`. Returns None if the container or network is gone, or is being removed."""
    errors = importlib.import_module("docker.errors")
    with engine_errors():
        try:
            return call()
        except errors.APIError as exc:
            if exc.status_code in (404, 409):
                return None
            raise


class Container(AdoptedProcess):
    """A container, represented by its first process.

    `stdin_socket` is the connection that holds the container's standard input open.
    """

    def __init__(self, client: Any, container_id: str, stdin_socket: Any) -> None:
        self.identity = container_id
        self._client = client
        self._leash = stdin_socket
        self.pid, self._started = find_container_process(client, container_id)
        self._code: int | None = None

    def poll(self) -> int | None:
        """Return the container's exit code, negative for a signal, or None while it runs."""
        if self._code is None and (self.pid == 0 or start_time(self.pid) != self._started):
            details = _call_ignoring_missing(
                lambda: self._client.api.inspect_container(self.identity)
            )
            state = {"Running": False, "ExitCode": 137} if details is None else details["State"]
            if not state["Running"]:
                code = int(state["ExitCode"])
                self._code = 128 - code if code > 128 else code
                _close_stdin(self._leash)
        return self._code


def _close_stdin(stdin_socket: Any) -> None:
    connection = stdin_socket._sock  # noqa: SLF001 -- the SDK wraps it in a file
    # The response owns that file. If it outlives the file, its finalizer prints an error.
    stdin_socket._response.close()  # noqa: SLF001
    connection.close()


class ContainerBackend(ProcessBackend):
    """Runs a devnet in containers. `attach()` finds the containers of another process."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        settings = json.loads((folder / CONTAINERS_FILE).read_bytes())
        self.image = str(settings["image"])
        self._own_network = settings["own_network"] is True
        self._client: Any = None
        self._keeper: subprocess.Popen[bytes] | None = None
        self._unlearned: set[str] = set()
        self._has_network = False

    @property
    def client(self) -> Any:
        """The client of the container engine. Raises `Unavailable`."""
        self._client = self._client or connect_to_engine()
        return self._client

    @property
    def name_prefix(self) -> str:
        """The name of the Docker network. The names of the containers begin with it."""
        folder_hash = hashlib.sha256(os.fsencode(self.folder)).hexdigest()[:4]
        return f"grail-{self.folder.name}-{folder_hash}"

    # --- starting containers ---

    def node_binary(self, progress: Progress) -> Path:  # noqa: ARG002 -- nothing is built
        """Return the name of the bitcoind in the project's Docker image."""
        return Path(bitcoind_process.NAME)

    def prepare_hosts(self) -> None:
        """Do nothing, because containers do not use a fork server."""

    def _start_sandboxed(self, name: str, command: Confined) -> None:
        mounts = [(*paths, True) for paths in command.readable.items()]
        mounts += [(*paths, False) for paths in command.writable.items()]
        self._run_container(
            name,
            self._ensure_empty_image(),
            command.command,
            environment=dict(command.environment),
            places=mounts,
            network_mode="none",
            pids_limit=MAX_PROCESSES // 4,
            security_opt=["no-new-privileges", f"seccomp={seccomp_filter.engine_profile()}"],
        )

    def _start_host_program(self, name: str, command: Hosted) -> None:
        if command.module == NSM:
            self._start_process(name, build_module_command(NSM, *command.arguments))
            return
        settings = command.arguments[command.arguments.index("--config") + 1]
        port = re.search(r'"port": (\d+)', Path(settings).read_text())
        assert port is not None
        arguments = ["--peers", settings]
        self._start_behind_relay(
            name,
            build_module_command("grail_host", *command.arguments),
            int(port[1]),
            arguments,
            command,
        )

    def _start_process(
        self,
        name: str,
        command: list[str],
        pass_fds: Sequence[int] = (),  # noqa: ARG002 -- containers inherit no open files
        lifeline_fd: int | None = None,  # noqa: ARG002
    ) -> Container:
        rpc_options = dict(
            argument.split("=", 1) for argument in command if argument.startswith("-rpcport=")
        )
        port = int(rpc_options["-rpcport"]) if rpc_options else None
        if "--kms" in command:
            folder = Path(command[command.index("--kms") + 1])
            port = int(key_service.read_address(folder).rpartition(":")[2])
        return self._start_behind_relay(name, command, port, [], command)

    def _start_behind_relay(
        self,
        name: str,
        command: list[str],
        port: int | None,
        relay_arguments: list[str],
        restart_command: list[str] | Hosted,
    ) -> Container:
        """Start a command in a container of the project's image, as a child of `relay`."""
        program = "python" if command[0] == sys.executable else Path(command[0]).name
        relay_command = ["python", "-P", "-m", "grail_devnet.relay", "--while-open"]
        relay_command += ["--log", str(self._get_log_path(name))]
        options: dict[str, Any] = {"network_mode": "host"}
        if self._own_network:
            self._ensure_docker_network()
            relay_command += (
                relay_arguments if port is None else [*relay_arguments, "--port", str(port)]
            )
            options = {"network_mode": self.name_prefix, "dns": ["127.0.0.1"]}  # no name server
        if self._own_network and port is not None:
            api = self.client.api
            endpoints = {
                self.name_prefix: api.create_endpoint_config(
                    aliases=[relay.get_container_alias(port)]
                )
            }
            options |= {
                "networking_config": api.create_networking_config(endpoints),
                "port_bindings": {relay.EXTERNAL_PORT: ("127.0.0.1", port)},
            }
        container = self._run_container(
            name,
            self.image,
            [*relay_command, "--", program, *command[1:]],
            environment={"HOME": "/tmp"},  # noqa: S108 -- the container's own
            places=[(self.folder, str(self.folder), False)],
            kept=restart_command,
            pids_limit=MAX_PROCESSES,
            security_opt=["no-new-privileges"],
            tmpfs={"/tmp": ""},  # noqa: S108
            **options,
        )
        self._unlearned.add(name)
        return container

    def _run_container(
        self,
        name: str,
        image: str,
        command: Sequence[str],
        *,
        environment: dict[str, str],
        places: Iterable[tuple[Path, str, bool]],
        kept: list[str] | Hosted | None = None,
        networking_config: Any = None,
        **options: Any,
    ) -> Container:
        """Create and start a container. This process holds the container's standard input open."""
        self._check_not_running(name)
        self._start_container_remover()
        # an ended container keeps its name and port
        remove_containers(self.client, self.folder, [name])
        api = self.client.api
        types = importlib.import_module("docker.types")
        bindings = options.get("port_bindings") or {}
        with engine_errors(f"{name}: its container does not start"), ExitStack() as on_failure:
            response = api.create_container(
                image,
                list(command[1:]),
                entrypoint=[command[0]],
                name=f"{self.name_prefix}-{name.replace('/', '-')}",
                labels={LABEL: str(self.folder), "grail.name": name},
                user=f"{os.getuid()}:{os.getgid()}",
                environment=environment,
                healthcheck={"test": ["NONE"]},
                stdin_open=True,
                ports=list(bindings),
                networking_config=networking_config,
                host_config=api.create_host_config(
                    cap_drop=["ALL"],
                    read_only=True,
                    mem_limit=MAX_MEMORY,
                    memswap_limit=MAX_MEMORY,
                    mounts=[
                        types.Mount(
                            container_path, str(host_path), type="bind", read_only=read_only
                        )
                        for host_path, container_path, read_only in places
                    ],
                    **options,
                ),
            )
            stdin_socket = api.attach_socket(response["Id"], {"stdin": 1, "stream": 1})
            on_failure.callback(_close_stdin, stdin_socket)
            api.start(response["Id"])
            container = Container(self.client, response["Id"], stdin_socket)
            on_failure.pop_all()
        self._register_process(name, kept or [], container, self._get_log_path(name))
        if kept is None:
            del self._commands[name]  # only its launcher can restart a confined command
        return container

    def _ensure_docker_network(self) -> None:
        if not self._has_network:
            with engine_errors("the Docker network cannot be created"):
                self.client.networks.create(self.name_prefix, labels={LABEL: str(self.folder)})
            self._has_network = True

    def _ensure_empty_image(self) -> str:
        with engine_errors(f"the image {EMPTY_IMAGE} cannot be created"):
            if not self.client.images.list(EMPTY_IMAGE):
                self.client.api.import_image_from_data(
                    bytes(1_024), repository=EMPTY_IMAGE, tag="latest"
                )
        return EMPTY_IMAGE

    def _start_container_remover(self) -> None:
        """Start the process that removes all containers when this process has ended."""
        if self._keeper is None:
            command = build_module_command(
                "grail_devnet.backend.container_remover", str(self.folder)
            )
            with appended(self._get_log_path("container-keeper")) as log:
                self._keeper = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True
                )

    # --- running containers ---

    def list_processes(self) -> list[Process]:
        """Return all started processes. For a relay, this lists the command that the relay runs."""
        for name in list(self._unlearned):
            self._resolve_relay_child(name)
        return super().list_processes()

    def _resolve_relay_child(self, name: str) -> None:
        """Find the process that a relay has started, and list it instead of the relay."""
        self._unlearned.discard(name)
        relay_process = self._children[name]
        deadline = time.monotonic() + KILL_SECONDS
        while relay_process.poll() is None and time.monotonic() < deadline:
            try:
                children = psutil.Process(relay_process.pid).children()
            except psutil.NoSuchProcess:
                continue
            if children:
                pid = children[0].pid
                self._processes[name] = replace(
                    self._processes[name], pid=pid, started=start_time(pid) or 0
                )
                self._save_process_list()
                return
            time.sleep(0.01)

    def kill(self, name: str) -> None:
        """Kill an emulated machine, or one of its processes. Returns when it has ended."""
        super().kill(name)
        for process in self.find_processes(name):
            if process.name in self._children:
                self._children[process.name].wait(KILL_SECONDS)

    def _read_process_log(self, process: Process, lines: int) -> str:
        """Return a process's last lines. An enclave's newest lines come from the engine."""
        file_log = super()._read_process_log(process, lines)
        if not process.name.endswith("/enclave"):
            return file_log
        container_name = f"{self.name_prefix}-{process.name.replace('/', '-')}"
        get_container = self.client.containers.get
        engine_log = (
            _call_ignoring_missing(
                lambda: get_container(container_name).logs(tail=lines, timestamps=True)
            )
            or b""
        )
        all_lines = file_log.splitlines() + engine_log.decode("utf-8", "replace").splitlines()
        return "\n".join(inert(line) for line in all_lines[-lines:])

    def stop(self, names: Iterable[str] | None = None) -> None:
        """End these emulated machines, and remove their containers.

        Without `names`, end all machines, and remove the Docker network, too.
        """
        process_names = (
            None
            if names is None
            else [process.name for name in names for process in self.find_processes(name)]
        )
        super().stop(process_names)
        remove_containers(self.client, self.folder, process_names)

    def close(self) -> None:
        """Have `container_remover` remove the remaining containers, and wait until it ends."""
        if self._keeper is not None:
            assert self._keeper.stdin is not None
            self._keeper.stdin.close()
            self._keeper.wait(ENGINE_SECONDS)
        super().close()
        if self._client is not None:
            self._client.close()
