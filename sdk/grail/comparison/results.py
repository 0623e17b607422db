"""The result of a comparison: a table, a frame and plots."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from grail.comparison import plots
from grail.comparison.plots import Measured
from grail.display import Cell, Html, Table, pandas
from grail.errors import Unavailable


@dataclass(frozen=True, repr=False)
class Comparison(Table):
    """What `grail.compare` has measured. It shows each exchange's last step, and plots.

    - `measured`: for each exchange, the columns of `to_frame()` as lists. This needs no pandas.
    - `tokens`: the names of the priced token, and of the token in which values are counted.
    - `times`: the time of each step, if the prices had dates.
    """

    measured: Measured
    tokens: tuple[str, str]
    times: Sequence[datetime] | None = None

    def to_frame(self) -> Any:
        """A DataFrame with a row for each exchange and step. It needs pandas."""
        pd, frames = pandas(), []
        for name, columns in self.measured.items():
            labels: dict[str, Any] = {"exchange": name, "step": range(len(columns["market"]))}
            if self.times:
                labels["time"] = self.times
            frames.append(pd.DataFrame(labels).join(pd.DataFrame(columns, dtype=float)))
        return pd.concat(frames, ignore_index=True)

    def plot(self) -> Any:
        """Plot the measures in six panels, and return matplotlib's axes."""
        return plots.plot(self.measured, self.tokens, self.times)

    def _title(self) -> str:
        market: Any = next(iter(self.measured.values()))["market"]
        base, quote = self.tokens
        return (
            f"{len(market) - 1:,} steps, in which {base} goes from {market[0]:.5g} to "
            f"{market[-1]:.5g} {quote}\n"
            "result: fees and impermanent loss (IL) together, against holding the tokens\n"
            f"LVR: loss-versus-rebalancing; volume: that of the traders, in {quote}"
        )

    def _head(self) -> Sequence[str]:
        return ("exchange", "volume", "fees", "IL", "result", "LVR")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = []
        for name, columns in self.measured.items():
            last = {key: values[-1] or 0.0 for key, values in columns.items()}
            shares = (last[key] for key in ("fees", "impermanent loss", "result", "LVR"))
            rows.append((name, round(last["volume"]), *(f"{100 * n:z7.3f} %" for n in shares)))
        return rows

    def _picture(self) -> Html:
        try:
            return plots.drawn(self.measured, self.tokens, self.times)
        except Unavailable:  # the table needs no matplotlib
            return Html("")
