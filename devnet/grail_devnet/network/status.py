"""Describes the current state of a devnet: its Bitcoin node, its operators and their processes."""

from __future__ import annotations

import shlex
import shutil
import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any
from urllib.parse import urlsplit

import anyio

from grail.display import Cell, Table, make_frame
from grail.errors import GrailError, Unavailable
from grail.node.node import Node
from grail.node.own_node import is_on_own_node
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.quorum.health import Health
from grail.quorum.transport import Host, HttpTransport
from grail.storage.network_file import NetworkFile, Operator
from grail.views.replicas import Replica, ReplicaState
from grail_devnet.backend import bitcoind_process, sandbox
from grail_devnet.backend.processes import Process
from grail_devnet.bootstrap.zones import name_replicas
from grail_devnet.network import clusters
from grail_devnet.network.launcher import NAME as NSM
from grail_devnet.network.state import StateFolder

ASK_SECONDS = 10.0
"""Timeout in seconds for each operator's answer."""

YOURS = "your own"
"""The state of a Bitcoin node that is no process of the devnet."""


@dataclass(frozen=True, slots=True)
class ProcessStatus:
    """A process. `state` is running, paused or dead, and `memory` is in bytes."""

    name: str
    pid: int
    state: str
    memory: int
    log: str

    @classmethod
    def of(cls, process: Process) -> ProcessStatus:
        """Return the current status of a process."""
        state = _read_process_state(process)
        return cls(process.name, process.pid, state, process.memory, process.log)

    @property
    def is_dead(self) -> bool:
        """Whether the process has ended, or never started."""
        return self.state not in ("running", "paused", YOURS)

    def __str__(self) -> str:
        return (
            self.state if self.state == YOURS else f"{self.state} {_format_megabytes(self.memory)}"
        )


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """The Bitcoin node. If the node does not answer, `version` has the reason.

    `cookie_file` is the path of the file with the login for its RPC.
    """

    url: str
    version: str
    height: int | None
    process: ProcessStatus
    cookie_file: str = ""


@dataclass(frozen=True, slots=True)
class Standby:
    """An operator's spare enclave and host. They can take over only while `state` is standby."""

    zone: str
    enclave: ProcessStatus
    host: ProcessStatus

    @property
    def state(self) -> ReplicaState:
        """Standby if both processes run, and otherwise down or unknown."""
        return _classify_replica({self.enclave.state, self.host.state}, ReplicaState.STANDBY)


@dataclass(frozen=True, slots=True)
class OperatorStatus:
    """An operator.

    - `rank`: the operator's position in the roster, the list of operators. The protocol identifies
      operators by their ranks.
    - `height`: the height of the best block that the enclave knows.
    - `error`: the reason why the operator does not answer, or an empty string.
    - `zone`, `enclave`, `host`: the operator's active zone, or its last active zone, and the two
      processes there.
    - `standbys`: the operator's enclaves and hosts in other zones.
    """

    name: str
    rank: int
    key: str
    url: str
    socket: str
    height: int | None
    epoch: int | None
    error: str
    enclave: ProcessStatus
    host: ProcessStatus
    zone: str = ""
    standbys: tuple[Standby, ...] = ()

    @property
    def is_whole(self) -> bool:
        """Whether none of the operator's processes is dead, in any zone."""
        nodes: list[OperatorStatus | Standby] = [self, *self.standbys]
        return not any(node.enclave.is_dead or node.host.is_dead for node in nodes)


