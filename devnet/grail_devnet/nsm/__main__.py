"""Emulates Nitro's security modules: `python -m grail_devnet.nsm --socket PATH --module FILE`.

Repeat both options for more security modules. `--kms FOLDER` serves the devnet's emulated AWS KMS,
with or without security modules.

Each socket serves one enclave, in a thread of its own. Requests and answers have the same format as
on the real device. On the socket, each begins with its length, a little-endian u32. The process
prints "ready <module id>" for each socket once the socket listens, and "all ready" at the end.
"""

from __future__ import annotations

import argparse
import os
import signal
import socket
import struct
import sys
import threading
from pathlib import Path

from grail.errors import GrailError, InvalidInput, TooLarge
from grail.protocol.attestation import nsm
from grail.protocol.requests.frames import announced, lengthened
from grail.storage.private_files import ensure_private_folder
from grail_devnet.aws.kms_service import KmsServer
from grail_devnet.aws.nsm_module import EmulatedModule

ALL_READY = "all ready"

TIMEOUT_SECONDS = 5.0
"""Timeout in seconds for each read, and for sending the answer."""


def open_unix_listener(path: Path) -> socket.socket:
    """Return a unix socket that listens in a private folder.

    `path` appears only when the socket accepts connections. Raises `InvalidInput`.
    """
    ensure_private_folder(path.parent)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    temp_path = path.with_name(f"{path.name}~")
    try:
        temp_path.unlink(missing_ok=True)
        listener.bind(str(temp_path))
        listener.listen()
        temp_path.rename(path)
    except OSError as exc:
        listener.close()
        raise InvalidInput(f"socket {path.name}: {exc.strerror}") from exc
    return listener


def serve_module(listener: socket.socket, module: EmulatedModule, file: Path) -> None:
    """Answer connections one after the other, until the process ends.

    `file` contains the module's state. When another build of the enclave starts, the file changes,
    and this function loads the file again.
    """
    loaded_mtime = file.stat().st_mtime_ns
    while True:
        stream, _ = listener.accept()
        if (mtime := file.stat().st_mtime_ns) != loaded_mtime:
            module = EmulatedModule.load(file)
            loaded_mtime = mtime
        with stream:
            stream.settimeout(TIMEOUT_SECONDS)
            try:
                _handle_connection(stream, module)
            except (OSError, TooLarge):
                continue  # the client hung up, was too slow, or sent too much


def _handle_connection(stream: socket.socket, module: EmulatedModule) -> None:
    size = struct.calcsize("3i")
    credentials = stream.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, size)
    if struct.unpack("3i", credentials)[1] != os.geteuid():
        return
    with stream.makefile("rb") as reader:
        length = announced(reader.read(4), nsm.MAX_REQUEST)
        request = reader.read(length)
    if len(request) == length:
        stream.sendall(lengthened(module.answer(request)))


def main(arguments: list[str] | None = None) -> int:
    """Run the process. Returns 0 if a signal ends it, and 1 if it cannot start."""
    parser = argparse.ArgumentParser(prog="grail_devnet.nsm", description=__doc__)
    parser.add_argument("--socket", type=Path, default=[], action="append")
    parser.add_argument(
        "--module",
        type=Path,
        default=[],
        action="append",
        help="the file with the module's PCRs and key",
    )
    parser.add_argument("--kms", type=Path, help="the folder of the key service")
    options = parser.parse_args(arguments)
    if len(options.socket) != len(options.module):
        parser.error("each --socket needs its --module")
    if not options.socket and options.kms is None:
        parser.error("nothing to serve: specify a --socket and its --module, or --kms")
    os.umask(0o077)
    signal.signal(signal.SIGTERM, _raise_interrupt)
    try:
        if options.kms is not None:
            KmsServer(options.kms).start()  # first, since enclaves start when the modules are ready
        for path, file in zip(options.socket, options.module, strict=True):
            module, listener = EmulatedModule.load(file), open_unix_listener(path)
            # Each module has its own thread, so that no enclave can delay another enclave.
            threading.Thread(
                target=serve_module, args=(listener, module, file), daemon=True
            ).start()
            print(f"ready {module.module_id}", flush=True)  # noqa: T201
        print(ALL_READY, flush=True)  # noqa: T201
        while True:
            signal.pause()
    except GrailError as exc:
        print(f"grail_devnet.nsm: {exc}", file=sys.stderr)  # noqa: T201
        return 1
    except KeyboardInterrupt:
        pass
    finally:
        for path in options.socket:
            path.unlink(missing_ok=True)
    return 0


def _raise_interrupt(_signum: int, _frame: object) -> None:
    raise KeyboardInterrupt


if __name__ == "__main__":
    sys.exit(main())
