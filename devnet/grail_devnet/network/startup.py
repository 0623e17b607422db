"""Starts a devnet: the Bitcoin node, the enclaves and their hosts, the first roster, and zkBTC.

A replica is one host of an operator with its enclave. The roster is the list of operators.
Independent steps run at the same time: the circuits compile while bitcoind starts.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import anyio

from grail.apps.zkbtc.rules import ZkBtc
from grail.bitcoin.network import REGTEST, Chain
from grail.client.keys.network import NetworkKeys
from grail.contract.circuits.compiler import CompiledApp, compile_app
from grail.contract.circuits.keys.zkeys import with_bundle_keys
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.node.cluster_limits import DEFAULT_UNCONFIRMED
from grail.node.node import Node
from grail.node.own_node import check_cluster_support
from grail.protocol.charms.bundle import Bundle
from grail.protocol.requests.frames import STATUS, Frame, Status
from grail.quorum.transport import Host, HttpTransport, Transport
from grail.storage.hashed_files import HashedFiles
from grail.storage.network_file import NetworkFile, Operator
from grail.storage.private_files import write_private
from grail_devnet.backend import bitcoind_process
from grail_devnet.backend.fork_server import Hosted
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.bootstrap import genesis
from grail_devnet.bootstrap.faucet import Faucet
from grail_devnet.bootstrap.genesis import operator_name
from grail_devnet.bootstrap.zones import ZONES, check, name_replicas, zones_of
from grail_devnet.network import peers, users_node
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.network.host_settings import tell_hosts, write_settings
from grail_devnet.network.launcher import NAME as NSM
from grail_devnet.network.launcher import Launcher
from grail_devnet.network.state import StateFolder
from grail_devnet.network.users_node import UsersNode

READY_SECONDS = 240.0
"""Timeout in seconds until all operators answer. On two processors, 8 to 30 s are usual."""

Progress = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class NetworkPlan:
    """The size and the options of a network that will be started.

    - `deploy`: whether to deploy zkBTC. Without the deploy, the network has only a roster.
    - `rogue`: name of an operator that runs a faulty build. The network accepts this build too.
    - `replicas`, `zones`: each operator has `replicas` enclaves, in different data centres.
    - `node`: the user's Bitcoin node. Without it, the network starts its own.
    - `keys`: the keys of a ceremony. Without them, the apps have the keys of the public seed.
    - `max_unconfirmed`: the number of calls of one app that may wait for a block.
    - `peer_port`: the port at which the node accepts peers. Without it, the node accepts none.

    Raises `InvalidInput`.
    """

    operators: int = 16
    quorum: int = 12
    deploy: bool = True
    node_port: int | None = None
    bitcoind: Path | None = None
    rogue: str | None = None
    replicas: int = 1
    zones: int = ZONES
    node: UsersNode | None = None
    keys: NetworkKeys | None = None
    max_unconfirmed: int = DEFAULT_UNCONFIRMED
    peer_port: int | None = None

    def __post_init__(self) -> None:
        """Check the number of zones, the port, and the name of the rogue. Raises `InvalidInput`."""
        check(self.replicas, self.zones)
        if self.node_port is not None and not 1 <= self.node_port <= 65_535:
            raise InvalidInput(f"node port: got {self.node_port}, expected 1 to 65535")
        if self.rogue is not None and self.rogue not in self.names:
            raise InvalidInput(
                f"the network will have no operator named {self.rogue[:60]!r}",
                hint=f"choose one of {self.names[0]} to {self.names[-1]}",
            )

    @property
    def names(self) -> list[str]:
        """The operators' names."""
        return [operator_name(index) for index in range(self.operators)]

    def zones_of(self, index: int) -> tuple[str, ...]:
        """Return the zones of an operator. `index` starts at 0."""
        return zones_of(index, self.replicas, self.zones)

    @property
    def replica_names(self) -> list[str]:
        """The names of the operators' replicas: all first ones, then all second ones, and so on."""
        names_by_operator = [
            list(name_replicas(name, self.zones_of(index)).values())
            for index, name in enumerate(self.names)
        ]
        return [names[rank] for rank in range(self.replicas) for names in names_by_operator]


