"""Finds a call or an order whose price impact is large for its app, by a smaller trial."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress

from grail.apps.pool.price_impact import TradeLoss, is_loss_too_high
from grail.apps.pool.stated_limits import (
    check_minimum_scale,
    format_limit,
    make_limit_warning,
    warn_of_low_minimum,
)
from grail.calls.user_warnings import warn
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.compiled.description import Description
from grail.contract.compiled.description_checks.sales import resolve_pairs
from grail.display import format_amount
from grail.display.amounts import Denomination, Denominations
from grail.errors import GrailError, InvalidInput, Unsatisfied

MUCH = 50_000
"""Sats in an order above which the user is warned, since whoever fills the order keeps them."""

MAX_PRICE_RATIO = 4
"""The factor between a deposit's price and the app's above which the user is warned.

At this factor, a provider to a constant product loses a fifth of what he pays in.
"""

MIN_TRIAL_UNITS = 1_000
"""A trial trade of fewer units is too coarse to show a price."""

SMALL_TRADE_PRICE = "the price for small amounts: this trade is large for this app"

QuoteFunction = Callable[[dict[str, int]], Mapping[str, int]]
"""Plans the call with other arguments, and returns what its sender gets."""


def add_payouts(
    flows: Mapping[str, int], payouts: Mapping[str, Mapping[str, int]]
) -> dict[str, int]:
    """Return a sender's `flows`. If the sender gets nothing, add what other receivers get.

    A payout in a token that the sender pays is a fee or a transfer, and not a trade's output.
    """
    if any(units > 0 for units in flows.values()):
        return dict(flows)
    outputs = Counter[str]()
    for amounts in payouts.values():
        outputs.update({token: units for token, units in amounts.items() if not flows.get(token)})
    if not +outputs:
        return dict(flows)
    # The sender also pays the sats that carry the receivers' outputs.
    carriers = CARRIER * sum(map(len, payouts.values()))
    paid = {name: units for name, units in flows.items() if name != "sats" or -units > carriers}
    return {**paid, **+outputs}


def measure_trade_loss(
    arguments: Mapping[str, int],
    flows: Mapping[str, int],
    tokens: Denominations,
    *planners: QuoteFunction,
) -> TradeLoss | None:
    """Return what a trade loses against the price of a hundredth of it; None for other calls.

    `arguments` has the call's arguments by name, and `flows` what its sender gets by token.

    The trade's size is the argument that equals what the sender pays or gets, or else the one whose
    name has "amount". A quick plan may come first: if it shows a fair price, no other is made.
    """
    trade = sorted((units, token) for token, units in flows.items())
    if [units > 0 for units, _ in trade] != [False, True]:
        return None
    (flow_in, token_in), (amount_out, token_out) = trade
    size_parameters = [
        name
        for size in (-flow_in, amount_out)
        for name, units in arguments.items()
        if units == size
    ]
    size_parameters += [name for name in arguments if "amount" in name]
    if not size_parameters or arguments[size_parameters[0]] < 100:
        return None
    reduced_arguments = {**arguments, size_parameters[0]: arguments[size_parameters[0]] // 100}
    pair = tokens.get_pair(token_in, token_out)
    loss = None
    for plan in planners:
        loss = None
        with suppress(GrailError):  # the app may refuse such a small amount
            small_flows = plan(reduced_arguments)
            small_trade = -small_flows.get(token_in, 0), small_flows.get(token_out, 0)
            loss = _compare_with_small_trade(-flow_in, amount_out, small_trade, pair)
            if loss is None or not is_loss_too_high(loss.basis_points):
                break
            if (
                small_trade[1]
                == amount_out
                == plan({**arguments, size_parameters[0]: 1}).get(token_out)
            ):
                return None  # a fixed reward has no price
    return loss


def is_purchase(arguments: Mapping[str, int], flows: Mapping[str, int]) -> bool:
    """Whether a call's arguments fix its one output, and leave its payment to the price."""
    outputs = [units for units in flows.values() if units > 0]
    numbers = set(arguments.values())
    fixes_payment = any(-units in numbers for units in flows.values() if units < 0)
    return len(outputs) == 1 and outputs[0] in numbers and not fixes_payment


def find_trade_parameter(app: Description, action: str) -> str:
    """Return the name of an action's amount, if the app's `Trades` names that action; else ""."""
    pairs = [] if app.trades is None else resolve_pairs(app, app.trades)
    sales = (sale for pair in pairs for sale in pair)
    return next((sale.amount for sale in sales if sale.method.name == action), "")


