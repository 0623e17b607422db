"""`Venue`: a simulated exchange whose quotes are cheap, since they take no snapshot of it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, NoReturn

from grail.client.exchanges.class_trades import snapshot_map
from grail.client.exchanges.declarations import ExchangeState, find_stated_fee, find_stated_reserves
from grail.client.exchanges.market import COARSE_UNITS, Fill, Quotes, Run, get_pair_sales
from grail.client.prices.trades import NO_TRADE_PRICES, takes_prices
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.execution.plain.app import NO_SENDER
from grail.contract.execution.plain.call import PlainCall
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.refusal import Refusal
from grail.errors import GrailError, InvalidInput, Unsatisfied
from grail.market.arbitrageur import MarginalRate
from grail.market.pure_helpers import cache_pure_helpers
from grail.protocol.charms.app import Contract, script_fe
from grail.simulation.engine.log import Log
from grail.simulation.engine.plans import Plan, collect_effects
from grail.simulation.engine.prices import mark_as_standing
from grail.simulation.engine.world import World, make_simulated_script
from grail.simulation.reading.markets import (
    build_market,
    get_exchange_state,
    read_exchange_state,
    sign_trade_prices,
)

TRADER = script_fe(make_simulated_script("the-market"))
"""The sender of `Venue.execute_trade`, who needs no balance."""

MAX_IDLE_CALLS = 20
"""Maximum number of calls in a row that only move an exchange's state, as across a gap."""


class _Quoted(Plan):
    """A call that prints nothing. As a `Run.then`, it waits for `Venue.plan_trade`."""

    def show(self) -> None:
        """Do nothing."""

    def __call__(self) -> NoReturn:
        raise NotImplementedError("trade on a copy of the venue")


class Trade(NamedTuple):
    """A trade that was made.

    `to_others` has the units of each token that left the reserves for
    third parties, whether they are paid now or later.
    """

    side: int
    quoted: Fill
    paid: int
    taken: int
    before: tuple[int, int]
    to_others: tuple[int, int]


def copy_without_history(world: World) -> World:
    """Return a copy of a world that lacks what only a replay and an undo need."""
    clone = world.copy()
    clone.steps = Log()
    clone.count = 0
    clone.done = {}
    _drop_logs(clone)
    return clone


def _drop_logs(world: World) -> None:
    for state in world.apps.values():
        state.log = Log()
        state.actions = 0


