"""Reads an app on a chain for its card, from what the session has in memory."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice

from grail.client.app_coins import CoinView
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.main_versions import iter_main_versions
from grail.client.chain.apps.outdated_handles import explain_outdated
from grail.client.chain.exchanges.markets import build_current_market
from grail.client.chain.exchanges.price_history import PastPrices
from grail.client.chain.history_reader import iter_actions_at
from grail.client.chain.metrics.chain_source import ChainSource
from grail.client.exchanges.market import Quotes
from grail.client.metrics.source import MetricSource
from grail.client.results.app_card import CHART_CALLS
from grail.client.results.app_history import AppEvent
from grail.client.results.freshness import Freshness
from grail.protocol.charms.state import kind_of

CHART_PRICES = 12
"""Number of the recent calls that get a price. Each price runs the app's circuits many times."""


class ChainApp:
    """The `AppSource` of an app on a chain."""

    max_work = 2_000_000_000

    def __init__(self, app: AsyncDeployedApp, freshness: Freshness) -> None:
        self._app = app
        self.name = app.name
        self.docstring = app.session.known_apps.get_docstring(app.contract.vk)
        self.outdated = explain_outdated(app)
        self.contract = app.contract
        self.description = app.description
        self.labels = app.labels
        self.freshness = freshness

    def read_state(self) -> CoinView:
        """Return the main UTXO as of the session's last refresh."""
        return self._app.get_known_state()

    def read_positions(self) -> tuple[int, Iterable[CoinView]]:
        """Return the number of guarded coins and open escrows, and a lazy iterator of them."""
        app = self._app
        decoder = app.make_decoder(app.get_chain_state())
        nft = app.contract.nft
        coins = [coin for coin in app.list_guarded_coins() if kind_of(coin.charms[nft])]
        escrows = app.get_open_escrows().values()
        views = chain(map(decoder.decode_coin, coins), map(decoder.decode_escrow, escrows))
        return len(coins) + len(escrows), views

    def list_recent_calls(self) -> Sequence[AppEvent]:
        """Return up to `CHART_CALLS` calls, the oldest first."""
        versions = islice(iter_main_versions(self._app), CHART_CALLS)
        return list(iter_actions_at(self._app, versions))[::-1]

    def open_metrics(self) -> MetricSource:
        """Return the source of the app's metrics."""
        return ChainSource(self._app)

    def build_market(self) -> Quotes:
        """Return the exchange as it is now."""
        return build_current_market(self._app)

    def iter_recent_prices(self) -> Iterator[tuple[int | None, float | None]]:
        """Yield heights and known prices for up to `CHART_PRICES` calls, the newest first."""
        calls = self.list_recent_calls()
        if len(calls) > CHART_PRICES:
            step = (len(calls) - 1) / (CHART_PRICES - 1)
            calls = [calls[round(index * step)] for index in range(CHART_PRICES)]
        prices = PastPrices(self._app, only_known=True)
        for call in reversed(calls):
            yield call.height, prices.find_after(call)
