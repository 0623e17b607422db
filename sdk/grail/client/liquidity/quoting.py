"""Turns a provider's words, or the terms of an earlier quote, into a call of the pool.

A quote is sized again for the state in which it is sent. Its limits are on tokens and on what they
buy, and never on what the pool writes to its maps: any trade changes that.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from msgspec import structs

from grail.apps.pool.price_impact import format_loss, is_loss_too_high
from grail.client.guards.trade_limits import make_stale_error
from grail.client.liquidity import guards
from grail.client.liquidity.arguments import choose_stake, read_amounts, read_part, read_range
from grail.client.liquidity.limits import Limits, check_not_shrunk, check_terms
from grail.client.liquidity.losses import (
    TrialDeposit,
    compute_kept,
    compute_kept_of_each,
    is_trade,
    measure_loss_at,
)
from grail.client.liquidity.prices import PriceDirection
from grail.client.liquidity.provider import OWN_CALL_HINT, LiquidityTrial, Provider, Stake
from grail.client.liquidity.results import LiquidityPosition, LiquidityPositions, LiquidityQuote
from grail.client.liquidity.sizing import size_deposit
from grail.client.liquidity.steps import Steps
from grail.client.liquidity.terms import (
    ADD,
    COLLECT,
    REMOVE,
    Caps,
    LiquidityTerms,
    Pair,
    Request,
    limit_payments,
)
from grail.client.max_amount.remainders import make_empty_error
from grail.errors import GrailError, InsufficientFunds, InvalidInput, Refused, Unsatisfied
from grail.user_input.basis_points import PER_WHOLE, is_percentage
from grail.user_input.quantities import SLIPPAGE


def list_positions(provider: Provider) -> Steps[LiquidityPositions]:
    """Return the wallet's positions. Their fees and worth come from trying to collect and leave."""
    positions = LiquidityPositions()
    for stake in provider.list_stakes():
        positions.append((yield from describe_position(provider, stake)))
    return positions


def describe_position(provider: Provider, stake: Stake) -> Steps[LiquidityPosition]:
    """Return one position of `list_positions`."""
    fees = amounts = None
    problem = ""
    if provider.declared.collect is not None:
        fees = 0, 0
        with suppress(Unsatisfied, Refused):  # a pool may reject a collection of nothing
            fees = (yield from provider.collect(stake)).gets
    try:
        amounts = _subtract((yield from provider.remove(stake, stake.size)).gets, fees or (0, 0))
    except (Unsatisfied, Refused) as error:
        problem = f"a withdrawal would be rejected now: {error.args[0]}"
    return LiquidityPosition(
        id=stake.id,
        amounts=amounts and _label(provider, amounts),
        fees=fees and _label(provider, fees),
        problem=problem,
        **_describe_stake(provider, stake, provider.all_shares, provider.direction),
    )


def quote_request(provider: Provider, request: Request) -> Steps[LiquidityQuote]:
    """Quote a user's words for display. Raises `InvalidInput`, `Unsatisfied` and `Refused`.

    What `plan_request` would reject by default becomes the quote's `loss_warning`.
    """
    if request.what != ADD:
        quote, loss = yield from _quote_typed_removal(provider, request)
        try:
            guards.check_removal_loss(provider, quote, loss)
        except Refused as error:
            return _add_loss_warning(quote, [error])
        return quote
    quote, deposit, typed = yield from _quote_typed_deposit(provider, request)
    guards.check_exit(provider, quote)
    errors = list[GrailError]()
    for guard in _list_deposit_guards(provider, quote, deposit, typed):
        try:
            yield from guard() or ()
        except (InvalidInput, Refused) as error:
            errors.append(error)
    terms = structs.replace(quote.terms, caps=limit_payments(quote.terms, SLIPPAGE))
    quote = replace(quote, terms=terms)
    return _add_loss_warning(quote, errors) if errors else quote


