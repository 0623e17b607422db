"""The bound on price impact for the trades that an app makes for its user, as a router does.

Each callee that declares `Trades` is measured as if the user had called it, by a smaller trial of
its own action. So it does not matter what the calling app does with the output. Trades that pay
each other's output have one bound together, as the steps of a block do.

Each network plans the trials, and this module decides.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from grail.apps.pool.price_impact import TradeLoss
from grail.calls.block_hooks import is_in_automated_call
from grail.client.exchanges.sizes import (
    SMALL_TRADE_PRICE,
    QuoteFunction,
    find_trade_parameter,
    measure_declared_trade_loss,
    measure_trade_loss,
)
from grail.client.guards.chained_trades import BlockTrade, find_highest_loss
from grail.client.guards.price_limits import list_paid_tokens
from grail.client.guards.trade_limits import Quoted
from grail.contract.compiled.description import Description
from grail.display.amounts import Denominations


class CalleeTrade(NamedTuple):
    """A call that an app makes of an exchange.

    - `arguments`: its numbers by name.
    - `flows`: what the calling app gets by token; negative for what it pays.
    - `planners`: plan the exchange's action with other arguments, the quickest first.
    """

    exchange: str
    description: Description
    action: str
    arguments: Mapping[str, int]
    flows: Mapping[str, int]
    planners: Sequence[QuoteFunction]

    def measure_loss(self, tokens: Denominations) -> TradeLoss | None:
        """Return what the call loses to its price impact; None unless it is a trade."""
        if parameter := find_trade_parameter(self.description, self.action):
            return measure_declared_trade_loss(
                self.description, self.arguments, parameter, self.flows, tokens, *self.planners
            )
        return measure_trade_loss(self.arguments, self.flows, tokens, *self.planners)


def is_exempt_from_bound(quote: Quoted, callee_count: int) -> bool:
    """Whether the app's trades may lose any amount, because the call must not be held up.

    Nobody is there to accept a loss for a keeper or a market. And a call that costs its sender only
    the fee, such as a liquidation, trades other people's money within the app's own rules.
    """
    if is_in_automated_call():
        return True

    gets = {token: units for (holder, token), units in quote.own.items() if not holder}
    pays_tokens = bool(list_paid_tokens(gets, 1 + callee_count))
    # An exit pays with a coin or with an entry in a map, and a borrower with a debt.
    return not (pays_tokens or quote.uses_own_position)


def measure_callee_loss(trades: Sequence[CalleeTrade], tokens: Denominations) -> TradeLoss | None:
    """Return the highest loss among a call's trades, with those of the trades that pay for it."""
    steps = [
        BlockTrade(range(index, index + 1), trade.measure_loss(tokens))
        for index, trade in enumerate(trades)
    ]
    highest = find_highest_loss([trade.flows for trade in trades], steps, at_least={})
    if highest is None:
        return None

    # Users filter the warning by "this trade is large", as the manual shows.
    exchanges = " then ".join(trades[index].exchange for index in sorted(highest.steps))
    return replace(highest.loss, reference=f"{SMALL_TRADE_PRICE}, which trades at {exchanges}")
