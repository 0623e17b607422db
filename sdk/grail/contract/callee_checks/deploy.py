"""The rules of a deploy that depend on both the class and the apps in its fields."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any

from grail.contract.callee_checks import late_payments, third_apps
from grail.contract.callee_checks.field_values import CalleeLookup, FieldValues
from grail.contract.callee_checks.late_uses import LateFlows, add_probes, find_late_flows
from grail.contract.pipeline.pooled_compiler import trace_quietly


class CallerFacts:
    """What the rules need of a class. Each fact takes a trace, which runs when it is first read.

    A class that does not trace has no facts. A deploy's other checks say why it does not.
    """

    def __init__(self, app: Any) -> None:
        self.app = app

    @cached_property
    def late_flows(self) -> LateFlows:
        """The class's late payments and their uses; empty if the class cannot be traced."""
        traced = trace_quietly(self.app, add_probes)
        return LateFlows() if traced is None else find_late_flows(traced)

    @cached_property
    def third_reads(self) -> tuple[tuple[str, str], ...]:
        """Each app field whose view an action reads, with the field that this view reads."""
        traced = trace_quietly(self.app)
        return () if traced is None else third_apps.list_third_reads(traced)


def check_callees(
    caller: CallerFacts,
    fields: Mapping[str, int],
    find_callee: CalleeLookup,
    name_app: Callable[[int], str],
) -> None:
    """Raise `InvalidInput` if a new app would not work with the apps in these first `fields`."""
    values = FieldValues(fields, find_callee)
    if not third_apps.has_all_third_apps(caller.app, values):
        third_apps.check_third_reads(caller.app, caller.third_reads, values, name_app)
    if late_payments.may_get_late_payment(caller.app, values):
        late_payments.check_late_flows(caller.app, caller.late_flows, values)
