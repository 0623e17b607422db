"""Networks of containers, as far as it goes without an engine: what is missing is said in a line."""

from __future__ import annotations

import importlib
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest

from grail.errors import Unavailable
from grail_devnet.backend import backends, containers, seccomp_filter
from grail_devnet.backend.processes import ProcessBackend


def test_without_a_word_a_network_has_processes(tmp_path: Path) -> None:
    assert type(backends.choose_backend(tmp_path, containers=False)) is ProcessBackend
    assert type(backends.attach_backend(tmp_path)) is ProcessBackend


def test_without_an_engine_nothing_begins() -> None:
    program = "from grail.cli import main; main()"
    command = [sys.executable, "-c", program, "devnet", "up", "--containers"]
    with tempfile.TemporaryDirectory() as folder:  # a short path, for the sockets
        nobody = f"unix://{folder}/nobody.sock"
        done = subprocess.run(
            command,
            env={**os.environ, "DOCKER_HOST": nobody, "XDG_STATE_HOME": folder},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert list(Path(folder, "grail-pro", "devnet").iterdir()) == []
    assert done.returncode == 4
    assert f"grail: no container engine answers at {nobody}" in done.stderr
    assert "hint: start Docker, or install it: https://" in done.stderr


def test_without_the_sdk_the_extra_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = importlib.import_module

    def missing(name: str) -> Any:
        if name == "docker":
            raise ImportError(name)
        return found(name)

    monkeypatch.setattr(containers.importlib, "import_module", missing)
    with pytest.raises(Unavailable, match="Docker SDK for Python is missing") as caught:
        backends.choose_backend(tmp_path, containers=True)
    assert "grail-pro[containers]" in caught.value.hint


def test_the_engines_filter_refuses_what_bubblewraps_does() -> None:
    text = seccomp_filter.engine_profile()
    for name in (*seccomp_filter.DENIED, "socket", "clone", "clone3"):
        assert f'"{name}"' in text
