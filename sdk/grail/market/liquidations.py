"""`market.liquidations`: what the liquidator has sent, and what it has missed."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from grail.display import Cell, Table
from grail.display.frames import make_frame
from grail.markup import NumberText
from grail.markup.long_tables import select_ends

UNPROFITABLE = "unprofitable"
NO_BUYER = "no buyer"
OUTDATED = "rejected after other liquidations"


class Liquidation(NamedTuple):
    """A call that the app accepted. The liquidator has sent it, unless it has a `problem`.

    `loan` is a serial number. `profit` is in the unit of account, after the sale of the collateral
    and the miners' fee. It is NaN for a call that was not sent.
    """

    step: int
    app: str
    loan: int
    action: str
    profit: float
    problem: str = ""


class Liquidations(Table, list[Liquidation]):
    """The calls that were sent, the oldest first. The table and the frame also have missed ones.

    - `attempts`: the sent and the missed calls. A loan has at most one in a step.
    - `missed`: the number of missed calls by their problem: "unprofitable", "no room in the block",
      "no buyer", "insufficient funds" or "rejected after other liquidations".
    - `rejected`: how often the app gave each reason to reject a call, also for healthy loans.
    """

    def __init__(self, attempts: Iterable[Liquidation], rejected: Counter[str], unit: str) -> None:
        self.attempts = list(attempts)
        super().__init__(attempt for attempt in self.attempts if not attempt.problem)
        self.missed = Counter(attempt.problem for attempt in self.attempts if attempt.problem)
        self.rejected = rejected
        self._unit = unit

    def to_frame(self) -> Any:
        """A DataFrame of the sent and the missed calls, with the members of `Liquidation`."""
        return make_frame(Liquidation._fields, self.attempts)

    def _title(self) -> str:
        lines = [f"{len(self):,} liquidation{'s' * (len(self) != 1)}; profits in {self._unit}"]
        for problem, count in self.missed.most_common():
            lines.append(f"{count:,} missed: {problem}")
        for reason, count in self.rejected.most_common():
            lines.append(f"{count:,} rejected by the app: {reason}")
        return "\n".join(lines)

    def _head(self) -> Sequence[str]:
        return Liquidation._fields

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [_format_row(attempt) for attempt in self.attempts]

    def _select_rows(self) -> tuple[Sequence[Sequence[Cell]], int]:
        attempts, omitted = select_ends(self.attempts)
        return [_format_row(attempt) for attempt in attempts], omitted


def _format_row(attempt: Liquidation) -> Sequence[Cell]:
    profit = NumberText("" if math.isnan(attempt.profit) else f"{attempt.profit:z,.2f}")
    return attempt.step, attempt.app, attempt.loan, attempt.action, profit, attempt.problem
