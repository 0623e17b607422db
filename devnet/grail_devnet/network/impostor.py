"""An enclave with changed code that tries to join a network, and is rejected.

The impostor runs the network's enclave image with one changed file. All else is as for a real
operator: the enclave runs from this image, and the network's own certificate authority certifies
its security module. So only the image's hash (PCR0) can reveal the impostor.
"""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from grail.errors import Incorrect, Refused, Unavailable
from grail.protocol.requests.frames import LINK_ANSWER, LINK_DIAL, Frame
from grail.protocol.requests.link_frames import Sealed, carry_frame, read_messages
from grail.quorum.transport import Transport
from grail.storage.network_file import Operator
from grail.storage.private_files import private_folder
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_devnet.backend.processes import python
from grail_devnet.image import launch
from grail_devnet.image.changed import copied
from grail_devnet.image.launch import removed
from grail_devnet.image.measure import Image
from grail_devnet.network import clusters
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.network.state import StateFolder

CHANGED = "app/grail_enclave/group/signer.py"
"""The file that is changed by default."""

ADDED_LINE = b"# an impostor\n"


@dataclass(frozen=True, slots=True)
class TurnedAway:
    """An operator's rejection of an impostor.

    `changed` is the changed file, and `pcr0` measures the impostor's image.
    """

    operator: str
    changed: str
    pcr0: bytes
    rule: str
    message: str

    def as_dict(self) -> dict[str, Any]:
        """Return the fields as values for JSON."""
        return {
            "operator": self.operator,
            "changed": self.changed,
            "pcr0": self.pcr0.hex(),
            "rule": self.rule,
            "message": self.message,
        }

    def __str__(self) -> str:
        return (
            f"turned away by {self.operator}: {self.rule}: {self.message}\n"
            f"  a line was added to {self.changed}, so PCR0 is {self.pcr0.hex()[:24]}..."
        )


async def attempt(folder: StateFolder, operator: Operator, changed: str = CHANGED) -> TurnedAway:
    """Let an impostor connect to an operator's enclave, and return the rejection.

    `changed` is the path of the file in the image that gets an additional line. Raises `Incorrect`
    if the operator accepts the impostor, `InvalidInput` if there is no such file, and `Unavailable`
    if a process cannot start.
    """
    work_dir = private_folder(folder.path / "run" / "im")
    try:
        image = copied(folder.image, work_dir / "image", changed, ADDED_LINE)
        async with _run_enclave(folder, image, work_dir) as socket:
            sockets = SocketTransport([socket, *clusters.sockets([operator]).sockets])
            try:
                await _link_enclaves(sockets)
            except Refused as exc:
                pcr0 = image.pcrs[0]
                return TurnedAway(operator.name, changed, pcr0, exc.rule, exc.detail)
    finally:
        removed(work_dir)
    raise Incorrect(
        f"an impostor was let in by {operator.name}",
        hint="report this as a bug: an operator must refuse an image with a changed line",
    )


@contextlib.asynccontextmanager
async def _run_enclave(folder: StateFolder, image: Image, work_dir: Path) -> AsyncIterator[Path]:
    """Run an enclave from this image, with its own security module. Yields the enclave's socket."""
    build = image.measurement(folder.configuration.read_bytes())
    module = EmulatedModule.draw(Authority.load(folder.path), build.pcrs)
    module.save(work_dir / "module.json")
    module_socket = work_dir / "m" / "s"
    socket = private_folder(work_dir / "e") / "s"
    nsm_command = python(
        "grail_devnet.nsm",
        "--socket",
        str(module_socket),
        "--module",
        str(work_dir / "module.json"),
    )
    arguments = ["--socket", str(socket), "--config", str(folder.configuration)]
    enclave_command = launch.command(
        image, image.folder, "-m", "grail_enclave", *arguments, "--module", str(module_socket)
    )
    with (
        _run_background_process(nsm_command, None),
        _run_background_process(enclave_command, launch.environment(image.folder)),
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


async def _link_enclaves(sockets: Transport) -> None:
    """Link the first enclave with the second one. Raises `Refused` if one of them refuses."""
    dial = Sealed.from_fields((await sockets.ask(0, Frame(LINK_DIAL))).unwrap())
    first_frame = Frame(LINK_ANSWER, dial.messages[0])
    answer = Sealed.from_fields((await sockets.ask(1, first_frame)).unwrap())
    to_dialer = list(answer.messages)
    while to_dialer:
        to_responder: list[bytes] = []
        for message in to_dialer:
            reply = await sockets.ask(0, carry_frame(dial.number, message))
            to_responder += read_messages(reply.unwrap())
        to_dialer = []
        for message in to_responder:
            reply = await sockets.ask(1, carry_frame(answer.number, message))
            to_dialer += read_messages(reply.unwrap())
