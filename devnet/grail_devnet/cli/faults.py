"""Subcommands that inject failures into a devnet: dead processes, partitions and attacks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.shared_options import format_epilog
from grail.commands.terminal import READ_EXITS, SIGNING_EXITS, Json, print_json_or_text
from grail_devnet.cli.manager_access import NameOption, NodeArgument, attach_devnet

if TYPE_CHECKING:
    pass

commands = typer.Typer()


@commands.command(epilog=format_epilog("devnet kill operator-16", READ_EXITS))
def kill(node: NodeArgument, *, name: NameOption = None, as_json: Json = False) -> None:
    """Kill an operator without warning. `restart` starts it again."""
    with attach_devnet(name) as devnet:
        devnet.kill(node)
    print_json_or_text({"killed": node}, as_json=as_json, text=f"killed {node}")


@commands.command(epilog=format_epilog("devnet kill-zone zone-a", READ_EXITS))
def kill_zone(
    zone: Annotated[str, typer.Argument(metavar="ZONE", help="A zone in `grail devnet status`.")],
    *,
    name: NameOption = None,
    as_json: Json = False,
) -> None:
    """Kill all enclaves and hosts in a zone, as when a data centre fails.

    Operators with enclaves in other zones continue there after some seconds: see `up --replicas`.
    `grail devnet restart ZONE` starts the zone again.
    """
    with attach_devnet(name) as devnet:
        devnet.kill_zone(zone)
    print_json_or_text({"killed": zone}, as_json=as_json, text=f"killed {zone}")


@commands.command(epilog=format_epilog("devnet restart bitcoind", READ_EXITS))
def restart(node: NodeArgument, *, name: NameOption = None, as_json: Json = False) -> None:
    """Restart a killed operator, zone, bitcoind or nsm (security modules), with its data."""
    with attach_devnet(name) as devnet:
        devnet.restart(node)
    print_json_or_text({"restarted": node}, as_json=as_json, text=f"restarted {node}")


@commands.command(epilog=format_epilog("devnet pause operator-05", READ_EXITS))
def pause(node: NodeArgument, *, name: NameOption = None, as_json: Json = False) -> None:
    """Pause an operator. `resume` lets it continue."""
    with attach_devnet(name) as devnet:
        devnet.pause(node)
    print_json_or_text({"paused": node}, as_json=as_json, text=f"paused {node}")


@commands.command(epilog=format_epilog("devnet resume operator-05", READ_EXITS))
def resume(node: NodeArgument, *, name: NameOption = None, as_json: Json = False) -> None:
    """Let an operator continue after `pause` or `cut`."""
    with attach_devnet(name) as devnet:
        devnet.resume(node)
    print_json_or_text({"resumed": node}, as_json=as_json, text=f"resumed {node}")


@commands.command(epilog=format_epilog("devnet cut operator-05", READ_EXITS))
def cut(node: NodeArgument, *, name: NameOption = None, as_json: Json = False) -> None:
    """Disconnect an operator from the network, while its enclave keeps running."""
    with attach_devnet(name) as devnet:
        devnet.cut(node)
    print_json_or_text({"cut": node}, as_json=as_json, text=f"disconnected {node}")


@commands.command(epilog=format_epilog("devnet partition operator-01,operator-02", READ_EXITS))
def partition(
    groups: Annotated[
        list[str],
        typer.Argument(
            metavar="GROUP...",
            help="Operators that stay connected, such as operator-01,operator-02.",
        ),
    ],
    *,
    name: NameOption = None,
    as_json: Json = False,
) -> None:
    """Split the operators into groups that cannot reach each other.

    The operators that you do not list form one more group. Clients still reach all operators.
    """
    partitions = [group.split(",") for group in groups]
    with attach_devnet(name) as devnet:
        devnet.partition(*partitions)
    print_json_or_text(
        {"groups": partitions}, as_json=as_json, text=f"split into groups: {'; '.join(groups)}"
    )


@commands.command(epilog=format_epilog("devnet heal", READ_EXITS))
def heal(*, name: NameOption = None, as_json: Json = False) -> None:
    """End a partition."""
    with attach_devnet(name) as devnet:
        devnet.heal()
    print_json_or_text({"healed": True}, as_json=as_json, text="healed: all hosts reach each other")


@commands.command(epilog=format_epilog("devnet impostor --operator operator-03", READ_EXITS))
def impostor(
    *,
    operator: Annotated[
        str, typer.Option(metavar="OPERATOR", help="The operator that the impostor connects to.")
    ] = "operator-01",
    name: NameOption = None,
    as_json: Json = False,
) -> None:
    """Try to join with a modified enclave, and show how it is rejected."""
    with attach_devnet(name) as devnet:
        rejection = devnet.impostor(operator)
    print_json_or_text(rejection.as_dict(), as_json=as_json, text=str(rejection))


@commands.command(epilog=format_epilog("devnet equivocate operator-04", SIGNING_EXITS))
def equivocate(
    operator: Annotated[
        str,
        typer.Argument(metavar="OPERATOR", help="The operator that was passed to `up --rogue`."),
    ],
    *,
    name: NameOption = None,
    as_json: Json = False,
) -> None:
    """Have an operator sign two conflicting rosters (lists of operators). The others expel it.

    Only a faulty build of the enclave does this, so start the network with one: grail devnet up
    --rogue operator-04. `grail roster` shows the result.
    """
    with attach_devnet(name) as devnet:
        equivocation = devnet.equivocate(operator)
    print_json_or_text(equivocation.as_dict(), as_json=as_json, text=str(equivocation))