class Venue:
    """An exchange in `world`. `market` quotes it, and holds until the next change.

    The market's `reserves` are those that the class declares, or else all holdings.
    """

    def __init__(
        self,
        world: World,
        contract: Contract,
        index: int = 0,
        functions: Mapping[str, Callable[..., Any]] | None = None,
    ) -> None:
        self.world = world
        self.state = get_exchange_state(world, contract)
        self.market = build_market(world, self.state, index=index)
        self._index = index
        self.name, fields = self.market.name, self.state.pool.fields
        self.sales = get_pair_sales(self.state.app.outline, self.name, index)
        self.tokens = [fields[sale.field] for sale in self.sales]
        self._token_indices = [self.state.tokens.index(token, 1) for token in self.tokens]
        self.stated_reserves = find_stated_reserves(self.state.app.plain, self.name)
        self.stated_fee = find_stated_fee(self.state.app.plain, self.name)
        source = self.market.source
        has_price = source is not None and self.market.declared_price is not None
        self._read_price = source.read_price if source is not None and has_price else None
        self._all_tokens = [token.fe for token in self.market.tokens]
        self._calls = []
        for sale, token, other in zip(self.sales, self.tokens, self.tokens[::-1], strict=True):
            values_by_name = sale.build_arguments(token, 0, other)
            names = [*sale.method.parameters]
            arguments: list[Any] = [values_by_name.get(name) for name in names]
            self._calls.append((sale.method.name, arguments, names.index(sale.amount)))
        self._takes_prices = takes_prices([self.sales])
        self._signed_at: object = None
        self._prices = NO_TRADE_PRICES
        self._functions = functions or self._build_cached_functions()
        self._rebuild_market()

    def _build_cached_functions(self) -> Mapping[str, Callable[..., Any]]:
        app = self.state.app.plain
        actions = {sale.method.name for sale in self.sales}
        return {name: cache_pure_helpers(app.methods[name].function, app.code) for name in actions}

    def copy(self) -> Venue:
        """Return a venue for trades that must leave no trace."""
        world = copy_without_history(self.world)
        return Venue(world, self.market.contract, self._index, self._functions)

    def read_state(self) -> ExchangeState:
        """Return the state on which the class computes its fee and its reserves."""
        return read_exchange_state(self.world, self.state, TRADER)

    def read_state_after(self, tx: PlainCall) -> ExchangeState:
        """Return the state that a call would leave."""
        maps = [*map(snapshot_map, self.state.maps, map(get_map_writes, tx.maps))]
        return self.read_state()._replace(main_utxo=tx.main_utxo_after, maps=maps)

    def read_fixed_fee(self) -> float | None:
        """Return the stated fee as a share; None if it is absent, a method, or cannot be read."""
        if self.stated_fee is None or self.stated_fee.is_method:
            return None
        try:
            return float(self.stated_fee.read_share(self.read_state()))
        except Refusal:  # the exchange is paused
            return None

    def read_declared_price(self, after: Fill | None = None) -> float | None:
        """Return the price that the class declares, now or after a trade; None if it has none."""
        if self._read_price is None:
            return None
        if after is None:
            return self._read_price(self.read_state())
        return self._read_price(self.read_state_after(get_quoted_plan(after).tx))

    def read_reserves_after(self, tx: PlainCall) -> tuple[int, int]:
        """Return the reserves that a call would leave."""
        if self.stated_reserves is None:
            first, second = self._token_indices
            return tx.main_utxo_after.holds[first], tx.main_utxo_after.holds[second]
        declared = self.stated_reserves.read_reserves(self.read_state_after(tx), self._all_tokens)
        return declared[self.tokens[0]], declared[self.tokens[1]]

    def reload(self, world: World) -> None:
        """Continue in a world that other code has changed, or has replaced by an undo."""
        old_app = self.state.app
        self.world = world
        self.state = get_exchange_state(world, self.market.contract)
        if self.state.app is not old_app:
            self._functions = self._build_cached_functions()
        self._rebuild_market()

    @property
    def may_change_with_height(self) -> bool:
        """Whether a quote of `market` has read the height, a signed price or another app."""
        return self._reads_height or bool(self.state.waiting)

    def mine(self, *, keep_history: bool = False) -> None:
        """Let a block pass. Quotes that have not read the height stay valid."""
        self.world.height += 1
        if self.state.actions > 1_000 and not keep_history:
            _drop_logs(self.world)
        if self._reads_height:
            self._rebuild_market()

    def get_rejection_reason(self, side: int, units: int) -> str:
        """Return the app's reason to reject a trade, with its line; "" if it has none."""
        try:
            self._simulate_swap(side, units)
        except Unsatisfied as exc:
            return str(exc.args[0])
        except GrailError:
            pass
        return self._prices.describe_problem()

    def find_idle_call(self, side: int, units: int) -> Fill | None:
        """Return the call for an offer if it only moves the price across a gap, else None."""
        fill = self.market.try_sell(side, units) or self._quote_idle_call(side, units)
        return fill if fill and fill.taken < COARSE_UNITS and 2 * fill.paid <= units else None

    def measure_rate_past_gap(self, side: int, units: int) -> MarginalRate | None:
        """Return the rate after the idle calls that cross a gap, or None if they lead to no rate.

        The calls run on a copy of the venue. The rate is 0 if the app accepts the call and does
        nothing at all.
        """
        venue = self
        for count in range(MAX_IDLE_CALLS):
            if (call := venue.find_idle_call(side, units)) is None:
                rate = float(venue.market.compute_rate(side)) if count else 0
                return MarginalRate(rate, idle_calls=count) if rate else None
            if not call.paid and not venue.changes_state(call):
                return MarginalRate(0)
            if not count:
                venue = venue.copy()
                call = venue.find_idle_call(side, units) or call
            venue.execute_trade(side, call)
        return None

    def _quote_idle_call(self, side: int, units: int) -> Fill | None:
        """The call for this offer, if the app takes at most half of it and gives nothing."""
        try:
            run = self._simulate_swap(side, units)
        except GrailError:
            return None
        amount_in = -run.gets[side]
        is_free = not (run.sats or run.takes_more or run.gets[1 - side])
        return Fill(units, amount_in, 0, run) if is_free and 0 <= 2 * amount_in <= units else None

    def changes_state(self, fill: Fill) -> bool:
        """Whether a call changes more than the app's clock."""
        tx = get_quoted_plan(fill).tx
        names = self.state.app.plain.main_kind.names
        fields = zip(names, self.state.pool.fields, tx.main_utxo_after.fields, strict=True)
        return any(a != b for name, a, b in fields if name != "last_block") or any(
            map(get_map_writes, tx.maps)
        )

    def plan_trade(self, side: int, quote: Fill, sender: int, *, show_prints: bool) -> Plan:
        """Return a sender's call for a trade that was quoted in this state.

        Raises `InvalidInput` if the app treats the sender worse than it has quoted.
        """
        plan = get_quoted_plan(quote)
        if plan.tx.reads_sender or plan.others or plan.called or plan.coins:
            plan = get_quoted_plan(quote._replace(run=self._rerun_as(sender, side, quote)))
        plan.sender = sender
        plan.height = self.world.height  # a quote that has not read the height may be older
        if show_prints and self.state.app.plain.code.has_looks:
            Plan(self.world, self.state, plan.name, plan.arguments, sender)
        return plan

    def execute_trade(self, side: int, quote: Fill, *, show_prints: bool = False) -> Trade:
        """Apply a trade to the app alone, which suits only a private copy of a simulation.

        Raises as `plan_trade` does.
        """
        plan = self.plan_trade(side, quote, TRADER, show_prints=show_prints)
        old_reserves = self.market.reserves
        for effect, arguments in collect_effects([plan]):
            effect(*arguments)
        self._rebuild_market()
        gets = [plan.gets[index] for index in self._token_indices]
        new_reserves = self.market.reserves
        to_others = (
            old_reserves[0] - gets[0] - new_reserves[0],
            old_reserves[1] - gets[1] - new_reserves[1],
        )
        return Trade(side, quote, -gets[side], gets[1 - side], old_reserves, to_others)

    def _rerun_as(self, sender: int, side: int, quote: Fill) -> Run:
        message = f"{self.name} pays the simulated trader less than it quotes"
        hint = "one wallet makes all trades, so a price must not depend on the sender's history"
        try:
            run = self._simulate_swap(side, quote.offered, sender)
        except Unsatisfied as exc:
            raise InvalidInput(f"{message}: {exc.args[0]}", hint=hint) from exc
        if (amount_out := run.gets[1 - side]) < quote.taken or -run.gets[side] > quote.offered:
            raise InvalidInput(
                f"{message}: got {amount_out:,}, expected {quote.taken:,}", hint=hint
            )
        return run

    def _rebuild_market(self) -> None:
        old = self.market
        holds = self.state.pool.holds
        first, second = self._token_indices
        reserves = holds[first], holds[second]
        self._reads_height = self.state.app.plain.uses_others or self._takes_prices
        if self._takes_prices:
            self._renew_prices()
        if self.stated_reserves is not None:
            declared = self.stated_reserves.read_reserves(self.read_state(), self._all_tokens)
            reserves = declared[self.tokens[0]], declared[self.tokens[1]]
            self._reads_height = True  # `before` or the declared method may read it
        self._other_holdings = holds[first] - reserves[0], holds[second] - reserves[1]
        self.market = Quotes(
            old.contract,
            old.name,
            old.pair,
            old.names,
            reserves,
            old.shares,
            self._simulate_swap,
            denominations=old.denominations,
        )

    def _renew_prices(self) -> None:
        """Sign the standing prices again after a block, a `set_price` or a revert."""
        world = self.world
        changes = world.prices.get(self.state.app.key)
        moment = world, world.height, changes, len(changes or ())
        if moment != self._signed_at:
            self._prices = sign_trade_prices(world, self.state.app)
            self._signed_at = moment

    def _simulate_swap(self, side: int, units: int, sender: int = NO_SENDER) -> Run:
        name, arguments, amount_index = self._calls[side]
        first, second = self._token_indices
        arguments = [*arguments]
        arguments[amount_index] = units
        if self._takes_prices:
            sale = self.sales[side]
            signed = mark_as_standing(self._prices.get(sale))
            arguments = [*map(signed.get, sale.method.parameters, arguments)]
        had_read, self._reads_height = self._reads_height, True  # a refusal may have read it
        function = self._functions[name]
        plan = _Quoted(
            self.world, self.state, name, arguments, sender, show_prints=False, substitute=function
        )
        self._reads_height = had_read or getattr(plan.tx, "reads_height", True)
        gets = plan.gets
        holds = plan.tx.main_utxo_after.holds
        other_deltas = gets[:-1]
        other_deltas[first] = other_deltas[second] = 0
        return Run(
            (gets[first], gets[second]),
            # These only size trial trades, which is not worth a run of the declaration.
            (holds[first] - self._other_holdings[0], holds[second] - self._other_holdings[1]),
            plan,
            max(-gets[-1], 0),
            CARRIER * (len(plan.coins) + len(plan.others)),
            min(other_deltas) < 0,
        )


def get_quoted_plan(fill: Fill) -> Plan:
    """Return the call that has given one of a venue's quotes."""
    plan: Any = fill.run.then
    assert isinstance(plan, _Quoted)
    return plan
