"""Connects to the container engine, and checks that a devnet can use it.

A devnet signals its containers' processes by their ids, and shares files with them as its own user.
So the engine must have this machine's process ids and user ids.
"""

from __future__ import annotations

import importlib
import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from grail.errors import Unavailable
from grail.storage.network_file import start_time

ENGINE_SECONDS: Final = 300
"""Timeout in seconds for an answer of the engine, which starts dozens of containers at once."""

EXIT_SECONDS: Final = 5.0
"""Seconds in which the engine notices that a container's process has ended."""

UNSUITABLE_HINT: Final = (
    "omit --containers, or use a Docker Engine that runs as root on this machine; "
    "see docs/how-to/containers.md"
)


def connect_to_engine() -> Any:
    """Return the client of the container engine.

    Raises `Unavailable` if the Docker SDK is missing, or if no engine answers.
    """
    try:
        docker: Any = importlib.import_module("docker")
    except ImportError as exc:
        raise Unavailable(
            "the Docker SDK for Python is missing",
            hint="install the extra: pip install 'grail-pro[containers]'",
        ) from exc
    try:
        client = docker.from_env(timeout=ENGINE_SECONDS)
        client.ping()
    except (docker.errors.DockerException, OSError) as exc:
        docker_host = os.environ.get("DOCKER_HOST", "the default socket")
        if isinstance(_find_first_error(exc), PermissionError):
            raise Unavailable(
                f"permission denied for the container engine at {docker_host}",
                hint="join the group docker (sudo usermod -aG docker $USER), and log in again",
            ) from exc
        raise Unavailable(
            f"no container engine answers at {docker_host}: {_format_reason(exc)}",
            hint="start Docker, or install it: https://docs.docker.com/engine/install",
        ) from exc
    return client


@contextmanager
def engine_errors(subject: str = "container engine") -> Iterator[None]:
    """Turn the Docker SDK's errors into `Unavailable`, with the engine's own reason."""
    docker_errors = importlib.import_module("docker.errors")
    request_errors = importlib.import_module("requests.exceptions")
    try:
        yield
    except (docker_errors.DockerException, request_errors.RequestException) as exc:
        raise Unavailable(
            f"{subject}: {_format_reason(exc)}", hint="check the engine with: docker info"
        ) from exc


def _find_first_error(error: BaseException) -> BaseException:
    """Return the engine's or the socket's error, which the SDK wraps up to three times."""
    while not hasattr(error, "explanation") and (cause := error.__cause__ or error.__context__):
        error = cause
        if isinstance(error, OSError) and error.errno:
            break
    return error


def _format_reason(error: BaseException) -> str:
    first = _find_first_error(error)
    return str(getattr(first, "explanation", None) or getattr(first, "strerror", None) or first)


def check_engine(image: str) -> None:
    """Raise `Unavailable` unless a suitable engine answers, and has this image."""
    client = connect_to_engine()
    with engine_errors():
        try:
            check_engine_info(client.info(), os.uname().release)
            client.images.get(image)
        except importlib.import_module("docker.errors").ImageNotFound as exc:
            raise Unavailable(
                f"the container image {image!r} is missing",
                hint=f"build it in a clone of the project: docker build -t {image} .",
            ) from exc
        finally:
            client.close()


def check_engine_info(info: Mapping[str, Any], own_kernel: str) -> None:
    """Raise `Unavailable` if `docker info` shows an engine with other process ids or user ids."""
    options = {option.partition(",")[0] for option in info.get("SecurityOptions") or ()}
    kernel = info.get("KernelVersion") or own_kernel
    if "Docker Desktop" in (info.get("OperatingSystem") or ""):
        reason = "is Docker Desktop, whose containers run in a virtual machine"
    elif kernel != own_kernel:
        reason = f"runs on another machine: its kernel is {kernel}, and this one's is {own_kernel}"
    elif "name=rootless" in options:
        reason = "is rootless, so its containers have different user ids"
    elif "name=userns" in options:
        reason = "has userns-remap, so its containers have different user ids"
    else:
        return
    raise Unavailable(f"the container engine {reason}", hint=UNSUITABLE_HINT)


def find_container_process(client: Any, container_id: str) -> tuple[int, int | None]:
    """Return the id and start time of a container's first process, or (0, None) if it has ended.

    The engine's process id may belong to another namespace, and mean an unrelated program here. So
    it counts only if that process is in the container's control group. Raises `Unavailable` if not.
    """
    deadline = time.monotonic() + EXIT_SECONDS
    while pid := int(client.api.inspect_container(container_id)["State"]["Pid"]):
        started = start_time(pid)
        with suppress(OSError):
            groups = Path(f"/proc/{pid}/cgroup").read_bytes()
            if container_id.encode() in groups and started is not None:
                return pid, started
        if time.monotonic() > deadline:
            raise Unavailable(
                f"the container engine reports process {pid}, which is not in its container on "
                "this machine: the engine uses different process ids",
                hint=UNSUITABLE_HINT,
            )
        time.sleep(0.05)
    return 0, None