def _list_deposit_guards(
    provider: Provider,
    quote: LiquidityQuote,
    deposit: TrialDeposit,
    typed: Caps,
    accepted_loss: int = 0,
) -> list[Callable[[], Steps[None] | None]]:
    """Return the checks that reject a deposit, but that only warn in its quote."""
    checks: list[Callable[[], Steps[None] | None]] = [
        partial(guards.check_amounts, provider, quote, typed),
        partial(guards.check_price_has_held, provider, quote, deposit, typed),
        partial(guards.check_own_loss, provider, quote, accepted_loss),
    ]
    # A user who accepts a high price impact knows that the pool is too thin for the deposit.
    if not is_loss_too_high(guards.to_basis_points(quote.price_impact or 0)):
        checks.append(partial(guards.check_price_is_confirmed, provider, quote, deposit, typed))
    return checks


def _add_loss_warning(quote: LiquidityQuote, errors: Sequence[GrailError]) -> LiquidityQuote:
    """Sending a quote accepts all its rejections, so it states the one with the largest loss."""
    error = max(errors, key=lambda error: int(error.details.get("loss_bps", 0)))
    warning = error.details.get("problem", str(error))
    loss = int(error.details["loss_bps"]) if "loss_bps" in error.details else None
    if any(each.error_code == "unconfirmed_price" for each in errors):
        warning += ". If the pool's price is false, traders can take most of the deposit"
        loss = None
    return replace(quote, warning=warning, loss_warning=warning, loss_bps=loss)


def plan_request(provider: Provider, request: Request, limits: Limits) -> Steps[LiquidityQuote]:
    """Return the call for the words of a user who sees no quote, if it passes all guards.

    Raises `InvalidInput`, `Unsatisfied` and `Refused`.
    """
    if request.what != ADD:
        quote, loss = yield from _quote_typed_removal(provider, request)
        limits.check_min_out(provider, quote.terms)
        guards.check_removal_loss(provider, quote, loss, limits.accepted_loss)
        return quote
    quote, deposit, typed = yield from _quote_typed_deposit(provider, request)
    limits.check_min_out(provider, quote.terms)
    if limits.states_price(provider, request) and quote.returns is not None:
        return quote
    guards.check_exit(provider, quote)
    # A minimum of shares does not limit the loss of an amount that follows.
    accepted_loss = (limits.slippage or 0) if None in typed else limits.accepted_loss
    for guard in _list_deposit_guards(provider, quote, deposit, typed, accepted_loss):
        yield from guard() or ()
    return quote


def plan_without_guards(provider: Provider, request: Request) -> Steps[LiquidityQuote]:
    """Return the call for a user's words, whatever it loses. Raises as `quote_request` does."""
    if request.what == ADD:
        return (yield from _quote_typed_deposit(provider, request))[0]
    return (yield from _quote_typed_removal(provider, request))[0]


def quote_direct_deposit(
    provider: Provider, action: str, arguments: Sequence[int]
) -> Steps[tuple[LiquidityQuote, TrialDeposit]]:
    """Quote a call of the pool's `add` or `increase` action. Raises as `quote_request` does."""
    terms = _make_empty_terms(provider, Request(ADD))
    if action == provider.declared.increase:
        stake = choose_stake(provider, arguments[0])
        terms = structs.replace(terms, position=stake.id, bounds=stake.bounds)
    elif provider.has_ranges:
        terms = structs.replace(terms, bounds=tuple(arguments[:2]))
    return (yield from _quote_deposit(provider, terms, (None, None), provider.direction, arguments))


