"""The user's limits on the sum of a transaction's steps."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import NamedTuple, Self

from grail.apps.pool.price_impact import TradeLoss, is_loss_too_high
from grail.apps.pool.stated_limits import check_minimum_scale
from grail.calls.user_warnings import warn
from grail.client.guards.call_losses import CallLoss
from grail.client.guards.call_risks import TOGETHER_HINT, AcceptedRisks
from grail.client.guards.chained_trades import (
    ACCEPT_LOSS_HINT,
    BlockTrade,
    ChainedLoss,
    find_chained_loss,
)
from grail.client.guards.price_limits import is_close_minimum
from grail.client.guards.trade_limits import (
    CALL_AGAIN_HINT,
    CAUSE_OTHERS_FASTER,
    CAUSE_PRICE_MOVED,
    NEW_PREVIEW_HINT,
    Quoted,
    Value,
    Written,
    format_missed_limit_hint,
    make_stale_error,
)
from grail.client.liquidity.guards import DepositLoss
from grail.client.together.receipts import (
    Gain,
    add_carrier_sats,
    sum_by_token,
)
from grail.display import format_amount
from grail.display.amounts import format_short_amount, replace_hint
from grail.draft.fee_limit import FeeLimit
from grail.errors import Refused
from grail.protocol.charms.app import Contract
from grail.user_input.quantities import SLIPPAGE
from grail.wallet.names import Labels

FindCause = Callable[[Quoted, Quoted], str]
"""Says why the second result differs from the first, which the user was shown."""

SENDER = ""
"""Takes the place of a coin in a key of `Quoted.own`, for what goes to the sender's wallet."""

AT_LEAST_HINT = "nothing was sent: lower at_least=, or wait for a better price"

_LARGE_STEP_HINT = (
    f"state a limit near the block's result with at_least= or --at-least; or {ACCEPT_LOSS_HINT}"
)


def assume_cause(expected: Quoted, current: Quoted) -> str:
    """A `FindCause` that knows only the two quotes."""
    return CAUSE_OTHERS_FASTER if expected.prices == current.prices else CAUSE_PRICE_MOVED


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
    taken = Counter[tuple[str, str]]()
    fields: dict[tuple[str, str], Value] = {}
    written: dict[str, Written] = {}
    seen_apps = set[str]()
    for number, (app_name, quoted) in enumerate(steps, 1):
        app = f"{app_name} in step {number}" if app_name in seen_apps else app_name
        seen_apps.add(app_name)
        written |= {f"{name} of {app}": write for name, write in quoted.written.items()}
        for (coin, token), units in quoted.own.items():
            holder = SENDER if coin == SENDER else f"{coin} of {app}"
            own[holder, token] += units
        for (payee, token), units in quoted.others.items():
            others[f"{payee} at {app}", token] += units
        for (coin, name), value in quoted.fields.items():
            fields[f"{coin} of {app}", name] = value
        taken.update(quoted.taken)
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


