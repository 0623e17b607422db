"""A simulated wallet's calls for pools that declare `LiquidityActions`."""

from __future__ import annotations

from typing import Any

from grail.calls.user_warnings import warn
from grail.client.call_options import read_slippage
from grail.client.liquidity.arguments import split_quote
from grail.client.liquidity.calls import Position, Prices
from grail.client.liquidity.guards import check_min_out
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.quoting import list_positions, quote_request, requote
from grail.client.liquidity.results import LiquidityPositions, LiquidityQuote
from grail.client.liquidity.steps import run_now
from grail.client.liquidity.terms import ADD, COLLECT, REMOVE, Request
from grail.client.together.routes import check_deadline
from grail.display.user_input import limit
from grail.simulation.apps import SimulatedApp
from grail.simulation.arguments import Owned
from grail.simulation.liquidity import read_provider
from grail.simulation.markets import get_exchange_state
from grail.simulation.once import pay_once
from grail.simulation.options import check_ignored_options
from grail.simulation.plans import Plan
from grail.simulation.receipts import SimulatedReceipt
from grail.simulation.together import execute_plans


class LiquidityCalls(Owned):
    """The calls of a simulated liquidity provider, apart from adding and removing."""

    def liquidity(self, pool: Any) -> LiquidityPositions:
        """This wallet's positions in a pool, as `Wallet.liquidity` has them."""
        return run_now(list_positions(self._read_provider(pool)))

    def quote_add_liquidity(
        self,
        pool: Any,
        a: int | str | None = None,
        b: int | str | None = None,
        *,
        prices: Prices = None,
        position: Position = None,
    ) -> LiquidityQuote:
        """What `add_liquidity` would do now, as `Wallet.quote_add_liquidity` has it."""
        request = Request(ADD, (a, b), prices, position)
        return run_now(quote_request(self._read_provider(pool), request))

    def quote_remove_liquidity(
        self, pool: Any, shares: int | str, *, position: Position = None
    ) -> LiquidityQuote:
        """What `remove_liquidity` would do now, as `Wallet.quote_remove_liquidity` has it."""
        request = Request(REMOVE, (shares,), position=position)
        return run_now(quote_request(self._read_provider(pool), request))

    def collect_fees(
        self, pool: Any, *, position: Position = None, once: str | None = None, **options: object
    ) -> SimulatedReceipt:
        """Receive the unpaid fees of a range, as `Wallet.collect_fees` does."""
        check_ignored_options(options, "collect_fees")
        return self._send_request(pool, Request(COLLECT, position=position), once=once)

    def _read_provider(self, pool: Any) -> Provider:
        world = self.simulation.world
        state = get_exchange_state(world, world.labels.contract(pool))
        return read_provider(world, state, self.number, self._signed_balances)

    def _send_request(
        self,
        pool: Any,
        request: Request,
        *,
        slippage: int | str | None = None,
        min_out: Any = None,
        deadline: int | None = None,
        once: str | None = None,
    ) -> SimulatedReceipt:
        pool, shown = split_quote(pool, request)
        deadline, points = limit(deadline, "blocks"), read_slippage(slippage)
        world = self.simulation.world
        state = get_exchange_state(world, world.labels.contract(pool))

        def pay() -> SimulatedReceipt:
            check_deadline(world.height, deadline)
            provider = self._read_provider(pool)
            if shown is None:
                quote = run_now(quote_request(provider, request, is_seen=False))
            else:
                quote = run_now(requote(provider, shown, points))
            if min_out is not None:
                check_min_out(provider, quote.terms, min_out)
            action = SimulatedApp(self.simulation, state.app).action(quote.action)
            arguments = action.parameters.read(world, quote.arguments, {})
            plan = Plan(world, state, quote.action, arguments, self.number)
            if quote.warning:
                warn(UserWarning(quote.warning))
            execute_plans([plan], request.what)
            receipt = SimulatedReceipt(plan)
            receipt.what = request.what
            return receipt

        return pay_once(self, once, (request.what, state.app.key, (shown or request).words), pay)
