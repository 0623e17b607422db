"""`grail roster`: shows the operators, and whether they agree with each other."""

from __future__ import annotations

import typer

from grail.commands.shared_options import Network, example, opened, show
from grail.commands.terminal import READING, Json

verbs = typer.Typer()


@verbs.command(epilog=example("roster --json", READING))
def roster(*, network: Network = None, as_json: Json = False) -> None:
    """Show the operators, and whether they agree with each other.

    Each row has an operator's build (PCR0), the age of its attestation, when the others last heard
    from it, and whether it agrees with them. The owner, cloud account or data centre (zone) is
    shown if several operators share one. Times are the median of the others' reports. An operator
    that is down is listed too.
    """
    with opened(network) as net:
        found = net.roster
    show(found, as_json=as_json)
