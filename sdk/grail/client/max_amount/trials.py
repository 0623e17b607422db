"""Runs a call with different amounts, and keeps what each run has moved or why it has failed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from grail.client.guards.moved_tokens import Move
from grail.contract.language.failed_operation import get_difference
from grail.display.amounts import replace_hint
from grail.errors import GrailError, InsufficientFunds, InvalidInput, Unsatisfied
from grail.wallet.amount_reader import Asset
from grail.wallet.coins import get_shortfall

_NUMBER = re.compile(r"\d[\d,.]*")


class MapCell(NamedTuple):
    """A number in a map's entry. It may be a balance, so what a call takes from it is a move."""

    entry: object
    column: int


MoveKey = tuple[Asset | MapCell, str]
"""What moves, and for which party."""

MapWrite = tuple[object, Sequence[int] | None, Sequence[int]]
"""What identifies an entry, and its numbers before and after a call, which are empty if absent."""


class TrialEffects(NamedTuple):
    """What an accepted trial moves and writes, and its coins' fields in any comparable form."""

    moves: Iterable[Move]
    state: object
    writes: Sequence[MapWrite] = ()


Trial = Callable[[int], TrialEffects]
"""Runs the call with a number, and sends nothing. Raises `Unsatisfied` or `InvalidInput`."""


class AcceptedTrial(NamedTuple):
    """A trial's `TrialEffects`, with its moves summed by asset and party."""

    moves: Counter[MoveKey]
    state: object


class RejectedTrial(NamedTuple):
    """A trial's error. `rule` is equal if the same rule has failed; `excess` says by how much."""

    error: GrailError
    rule: object
    excess: int | None


class Trials:
    """The trials of one search, by their amounts."""

    def __init__(self, run_trial: Trial) -> None:
        self._run_trial = run_trial
        self.accepted: dict[int, AcceptedTrial] = {}
        self.rejected: dict[int, RejectedTrial] = {}

    def run(self, amount: int) -> AcceptedTrial | None:
        """Try an amount, unless it was tried before. Returns None if it is rejected."""
        if amount in self.accepted or amount in self.rejected:
            return self.accepted.get(amount)
        try:
            effects = self._run_trial(amount)
        except (Unsatisfied, InvalidInput) as error:
            rule = getattr(error, "line", 0), _NUMBER.sub("", str(error))
            is_rule = isinstance(error, Unsatisfied)
            excess = get_difference(error) if is_rule else get_shortfall(error)
            self.rejected[amount] = RejectedTrial(error, rule, excess)
            return None
        moves = Counter[MoveKey]()
        for asset, party, units in effects.moves:
            moves[asset, party] += units
        for cell, units in _iter_debits(effects.writes):
            moves[cell, "map"] -= units
        self.accepted[amount] = AcceptedTrial(moves, (effects.state, effects.writes))
        return self.accepted[amount]

    def count_in(self, lot: int) -> Trials:
        """Return trials by the number of lots, which are recorded here too."""

        def run_lots(lots: int) -> TrialEffects:
            if not self.run(lots * lot):
                raise self.rejected[lots * lot].error
            return TrialEffects((), None)

        return Trials(run_lots)

    def move_alike(self, accepted_amount: int, other: int) -> bool:
        """Whether another amount is accepted too, and moves the same."""
        return bool(self.run(other)) and self.get_moves(other) == self.get_moves(accepted_amount)

    def get_moves(self, amount: int) -> Counter[MoveKey]:
        """Return what an accepted amount moves."""
        return self.accepted[amount].moves

    def choose_error(self, parameter: str) -> GrailError:
        """Return the rejection that says best why no amount passes."""
        errors = {amount: rejection.error for amount, rejection in self.rejected.items()}
        # If the app accepts an amount that the wallet cannot pay, its other rules are no obstacle.
        unpaid = [n for n, error in errors.items() if isinstance(error, InsufficientFunds)]
        amount = min(unpaid or errors)
        error = errors[amount]
        hint = f'"max" found no {parameter} that the app accepts. This is the error for {amount:,}'
        replace_hint(error, f"{hint}; {error.hint}" if unpaid and error.hint else hint)
        return error


def _iter_debits(writes: Iterable[MapWrite]) -> Iterator[tuple[MapCell, int]]:
    """Yield the numbers that fall. One that rises with an argument may only record a limit."""
    for entry, old_row, new_row in writes:
        for column, old in enumerate(old_row or ()):
            if (debit := old - (new_row[column] if new_row else 0)) > 0:
                yield MapCell(entry, column), debit
