"""Finds the largest amount that a call accepts, from trial runs alone.

The search needs no declaration and no class. An app may have a minimum and gaps, so it can miss a
narrow range. It never returns an amount that a trial has rejected.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple, cast

from grail.client.max_amount.request import MaxRequest
from grail.client.moved_tokens import SENDER, Move
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.scalars import Integer
from grail.display.amounts import replace_hint
from grail.errors import GrailError, InsufficientFunds, InvalidInput, Unsatisfied
from grail.wallet.amount_parser import Asset

MAX_GAP_TRIALS = 64
"""Maximum number of trials that look for an accepted amount between two rejected ones."""

MAX_GAP_FACTOR = 10
"""Such an amount is sought only up to this multiple of the largest accepted one."""

_NUMBER = re.compile(r"\d[\d,.]*")


class Effects(NamedTuple):
    """What an accepted trial moves, and the state that it leaves, in any comparable form."""

    moves: Iterable[Move]
    state: object


Trial = Callable[[int], Effects]
"""Runs the call with a stored number, and sends nothing. Raises `Unsatisfied` or `InvalidInput`."""


class Payment(NamedTuple):
    """Units of an asset that a call moves, and whether the sender pays them."""

    asset: Asset
    units: int
    is_paid_in: bool


@dataclass(frozen=True)
class MaxAmount:
    """The result of a search.

    - `units`: the argument, and `stored` the same as the app stores it.
    - `is_all`: whether the app itself limits what moves, so that `units` stands for everything.
    - `payment`: the payment that equals the amount, apart from fees and rounding, if there is one.
    """

    parameter: str
    units: int
    stored: int
    is_all: bool
    payment: Payment | None

    @property
    def shown_units(self) -> int:
        """The number that users see: for All, what it moves now."""
        return self.payment.units if self.is_all and self.payment else self.units

    @property
    def later_request(self) -> MaxRequest:
        """The request for sending a preview of this amount: never more, unless it is All."""
        return MaxRequest(self.parameter, None if self.is_all else self.units)


def find_max(method: Method, request: MaxRequest, run_trial: Trial) -> MaxAmount:
    """Return the largest accepted amount.

    Raises a trial's error if no amount is accepted, and `InvalidInput` for a number that moves
    nothing, such as `min_out`: its largest value would only remove a guard.
    """
    name = request.parameter
    values = cast(Integer, method.types[name]).range
    trials = _Trials(lambda amount: run_trial(amount - values.start))
    largest = _search(trials, min(request.ceiling or values[-1], values[-1]))
    if not largest:
        raise trials.choose_error(name)
    stored = largest - values.start
    if _scales_a_move(trials, largest):
        payment = _find_payment(trials, largest, largest)
        return MaxAmount(name, largest, stored, is_all=False, payment=payment)
    for amount in _iter_uncapped_amounts(trials, largest):
        if _scales_a_move(trials, amount):
            payment = _find_payment(trials, amount, largest)
            return MaxAmount(name, largest, stored, is_all=True, payment=payment)
    smaller = _find_smaller(trials, largest)
    if largest == values[-1] or (smaller and trials.run(smaller) == trials.run(largest)):
        moves_anything = any(trials.get_moves(largest).values())
        problem = "no payment depends on it" if moves_anything else "the call would move nothing"
        raise InvalidInput(
            f'{method.name}: {name} cannot be "max", because {problem}',
            hint='give a number: "max" is for an amount that is paid or received, and for no limit',
        )
    payment = None if smaller else _find_payment(trials, largest, largest)
    return MaxAmount(name, largest, stored, is_all=False, payment=payment)


class _Accepted(NamedTuple):
    moves: Counter[tuple[Asset, str]]
    state: object


class _Trials:
    """Runs each amount once, and keeps the results."""

    def __init__(self, run_trial: Trial) -> None:
        self._run_trial = run_trial
        self.accepted: dict[int, _Accepted] = {}
        self.rejected: dict[int, GrailError] = {}
        self.reasons: dict[int, object] = {}
        """For each rejected amount, a key that is equal if the same rule has failed."""

    def run(self, amount: int) -> _Accepted | None:
        if amount in self.accepted or amount in self.rejected:
            return self.accepted.get(amount)
        try:
            effects = self._run_trial(amount)
        except (Unsatisfied, InvalidInput) as error:
            self.rejected[amount] = error
            self.reasons[amount] = getattr(error, "line", 0), _NUMBER.sub("", str(error))
            return None
        moves = Counter[tuple[Asset, str]]()
        for asset, party, units in effects.moves:
            moves[asset, party] += units
        self.accepted[amount] = _Accepted(moves, effects.state)
        return self.accepted[amount]

    def get_moves(self, amount: int) -> Counter[tuple[Asset, str]]:
        return self.accepted[amount].moves

    def choose_error(self, parameter: str) -> GrailError:
        """Return the rejection that says best why no amount passes."""
        # If the app accepts an amount that the wallet cannot pay, its other rules are no obstacle.
        unpaid = [n for n, error in self.rejected.items() if isinstance(error, InsufficientFunds)]
        amount = min(unpaid or self.rejected)
        error = self.rejected[amount]
        hint = f'"max" found no {parameter} that passes, and this is the error for {amount:,}'
        replace_hint(error, f"{hint}; {error.hint}" if unpaid and error.hint else hint)
        return error


def _search(trials: _Trials, top: int) -> int:
    """Return the largest accepted amount up to `top`, or 0."""
    for amount in (top, *_iter_powers_below(top)):
        if trials.run(amount):
            break
    gap_trials = 0
    while interval := _find_open_interval(trials):
        low, high = interval
        gap_trials += low in trials.rejected
        if gap_trials > MAX_GAP_TRIALS and low in trials.rejected:
            break
        trials.run(_pick_round_number(low, high))
    return max(trials.accepted, default=0)


def _iter_powers_below(amount: int) -> Iterator[int]:
    """Yield powers of ten, the largest first. Unlike powers of two, they are whole lots."""
    if amount > 1:
        yield from (10**exponent for exponent in reversed(range(len(str(amount - 1)))))


def _find_open_interval(trials: _Trials) -> tuple[int, int] | None:
    """Return the lowest two neighbouring trials between which a larger amount may be accepted.

    Between two rejections, that takes different rules: a minimum and a maximum, or the rules "leave
    no dust" and "take no more than you have".
    """
    best = max(trials.accepted, default=0)
    amounts = sorted(n for n in (*trials.accepted, *trials.rejected) if n >= best)
    for low, high in pairwise(amounts):
        if best and low > best * MAX_GAP_FACTOR:
            break
        if high - low > 1 and trials.reasons.get(low) != trials.reasons[high]:
            return low, high
    return None


def _pick_round_number(low: int, high: int) -> int:
    """Return the middle one of the roundest numbers strictly between two others."""
    step = 10 ** len(str(high))
    while (first := low // step + 1) > (last := (high - 1) // step):
        step //= 10
    return int((first + last) // 2 * step)


def _find_smaller(trials: _Trials, amount: int) -> int:
    """Return an accepted amount below this one, or 0. A minimum may be near."""
    candidates = amount // 2, amount * 15 // 16, amount - 1
    return next((n for n in candidates if n and trials.run(n)), 0)


def _scales_a_move(trials: _Trials, amount: int) -> bool:
    """Whether an amount is accepted, and a smaller one moves less, roughly in proportion."""
    if not trials.run(amount):
        return False
    moves = trials.get_moves(amount)
    if amount == 1:  # no smaller amount can tell
        return any(abs(units) == 1 for units in moves.values())
    if not (smaller := _find_smaller(trials, amount)):
        return False
    for key, units in moves.items():
        decrease = abs(units) - abs(trials.get_moves(smaller)[key])
        expected = abs(units) * (amount - smaller) // amount
        if decrease > 0 and abs(decrease - expected) <= expected // 2 + 1:
            return True
    return False


def _iter_uncapped_amounts(trials: _Trials, largest: int) -> Iterator[int]:
    """Yield amounts that may lie below the app's own cap, the likeliest first."""
    sizes = {abs(units) for units in trials.get_moves(largest).values()}
    if any(sizes):
        yield from sorted(size for size in sizes if 0 < size < largest)
        yield from _iter_powers_below(largest)


def _find_payment(trials: _Trials, amount: int, largest: int) -> Payment | None:
    """Return what `largest` moves of the asset that `amount` moves one for one, within 25 %."""
    moves = trials.get_moves(amount)
    distances = {key: abs(abs(units) - amount) for key, units in moves.items() if units}
    near = [key for key, distance in distances.items() if distance <= amount // 4 + 1]
    if not near:
        return None
    asset, party = min(near, key=distances.__getitem__)
    all_moves = trials.get_moves(largest)
    return Payment(asset, abs(all_moves[asset, party]), all_moves[asset, SENDER] < 0)
