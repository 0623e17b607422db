"""`ChainVenue`: an exchange on a chain, whose quotes a keeper's thread can run."""

from __future__ import annotations

from dataclasses import replace

from grail.client.chain.exchanges.known_classes import record_handle_classes
from grail.client.chain.exchanges.markets import snapshot_market
from grail.client.chain.exchanges.routing import reads_other_apps
from grail.client.deployed_app import DeployedApp
from grail.client.exchanges.market import Quotes, Run
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.types import OutPoint


class ChainVenue:
    """A `QuoteSource` as of the last `reload`. Raises `InvalidInput` unless an exchange.

    - `outpoint`: that of the exchange's main UTXO.
    - `waiting_calls`: the unconfirmed transactions that a further call would build on.
    """

    market: Quotes
    outpoint: OutPoint
    waiting_calls: int

    def __init__(self, app: DeployedApp, pair: tuple[App, App] | None = None) -> None:
        self._app = app.inner
        self._portal = app.portal
        self._pair = pair
        self._read_at: object = None
        record_handle_classes(self._app.session, self._app)
        self.reload()

    def reload(self, *, if_changed: bool = False) -> None:
        """Read the exchange again. With `if_changed`, keep the quotes of an unchanged state."""
        self._portal.call(self._read, if_changed)

    def reload_outpoint(self) -> None:
        """Read `outpoint` and `waiting_calls` again, and keep the quotes."""
        self._portal.call(self._read_outpoint)

    async def _read_outpoint(self) -> None:
        session = self._app.session
        await session.refresh()
        main_utxo = self._app.get_chain_state().pool
        assert main_utxo is not None
        self.outpoint = main_utxo.outpoint
        self.waiting_calls = len(session.ledger.find_unconfirmed_sources([self.outpoint]))

    async def _read(self, if_changed: bool) -> None:
        await self._read_outpoint()
        moment = self.outpoint, self._app.session.ledger.height
        needs_ledger = reads_other_apps(self._app)
        if if_changed and moment == self._read_at and not needs_ledger:
            return
        market = snapshot_market(self._app)
        if self._pair is not None:
            market = market.select_pair(*self._pair)
        self.market = self._run_in_event_loop(market) if needs_ledger else market
        self._read_at = moment

    def _run_in_event_loop(self, market: Quotes) -> Quotes:
        async def run(side: int, units: int) -> Run:
            return market.run(side, units)

        return replace(market, run=lambda side, units: self._portal.call(run, side, units))

    def read_fixed_fee(self) -> None:
        """Return None, so that the agents do not fit a curve to the exchange.

        Other people's trades would soon outdate a fitted curve.
        """

    def get_rejection_reason(self, side: int, units: int) -> str:
        """Return the app's reason to reject a sale of these units, or "" if it has none."""
        try:
            self.market.sell(side, units)
        except InvalidInput as error:
            return str((error.__cause__ or error).args[0])
        return ""

    def find_idle_call(self, side: int, units: int) -> None:
        """Return None: a swap must buy something, so no call only moves the price across a gap."""

    def measure_rate_past_gap(self, side: int, units: int) -> None:
        """Return None: on a chain, no call only moves the price across a gap."""
