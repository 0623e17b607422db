"""Runs an app's invariants on sample calls, and warns of those that check little or nothing."""

from __future__ import annotations

import math
import warnings
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from grail.contract.audit.invariant import Step, list_invariants
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, SearchNode, StepInput, StepRejected
from grail.contract.audit.vacuity import deploys
from grail.contract.audit.vacuity.monitor import InvariantMonitor
from grail.contract.audit.vacuity.names import UsedNames
from grail.contract.datatypes.declarations.methods import is_invariant
from grail.contract.language.doubts import Doubt
from grail.errors import InvalidInput

SAMPLES = 60
"""Number of calls of each action on which an invariant is observed, if they reach all its code."""

Calls = Mapping[str, Sequence[tuple[SearchNode, StepInput]]]
"""The calls that have succeeded, by action."""


def issue_warnings(doubts: Iterable[Doubt]) -> tuple[str, ...]:
    """Issue a `UserWarning` at the line of each doubt, and return the messages."""
    messages = []
    for doubt in sorted(set(doubts)):
        message = doubt.format_warning()
        warnings.warn_explicit(message, UserWarning, *doubt.line)
        messages.append(message)
    return tuple(messages)


class VacuityChecker:
    """Collects the warnings about one app's invariants."""

    def __init__(self, chain: AuditChain) -> None:
        app = chain.app
        self._chain = chain
        self._invariants = [
            each.name
            for each in list_invariants(app)
            if is_invariant(getattr(app, each.name, None))
        ]
        methods = {name: getattr(app, name) for name in self._invariants}
        self._monitor = InvariantMonitor(chain, methods)

    def observe_calls(self, calls: Calls) -> None:
        """Run the invariants on some of these calls, and on their deploys."""
        if not self._invariants:
            return
        first_calls = {}
        other_calls = []
        for accepted in filter(None, calls.values()):
            stride = math.ceil(len(accepted) / SAMPLES)
            other_calls += [each for index, each in enumerate(accepted) if index % stride]
            for node, call in accepted[::stride]:
                self._observe_step(call, node.state, self._invariants)
                deploy = node.list_steps()[0]
                first_calls[id(deploy)] = deploy
        self.observe_deploys(first_calls.values())
        for node, call in other_calls:
            if not (names := self.list_partly_run_invariants()):
                break
            self._observe_step(call, node.state, names)

    def observe_deploys(self, calls: Iterable[StepInput]) -> None:
        """Run the invariants after these deploys, and also across each, as if it were an action."""
        for deploy in calls:
            try:
                result = self._chain.execute(deploy, None)
            except StepRejected:
                continue
            self._observe_step(StepInput(None), result.state, self._invariants)
            undeployed = self._chain.build_initial_state(deploy)
            self._monitor.check_deploy(deploys.ExecutedDeploy(deploy.sender, undeployed, result))

    def observe_sequence(self, steps: Sequence[StepInput]) -> None:
        """Run the invariants after each step, as far as the app accepts them. The first deploys."""
        with suppress(StepRejected):
            state = self._chain.execute(steps[0], None).state
            for step in steps[1:]:
                state = self._observe_step(step, state, self._invariants)

    def list_partly_run_invariants(self) -> list[str]:
        """Return the invariants with code that no observed step has reached."""
        return list(filter(self._monitor.has_unreached_code, self._invariants))

    def add_used_names(self, invariant: str, used: UsedNames) -> None:
        """Add the actions and events that `grail.verify` saw an invariant use, on any path."""
        known = self._monitor.used[invariant]
        known.actions |= used.actions
        known.fragments |= used.fragments
        known.events |= used.events

    def list_doubts(self) -> list[Doubt]:
        """Return what the checks have found."""
        return [doubt for name in self._invariants for doubt in self._monitor.list_doubts(name)]

    def list_doubtful_invariants(self) -> list[str]:
        """Return the invariants that have a warning."""
        return [name for name in self._invariants if self._monitor.list_doubts(name)]

    def _observe_step(self, call: StepInput, state: AuditState, names: Iterable[str]) -> AuditState:
        chain = self._chain
        result = chain.execute(call, state)
        self._monitor.emitted.update(shape.name for shape, _ in result.events)
        before = chain.get_visible_state(state)
        step = Step(chain, call, before, chain.get_visible_state(result.state), result)
        for name in names:
            with suppress(InvalidInput):  # the search reports an invariant that raises
                self._monitor.evaluate(name, step)
        return result.state
