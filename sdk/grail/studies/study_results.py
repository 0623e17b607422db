"""The result of a study: a table, a frame, a plot, and each run again."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import product
from typing import Any

from grail.calls.user_warnings import warn
from grail.comparison import estimates, plots
from grail.comparison.estimates import Estimate
from grail.comparison.options import validate_number_option
from grail.display import Cell, Html, Table, import_pandas
from grail.errors import InvalidInput, Unavailable
from grail.simulation.network import Simulation
from grail.studies.outcomes import Outcome
from grail.studies.settings import Setting, find_setting, format_setting
from grail.user_input.name_checks import suggest_nearest_name
from grail.user_input.quantities import read_integer
from grail.user_input.short_repr import format_input

TAIL = 0.95
"""A table shows this quantile of each number."""

MIN_TAIL_RUNS = 72
"""With fewer runs, the interval of that quantile has no upper end."""

MIN_DIGITS = 3
MAX_DIGITS = 10

MAX_GAP_LINES = 6
"""Maximum number of lines about failed runs and missing values."""

Replay = Callable[[int, int, int | None], tuple[Simulation, Outcome]]
"""Plays a run of the setting with an index again, optionally only up to a step."""


@dataclass(frozen=True, repr=False, eq=False)
class Study(Table):
    """What `grail.study` has measured, with 95 % confidence intervals.

    A `setting` is a dict, a tuple of its values, its only value, or None if nothing varies. The end
    of an interval is NaN or infinite if the runs cannot tell it. An estimate omits the runs that
    have no value, but its interval covers any value that they could have had.

    A pickle keeps all figures but not the function, so it cannot `reopen` a run.
    """

    _settings: Sequence[Setting]
    _outcomes: Sequence[Sequence[Outcome]]
    _notes: Sequence[str]
    _replay: Replay | None = field(default=None)

    def __getstate__(self) -> dict[str, Any]:
        return {"_settings": self._settings, "_outcomes": self._outcomes, "_notes": self._notes}

    def mean(self, setting: object, measure: str) -> Estimate:
        """The mean of a number, or the share of the runs in which a bool is true.

        The interval of a number is too narrow if rare, large values decide the mean and the runs
        have met few of them. So also measure a rare loss as a bool.
        """
        return self._estimate_mean(find_setting(self._settings, setting), measure)

    def difference(self, setting: object, other: object, measure: str) -> Estimate:
        """By how much `setting` is above `other`, run by run."""
        index = find_setting(self._settings, setting)
        return self._estimate_difference(index, find_setting(self._settings, other), measure)

    def quantile(self, setting: object, measure: str, level: float = TAIL) -> Estimate:
        """The value that this share of the runs does not exceed, such as a value at risk.

        Example:
            value, low, high = study.quantile(92, "bad debt", 0.99)
        """
        level = validate_number_option("level", level, 0, 1)
        values = self._collect_values(find_setting(self._settings, setting), measure)
        return estimates.estimate_quantile(values, level)

    def reopen(
        self,
        setting: object,
        run: int | None = None,
        *,
        highest: str | None = None,
        lowest: str | None = None,
        step: int | None = None,
    ) -> Simulation:
        """Play a run again in this process, and return its simulation. Its errors pass through.

        Pass the run's number, or the measure that is `highest` or `lowest` in it. With `step`, the
        function gets the prices only up to that step. A warning says if the result has changed.
        """
        index = find_setting(self._settings, setting)
        run = self._select_run(index, run, highest, lowest)
        if self._replay is None:
            raise InvalidInput(
                "reopen: a loaded study has its figures, but not its function",
                hint="run grail.study again; to keep a run, dump the simulation from reopen",
            )
        # Only a whole run shows whether the function still does what it did in the study.
        recorded = self._outcomes[index][run]
        if step is None or not recorded.error:
            sim, outcome = self._replay(run, index, None)
            if outcome.differs_from(recorded):
                change = f"{recorded.describe()} in the study, and {outcome.describe()} now"
                warn(UserWarning(f"reopen: run {run} gave {change}"))
        if step is not None:
            sim, _ = self._replay(run, index, step)
        return sim

    def to_frame(self) -> Any:
        """A DataFrame with a row for each setting and run: parameters, measures and `error`."""
        parameters = {name: None for setting in self._settings for name in setting}
        rows = (
            {**setting, "run": run, **outcome.measures, "error": outcome.error}
            for setting, outcomes in zip(self._settings, self._outcomes, strict=True)
            for run, outcome in enumerate(outcomes)
        )
        frame = import_pandas().DataFrame(
            rows, columns=[*parameters, "run", *self._measures, "error"]
        )
        # Bools with gaps would be objects, for which `~` silently gives -1 and -2.
        return frame.astype({name: "boolean" for name in self._shares if frame[name].hasnans})

    def plot(self) -> Any:
        """Plot each measure's means with their intervals, and return matplotlib's axes."""
        return plots.plot_figure(self._draw_figure)

    # ---- estimates

    @cached_property
    def _measures(self) -> list[str]:
        return _list_measures(self._outcomes)

    @cached_property
    def _shares(self) -> set[str]:
        """The measures that are bools."""
        numbers = {
            name
            for outcomes in self._outcomes
            for outcome in outcomes
            for name, value in outcome.measures.items()
            if not (isinstance(value, bool) or math.isnan(value))
        }
        return set(self._measures) - numbers

    def _collect_values(self, index: int, measure: str) -> list[float]:
        if measure not in self._measures:
            raise InvalidInput(
                f"got {format_input(measure)}, expected one of: {', '.join(self._measures)}",
                hint=suggest_nearest_name(str(measure), self._measures),
            )
        return [float(outcome.measures.get(measure, math.nan)) for outcome in self._outcomes[index]]

    def _estimate_mean(self, index: int, measure: str) -> Estimate:
        values = self._collect_values(index, measure)
        if measure in self._shares:
            return estimates.estimate_share(values)
        return estimates.estimate_skewed_mean(values)

    def _estimate_difference(self, index: int, other: int, measure: str) -> Estimate:
        values = self._collect_values(index, measure)
        other_values = self._collect_values(other, measure)
        if measure in self._shares:
            return estimates.estimate_share_difference(values, other_values)
        pairs = zip(values, other_values, strict=True)
        return estimates.estimate_skewed_mean([value - other_value for value, other_value in pairs])

    def _select_run(self, index: int, run: object, highest: str | None, lowest: str | None) -> int:
        if sum(choice is not None for choice in (run, highest, lowest)) != 1:
            raise InvalidInput(
                "reopen: expected exactly one of a run's number, highest= and lowest=",
                hint=f"write reopen(setting, highest={self._measures[-1]!r})",
            )
        if run is not None:
            number = read_integer(run, "runs")
            count = len(self._outcomes[index])
            if not 0 <= number < count:
                raise InvalidInput(f"reopen: got the run {number:,}, expected 0 to {count - 1:,}")
            return number
        measure = str(lowest if highest is None else highest)
        values = self._collect_values(index, measure)
        known_runs = [number for number, value in enumerate(values) if not math.isnan(value)]
        if not known_runs:
            raise InvalidInput(
                f"reopen: no run of this setting has a value for {measure}",
                hint="pass a run's number, such as 0",
            )
        return (min if highest is None else max)(known_runs, key=values.__getitem__)

    # ---- displays

    @cached_property
    def _labels(self) -> list[str]:
        """The failures come first, since a plot cuts off a long label."""
        failures = (sum(bool(run.error) for run in runs) for runs in self._outcomes)
        return [
            f"({count:,} failed) " * bool(count) + format_setting(setting)
            for setting, count in zip(self._settings, failures, strict=True)
        ]

    def _title(self) -> str:
        runs = len(self._outcomes[0])
        count = f"{runs:,} run{'s' * (runs != 1)}"
        lines = [f"{count} of each setting, with 95 % confidence intervals in brackets"]
        if len(self._settings) > 1:
            lines.append("change: the difference from the first setting, on the same prices")
        gaps = describe_gaps(self._settings, self._outcomes)
        return "\n".join([*lines, *self._explain_unknown_ends(), *self._notes, *gaps])

    def _explain_unknown_ends(self) -> Iterator[str]:
        """Yield a line for each kind of `?` that the table has."""
        numbers = [measure for measure in self._measures if measure not in self._shares]
        means = []
        tails = []
        for measure, index in product(numbers, range(len(self._settings))):
            means.append(self._estimate_mean(index, measure))
            if index:
                means.append(self._estimate_difference(index, 0, measure))
            tails.append(estimates.estimate_quantile(self._collect_values(index, measure), TAIL))

        if not all(math.isfinite(mean.high) for mean in means):
            yield (
                f"(? to ?): no interval, since fewer than {estimates.MIN_EVENTS} runs stand out, "
                "as by a loss, or a run has no value"
            )
        if not all(math.isfinite(tail.high) for tail in tails):
            yield f"? in the last column: it needs at least {MIN_TAIL_RUNS} runs, all with a value"

    def _head(self) -> Sequence[str]:
        change = ["change"] * (len(self._settings) > 1)
        tail = [f"{100 * TAIL:g} % of runs are at most"] * (set(self._measures) != self._shares)
        return "measure", "setting", "mean", *change, *tail

    def _rows(self) -> Sequence[Sequence[Cell]]:
        width = len(self._head())
        rows = list[Sequence[Cell]]()
        for measure in self._measures:
            is_share = measure in self._shares
            for index, label in enumerate(self._labels):
                figures: list[Estimate | None] = [self._estimate_mean(index, measure)]
                if len(self._settings) > 1:
                    figures.append(self._estimate_difference(index, 0, measure) if index else None)
                values = self._collect_values(index, measure)
                figures.append(None if is_share else estimates.estimate_quantile(values, TAIL))
                texts = (_format_estimate(figure, is_share=is_share) for figure in figures)
                rows.append(("" if index else measure, label, *texts)[:width])
        return rows

    def _draw_figure(self, figure: Any) -> Any:
        indices = range(len(self._settings))
        means = {
            measure: [self._estimate_mean(index, measure) for index in indices]
            for measure in self._measures
        }
        return plots.draw_intervals(figure, means, self._labels, self._shares)

    def _picture(self) -> Html:
        if len(self._settings) * len(self._measures) > plots.MAX_PICTURE_INTERVALS:
            return Html("")
        try:
            return plots.render_svg(self._draw_figure, "each setting's means and their intervals")
        except Unavailable:  # the table needs no matplotlib
            return Html("")


def _list_measures(outcomes: Sequence[Sequence[Outcome]]) -> list[str]:
    return [*{name: None for runs in outcomes for run in runs for name in run.measures}]


def describe_gaps(settings: Sequence[Setting], outcomes: Sequence[Sequence[Outcome]]) -> list[str]:
    """Return a line for each setting's failed runs, and for each measure that some runs lack."""
    measures = _list_measures(outcomes)
    lines = [
        f"{format_setting(setting)}: {line}" if setting else line
        for setting, runs in zip(settings, outcomes, strict=True)
        for line in _iter_setting_gaps(runs, measures)
    ]
    if len(lines) > MAX_GAP_LINES:
        lines[MAX_GAP_LINES:] = [f"{len(lines) - MAX_GAP_LINES:,} more such gaps: see to_frame()"]
    return lines