@dataclass
class NetworkStarter:
    """Starts a network, and writes its file when its operators are ready."""

    plan: NetworkPlan
    folder: StateFolder
    backend: ProcessBackend
    progress: Progress
    token: str = field(default_factory=lambda: secrets.token_urlsafe(32), repr=False)
    """The access token that wallets send to hosts. Hosts call each other with another token, so
    that wallets cannot use up the quota for those calls."""
    key_port: int = 0
    """The port of the emulated AWS KMS."""
    chain: Chain = REGTEST

    @property
    def bundles(self) -> tuple[bytes, ...]:
        """The bundles of the network's apps, if they have the keys of a ceremony."""
        return self.plan.keys.bundles if self.plan.keys else ()

    async def run(self, name: str, manager: tuple[int, int]) -> NetworkFile:
        """Start the network. When this returns, clients can connect."""
        with bitcoind_process.reserve_free_ports(2 + self.plan.operators) as ports:
            node_port, self.key_port, *host_ports = ports
            return await self._start_network(name, manager, node_port, host_ports)

    async def _start_network(
        self, name: str, manager: tuple[int, int], node_port: int, host_ports: list[int]
    ) -> NetworkFile:
        if self.plan.node_port is not None:
            node_port = self.plan.node_port
            bitcoind_process.check_port(node_port)
        url_and_cookie = f"http://127.0.0.1:{node_port}", bitcoind_process.cookie(self.folder.node)
        if self.plan.node is not None:
            url_and_cookie = self.plan.node.save_to_folder(self.folder.path)
        for key in self.plan.keys.ceremony.keys if self.plan.keys else ():
            HashedFiles(self.folder.files).put(key.read())
        async with Node(*url_and_cookie) as node:
            self.progress("bitcoind")
            binary = await self._start_bitcoin_node(node, node_port)
            app, faucet, launcher = await self._prepare_app_faucet_and_image(node, binary)
            configuration = await genesis.configure(
                faucet,
                app,
                self.plan.operators,
                self.plan.quorum,
                launcher.attesting(),
                max_unconfirmed=self.plan.max_unconfirmed,
            )
            write_private(self.folder.configuration, configuration.to_json().encode())
            write_private(self.folder.bundle, app.bundle.serialize())
            self.progress(f"{self.plan.operators} operator{'s' * (self.plan.operators != 1)}")
            statuses = await self._start_all_operators(node, host_ports, launcher)
            self.progress("first roster")
            first_replicas = self.plan.replica_names[: self.plan.operators]
            sockets = SocketTransport(
                [self.folder.get_socket_path(replica) for replica in first_replicas]
            )
            keys = [status.key for status in statuses]
            placement = self.plan.replicas, self.plan.zones
            roster = await genesis.agree_on_roster(
                sockets, configuration, keys, *placement, devnet_name=name
            )
            if self.plan.deploy:
                self.progress("zkBTC")
                await genesis.deploy(faucet, sockets, configuration, app, roster)
            await genesis.until_alive(sockets, len(keys), devnet_name=name)
            file = self._build_network_file(name, manager, node, host_ports, statuses)
            tell_hosts(file)
            if self.plan.replicas > 1:
                self.progress("enclaves in other zones")
                await self.start_standbys(range(self.plan.operators), launcher)
            file.save()
        return file

    async def _start_bitcoin_node(self, node: Node, port: int) -> Path | None:
        """Start bitcoind, and return its path. The user's node is only examined."""
        if self.plan.node is not None:
            self.chain = await self.plan.node.check_usable(
                node, has_keys=self.plan.keys is not None
            )
            return None
        binary = self.plan.bitcoind
        if binary is None:
            binary = await anyio.to_thread.run_sync(self.backend.node_binary, self.progress)
        peer_port = self.plan.peer_port
        if peer_port is not None:
            peers.claim_peer_port(self.folder.path, peer_port)
        command = bitcoind_process.build_command(
            binary, self.folder.node, port, peer_port=peer_port
        )
        self.backend.start(bitcoind_process.NAME, {"bitcoind": command})
        return binary

    async def _prepare_app_faucet_and_image(
        self, node: Node, binary: Path | None
    ) -> tuple[CompiledApp, Faucet, Launcher]:
        """Mine coins, compile zkBTC and make the enclaves' image at the same time."""
        self.backend.prepare_hosts()
        image_task = asyncio.create_task(
            anyio.to_thread.run_sync(Launcher.prepare, self.folder, self.plan.rogue)
        )
        compile_task = asyncio.create_task(
            anyio.to_thread.run_sync(zkbtc, self.folder, self.bundles)
        )
        try:
            faucet = await self._create_funded_faucet(node, binary)
            self.progress("circuits")
            app = await compile_task
            self.progress("the enclaves' image")
            launcher = await image_task
        except BaseException:
            compile_task.cancel()
            # Wait for the thread that writes the image, because its folder is deleted next.
            with anyio.CancelScope(shield=True), contextlib.suppress(GrailError):
                await image_task
            raise
        for rogue in launcher.others:
            self.progress(
                f"{rogue} runs a second, deliberately faulty build, which this network accepts"
            )
        for missing_part in launcher.sandbox.missing:
            self.progress(f"enclaves are not isolated from this machine: {missing_part}")
        return app, faucet, launcher

    async def _create_funded_faucet(self, node: Node, binary: Path | None) -> Faucet:
        if binary is not None:
            await bitcoind_process.wait_until_up(node, self.backend)
            await bitcoind_process.check_fit(node, binary)
        await check_cluster_support(node, self.plan.max_unconfirmed)
        self.progress("coins")
        if self.plan.node is not None and self.plan.node.wallet is not None:
            self.progress("waiting for your node's miner: the start takes 7 blocks")
            wallet = self.plan.node.wallet
            return users_node.create_wallet_faucet(node, self.folder.path, wallet, self.chain)
        return await users_node.create_mining_faucet(node, self.folder.path, self.progress)

    async def _start_all_operators(
        self, node: Node, ports: list[int], launcher: Launcher
    ) -> list[Status]:
        """Start all operators, and return their status when all of them answer."""
        hosts = [Host(f"http://127.0.0.1:{port}", self.token) for port in ports]
        statuses: list[Status] = []
        async with HttpTransport(hosts, timeout=READY_SECONDS) as transport:
            deadline = time.monotonic() + READY_SECONDS
            modules = launcher.modules(self.plan.replica_names, self.key_port)
            self.backend.start(NSM, {NSM: modules})
            await self.start_operators(node, hosts, range(len(hosts)), launcher)
            for index in range(len(hosts)):
                statuses.append(await self.wait_for(transport, index, deadline))
                self.progress(f"{len(statuses)} of {len(hosts)} operators")
        self.backend.list_processes()  # saves the enclaves' process ids, which are known by now
        return statuses

    async def start_operators(
        self, node: Node, hosts: list[Host], which: range, launcher: Launcher
    ) -> None:
        """Start the first replica of each of these operators."""
        peers = [{"url": host.url, "token": self.folder.hosts_token()} for host in hosts]
        first_replicas = []
        for index in which:
            name = operator_name(index)
            zones = self.plan.zones_of(index)
            write_settings(
                self.folder,
                name,
                zones,
                hosts[index].url,
                token=self.token,
                node=(node.url, node.cookie),
                peers=peers,
            )
            first_replicas.append(next(iter(name_replicas(name, zones).values())))
        await start_replicas(first_replicas, self.backend, launcher)

    async def start_standbys(self, which: range, launcher: Launcher) -> None:
        """Start these operators' replicas in other zones. They stand by until they are needed."""
        replicas = [
            replica
            for index in which
            for replica in list(
                name_replicas(operator_name(index), self.plan.zones_of(index)).values()
            )[1:]
        ]
        await start_replicas(replicas, self.backend, launcher)

    async def wait_for(self, transport: Transport, index: int, deadline: float) -> Status:
        """Return the status of an operator's enclave, once it answers. Raises `Unavailable`."""
        name = operator_name(index)
        last_error = "no answer yet"
        while time.monotonic() < deadline:
            for process in ("enclave", "host"):
                replica = next(iter(name_replicas(name, self.plan.zones_of(index)).values()))
                self.backend.check_runs(f"{replica}/{process}")
            try:
                reply = await transport.ask(index, Frame(STATUS))
                return Status.from_fields(reply.unwrap())
            except Unavailable as exc:
                last_error = str(exc)
            await anyio.sleep(0.1)  # each attempt takes processor time from the operators
        raise Unavailable(f"{name} was not ready within {READY_SECONDS:.0f} s: {last_error}")

    def _build_network_file(
        self,
        name: str,
        manager: tuple[int, int],
        node: Node,
        ports: list[int],
        statuses: list[Status],
    ) -> NetworkFile:
        operators = [
            Operator(
                name,
                status.key,
                f"http://127.0.0.1:{port}",
                self.folder.get_socket_path(self.plan.replica_names[index]),
                self.plan.zones_of(index),
            )
            for index, (name, port, status) in enumerate(
                zip(self.plan.names, ports, statuses, strict=True)
            )
        ]
        return NetworkFile(
            name=name,
            folder=self.folder.path,
            chain=self.chain.name,
            node_url=node.url,
            node_cookie=node.cookie,
            configuration=self.folder.configuration,
            operators=tuple(sorted(operators, key=lambda operator: operator.key)),
            manager=manager,
            token=self.token,
            bundles=self.bundles,
        )


