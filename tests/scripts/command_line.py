"""The commands of `grail` and their help, for tests and benchmarks."""

from __future__ import annotations

import io
import os
import sys
from contextlib import redirect_stdout
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import typer

ROOT = Path(__file__).resolve().parents[2]
# Beside a script in this folder, `tests/grail` would stand for `grail`: the package first.
sys.path[:0] = [str(ROOT / folder) for folder in ("sdk", "enclave", "devnet")]

from grail.cli import build, main


@cache
def all_commands() -> dict[str, Any]:
    """Every group and verb by its full name, in the order of the help."""
    found: dict[str, Any] = {}

    def add(name: str, command: Any) -> None:
        found[name] = command
        for key in command.list_commands(None) if hasattr(command, "commands") else ():
            add(f"{name} {key}", command.commands[key])

    add("grail", typer.main.get_command(build()))
    return found


def all_verbs() -> dict[str, Any]:
    """Every verb by its full name."""
    return {name: it for name, it in all_commands().items() if not hasattr(it, "commands")}


def help_of(name: str) -> str:
    """What a group's or verb's `--help` prints: the command as it runs, in this process."""
    said, words = io.StringIO(), [*name.split(), "--help"]
    with (
        patch.dict(os.environ, COLUMNS="80"),
        patch.object(sys, "argv", words),
        redirect_stdout(said),
    ):
        main()
    return said.getvalue()
