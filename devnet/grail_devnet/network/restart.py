"""Restarts dead processes of a devnet, and devnets whose manager (the owning process) has ended.

A restarted enclave has the same key as before, because its host, the process beside it, has stored
the key encrypted. Only the network's manager starts processes, so that all of them end with the
manager. Other processes ask the manager (`manager_requests`).
"""

from __future__ import annotations

import filecmp
import json
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from importlib.resources import files
from pathlib import Path

import anyio

from grail.errors import GrailError, InvalidInput, NodeError, Unavailable
from grail.node.node import Node
from grail.node.own_node import check_cluster_support, is_on_own_node
from grail.payments.records import Sent
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.frames import STATUS, Frame, Status
from grail.storage.network_file import NetworkFile, Operator
from grail.storage.store import SENT, DiskStore
from grail.wallet.ledger import sort_parents_first
from grail_devnet.aws import kms_service as key_service
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_devnet.backend import bitcoind_process
from grail_devnet.backend.bitcoind_process import PROCESS
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.bitcoin_core.bitcoind_binary import Progress
from grail_devnet.bootstrap.zones import name_replicas, operator_of
from grail_devnet.image.measure import APP_PREFIX
from grail_devnet.network import clusters, users_node
from grail_devnet.network.catch_up import wait_until_caught_up
from grail_devnet.network.host_settings import tell_hosts
from grail_devnet.network.launcher import NAME as NSM
from grail_devnet.network.launcher import Launcher
from grail_devnet.network.node_restart import resume_node, start_node_again
from grail_devnet.network.progress import Notice, StepUpdate
from grail_devnet.network.readiness import wait_for_signers
from grail_devnet.network.startup import start_replicas
from grail_devnet.network.state import StateFolder
from grail_devnet.nsm.__main__ import ALL_READY

HOST_SECONDS = 30.0
"""Timeout in seconds for a host's start. It usually takes 0.4 s, but a hundred times as long on a
busy machine."""

MODULE_SECONDS = 30.0
"""Timeout in seconds for the start of the security modules' process. It usually takes one second.
"""

ENCLAVE = "/enclave"
"""The end of the name of each enclave's process."""

ENCLAVE_SECONDS = 60.0
"""Timeout in seconds for an enclave's start. It usually takes one second, and longer on a busy
machine."""

PERMANENT_LOCKS_MARKER = "grail/rounds/spent.py"
"""Only the builds whose locks never lapse have this file."""


async def restart(backend: ProcessBackend, file: NetworkFile, names: Sequence[str]) -> None:
    """Restart the dead processes of these nodes (operators' or Bitcoin's), and wait for them.

    Raises `InvalidInput` if a node is unknown or no process is dead, and `Unavailable` if a process
    does not start.
    """
    processes = [process for name in names for process in backend.find_processes(name)]
    dead_names = [process.name for process in processes if not process.alive]
    if not dead_names:
        raise InvalidInput(f"{', '.join(names)} is running already")
    # enclaves last: they need their hosts
    dead_names.sort(key=lambda process_name: process_name.endswith(ENCLAVE))
    hosts = []
    for process_name in dead_names:
        if process_name == PROCESS:
            async with Node(file.node_url, file.node_cookie) as node:
                await start_node_again(
                    backend, node, lambda: backend.start_again(PROCESS, bitcoind_process.REINDEX)
                )
        elif process_name.startswith(NSM):
            await _restart_security_modules(backend, process_name)
        elif process_name.endswith(ENCLAVE):
            await _restart_enclave(backend, file, process_name.removesuffix(ENCLAVE))
        else:
            backend.start_again(process_name)
            hosts.append(process_name)
    # a host with standbys listens only once its enclave is the active one
    for process_name in hosts:
        owner = file.get_operator(operator_of(process_name.partition("/")[0]))
        await _wait_until_listening(backend, process_name, owner.url)


