"""`grail roster`: shows the operators, and whether they agree with each other."""

from __future__ import annotations

import typer

from grail.commands.shared_options import Network, format_epilog, open_network, print_result
from grail.commands.terminal import READ_EXITS, Json

verbs = typer.Typer()


@verbs.command(epilog=format_epilog("roster --json", READ_EXITS))
def roster(*, network: Network = None, as_json: Json = False) -> None:
    """Show the operators, and whether they agree with each other.

    Each row has an operator's build (PCR0), the age of its attestation, when the others last heard
    from it, and whether it agrees with them. The owner, cloud account or data centre (zone) is
    shown if several operators share one. Times are the median of the others' reports. An operator
    that is down is listed too.
    """
    with open_network(network) as net:
        view = net.roster
    print_result(view, as_json=as_json)