@dataclass(frozen=True, repr=False)
class Status(Table):
    """The state of a devnet.

    - `unconfined`: the reasons why enclaves are not fully confined to their sandbox.
    - `rogues`: the operators that run a faulty build, which the network accepts.
    - `processes`, `memory`: the number of running processes, and the sum of their memory in bytes.
    - `modules_down`: the dead processes that emulated security modules. An enclave needs its module
      to make links to other enclaves.
    - `health`: the verdict of `grail devnet health`.
    """

    _may_omit_rows = False

    name: str
    folder: str
    network_id: str
    quorum: int
    isolation: str
    unconfined: tuple[str, ...]
    rogues: tuple[str, ...]
    node: NodeStatus
    operators: tuple[OperatorStatus, ...]
    processes: int
    memory: int
    modules_down: tuple[str, ...] = ()
    health: Health | None = None

    def to_json(self) -> dict[str, object]:
        """Return the fields as values for JSON."""
        fields = asdict(self)
        for operator, operator_fields in zip(self.operators, fields["operators"], strict=True):
            for standby, entry in zip(operator.standbys, operator_fields["standbys"], strict=True):
                entry["state"] = str(standby.state)
        return fields | {"health": None if self.health is None else self.health.to_json()}

    def _title(self) -> str:
        operators = f"{len(self.operators)} operator{'s' * (len(self.operators) != 1)}"
        size = f"{self.processes} processes, {_format_megabytes(self.memory)}"
        lines = [
            *(() if self.health is None else str(self.health).splitlines()),
            f"devnet {self.name}: {operators}, quorum {self.quorum}, {size}",
            self.isolation,
            *(
                f"{rogue} runs a deliberately faulty build, which this network accepts"
                for rogue in self.rogues
            ),
            *(
                f"security modules exited, so enclaves cannot open new links; run: "
                f"grail devnet restart {module} --name {self.name}"
                for module in self.modules_down
            ),
            *(
                f"enclaves are not isolated from this machine: {reason}"
                for reason in self.unconfined
            ),
        ]
        return "\n".join(lines)

    def _head(self) -> Sequence[str]:
        return ("name", "rank", "height", "epoch", "zone", "enclave", "host", "address")

    def to_frame(self) -> Any:
        """A pandas DataFrame with a row for the node, and for each replica of an operator."""
        # Programs may select rows by this value, so it cannot follow the display's wording.
        return make_frame(self._head(), self._list_rows("stands by"))

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self._list_rows("standby")

    def _list_rows(self, standby_label: str) -> Sequence[Sequence[Cell]]:
        node = self.node
        return [
            (
                "bitcoind",
                None,
                node.height,
                None,
                "",
                str(node.process),
                "",
                _strip_url_scheme(node.url),
            ),
            *(
                row
                for operator in self.operators
                for row in _build_operator_rows(operator, standby_label)
            ),
        ]


def _build_operator_rows(operator: OperatorStatus, standby_label: str) -> list[Sequence[Cell]]:
    active_row = (
        operator.name,
        operator.rank,
        operator.height,
        operator.epoch,
        operator.zone,
        str(operator.enclave),
        str(operator.host),
        _strip_url_scheme(operator.url),
    )
    standby_rows = (
        (
            "",
            None,
            None,
            None,
            standby.zone,
            str(standby.enclave),
            str(standby.host),
            standby_label if standby.state is ReplicaState.STANDBY else str(standby.state),
        )
        for standby in operator.standbys
    )
    return [active_row, *standby_rows]


def _read_process_state(process: Process) -> str:
    if not process.alive:
        return "dead"
    return "paused" if process.paused else "running"


def _classify_replica(process_states: set[str], role: ReplicaState) -> ReplicaState:
    """Return a replica's `role` only if all of its processes run."""
    if process_states & {"dead", "paused"}:
        return ReplicaState.DOWN
    return role if process_states == {"running"} else ReplicaState.UNKNOWN


def read_replicas(
    operators: Sequence[Operator], processes: Sequence[Process]
) -> dict[str, tuple[Replica, ...]]:
    """Return each operator's replicas, from their processes and the lease in their store."""
    states = {process.name: _read_process_state(process) for process in processes}
    return {operator.name: _read_cluster(operator, states) for operator in operators}


def _read_cluster(operator: Operator, process_states: dict[str, str]) -> tuple[Replica, ...]:
    nodes = name_replicas(operator.name, operator.zones)
    try:
        active_zone, _ = clusters.working(operator)
        roles = dict.fromkeys(nodes, ReplicaState.STANDBY) | {active_zone: ReplicaState.ACTIVE}
    except Unavailable:  # only the store knows which replica has the lease
        roles = dict.fromkeys(nodes, ReplicaState.UNKNOWN)
    replicas = []
    for zone, node in nodes.items():
        states = {process_states.get(f"{node}/{part}", "unknown") for part in ("enclave", "host")}
        replicas.append(Replica(zone, _classify_replica(states, roles[zone]), node))
    return tuple(replicas)


def format_bitcoin_cli_command(file: NetworkFile) -> str:
    """Return a shell command that calls the node. It names the cookie's file, not its secret."""
    url = urlsplit(file.node_url)
    options = [f"-rpcconnect={url.hostname}", f"-rpcport={url.port or 80}"]
    cookie = f"-rpccookiefile={file.node_cookie.absolute()}"
    return shlex.join(["bitcoin-cli", f"-{file.chain}", *options, cookie, "getblockchaininfo"])


