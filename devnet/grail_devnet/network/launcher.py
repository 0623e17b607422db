"""Prepares a network's enclaves: their measured image, their security modules and their commands.

The image is written into the network's folder, made read-only, and measured (hashed). One process
emulates all security modules, the devices that sign attestations. Each enclave reaches its own
module by a socket. The enclave runs from the image, and in a sandbox if this machine has one.
Before enclaves start, the metadata of the image's files must be unchanged.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath
from typing import Self

from grail.errors import DecodeError, InvalidInput
from grail.protocol.attestation.root import Root
from grail.protocol.attestation.verifier import Measurement, Policy
from grail.protocol.requests.attesting import Attesting
from grail.protocol.roster.state import RosterState
from grail.storage.private_files import ensure_private_folder, write_private
from grail_devnet.aws import kms_service as key_service
from grail_devnet.aws.kms_keys import KmsKey
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule, read_system_clock
from grail_devnet.backend import fork_server, sandbox
from grail_devnet.backend.fork_server import Hosted
from grail_devnet.backend.processes import Command
from grail_devnet.backend.sandbox import Sandbox
from grail_devnet.bootstrap.zones import operator_of
from grail_devnet.image import launch
from grail_devnet.image.measure import Image, measure_image, measured_before
from grail_devnet.network import equivocator
from grail_devnet.network.state import CALLS, StateFolder

NAME = "nsm"
"""Name of the process that emulates all security modules."""

SANDBOX_ROOT = PurePosixPath("/")
IMAGE, CONFIG, RUN, MODULE = (SANDBOX_ROOT / name for name in ("image", "config", "run", "module"))
"""Paths in the sandbox of an enclave: its image, its configuration, and the folders of its two
sockets."""

FORKING_FILE = "app/grail_enclave/forking.py"
"""The file of an image that forks enclaves. The images of older networks do not have it."""


@dataclass(frozen=True, slots=True)
class Launcher:
    """Prepares a network's enclaves. A *node* is an operator's machine, with one enclave.

    An enclave runs `image`, unless `others` has an image under its node's or operator's name.
    `modules_node` names the node whose process serves the enclaves' security modules.
    """

    folder: StateFolder
    image: Image
    sandbox: Sandbox
    authority: Authority
    others: Mapping[str, Image] = field(default_factory=dict)
    modules_node: str = NAME

    @classmethod
    def prepare(cls, folder: StateFolder, rogue: str | None = None) -> Self:
        """Make and measure the image, look for a sandbox, and generate the root certificate.

        `rogue` names an operator that runs a faulty build, which the network also accepts. Raises
        `Unavailable`.
        """
        enclave_sandbox = _detect_sandbox(folder)
        authority = Authority.generate(read_system_clock())
        authority.save(folder.path)
        write_private(folder.sandbox, json.dumps({"missing": enclave_sandbox.missing}).encode())
        image = launch.write_image(folder.image)
        rogue_images = dict[str, Image]()
        if rogue is not None:
            rogue_images[rogue] = equivocator.build(folder.image, folder.rogue(rogue))
            image = measure_image(
                folder.image
            )  # the hard links made above changed the files' times
        return cls(folder, image, enclave_sandbox, authority, rogue_images)

    @classmethod
    def resume(cls, folder: StateFolder) -> Self:
        """Return a launcher that starts new operators of a running network from the newest build.

        Raises `InvalidInput` if files are damaged.
        """
        return cls(
            folder,
            measure_image(folder.builds[-1]),
            _detect_sandbox(folder),
            Authority.load(folder.path),
        )

    @classmethod
    def again(cls, folder: StateFolder, nodes: Sequence[str]) -> Self:
        """Return the launcher that restarts the enclaves of these nodes from the builds they ran.

        Raises `InvalidInput` if files are damaged.
        """
        rogues = {operator_of(node) for node in nodes} & {*folder.rogues}
        all_images = [
            measured_before(build) for build in (*map(folder.rogue, sorted(rogues)), *folder.builds)
        ]
        images_by_pcr0 = {image.pcrs[0]: image for image in all_images}
        node_images = {}
        for name in nodes:
            image = images_by_pcr0.get(EmulatedModule.load(folder.module(name)).pcrs[0])
            if image is None:
                raise InvalidInput(
                    f"the build that {name} ran is missing, or was changed",
                    hint="replace the operator: a changed build cannot unseal the operator's key",
                )
            node_images[name] = image
        return cls(
            folder,
            all_images[-1],
            _detect_sandbox(folder),
            Authority.load(folder.path),
            node_images,
        )

    def attesting(self) -> Attesting:
        """Return the configuration's attestation settings: the root certificate and the images."""
        root = Root.from_pem(self.authority.root_pem)
        images = sorted(image.registers for image in (self.image, *self.others.values()))
        return Attesting(root.sha256, tuple(images))

    @property
    def images(self) -> tuple[Image, ...]:
        """All images that enclaves run."""
        images_by_folder = {image.folder: image for image in (self.image, *self.others.values())}
        return tuple(images_by_folder.values())

    def image_of(self, node: str) -> Image:
        """Return the image that a node's enclave runs."""
        return self.others.get(node) or self.others.get(operator_of(node), self.image)

    def modules(self, nodes: Sequence[str], port: int | None = None) -> Hosted:
        """Make a security module for each node. Returns the command that serves the modules.

        Each module has its own EC2 instance id and key, and the PCRs of the image and the
        configuration. Each operator also gets a key in the key service. With a `port`, the command
        also serves the key service at this port. Without a `port`, another process already runs the
        key service.
        """
        configuration = self.folder.configuration.read_bytes()
        is_first_build = self.image.folder == self.folder.image
        measurement_file = (
            self.folder.measurement if is_first_build else self.image.folder.with_suffix(".json")
        )
        believe(measurement_file, self.image.build_measurement(configuration))
        ensure_private_folder(self.folder.path / "modules")
        if port is not None:
            key_service.create_settings(self.folder.kms, self.authority, port)
        for node in nodes:
            pcrs = self.image_of(node).build_measurement(configuration).pcrs
            EmulatedModule.generate(self.authority, pcrs).save(self.folder.module(node))
        for name in sorted({operator_of(node) for node in nodes}):
            key = KmsKey.generate(name, [self.image_of(name).pcrs[0].hex()])
            key.save(self.folder.kms)
            write_private(self.folder.get_credentials_path(name), key.export_credentials())
        return self.modules_again(nodes, keys=port is not None)

    def modules_again(self, nodes: Sequence[str], *, keys: bool) -> Hosted:
        """Return the command that serves existing security modules.

        With `keys`, the command also serves the key service.
        """
        arguments = ["--kms", str(self.folder.kms)] if keys else []
        for name in nodes:
            socket = self.folder.get_module_socket_path(name)
            ensure_private_folder(socket.parent)
            socket.unlink(missing_ok=True)  # left by a killed process
            arguments += ["--socket", str(socket)]
            arguments += ["--module", str(self.folder.module(name))]
        return Hosted(tuple(arguments), fork_server.NSM)

    def enclave(self, node: str) -> Command:
        """Return the command that runs a node's enclave. Raises the same error as `enclaves()`."""
        return self.enclaves([node])[node]

    def enclaves(self, nodes: Sequence[str]) -> dict[str, Command]:
        """Return the commands that run the enclaves of these nodes.

        Raises `InvalidInput` if files of their images have changed.
        """
        for image in {image.folder: image for image in map(self.image_of, nodes)}.values():
            image.check()
        return {node: self._build_enclave_command(node) for node in nodes}

    def _build_enclave_command(self, node: str) -> Command:
        image = self.image_of(node)
        socket = self.folder.get_socket_path(node)
        module = self.folder.get_module_socket_path(node)
        ensure_private_folder(socket.parent)
        if not self.sandbox.confines:
            root = image.folder
            config = self.folder.configuration
            command = _build_enclave_argv(image, root, socket, config, module)
            # The enclave gets no other environment variables than those of its image.
            variables = [
                f"{name}={value}" for name, value in launch.build_environment(root).items()
            ]
            return ["env", "-i", *variables, *command]
        sandbox_argv = _build_enclave_argv(
            image, Path(IMAGE), Path(RUN / socket.name), Path(CONFIG), Path(MODULE / module.name)
        )
        sandboxed_command = self.sandbox.confined(
            sandbox_argv,
            launch.build_environment(Path(IMAGE)),
            readable={
                image.folder: str(IMAGE),
                self.folder.configuration: str(CONFIG),
                module.parent: str(MODULE),
            },
            writable={socket.parent: str(RUN)},
        )
        if self.sandbox.engine or not (image.folder / FORKING_FILE).is_file():
            return sandboxed_command
        parent = self.sandbox.confined(
            launch.build_python_command(image, Path(IMAGE), "-m", "grail_enclave.forking"),
            sandboxed_command.environment,
            readable={image.folder: str(IMAGE)},
            writable={},
        )
        return replace(sandboxed_command, parent=parent)


