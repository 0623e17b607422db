"""The first and only process of an enclave on AWS Nitro.

The enclave's image contains no configuration, so the image's hash is the same for every network.
The process asks its host for the configuration, and puts the configuration's hash into PCR16, a
register that attestation documents show. `enclave/image` has the options of the kernel, and the
program that starts this process.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import sys
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Annotated, Final

from grail.errors import DecodeError, GrailError, Unavailable
from grail.protocol.requests.configuration import MAX_FILE, Configuration
from grail.wire import Max, read
from grail_enclave.process import run
from grail_enclave.system.hardening import harden
from grail_enclave.system.host_calls import CONFIGURATION, ENDED, HostClient
from grail_enclave.system.measured_configuration import bind
from grail_enclave.system.no_child_programs import forbid_programs
from grail_enclave.system.nsm import DEVICE, Module
from grail_enclave.system.sockets import Address, Vsock, connected
from grail_enclave.system.standby import wait_for_turn

PARENT: Final = 3
"""The vsock address (CID) of the parent: the AWS machine that starts the enclave."""
FRAMES, CALLS = 5_000, 5_001
"""Port numbers. The enclave listens for requests at `FRAMES`, and its host listens for calls at
`CALLS`."""
SIGN_OF_LIFE: Final = b"\xb7"
"""A started enclave sends this byte to port 9000 of its parent. `nitro-cli` waits there for the
byte, and sends it back."""
LIFE_PORT: Final = 9_000
LIFE_SECONDS: Final = 20.0
TOLD_SECONDS: Final = 5.0
"""Number of seconds that a failed enclave waits until its host has recorded the reason."""

File = Annotated[str, Max(MAX_FILE)]

_READ_ONLY, _NOSUID, _NOEXEC, _REMOUNT = 1, 2, 8, 32
_RESTART: Final = 0x01234567
"""Constants of Linux, from include/uapi/linux/mount.h and reboot.h."""

libc = ctypes.CDLL(None, use_errno=True)


def main(parent: int = PARENT, module: Path = DEVICE) -> None:
    """Run the enclave. If it fails, tell the host the reason, and shut the enclave down."""
    host = Vsock(parent, CALLS)
    try:
        prepare()
        harden()
        forbid_programs()
        show_life(Vsock(parent, LIFE_PORT))
        serve(Vsock(parent, FRAMES), host, module)
    except BaseException as exc:  # noqa: BLE001 -- every error shuts the enclave down
        reason = explained(exc)
        print(f"grail_enclave: {reason}", file=sys.stderr, flush=True)  # noqa: T201
        with suppress(GrailError, TimeoutError):
            asyncio.run(asyncio.wait_for(_call_host(host, ENDED, reason), TOLD_SECONDS))
    finally:
        libc.reboot(_RESTART)


def prepare() -> None:
    """Mount the devices at /dev, and make all files read-only. Raises `Unavailable`."""
    _mount(b"dev", b"/dev", b"devtmpfs", _NOSUID | _NOEXEC)
    _mount(None, b"/", None, _REMOUNT | _READ_ONLY)


def _mount(source: bytes | None, target: bytes, kind: bytes | None, flags: int) -> None:
    if libc.mount(source, target, kind, flags, None) != 0:
        raise Unavailable(f"mount {target.decode()}: {os.strerror(ctypes.get_errno())}")


def show_life(parent: Address) -> None:
    """Tell the parent that the enclave has started. Raises `Unavailable` or `DecodeError`."""
    try:
        with connected(parent, LIFE_SECONDS) as connection:
            connection.sendall(SIGN_OF_LIFE)
            answer = connection.recv(1)
    except OSError as exc:
        raise Unavailable(f"the parent does not answer at {parent.name}: {exc}") from exc
    if answer != SIGN_OF_LIFE:
        raise DecodeError(f"{parent.name}: got {answer.hex() or 'nothing'}, expected the echo b7")


def serve(frames: Address, host: Address, module: Path = DEVICE) -> None:
    """Wait on standby, then get and measure the configuration, and answer frames."""
    turn = wait_for_turn(host)
    text = read(File, asyncio.run(_call_host(host, CONFIGURATION)), CONFIGURATION)
    configuration = Configuration.from_json(text)
    security_module = Module.at(module)
    bind(security_module, text.encode())
    try:
        asyncio.run(run(frames, configuration, security_module, host=host))
    finally:
        if turn is not None:
            turn.close()


async def _call_host(host: Address, kind: str, body: str | None = None) -> object:
    async with aclosing(HostClient(host)) as client:
        return await client.ask(kind, body)


def explained(error: BaseException) -> str:
    """Return an error's text for the host: only the error's type, unless it is a `GrailError`."""
    if not isinstance(error, GrailError):
        return type(error).__name__
    return (f"{error} ({error.hint})" if error.hint else str(error))[:1_000]
