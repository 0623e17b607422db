"""Reads from a chain the price of an exchange after each of its actions."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from weakref import WeakKeyDictionary

from anyio.lowlevel import checkpoint

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.main_versions import (
    MainVersion,
    find_main_version,
    iter_main_versions,
    load_main_version,
    rewind_app,
)
from grail.client.chain.exchanges.markets import (
    build_current_market,
    build_market_at,
    sign_trade_prices,
)
from grail.client.chain.history_reader import read_app_history
from grail.client.chain.metrics.chain_source import find_call_height
from grail.client.exchanges.market import Run, list_trading_pairs
from grail.client.exchanges.prices import PricePoint, Prices
from grail.client.prices.records import find_prices_at
from grail.client.prices.trades import TradePrices, takes_prices
from grail.client.results.app_history import AppEvent
from grail.draft.app_call import AppOnChain
from grail.errors import GrailError
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.stages import TxStage
from grail.runtime.lru import Bounded
from grail.types import Txid

_price_caches: WeakKeyDictionary[Session, Bounded[object, tuple[float | None]]] = (
    WeakKeyDictionary()
)


async def fetch_price_history(app: AsyncDeployedApp, max_rows: int | None = None) -> Prices:
    """A price for each row of the app's history. Raises `InvalidInput` unless an exchange."""
    return await compute_prices(app, await read_app_history(app, max_rows))


async def compute_prices(
    app: AsyncDeployedApp, events: Iterable[AppEvent], *, only_known: bool = False
) -> Prices:
    """As `fetch_price_history`, for rows that the caller has read.

    A price may depend on other apps, such as an oracle, and by default uses their present states.
    With `only_known`, it uses their states in the action's stage, and is None without them.
    A signed price is always the one that stood at the action.
    """
    points = []
    market = build_current_market(app)
    past_prices = PastPrices(app, only_known=only_known)
    for event in events:
        price = past_prices.find_after(event)
        points.append(PricePoint(event.height, event.action, price))
        await checkpoint()
    is_declared = market.declared_price is not None
    return Prices(points, market.names, app.labels.denominations, is_declared=is_declared)


class PastPrices:
    """Finds single prices of `compute_prices`, for one view of the history."""

    def __init__(self, app: AsyncDeployedApp, *, only_known: bool) -> None:
        self._app = app
        self._only_known = only_known
        self._takes_prices = takes_prices(list_trading_pairs(app.description, app.name))

    def find_after(self, event: AppEvent) -> float | None:
        """Return the price after an action, from the session's cache if it is there."""
        session = self._app.session
        contract = self._app.contract
        cache = _price_caches.setdefault(session, Bounded(10_000))
        height = event.height or -session.ledger.height
        has_class = contract in session.known_apps.exchange_classes  # it may declare the price
        key = contract, event.txid, event.stage, height, self._only_known, has_class
        if (entry := cache.get(key)) is None:
            entry = (self._compute_after(event),)
            cache.put(key, entry)
        return entry[0]

    def _compute_after(self, event: AppEvent) -> float | None:
        app = self._app
        session = app.session
        version = load_main_version(session.ledger, app.contract, event.txid, event.stage)
        if version is None:
            return None
        stage = version.stage
        chain = _rewind_to_block(session, app.get_chain_state(), version)
        with suppress(GrailError):
            prices = self._sign_past_prices(chain, stage) if self._takes_prices else None
            if self._only_known:
                return _compute_known_price(app, chain, stage, prices)
            return build_market_at(app, chain, prices=prices).price
        return None

    @cached_property
    def _state_numbers(self) -> dict[tuple[Txid, int], int]:
        stages = [version.stage for version in iter_main_versions(self._app)]
        return {(stage.txid, stage.index): n for n, stage in enumerate(reversed(stages), 1)}

    def _sign_past_prices(self, chain: AppOnChain, stage: TxStage) -> TradePrices:
        """Sign the prices that stood at an action. None stood, if this machine has no record."""
        ledger = self._app.session.ledger
        number = self._state_numbers.get((stage.txid, stage.index))
        changes = () if number is None else self._app.reader.prices.list_changes()
        past = find_prices_at(changes, number or 0, find_call_height(ledger, stage))
        return sign_trade_prices(self._app, chain, past)


def _compute_known_price(
    app: AsyncDeployedApp, chain: AppOnChain, stage: TxStage, prices: TradePrices | None
) -> float | None:
    """Return the price, unless a trial trade uses an app whose state at that time is unknown."""
    known_apps = {app.contract}
    used_apps = set[Contract]()

    def rewind_peers(parent: AppOnChain) -> AppOnChain:
        peers = dict(parent.peers)
        for index, peer in parent.peers.items():
            if peer.pool is not None and (version := find_main_version(stage, peer.contract)):
                peers[index] = rewind_peers(_rewind_to_block(app.session, peer, version))
                known_apps.add(peer.contract)
        return replace(parent, peers=peers, waiting=())

    market = build_market_at(app, rewind_peers(chain), prices=prices)

    def run_trade(side: int, units: int) -> Run:
        run = market.run(side, units)
        used_apps.update(run.read, run.called)
        return run

    price = replace(market, run=run_trade).price
    return price if used_apps <= known_apps else None


def _rewind_to_block(session: Session, chain: AppOnChain, version: MainVersion) -> AppOnChain:
    """As `rewind_app`, and also at the height after the version's block."""
    if (height := session.ledger.get_confirmation_height(version.txid)) is not None:
        chain = replace(chain, context=replace(chain.context, height=height + 1))
    return rewind_app(session, chain, version)
