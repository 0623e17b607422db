"""Runs an operator's enclave without AWS, on the devnet's emulated security module and key service.

All operators of such a network share one certificate authority, whose secret key is in the charter.
So its attestation documents prove nothing, and each operator can read his own enclave's keys.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
from collections.abc import Iterator
from typing import Any, Final

from grail.errors import FoundingInvalid, InvalidInput
from grail.protocol.attestation.root import Root
from grail.protocol.founding.charter import Charter
from grail.protocol.requests.attesting import Image
from grail.storage.private_files import ensure_private_folder, write_private
from grail_devnet.aws import kms_service
from grail_devnet.aws.kms_keys import KmsKey
from grail_devnet.aws.nsm_authority import Authority, Holder
from grail_devnet.aws.nsm_module import read_system_clock
from grail_devnet.backend import sandbox
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.backend.processes import ProcessBackend, build_module_command
from grail_devnet.image import launch
from grail_devnet.image.measure import measure_image
from grail_devnet.network.launcher import Launcher
from grail_devnet.network.state import MAX_SOCKET_PATH, StateFolder
from grail_operator.folder import OperatorFolder

NODE_NAME: Final = "operator-01"
"""The name of the only machine in the hardware's folder."""

STATE_FOLDERS: Final = ("enclave/hosts", "enclave/modules", "enclave/kms")
"""The parts of an operator's folder with his enclave's sealed records, and their keys."""

WATCH_PAUSE: Final = 1.0

log = logging.getLogger("grail_host")


def _get_state_folder(folder: OperatorFolder) -> StateFolder:
    return StateFolder(folder / "enclave")


def make_image(folder: OperatorFolder) -> Image:
    """Write the image of the installed enclave, and return its build. Raises `GrailError`."""
    state = _get_state_folder(folder)
    socket_path_length = len(os.fsencode(state.get_module_socket_path(NODE_NAME))) + 1
    if socket_path_length > MAX_SOCKET_PATH:
        raise InvalidInput(
            f"{folder.path}: the path is {socket_path_length - MAX_SOCKET_PATH} bytes too long for "
            "a socket",
            hint="specify a shorter path with --home",
        )
    ensure_private_folder(state.path)
    if state.image.exists():
        launch.remove_folder(state.image)
    return launch.write_image(state.image).registers


def generate_authority() -> tuple[bytes, bytes]:
    """Make a certificate authority. Returns its secret for a charter, and its root's SHA-256."""
    authority = Authority.generate(read_system_clock())
    return json.dumps(authority.zone.to_dict()).encode(), Root.from_pem(authority.root_pem).sha256


def load_authority(charter: Charter) -> Authority:
    """Return the charter's authority. Raises `FoundingInvalid` unless it has the charter's root."""
    with contextlib.suppress(ValueError, RecursionError):
        authority = Authority(Holder.from_dict(json.loads(charter.authority)))
        if Root.from_pem(authority.root_pem).sha256 == charter.attesting.root:
            return authority
    raise FoundingInvalid(
        "RootWrong",
        "this operator's hardware is emulated, but the charter does not trust its root certificate",
        hint="for AWS Nitro, create the operator with `grail operator init --build FILE`",
    )


class EmulatedHardware:
    """The emulated hardware of one operator. Raises `FoundingInvalid` if its image has changed."""

    def __init__(self, folder: OperatorFolder, charter: Charter) -> None:
        self._state = state = _get_state_folder(folder)
        image = measure_image(state.image)
        build = folder.read_card().build
        if image.registers != build:
            raise FoundingInvalid(
                "BuildWrong",
                f"the files in {state.image} do not match the build on this operator's card",
                got=image.registers[0].hex()[:12],
                expected=build[0].hex()[:12],
                hint="restore the files: another build cannot open the enclave's records",
            )
        authority = load_authority(charter)
        write_private(state.root, authority.root_pem)
        write_private(state.configuration, charter.configuration.encode())
        self._launcher = Launcher(state, image, sandbox.find(), authority)

    @contextlib.contextmanager
    def prepare_devices(self) -> Iterator[dict[str, Any]]:
        """Prepare the devices, and yield the host's settings for them. `run` starts them."""
        state = self._state
        launcher = self._launcher
        for missing_feature in launcher.sandbox.missing:
            log.warning("the enclave is not isolated from this machine: %s", missing_feature)
        ensure_private_folder(state.get_store_path(NODE_NAME).parent)
        ensure_private_folder(state.get_socket_path(NODE_NAME).parent)
        self._backend = ProcessBackend(state.path)
        with contextlib.closing(self._backend), reserve_free_ports(1) as (port,):
            if state.get_credentials_path(NODE_NAME).exists():  # it is written last
                kms_service.set_port(state.kms, port)
            else:
                launcher.modules([NODE_NAME], port)
            *_, key = KmsKey.load_operator_keys(state.kms, NODE_NAME)
            try:
                yield {
                    "socket": str(state.get_socket_path(NODE_NAME)),
                    "calls": str(state.calls(NODE_NAME)),
                    "store": str(state.get_store_path(NODE_NAME)),
                    "key": {
                        "arn": key.arn,
                        "credentials": str(state.get_credentials_path(NODE_NAME)),
                        "server": kms_service.read_address(state.kms),
                        "root": str(state.root),
                    },
                }
            finally:
                self._backend.stop()

    async def run(self) -> None:
        """Start the devices and the enclave, and start each again when it ends."""
        launcher = self._launcher
        backend = self._backend
        while True:
            if self._has_ended("devices"):
                arguments = launcher.modules_again([NODE_NAME], keys=True).arguments
                backend.start(
                    NODE_NAME, {"devices": build_module_command("grail_devnet.nsm", *arguments)}
                )
            is_listening = self._state.get_module_socket_path(NODE_NAME).is_socket()
            if is_listening and self._has_ended("enclave"):
                backend.start(NODE_NAME, {"enclave": launcher.enclave(NODE_NAME)})
            await asyncio.sleep(WATCH_PAUSE if is_listening else WATCH_PAUSE / 10)

    def _is_process_running(self, name: str) -> bool:
        return any(
            p.name == f"{NODE_NAME}/{name}" and p.alive for p in self._backend.list_processes()
        )

    def _has_ended(self, name: str) -> bool:
        """Whether a process does not run. If it ran before, its last line is logged."""
        if self._is_process_running(name):
            return False
        with contextlib.suppress(InvalidInput):
            log.warning(
                "%s: exited, restarting: %s",
                name,
                self._backend.read_logs(f"{NODE_NAME}/{name}", 1),
            )
        return True
