"""`grail esplora` serves a devnet to ordinary Bitcoin wallets."""

from __future__ import annotations

import contextlib
from typing import Annotated

import typer

from grail.calls.interrupts import wait_for_interrupt
from grail.commands.shared_options import Network, format_epilog, open_network
from grail.commands.terminal import READ_EXITS, Json, print_json_or_text

verbs = typer.Typer()


@verbs.command(epilog=format_epilog("esplora --port 3000", READ_EXITS))
def esplora(
    *,
    port: Annotated[
        int,
        typer.Option(
            "--port", min=0, max=65_535, metavar="PORT", help="The API's port; 0 picks a free one."
        ),
    ] = 0,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Serve Esplora's API for ordinary Bitcoin wallets, until Ctrl-C.

    Only this machine can reach it, and the network must be on regtest. Such wallets do not see
    tokens, and can burn them.
    """
    from grail.esplora.server import TOKEN_WARNING

    with open_network(network) as net, contextlib.suppress(KeyboardInterrupt):
        server = net.esplora(port=port)
        text = f"{server.url}\n{TOKEN_WARNING}\nCtrl-C stops it"
        print_json_or_text({"url": server.url, "port": server.port}, as_json=as_json, text=text)
        wait_for_interrupt()