def _iter_setting_gaps(runs: Sequence[Outcome], measures: Sequence[str]) -> Iterator[str]:
    if failed := [number for number, run in enumerate(runs) if run.error]:
        example = f"run {failed[0]}: {runs[failed[0]].error}"
        share = f"{len(failed):,} of {len(runs):,}"
        yield f"{share} runs failed (reopen shows a traceback), first {example}"
    for measure in measures:
        values = (run.measures.get(measure, math.nan) for run in runs if not run.error)
        if count := sum(map(math.isnan, values)):
            yield f"{count:,} of {len(runs):,} runs have no value for {measure}"


def _format_estimate(estimate: Estimate | None, *, is_share: bool) -> str:
    if estimate is None:
        return ""
    digits = _count_digits(estimate)

    def format_number(value: float) -> str:
        if not math.isfinite(value):
            return "?"
        if is_share:
            return f"{100 * value:z.1f}"
        return f"{value:z,.0f}" if abs(value) >= 10 ** (digits - 1) else f"{value:z,.{digits}g}"

    mean, low, high = map(format_number, estimate)
    if math.isinf(estimate.mean):
        mean = f"{estimate.mean}"
    return f"{mean}{' %' * is_share} ({low} to {high})"


def _count_digits(estimate: Estimate) -> int:
    """Return enough significant digits to tell a narrow interval's ends apart, as of a peg."""
    figures = [figure for figure in estimate if math.isfinite(figure)]
    if len(set(figures)) < 2:
        return MIN_DIGITS
    ratio = max(map(abs, figures)) / (max(figures) - min(figures))
    return min(max(MIN_DIGITS, math.floor(math.log10(ratio)) + 3), MAX_DIGITS)
