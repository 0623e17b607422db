"""Copies the files of a stopped network for other machines, and describes its containers.

    images/1        the files that enclaves run, one folder for each build
    seed/NAME       the files with which a container starts; the container works on its own copy
    Dockerfile      two images: `enclave` contains images/, `network` contains seed/

Commands, keys and ports are the same as on this machine. An operator has three containers: the
enclave, its untrusted host, and the security module that attests it. They share a folder of
sockets.
"""

from __future__ import annotations

import hashlib
import hmac
import json
import os
import secrets
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from grail.errors import InvalidInput, Unavailable
from grail.storage.network_file import ELSEWHERE, NetworkFile, load
from grail.storage.private_files import ensure_private_folder, write_private
from grail_devnet.aws import kms_service as key_service
from grail_devnet.backend import bitcoind_process, seccomp_filter
from grail_devnet.image import launch
from grail_devnet.image.launch import remove_folder
from grail_devnet.network.launcher import Launcher
from grail_devnet.network.state import CALLS, StateFolder

VOLUME: Final = "/state"
"""The folder whose files outlive a container."""

WORK_DIR: Final = f"{VOLUME}/own"
"""The folder in which a container keeps its working copy of seed/NAME."""

SHARED_DIR: Final = "/shared"
"""The folder that an operator's three containers share. The enclave's sockets are in its subfolder
`e`, and the security module's socket is in `m`."""

ENCLAVE_SOCKET = f"{SHARED_DIR}/e/s"
MODULE_SOCKET = f"{SHARED_DIR}/m/s"

USER_ID: Final = 1000
"""The user id in the project's image. An operator's three containers need the same user, because
they refuse connections from other users."""

NODE = "node"
KEYS = "keys"
LAB = "lab"

LAB_PORT: Final = 8888

SECCOMP_FILE: Final = "enclave-seccomp.json"

DOCKERFILE = """\
# The images of one devnet. They hold all of its keys: push them to no registry but your own.
ARG GRAIL=grail

FROM scratch AS enclave
COPY --chown={user}:{user} images /images
COPY --chown={user}:{user} seed/configuration.json /config

FROM ${{GRAIL}} AS network
USER root
RUN install -d -m 700 -o {user} -g {user} /state {shared}
COPY --chown={user}:{user} seed /seed
USER {user}
"""


@dataclass(frozen=True, slots=True)
class ExportTarget:
    """Where a network will run.

    - `registry`: prefix for the images' names.
    - `zones`: zones of the Kubernetes cluster. The operators are distributed over them in turn.
      Without zones, the cluster decides.
    - `seccomp`: file with the system call filter for enclaves, as a path in the kubelet's folder
      `seccomp`. Without a file, the container engine's default filter applies.
    """

    registry: str = ""
    zones: tuple[str, ...] = ()
    seccomp: str = ""


@dataclass(frozen=True, slots=True)
class ContainerSpec:
    """The description of one exported container.

    - `image`: `enclave` or `network`.
    - `command`: the complete command line.
    - `healthcheck`: a command that tests whether the container is ready. It runs every few seconds,
      so it avoids Python's slow start. It is empty for an enclave, whose container has no program
      for a check.
    - `port`: other containers call this container at this port of 127.0.0.1, through a relay.
    - `has_volume`: whether the container's files outlive the container.
    """

    name: str
    image: str
    command: tuple[str, ...]
    healthcheck: tuple[str, ...]
    port: int | None = None
    has_volume: bool = False
    environment: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class OperatorContainers:
    """The three containers of an operator."""

    name: str
    host: ContainerSpec
    enclave: ContainerSpec
    module: ContainerSpec


@dataclass(frozen=True, slots=True)
class ExportPlan:
    """All containers of a network.

    The operators share `node`, the Bitcoin node, and `kms`, the emulated AWS KMS. `lab` runs
    JupyterLab for users. With `metrics_token`, Prometheus reads the hosts' metrics.
    """

    name: str
    node: ContainerSpec
    kms: ContainerSpec
    operators: tuple[OperatorContainers, ...]
    lab: ContainerSpec
    metrics_token: str = field(default="", repr=False)


