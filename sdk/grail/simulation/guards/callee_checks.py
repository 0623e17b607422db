"""Reads from a simulation what a deploy's checks of the app's callees need."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import warnings
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any

from grail.contract.callee_checks.deploy import CallerFacts, check_callees
from grail.contract.callee_checks.field_values import DeployedCallee
from grail.contract.callee_checks.late_payments import may_pay_owner
from grail.contract.compiled.description import Description
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import GrailError
from grail.simulation.engine.other_apps import find_state_by_token
from grail.simulation.engine.world import Deployed, World


def check_deploy(world: World, app: Deployed, fields: Mapping[str, int]) -> None:
    """Run `check_callees` for a new app."""
    if not app.plain.uses_others:
        return

    def find_callee(token: int) -> DeployedCallee | None:
        if (state := find_state_by_token(world, token)) is None:
            return None
        values = dict(zip(state.app.plain.main_kind.names, state.pool.fields, strict=True))
        describe_callee = partial(_describe_if_paying, state.app)
        return DeployedCallee(values, describe_callee, state.app.plain.uses_others)

    app_class: Any = app.plain.rules.app
    caller = _get_caller_facts(app_class, app.as_deployed.summary.code)
    check_callees(caller, fields, find_callee, world.format_token)


@lru_cache(maxsize=64)
def _get_caller_facts(app: Any, _version: object) -> CallerFacts:
    """Keep the facts of each version of a class, so that a sweep pays for one trace."""
    return CallerFacts(app)


@lru_cache(maxsize=64)
def _describe_if_paying(app: Deployed) -> Description | None:
    if may_pay_owner(app.plain.rules.app, list(app.plain.layout.offers)):
        with suppress(GrailError), warnings.catch_warnings(action="ignore"):
            return describe(app.plain.rules.app)
    return None
