"""An enclave with changed code that tries to join a network, and is rejected.

The impostor runs the network's enclave image with one changed file. All else is as for a real
operator: the enclave runs from this image, and the network's own certificate authority certifies
its security module. So only the image's hash (PCR0) can reveal the impostor.
"""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

from grail.errors import Unavailable
from grail.storage.network_file import Operator
from grail.storage.private_files import ensure_private_folder
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_devnet.backend.processes import build_module_command
from grail_devnet.image import launch
from grail_devnet.image.changed import copy_with_change
from grail_devnet.image.launch import remove_folder
from grail_devnet.image.measure import Image
from grail_devnet.network import clusters
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.network.impostor_link import ADDED_LINE, CHANGED, TurnedAway, dial_as_impostor
from grail_devnet.network.state import StateFolder


async def attempt(folder: StateFolder, operator: Operator, changed: str = CHANGED) -> TurnedAway:
    """Let an impostor connect to an operator's enclave, and return the rejection.

    `changed` is the path of the file in the image that gets an additional line. Raises `Incorrect`
    if the operator accepts the impostor, `InvalidInput` if there is no such file, and `Unavailable`
    if a process cannot start.
    """
    work_dir = ensure_private_folder(folder.path / "run" / "im")
    try:
        image = copy_with_change(folder.image, work_dir / "image", changed, ADDED_LINE)
        async with _run_enclave(folder, image, work_dir) as socket:
            sockets = SocketTransport([socket, *clusters.open_socket_transport([operator]).sockets])
            return await dial_as_impostor(sockets, operator.name, changed, image.pcrs[0])
    finally:
        remove_folder(work_dir)


@contextlib.asynccontextmanager
async def _run_enclave(folder: StateFolder, image: Image, work_dir: Path) -> AsyncIterator[Path]:
    """Run an enclave from this image, with its own security module. Yields the enclave's socket."""
    build = image.build_measurement(folder.configuration.read_bytes())
    module = EmulatedModule.generate(Authority.load(folder.path), build.pcrs)
    module.save(work_dir / "module.json")
    module_socket = work_dir / "m" / "s"
    socket = ensure_private_folder(work_dir / "e") / "s"
    nsm_command = build_module_command(
        "grail_devnet.nsm",
        "--socket",
        str(module_socket),
        "--module",
        str(work_dir / "module.json"),
    )
    arguments = ["--socket", str(socket), "--config", str(folder.configuration)]
    enclave_command = launch.build_python_command(
        image, image.folder, "-m", "grail_enclave", *arguments, "--module", str(module_socket)
    )
    with (
        _run_background_process(nsm_command, None),
        _run_background_process(enclave_command, launch.build_environment(image.folder)),
    ):
        yield socket


@contextlib.contextmanager
def _run_background_process(
    command: list[str], environment: dict[str, str] | None
) -> Iterator[None]:
    """Start a process, wait until it is ready, and kill it at the end of the `with` block.

    Raises `Unavailable`.
    """
    wrapped_command = ["setpriv", "--pdeathsig", "KILL", *command]
    child = subprocess.Popen(
        wrapped_command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment, text=True
    )
    try:
        assert child.stdout is not None
        if not child.stdout.readline().startswith("ready"):
            child.kill()
            stderr = child.communicate()[1].strip()
            raise Unavailable(f"an impostor could not start: {stderr[-200:]}")
        yield
    finally:
        child.kill()
        child.communicate()