def requote(
    provider: Provider, shown: LiquidityTerms, limits: Limits, request: Request | None = None
) -> Steps[LiquidityQuote]:
    """Return a call for the pool's current state, within its terms. Raises `LimitMissed`.

    `request` has the user's words, if the terms are those of their first attempt.
    """
    if shown.sender != provider.sender:
        raise InvalidInput("this quote was made for another wallet", hint="make a new quote")
    if bool(shown.bounds) != provider.has_ranges or (shown.what == ADD and not any(shown.gets)):
        raise InvalidInput(
            f"this quote is not valid for {provider.market.name}", hint="make a new one"
        )
    slippage = limits.choose_slippage(provider, request)
    try:
        if shown.what == ADD:
            caps = limit_payments(shown, slippage)
            quote, _ = yield from _quote_deposit(provider, shown, caps, provider.direction)
        else:
            quote, _ = yield from _quote_removal(provider, shown)
    except (InvalidInput, InsufficientFunds, Unsatisfied) as error:
        message = f"not sent: the quote no longer fits {provider.market.name}: {error.args[0]}"
        raise make_stale_error(message, 0, shown.size, "make a new quote") from error
    limits.check_min_out(provider, quote.terms)
    check_terms(provider, shown, quote.terms, slippage)
    if shown.what == ADD:
        check_not_shrunk(provider, shown, quote.terms, slippage)
        if (shown.kept or 0) >= guards.MIN_KEPT:
            guards.check_exit(provider, quote)
    return quote


def check_same_part(provider: Provider, request: Request, first: LiquidityTerms) -> None:
    """Raise `LimitMissed` if a part such as "50%" no longer is what its `first` terms remove."""
    with suppress(InvalidInput, InsufficientFunds):
        stake = choose_stake(provider, request.position)
        if read_part(provider, stake, *request.amounts) == first.size:
            return
    message = "not sent: this wallet's liquidity has changed since the first attempt of this call"
    raise make_stale_error(
        message, 0, first.size, "repeat the call, to remove from its current liquidity"
    )


def has_part_shrunk(provider: Provider, request: Request, first: LiquidityTerms) -> bool:
    """Whether a removal's percentage now stands for less than its `first` terms remove."""
    if request.what != REMOVE or not is_percentage(request.amounts[0]):
        return False
    with suppress(InvalidInput, InsufficientFunds):  # `requote` reports these
        stake = choose_stake(provider, request.position)
        return read_part(provider, stake, *request.amounts) < first.size
    return False


def _make_empty_terms(provider: Provider, request: Request) -> LiquidityTerms:
    provider.get_action(request.what, has_position=request.position_id is not None)
    return LiquidityTerms(
        contract=bytes(provider.market.contract),
        sender=provider.sender,
        what=request.what,
        words=request.words,
        position=None,
        bounds=(),
        size=0,
        gets=(0, 0),
        price=None,
    )


def _quote_typed_deposit(
    provider: Provider, request: Request
) -> Steps[tuple[LiquidityQuote, TrialDeposit, Caps]]:
    """Return a deposit's quote, its trial, and the amounts that the user has typed as numbers."""
    terms = _make_empty_terms(provider, request)
    caps, typed = read_amounts(provider, request.amounts)
    terms = structs.replace(terms, caps=caps, follows=None in typed)
    if request.position is None:
        bounds, direction = read_range(provider, request.prices)
        terms = structs.replace(terms, bounds=bounds)
    elif request.prices is None:
        stake, direction = choose_stake(provider, request.position), provider.direction
        terms = structs.replace(terms, position=stake.id, bounds=stake.bounds)
    else:
        raise InvalidInput("got position= and prices=, expected one of them", hint="omit one")
    try:
        quote, deposit = yield from _quote_deposit(provider, terms, caps, direction)
    except Unsatisfied:
        for side in (0, 1):
            if caps[side] == 0 and typed[side] is None:  # the pool needs what "max" did not find
                raise make_empty_error(provider.market.get_denomination(side)) from None
        raise
    return quote, deposit, typed


def _quote_typed_removal(provider: Provider, request: Request) -> Steps[tuple[LiquidityQuote, int]]:
    terms = _make_empty_terms(provider, request)
    stake = choose_stake(provider, request.position)
    size = 0 if request.what == COLLECT else read_part(provider, stake, *request.amounts)
    terms = structs.replace(terms, position=stake.id, bounds=stake.bounds, size=size)
    return (yield from _quote_removal(provider, terms))


