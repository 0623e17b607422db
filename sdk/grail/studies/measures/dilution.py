"""Follows the part of the reserves that the first liquidity providers still own.

A protocol fee that is paid in new shares leaves the reserves as they are. Uniswap v2 even mints
them only when liquidity changes, so it takes a trial withdrawal to see the shares that are due.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import islice, product
from typing import NamedTuple

from grail.client.exchanges.market import ROUNDING_UNITS, Quotes
from grail.contract.app_class.call import DEPLOY
from grail.contract.datatypes.abi.scalars import OWNER, U64, U128
from grail.contract.datatypes.own_tokens.fields import list_own_token_fields
from grail.contract.language.settings import get_locked_shares
from grail.market.venue import TRADER, Venue
from grail.simulation.engine.plans import QuotePlan
from grail.simulation.reading.markets import get_builtin_pool_state

TRIAL_DIVISOR = 100
"""A trial withdraws one in this many shares."""

MAX_TRIALS_PER_ACTION = 16

LAX_LIMITS = (0, 2**32 - 1)
"""Arguments that pass a check of a minimum amount, and of a deadline."""

TOLERANCE = 1e-6
"""A smaller relative difference does not show in a comparison's table."""

ValueReserves = Callable[[Sequence[float]], float]
"""Returns the value of an amount of each token, at the current market price."""


class WithdrawalCall(NamedTuple):
    """A call that may redeem shares. The argument None stands for their number."""

    action: str
    arguments: tuple[int | None, ...]


class TrialWithdrawal(NamedTuple):
    """What a withdrawal would do.

    `share_value` is what it pays for one share, and `claim` that value as a fraction of the
    reserves. Both have the relative rounding error `error`. It mints `due_shares` for others.
    """

    share_value: float
    claim: float
    error: float
    due_shares: int


def _iter_candidate_calls(venue: Venue) -> Iterator[WithdrawalCall]:
    """Yield calls such as `remove(shares)` and `remove(shares, min0, min1, to, deadline)`."""
    excluded = {DEPLOY, *(sale.method.name for sale in venue.sales)}
    for action, method in venue.state.app.outline.methods.items():
        numbers = [name for name, type_ in method.types.items() if type_ in [U64, U128]]
        if not method.is_action or action in excluded or not numbers:
            continue
        choices = list[Sequence[int | None]]()
        for name, type_ in method.types.items():
            if name == numbers[0]:
                choices.append([None])
            elif name in method.defaults:
                choices.append([method.defaults[name]])
            elif name in numbers:
                choices.append(LAX_LIMITS)
            elif type_ is OWNER:
                choices.append([TRADER])
            else:
                break
        else:
            for arguments in islice(product(*choices), MAX_TRIALS_PER_ACTION):
                yield WithdrawalCall(action, arguments)


