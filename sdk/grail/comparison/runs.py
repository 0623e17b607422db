"""Shows the means of many markets, with their intervals."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from grail.comparison import plots
from grail.comparison.estimates import Estimate, estimate_mean
from grail.comparison.results import MEASURES, Columns, format_rejection_lines, scale_measures
from grail.display import Cell, Html, Table, import_pandas
from grail.display.amounts import NO_DECIMALS, Denominations, PriceScale
from grail.errors import InvalidInput, Unavailable
from grail.user_input.name_checks import suggest_nearest_name
from grail.user_input.short_repr import format_input

_SHARES = {"fees": "fees", "IL": "impermanent loss", "result": "result", "LVR": "LVR"}

ENOUGH_RUNS = 100
"""Losses are skewed, so with fewer runs an interval by Student's t misses the mean too often."""


@dataclass(frozen=True, repr=False)
class Comparisons(Table):
    """What `grail.compare(.., runs=)` has measured: means with 95 % intervals, and plots.

    - `measured`: for each exchange and run, the measures at `steps`.
    - `tokens`, `about`, `refused`, `notes`: as those of a `Comparison`.
    """

    _may_omit_rows = False

    measured: Mapping[str, Sequence[Columns]]
    steps: Sequence[int]
    tokens: tuple[str, str]
    about: str = ""
    refused: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    notes: Sequence[str] = ()
    denominations: Denominations = field(default=NO_DECIMALS, compare=False, kw_only=True)

    def mean(self, exchange: str, measure: str = "result") -> Estimate:
        """The mean of a measure at the last step. Raises `InvalidInput` for an unknown name."""
        return estimate_mean(self._collect_run_values(exchange, measure))

    def difference(self, exchange: str, other: str, measure: str = "result") -> Estimate:
        """By how much `exchange` is above `other`, run by run.

        Both meet the same market in a run, so this interval is far narrower than their own.
        """
        return self._estimate_difference(exchange, other, measure, -1)

    def _estimate_difference(self, exchange: str, other: str, measure: str, index: int) -> Estimate:
        pairs = zip(
            *(self._collect_run_values(name, measure, index) for name in (exchange, other)),
            strict=True,
        )
        return estimate_mean([value - other_value for value, other_value in pairs])

    def _collect_run_values(self, exchange: str, measure: str, index: int = -1) -> list[float]:
        if measure == "IL":  # users copy the name from the printed table
            measure = _SHARES[measure]
        for name, choices in ((exchange, [*self.measured]), (measure, [*MEASURES])):
            if name not in choices:
                raise InvalidInput(
                    f"got {format_input(name)}, expected one of: {', '.join(choices)}",
                    hint=suggest_nearest_name(str(name), choices),
                )
        values = (run[measure][index] for run in self.measured[exchange])
        return [math.nan if value is None else value for value in values]

    def to_frame(self, *, whole_tokens: bool = False) -> Any:
        """A DataFrame with the last step of each exchange and run, in units or `whole_tokens`."""
        pd = import_pandas()
        frames = []
        for name, runs in self.measured.items():
            last = {key: self._collect_run_values(name, key) for key in MEASURES}
            frames.append(pd.DataFrame({"exchange": name, "run": range(len(runs)), **last}))
        table = pd.concat(frames, ignore_index=True)
        return scale_measures(table, self.denominations, self.tokens) if whole_tokens else table

    def plot(self) -> Any:
        """Plot the means with their intervals as bands, and return matplotlib's axes."""
        return plots.plot_figure(self._draw_figure)

    def _draw_figure(self, figure: Any) -> Any:
        first = next(iter(self.measured))
        indices = range(len(self.steps))
        bands = {
            name: {
                key: [
                    estimate_mean(self._collect_run_values(name, key, index)) for index in indices
                ]
                for key in ("depth", *_SHARES.values())
            }
            | {
                "difference": [
                    self._estimate_difference(name, first, "result", index) for index in indices
                ]
            }
            for name in self.measured
        }
        scale = PriceScale.from_pair(*self.denominations.get_pair(*self.tokens))
        return plots.draw_bands(figure, bands, self.steps, scale)

    def _title(self) -> str:
        runs = len(next(iter(self.measured.values())))
        lines = [
            f"{runs:,} runs of {self.steps[-1]:,} steps: means in %, ± 95 % confidence intervals",
            *[f"few runs: the intervals of losses are too narrow below {ENOUGH_RUNS} runs"]
            * (runs < ENOUGH_RUNS),
            *[f"prices: {self.about}"] * bool(self.about),
            "result: fees plus impermanent loss (IL), compared with holding the tokens",
            "LVR: loss-versus-rebalancing"
            + "; A - B: their difference, run by run" * (len(self.measured) > 1),
        ]
        return "\n".join([*lines, *self.notes, *format_rejection_lines(self.refused)])

    def _head(self) -> Sequence[str]:
        return ("exchange", *_SHARES)

    def _rows(self) -> Sequence[Sequence[Cell]]:
        first, *others = self.measured
        rows = [(n, [self.mean(n, key) for key in _SHARES.values()]) for n in self.measured]
        rows += [
            (f"{name} - {first}", [self.difference(name, first, key) for key in _SHARES.values()])
            for name in others
        ]
        return [(name, *map(_format_estimate, estimates)) for name, estimates in rows]

    def _picture(self) -> Html:
        try:
            return plots.render_svg(
                self._draw_figure, "each exchange's mean result, fees and losses"
            )
        except Unavailable:  # the table needs no matplotlib
            return Html("")


def _format_estimate(interval: Estimate) -> str:
    if math.isnan(interval.mean):
        return "NaN"
    half_width = 100 * (interval.high - interval.mean)
    digits = min(max(3, 1 - math.floor(math.log10(half_width))), 5) if half_width else 3
    return f"{100 * interval.mean: z.{digits}f} ± {half_width:.{digits}f}"