def prepare_export(folder: StateFolder, out_dir: Path) -> ExportPlan:
    """Copy a stopped network's files into a new folder. Returns the description of its containers.

    Raises `InvalidInput` if `out_dir` exists or an operator has several enclaves, and `Unavailable`
    if the network is not stopped.
    """
    if not folder.stopped.exists():
        raise Unavailable(
            f"devnet {folder.path.name!r} is not stopped",
            hint=f"run `grail devnet stop --name {folder.path.name}` first: "
            "a running network keeps changing its files",
        )
    if any((folder.path / "hosts").glob("operator-*.?.json")):
        raise InvalidInput(
            "an operator with several enclaves cannot be exported",
            hint="start a network with `grail devnet up --replicas 1`",
        )
    if out_dir.exists():
        raise InvalidInput(f"{out_dir} exists already", hint="specify a new folder")
    partial_dir = ensure_private_folder(out_dir.absolute().with_name(f".{out_dir.name}.part"))
    try:
        plan = _write_build_context(folder, load(folder.path), partial_dir)
        partial_dir.rename(out_dir)
    except BaseException:
        remove_folder(partial_dir)
        raise
    return plan


def _write_build_context(folder: StateFolder, file: NetworkFile, out_dir: Path) -> ExportPlan:
    seed = ensure_private_folder(out_dir / "seed")
    shutil.copyfile(folder.configuration, seed / folder.configuration.name)
    names = sorted(operator.name for operator in file.operators)
    launcher = Launcher.again(folder, names)
    builds = {image.folder: f"/images/{number}" for number, image in enumerate(launcher.images, 1)}
    for build, container_path in builds.items():
        shutil.copytree(build, out_dir / container_path[1:], copy_function=shutil.copy)
    (out_dir / "Dockerfile").write_text(DOCKERFILE.format(user=USER_ID, shared=SHARED_DIR))
    (out_dir / SECCOMP_FILE).write_text(seccomp_filter.engine_profile())
    password = _copy_node_data(folder, ensure_private_folder(seed / NODE))
    shutil.copytree(folder.kms, seed / KEYS)
    _write_client_files(folder, ensure_private_folder(seed / LAB), password)
    ports = {operator.name: _parse_port(operator.url) for operator in file.operators}
    operators = []
    metrics_token = secrets.token_hex(16)
    for name in names:
        _write_host_files(folder, name, ensure_private_folder(seed / name), password, metrics_token)
        image = launcher.image_of(name)
        root = Path(builds[image.folder])
        environment = tuple(launch.build_environment(root).items())
        arguments = ["-m", "grail_enclave", "--socket", ENCLAVE_SOCKET, "--config", "/config"]
        arguments += [
            "--module",
            MODULE_SOCKET,
            "--host",
            str(Path(ENCLAVE_SOCKET).with_name(CALLS)),
        ]
        operators.append(
            OperatorContainers(
                name,
                _build_relayed_container(
                    name,
                    ports[name],
                    ("python", "-P", "-m", "grail_host", "--config", f"{WORK_DIR}/host.json"),
                    peers=f"{WORK_DIR}/host.json",
                ),
                ContainerSpec(
                    f"{name}-enclave",
                    "enclave",
                    tuple(launch.build_python_command(image, root, *arguments)),
                    (),
                    environment=environment,
                ),
                ContainerSpec(
                    f"{name}-module",
                    "network",
                    (
                        *("python", "-P", "-m", "grail_devnet.nsm", "--socket", MODULE_SOCKET),
                        *("--module", f"/seed/{name}/module.json"),
                    ),
                    ("test", "-S", MODULE_SOCKET),
                ),
            )
        )
    container_path = f"{VOLUME}/grail-pro/devnet/{file.name}"
    return ExportPlan(
        file.name,
        _build_relayed_container(
            NODE, _parse_port(file.node_url), _build_node_command(folder, file, password)
        ),
        _build_relayed_container(
            KEYS,
            int(key_service.read_address(folder.kms).rpartition(":")[2]),
            ("python", "-P", "-m", "grail_devnet.nsm", "--kms", f"/seed/{KEYS}"),
        ),
        tuple(operators),
        replace(
            _build_relayed_container(
                LAB,
                LAB_PORT,
                ("grail-lab", "--ip=0.0.0.0"),
                peers=f"{container_path}/network.json",
                work_dir=container_path,
            ),
            environment=(("XDG_STATE_HOME", VOLUME),),
        ),
        metrics_token,
    )


