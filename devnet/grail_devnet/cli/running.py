"""What all verbs of `grail devnet` need: the running devnet, and lines of progress."""

from __future__ import annotations

import math
import re
import sys
import time
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.terminal import print_note

if TYPE_CHECKING:
    from grail_devnet.devnet import Devnet

Name = Annotated[
    str | None,
    typer.Option("--name", "--network", metavar="NAME", help="Which devnet, if several run."),
]
Node = Annotated[
    str,
    typer.Argument(
        metavar="NODE", help="operator-01 to operator-16, bitcoind, or operator-01/enclave."
    ),
]

_SAID: dict[str, float] = {}
"""When each kind of progress message was last printed."""

MINUTE = 60.0


def attach(name: str | None) -> Devnet:
    """Connect to the running devnet."""
    from grail_devnet.devnet import Devnet

    return Devnet.attach(name)


def run_manager(name: str, *options: str, steps: int, as_json: bool, secret: str = "") -> None:
    """Start a manager in the background, and show its progress until its network is ready."""
    from grail.display.progress import showing
    from grail_devnet.network.daemon import start_daemon

    with showing("devnet", steps, shown=sys.stderr.isatty()) as bar:
        start_daemon(name, options, bar if sys.stderr.isatty() or as_json else say, secret)


def say(step: str) -> None:
    """Print progress if there is no terminal: for each kind of step, at most one line a minute."""
    what = re.split(r" of |\d", step)[0]
    if time.monotonic() >= _SAID.get(what, -math.inf) + MINUTE:
        _SAID[what] = time.monotonic()
        print_note(f"devnet: {step}")
