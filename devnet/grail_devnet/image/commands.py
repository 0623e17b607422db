"""Runs the programs of this machine that fetch and unpack the inputs of the image for AWS Nitro."""

from __future__ import annotations

import subprocess
from pathlib import Path

from grail.errors import Unavailable


def run_command(command: list[str], description: str, hint: str, cwd: Path | None = None) -> str:
    """Return a command's output. Raises `Unavailable`, with `hint` if the program is missing."""
    try:
        process = subprocess.run(command, capture_output=True, text=True, check=False, cwd=cwd)
    except OSError as exc:
        raise Unavailable(f"{description}: {command[0]}: {exc.strerror}", hint=hint) from exc
    if process.returncode != 0:
        errors = process.stderr.strip()[-2_000:] or "no error message"
        raise Unavailable(f"{description}: {errors}")
    return process.stdout
