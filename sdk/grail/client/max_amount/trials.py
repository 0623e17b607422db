"""Runs a call with different amounts, and keeps what each run has moved or why it has failed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable
from typing import NamedTuple

from grail.client.moved_tokens import Move
from grail.contract.language.failed_operation import get_difference
from grail.display.amounts import replace_hint
from grail.errors import GrailError, InsufficientFunds, InvalidInput, Unsatisfied
from grail.wallet.amount_parser import Asset
from grail.wallet.coins import get_shortfall

_NUMBER = re.compile(r"\d[\d,.]*")


class Effects(NamedTuple):
    """What an accepted trial moves, and the state that it leaves, in any comparable form."""

    moves: Iterable[Move]
    state: object


Trial = Callable[[int], Effects]
"""Runs the call with a number, and sends nothing. Raises `Unsatisfied` or `InvalidInput`."""


class Acceptance(NamedTuple):
    """A trial's `Effects`, with its moves summed by asset and party."""

    moves: Counter[tuple[Asset, str]]
    state: object


class Rejection(NamedTuple):
    """A trial's error. `rule` is equal if the same rule has failed; `excess` says by how much."""

    error: GrailError
    rule: object
    excess: int | None


class Trials:
    """The trials of one search, by their amounts."""

    def __init__(self, run_trial: Trial) -> None:
        self._run_trial = run_trial
        self.accepted: dict[int, Acceptance] = {}
        self.rejected: dict[int, Rejection] = {}

    def run(self, amount: int) -> Acceptance | None:
        """Try an amount, unless it was tried before. Returns None if it is rejected."""
        if amount in self.accepted or amount in self.rejected:
            return self.accepted.get(amount)
        try:
            effects = self._run_trial(amount)
        except (Unsatisfied, InvalidInput) as error:
            rule = getattr(error, "line", 0), _NUMBER.sub("", str(error))
            is_rule = isinstance(error, Unsatisfied)
            excess = get_difference(error) if is_rule else get_shortfall(error)
            self.rejected[amount] = Rejection(error, rule, excess)
            return None
        moves = Counter[tuple[Asset, str]]()
        for asset, party, units in effects.moves:
            moves[asset, party] += units
        self.accepted[amount] = Acceptance(moves, effects.state)
        return self.accepted[amount]

    def get_moves(self, amount: int) -> Counter[tuple[Asset, str]]:
        """Return what an accepted amount moves."""
        return self.accepted[amount].moves

    def choose_error(self, parameter: str) -> GrailError:
        """Return the rejection that says best why no amount passes."""
        errors = {amount: rejection.error for amount, rejection in self.rejected.items()}
        # If the app accepts an amount that the wallet cannot pay, its other rules are no obstacle.
        unpaid = [n for n, error in errors.items() if isinstance(error, InsufficientFunds)]
        amount = min(unpaid or errors)
        error = errors[amount]
        hint = f'"max" found no {parameter} that passes, and this is the error for {amount:,}'
        replace_hint(error, f"{hint}; {error.hint}" if unpaid and error.hint else hint)
        return error
