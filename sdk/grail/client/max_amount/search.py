"""Finds a call's Max from trial runs alone: the largest accepted amount, and what it moves."""

from __future__ import annotations

from collections.abc import Iterator
from typing import cast

from grail.client.max_amount.bisection import find_largest, iter_powers_below
from grail.client.max_amount.request import MaxAmount, MaxRequest, Payment
from grail.client.max_amount.trials import Trial, Trials
from grail.client.moved_tokens import SENDER
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.scalars import Integer
from grail.errors import InvalidInput


def find_max(method: Method, request: MaxRequest, run_trial: Trial) -> MaxAmount:
    """Return the largest accepted amount.

    Raises a trial's error if no amount is accepted, and `InvalidInput` for a number that moves
    nothing, such as `min_out`: its largest value would only remove a guard.
    """
    name = request.parameter
    values = cast(Integer, method.types[name]).range
    trials = Trials(lambda amount: run_trial(amount - values.start))
    largest = find_largest(trials, min(request.ceiling or values[-1], values[-1]))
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


def _find_smaller(trials: Trials, amount: int) -> int:
    """Return an accepted amount below this one, or 0. A minimum may be near."""
    candidates = amount // 2, amount * 15 // 16, amount - 1
    return next((n for n in candidates if n and trials.run(n)), 0)


def _scales_a_move(trials: Trials, amount: int) -> bool:
    """Whether an amount is accepted, and a smaller one moves less, roughly in proportion."""
    if not trials.run(amount):
        return False
    moves = trials.get_moves(amount)
    if amount == 1:  # the last unit of a debt
        nothing = trials.run(0)
        return 1 in map(abs, moves.values()) and (nothing is None or nothing.moves != moves)
    if not (smaller := _find_smaller(trials, amount)):
        return False
    for key, units in moves.items():
        decrease = abs(units) - abs(trials.get_moves(smaller)[key])
        expected = abs(units) * (amount - smaller) // amount
        if decrease > 0 and abs(decrease - expected) <= expected // 2 + 1:
            return True
    return False


def _iter_uncapped_amounts(trials: Trials, largest: int) -> Iterator[int]:
    """Yield amounts that may lie below the app's own cap, the likeliest first."""
    sizes = {abs(units) for units in trials.get_moves(largest).values()}
    if any(sizes):
        yield from sorted(size for size in sizes if 0 < size < largest)
        yield from iter_powers_below(largest)


def _find_payment(trials: Trials, amount: int, largest: int) -> Payment | None:
    """Return what `largest` moves of the asset that `amount` moves one for one, within 25 %."""
    moves = trials.get_moves(amount)
    distances = {key: abs(abs(units) - amount) for key, units in moves.items() if units}
    near = [key for key, distance in distances.items() if distance <= amount // 4 + 1]
    if not near:
        return None
    asset, party = min(near, key=distances.__getitem__)
    all_moves = trials.get_moves(largest)
    return Payment(asset, abs(all_moves[asset, party]), all_moves[asset, SENDER] < 0)