def _quote_deposit(
    provider: Provider,
    terms: LiquidityTerms,
    caps: Caps,
    direction: PriceDirection,
    arguments: Sequence[int] = (),
) -> Steps[tuple[LiquidityQuote, TrialDeposit]]:
    """Quote the action with these `arguments`, or else the largest deposit within `caps`."""
    action = provider.get_action(ADD, has_position=terms.position is not None)
    old = None if terms.position is None else _find_quoted_stake(provider, terms)
    target = terms.bounds if old is None or old.id is None else (old.id,)
    # An increase may also pay the position's fees. They must not count as a smaller cost.
    start = provider
    if old is not None and provider.declared.collect is not None:
        with suppress(Unsatisfied):
            start = (yield from provider.collect(old)).after
    if arguments:
        trial = sized = yield from start.run(action, *arguments)
    else:
        trial = sized = yield from size_deposit(start, action, target, caps, follows=terms.follows)
    if start is not provider:
        trial = yield from provider.run(action, *sized.arguments)
    paid = -sized.gets[0], -sized.gets[1]
    if min(paid) < 0 or not any(paid) or min(_subtract(trial.gets, sized.gets)) < 0:
        raise _make_dishonest_error(provider, trial, "is not a plain deposit")
    size = trial.arguments[-1] if provider.has_ranges else trial.shares
    new = _check_deposited(provider, trial, old or Stake(None, terms.bounds, 0), size)

    deposit = TrialDeposit(paid, sized.after, new, size)
    terms = structs.replace(terms, size=size, gets=sized.gets, price=provider.price, kept=None)
    quote = _make_quote(provider, terms, trial, direction)
    try:
        returns = (yield from sized.after.remove(new, new.size)).gets
        if old is not None:
            returns = _subtract(returns, (yield from start.remove(old, old.size)).gets)
    except Unsatisfied:
        warning = f"{provider.market.name} would not let you leave the pool immediately"
        return replace(quote, warning=warning), deposit
    quote = yield from _add_losses(provider, quote, deposit, returns)
    return quote, deposit


def _add_losses(
    provider: Provider, quote: LiquidityQuote, deposit: TrialDeposit, returns: Pair
) -> Steps[LiquidityQuote]:
    """Add what leaving at once `returns`, and what a deposit loses at the pool's price."""
    kept = compute_kept(provider.price, deposit.paid, returns)
    impact = None
    if provider.has_ranges:
        kept = min(kept, compute_kept_of_each(deposit.paid, returns))
    elif provider.price is not None and is_trade(deposit.paid, returns):
        # Leaving at once would undo the deposit's own move of the price, and so hide its cost.
        loss = yield from measure_loss_at(deposit, provider.price)
        impact = 1 - kept if loss is None else loss / PER_WHOLE
    warning = ""
    if (loss := guards.to_basis_points(impact or 1 - kept)) > guards.MAX_DEPOSIT_LOSS:
        cause = f"exiting {provider.market.name} immediately" if impact is None else "price impact"
        warning = f"{cause} would cost {format_loss(loss)} of the deposit"
    return replace(
        quote,
        terms=structs.replace(quote.terms, kept=kept),
        returns=_label(provider, returns),
        price_impact=impact,
        warning=warning,
    )


def _check_deposited(provider: Provider, trial: LiquidityTrial, old: Stake, size: int) -> Stake:
    """Return the new shares or the whole range, if the wallet has that and all that it had."""
    if size <= 0:
        raise _make_dishonest_error(provider, trial, "would give you nothing")
    if not provider.has_ranges:
        return Stake(None, (), size)
    others = {*provider.list_stakes()} - {old}
    stakes = {*trial.after.list_stakes()}
    match [*stakes - others]:
        case [new] if others < stakes and old.id in (None, new.id):
            if (new.bounds, new.size) == (old.bounds, old.size + size):
                return new
    raise _make_dishonest_error(provider, trial, "would not give you the position that you pay for")


