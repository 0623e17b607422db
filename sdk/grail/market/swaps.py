"""Recognizes the swaps among a simulation's calls, and computes their fees."""

from __future__ import annotations

from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.liquidity_actions import find_declared_liquidity
from grail.errors import InvalidInput
from grail.market.simulated import SimulatedListing
from grail.market.trade_book import ExecutedSwap
from grail.market.valuation import UNKNOWN_UNITS, PairUnits, add_units
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.rows import ACTION, FIRST_FIELD
from grail.simulation.engine.world import AppState

NO_FEE_WARNING = (
    "states no fee, so its fees are unknown. "
    'Declare it in Trades(...): fee=0.003, fee=("FIELD", 10_000) or fee="METHOD"'
)


def read_pair_flows(call: Plan, tokens: tuple[int, int]) -> tuple[int, int]:
    """Return what the sender of an exchange's call gets of two of its tokens."""
    return call.gets[call.tokens.index(tokens[0])], call.gets[call.tokens.index(tokens[1])]


def read_swap(listing: SimulatedListing, call: Plan, miners_fee: int) -> ExecutedSwap | None:
    """Return the swap that a call is about to make, or None if it is another kind of call."""
    tokens = listing.pair
    gets = read_pair_flows(call, tokens)
    for _, token, units in call.list_payments() if max(gets) <= 0 else ():
        if token in tokens and not gets[tokens.index(token)]:  # the output goes to another owner
            gets = (units, gets[1]) if token == tokens[0] else (gets[0], units)
    if gets[0] * gets[1] >= 0 or not _may_be_swap(listing, call):
        return None
    listing.refresh()
    before = listing.quotes.reserves
    after = listing.venue.read_reserves_after(call.tx)
    base = listing.base
    gain = after[base] - before[base], after[1 - base] - before[1 - base]
    # What the sender pays, and the reserves do not gain, goes to others.
    fees = add_units(_compute_fee(listing, gets), add_units(gain, gets))
    wallet = call.world.directory.owners[call.shown_sender]
    return ExecutedSwap(listing.name, wallet, gets, gain, fees, miners_fee)


def _may_be_swap(listing: SimulatedListing, call: Plan) -> bool:
    """Whether an exchange of both tokens is no change of liquidity, such as a deposit with fees."""
    if any(call.name == sale.method.name for sale in listing.venue.sales):
        return True
    return not (call.tx.minted or call.tx.burned or is_liquidity_call(call))


def is_liquidity_call(call: Plan) -> bool:
    """Whether a call's action is one of its app's `LiquidityActions`."""
    return _is_liquidity_action(call.state, call.name)


def _is_liquidity_action(state: AppState, action: str) -> bool:
    if (declared := find_declared_liquidity(state.app.latest_class)) is None:
        return False
    return action in (declared.add, declared.increase, declared.remove, declared.collect)


def has_swap_since(listing: SimulatedListing, call_count: int) -> bool:
    """Whether an exchange's log has a swap after so many calls."""
    state = listing.venue.state
    sale_actions = {sale.method.name for sale in listing.venue.sales}
    gets_column = FIRST_FIELD + len(state.pool.fields) + len(state.tokens)

    for index in range(call_count, state.actions):
        row = state.log[index]
        if row[ACTION] in sale_actions:
            return True
        shares = row[gets_column]
        base, quote = (row[gets_column + state.tokens.index(token)] for token in listing.pair)
        if base * quote < 0 and not (shares or _is_liquidity_action(state, row[ACTION])):
            return True
    return False


def _compute_fee(listing: SimulatedListing, gets: tuple[int, int]) -> PairUnits:
    venue = listing.venue
    if venue.stated_fee is None:
        listing.warnings["fee"] = NO_FEE_WARNING
        return UNKNOWN_UNITS
    paid_index = int(gets[1] < 0)
    side = paid_index ^ listing.base
    try:
        fee_in, fee_out = venue.stated_fee.compute_fee(
            venue.read_state(), venue.tokens, side, -gets[paid_index], gets[1 - paid_index]
        )
    except (InvalidInput, Refusal) as error:  # a wrong declaration must not stop the trade
        listing.warnings["fee"] = f"has unknown fees: {error.args[0]}"
        return UNKNOWN_UNITS
    return (fee_out, fee_in) if paid_index else (fee_in, fee_out)