async def _restart_security_modules(backend: ProcessBackend, name: str) -> None:
    """Restart a process of security modules, and return when all modules listen.

    The modules' keys and PCRs are in files. Enclaves make a new connection for each request, so the
    enclaves need no restart. Raises `Unavailable`.
    """
    log = _get_log_path(backend, name)
    deadline = time.monotonic() + MODULE_SECONDS
    log_offset = log.stat().st_size
    backend.start_again(name)
    while ALL_READY not in _read_log_from(log, log_offset):
        backend.check_runs(name)
        if time.monotonic() > deadline:
            raise Unavailable(f"{name} was not ready in {MODULE_SECONDS:.0f} s")
        await anyio.sleep(0.02)


def _get_log_path(backend: ProcessBackend, name: str) -> Path:
    return backend.folder / "logs" / f"{name.replace('/', '.')}.log"


async def _restart_enclave(backend: ProcessBackend, file: NetworkFile, name: str) -> None:
    """Start a node's enclave from the same build as before, and wait until it has its key."""
    operator = file.get_operator(operator_of(name))
    launcher = await anyio.to_thread.run_sync(Launcher.again, StateFolder(file.folder), [name])
    backend.start(name, {ENCLAVE[1:]: launcher.enclave(name)}, behind=True)
    await _wait_for_enclave_key(backend, operator, [name])


async def _wait_for_enclave_key(
    backend: ProcessBackend, operator: Operator, nodes: Sequence[str]
) -> None:
    """Return when an operator's enclave answers, and has the same key as before.

    `nodes` are the operator's nodes that were started just now. Raises `Unavailable`.
    """
    name = operator.name
    deadline = time.monotonic() + ENCLAVE_SECONDS
    while True:
        for node in nodes:
            backend.check_runs(f"{node}{ENCLAVE}")
        try:
            sockets = clusters.open_socket_transport([operator])
            status = Status.from_fields((await sockets.ask(0, Frame(STATUS))).unwrap())
        except Unavailable as exc:
            if time.monotonic() > deadline:
                raise Unavailable(
                    f"{name}: its enclave did not respond in {ENCLAVE_SECONDS:.0f} s: {exc}"
                ) from exc
            await anyio.sleep(0.02)
            continue
        if status.key != operator.key:
            raise Unavailable(
                f"{name} restarted with a new key, because its old key was never in the roster",
                hint=f"replace the operator: `grail devnet change-roster --remove {name} --add 1 "
                f"--name {backend.folder.name}`",
            )
        return


def _read_log_from(log: Path, offset: int) -> str:
    with log.open("rb") as file:
        file.seek(offset)
        return file.read().decode("utf-8", "replace")


async def _wait_until_listening(backend: ProcessBackend, name: str, url: str) -> None:
    """Return when a host answers at its URL. Raises `Unavailable`.

    A connection alone does not suffice: a container engine accepts connections before the host
    listens.
    """
    address, _, port = url.removeprefix("http://").partition(":")
    deadline = time.monotonic() + HOST_SECONDS
    while True:
        backend.check_runs(name)
        try:
            async with await anyio.connect_tcp(address, int(port)) as stream:
                await stream.send(b"GET / HTTP/1.0\r\n\r\n")
                await stream.receive()
                return
        except (OSError, anyio.EndOfStream, anyio.BrokenResourceError) as exc:
            if time.monotonic() > deadline:
                raise Unavailable(f"{name} did not listen in {HOST_SECONDS:.0f} s: {exc}") from exc
        await anyio.sleep(0.02)


async def _resume_bitcoin_node(
    file: NetworkFile, backend: ProcessBackend, binary: Path | None, progress: Progress
) -> None:
    """Start the Bitcoin node of a network that ended, with the same URL and chain as before.

    The user's node is only examined.
    """
    progress(bitcoind_process.NAME)
    if is_on_own_node(file.folder):
        async with Node(file.node_url, file.node_cookie) as node:
            await users_node.recheck_node(file, node)
            await _rebroadcast_unconfirmed(file, node)
        return
    if binary is None:
        binary = await anyio.to_thread.run_sync(backend.node_binary, progress)
    async with Node(file.node_url, file.node_cookie) as node:
        await resume_node(file, backend, node, binary, progress)
        await _check_chain_intact(file, node)
        await _rebroadcast_unconfirmed(file, node)


