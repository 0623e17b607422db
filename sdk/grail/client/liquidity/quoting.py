"""Turns a provider's words, or the terms of an earlier quote, into a call of the pool.

A quote is sized again for the state in which it is sent. Its limits are on tokens and on what they
buy, and never on what the pool writes to its maps: any trade changes that.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from typing import Any

from msgspec import structs

from grail.client.liquidity import guards
from grail.client.liquidity.arguments import choose_stake, read_amounts, read_part, read_range
from grail.client.liquidity.prices import PriceDirection
from grail.client.liquidity.provider import OWN_CALL_HINT, Provider, Stake, Trial
from grail.client.liquidity.results import LiquidityPosition, LiquidityPositions, LiquidityQuote
from grail.client.liquidity.sizing import size_deposit
from grail.client.liquidity.steps import Steps
from grail.client.liquidity.terms import ADD, COLLECT, Caps, LiquidityTerms, Pair, Request
from grail.client.trade_limits import stale
from grail.display.basis_points import PER_WHOLE
from grail.errors import InsufficientFunds, InvalidInput, Refused, Unsatisfied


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


def quote_request(
    provider: Provider, request: Request, *, is_seen: bool = True
) -> Steps[LiquidityQuote]:
    """Quote a user's words. Raises `InvalidInput`, `Unsatisfied` and `Refused`.

    Unless the user will see the quote, a deposit also has to pass `guards.check_unseen_deposit`.
    """
    provider.get_action(request.what, has_position=request.position_id is not None)
    terms = LiquidityTerms(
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
    if request.what != ADD:
        stake = choose_stake(provider, request.position)
        size = 0 if request.what == COLLECT else read_part(provider, stake, *request.amounts)
        terms = structs.replace(terms, position=stake.id, bounds=stake.bounds, size=size)
        return (yield from _quote_removal(provider, terms))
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
    quote = yield from _quote_deposit(provider, terms, caps, direction)
    if is_seen:
        return quote
    warning = yield from guards.check_unseen_deposit(provider, quote, typed)
    return replace(quote, warning=". ".join(filter(None, (warning, quote.warning))))


def requote(provider: Provider, shown: LiquidityTerms, slippage: int) -> Steps[LiquidityQuote]:
    """Quote a call again, within `slippage` basis points of its terms. Raises `LimitMissed`."""
    if shown.sender != provider.sender:
        raise InvalidInput("this quote was made for another wallet", hint="make a new quote")
    if bool(shown.bounds) != provider.has_ranges or (shown.what == ADD and not any(shown.gets)):
        raise InvalidInput(
            f"this quote is not valid for {provider.market.name}", hint="make a new one"
        )
    tolerance = Fraction(slippage, PER_WHOLE)
    try:
        if shown.what == ADD:
            first, second = (
                _limit_payment(-units, cap, tolerance)
                for units, cap in zip(shown.gets, shown.caps, strict=True)
            )
            quote = yield from _quote_deposit(provider, shown, (first, second), provider.direction)
        else:
            quote = yield from _quote_removal(provider, shown)
    except (InvalidInput, InsufficientFunds, Unsatisfied) as error:
        message = f"not sent: the quote no longer fits {provider.market.name}: {error.args[0]}"
        raise stale(message, 0, shown.size, "make a new quote") from error
    guards.check_terms(provider, shown, quote.terms, tolerance)
    return quote


def check_same_part(provider: Provider, request: Request, first: LiquidityTerms) -> None:
    """Raise `LimitMissed` if a part such as "50%" no longer is what its `first` terms remove."""
    with suppress(InvalidInput, InsufficientFunds):
        stake = choose_stake(provider, request.position)
        if read_part(provider, stake, *request.amounts) == first.size:
            return
    message = "not sent: this wallet's liquidity has changed since the first attempt of this call"
    raise stale(message, 0, first.size, "repeat the call, to remove from its current liquidity")


def _limit_payment(quoted: int, cap: int | None, tolerance: Fraction) -> int:
    limit = int(quoted * (1 + tolerance))
    return limit if cap is None else min(limit, cap)


def _quote_deposit(
    provider: Provider, terms: LiquidityTerms, caps: Caps, direction: PriceDirection
) -> Steps[LiquidityQuote]:
    action = provider.get_action(ADD, has_position=terms.position is not None)
    old = None if terms.position is None else _find_quoted_stake(provider, terms)
    target = terms.bounds if old is None or old.id is None else (old.id,)
    # An increase may also pay the position's fees. They must not count as a smaller cost.
    start = provider
    if old is not None and provider.declared.collect is not None:
        with suppress(Unsatisfied):
            start = (yield from provider.collect(old)).after
    trial = sized = yield from size_deposit(start, action, target, caps, follows=terms.follows)
    if start is not provider:
        trial = yield from provider.run(action, *sized.arguments)
    paid = -sized.gets[0], -sized.gets[1]
    if min(paid) < 0 or not any(paid) or min(_subtract(trial.gets, sized.gets)) < 0:
        raise _make_dishonest_error(provider, trial, "is not a plain deposit")
    size = trial.arguments[-1] if provider.has_ranges else trial.shares
    new = _check_deposited(provider, trial, old or Stake(None, terms.bounds, 0), size)

    returns = kept = None
    warning = f"{provider.market.name} would not let you leave the pool immediately"
    with suppress(Unsatisfied):
        returns = (yield from sized.after.remove(new, new.size)).gets
        if old is not None:
            before = yield from start.remove(old, old.size)
            returns = _subtract(returns, before.gets)
        kept = guards.compute_kept(provider.price, paid, returns)
        if provider.has_ranges:  # shares may rightly return another mix
            kept = min(kept, guards.compute_kept_of_each(paid, returns))
        loss = (
            f"exiting {provider.market.name} immediately would cost {1 - kept:.1%} of the deposit"
        )
        warning = loss if kept < guards.FAIR_KEPT else ""
        if kept < guards.MIN_KEPT:
            raise Refused(
                "PriceUnfair",
                f"not sent: you would pay {provider.format_pair(paid)}, but {loss}",
                got=f"{kept:.0%}",
                expected=f"at least {guards.MIN_KEPT:.0%}",
                hint="pass a larger amount if rounding causes this. Otherwise, avoid this pool",
            )
    terms = structs.replace(terms, size=size, gets=sized.gets, price=provider.price, kept=kept)
    quote = _make_quote(provider, terms, trial, direction)
    if kept is None or returns is None:
        return replace(quote, warning=warning)
    return replace(quote, returns=_label(provider, returns), warning=warning)


def _check_deposited(provider: Provider, trial: Trial, old: Stake, size: int) -> Stake:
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


def _quote_removal(provider: Provider, terms: LiquidityTerms) -> Steps[LiquidityQuote]:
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
    if stake.id is None and rest.size:
        with suppress(Unsatisfied, Refused):
            whole = (yield from provider.remove(stake, stake.size)).gets
            due = [units * terms.size for units in whole]
            kept = guards.compute_kept(provider.price, due, [n * stake.size for n in trial.gets])
            if kept < guards.FAIR_KEPT:
                loss = f"a partial removal pays {1 - kept:.1%} less per share than a full one"
                return replace(quote, warning=loss)
    return quote


def _find_quoted_stake(provider: Provider, terms: LiquidityTerms) -> Stake:
    stake = choose_stake(provider, terms.position)
    if (stake.id, stake.bounds) != (terms.position, terms.bounds):  # a reorg can reuse an id
        message = f"not sent: position {stake.id} is not the one that was quoted"
        raise stale(message, 0, terms.size, "make a new quote")
    return stake


def _make_dishonest_error(provider: Provider, trial: Trial, problem: str) -> Refused:
    message = f"not sent: {provider.market.name} {trial.action} {problem}"
    return Refused("PriceUnfair", message, hint=OWN_CALL_HINT)


def _make_quote(
    provider: Provider, terms: LiquidityTerms, trial: Trial, direction: PriceDirection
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
