"""Rejects the deploy of a reader whose fields lack the third app that a callee's view reads."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, cast

from grail.contract.app_class.other_apps.third_apps import ThirdAppField, list_third_app_fields
from grail.contract.callee_checks.field_values import FieldValues
from grail.contract.pipeline.traced_app import TracedApp
from grail.errors import InvalidInput


def list_third_reads(traced: TracedApp) -> tuple[tuple[str, str], ...]:
    """Return each app field whose view an action reads, with the field that this view reads."""
    runs = (run for runs in traced.runs.values() for run in runs)
    reads = [read for run in runs if run.others for read in run.others.third_reads]
    views = (
        path[0] for paths in traced.view_paths.values() for path in paths if type(path) is tuple
    )
    reads += [read for run in views if run.others for read in run.others.third_reads]
    return tuple(dict.fromkeys(reads))


def _is_named(third: ThirdAppField, values: FieldValues) -> bool:
    token = values.resolve((third.callee, third.name))
    return token is None or any(token == values.fields[name] for name in third.own_fields)


def has_all_third_apps(app: Any, values: FieldValues) -> bool:
    """Return whether a new app names each app that its callees' views may read."""
    return all(_is_named(third, values) for third in list_third_app_fields(app))


def check_third_reads(
    app: Any, reads: Iterable[tuple[str, str]], values: FieldValues, name_app: Callable[[int], str]
) -> None:
    """Raise `InvalidInput` unless a new app names the app of each of these reads."""
    for third in list_third_app_fields(app):
        if (third.callee, third.name) in reads and not _is_named(third, values):
            expected = name_app(cast(int, values.resolve((third.callee, third.name))))
            actual = " and ".join(name_app(values.fields[name]) for name in third.own_fields)
            raise InvalidInput(
                f"deploy: {' and '.join(third.own_fields)}: got {actual}, expected {expected}, "
                f"which a view of {third.callee} reads as its {third.name}",
                hint=f"pass {expected} as {third.own_fields[0]}, or add a field for it",
            )