def _quote_removal(provider: Provider, terms: LiquidityTerms) -> Steps[tuple[LiquidityQuote, int]]:
    """Return a removal's quote, and the basis points that it pays less than its part is worth."""
    stake = _find_quoted_stake(provider, terms)
    name = provider.market.name
    if terms.size > stake.size:
        problem = f"got {terms.size:,} shares to remove, but this wallet has {stake.size:,}"
        if stake.id is not None:
            problem = f"position {stake.id} has become smaller than the part to remove"
        raise InsufficientFunds(f"{name}: {problem}", hint='write a part such as "50%", or "max"')
    is_collection = terms.what == COLLECT
    trial = yield from (
        provider.collect(stake) if is_collection else provider.remove(stake, terms.size)
    )
    rest = stake._replace(size=stake.size - terms.size)
    expected = {*provider.list_stakes()} - {stake} | ({rest} if rest.size else set())
    if min(trial.gets) < 0 or {*trial.after.list_stakes()} != expected:
        raise _make_dishonest_error(provider, trial, "would take more than you ask to remove")
    if is_collection and not any(trial.gets):
        raise InvalidInput(f"position {stake.id} has no fees to collect", hint="wait for trades")
    # A wallet may close a range that is worth nothing. Shares would be lost to other providers.
    if not any(trial.gets) and (rest.size or stake.id is None):
        raise InvalidInput(f"{name} would pay nothing for this part", hint="remove a larger part")
    terms = structs.replace(terms, gets=trial.gets, price=provider.price)
    quote = _make_quote(provider, terms, trial, provider.direction)
    loss = 0 if stake.id is not None else (yield from _measure_removal_loss(provider, terms))
    if loss > guards.MAX_DEPOSIT_LOSS:
        warning = f"these shares pay {format_loss(loss)} less than their part of {name}"
        quote = replace(quote, warning=warning)
    return quote, loss


def _measure_removal_loss(provider: Provider, terms: LiquidityTerms) -> Steps[int]:
    """Compare a removal with that of all providers' shares, or else with that of the wallet's."""
    for shares in provider.market.shares, provider.shares:
        if shares > terms.size:
            with suppress(Unsatisfied, Refused, InvalidInput):
                whole = (yield from provider.remove(Stake(None, (), shares), shares)).gets
                due = [units * terms.size for units in whole]
                kept = compute_kept(provider.price, due, [units * shares for units in terms.gets])
                return guards.to_basis_points(1 - kept)
    return 0


def _find_quoted_stake(provider: Provider, terms: LiquidityTerms) -> Stake:
    stake = choose_stake(provider, terms.position)
    if (stake.id, stake.bounds) != (terms.position, terms.bounds):  # a reorg can reuse an id
        message = f"not sent: position {stake.id} is not the one that was quoted"
        raise make_stale_error(message, 0, terms.size, "make a new quote")
    return stake


def _make_dishonest_error(provider: Provider, trial: LiquidityTrial, problem: str) -> Refused:
    message = f"not sent: {provider.market.name} {trial.action} {problem}"
    return Refused("PriceUnfair", message, hint=OWN_CALL_HINT)


def _make_quote(
    provider: Provider, terms: LiquidityTerms, trial: LiquidityTrial, direction: PriceDirection
) -> LiquidityQuote:
    stake = Stake(terms.position, terms.bounds, terms.size)
    all_shares = provider.all_shares + max(trial.shares, 0)
    return LiquidityQuote(
        gets=_label(provider, trial.gets),
        returns=None,
        warning="",
        action=trial.action,
        arguments=trial.arguments,
        terms=terms,
        _is_on_fork=provider.labels.is_fork,
        **_describe_stake(provider, stake, all_shares, direction),
    )


def _describe_stake(
    provider: Provider, stake: Stake, all_shares: int, direction: PriceDirection
) -> dict[str, Any]:
    """Return the fields that positions and quotes have in common."""
    market = provider.market
    return {
        "pool": market.contract,
        "size": stake.size,
        "share": None if stake.bounds else stake.size / max(all_shares, stake.size),
        "_pool_name": market.name,
        "_tokens": provider.tokens,
        "_direction": direction,
        "_rate": provider.price,
        "_rates": provider.to_rates(stake.bounds) if stake.bounds else None,
    }


def _label(provider: Provider, units: Pair) -> dict[str, int]:
    return dict(zip(provider.market.names, units, strict=True))


def _subtract(units: Pair, other: Pair) -> Pair:
    return units[0] - other[0], units[1] - other[1]
