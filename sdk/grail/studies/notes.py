"""The lines that tell a study's reader what its figures do not show, such as the runs' warnings."""

from __future__ import annotations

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
            commonest = by_label.most_common(MAX_NAMED_SETTINGS)
            parts = [f"{count:,} with {label}" for label, count in commonest]
            share += f" ({_join_parts(parts, len(by_label))})"
        yield f"{share}: {text}"


def _join_parts(parts: Sequence[str], total: int) -> str:
    """Join the first of `total` parts. A label may contain commas."""
    return "; ".join(parts) + ("; ..." if total > len(parts) else "")


def count_other_warnings(outcomes: Sequence[Outcome]) -> Iterator[str]:
    """Yield a line for each of the commonest other warnings."""
    counts = Counter(text for outcome in outcomes for text in outcome.warnings)
    for text, count in counts.most_common(MAX_WARNINGS):
        yield f"in {count:,} of {len(outcomes):,} runs: {text}"
