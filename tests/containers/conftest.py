"""A container engine and this checkout's image; where one is missing, a line says how to get it."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

import pytest
from harness.skips import lacks

from grail.errors import Unavailable
from grail_devnet.backend.backends import IMAGE
from grail_devnet.backend.container_engine import connect_to_engine
from grail_devnet.backend.containers import LABEL

ROOT = Path(__file__).resolve().parents[2]


def missing(what: str) -> NoReturn:
    """Skip; `make test-containers` sets REQUIRE, so that nothing is left out there."""
    lacks("engine", what)


@pytest.fixture(scope="session")
def client() -> Any:
    try:
        return connect_to_engine()
    except Unavailable as exc:
        missing(f"{exc}: {exc.hint}; or `make test-containers`, which starts one")


@pytest.fixture(scope="session")
def image(client: Any) -> str:  # noqa: ARG001 -- an engine is needed
    """The image of this checkout, with what is compiled here. KEEP_IMAGE=1 takes the old one."""
    if os.environ.get("KEEP_IMAGE"):
        return IMAGE
    docker = shutil.which("docker")
    if docker is None:
        missing("the docker command is missing: https://docs.docker.com/engine/install")
    subprocess.run([sys.executable, "docker/ready.py", "build/ready"], cwd=ROOT, check=True)
    options = os.environ.get("DOCKER_BUILD_OPTIONS", "").split()
    command = [
        "nice",
        "docker",
        "build",
        *options,
        "--build-arg=READY=build/ready",
        f"-t={IMAGE}",
        ".",
    ]
    environment = {**os.environ, "DOCKER_BUILDKIT": "1"}
    subprocess.run(command, cwd=ROOT, env=environment, check=True)
    return IMAGE


@pytest.fixture
def left(client: Any) -> Callable[[Path], list[str]]:
    """What the engine still has of the network in a folder."""

    def names(folder: Path) -> list[str]:
        mine = {"label": f"{LABEL}={folder}"}
        found = client.containers.list(all=True, filters=mine, ignore_removed=True)
        return [each.name for each in (*found, *client.networks.list(filters=mine))]

    return names


@pytest.fixture
def compose() -> list[str]:
    """The command: a plug-in of docker, or a program of its own."""
    for command in (["docker", "compose"], ["docker-compose"]):
        try:
            done = subprocess.run([*command, "version"], capture_output=True, check=False)
        except FileNotFoundError:
            continue
        if done.returncode == 0:
            return command
    missing("Docker Compose is missing: https://docs.docker.com/compose/install")
