"""Lets other processes send requests to the manager, the process that runs a devnet.

Only the manager starts processes, so that all of them end with the manager. A request is a file in
the devnet's folder. It contains a JSON object with one key, the action, whose value is the
argument. When the action is done, the manager deletes the file. If the action fails, the manager
writes the error into the file.
"""

from __future__ import annotations

import contextlib
import json
import os
import secrets
import time
from collections.abc import Callable, Mapping
from typing import Any

from grail.errors import GrailError, InvalidInput, Unavailable
from grail.storage.private_files import ensure_private_folder, write_private
from grail_devnet.network.state import StateFolder

SECONDS = 60.0
"""Default timeout of a request in seconds."""


def ask_manager(folder: StateFolder, what: str, about: object, seconds: float = SECONDS) -> None:
    """Ask the manager, which must be a daemon, for an action. Returns when the action is done.

    Raises the error of a failed action, as `InvalidInput` or `Unavailable`.
    """
    manager = folder.find_manager()
    if manager is None or not manager.daemon:
        raise Unavailable(
            "only the program that runs this network can start and stop its processes",
            hint="call devnet.restart(), devnet.change_roster() or devnet.retire() there",
        )
    name = f"{what}.{os.getpid()}.{secrets.token_hex(4)}"
    request = ensure_private_folder(folder.requests) / name
    write_private(request, json.dumps({what: about}).encode())
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline and folder.find_manager() == manager:
        try:
            response = json.loads(request.read_text())
        except FileNotFoundError:
            return
        if "error" in response:
            request.unlink(missing_ok=True)
            error_type = InvalidInput if response["error"] == "InvalidInput" else Unavailable
            raise error_type(response["message"], hint=response["hint"])
        time.sleep(0.02)
    request.unlink(missing_ok=True)
    raise Unavailable(f"the manager did not finish `{what} {about}` in {seconds:.0f} s")


def serve_requests(folder: StateFolder, does: Mapping[str, Callable[[Any], object]]) -> None:
    """Perform the new requests, and answer failed requests with the error.

    `does` has a function for each action.
    """
    for request in sorted(folder.requests.glob("[!.]*")):
        try:
            body = dict(json.loads(request.read_text()))
            if "error" in body:
                continue  # the requester has not read this error yet
            ((action, argument),) = body.items()
            does[action](argument)
            request.unlink(missing_ok=True)
        except (GrailError, OSError, ValueError, TypeError, KeyError) as exc:
            error_response = {"error": type(exc).__name__, "message": str(exc)}
            error_response["hint"] = getattr(exc, "hint", "")
            # On a full disk, the other process gets no answer, but the network must continue.
            with contextlib.suppress(Unavailable):
                write_private(request, json.dumps(error_response).encode())