def _build_relayed_container(
    name: str, port: int, command: Sequence[str], *, peers: str = "", work_dir: str = WORK_DIR
) -> ContainerSpec:
    """Return a container that starts a relay first, and then its command.

    The relay connects the container with the others. At the first start, it also copies the
    container's seed to `work_dir`.
    """
    relay_command = ("python", "-P", "-m", "grail_devnet.relay", "--port", str(port))
    seed_options = () if name == KEYS else ("--volume", VOLUME, "--seed", f"/seed/{name}", work_dir)
    peer_options = ("--peers", peers) if peers else ()
    return ContainerSpec(
        name,
        "network",
        (*relay_command, *seed_options, *peer_options, "--", *command),
        ("bash", "-c", f"exec 3<>/dev/tcp/127.0.0.1/{port}"),
        port=port,
        has_volume=name != KEYS,
    )


def _parse_port(url: str) -> int:
    return int(url.rpartition(":")[2])


# --- the files ---

NODE_USER = "grail"


def _copy_node_data(folder: StateFolder, seed: Path) -> str:
    """Copy the Bitcoin node's data, and return a new RPC password.

    Other containers cannot use the node's cookie, because it changes at each start.
    """
    shutil.copytree(folder.node, seed, dirs_exist_ok=True, ignore=shutil.ignore_patterns(".*"))
    bitcoind_process.write_configuration(seed)  # a devnet of an earlier version has none
    return secrets.token_urlsafe(32)


def _build_node_command(folder: StateFolder, file: NetworkFile, password: str) -> tuple[str, ...]:
    salt = secrets.token_hex(16)
    digest = hmac.new(salt.encode(), password.encode(), hashlib.sha256).hexdigest()
    command = bitcoind_process.build_command(
        Path(bitcoind_process.NAME), folder.node, _parse_port(file.node_url), again=True
    )
    container_command = [argument.replace(str(folder.node), WORK_DIR) for argument in command]
    return (*container_command, f"-rpcauth={NODE_USER}:{salt}${digest}")


def _write_host_files(
    folder: StateFolder, name: str, seed: Path, password: str, token: str
) -> None:
    """Write the files of an operator's host: settings, sealed records, journal, credentials.

    `password` is that of the Bitcoin node, and `token` that of the metrics.
    """
    settings: dict[str, Any] = json.loads(folder.host(name).read_bytes())
    for source, target in (
        (folder.configuration, "configuration.json"),
        (folder.bundle, "zkbtc.bundle"),
        (folder.root, "root.pem"),
        (folder.get_credentials_path(name), "credentials"),
        (folder.module(name), "module.json"),
        (folder.get_store_path(name), "store.sqlite"),
        (folder.journal(name), "journal"),
        (folder.apps(name), "apps"),
        (folder.files, "files"),
    ):
        if source.is_dir():
            shutil.copytree(source, seed / target)
        elif source.exists():
            shutil.copy(source, seed / target)
    write_private(seed / "node.cookie", f"{NODE_USER}:{password}".encode())
    settings |= {
        "socket": ENCLAVE_SOCKET,
        "calls": str(Path(ENCLAVE_SOCKET).with_name(CALLS)),
        "node": {"url": settings["node"]["url"], "cookie": f"{WORK_DIR}/node.cookie"},
        "configuration": f"{WORK_DIR}/configuration.json",
        "journal": f"{WORK_DIR}/journal",
        "bundles": [f"{WORK_DIR}/zkbtc.bundle"],
        "apps": f"{WORK_DIR}/apps",
        "files": f"{WORK_DIR}/files",
        "store": f"{WORK_DIR}/store.sqlite",
        "cut": "",
        "metrics": {"address": "0.0.0.0", "token": token},  # noqa: S104 -- in a container
        "key": settings["key"]
        | {"credentials": f"{WORK_DIR}/credentials", "root": f"{WORK_DIR}/root.pem"},
    }
    write_private(seed / "host.json", json.dumps(settings, indent=1).encode())


def _write_client_files(folder: StateFolder, seed: Path, password: str) -> None:
    """Write the wallets, and the files with which a client connects to the network."""
    for source in (folder.configuration, folder.root, folder.bundle, *folder.measurements):
        shutil.copy(source, seed / source.name)
    shutil.copy(folder.path / "faucet.json", seed / "faucet.json")
    shutil.copytree(folder.path / "wallets", seed / "wallets")
    write_private(seed / "node.cookie", f"{NODE_USER}:{password}".encode())
    body = json.loads((folder.path / "network.json").read_bytes())
    body["node"]["cookie"] = os.fspath(Path(WORK_DIR, "node.cookie"))  # found beside network.json
    body["configuration"] = os.fspath(Path(WORK_DIR, "configuration.json"))
    body["manager"] = {"pid": ELSEWHERE[0], "start_time": ELSEWHERE[1]}
    write_private(seed / "network.json", json.dumps(body, indent=1).encode())
