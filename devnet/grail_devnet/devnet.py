"""Runs a network on your machine.

    with Devnet() as devnet:
        devnet.faucet(address, 1_000_000)

`Devnet(...)` starts a network that ends with this process. `Devnet.attach()` connects to a network
that another process runs, such as `grail devnet up`. The process that runs a network is the
network's *manager*. No method is a coroutine, so all of them work in a notebook.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import weakref
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Self

from grail.apps.zkbtc.roster import check_provable
from grail.bitcoin.tx import Tx
from grail.calls.sync_calls import Portal
from grail.client.chain.founding import DeployReport
from grail.client.keys.folder import read_folder_path
from grail.client.keys.network import NetworkKeys
from grail.contract.circuits.compiler import CompiledApp
from grail.display import Cell, Renderable, notebook
from grail.display.progress import open_progress_bar
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.node.cluster_limits import DEFAULT_UNCONFIRMED, check_max_unconfirmed
from grail.node.node import Node
from grail.node.own_node import is_on_own_node
from grail.protocol.attestation.verifier import Policy
from grail.protocol.requests.configuration import check_quorum
from grail.protocol.requests.frames import ROSTER_VIEW, Frame
from grail.protocol.roster.shown import RosterShown
from grail.quorum.health import Health
from grail.storage.network_file import (
    ENDED,
    REVERT_FAILED_FILE,
    NetworkFile,
    find,
    format_busy_manager_hint,
    format_start_command,
    get_network_folder,
    get_networks_root,
    load,
    start_time,
)
from grail.types import BlockHash
from grail.user_input.quantities import read_integer, read_optional_limit
from grail.views.replicas import Replica
from grail_devnet.backend import backends, bitcoind_process, systems
from grail_devnet.backend.processes import Process, ProcessBackend
from grail_devnet.bootstrap import genesis
from grail_devnet.bootstrap.faucet import Faucet
from grail_devnet.bootstrap.quorum import choose_quorum
from grail_devnet.bootstrap.zones import ZONES
from grail_devnet.network import clusters, miner, reverting, saved_states, status
from grail_devnet.network.fault_controls import FaultControls
from grail_devnet.network.health import check_devnet
from grail_devnet.network.launcher import policy
from grail_devnet.network.logs import read_logs_as_text
from grail_devnet.network.manager_requests import serve_requests
from grail_devnet.network.peers import check_peer_port
from grail_devnet.network.progress import show_on_bar
from grail_devnet.network.restart import format_upgrade_advice, resume, salvage
from grail_devnet.network.roster_controls import RosterControls
from grail_devnet.network.startup import NetworkPlan, NetworkStarter, Progress, zkbtc
from grail_devnet.network.state import (
    FolderClaim,
    clear_unnamed,
    end_network,
    stop_manager,
)
from grail_devnet.network.state_lock import hold_state_lock
from grail_devnet.network.status import Status
from grail_devnet.network.teardown import detach_from_network, shut_down_network
from grail_devnet.network.users_node import UsersNode, check_outside_folder, reject_if_users_node

_OWNED_DEVNETS: weakref.WeakValueDictionary[Path, Devnet] = weakref.WeakValueDictionary()


class Devnet(Renderable, FaultControls, RosterControls):
    """A running network: operators, their security modules, a Bitcoin node and a faucet.

    - `file`: the addresses and keys that clients need.
    - `node`: the Bitcoin node.
    - `backend`: starts and stops processes by name.
    """

    _salvaged = _stays = False

    def __init__(
        self,
        name: str | None = None,
        *,
        operators: int = 16,
        quorum: int | None = None,
        deploy: bool = True,
        node_port: int | None = None,
        bitcoind: Path | None = None,
        rogue: str | None = None,
        folder: Path | None = None,
        progress: Progress | None = None,
        daemon: bool = False,
        replicas: int = 1,
        zones: int = ZONES,
        containers: bool = False,
        block_time: float | None = None,
        node: str | None = None,
        cookie: Path | str | None = None,
        wallet: Path | str | None = None,
        keys: Path | str | None = None,
        max_unconfirmed: int = DEFAULT_UNCONFIRMED,
        peer_port: int | None = None,
    ) -> None:
        """Start a network, and return when it can sign.

        - `name`, `folder`: by default the network gets a random name, in the state folder.
        - `quorum`: by default 12 for 12 to 17 operators, and otherwise three quarters, up to 16.
        - `rogue`: the name of an operator that runs a faulty build, for `equivocate()`. The network
          accepts that build.
        - `replicas`, `zones`: each operator has `replicas` enclaves in different zones. The
          operator works as long as one of them works.
        - `containers`: run the node, the hosts and the enclaves in containers on this machine.
        - `block_time`: mine a block at this interval in seconds.
        - `node`, `cookie`: the URL of your own node, and the file with its cookie or with
          USER:PASSWORD. The devnet mines blocks there, but never stops or rewinds the node.
        - `wallet`: with `node`, the file of a key that pays. The devnet then waits for your blocks.
        - `keys`: a ceremony's folder for zkBTC, token and pool. A signet needs this and `wallet`.
        - `max_unconfirmed`: the number of calls of one app that may wait for a block, up to 63.
          More than 24 need Bitcoin Core 31.
        - `peer_port`: the node accepts peers at this port of 127.0.0.1, and serves block filters.
          A peer can reorganise the chain.
        - `daemon`: this process only runs the network, so `down()` may end the process, too.

        Running a notebook cell again first ends the network that the cell started before. If a
        network of the same name died and has wallets, it is saved for `Devnet.load()`.

        Raises `InvalidInput` if a network with this name runs, and `NodeUnfit` or `Unavailable` if
        a part cannot start. In these cases, nothing is left behind.
        """
        systems.require_linux()
        if quorum is None:
            quorum = choose_quorum(operators, preferred=12)
        if deploy:
            check_provable(operators, quorum)
        check_quorum(operators, quorum)
        max_unconfirmed = read_integer(max_unconfirmed, "calls")
        check_max_unconfirmed(max_unconfirmed)
        miner.check_block_time(block_time)
        check_peer_port(peer_port, node_port, containers=containers)
        notebook.end_earlier_run()
        if folder is None:
            clear_unnamed(get_networks_root())
        name = name or f"py-{os.getpid()}-{secrets.token_hex(3)}"
        path = folder or get_network_folder(name)
        external_node = UsersNode(node, cookie, wallet).validate_options(
            path,
            block_time,
            node_port=node_port,
            peer_port=peer_port,
            bitcoind=bitcoind,
            containers=containers,
        )
        plan = NetworkPlan(
            operators,
            quorum,
            deploy,
            node_port,
            bitcoind,
            rogue,
            replicas,
            zones,
            external_node,
            max_unconfirmed=max_unconfirmed,
            peer_port=peer_port,
        )
        if keys is not None:
            check_outside_folder(path, "folder of keys", keys := read_folder_path(keys))
            plan = replace(plan, keys=NetworkKeys.from_folder(keys, show_progress=progress is None))
        if notice := saved_states.set_aside(path):
            notebook.show_note(notice)
        self._claim = claim = FolderClaim.take(path, daemon=daemon)
        try:
            backend = backends.choose_backend(
                claim.folder.path, containers=containers, replicas=replicas
            )
        except BaseException:
            claim.release()
            raise
        self._portal = Portal()
        self._nodes = list[Node]()
        self._end: weakref.finalize[..., Devnet] = weakref.finalize(
            self, shut_down_network, claim, backend, self._portal, self._nodes
        )
        try:
            with open_progress_bar("devnet", plan.operators + 7, shown=progress is None) as bar:
                report_progress = progress or bar
                if claim.stale:
                    report_progress("cleaning up a devnet that ended without `down`")
                startup = NetworkStarter(plan, claim.folder, backend, report_progress)
                manager = (os.getpid(), start_time(os.getpid()) or 0)
                file = self._portal.call(startup.run, name, manager)
                miner.save_block_time(file.folder, block_time)
        except BaseException as exc:
            if isinstance(exc, GrailError):
                with contextlib.suppress(InvalidInput):  # no node was started yet
                    bitcoind_process.explain(exc, backend.read_logs(bitcoind_process.NAME, 200))
            self._end()
            raise
        self._start_managing(file, backend, bitcoind)
        # Keep a daemon's folder when it ends: a shutdown of the machine must not delete wallets.
        self._claim.kept = self._stays = daemon
        notebook.started(self)

    def _start_managing(
        self, file: NetworkFile, backend: ProcessBackend, bitcoind: Path | None
    ) -> None:
        self._open_network(file, backend)
        self._bitcoind = bitcoind
        _OWNED_DEVNETS[file.folder] = self
        self._portal.call(miner.start_mining, file)

    @classmethod
    def salvage(
        cls,
        name: str = "default",
        *,
        folder: Path | None = None,
        bitcoind: Path | None = None,
        progress: Progress | None = None,
        daemon: bool = False,
    ) -> Self:
        """Bring back the chain of a network whose manager died, without its operators.

        Wallets can move their own sats and tokens as before, and take back a deposit once its
        timelock has expired. Coins that only the operators can spend stay where they are, and calls
        that need operators raise `QuorumNotReached`. `close()` keeps the folder, and `down()`
        removes it.

        Raises `Unavailable` if there is no such network, `InvalidInput` if the network runs, and
        `DecodeError` if its files are damaged.
        """
        self = cls.__new__(cls)
        self._start_from_folder(
            folder or get_network_folder(name), salvage, bitcoind, progress, daemon=daemon
        )
        self._salvaged = True
        return self

    @classmethod
    def start(
        cls,
        name: str = "default",
        *,
        folder: Path | None = None,
        bitcoind: Path | None = None,
        progress: Progress | None = None,
        daemon: bool = False,
    ) -> Self:
        """Continue a network that was stopped or whose manager died, and return when it is ready.

        The network has the same operators, keys, votes, chain, wallets and apps as before.
        This waits until the operators have caught up with the chain, and reports lost blocks.
        A clean stop keeps the node's mempool. After a crash, only the unconfirmed transactions of
        this devnet's wallets are sent again. If a wallet's call was interrupted, make it again to
        complete it. A copy of a network's folder runs beside the original, with other ports.

        When this process ends, or when you call `close()`, the network is stopped again. `down()`
        deletes it.

        Raises `Unavailable` if there is no such network, `InvalidInput` if the network runs, and
        `DecodeError` if its files are damaged.
        """
        path = folder or get_network_folder(name)
        new_name = name if folder is None else None
        self = cls.__new__(cls)
        self._start_from_folder(path, resume, bitcoind, progress, daemon=daemon, name=new_name)
        self.folder.stopped.unlink(missing_ok=True)
        self._claim.stopped = self._stays = True
        if not daemon and (advice := format_upgrade_advice(self.file)):
            notebook.show_note(advice)
        return self

    def _start_from_folder(
        self,
        path: Path,
        start_network: Callable[..., Coroutine[object, object, NetworkFile]],
        bitcoind: Path | None,
        progress: Progress | None,
        *,
        daemon: bool,
        name: str | None = None,
    ) -> None:
        """Start a network from its folder, perhaps under a new `name`. The folder always stays."""
        old_file = load(path)
        old_file = replace(old_file, name=name or old_file.name)
        self._claim = claim = FolderClaim.take(path, daemon=daemon, keep=True)
        self._portal = Portal()
        self._nodes = []
        backend = backends.attach_backend(claim.folder.path)
        self._end = weakref.finalize(
            self, shut_down_network, claim, backend, self._portal, self._nodes
        )
        try:
            manager = (os.getpid(), start_time(os.getpid()) or 0)
            (path / REVERT_FAILED_FILE).unlink(missing_ok=True)
            if old_file.manager == manager:  # else others would take the devnet for running
                replace(load(path), manager=ENDED).save()
            with open_progress_bar("devnet", 2, shown=progress is None) as bar:
                report_progress = progress or partial(show_on_bar, bar)
                file = self._portal.call(
                    start_network, old_file, backend, bitcoind, report_progress, manager
                )
            self._start_managing(file, backend, bitcoind)
        except BaseException:
            self._end()
            raise

    @classmethod
    def attach(cls, name: str | None = None, *, folder: Path | None = None) -> Self:
        """Connect to the running network with this name, or to the only running network.

        Raises `Unavailable` if no such network runs, and `InvalidInput` if several networks run and
        there is no name.
        """
        file = load(folder) if folder else find(name)
        if not file.running:
            raise Unavailable(
                f"devnet {file.name!r} is not running",
                hint=format_busy_manager_hint(file.folder)
                or f"continue it: {format_start_command(file.folder)}",
            )
        self = cls.__new__(cls)
        self._attach_to_network(file)
        return self

    @staticmethod
    def running_here(folder: Path) -> Devnet | None:
        """The network in this folder, if this process runs it."""
        devnet = _OWNED_DEVNETS.get(folder)
        return devnet if devnet is not None and devnet.folder.is_ours else None

    def _attach_to_network(self, file: NetworkFile) -> None:
        self._portal = Portal()
        self._nodes = []
        backend = backends.attach_backend(file.folder)
        backend.follows_manager = True
        self._end = weakref.finalize(self, detach_from_network, backend, self._portal, self._nodes)
        self._open_network(file, backend)

    def _title(self) -> str:
        return f"devnet {self.file.name}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        """The network's size, and a warning that its enclaves are not isolated (threat D16)."""
        return [
            (
                "operators",
                f"any {self.configuration.quorum} of {len(self.file.operators)} must sign",
            ),
            ("enclaves", status.ISOLATION),
            *(
                ("fault", f"{rogue} runs a deliberately faulty build")
                for rogue in self.folder.rogues
            ),
        ]

    @property
    def name(self) -> str:
        """The name by which `grail.connect()` finds this network."""
        return self.file.name

    def status(self) -> Status:
        """Return the current state of the node, the operators and all processes."""
        return self._portal.call(self._gather_status)

    async def _gather_status(self) -> Status:
        network = self.configuration.network
        current_status = await status.gather(
            self.file, network.id, self.configuration.quorum, self.node.inner, self.processes()
        )
        return replace(current_status, health=await self._check_health())

    def health(self) -> Health:
        """Return whether the node answers and a quorum can sign, and what to do if not."""
        return self._portal.call(self._check_health)

    async def _check_health(self) -> Health:
        file = self.file
        with contextlib.suppress(GrailError):  # the verdict says that the devnet is gone
            file = replace(file, operators=self._read_operators())
        return await check_devnet(file)

    def replicas(self) -> dict[str, tuple[Replica, ...]]:
        """Return each operator's replicas, by its name. `net.operators()` draws them."""
        return status.read_replicas(self._read_operators(), self.processes())

    def policy(self) -> Policy:
        """Return this devnet's attestation policy: its root certificate and accepted builds.

        The operators accept the faulty build of a `rogue`, but this policy does not. Raises
        `DecodeError` if the devnet's files are damaged.
        """
        return policy(self.folder)

    def processes(self) -> list[Process]:
        """Return all processes: the node, the security modules, and two for each operator."""
        return self.backend.list_processes()

    def logs(self, name: str | None = None, lines: int = 40) -> str:
        """Return the last lines that a node or operator wrote; without a name, those of all logs.

        Raises `InvalidInput` for an unknown name.
        """
        if name is None:
            return read_logs_as_text(self.folder.path, None, lines)
        nodes = self._resolve_node_names(name)
        return "\n".join(self.backend.read_logs(node, lines) for node in nodes)

    def faucet(
        self, address: str, sats: int, *, confirm: bool = True, fee_rate: int | None = None
    ) -> Tx:
        """Pay sats to an address. With `confirm`, the payment is in a block when this returns.

        Raises `InvalidInput` for an address of another chain, or an amount below the dust limit.
        """
        payments = [(address, read_integer(sats))]
        rate = read_optional_limit(fee_rate, "sat/vB")
        return self._portal.call(self._open_faucet().pay, payments, confirm=confirm, fee_rate=rate)

    def mine(self, blocks: int = 1, *, min_fee_rate: int | None = None) -> list[BlockHash]:
        """Mine all these blocks, or none. Raises `InvalidInput` or `NodeError`.

        With `min_fee_rate`, in sat/vB, cheaper transactions stay in the mempool.
        """
        rate = None if min_fee_rate is None else read_integer(min_fee_rate, "sat/vB")
        faucet = self._open_faucet()
        return self._portal.call(faucet.mine, read_integer(blocks, "blocks"), min_fee_rate=rate)

    def _open_faucet(self) -> Faucet:
        network = self.configuration.network
        return Faucet.open(self.node.inner, self.file.folder, network.grail_outpoint, network.chain)

    def serve_requests(self) -> None:
        """Perform the actions that other processes have requested. The manager calls this."""
        handlers = {
            # The requester waits until operators can sign, so that other requests need not.
            "restart": lambda name: self._start_dead_processes(str(name)),
            "join": lambda count: self._add_operators(int(count), lambda _: None),
            "retire": lambda names: self.retire(*map(str, names)),
        }
        serve_requests(self.folder, handlers)

    def deploy(self, app: CompiledApp | None = None) -> DeployReport:
        """Deploy zkBTC on a network that was started with `deploy=False`. Raises `InvalidInput`."""
        return self._portal.call(self._deploy_zkbtc, app or zkbtc(self.folder, self.file.bundles))

    async def _deploy_zkbtc(self, app: CompiledApp) -> DeployReport:
        sockets = clusters.open_socket_transport(self.file.operators)
        roster_view = RosterShown.from_fields((await sockets.ask(0, Frame(ROSTER_VIEW))).unwrap())
        if roster_view.state is None:
            raise Unavailable("the operators have not agreed on a roster")
        roster = roster_view.state.roster
        return await genesis.deploy(self._open_faucet(), sockets, self.configuration, app, roster)

    def save(self, name: str) -> Path:
        """Save the current state under a name: chain, wallets, apps, operators with keys and votes.

        The network pauses during the copy. `Devnet.load(name)` returns to the state. An earlier
        state with this name is replaced. Returns the folder of the saved state. Raises
        `InvalidInput` and `Unavailable`.
        """
        reject_if_users_node(self.folder.path, "saving a state")
        with hold_state_lock(self.folder.path):
            self._portal.call(bitcoind_process.save_mempool, self.node.inner)
            owner = self.running_here(self.folder.path)
            return reverting.pause_and_save(
                self.folder.path, name, owner.backend if owner else None
            )

    def check_revertible(self) -> None:
        """Raise `NotOnThisNetwork` if only another program can restart this network."""
        reverting.check_revertible(self.folder)

    def revert(self, saved: str) -> None:
        """Return to a state that `save()` kept of this network. All processes start again.

        If Ctrl-C or an error interrupts the start, the network keeps its earlier files, and another
        `revert()` starts it.

        Raises `InvalidInput` for a state of another network, and the errors of `start()`.
        """
        with hold_state_lock(path := self.folder.path):
            self.check_revertible()
            if owner := self.running_here(path):
                owner._revert_in_this_process(saved)  # noqa: SLF001
            else:
                reverting.revert_daemon(self.file, saved)
            if owner is not self:
                self._end()
                self._attach_to_network(load(path))

    def _revert_in_this_process(self, saved: str) -> None:
        ending = self._claim.kept, self._claim.stopped

        def stop() -> None:
            self._claim.kept = True
            self._end()

        def start() -> None:
            self._start_from_folder(self.folder.path, resume, self._bitcoind, None, daemon=False)

        try:
            reverting.revert_to_state(self.file, saved, stop, start)
        finally:
            if not self._end.alive:
                self._reclaim_folder()
            self._claim.kept, self._claim.stopped = ending

    def _reclaim_folder(self) -> None:
        """Own the folder again after a failed revert, so that it still ends with this program."""
        path = self.folder.path
        self._claim = claim = FolderClaim.take(path, keep=True)
        self._portal = Portal()
        self._nodes = []
        backend = backends.attach_backend(path)
        self._end = weakref.finalize(
            self, shut_down_network, claim, backend, self._portal, self._nodes
        )
        self._open_network(self.file, backend)
        (path / REVERT_FAILED_FILE).touch(mode=0o600)
        replace(load(path), manager=ENDED).save()

    @classmethod
    def load(
        cls,
        saved: str,
        name: str = "default",
        *,
        progress: Progress | None = None,
        daemon: bool = False,
    ) -> Self:
        """Start a network from a state that `save()` kept. The state can be loaded again.

        The network ends with this process, like a new network. Raises `InvalidInput` if there is a
        network with this name, and the same errors as `start()`.
        """
        path = get_network_folder(name)
        with hold_state_lock(path):
            if path.exists():
                raise InvalidInput(
                    f"a devnet named {name!r} exists already",
                    hint="load the state under another name, or delete that devnet first",
                )
            saved_states.restore(saved, path)
            self = cls.start(name, progress=progress, daemon=daemon)
        self._claim.kept = daemon
        return self

    def stop(self) -> None:
        """End all processes, and keep all files. `Devnet.start()` continues the network.

        After `attach()`, this works only if the manager is a daemon, as with `grail devnet up`.
        Raises `Unavailable` if the manager is any other program, or if a process could not be
        ended.
        """
        if self._is_manager:
            if self._nodes and not is_on_own_node(self.folder.path):
                self._portal.call(bitcoind_process.save_mempool, self.node.inner)
            self._claim.kept = self._claim.stopped = True
            self._end()
            return
        manager = self.folder.find_manager()
        if manager is None or not manager.daemon:
            raise Unavailable(
                "this network runs in another program", hint="stop it there: devnet.stop()"
            )
        self._end()
        stop_manager(self.folder)

    def down(self) -> None:
        """End the network, and delete its files. This also works after `attach()`.

        Raises `Unavailable` with the names of processes that could not be ended.
        """
        if self._stays:
            self._claim.kept = False
        self._end()
        if self.file.manager[0] != os.getpid() or self._salvaged:
            end_network(self.folder)

    def close(self) -> None:
        """End the network if this process runs it. Otherwise, only disconnect from it.

        If the network came from `start()`, its files are kept, as with `stop()`.
        """
        self._end()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
