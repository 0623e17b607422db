"""Chooses whether a network runs in processes or in containers, and records the choice.

Containers need the Docker SDK for Python, so the module `containers` is imported only on demand.
"""

from __future__ import annotations

import json
from pathlib import Path

from grail.storage.private_files import write_private
from grail_devnet.backend.processes import CONTAINERS_FILE, ProcessBackend
from grail_devnet.backend.systems import require_linux

IMAGE = "grail"
"""Name of the image that `docker build -t grail .` makes."""


def choose_backend(folder: Path, *, containers: bool, replicas: int = 1) -> ProcessBackend:
    """Choose the backend of a new network, and record the choice for other processes.

    With several `replicas`, an operator has several hosts, and the active host listens at the
    operator's one address. No container engine gives the same address to two containers, so with
    several replicas all containers share this machine's IP addresses. Raises `Unavailable` if
    containers cannot run on this machine.
    """
    require_linux()
    if containers:
        from grail_devnet.backend.container_engine import check_engine

        check_engine(IMAGE)
        write_private(
            folder / CONTAINERS_FILE,
            json.dumps({"image": IMAGE, "own_network": replicas == 1}).encode(),
        )
    return _detect_backend_class(folder)(folder)


def attach_backend(folder: Path) -> ProcessBackend:
    """Return the backend of a network that another process started.

    Raises `Unavailable` if the network has containers, and the Docker SDK or the engine is missing.
    """
    require_linux()
    return _detect_backend_class(folder).attach(folder)


def _detect_backend_class(folder: Path) -> type[ProcessBackend]:
    if not (folder / CONTAINERS_FILE).exists():
        return ProcessBackend
    from grail_devnet.backend.containers import ContainerBackend

    return ContainerBackend
