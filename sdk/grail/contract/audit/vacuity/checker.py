"""Runs an app's invariants on sample calls, and warns of those that are vacuous."""

from __future__ import annotations

import math
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from grail.contract.audit.circuits import Circuits
from grail.contract.audit.invariant import Step, call_invariant, list_invariants
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, SearchNode, StepInput, StepRejected, StepResult
from grail.contract.audit.vacuity import deploys, results
from grail.contract.audit.vacuity.definitions import locate_function
from grail.contract.audit.vacuity.names import ActionName, UsedNames, find_reachable_values
from grail.contract.held import actions_of, is_action, is_invariant
from grail.contract.language.doubts import Doubt
from grail.errors import InvalidInput
from grail.zk import location

SAMPLES = 60
"""Maximum number of calls of each action on which the invariants are observed."""

Calls = Mapping[str, Sequence[tuple[SearchNode, StepInput]]]
"""The calls that have succeeded, by action."""


def issue_warnings(doubts: Iterable[Doubt]) -> tuple[str, ...]:
    """Issue a `UserWarning` at the line of each doubt, and return the messages."""
    messages = []
    for (file, line), problem, hint in sorted(set(doubts)):
        message = f"{location.place(file, line)}: {problem}. Hint: {hint}"
        warnings.warn_explicit(message, UserWarning, file, line)
        messages.append(message)
    return tuple(messages)


class _RecordingStep(Step):
    """A step that records the names that an invariant uses."""

    def __init__(
        self, chain: AuditChain, call: StepInput, before: AuditState, result: StepResult
    ) -> None:
        super().__init__(
            chain,
            call,
            chain.get_visible_state(before),
            chain.get_visible_state(result.state),
            result,
        )
        self.record_into(UsedNames())

    def record_into(self, used: UsedNames, hash_as: str | None = None) -> None:
        """Prepare for the next invariant. See `ActionName` for `hash_as`."""
        self._action = ActionName(super().action, used, hash_as)

    @property
    def action(self) -> ActionName:
        return self._action

    def events(self, name: str) -> list[Any]:
        if isinstance(name, ActionName):  # some actions may emit events of their own names
            return super().events(str(name))
        self._action.used.events.add(str.__str__(name) if isinstance(name, str) else repr(name))
        return super().events(name)


class VacuityChecker:
    """Collects the warnings about one app's invariants."""

    def __init__(self, chain: AuditChain) -> None:
        app = chain.app
        self._app = app
        self._chain = chain
        self._invariants = {
            each.name: each
            for each in list_invariants(app)
            if is_invariant(getattr(app, each.name, None))
        }
        self._used = {name: UsedNames() for name in self._invariants}
        self._doubts: list[Doubt] = []
        self._emitted: set[str] = set()
        self._actions_mint = False

    def observe_calls(self, calls: Calls) -> None:
        """Run the invariants on some of these calls, and on their deploys."""
        if not self._invariants:
            return
        chain = self._chain
        steps = []
        first_calls = {}
        for accepted in filter(None, calls.values()):
            for node, call in accepted[:: math.ceil(len(accepted) / SAMPLES)]:
                result = chain.execute(call, node.state)
                steps.append(_RecordingStep(chain, call, node.state, result))
                self._emitted.update(shape.name for shape, _ in result.events)
                supply = deploys.read_supply(chain, node.state)
                self._actions_mint |= deploys.read_supply(chain, result.state) > supply
                deploy = node.list_steps()[0]
                first_calls[id(deploy)] = deploy
        for name in self._invariants:
            self._observe_invariant(name, steps)
        self.observe_deploys(first_calls.values())

    def observe_deploys(self, calls: Iterable[StepInput]) -> None:
        """Try these deploys as if they were steps. Call `observe_calls` first."""
        for deploy in calls:
            try:
                result = self._chain.execute(deploy, None)
            except StepRejected:
                continue
            for name, invariant in self._invariants.items():
                if deploys.is_broken_by_start(
                    self._chain, invariant, deploy, result, actions_mint=self._actions_mint
                ):
                    self._add_warning(
                        name,
                        "`start` can open, mint, pay or emit what it forbids, which is not checked "
                        "because the deploy is no step",
                        "add the rule to `start`; if `start` may do this, begin the invariant with "
                        "`not step.action or`",
                    )

    def add_names(self, invariant: str, used: UsedNames) -> None:
        """Add the names that a proof has seen, also on paths that no sample has taken."""
        self._used[invariant].actions |= used.actions
        self._used[invariant].fragments |= used.fragments
        self._used[invariant].events |= used.events

    def list_doubts(self) -> list[Doubt]:
        """Return what the checks have found. An entry may be repeated."""
        for name, used in self._used.items():
            for problem, hint in self._find_unknown_names(used):
                self._add_warning(name, problem, hint)
        return self._doubts

    def _add_warning(self, invariant: str, problem: str, hint: str) -> None:
        line = locate_function(getattr(self._app, invariant))
        self._doubts.append(Doubt(line, f"the invariant {invariant}: {problem}", hint))

    def _observe_invariant(self, name: str, steps: Sequence[_RecordingStep]) -> None:
        values = find_reachable_values(self._app, getattr(self._app, name))
        strings = {value for value in values if isinstance(value, str)}
        possible_typos = strings - self._actions
        for step in steps:
            self._run_invariant(name, step)
            if step.action.was_hashed:
                for text in possible_typos - self._used[name].actions:
                    self._run_invariant(name, step, hash_as=text)

    def _run_invariant(self, name: str, step: _RecordingStep, hash_as: str | None = None) -> None:
        step.record_into(self._used[name], hash_as)
        with suppress(InvalidInput):  # the search reports an invariant that raises
            _, result = call_invariant(getattr(self._app, name), step)
            if results.is_suspect(result):
                self._add_warning(name, results.describe_result(result), results.HINT)

    @cached_property
    def _actions(self) -> set[str]:
        """The app's actions, and those of its bases that it has removed on purpose."""
        members = (item for base in self._app.__mro__ for item in vars(base).items())
        return {*actions_of(self._app), *(name for name, member in members if is_action(member))}

    @cached_property
    def _events(self) -> set[str]:
        return self._emitted | Circuits(self._chain).list_events()

    def _find_unknown_names(self, used: UsedNames) -> Iterator[tuple[str, str]]:
        for action in used.find_unknown_actions(self._actions):
            hint = f"name one of its actions: {', '.join(actions_of(self._app))}"
            if action in {"start", "deploy"}:
                hint = "the deploy is no step; state the condition for every state, or in `start`"
            yield f"{self._app.__name__} has no action {action!r}", hint
        # Tracing the circuits is slow, so only an event that no sample has emitted needs them.
        for event in used.events - self._emitted:
            if event not in self._events:
                events = ", ".join(sorted(self._events)) or "it has none"
                hint = f"emit it, or name one of the events of its actions: {events}"
                yield f"no action of {self._app.__name__} emits {event!r}", hint
