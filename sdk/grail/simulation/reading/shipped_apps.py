"""What a simulation shows of zkBTC and of its exchanges."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from grail.calls.missing_arguments import explain_missing_arguments
from grail.client.exchanges.prices import Prices, read_last_count
from grail.client.liquidity.chart import build_liquidity_chart
from grail.client.liquidity.steps import run_now
from grail.client.results.reserves import Reserves
from grail.client.together.routes import (
    Route,
    find_best_route,
    read_pools,
    read_route_size,
)
from grail.display.liquidity_chart import LiquidityChart
from grail.draft.app_call import NO_COIN
from grail.draft.draft import CARRIER
from grail.protocol.charms.app import App
from grail.simulation.calls.options import check_ignored_options
from grail.simulation.engine.arguments import SimulatedReader
from grail.simulation.engine.world import SATS_NUMBER, World, get_key
from grail.simulation.reading import markets
from grail.simulation.reading.history import LoggedRows
from grail.simulation.reading.liquidity import read_provider
from grail.types import TxOut
from grail.user_input.quantities import read_integer
from grail.views.loans import (
    LoansView,
    build_loans_view,
    is_bank,
    list_unused_price,
    make_not_a_bank_error,
)
from grail.views.pools import PoolView
from grail.wallet.coins import Coin


class MarketViews:
    """The calls of a simulation that read the vault and exchanges."""

    world: World
    app: Callable[..., Any]

    @property
    def zkbtc(self) -> App:
        """The token that is backed by the sats in the vault: one unit for each sat."""
        return self.world.directory.zkbtc

    def books(self) -> Reserves:
        """The supply of zkBTC, the sats in the vault, and the guarded coins of apps."""
        world = self.world
        app_sats = list[int]()
        for state in world.apps.values():
            app_sats += [c.holds[-1] for c in (state.pool, *(p.coin for p in state.coins.values()))]
            app_sats += [
                n * (token == SATS_NUMBER)
                for token, payments in state.waiting.items()
                for n in payments
            ]
        app_utxos = tuple(Coin(NO_COIN, TxOut(CARRIER + sats, b"")) for sats in app_sats)
        return Reserves(sum(coin.sats for coin in world.vault), world.vault, app_utxos, 0, 0)

    def pool(self, contract: Any) -> PoolView:
        """The present state of an exchange, with its price and quotes. Raises `InvalidInput`."""
        world = self.world
        state = markets.get_exchange_state(world, world.labels.resolve_contract(contract))
        market = markets.build_market(world, state)
        return PoolView.of(market, world.labels, markets.get_builtin_pool_state(world, state))

    def prices(self, pool: Any, last: int | None = None) -> Prices:
        """The price of an exchange after each of its actions, or after the `last` ones."""
        state = markets.get_exchange_state(self.world, self.world.labels.resolve_contract(pool))
        return markets.compute_price_history(self.world, state, read_last_count(last))

    def liquidity_chart(
        self, pool: Any, *, prices: Any = None, position: Any = None
    ) -> LiquidityChart:
        """A pool's liquidity by price. It marks the price, and a range or a position."""
        state = markets.get_exchange_state(self.world, self.world.labels.resolve_contract(pool))
        return run_now(build_liquidity_chart(read_provider(self.world, state), prices, position))

    @explain_missing_arguments
    def route(
        self,
        give: Any,
        take: Any,
        amount: int | str | None = None,
        *,
        buy: int | str | None = None,
        among: Sequence[Any] | None = None,
        **options: object,
    ) -> Route:
        """The best path of up to three exchanges, as `Connection.route` finds it."""
        check_ignored_options(options, "route")
        world = self.world
        labels = self.world.labels
        ends = (labels.resolve_token(give), labels.resolve_token(take))
        size = read_route_size(labels, ends, amount, buy)
        if among is None:
            return find_best_route([*markets.iter_markets(world)], labels, ends, size)
        states = [
            markets.get_exchange_state(world, c) for c in dict.fromkeys(read_pools(labels, among))
        ]
        pairs = (
            m for state in states for m in markets.build_market(world, state).list_pair_markets()
        )
        return find_best_route([replace(m, is_declared=True) for m in pairs], labels, ends, size)

    def loans(self, bank: Any, *prices: int) -> LoansView:
        """The loans of a lending app, and the price at which each loan is liquidated."""
        app = self.app(self.world.labels.resolve_contract(bank))
        state = self.world.apps[get_key(app.contract)]
        future_prices = [read_integer(n, "units") for n in prices]
        fields = app.state.fields
        rows = LoggedRows(self.world, state)
        if not is_bank({*fields, *state.app.outline.methods}):
            raise make_not_a_bank_error(app.name)
        feed = SimulatedReader(self.world, state.app).prices
        future_prices = [*list_unused_price(feed, fields), *future_prices]
        history = map(rows.__getitem__, range(len(rows)))
        return build_loans_view(
            app.name, fields, app.positions, history, future_prices, labels=self.world.labels
        )
