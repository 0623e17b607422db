"""Reads a simulation and its apps for their cards. Nothing here changes the simulation."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, starmap

from grail.client.app_coins import CoinView
from grail.client.exchanges.market import Quotes
from grail.client.metrics.source import MetricSource
from grail.client.results import network_card
from grail.client.results.app_card import CHART_CALLS
from grail.client.results.app_history import AppEvent
from grail.client.results.freshness import Freshness
from grail.display.card_sections import format_preview
from grail.display.key_figures import abbreviate_id
from grail.markup import Html, card
from grail.simulation.engine.world import SATS_NUMBER, AppState, Deployed, World
from grail.simulation.guards.old_handles import explain_outdated
from grail.simulation.reading import markets
from grail.simulation.reading.history import LoggedRows
from grail.simulation.reading.metrics import SimulatedSource
from grail.simulation.reading.views import Views


def get_freshness(world: World) -> Freshness:
    """Return a simulation's name and block, for a card's heading."""
    fork = world.directory.fork
    return Freshness("simulation" if fork is None else f"fork of {fork.name}", world.height)


def _get_docstring(app: Deployed) -> str:
    return vars(app.plain.rules.app).get("__doc__") or ""


class SimulatedAppSource:
    """The `AppSource` of an app in a simulation."""

    max_work = 0  # plain Python is not metered, so this only keeps it from asking the compiler

    def __init__(self, world: World, app: Deployed, read_state: Callable[[], CoinView]) -> None:
        self._world = world
        self._app = app
        self.read_state = read_state
        self.name = world.get_app_name(app)
        self.docstring = _get_docstring(app)
        self.outdated = explain_outdated(world, app)
        self.contract = app.contract
        self.description = app.outline
        self.labels = world.labels
        self.freshness = get_freshness(world)

    @property
    def _state(self) -> AppState:
        return self._world.get_app_state(self._app)

    def read_positions(self) -> tuple[int, Iterable[CoinView]]:
        """Return the number of the app's guarded coins and escrows, and a lazy iterator of them."""
        state = self._state
        views = Views(self._world, state)
        coins = (views.make_coin_view(position.coin) for position in state.coins.values())
        escrows = starmap(views.order, state.orders.items())
        return len(state.coins) + len(state.orders), chain(coins, escrows)

    def list_recent_calls(self) -> Sequence[AppEvent]:
        """Return the last `CHART_CALLS` calls in the app's log, the oldest first."""
        rows = LoggedRows(self._world, self._state)
        return [rows[index] for index in range(len(rows))[-CHART_CALLS:]]

    def open_metrics(self) -> MetricSource:
        """Return the source of the app's metrics in the simulation."""
        return SimulatedSource(self._world, self._state)

    def build_market(self) -> Quotes:
        """Return the simulated exchange's current quotes."""
        return markets.build_market(self._world, self._state)

    def iter_recent_prices(self) -> Iterator[tuple[int | None, float | None]]:
        """Yield the heights of recent calls and the known prices after them, the newest first."""
        return markets.iter_recent_prices(self._world, self._state, CHART_CALLS)


def render_simulation_card(world: World) -> Iterator[Html]:
    """Yield the parts of a simulation's card."""
    fork = world.directory.fork
    about = "No chain, fees or proofs."
    if fork is not None:
        about = f"Forked at block {fork.height:,}. {about}"
    name = get_freshness(world).network
    yield card.heading(name, card.badge("network"), icon=card.avatar("N"), note=about)
    if fork is not None and fork.omitted:
        names = (
            abbreviate_id(world.format_token(world.directory.numbers[key])) for key in fork.omitted
        )
        hint = card.prose("`sim.app(name)` says why.")
        yield card.notice(f"The fork cannot run {format_preview(names)}.", hint)
    yield card.figures(
        card.figure("Block", f"{world.height:,}"),
        card.figure("App calls", f"{count_app_calls(world):,}"),
        network_card.render_vault_figure(sum(coin.sats for coin in world.vault)),
    )
    apps = [state.app for state in world.apps.values()]
    docstrings = {world.get_app_name(app): _get_docstring(app) for app in apps}
    yield network_card.render_apps([*map(world.get_app_name, apps)], docstrings.__getitem__)
    tokens = (world.directory.tokens[number] for number in world.tokens)
    yield network_card.render_tokens(world.labels, [t for t in tokens if not world.is_app(t)])

    def read_balance(wallet: str) -> dict[str, int]:
        owner = world.wallets[wallet]
        held = dict(world.balances.get(owner, {}))
        sats = held.pop(SATS_NUMBER, 0)
        balance = {world.format_token(token): units for token, units in held.items() if units}
        return balance if world.directory.has_unknown_sats(owner) else {**balance, "sats": sats}

    yield network_card.render_wallets(world.labels, list(world.wallets), read_balance)


def count_app_calls(world: World) -> int:
    """Return the number of calls of all apps, without their deploys."""
    deploys = sum(not state.app.is_forked for state in world.apps.values())
    return sum(state.actions for state in world.apps.values()) - deploys
