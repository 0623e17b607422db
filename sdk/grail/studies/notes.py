"""Tells a study's reader what its figures do not show: the runs' warnings, and equal settings."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

from grail.studies.outcomes import Outcome
from grail.studies.settings import Setting, format_setting

MAX_WARNINGS = 3
"""Of the warnings that are not a `ModelWarning`, a study repeats so many, the commonest first."""

MAX_NAMED_SETTINGS = 3
"""A note names so many of the settings that it concerns."""


def count_model_warnings(
    settings: Sequence[Setting], outcomes: Sequence[Sequence[Outcome]]
) -> Iterator[str]:
    """Yield a line for each `ModelWarning`: how many runs had it, and with which settings."""
    counts = defaultdict[str, Counter[str]](Counter)
    for setting, runs in zip(settings, outcomes, strict=True):
        label = format_setting(setting)
        for run in runs:
            for text in run.notes:
                counts[text][label] += 1

    run_count = sum(map(len, outcomes))
    for text, by_label in counts.items():
        share = f"in {by_label.total():,} of {run_count:,} runs"
        if len(settings) > 1 and by_label.total() < run_count:
            parts = [f"{count:,} with {label}" for label, count in by_label.most_common()]
            share += f" ({_join_first(parts)})"
        yield f"{share}: {text}"


def _join_first(parts: Sequence[str]) -> str:
    """Join by semicolons, since a setting's label may contain commas."""
    omission = "; ..." if len(parts) > MAX_NAMED_SETTINGS else ""
    return "; ".join(parts[:MAX_NAMED_SETTINGS]) + omission


def describe_equal_settings(
    settings: Sequence[Setting], outcomes: Sequence[Sequence[Outcome]]
) -> Iterator[str]:
    """Yield a line if some settings have exactly the same measures in every run."""
    labels_by_results = defaultdict[tuple[object, ...], list[str]](list)
    for setting, runs in zip(settings, outcomes, strict=True):
        if any(run.measures for run in runs):
            labels_by_results[tuple(map(_freeze_measures, runs))].append(format_setting(setting))

    groups = [labels for labels in labels_by_results.values() if len(labels) > 1]
    for labels in groups[:MAX_NAMED_SETTINGS]:
        yield f"the same results in every run: {_join_first(labels)}"
    if groups:
        yield (
            "if those should differ, check that the function applies the setting: "
            "a deployed app keeps its constants"
        )


def _freeze_measures(run: Outcome) -> tuple[tuple[str, float], ...]:
    """NaN is omitted, since it equals nothing."""
    return tuple((name, value) for name, value in run.measures.items() if not math.isnan(value))


def count_other_warnings(outcomes: Sequence[Outcome]) -> Iterator[str]:
    """Yield a line for each of the commonest other warnings."""
    counts = Counter(text for outcome in outcomes for text in outcome.warnings)
    for text, count in counts.most_common(MAX_WARNINGS):
        yield f"in {count:,} of {len(outcomes):,} runs: {text}"