async def start_replicas(
    replicas: Sequence[str], backend: ProcessBackend, launcher: Launcher
) -> None:
    """Start the hosts of these replicas. Start their enclaves once the security modules listen.

    Raises `Unavailable`.
    """
    with backend.starting_enclaves(launcher.enclaves(replicas)):
        for replica in replicas:
            backend.start(
                replica, {"host": Hosted(("--config", str(launcher.folder.host(replica))))}
            )
        deadline = time.monotonic() + READY_SECONDS
        missing_sockets = [launcher.folder.get_module_socket_path(replica) for replica in replicas]
        while missing_sockets := [path for path in missing_sockets if not path.is_socket()]:
            backend.check_runs(f"{launcher.modules_node}/{NSM}")
            backend.check_runs(f"{NSM}/{NSM}")  # joiners need its key service too
            if time.monotonic() > deadline:
                raise Unavailable(f"{len(missing_sockets)} security modules are not listening")
            await anyio.sleep(0.01)


def zkbtc(folder: StateFolder | None = None, bundles: Sequence[bytes] = ()) -> CompiledApp:
    """Return zkBTC with the keys of a devnet's `bundles`, or else with those of the public seed."""
    app = compile_app(ZkBtc)
    if folder is None or not bundles:
        return app
    return with_bundle_keys(app, Bundle.parse(bundles[0]), HashedFiles(folder.files).get)
