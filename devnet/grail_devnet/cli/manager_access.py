"""Shared by the `grail devnet` subcommands: options, reaching a devnet, and progress."""

from __future__ import annotations

import math
import re
import sys
import time
from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.terminal import print_note

if TYPE_CHECKING:
    from grail_devnet.devnet import Devnet

NameOption = Annotated[
    str | None,
    typer.Option("--name", "--network", metavar="NAME", help="Which devnet, if several run."),
]
NameWithDefault = Annotated[
    str, typer.Option("--name", "--network", metavar="NAME", help="The devnet's name.")
]
NodeArgument = Annotated[
    str,
    typer.Argument(
        metavar="NODE", help="operator-01 to operator-16, bitcoind, or operator-01/enclave."
    ),
]

_LAST_PRINTED: dict[str, float] = {}
"""When each kind of progress message was last printed."""

MINUTE = 60.0


def attach_devnet(name: str | None) -> Devnet:
    """Connect to the running devnet."""
    from grail_devnet.devnet import Devnet

    return Devnet.attach(name)


def run_manager(name: str, *options: str, steps: int, as_json: bool, secret: str = "") -> None:
    """Start a manager in the background, and show its progress until its network is ready."""
    from grail.display.progress import open_progress_bar
    from grail_devnet.network.daemon import start_daemon
    from grail_devnet.network.progress import show_on_bar

    with open_progress_bar("devnet", steps, shown=sys.stderr.isatty()) as bar:
        progress = partial(show_on_bar, bar) if sys.stderr.isatty() or as_json else print_progress
        start_daemon(name, options, progress, secret)


def print_progress(step: str) -> None:
    """Print progress if there is no terminal: for each kind of step, at most one line a minute."""
    step_kind = re.split(r" of |(?<!\S)\d", step)[0]  # a digit in a name or a URL is no counter
    if time.monotonic() >= _LAST_PRINTED.get(step_kind, -math.inf) + MINUTE:
        _LAST_PRINTED[step_kind] = time.monotonic()
        print_note(f"devnet: {step}")