def measure_declared_trade_loss(
    exchange: Description,
    arguments: Mapping[str, int],
    parameter: str,
    flows: Mapping[str, int],
    tokens: Denominations,
    *planners: QuoteFunction,
) -> TradeLoss | None:
    """As `measure_trade_loss`, for an exchange's action whose size is its `parameter`.

    It also measures trades of few units. Their rounding counts in favor of the trade.
    """
    trade = sorted((units, name) for name, units in flows.items() if name != "sats")
    if len(trade) < 2 or not trade[0][0] < 0 < trade[-1][0]:
        return None
    (flow_in, token_in), (amount_out, token_out) = trade[0], trade[-1]

    def measure_fair_output(plan: QuoteFunction) -> int | None:
        estimates = []
        for divisor in (100, 10):  # a hundredth may be too coarse, or below the app's minimum
            with suppress(GrailError):
                small = plan({**arguments, parameter: max(-flow_in // divisor, 1)})
                small_in, small_out = -small.get(token_in, 0), small.get(token_out, 0)
                is_precise = min(small_in, small_out) >= MIN_TRIAL_UNITS
                if small_in > 0:
                    estimates.append(small_out * -flow_in // (small_in + (not is_precise)))
                if is_precise:
                    break
        return max(estimates, default=None)

    pair = tokens.get_pair(token_in, token_out)

    def measure_against_tiny_trade(plan: QuoteFunction) -> TradeLoss | None:
        # This size gives about twice `MIN_TRIAL_UNITS` of the dearer token.
        size = -flow_in * 2 * MIN_TRIAL_UNITS // min(-flow_in, amount_out)
        if size >= -flow_in // 100:
            return None
        try:
            tiny = plan({**arguments, parameter: size})
        except GrailError:
            return None
        tiny_trade = -tiny.get(token_in, 0), tiny.get(token_out, 0)
        return _compare_with_small_trade(-flow_in, amount_out, tiny_trade, pair)

    # Positions in coins or maps may be ranges. If little lies at the price, even a hundredth of the
    # trade crosses the gap behind it, and shows no loss.
    may_have_gaps = len(exchange.coins) > 1 or bool(exchange.maps)

    loss = None
    for plan in planners:
        loss = None
        if (fair := measure_fair_output(plan)) is None:
            continue
        loss = TradeLoss(-flow_in, amount_out, fair, pair, SMALL_TRADE_PRICE)
        if may_have_gaps and not is_loss_too_high(loss.basis_points):
            gap_loss = measure_against_tiny_trade(plan)
            if gap_loss is not None and is_loss_too_high(gap_loss.basis_points):
                loss = gap_loss
        if not is_loss_too_high(loss.basis_points):
            break
    return loss


def _compare_with_small_trade(
    amount_in: int,
    amount_out: int,
    small_trade: tuple[int, int],
    tokens: tuple[Denomination, Denomination],
) -> TradeLoss | None:
    """Return a trade's loss, unless `small_trade` is too coarse to show the price."""
    if min(small_trade) < MIN_TRIAL_UNITS:
        return None
    fair = small_trade[1] * amount_in // small_trade[0]
    return TradeLoss(amount_in, amount_out, fair, tokens, SMALL_TRADE_PRICE)


def format_lopsided_deposit_warning(
    arguments: Mapping[str, int], flows: Mapping[str, int], tokens: Denominations
) -> str:
    """Return a warning if a deposit takes a far smaller part of one offer than of the other."""
    payments = [(-units, token) for token, units in flows.items() if units <= 0]
    if (len(payments), len(flows)) != (2, 3):
        return ""
    offers = sorted(units for name, units in arguments.items() if "amount" in name)
    if len(offers) != 2:
        return ""
    # The names do not say which token an offer is for. This pairing is the least lopsided one.
    pairs = zip(sorted(payments), offers, strict=True)
    low_ratio, high_ratio = sorted(units / max(offer, 1) for (units, _), offer in pairs)
    if not 0 < low_ratio * MAX_PRICE_RATIO < high_ratio <= 1:
        return ""
    taken = " and ".join(
        format_amount(units, tokens.get_denomination(name)) for units, name in sorted(payments)
    )
    suffix = " units" if any(name in tokens.decimals for _, name in payments) else ""
    return (
        f"of the amounts {offers[0]:,} and {offers[1]:,}{suffix}, this takes "
        f"{taken}: the app's price is far "
        "from yours. Anybody can set the price of an almost empty pool, so trade it to yours first"
    )


def check_order(
    label: str,
    min_out: int,
    holdings: dict[str, int],
    sats: int,
    quote_payout: QuoteFunction,
    *,
    tokens: Denominations,
    keyword: str = "least",
    checks_size: bool = True,
    written_minimum: object = None,
) -> None:
    """Warn if an order would move the price a lot, has a minimum far from the quote, or many sats.

    `quote_payout` returns what an order with these units and no minimum would get now, or raises
    `Unsatisfied`. Raises `InvalidInput` for an order of several tokens that nobody can fill.
    It is also raised if `written_minimum`, the user's own value, seems to count whole tokens.
    """
    try:
        payout = quote_payout(holdings)
    except Unsatisfied:
        payout = {}
        if len(holdings) != 1:  # else the order may become fillable when the price changes
            raise InvalidInput(
                f"{label}: nobody can fill an order that sells {len(holdings)} tokens",
                hint="place a separate order for each token",
            ) from None
    if len(holdings) == len(payout) == 1:
        [(token_in, amount_in)], [(token_out, amount_out)] = holdings.items(), payout.items()
        check_minimum_scale(
            written_minimum, amount_out, tokens.get_denomination(token_out), keyword
        )
        warn_of_low_minimum(
            min_out, amount_out, tokens.get_denomination(token_out), waits=True, keyword=keyword
        )
        if checks_size:
            with suppress(Unsatisfied):
                small_out = quote_payout({token_in: amount_in // 100}).get(token_out, 0)
                small_trade = amount_in // 100, small_out
                pair = tokens.get_pair(token_in, token_out)
                loss = _compare_with_small_trade(amount_in, amount_out, small_trade, pair)
                if loss is not None and is_loss_too_high(loss.basis_points):
                    warn(UserWarning(loss.describe()))
        if min_out > 2 * amount_out:
            message = (
                f"{label}: {format_limit(keyword, min_out, tokens.get_denomination(token_out))}, "
                "and this would get "
                f"{format_amount(amount_out, tokens.get_denomination(token_out))} now"
            )
            message += ": nobody fills it until the price is more than twice as good"
            token = tokens.get_denomination(token_out)
            warn(make_limit_warning(message, "high_minimum", min_out, amount_out, token))
    if sats > MUCH:
        message = f"{label}: whoever fills it keeps the {format_amount(sats)} in it"
        warn(UserWarning(f"{message}; about 1,500 sats are enough to pay the filler's fee"))
