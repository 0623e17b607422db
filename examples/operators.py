"""What the operators do when some of them fail, lie, or are not what they seem.

Starts 7 operators, 5 of whom must sign. The network is cut in two, somebody shows up with changed
code, one operator signs two versions of the member list, and a new one takes its place. The exit
code is 0 only when the network kept what it guards through all of it. Run it with
`python examples/operators.py`; it takes a minute or two.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console

from grail.commands.terminal import errors_in_one_line
from grail.connection.connection import Connection, connect
from grail.display import text_table
from grail.errors import Unavailable
from grail.views.roster_view import ago, said_of
from grail_devnet import Devnet

AWAY = {"operator-01", "operator-02"}
LIAR = "operator-06"
"""Runs a build with a fault in it, which this network was told to accept."""

PATIENCE = 60.0
"""Seconds for news to reach everybody; each operator talks to some others every few seconds."""

console = Console(highlight=False, soft_wrap=True)


@contextmanager
def step(text: str) -> Iterator[None]:
    """Say what happens, and how long it took."""
    begun = time.monotonic()
    with console.status(text):
        yield
    console.print(f"{time.monotonic() - begun:5.1f} s  {text}")


def until(holds: Callable[[], bool], what: str) -> None:
    """Wait for something that the operators have to find out. Raises `Unavailable`."""
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            raise Unavailable(f"not within {PATIENCE:.0f} s: {what}")
        time.sleep(0.5)


def heard_since(net: Connection, moment: float) -> set[str]:
    """The operators that the others have heard of since this moment."""
    age = time.monotonic() - moment
    return {m.name for m in net.roster.members if m.alive is not None and m.alive < age}


def found_out(net: Connection) -> bool:
    """Whether the roster shows the liar as guilty, and all others in step."""
    return all(m.guilty if m.name == LIAR else m.in_step for m in net.roster.members)


def show(net: Connection) -> None:
    """Who the operators are, and what the others say of each."""
    rows = [(m.name, ago(m.alive), said_of(m)) for m in net.roster.members]
    console.print(f"\n{text_table(['operator', 'last seen', 'state'], rows)}\n", markup=False)


def story(devnet: Devnet, net: Connection) -> bool:
    """Play the story. Returns whether the network kept everything."""
    everybody = {operator.name for operator in devnet.file.operators}
    alice = net.wallet("alice")
    net.faucet(alice, 2_000_000)
    deposit = alice.deposit(1_000_000)
    net.mine(6)

    devnet.partition(AWAY)
    cut = time.monotonic() + 1  # messages that were under way may still arrive
    with step("two operators are cut off from the others, who go on: Alice pegs in"):
        signers = alice.peg_in(deposit).signers
        net.mine()
    with step("the others notice that the two are silent"):
        until(lambda: heard_since(net, cut) == everybody - AWAY, "the two are missed")
    with step("the network is whole again, and all hear of each other"):
        devnet.heal()
        healed = time.monotonic()
        until(lambda: heard_since(net, healed) == everybody, "all hear of each other")

    with step("an enclave with one changed line of code asks to be let in"):
        turned = devnet.impostor()
    console.print(f"[green]refused[/]  {turned.message}: {turned.rule}, says {turned.operator}")

    with step(f"{LIAR} sends conflicting rosters to two halves of the network"):
        devnet.equivocate(LIAR)
        until(lambda: found_out(net), "all others know of both stories")
    show(net)

    with step(f"a new operator takes the place of {LIAR}, and gets its share of the key"):
        changed = devnet.change_roster(remove=[LIAR], add=1, progress=lambda _: None)
    console.print(f"\n{changed}\n", markup=False)
    console.print(f"difference {changed.difference} sat")
    return (
        signers >= devnet.configuration.quorum
        and turned.rule == "PcrUnaccepted"
        and changed.left == (LIAR,)
        and changed.difference == 0
    )


def main() -> int:
    """Run the story; the exit code says whether everything held."""
    begun = time.monotonic()
    with console.status("starting") as status:
        devnet = Devnet(
            operators=7,
            quorum=5,
            rogue=LIAR,
            progress=lambda what: status.update(f"starting: {what}"),
        )
    with devnet, connect(devnet.name, progress=False) as net:
        console.print(f"{time.monotonic() - begun:5.1f} s  a Bitcoin node and 7 operators are up")
        held = story(devnet, net)
    console.print(f"{time.monotonic() - begun:.1f} s in all")
    return 0 if held else 1


if __name__ == "__main__":
    with errors_in_one_line():
        sys.exit(main())
