"""Runs a keeper for a command, and prints its log."""

from __future__ import annotations

import sys
from contextlib import nullcontext
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import typer

from grail.commands.class_file import redirect_prints_to_stderr
from grail.commands.shared_options import open_network
from grail.commands.terminal import escape_control_chars

if TYPE_CHECKING:
    from grail.keeper.process import Setup


def run_logged_keeper(network: str | None, wallet: str, setup: Setup, *, as_json: bool) -> None:
    """Run a keeper until a signal stops it. Each line of its log has the time."""
    import json  # `--help` needs neither import

    from grail.keeper.process import run_keeper

    stdout = sys.stdout

    def print_log_line(text: str) -> None:
        time = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        if as_json:
            typer.echo(json.dumps({"time": time, "text": text}), file=stdout)
        else:
            typer.echo(f"{time} {escape_control_chars(text)}")

    with redirect_prints_to_stderr() if as_json else nullcontext():
        run_keeper(lambda: open_network(network), wallet, setup, print_log_line)
