"""`grail roster`: shows the operators, and whether they agree with each other."""

from __future__ import annotations

import typer

from grail.commands.shared_options import Network, example, opened, show
from grail.commands.terminal import READING, Json

verbs = typer.Typer()


@verbs.command(epilog=example("roster --json", READING))
def roster(*, network: Network = None, as_json: Json = False) -> None:
    """Show the operators, and whether they agree with each other.

    For each operator it shows the build (PCR0), the time of its attestation, when the other
    operators last heard from it, and whether it agrees with them. Owner, account and zone are shown
    if several operators have the same one. Times are the median of the others' reports. An operator
    that is down is listed too.
    """
    with opened(network) as net:
        found = net.roster
    show(found, as_json=as_json)
