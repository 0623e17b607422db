"""Says on a card how current its figures are."""

from __future__ import annotations

from typing import NamedTuple

from grail.markup import Cell, Html, card


class Freshness(NamedTuple):
    """The network and the block that a display shows, and why it may not be the newest block."""

    network: str
    height: int
    problem: str = ""

    @property
    def where(self) -> str:
        """The network and the block, for a card's heading."""
        return f"{self.network} · block {self.height:,}"

    @property
    def _consequence(self) -> str:
        return f"This is the state at block {self.height:,}."

    def render_notice(self) -> Html:
        """Render the problem, if there is one."""
        return card.notice(self.problem, self._consequence) if self.problem else Html("")

    def list_rows(self) -> list[tuple[Cell, Cell]]:
        """Return the problem as a row of a text table, if there is one."""
        return [("warning", f"{self.problem} {self._consequence}")] if self.problem else []
