"""The user's limits on the sum of a transaction's steps."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field, replace
from functools import partial
from typing import NamedTuple, Self

from grail.apps.pool.price_impact import ANY_LOSS
from grail.apps.pool.stated_limits import check_minimum_scale
from grail.client.guards.call_risks import TOGETHER_HINT, AcceptedRisks
from grail.client.guards.trade_limits import (
    CALL_AGAIN_HINT,
    CAUSE_OTHERS_FASTER,
    CAUSE_PRICE_MOVED,
    NEW_PREVIEW_HINT,
    Quoted,
    Value,
    Written,
    format_missed_limit_hint,
    stale,
)
from grail.client.together.receipts import (
    Gain,
    add_carrier_sats,
    total,
)
from grail.display import amount
from grail.display.amounts import replace_hint, short_amount
from grail.draft.fee_limit import FeeLimit
from grail.errors import Refused
from grail.user_input.quantities import SLIPPAGE
from grail.wallet.names import Labels

FindCause = Callable[[Quoted, Quoted], str]
"""Says why the second result differs from the first, which the user was shown."""

SENDER = ""
"""Takes the place of a coin in a key of `Quoted.own`, for what goes to the sender's wallet."""

AT_LEAST_HINT = "nothing was sent: lower at_least=, or wait for a better price"


def collect_accepted_risks(limits: TotalLimits, previews: Iterable[Quoted | None]) -> AcceptedRisks:
    """Return the risks that the block's own preview has shown, or those of its steps."""
    shown = [risk for quote in (limits.previewed, *previews) if quote for risk in quote.risks]
    return AcceptedRisks(shown, TOGETHER_HINT, is_previewed=limits.previewed is not None)


def omit_results(quote: Quoted) -> Quoted:
    """Return what a step with its own limits adds to the sum of all steps."""
    return Quoted(quote.height, {}, {}, {}, denominations=quote.denominations)


def sum_quotes(steps: Sequence[tuple[str, Quoted]]) -> Quoted:
    """The result of all steps. The sender's part is their sum; all else is named with its app."""
    own = Counter[tuple[str, str]]()
    others = Counter[tuple[str, str]]()
    fields: dict[tuple[str, str], Value] = {}
    written: dict[str, Written] = {}
    for app, quoted in steps:
        written |= {f"{name} of {app}": write for name, write in quoted.written.items()}
        for (coin, token), units in quoted.own.items():
            holder = SENDER if coin == SENDER else f"{coin} of {app}"
            own[holder, token] += units
        for (payee, token), units in quoted.others.items():
            others[f"{payee} at {app}", token] += units
        for (coin, name), value in quoted.fields.items():
            fields[f"{coin} of {app}", name] = value
    taken = {key: units for _, quoted in steps for key, units in quoted.taken.items()}
    closing_steps = enumerate(steps) if all(quoted.closed for _, quoted in steps) else ()
    closed = {
        (f"{index} {coin}", key): n
        for index, (_, q) in closing_steps
        for (coin, key), n in q.closed.items()
    }
    return Quoted(
        steps[0][1].height,
        own,
        others,
        fields,
        written,
        taken=taken,
        closed=closed,
        denominations=steps[-1][1].denominations,
        prices=tuple(value for _, quoted in steps for value in quoted.prices),
    )


class MinimumOutput(NamedTuple):
    """The units of a token that the step with this index must give; negative if it pays them."""

    step: int
    token: str
    units: int


class MissedMinimum(NamedTuple):
    """Fewer `units` than a limit asks for; negative if paid. `step` is None for the sum."""

    step: int | None
    token: str
    units: int
    minimum: int


