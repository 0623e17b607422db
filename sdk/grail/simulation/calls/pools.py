"""The calls of a simulated wallet for pools and other exchanges, and `together`."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from grail.apps.pool.rules import DEFAULT_FEE, Pool
from grail.client.arguments.call_options import SendOptions
from grail.client.exchanges.paths import build_hops
from grail.client.exchanges.swap_order import read_swap_order
from grail.client.guards.build_guards import Build, check_build
from grail.client.guards.repeats import check_repeated_swap
from grail.client.together.block import AtLeast, read_total_limits
from grail.client.together.checks import check_path_fits_one_swap
from grail.draft.fee_limit import FeeLimit
from grail.payments.receipt import Opened
from grail.simulation.calls.liquidity import LiquidityCalls
from grail.simulation.calls.options import check_ignored_options
from grail.simulation.calls.swap_receipt import SimulatedSwap
from grail.simulation.calls.together import SimulatedTogether, execute_plans
from grail.simulation.calls.whole_balance import resolve_units, warn_of_untaken
from grail.simulation.engine.once import find_earlier_identity, pay_once, stamp_fee
from grail.simulation.guards.callee_outputs import check_callee_outputs
from grail.simulation.reading.markets import (
    build_market,
    get_exchange_state,
    plan_quoted_trade,
)
from grail.simulation.receipts import SimulatedPayment
from grail.user_input.basis_points import read_basis_points
from grail.user_input.quantities import MAX
from grail.wallet.amount_reader import read_units


class SimulatedOpened(SimulatedPayment, Opened):
    """The receipt for a new pool."""


class PoolCalls(LiquidityCalls):
    """The calls of a simulated wallet that trade, or that use several apps."""

    name: str
    deploy: Callable[..., Any]

    def create_pool(
        self,
        asset_a: Any,
        a: int | str,
        asset_b: Any,
        b: int | str,
        *,
        fee: int | str = DEFAULT_FEE,
        name: str | None = None,
        once: str | None = None,
        **options: object,
    ) -> SimulatedOpened:
        """Open a pool with reserves of two tokens, as `Wallet.create_pool` does."""
        check_ignored_options(options, "create_pool")
        world = self.simulation.world
        first = world.labels.resolve_token(asset_a)
        second = world.labels.resolve_token(asset_b)
        a = read_units(world.labels, a, first)
        b = read_units(world.labels, b, second)
        fee = read_basis_points(fee, "fee")

        def pay() -> SimulatedOpened:
            app = self.deploy(Pool, asset_a=first, asset_b=second, fee=fee, a=a, b=b, name=name)
            pool = replace(app.contract, name=name or "")
            return SimulatedOpened(
                "pool creation", f"{self.name} opens {name or Pool.__name__}", pool=pool
            )

        return pay_once(self, once, ("pool creation", first, a, second, b, fee, name), pay)

    def swap(
        self,
        pool: Any,
        give: Any = None,
        amount: int | str | None = None,
        *,
        get: Any = None,
        min_out: int | str | None = None,
        buy: int | str | None = None,
        max_in: int | str | None = None,
        slippage: int | str | None = None,
        deadline: int | None = None,
        once: str | None = None,
        **options: object,
    ) -> SimulatedSwap:
        """Swap at an exchange, or along a path of exchanges, as `Wallet.swap` does."""
        if options:
            check_ignored_options(options, "swap")
        world = self.simulation.world
        order = read_swap_order(
            world.labels,
            pool,
            give,
            amount,
            buy,
            min_out,
            max_in,
            deadline,
            get,
            slippage,
        )
        states = [get_exchange_state(world, contract) for contract in order.pools]

        def pay() -> SimulatedSwap:
            nonlocal order
            if order.is_max:
                order = replace(order, size=resolve_units(self, MAX, order.give.fe))
            markets = [build_market(world, state, self.number) for state in states]
            if len(markets) > 1:
                check_path_fits_one_swap(markets)
            quote = order.quote(markets, world.height)
            names = quote.names
            if order.shown is not None and order.bound is None:
                expected, actual = (
                    order.make_expected_result(route_quote, names)
                    for route_quote in (order.shown, quote)
                )
                build = Build(label="swap", labels=world.labels, quote=actual)
                check_build(build, order.make_limits(FeeLimit(None), expected))
            if order.is_max:
                warn_of_untaken(self, order.size - quote.paid, order.give.fe)
            plans = [
                plan_quoted_trade(world, *state_and_fill)
                for state_and_fill in zip(states, quote.fills, strict=True)
            ]
            check_callee_outputs(plans, "swap", options.get("fee_limit"))
            return SimulatedSwap(
                **execute_plans(plans, "swap"),
                _offered=0 if order.buying else order.size,
                amount_in=quote.paid,
                amount_out=quote.taken,
                names=(names[0], names[-1]),
                overtaken=order.list_superseded_outputs([quote]),
                market=quote.hops[0].market if len(markets) == 1 else None,
            )

        if once is None:
            return (
                pay_once(self, None, None, pay)
                if self.simulation.hooks
                else stamp_fee(world, pay())
            )
        keys = [state.app.key for state in states]
        path = build_hops([build_market(world, state) for state in states], order.give, order.gets)
        takes = [hop.take for hop in path if hop.market.siblings]
        identity = "swap", keys, order.give, order.written_size, order.buying, *takes
        # The keys in older pickles do not say whether a swap was direct.
        if find_earlier_identity(self, once) != identity:
            identity = *identity, order.is_direct and not takes
        receipt = pay_once(self, once, identity, pay)
        check_repeated_swap(order, receipt, world.labels)
        return receipt

    def together(
        self,
        *,
        at_least: AtLeast | None = None,
        slippage: int | str | None = None,
        once: str | None = None,
        **options: object,
    ) -> Any:
        """Use several apps in one transaction, as `Wallet.together` does."""
        check_ignored_options(options, "together")
        fee_limit = SendOptions.read(once, fee_limit=options.get("fee_limit")).fee_limit
        limits = read_total_limits(self.simulation.world.labels, at_least, slippage, fee_limit)
        return SimulatedTogether(self, limits, once)
