"""Subcommands that say whether a devnet works, and why not: `health` and `logs`."""

from __future__ import annotations

import shlex
from typing import Annotated

import typer

from grail.commands.shared_options import format_epilog
from grail.commands.terminal import LOCAL_EXITS, READ_EXITS, Json, print_json_or_text, print_note
from grail.errors import InvalidInput
from grail_devnet.cli.manager_access import NameOption

commands = typer.Typer()


@commands.command(epilog=format_epilog("devnet health --json", LOCAL_EXITS))
def health(
    *,
    wait: Annotated[
        int,
        typer.Option(
            min=0,
            max=86_400,
            metavar="SECONDS",
            help="Wait at most this long until the devnet can sign.",
        ),
    ] = 0,
    env: Annotated[
        bool, typer.Option("--env", help="Print GRAIL_RPC_URL and GRAIL_RPC_COOKIE_FILE.")
    ] = False,
    name: NameOption = None,
    as_json: Json = False,
) -> None:
    """Exit with 0 if the node responds and a quorum can sign, and otherwise with 1.

    The verdict is healthy, degraded or unhealthy. A degraded network is missing an operator or a
    process, but still signs. With --wait, the network need not exist yet. With --env, the verdict
    goes to stderr, and the output is for a shell's `eval`.
    """
    import anyio

    from grail_devnet.network.health import wait_for_health

    if env and as_json:
        raise InvalidInput("got both --env and --json", hint="choose one of them")
    result = anyio.run(wait_for_health, name, wait)
    if not env:
        print_json_or_text(
            result.health.to_json() | result.node_access, as_json=as_json, text=str(result.health)
        )
    else:
        print_note(str(result.health))
        if lines := [
            f"GRAIL_{key.upper()}={shlex.quote(value)}"
            for key, value in result.node_access.items()
            if value is not None
        ]:
            print_json_or_text(None, as_json=False, text="\n".join(lines))
    if not result.health.can_sign:
        raise typer.Exit(1)


@commands.command(epilog=format_epilog("devnet logs operator-01 --lines 20", READ_EXITS))
def logs(
    node: Annotated[
        str | None,
        typer.Argument(
            metavar="[NODE]",
            help="operator-01 to operator-16, bitcoind, or operator-01/enclave. By default all.",
        ),
    ] = None,
    *,
    lines: Annotated[
        int,
        typer.Option(
            "--lines",
            "-n",
            min=1,
            max=100_000,
            metavar="N",
            help="How many lines of each log to show.",
        ),
    ] = 40,
    name: NameOption = None,
    as_json: Json = False,
) -> None:
    """Show the last lines that the node and the operators wrote, also after the network ended."""
    from grail_devnet.network.logs import find_folder, read_logs_as_text

    text = read_logs_as_text(find_folder(name), node, lines)
    print_json_or_text({"node": node, "lines": text.splitlines()}, as_json=as_json, text=text)
