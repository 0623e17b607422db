"""How an action changes an app's metrics, such as "health factor 1.68 → 1.47"."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from grail.client.metrics.values import MetricValue
from grail.errors import GrailError

ATTRIBUTE = "_metric_changes"
"""Where a receipt or a preview keeps its changes. As a field, they would be in frames and JSON."""


@dataclass(frozen=True)
class MetricChange:
    """A metric before and after an action. A new coin has no `before`."""

    before: MetricValue | None
    after: MetricValue

    @property
    def text(self) -> str:
        """Such as `1.68 → 1.47` or `100 → 150 USD`."""
        after = self.after
        note = after.problem or (after.long_flag if after.is_near_limit else after.flag)
        text = f"{after.text} ({note})" if note else after.text
        if self.before is None:
            return text
        return f"{self.before.text if self.before.is_unlimited else self.before.digits} → {text}"

    @property
    def is_visible(self) -> bool:
        """Whether a reader would see a difference. A new coin's zeros say nothing."""
        if self.before is None:
            return bool(self.after.value) or self.after.is_beyond_limit
        return self.before.digits != self.after.digits


def iter_changes(
    before: Sequence[MetricValue], after: Sequence[MetricValue]
) -> Iterator[MetricChange]:
    """Yield what changes for the action's coins and its sender; if nothing does, for the app."""
    old = {value.key: value for value in before}
    own = [value for value in after if value.coin or value.is_personal]
    shared = [value for value in after if not (value.coin or value.is_personal)]
    for values in (own, shared):
        has_changes = False
        for value in values:
            if (change := MetricChange(old.get(value.key), value)).is_visible:
                has_changes = True
                yield change
        if has_changes:
            return


class LazyChanges:
    """An action's changes, which are computed when its receipt or preview is first shown."""

    def __init__(self, compute: Callable[[], Iterator[MetricChange]]) -> None:
        self._compute = compute

    @cached_property
    def _changes(self) -> tuple[MetricChange, ...]:
        try:
            return tuple(self._compute())
        except GrailError:  # `app.metrics()` reports a wrong declaration; a receipt must print
            return ()

    def __iter__(self) -> Iterator[MetricChange]:
        return iter(self._changes)

    def __reduce__(self) -> tuple[Any, ...]:
        return tuple, (self._changes,)


def attach_metric_changes[ResultT](result: ResultT, changes: LazyChanges | None) -> ResultT:
    """Let a receipt or a preview show these changes, and return it."""
    if changes is not None:
        vars(result)[ATTRIBUTE] = changes
    return result


def get_changes_state(result: object) -> dict[str, object]:
    """Return what a result's pickle needs in order to show its changes."""
    return {name: value for name, value in vars(result).items() if name == ATTRIBUTE}


def list_metric_changes(result: object) -> list[MetricChange]:
    """Return the changes of a receipt or a preview; none for an app without `@metric`."""
    return list(vars(result).get(ATTRIBUTE, ()))


def list_limit_warnings(preview: object) -> list[str]:
    """Return a sentence for each metric that a preview leaves near a limit, or beyond one."""
    warnings = []
    for value in (change.after for change in list_metric_changes(preview) if change.after.flag):
        subject = " of ".join(filter(None, (value.label, value.coin)))
        warnings.append(f"The {subject} would be {value.text}, {value.long_flag}.")
    return warnings


def format_metric_rows(result: object) -> list[tuple[str, str]]:
    """Return rows such as ("Loan 1: health factor", "1.68 → 1.47")."""
    return [
        (": ".join(filter(None, (change.after.coin, change.after.label))), change.text)
        for change in list_metric_changes(result)
    ]