def format_node_commands(file: NetworkFile) -> str:
    """Return lines with commands that call the node. At least one works on this machine."""
    cli_line = f"ask the node: {format_bitcoin_cli_command(file)}"
    if shutil.which("bitcoin-cli"):
        return cli_line
    program = (
        "from grail_devnet import Devnet; "
        f'devnet = Devnet.attach("{file.folder.name}"); '
        'print(devnet.node.call("getblockchaininfo"))'
    )
    python_command = shlex.join([sys.executable, "-c", program])
    return f"bitcoin-cli is not installed; without it: {python_command}\n{cli_line}"


def _strip_url_scheme(url: str) -> str:
    """Return the host and port of a URL. The whole URL would be too wide for a terminal."""
    return url.removeprefix("http://")


def _format_megabytes(size: int) -> str:
    return f"{size / 1e6:.0f} MB"


ISOLATION = "emulated, no isolation: an enclave here is a process like any other"
"""This warning is shown with every list of operators. A devnet does not protect real keys (threat
D16)."""


async def gather(
    file: NetworkFile, network_id: bytes, quorum: int, node: Node, processes: Sequence[Process]
) -> Status:
    """Return the status of a devnet. If a part does not answer, its status has the error.

    `quorum` is that of the first roster. It is shown only if no enclave reports a roster.
    """
    process_statuses = {process.name: ProcessStatus.of(process) for process in processes}

    def get_process_status(name: str) -> ProcessStatus:
        return process_statuses.get(name, ProcessStatus(name, 0, "unknown", 0, ""))

    answers: dict[str, frames.Status | GrailError] = {}
    hosts = [Host(operator.url, file.token) for operator in file.operators]

    async with HttpTransport(hosts, timeout=ASK_SECONDS) as transport:

        async def request_status(index: int, name: str) -> None:
            try:
                reply = await transport.ask(index, Frame(frames.STATUS))
                answers[name] = frames.Status.from_fields(reply.unwrap())
            except GrailError as exc:
                answers[name] = exc

        async with anyio.create_task_group() as group:
            for index, operator in enumerate(file.operators):
                group.start_soon(request_status, index, operator.name)

    operators = []
    folder = StateFolder(file.folder)
    for operator in sorted(file.operators, key=lambda operator: operator.name):
        answer = answers[operator.name]
        status = answer if isinstance(answer, frames.Status) else None
        zone, active_node = clusters.working(operator)
        nodes = name_replicas(operator.name, operator.zones)
        operators.append(
            OperatorStatus(
                name=operator.name,
                rank=file.operators.index(operator)
                if status is None or status.index is None
                else status.index,
                key=str(operator.key),
                url=operator.url,
                socket=str(operator.socket),
                height=status.best.height if status else None,
                epoch=status.epoch if status else None,
                error="" if status else str(answer),
                enclave=get_process_status(f"{active_node}/enclave"),
                host=get_process_status(f"{active_node}/host"),
                zone=zone,
                standbys=tuple(
                    Standby(
                        standby_zone,
                        get_process_status(f"{node}/enclave"),
                        get_process_status(f"{node}/host"),
                    )
                    for standby_zone, node in nodes.items()
                    if node != active_node
                ),
            )
        )
    rosters = [
        (result.epoch, result.quorum)
        for result in answers.values()
        if isinstance(result, frames.Status) and result.epoch is not None
    ]
    return Status(
        name=file.name,
        folder=str(file.folder),
        network_id=network_id.hex(),
        quorum=max(rosters)[1] if rosters else quorum,
        isolation=ISOLATION,
        unconfined=sandbox.lacks(folder.sandbox),
        rogues=folder.rogues,
        node=await _fetch_node_status(
            file, node, get_process_status(f"{bitcoind_process.NAME}/bitcoind")
        ),
        operators=tuple(operators),
        processes=sum(process.state != "dead" for process in process_statuses.values()),
        memory=sum(process.memory for process in process_statuses.values()),
        modules_down=tuple(
            name.partition("/")[0]
            for name, process in process_statuses.items()
            if name.startswith(NSM) and process.state == "dead"
        ),
    )


async def _fetch_node_status(file: NetworkFile, node: Node, process: ProcessStatus) -> NodeStatus:
    if is_on_own_node(file.folder):
        process = replace(process, state=YOURS)
    cookie_file = str(file.node_cookie.absolute())
    if process.state == "paused":  # a request would only time out
        return NodeStatus(file.node_url, "no answer: it is paused", None, process, cookie_file)
    try:
        height = await node.getblockcount()
    except GrailError as exc:
        return NodeStatus(file.node_url, f"no answer: {exc}", None, process, cookie_file)
    return NodeStatus(file.node_url, (await node.version())[1], height, process, cookie_file)