def _detect_sandbox(folder: StateFolder) -> Sandbox:
    return sandbox.CONTAINERS if folder.containers.exists() else sandbox.find()


def _build_enclave_argv(
    image: Image, root: Path, socket: Path, config: Path, module: Path
) -> list[str]:
    arguments = ["--socket", str(socket), "--config", str(config), "--module", str(module)]
    arguments += ["--host", str(socket.with_name(CALLS))]
    return launch.build_python_command(
        image, root, "-m", "grail_enclave", *arguments, "--while-open"
    )


def policy(folder: StateFolder) -> Policy:
    """Return a devnet's attestation policy: its root certificate and its accepted builds.

    Raises `DecodeError` if the devnet's files are damaged.
    """
    try:
        measurements = []
        for file in folder.measurements:
            pcrs = json.loads(file.read_text())
            measurements.append(
                Measurement({int(index): bytes.fromhex(pcr) for index, pcr in pcrs.items()})
            )
        root = Root.from_pem(folder.root.read_bytes())
    except (OSError, ValueError, TypeError, AttributeError) as exc:
        raise DecodeError(
            f"{folder.path}: no measurement can be read: {type(exc).__name__}"
        ) from exc
    return Policy(root, tuple(measurements))


def believe(file: Path, build: Measurement) -> None:
    """Add a build to `policy()`. `file` must be a path that `StateFolder.measurements` finds."""
    pcrs = {str(index): pcr.hex() for index, pcr in build.pcrs.items()}
    write_private(file, json.dumps(pcrs, indent=1).encode())


def disbelieve(folder: StateFolder, state: RosterState) -> None:
    """Remove each build from the devnet's attestation policy, unless `state` accepts it."""
    accepted_pcr0s = {image[0].hex() for image in state.images}
    for file in folder.measurements:
        if json.loads(file.read_text())["0"] not in accepted_pcr0s:
            file.unlink()
