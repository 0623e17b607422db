"""Runs an app's invariants on sample calls, and warns of those that are vacuous."""

from __future__ import annotations

import math
import warnings
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from grail.contract.audit.invariant import Step, list_invariants
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, SearchNode, StepInput, StepRejected, StepResult
from grail.contract.audit.vacuity import deploys
from grail.contract.audit.vacuity.monitor import InvariantMonitor, format_warning
from grail.contract.audit.vacuity.names import UsedNames
from grail.contract.held import is_invariant
from grail.contract.language.doubts import Doubt
from grail.errors import InvalidInput

SAMPLES = 60
"""Maximum number of calls of each action on which the invariants are observed."""

Calls = Mapping[str, Sequence[tuple[SearchNode, StepInput]]]
"""The calls that have succeeded, by action."""


def issue_warnings(doubts: Iterable[Doubt]) -> tuple[str, ...]:
    """Issue a `UserWarning` at the line of each doubt, and return the messages."""
    messages = []
    for doubt in sorted(set(doubts)):
        message = format_warning(doubt)
        warnings.warn_explicit(message, UserWarning, *doubt.line)
        messages.append(message)
    return tuple(messages)


class VacuityChecker:
    """Collects the warnings about one app's invariants."""

    def __init__(self, chain: AuditChain) -> None:
        app = chain.app
        self._chain = chain
        self._invariants = {
            each.name: each
            for each in list_invariants(app)
            if is_invariant(getattr(app, each.name, None))
        }
        methods = {name: getattr(app, name) for name in self._invariants}
        self._monitor = InvariantMonitor(chain, methods)
        self._actions_mint = False

    def observe_calls(self, calls: Calls) -> None:
        """Run the invariants on some of these calls, and on their deploys."""
        if not self._invariants:
            return
        chain = self._chain
        first_calls = {}
        for accepted in filter(None, calls.values()):
            for node, call in accepted[:: math.ceil(len(accepted) / SAMPLES)]:
                result = chain.execute(call, node.state)
                self._observe_step(call, node.state, result)
                self._monitor.emitted.update(shape.name for shape, _ in result.events)
                supply = deploys.read_supply(chain, node.state)
                self._actions_mint |= deploys.read_supply(chain, result.state) > supply
                deploy = node.list_steps()[0]
                first_calls[id(deploy)] = deploy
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
                    self._monitor.add_warning(
                        name,
                        "`start` can open, mint, pay or emit what it forbids, which is not checked "
                        "because the deploy is no step",
                        "add the rule to `start`; if `start` may do this, begin the invariant with "
                        "`not step.action or`",
                    )

    def add_names(self, invariant: str, used: UsedNames) -> None:
        """Add the names that a proof has seen, also on paths that no sample has taken."""
        known = self._monitor.used[invariant]
        known.actions |= used.actions
        known.fragments |= used.fragments
        known.events |= used.events

    def list_doubts(self) -> list[Doubt]:
        """Return what the checks have found."""
        return [doubt for name in self._invariants for doubt in self._monitor.list_doubts(name)]

    def _observe_step(self, call: StepInput, state: AuditState, result: StepResult) -> None:
        chain = self._chain
        before = chain.get_visible_state(state)
        step = Step(chain, call, before, chain.get_visible_state(result.state), result)
        for name in self._invariants:
            with suppress(InvalidInput):  # the search reports an invariant that raises
                self._monitor.evaluate(name, step)
