"""A keeper's `Backend` in a simulation. Its progress is part of the world, so an undo resets it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext

from grail.client.results.app_history import AppEvent
from grail.keeper.backend import LineCallback, PaymentState
from grail.keeper.progress import ProgressFile
from grail.simulation.apps import Running, get_deployed_app
from grail.simulation.calls.unsupported_features import raise_needs_chain
from grail.simulation.engine.arguments import Owned
from grail.simulation.engine.rows import HEIGHT
from grail.simulation.engine.world import AppState, Deployed
from grail.simulation.invariants.errors import InvariantBroken
from grail.simulation.keeping.event_names import check_event_name
from grail.simulation.reading.history import LoggedRows, count_actions_up_to


class SimulatedFeed:
    """A keeper's `Feed` of an app's calls in a simulation.

    A call's id is the number of its row in the app's log.
    """

    def __init__(self, simulation: Running, app: Deployed) -> None:
        self._simulation = simulation
        self._app = app
        self.id = str(app.contract)
        self.name = simulation.world.get_app_name(app)

    @property
    def _state(self) -> AppState:
        return self._simulation.world.get_app_state(self._app)

    def list_calls_after(self, call: str, height: int, confirmations: int) -> list[tuple[str, int]]:
        """Return the logged calls after `call`, or else above `height`, with their block heights.

        The oldest comes first. Only calls with enough `confirmations` are listed.
        """
        log = self._state.log
        first = int(call) + 1 if call else count_actions_up_to(log, height)
        end = count_actions_up_to(log, self._simulation.world.height + 1 - confirmations)
        return [(str(index), log[index][HEIGHT] + 1) for index in range(first, end)]

    def find_newest_call(self) -> str:
        """Return the id of the newest logged call that is in a block, or "" if there is none."""
        count = count_actions_up_to(self._state.log, self._simulation.world.height)
        return str(count - 1) if count else ""

    def get_confirmations(self, call: str) -> int | None:
        """Return a call's confirmations in the simulation, which are never None."""
        return self._simulation.world.height - int(self._state.log[int(call)][HEIGHT])

    def load_action(self, call: str) -> AppEvent:
        """Return what a call did, from the app's log."""
        return LoggedRows(self._simulation.world, self._state)[int(call)]


class InSimulation:
    """A keeper's `Backend` for a wallet in a simulation.

    A simulated call is never unfinished or displaced.
    """

    others_can_mine = False
    # If the keeper only logged it, a test that breaks an invariant would pass.
    fatal_errors: tuple[type[Exception], ...] = (InvariantBroken,)

    def __init__(self, wallet: Owned) -> None:
        self._wallet = wallet
        self._simulation = wallet.simulation
        self.owner: object = wallet.simulation
        self.hooks = wallet.simulation.hooks
        self.progress = ProgressFile("the simulation", self._read_progress, self._write_progress)

    def _read_progress(self) -> bytes | None:
        raw: bytes | None = self._simulation.world.keepers.get(self._wallet.number)
        return raw

    def _write_progress(self, raw: bytes) -> None:
        world = self._simulation.world
        world.keepers = {**world.keepers, self._wallet.number: raw}

    @property
    def height(self) -> int:
        """The height of the simulation's newest block."""
        return int(self._simulation.world.height)

    def refresh(self) -> None:
        """Do nothing: the world is always up to date."""

    def poll_tip(self) -> object:
        """Raise `NotOnThisNetwork`, because nobody else makes blocks."""
        raise_needs_chain("keeper.run", hint="the handlers run after each block of net.mine()")

    def lock(self) -> AbstractContextManager[object]:
        """Lock nothing: no other program has the wallet."""
        return nullcontext()

    def open_feed(self, app: object, event: str) -> SimulatedFeed:
        """Return the feed of a simulated app's calls.

        Raises `InvalidInput` if the app is known to lack `event`.
        """
        deployed = get_deployed_app(self._wallet, app)
        feed = SimulatedFeed(self._simulation, deployed)
        check_event_name(deployed, feed.name, event)
        return feed

    @contextmanager
    def track_transactions(
        self,
        on_sent: LineCallback,
        on_key: LineCallback | None = None,  # noqa: ARG002
    ) -> Iterator[None]:
        """After the `with` block, call `on_sent` for each of its transactions. Ignores `on_key`."""
        count_before = self._simulation.world.count
        yield
        for _ in range(count_before, self._simulation.world.count):
            on_sent("a simulated transaction")

    def list_pending(self) -> list[str]:
        """Return an empty list, because a simulated call is never left pending."""
        return []

    def finish_pending(self, txid: str) -> None:
        """Do nothing, because a simulated call is never left pending."""

    def payment(self, key: str, confirmations: int) -> PaymentState:  # noqa: ARG002
        """Return "final", because a simulated payment is never unfinished or displaced."""
        return "final"
