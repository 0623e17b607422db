"""Finds the largest deposit that costs at most given amounts, in a bounded number of trial runs."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from fractions import Fraction

from grail.client.liquidity.provider import OWN_CALL_HINT, LiquidityTrial, Provider
from grail.client.liquidity.steps import Steps
from grail.client.liquidity.terms import Caps
from grail.errors import InvalidInput, Refused, Unsatisfied

PROBES = [2**bits for bits in (48, 40, 56, 32, 24, 62, 16, 8, 2)]
"""Sizes to try until the pool accepts one."""

MAX_ESTIMATES = 3

MAX_SEARCH_RUNS = 64
"""Maximum number of runs after the estimates. A cost in proportion to the size takes about ten."""

Deposit = Callable[[int], Steps[LiquidityTrial]]
"""Tries a deposit of a size."""


def size_deposit(
    provider: Provider, action: str, target: tuple[int, ...], caps: Caps, *, follows: bool
) -> Steps[LiquidityTrial]:
    """Return the largest deposit within `caps`. `target` has the arguments before the size.

    Raises `InvalidInput`, and `Unsatisfied` with the pool's own rule.
    """
    if provider.has_ranges or provider.count_parameters(action) == 1:
        return _find_largest(provider, lambda size: provider.run(action, *target, size), caps)
    return _offer_amounts(provider, action, caps, follows=follows)


def _offer_amounts(
    provider: Provider, action: str, caps: Caps, *, follows: bool
) -> Steps[LiquidityTrial]:
    offer = [cap or 0 for cap in caps]
    if follows:
        reserves = provider.market.provider_reserves
        if not all(reserves):
            raise InvalidInput(
                f"{provider.market.name} has an empty reserve, so the other amount is unknown",
                hint="pass an amount of each token",
            ).with_code("amount_needed", token=provider.market.names[caps[0] is not None])
        pairs = zip(caps, reserves, strict=True)
        part = min(Fraction(cap, reserve) for cap, reserve in pairs if cap is not None)
        offer = [math.ceil(part * reserve) for reserve in reserves]
    trial = yield from provider.run(action, *offer)
    if not _is_within(trial, (offer[0], offer[1])):
        raise Refused(
            "PriceUnfair",
            f"not sent: {provider.market.name} would take {provider.format_pair(trial.gets)}, "
            f"more than the {provider.format_pair(offer)} offered",
            hint=OWN_CALL_HINT,
        )
    return trial


def _is_within(trial: LiquidityTrial, caps: Caps) -> bool:
    return all(cap is None or -units <= cap for units, cap in zip(trial.gets, caps, strict=True))


def _find_largest(provider: Provider, deposit: Deposit, caps: Caps) -> Steps[LiquidityTrial]:
    size, trial, step = yield from _estimate_size(provider, deposit, caps)
    best = trial if _is_within(trial, caps) else None
    # The size `low` fits or is 0, and `high` does not fit. Widen the gap, and then bisect it.
    low, high = (size, None) if best else (0, size)
    for _ in range(MAX_SEARCH_RUNS):
        if high is not None and high - low <= 1:
            break
        if high is None:
            size = low + step
        else:
            size = (low + high) // 2 if best else max(high - step, (high + 1) // 2)
        step *= 4
        fitting = None
        with suppress(Unsatisfied, InvalidInput):
            trial = yield from deposit(size)
            fitting = trial if _is_within(trial, caps) else None
        if fitting is None:
            high = size
        else:
            low, best = size, fitting
    if best is None:
        raise InvalidInput(
            f"the amount is too small for {provider.market.name}", hint="pass a larger amount"
        )
    return best


def _estimate_size(
    provider: Provider, deposit: Deposit, caps: Caps
) -> Steps[tuple[int, LiquidityTrial, int]]:
    """Return a size whose cost is near the caps, its trial, and the size's likely error."""
    size, trial = yield from _probe(deposit)
    error = 1
    for _ in range(MAX_ESTIMATES):
        pairs = zip(trial.gets, caps, strict=True)
        limited = [(Fraction(cap, -n), -n) for n, cap in pairs if n < 0 and cap is not None]
        if not limited or not min(limited)[0]:
            raise _make_wrong_token_error(provider, trial, caps)
        factor, cost = min(limited)
        size = max(int(size * factor), 1)
        error = max(size // cost, 1)  # the cost was rounded to a unit
        trial = yield from deposit(size)  # the pool's own rule says why it rejects this size
        if factor <= 2:
            break
    return size, trial, error


def _probe(deposit: Deposit) -> Steps[tuple[int, LiquidityTrial]]:
    """Return a size that the pool accepts. Raises the rejection of the last one."""
    for size in PROBES[:-1]:
        with suppress(Unsatisfied, InvalidInput):
            return size, (yield from deposit(size))
    return PROBES[-1], (yield from deposit(PROBES[-1]))


def _make_wrong_token_error(provider: Provider, trial: LiquidityTrial, caps: Caps) -> InvalidInput:
    needed = [side for side in (0, 1) if trial.gets[side] < 0 and not caps[side]]
    if not needed:
        return InvalidInput(
            f"{provider.market.name} {trial.action} takes none of its tokens", hint=OWN_CALL_HINT
        )
    symbol = provider.tokens[needed[0]].symbol
    takes = "takes only" if 0 in trial.gets else "also takes"
    return InvalidInput(
        f"{provider.describe_price()}, where this deposit {takes} {symbol}",
        hint=f"pass an amount of {symbol}" + (", or other prices" if provider.has_ranges else ""),
    ).with_code("amount_needed", token=provider.tokens[needed[0]].name)