@dataclass(frozen=True)
class TotalLimits:
    """The user's limits on the sum of all steps.

    - `slippage`: how much worse than `expected` the sum may get, in hundredths of a percent. None
      if the steps check their own limits.
    - `at_least`: the minimum of the sum, by token. A positive one asks for a gain, 0 forbids a
      loss, and a negative one is a maximum payment.
    - `expected`: the sum of the steps when they were added.
    - `both`: whether the user has passed `slippage=`. Only then does it also limit the tokens of
      `at_least`.
    - `hint`: tells the user how to allow a worse result, if not by `slippage=`.
    - `previewed`: the newest preview of the whole transaction. It also limits what others get.
    - `advice`: tells the user how to get a new `expected`.
    - `outputs`: the limits of the swaps among the steps.
    - `without_unit`: the tokens whose minimum in `at_least` the user gave as a bare number.
    - `impact_error`: the rejection of a large trade, unless a step moves a token of `at_least`.
    """

    fee: FeeLimit
    slippage: int | None
    at_least: Mapping[str, int] = field(default_factory=dict)
    expected: Quoted | None = None
    both: bool = False
    hint: str = ""
    previewed: Quoted | None = None
    advice: str = CALL_AGAIN_HINT
    outputs: tuple[MinimumOutput, ...] = ()
    without_unit: frozenset[str] = frozenset()
    impact_error: Refused | None = field(default=None, compare=False)

    @property
    def wants_gain(self) -> bool:
        """Whether `at_least` asks for a gain, which makes warnings of large trades needless."""
        return any(minimum > 0 for minimum in self.at_least.values())

    def find_accepted_loss(self, paid_tokens: Iterable[str]) -> int:
        """Return the loss to price impact that these limits accept for a step, in basis points.

        A later step may take the step's output, so any minimum counts. A maximum payment counts
        only for its own token.
        """
        has_minimum = any(minimum >= 0 for minimum in self.at_least.values())
        if has_minimum or not self.at_least.keys().isdisjoint(paid_tokens):
            return ANY_LOSS
        return self.slippage or 0

    def check_impact(self, paid_tokens: Sequence[str], check: Callable[[int], object]) -> Self:
        """Run a step's check of its price impact, which takes the accepted loss.

        A minimum of 0 also holds if no step moves its token, and then it limits nothing. Only the
        last step shows that, so the returned limits keep the rejection for `check_minimums`.
        """
        accepted_loss = self.find_accepted_loss(paid_tokens)
        has_zero = 0 in self.at_least.values()
        limits_this_payment = not self.at_least.keys().isdisjoint(paid_tokens)
        if self.wants_gain or not has_zero or limits_this_payment:
            check(accepted_loss)
            return self
        try:
            check(self.slippage or 0)
        except Refused as error:
            if error.error_code != "unfair_price":
                raise
            check(accepted_loss)
            replace_hint(error, f"no step moves the token of your minimum: {error.hint}")
            return replace(self, impact_error=error.with_traceback(None))
        return self

    def check_minimum_scales(self, gains: Sequence[Gain], labels: Labels) -> None:
        """Raise `InvalidInput` for a minimum that seems to count whole tokens.

        Steps that cost no token in sum cannot lose by it, so an arbitrage may ask for any profit.
        """
        gets = total(units for units, _ in gains)
        if min(gets.values(), default=0) < 0:
            for name in sorted(self.without_unit):
                token = labels.denominations.of(name)
                check_minimum_scale(self.at_least[name], gets.get(name, 0), token, "at_least")

    def find_missed_minimum(self, gains: Sequence[Gain]) -> MissedMinimum | None:
        """Compare the steps with `outputs`, and their sum with `at_least`.

        The sum counts all sats but the fee.
        """
        for step, name, minimum in self.outputs:
            step_gets, _ = gains[step]
            if (units := step_gets.get(name, 0)) < minimum:
                return MissedMinimum(step, name, units, minimum)
        gets = total(add_carrier_sats(gains, always=True))
        for name, minimum in self.at_least.items():
            if (units := gets.get(name, 0)) < minimum:
                return MissedMinimum(None, name, units, minimum)
        return None

    def check_minimums(self, gains: Sequence[Gain], labels: Labels) -> None:
        """Raise `Refused` (StaleTip) if steps that are not sent yet miss a minimum."""
        moved = {name for gets, _ in gains for name, units in gets.items() if units}
        tokens_with_minimum = {name for name, units in self.at_least.items() if units >= 0}
        if self.impact_error and moved.isdisjoint(tokens_with_minimum):
            raise copy(self.impact_error)  # each caller may add to its message
        if (missed := self.find_missed_minimum(gains)) is None:
            return
        step, name, units, minimum = missed
        token = labels.denominations.of(name)
        outcome = amount(abs(units), token)
        limit = short_amount(abs(minimum), token)
        if step is None:
            message = (
                f"all steps together {'cost' if units < 0 else 'give'} {outcome}, "
                f"but you {'pay at most' if minimum < 0 else 'want at least'} {limit}"
            )
            hint = AT_LEAST_HINT
        else:
            message = (
                f"step {step + 1} {'costs' if units < 0 else 'gives'} {outcome}, "
                f"but its swap's limit is {limit}"
            )
            hint = "nothing was sent: run the block again with a new quote, or another limit"
        raise stale(message, units, minimum, hint, has_decimals=token.decimals > 0)

    def compare(
        self,
        expected: Quoted,
        current: Quoted,
        label: str,
        slippage: int,
        *,
        in_full: bool = False,
        advice: str = CALL_AGAIN_HINT,
        find_cause: FindCause | None = None,
    ) -> None:
        """Raise `Refused` (StaleTip) if `current` is over `slippage` worse than `expected`.

        `in_full` also compares what others get, and the fields of coins. The hint begins with
        `advice`. With `find_cause`, the error says who has changed the result.
        """
        exempt_keys = set() if self.both else {(SENDER, token) for token in self.at_least}
        expected, current = (
            replace(quote, own={key: n for key, n in quote.own.items() if key not in exempt_keys})
            for quote in (expected, current)
        )
        cause = CAUSE_OTHERS_FASTER if expected.prices == current.prices else CAUSE_PRICE_MOVED
        if find_cause and expected.pools:
            cause = find_cause(expected, current)
        check = partial(
            expected.check_all if in_full else expected.check, current, label, cause=cause
        )
        try:
            check(slippage)
        except Refused as exc:
            replace_hint(exc, format_missed_limit_hint(advice, check, self.hint, cause=cause))
            raise

    def check_against_previews(
        self,
        current: Quoted,
        label: str,
        steps: Iterable[tuple[str, Quoted, Quoted]] = (),
        find_cause: FindCause | None = None,
    ) -> None:
        """Raise `Refused` (StaleTip) if the sum `current` is worse than the user was shown.

        `steps` has the name, the preview and the present result of each step that was a preview.
        """
        slippage = self.slippage or 0
        expected = self.expected or current
        # The default slippage must not stop the cancellation of an order that is being filled.
        if slippage != SLIPPAGE or not expected.is_partly_filled(current):
            self.compare(
                expected, current, label, slippage, advice=self.advice, find_cause=find_cause
            )
        check_in_full = partial(
            TotalLimits.compare, in_full=True, advice=NEW_PREVIEW_HINT, find_cause=find_cause
        )
        if self.previewed is not None:
            check_in_full(self, self.previewed, current, label, slippage)
        for name, step_preview, step_quote in steps:
            check_in_full(replace(self, at_least={}), step_preview, step_quote, name, slippage)
