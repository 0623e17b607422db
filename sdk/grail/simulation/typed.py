"""The type that editors and type checkers see for a simulation: a `Connection` with more calls.

So a program has the same types on every network. No program runs this module.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from grail.connection.connection import Connection
    from grail.simulation.compiling import Checked
    from grail.simulation.replay import Replay

    class Simulation(Connection):
        """A network whose apps run as plain Python."""

        def copy(self) -> Self:
            """A simulation that goes on by itself from here. Take its wallets and apps by name."""

        def check(self) -> Checked:
            """Compile the apps. Raises `InvalidInput` if one could not be deployed."""

        def replay(self, net: Connection, first: int | None = None) -> Replay:
            """Send the history, or its first calls, to a real network, and compare each result."""

    def simulate(
        *,
        automine: bool = True,
        funds: int | str = ...,
        height: int | None = None,
        invariants: bool = False,
        fork: Connection | None = None,
    ) -> Simulation:
        """Start a network without chain, operators or circuits, whose apps run as plain Python."""