async def _check_chain_intact(file: NetworkFile, node: Node) -> None:
    """Raise `Unavailable` if the node's blocks are lost: it would start at block 0 unnoticed."""
    min_height = Configuration.from_file(file.configuration).pinned.height
    if (height := await node.getblockcount()) < min_height:
        raise Unavailable(
            f"devnet {file.name} has lost its chain: got {height} blocks, expected at least "
            f"{min_height}",
            hint=f"restore {StateFolder(file.folder).node} from a copy",
        )


async def _rebroadcast_unconfirmed(file: NetworkFile, node: Node) -> None:
    """Send the wallets' unconfirmed transactions, which a killed node could not save.

    A transaction is left out if it was replaced, or if one of its inputs is spent.
    """
    store = DiskStore.open(file.folder)
    records = list[Sent]()
    for name in store.list_names(SENT):
        with suppress(GrailError):  # the wallet reports a damaged file
            records.append(Sent.parse(store.read(f"{SENT}/{name}") or b""))
    replaced_txids = {txid for record in records for txid in record.replaces}
    pending_txs = {
        record.tx.txid: record.tx for record in records if record.tx.txid not in replaced_txids
    }
    for tx in sort_parents_first(pending_txs).values():
        if all(await node.gettxouts([txin.outpoint for txin in tx.inputs])):
            with suppress(NodeError):  # the wallet tries again, and tells its user the reason
                await node.sendrawtransaction(tx.serialize())


async def resume(
    old: NetworkFile,
    backend: ProcessBackend,
    binary: Path | None,
    progress: Progress,
    manager: tuple[int, int],
) -> NetworkFile:
    """Restart a network that was stopped or whose manager died, with everything that it had.

    The Bitcoin node and the hosts keep their ports, unless another program has taken one. When this
    returns, the operators have caught up, or a `Notice` has named those that are stuck. Raises
    `Unavailable`, and `InvalidInput` for a network of a version that stored no keys.
    """
    if not StateFolder(old.folder).kms.is_dir():
        raise InvalidInput(
            f"devnet {old.name} cannot continue: its operators stored no keys",
            hint="an earlier version created it; open its chain and wallets with: "
            f"grail devnet salvage --name {old.name}",
        )
    urls = [operator.url for operator in old.operators]
    urls += [] if is_on_own_node(old.folder) else [old.node_url]
    taken_urls = [url for url in urls if bitcoind_process.is_taken(int(url.rpartition(":")[2]))]
    with bitcoind_process.reserve_free_ports(1 + len(taken_urls)) as (key_port, *ports):
        new_urls = dict(
            zip(taken_urls, (f"http://127.0.0.1:{port}" for port in ports), strict=True)
        )
        for url, new_url in new_urls.items():
            progress(StepUpdate(f"{url} is in use: using {new_url} instead"))
        operators = tuple(replace(o, url=new_urls.get(o.url, o.url)) for o in old.operators)
        node_url = new_urls.get(old.node_url, old.node_url)
        file = replace(old, node_url=node_url, operators=operators, manager=manager)
        key_service.set_port(StateFolder(file.folder).kms, key_port)
        tell_hosts(file)
        await _resume_bitcoin_node(file, backend, binary, progress)
        max_unconfirmed = Configuration.from_file(file.configuration).max_unconfirmed
        async with Node(file.node_url, file.node_cookie) as node:
            await check_cluster_support(node, max_unconfirmed)  # it may be another bitcoind now
        await _resume_operators(file, backend, progress)
    await _wait_until_ready(file, backend, progress)
    file.save()
    return file


