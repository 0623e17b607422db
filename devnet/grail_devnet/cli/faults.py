"""The verbs that make a devnet fail: dead processes, partitions and attacks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.shared_options import format_epilog
from grail.commands.terminal import READ_EXITS, SIGNING_EXITS, Json, emit
from grail_devnet.cli.running import Name, Node, attach

if TYPE_CHECKING:
    pass

verbs = typer.Typer()


@verbs.command(epilog=format_epilog("devnet kill operator-16", READ_EXITS))
def kill(node: Node, *, name: Name = None, as_json: Json = False) -> None:
    """End an operator without warning. `restart` starts it again."""
    with attach(name) as running:
        running.kill(node)
    emit({"killed": node}, as_json=as_json, text=f"killed {node}")


@verbs.command(epilog=format_epilog("devnet kill-zone zone-a", READ_EXITS))
def kill_zone(
    zone: Annotated[str, typer.Argument(metavar="ZONE", help="A zone in `grail devnet status`.")],
    *,
    name: Name = None,
    as_json: Json = False,
) -> None:
    """End all enclaves and hosts in a zone, as when a data centre fails.

    Operators with enclaves in other zones continue there after some seconds: see `up --replicas`.
    `grail devnet restart ZONE` starts the zone again.
    """
    with attach(name) as running:
        running.kill_zone(zone)
    emit({"killed": zone}, as_json=as_json, text=f"killed {zone}")


@verbs.command(epilog=format_epilog("devnet restart bitcoind", READ_EXITS))
def restart(node: Node, *, name: Name = None, as_json: Json = False) -> None:
    """Start a killed operator, zone, bitcoind or nsm (security modules) again, with its data."""
    with attach(name) as running:
        running.restart(node)
    emit({"restarted": node}, as_json=as_json, text=f"restarted {node}")


@verbs.command(epilog=format_epilog("devnet pause operator-05", READ_EXITS))
def pause(node: Node, *, name: Name = None, as_json: Json = False) -> None:
    """Pause an operator. `resume` lets it continue."""
    with attach(name) as running:
        running.pause(node)
    emit({"paused": node}, as_json=as_json, text=f"paused {node}")


@verbs.command(epilog=format_epilog("devnet resume operator-05", READ_EXITS))
def resume(node: Node, *, name: Name = None, as_json: Json = False) -> None:
    """Let an operator continue after `pause` or `cut`."""
    with attach(name) as running:
        running.resume(node)
    emit({"resumed": node}, as_json=as_json, text=f"resumed {node}")


@verbs.command(epilog=format_epilog("devnet cut operator-05", READ_EXITS))
def cut(node: Node, *, name: Name = None, as_json: Json = False) -> None:
    """Disconnect an operator from the network, while its enclave keeps running."""
    with attach(name) as running:
        running.cut(node)
    emit({"cut": node}, as_json=as_json, text=f"cut {node}")


@verbs.command(epilog=format_epilog("devnet partition operator-01,operator-02", READ_EXITS))
def partition(
    groups: Annotated[
        list[str],
        typer.Argument(
            metavar="GROUP...", help="Operators that reach each other: operator-01,operator-02."
        ),
    ],
    *,
    name: Name = None,
    as_json: Json = False,
) -> None:
    """Split the operators into groups that cannot reach each other.

    The operators that you do not name form one more group. Clients still reach all operators.
    """
    parted = [group.split(",") for group in groups]
    with attach(name) as running:
        running.partition(*parted)
    emit({"groups": parted}, as_json=as_json, text=f"split into groups: {'; '.join(groups)}")


@verbs.command(epilog=format_epilog("devnet heal", READ_EXITS))
def heal(*, name: Name = None, as_json: Json = False) -> None:
    """End a partition."""
    with attach(name) as running:
        running.heal()
    emit({"healed": True}, as_json=as_json, text="healed: all hosts reach each other")


@verbs.command(epilog=format_epilog("devnet impostor --operator operator-03", READ_EXITS))
def impostor(
    *,
    operator: Annotated[
        str, typer.Option(metavar="OPERATOR", help="The operator that the impostor connects to.")
    ] = "operator-01",
    name: Name = None,
    as_json: Json = False,
) -> None:
    """Let an enclave with one added line of code try to join, and show how it is refused."""
    with attach(name) as running:
        found = running.impostor(operator)
    emit(found.as_dict(), as_json=as_json, text=str(found))


@verbs.command(epilog=format_epilog("devnet equivocate operator-04", SIGNING_EXITS))
def equivocate(
    operator: Annotated[
        str, typer.Argument(metavar="OPERATOR", help="The operator that `up --rogue` named.")
    ],
    *,
    name: Name = None,
    as_json: Json = False,
) -> None:
    """Have an operator sign two conflicting rosters (lists of operators). The others expel it.

    Only a faulty build of the enclave does this, so start the network with one: grail devnet up
    --rogue operator-04. `grail roster` shows the result.
    """
    with attach(name) as running:
        found = running.equivocate(operator)
    emit(found.as_dict(), as_json=as_json, text=str(found))