class PreviewedStep(NamedTuple):
    """A step that the user has passed as a preview: its name, that preview, and its result now."""

    label: str
    shown: Quoted
    current: Quoted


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
    - `trades`: the losses and the limits of the trades among the steps, when they were added.
    - `position_steps`: the steps that use a position of the sender.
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
    trades: tuple[BlockTrade, ...] = ()
    position_steps: tuple[int, ...] = ()

    def may_cover_trade(self, *, is_purchase: bool) -> bool:
        """Whether `at_least` may replace a trade's bound. Only the last step shows if it does."""
        has_minimum = any(minimum >= 0 for minimum in self.at_least.values())
        return has_minimum or (is_purchase and bool(self.at_least))

    def add_trade(self, trade: BlockTrade) -> Self:
        """Return limits that check this trade with all other steps."""
        return replace(self, trades=(*self.trades, trade))

    def add_position_step(self, step: int) -> Self:
        """Return limits that count this step as a cost, since it uses a position of the sender."""
        return replace(self, position_steps=(*self.position_steps, step))

    def check_call(
        self,
        step: int,
        app: Contract,
        gets: Mapping[str, int],
        measure_loss: Callable[[], CallLoss],
        measure_from_start: Callable[[], CallLoss] | None = None,
        *,
        is_previewed: bool = False,
    ) -> Self:
        """Raise or warn as `wallet.use` does, unless a limit on the sum may cover the step.

        If earlier steps have changed the app, `measure_from_start` uses its price before the block.
        A preview accepts a loss above the bound. A smaller one counts in the block's sum.
        """
        call = measure_loss()
        slippage = self.slippage or 0
        if not isinstance(call.loss, TradeLoss):
            if not is_previewed and not self._limits_deposit(gets, call.loss):
                call.check(slippage, ACCEPT_LOSS_HINT)
            return self

        if is_previewed and is_loss_too_high(call.loss.basis_points):
            return self
        may_be_covered = is_previewed or self.may_cover_trade(is_purchase=call.is_purchase)
        if not may_be_covered and call.format_warning(slippage):
            has_output = any(units > 0 for units in gets.values())
            call.check(slippage, _LARGE_STEP_HINT if has_output else ACCEPT_LOSS_HINT)
            return self

        loss = call.loss
        if measure_from_start and isinstance(total_loss := measure_from_start().loss, TradeLoss):
            loss = total_loss
        trade = BlockTrade(
            range(step, step + 1),
            loss,
            can_reject=call.can_reject,
            pools=(app,),
            is_purchase=call.is_purchase,
        )
        return self.add_trade(trade)

    def _limits_deposit(self, gets: Mapping[str, int], loss: DepositLoss | None) -> bool:
        """Whether `at_least` limits the price of a deposit's shares.

        A deposit of offered amounts needs a minimum of shares. One that names its shares needs a
        maximum of each token: at a false price, it pays less of one, and more of the other.
        """
        has_minimum = any(
            units > 0 and is_close_minimum(self.at_least.get(token, 0), units)
            for token, units in gets.items()
        )
        paid_tokens = [name for name, units in gets.items() if units < 0 and name != "sats"]
        has_maximums = bool(paid_tokens) and all(
            self.at_least.get(name, 0) < 0 for name in paid_tokens
        )
        if loss is None:  # it can only get the warning of a lopsided deposit
            return has_minimum or has_maximums
        return has_minimum if loss.has_offers else has_maximums

    def _find_chained_loss(self, gains: Sequence[Gain], *, can_reject: bool) -> ChainedLoss | None:
        trades = [trade for trade in self.trades if trade.can_reject or not can_reject]
        step_gets = [gets for gets, _ in gains]
        slippage = self.slippage or 0
        return find_chained_loss(step_gets, trades, self.at_least, slippage, self.position_steps)

    def warn_of_trades(self, gains: Sequence[Gain]) -> None:
        """Warn of a high loss that `check_minimums` does not reject."""
        loss = self._find_chained_loss(gains, can_reject=False)
        if loss is not None and self._find_chained_loss(gains, can_reject=True) is None:
            warn(UserWarning(loss.describe()))

    def check_minimum_scales(self, gains: Sequence[Gain], labels: Labels) -> None:
        """Raise `InvalidInput` for a minimum that seems to count whole tokens.

        Steps that cost no token in sum cannot lose by it, so an arbitrage may ask for any profit.
        """
        gets = sum_by_token(units for units, _ in gains)
        if min(gets.values(), default=0) < 0:
            for name in sorted(self.without_unit):
                token = labels.denominations.get_denomination(name)
                check_minimum_scale(self.at_least[name], gets.get(name, 0), token, "at_least")

    def find_missed_minimum(self, gains: Sequence[Gain]) -> MissedMinimum | None:
        """Compare the steps with `outputs`, and their sum with `at_least`.

        The sum counts all sats but the fee.
        """
        for step, name, minimum in self.outputs:
            step_gets, _ = gains[step]
            if (units := step_gets.get(name, 0)) < minimum:
                return MissedMinimum(step, name, units, minimum)
        gets = sum_by_token(add_carrier_sats(gains, always=True))
        for name, minimum in self.at_least.items():
            if (units := gets.get(name, 0)) < minimum:
                return MissedMinimum(None, name, units, minimum)
        return None

    def check_minimums(self, gains: Sequence[Gain], labels: Labels) -> None:
        """Raise `Refused` if unsent steps miss a minimum, or lose over a tenth without one."""
        if (missed := self.find_missed_minimum(gains)) is None:
            if loss := self._find_chained_loss(gains, can_reject=True):
                self.check_minimum_scales(gains, labels)  # a missing unit is the likelier mistake
                raise loss.make_error()
            return
        step, name, units, minimum = missed
        token = labels.denominations.get_denomination(name)
        outcome = format_amount(abs(units), token)
        limit = format_short_amount(abs(minimum), token)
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
        raise make_stale_error(message, units, minimum, hint, has_decimals=token.decimals > 0)

    def compare(
        self,
        expected: Quoted,
        current: Quoted,
        label: str,
        slippage: int,
        *,
        in_full: bool = False,
        advice: str = CALL_AGAIN_HINT,
        find_cause: FindCause = assume_cause,
    ) -> None:
        """Raise `Refused` (StaleTip) if `current` is over `slippage` worse than `expected`.

        `in_full` also compares what others get, and the fields of coins. The hint begins with
        `advice`. `find_cause` says who has changed the result.
        """
        exempt_keys = set() if self.both else {(SENDER, token) for token in self.at_least}
        expected, current = (
            replace(quote, own={key: n for key, n in quote.own.items() if key not in exempt_keys})
            for quote in (expected, current)
        )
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
        steps: Iterable[PreviewedStep] = (),
        find_cause: FindCause = assume_cause,
    ) -> None:
        """Raise `Refused` (StaleTip) if the sum `current` is worse than the user was shown."""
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