async def _wait_until_ready(file: NetworkFile, backend: ProcessBackend, progress: Progress) -> None:
    """Wait for the operators. A devnet that cannot sign still starts: its user may repair it."""
    configuration = Configuration.from_file(file.configuration)
    async with Node(file.node_url, file.node_cookie) as node:
        lagging, has_roster = await wait_until_caught_up(file, node, configuration, progress)
        if has_roster and not lagging:
            lagging = await wait_for_signers(file, backend, node, configuration)
    if lagging:
        progress(
            Notice(
                f"devnet {file.name} runs, but {', '.join(lagging)} cannot sign yet. "
                f"Look for the cause: `grail devnet logs {lagging[0]} --name {file.name}`"
            )
        )


async def _resume_operators(file: NetworkFile, backend: ProcessBackend, progress: Progress) -> None:
    nodes = {o.name: list(name_replicas(o.name, o.zones).values()) for o in file.operators}
    names = sorted(node for operator_nodes in nodes.values() for node in operator_nodes)
    progress(f"{len(nodes)} operator{'s' * (len(nodes) != 1)}")
    launcher = await anyio.to_thread.run_sync(Launcher.again, StateFolder(file.folder), names)
    backend.forget(f"{NSM}-")  # one process now also serves the operators that joined later
    backend.start(NSM, {NSM: launcher.modules_again(names, keys=True)})
    await start_replicas(names, backend, launcher)
    for operator in file.operators:
        await _wait_for_enclave_key(backend, operator, nodes[operator.name])
    backend.list_processes()  # saves the enclaves' process ids, which are known by now


async def salvage(
    old: NetworkFile,
    backend: ProcessBackend,
    binary: Path | None,
    progress: Progress,
    manager: tuple[int, int],
) -> NetworkFile:
    """Restart only the Bitcoin node of a network whose manager died, without the operators.

    When this returns, wallets can be opened. Raises `Unavailable`.
    """
    with bitcoind_process.reserve_free_ports(1) as (port,):
        url = old.node_url if is_on_own_node(old.folder) else f"http://127.0.0.1:{port}"
        file = replace(old, node_url=url, manager=manager)
        await _resume_bitcoin_node(file, backend, binary, progress)
    file.save()
    return file


def format_upgrade_advice(file: NetworkFile) -> str:
    """Return advice to upgrade if an enclave does not run the installed code, else ""."""
    folder = StateFolder(file.folder)
    running_pcr0s = {
        EmulatedModule.load(folder.module(node)).pcrs[0].hex()
        for operator in file.operators
        for node in name_replicas(operator.name, operator.zones).values()
    }
    for build in folder.builds:
        measurement_file = (
            folder.measurement if build == folder.image else build.with_suffix(".json")
        )
        is_in_use = (
            measurement_file.exists()
            and json.loads(measurement_file.read_bytes())["0"] in running_pcr0s
        )
        if is_in_use and not _is_installed_build(build):
            reason = f"the enclaves of devnet {file.name} do not run this version's build"
            if (build / APP_PREFIX / PERMANENT_LOCKS_MARKER).exists():
                reason = (
                    f"devnet {file.name} must be upgraded: its enclaves are of release 0.3, in "
                    "which a failed request can lock a coin until the upgrade"
                )
            return (
                f"{reason}. Run `grail devnet upgrade --name {file.name}`, which keeps all keys "
                "and coins"
            )
    return ""


def _is_installed_build(build: Path) -> bool:
    """Whether a build's files of Grail Pro are the installed ones. This is faster than a build."""
    for package in ("grail", "grail_enclave"):
        package_dir = build / APP_PREFIX / package
        names = [
            path.relative_to(package_dir)
            for path in package_dir.rglob("*")
            if path.suffix in (".py", ".so")
        ]
        matching_files, _, _ = filecmp.cmpfiles(
            package_dir, str(files(package)), names, shallow=False
        )
        if len(matching_files) < len(names):
            return False
    return True
