"""The guards that hold a call to its limits, in one order for all calls and all networks.

A *build* is a call's steps, planned on the apps' present state. A wallet builds a call when it is
sent, and again after each lost race. `wallet.use` counts as a block of one step.

A network describes each build as a `Build`, and `check_build` runs `GUARDS` on it. A guard does
nothing if the build lacks its facts: a simulation, for example, has no unconfirmed calls of others.
A simulated `use` without a preview has only a price impact, and checks that directly, for speed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from grail.client.guards.rising_numbers import check_rises
from grail.client.guards.total_limits import FindCause, PreviewedStep, TotalLimits, assume_cause
from grail.client.guards.trade_limits import (
    CALL_AGAIN_HINT,
    NEXT_BLOCK_HINT,
    SEND_PREVIEW_HINT,
    Quoted,
)
from grail.client.together.receipts import Gain
from grail.errors import GrailError, Refused
from grail.wallet.names import Labels

JUST_MOVED = 1_000
"""Maximum loss from other users' unconfirmed actions, in hundredths of a percent of the result.

A larger `slippage` raises this limit. Without a limit, an attacker could move a price just before
the action, and profit from the user who accepts the new price (front-running).
"""


@dataclass(frozen=True, kw_only=True)
class Build:
    """What the guards know of a call's steps, planned on the present state.

    - `label`: names the call in errors.
    - `quote`: the sum of the steps. None if there is nothing to compare it with.
    - `gains`: what each step gives the sender.
    - `is_first`: whether the call has no earlier build.
    - `is_previewed`: whether the user has seen the whole call, or each of its steps.
    - `previewed_steps`: the steps that the user has passed as previews.
    - `preview_hint`: says how to preview this kind of call.
    - `check_seen_numbers`: holds a block to the comparisons and ids that its code has seen.
    - `quote_before_others`: plans the steps without other users' unconfirmed calls. It returns
      None if there are no such calls.
    - `check_price_impact`: checks a single action's loss. A block checks each step as it is added,
      and their sum with its minimums.
    - `find_cause`: says why two quotes differ.
    """

    label: str
    labels: Labels
    quote: Quoted | None
    gains: Sequence[Gain] = ()
    is_first: bool = False
    is_previewed: bool = False
    previewed_steps: Sequence[PreviewedStep] = ()
    preview_hint: str = SEND_PREVIEW_HINT
    check_seen_numbers: Callable[[], None] | None = None
    quote_before_others: Callable[[], Quoted | None] | None = None
    check_price_impact: Callable[[], None] | None = None
    find_cause: FindCause = assume_cause


def check_build(build: Build, limits: TotalLimits) -> None:
    """Raise the error of the first guard that rejects a build."""
    if limits.slippage is None:  # the steps check their own limits
        build = replace(build, quote=None)
    for guard in GUARDS:
        guard(build, limits)


def _check_seen_numbers(build: Build, _limits: TotalLimits) -> None:
    """Reject steps that a block's code would not have chosen for these results."""
    if build.check_seen_numbers is not None:
        build.check_seen_numbers()


def _check_minimums(build: Build, limits: TotalLimits) -> None:
    """Hold the steps to the minimums that the user has stated."""
    if build.gains:
        limits.check_minimums(build.gains, build.labels)
        limits.check_minimum_scales(build.gains, build.labels)


def _check_front_running(build: Build, limits: TotalLimits) -> None:
    """Reject a price that others have just moved, unless the user has seen it in a preview."""
    if build.is_first and not build.is_previewed:
        _compare_with_confirmed_state(build, limits)


def _check_price_impact(build: Build, _limits: TotalLimits) -> None:
    """Reject a trade that moves its own price too far, unless the user has seen it in a preview."""
    if build.is_first and not build.is_previewed and build.check_price_impact is not None:
        build.check_price_impact()


def _check_slippage(build: Build, limits: TotalLimits) -> None:
    """Hold the result to the call's first quote, and to its previews."""
    if build.quote is None:
        return
    try:
        limits.check_against_previews(
            build.quote, build.label, build.previewed_steps, build.find_cause
        )
    except Refused as error:
        if not build.is_previewed and _is_price_just_moved(build, limits):
            # The same call again would only be rejected for front-running.
            error.hint = error.hint.replace(CALL_AGAIN_HINT, NEXT_BLOCK_HINT)
        raise


def _check_rising_numbers(build: Build, limits: TotalLimits) -> None:
    """Reject a sharp rise of what may be the sender's price or debt. A preview limits both ways."""
    if limits.expected is not None and not build.is_previewed:
        _check_rises_since(limits.expected, build, limits)


GUARDS: Sequence[Callable[[Build, TotalLimits], None]] = (
    _check_seen_numbers,  # first, since no looser limit helps against it
    _check_minimums,
    _check_front_running,  # before the slippage, since calling again does not help against it
    _check_price_impact,
    _check_slippage,
    _check_rising_numbers,
)


def _compare_with_confirmed_state(build: Build, limits: TotalLimits) -> None:
    """Raise `LimitMissed` if others' unconfirmed calls cost more than `JUST_MOVED`."""
    if build.quote is None or build.quote_before_others is None:
        return
    try:
        confirmed_quote = build.quote_before_others()
    except GrailError:  # the steps were not possible then
        return
    if confirmed_quote is None or confirmed_quote.is_partly_filled(build.quote):
        return

    advice = NEXT_BLOCK_HINT
    if limits.advice != CALL_AGAIN_HINT:
        advice += f": {limits.advice}"
    slippage = max(limits.slippage or 0, JUST_MOVED)
    limits.compare(confirmed_quote, build.quote, build.label, slippage, advice=advice)
    _check_rises_since(confirmed_quote, build, limits)


def _is_price_just_moved(build: Build, limits: TotalLimits) -> bool:
    try:
        _compare_with_confirmed_state(build, limits)
    except Refused:
        return True
    return False


def _check_rises_since(earlier: Quoted, build: Build, limits: TotalLimits) -> None:
    if build.quote is None:
        return
    slippage = limits.slippage or 0
    check_rises(earlier, build.quote, build.label, slippage, limits.hint, advice=build.preview_hint)
