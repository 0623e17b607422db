"""Gives a trace the classes that it calls, reads or deploys: compiled, or only sketched.

An id needs the callees' keys, which take most of a compilation. A check makes no id, so a *sketch*
serves it: a trace of those methods that the caller names, on trial circuits.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from grail.contract.app_class import key_removal
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.interfaces import signatures
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.other_apps.rules import check_app_fields
from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    collect_app_code,
    get_actions,
    get_app_fields,
    get_own_tokens,
    get_view_methods,
)
from grail.contract.circuits.compiler import CompiledApp
from grail.contract.circuits.keys.key_file import make_seed_setup
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath, FailingPath
from grail.contract.execution import class_strategies
from grail.contract.execution.plain.outline import describe_without_circuits
from grail.contract.execution.traced.interfaces import OpenApps
from grail.contract.execution.traced.other_apps import CompiledClass
from grail.contract.execution.traced.path_actions import declare_action
from grail.contract.execution.traced.path_data import describe_execution_path
from grail.contract.pipeline.traced_app import TracedApp, is_readable_by_apps, make_path_name
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.fact_list import Action
from grail.zk.circuit import size_check

Linker = Callable[[Layout], Mapping[str, CompiledClass]]
"""Prepares a layout for a trace, and returns the class of each app field."""

_SUPPLY_METHODS = "mint", "burn", "mint_share", "burn_share", "buy_shares"


def link_callees(
    layout: Layout, load: Callable[[type[MainUtxo]], CompiledClass]
) -> Mapping[str, CompiledClass]:
    """A `Linker` that gets the classes of app fields and children from `load`."""
    check_app_fields(layout.app)
    signatures.add_interfaces_to_layout(layout)
    app_fields = get_app_fields(layout.app)
    children = signatures.find_child_classes(layout.app)
    classes = {app: load(app) for app in dict.fromkeys((*app_fields.values(), *children))}
    classes_by_field = {name: classes[app] for name, app in app_fields.items()}
    if classes_by_field or layout.is_open or layout.offers:
        layout.open_apps = partial(
            OpenApps, classes_by_field, {app: classes[app] for app in children}
        )
    return classes_by_field


def list_callees(app: type[MainUtxo]) -> list[type[MainUtxo]]:
    """Return the classes of an app's app fields and children."""
    return [*get_app_fields(app).values(), *signatures.find_child_classes(app)]


class CalleeSketches:
    """The sketches for the checks of one class. Each callee is traced once, when it is needed.

    A callee that is too large as a whole merges all its methods, which its sketch may fork. So
    only compiled callees can confirm an error that counts or names execution paths.
    """

    def __init__(self, caller: type[MainUtxo]) -> None:
        self._caller = caller
        self._sketches: dict[type[MainUtxo], CompiledClass] = {}

    def link(self, layout: Layout) -> Mapping[str, CompiledClass]:
        """Prepare a layout for a trace, and return the class of each app field."""
        return link_callees(layout, self._load)

    def _load(self, app: type[MainUtxo]) -> CompiledClass:
        if app not in self._sketches:
            token = size_check.set(None)  # the caller's budget is for its own methods
            try:
                traced = class_strategies.retry_on_failure(self._trace)(app)
            finally:
                size_check.reset(token)
            self._sketches[app] = CompiledClass(
                traced.layout, describe_sketch(traced), traced.others
            )
        return self._sketches[app]

    def _trace(self, app: type[MainUtxo]) -> TracedApp:
        skipped = self._find_unused_methods(app)
        removing = frozenset(key_removal.list_removing_maps(app))
        traced = TracedApp(app, removing, None, skipped, self.link)
        if traced.must_remove - removing or traced.layout.wanted or traced.layout.holds_own:
            removing |= traced.must_remove
            return TracedApp(app, removing, traced.layout.wanted, skipped, self.link)
        return traced

    def _find_unused_methods(self, app: type[MainUtxo]) -> Collection[str]:
        callers = [each for each in self._walk_classes() if app in list_callees(each)]
        codes = list(map(collect_app_code, callers))
        # The SDK calls a minter's actions.
        is_minter = any(
            get_app_fields(each).get(name) is app
            for each in callers
            for name in get_own_tokens(each)
        )
        if is_minter or any(code.has_dynamic_lookup or code.reaches_library for code in codes):
            return ()
        names = *get_actions(app), *get_view_methods(app)
        unused = [name for name in names if not any(code.uses(name) for code in codes)]
        is_child = any(app in signatures.find_child_classes(each) for each in callers)
        return unused if is_child else [DEPLOY, *unused]

    def _walk_classes(self) -> Iterator[type[MainUtxo]]:
        classes = [self._caller]
        for app in classes:  # the list grows meanwhile
            classes += [callee for callee in list_callees(app) if callee not in classes]
            yield app


def describe_sketch(traced: TracedApp) -> Description:
    """Return what a caller's trace reads of a description. Its bundle has no keys."""
    layout = traced.layout
    app = layout.app
    outline = describe_without_circuits(layout)
    methods = dict(outline.methods)
    actions: dict[int, Action] = {}
    for name, trials in traced.action_paths.items():
        paths: list[ExecutionPath | FailingPath] = []
        for trial in trials:
            if isinstance(trial, FailingPath):
                paths.append(trial)
                continue
            call, inputs = trial
            path_name = make_path_name(name, call, traced.runs[name])
            rule: Any = declare_action(layout, _make_empty_rule(path_name), call, len(actions))
            actions[len(actions)] = rule.action_spec
            paths.append(
                describe_execution_path(layout, call, inputs.circuit, inputs.inputs, path_name)
            )
        methods[name] = replace(methods[name], paths=tuple(paths))
    # An action that is not traced may trade the app's own token, which allows reads.
    may_trade = collect_app_code(app).uses(*_SUPPLY_METHODS)
    bundle = Bundle(
        {kind.number: kind.to_bundle_kind() for kind in layout.kinds},
        actions,
        make_seed_setup(),
        about=hashlib.sha256(str(id(app)).encode()).digest(),  # it only tells classes apart
        readable=is_readable_by_apps(app) or may_trade,
    )
    return replace(outline, methods=methods, compiled=CompiledApp(app.__name__, bundle, {}))


def _make_empty_rule(name: str) -> Callable[..., None]:
    def rule(*_: object) -> None:
        """A sketch declares an action's facts, and none of its constraints."""

    rule.__name__ = name
    return rule