class Dilution:
    """Counts the shares that an exchange mints for others, and checks that by trial withdrawals.

    - `stake`: the factor by which new shares have changed a provider's part of the reserves.
    - `is_unchecked`: whether providers may have claims that no trial withdrawal could measure.
    """

    def __init__(self, venue: Venue, value_reserves: ValueReserves) -> None:
        state = venue.state
        self._venue = venue
        self._value_reserves = value_reserves
        self._shares_index = state.app.plain.main_kind.names.index("shares")
        self._locked_shares = get_locked_shares(state.app.plain.main_kind.plain) or 0
        self._last_plan: tuple[Quotes, WithdrawalCall, QuotePlan] | None = None
        self.stake = 1.0
        self.is_unchecked = False
        self._call: WithdrawalCall | None = None
        if get_builtin_pool_state(venue.world, state) is None:  # `Pool` has no protocol fee
            self._call = next(filter(self._try_withdrawal, _iter_candidate_calls(venue)), None)
            self.is_unchecked = self._call is None and self._may_record_claims()
        self._trial: TrialWithdrawal | None = None
        self._supply = 0
        self._measure_supply()
        # The factor by which withdrawals differ from what `stake` predicts, and its rounding error.
        self._drift = 1.0
        self._drift_error = self._trial.error if self._trial else 0.0
        self._has_unexplained_shares = False
        self._has_hook_loss = False

    def _may_record_claims(self) -> bool:
        state = self._venue.state
        own_tokens = list_own_token_fields(state.app.outline.apps)
        return bool(self._get_minted_shares() or state.maps or state.coins or own_tokens)

    def _get_minted_shares(self) -> int:
        return self._venue.state.pool.fields[self._shares_index]

    def _plan_withdrawal(self, call: WithdrawalCall) -> QuotePlan:
        """Run the call, unless the exchange is unchanged and the last run ignored the height."""
        venue = self._venue
        if self._last_plan is not None:
            market, last_call, plan = self._last_plan
            if market is venue.market and last_call == call and not plan.tx.reads_height:
                return plan
        shares = max(self._get_minted_shares() // TRIAL_DIVISOR, 1)
        arguments = [shares if argument is None else argument for argument in call.arguments]
        plan = QuotePlan(
            venue.world, venue.state, call.action, arguments, TRADER, show_prints=False
        )
        self._last_plan = venue.market, call, plan
        return plan

    def _try_withdrawal(self, call: WithdrawalCall) -> TrialWithdrawal | None:
        """Return None unless the call burns shares and pays from each reserve. Nothing changes."""
        venue = self._venue
        try:
            plan = self._plan_withdrawal(call)
        except Exception:  # noqa: BLE001 -- the author's code may fail in any way on a guessed call
            return None
        burned = int(plan.tx.burned)
        payout = [plan.gets[plan.tokens.index(token)] for token in venue.tokens]
        reserves = venue.market.reserves
        value = self._value_reserves(payout)
        is_one_sided = any(
            units <= 0 and reserve > TRIAL_DIVISOR * ROUNDING_UNITS
            for units, reserve in zip(payout, reserves, strict=True)
        )
        if not burned or is_one_sided or value <= 0 or not any(reserves):
            return None
        return TrialWithdrawal(
            share_value=value / burned,
            claim=value / burned / self._value_reserves(reserves),
            error=self._value_reserves((ROUNDING_UNITS, ROUNDING_UNITS)) / value,
            due_shares=int(plan.tx.minted),
        )

    def _measure_supply(self) -> None:
        """Count all shares, with those that are due. After a failed trial, the last count stays."""
        supply = self._get_minted_shares() + self._locked_shares
        if self._call is None:
            self._supply = supply
        elif trial := self._try_withdrawal(self._call):
            self._trial = trial
            self._supply = supply + trial.due_shares
        else:
            self.is_unchecked = True

    def update(self) -> None:
        """Count the shares that are new since the last update as a fee to others."""
        old_supply = self._supply
        old_trial = self._trial
        self._measure_supply()
        if old_trial is None or self._trial is None:
            # Shares that cannot be redeemed may be mere rewards, which cost the providers nothing.
            self._has_unexplained_shares |= 0 < old_supply != self._supply
            return
        factor = old_supply / self._supply
        self.stake *= factor
        self._drift *= self._trial.claim / old_trial.claim / factor

    def record_liquidity_change(self) -> None:
        """Count the change of shares since the last update as a deposit or a withdrawal."""
        old_trial = self._trial
        self._measure_supply()
        if old_trial is None or self._trial is None:
            return
        if self._trial is old_trial:  # the trial failed, so later supplies have no baseline
            self._call = None
            self._trial = None
            self._measure_supply()
            return
        error = old_trial.error + self._trial.error
        self._drift_error += error
        self._has_hook_loss |= self._trial.share_value < old_trial.share_value * (1 - error)

    def collect_warnings(self) -> dict[str, str]:
        """Return the reasons to doubt the results, by the keys of `Backtest.warnings`."""
        warnings = {}
        if self._has_unexplained_shares:
            warnings["shares"] = (
                "changes its number of shares without a deposit, and no trial withdrawal shows "
                "what they are worth. If they own a part of the reserves, the results are wrong: "
                "add an action such as remove(shares), which burns shares and pays both tokens"
            )
        if self._has_hook_loss:
            warnings["hook"] = (
                "had the value of its shares lowered by on_step, in a step in which it also "
                "changed the reserves. The results omit the providers' loss from this"
            )
        if self._call is not None and self._trial is not None:
            difference = self._drift - 1
            if abs(difference) > self._drift_error + self._trial.error + TOLERANCE:
                warnings["holdings"] = (
                    f"pays {abs(difference):.4%} {'less' if difference < 0 else 'more'} in a trial "
                    f"of {self._call.action}() than its result says. Unless that is a change of "
                    "its withdrawal fee, declare what the holders of its shares own in "
                    'Trades(...): reserves=("FIELD0", "FIELD1") or reserves="_METHOD"'
                )
        return warnings
