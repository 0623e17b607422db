"""`sim.replay(net)`: sends a simulation's history to a real network, and compares the results.

The network has other wallets, tokens and oracles, and may be some blocks ahead. So a hash or a
height may differ there. To know which ones may, the history also goes to a *twin*: a new simulation
with other wallets and tokens, at the network's heights.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator, Sequence
from contextlib import redirect_stdout
from dataclasses import dataclass
from io import StringIO
from typing import Any

from grail.connection.connection import Connection
from grail.connection.minting import can_mint
from grail.display import Cell, Renderable, amount
from grail.display.progress import showing
from grail.errors import (
    InvalidInput,
)
from grail.simulation.cheats.replayed_mints import collect_mints
from grail.simulation.compiling import find_deploy_error, is_edited, is_replaced
from grail.simulation.log import Row
from grail.simulation.replayer import Replayer, TwinReplayer
from grail.simulation.rows import KIND, iter_deploys
from grail.simulation.world import ZKBTC, Deployed, World


@dataclass(frozen=True, repr=False)
class Replay(Renderable):
    """A replay in which the network agreed with the simulation.

    `receipts` has the network's receipt for each call of an app, with its fee, size and proofs.
    """

    receipts: Sequence[Any]
    left_out: Sequence[str] = ()
    """The apps that were replaced, and whose classes could not be deployed any more."""

    def _title(self) -> str:
        return f"replay: the network agrees with the simulation on {len(self.receipts):,} calls"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        count = len(self.receipts)
        fee, size, proving = (
            sum(getattr(receipt, name) for receipt in self.receipts) / max(count, 1)
            for name in ("fee", "vsize", "proving_seconds")
        )
        rows = [("skipped", f"{', '.join(self.left_out)}: replaced")] * bool(self.left_out)
        if not count:
            return rows
        return [
            *rows,
            ("compared", "payments, results, events, map writes and app state"),
            ("fee per call", amount(round(fee))),
            ("size per call", f"{size:,.0f} vB"),
            ("proving time per call", f"{1000 * proving:,.0f} ms"),
        ]


def replay_history(
    world: World, net: Connection, max_calls: int | None, simulate: Callable[..., Any]
) -> Replay:
    """See `Simulation.replay`."""
    if not isinstance(net, Connection):
        raise InvalidInput(
            f"got {type(net).__name__}, expected a real network",
            hint="write sim.replay(grail.local(automine=True))",
        )
    _check_history_complete(world)
    steps = [*_iter_first_steps(world, max_calls)]
    if ZKBTC.fe in collect_mints(steps) and not can_mint(net):
        raise InvalidInput(
            "the history has a sim.mint of zkBTC, which this network cannot repeat: "
            "nothing was sent",
            hint="replay it on grail.local(), or on your own devnet",
        )
    deployed = [world.apps[deploy.key].app for deploy in iter_deploys(steps)]
    left_out = {app.key for app in deployed if _is_left_out(world, app)}
    replayer = Replayer(world, net, left_out)
    is_complete = len(steps) == len(world.steps)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)  # advice on trades that are made already
        with showing("replay", len(steps), shown=True) as on_step:
            replayer.replay_steps(steps, on_step, is_complete=is_complete)
        twins = [TwinReplayer(world, left_out, None, simulate)]
        if any(ahead for _, ahead in replayer.heights):
            twins.append(TwinReplayer(world, left_out, replayer.heights, simulate))
        with redirect_stdout(StringIO()):  # an app's prints
            for twin in twins:
                twin.replay_steps(steps, lambda _: None, is_complete=is_complete)
    replayer.compare_with_twins(twins[0], twins[-1])
    return Replay(
        replayer.receipts, [world.app_name(app) for app in deployed if app.key in left_out]
    )


def _check_history_complete(world: World) -> None:
    if world.directory.fork is not None:
        raise InvalidInput(
            "a fork cannot be replayed, since it lacks its network's history: nothing was sent",
            hint="make the same calls on the network",
        )
    if world.directory.scripts:
        raise InvalidInput(
            "this simulation, or a copy of it, has used sim.wallet(address), which no network can "
            "repeat: nothing was sent",
            hint="replay a simulation whose wallets all have names",
        )


def format_page_hint(world: World, funds: int | None) -> str:
    """Say how to get a simulation into the web UI. `funds` is None for the default."""
    options = f"automine={world.automine}" + ("" if funds is None else f", funds={funds:_}")
    start = f"net = grail.local({options})"
    try:
        _check_history_complete(world)
        collect_mints(world.steps)
    except InvalidInput:
        return (
            "no network can replay this simulation. Start one, and make the calls there:\n"
            f"{start}\nnet.page()"
        )
    return f"replay it on a local network:\n{start}\nsim.replay(net)\nnet.page()"


def _is_left_out(world: World, app: Deployed) -> bool:
    """Whether an app was replaced and cannot be deployed. Raises for another edited class."""
    if is_replaced(world, app):
        return is_edited(app) or find_deploy_error(world, app) is not None
    if is_edited(app):
        raise InvalidInput(
            f"{app.outline.name} was edited after the simulation deployed it",
            hint="undo the edit, or simulate again with the class as it is now",
        )
    return False


def _iter_first_steps(world: World, calls: int | None) -> Iterator[Row]:
    """Yield the steps up to this many calls of actions."""
    for step in world.steps:
        if calls is not None and step[KIND] == "use":
            if calls <= 0:
                return
            calls -= 1
        yield step
