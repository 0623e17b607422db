"""The one check of an author's invariants, for the simulation, the audit and `grail.verify`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from typing import Any

from grail.contract.app_class.utxo_classes import get_actions
from grail.contract.audit.circuits import Circuits
from grail.contract.audit.evaluation.evaluator import InvariantEvaluator
from grail.contract.audit.evaluation.operands import OperandChecker
from grail.contract.audit.invariant import Invariant, Step, call_invariant, list_invariants
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.vacuity import deploys, results
from grail.contract.audit.vacuity.names import UsedNames
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.language.doubts import Doubt
from grail.contract.reflection.source import locate_function


class InvariantMonitor:
    """Evaluates an app's invariants, and collects the warnings about them."""

    def __init__(self, chain: AuditChain, methods: Mapping[str, Callable[..., Any]]) -> None:
        self._app = chain.app
        self._chain = chain
        self._methods = methods
        self._checkers = {name: OperandChecker(chain, Step) for name in methods}
        self._evaluators = {
            name: InvariantEvaluator(chain.app, checker) for name, checker in self._checkers.items()
        }
        self.used = {name: UsedNames() for name in methods}
        self.emitted: set[str] = set()
        """The events that the app's actions are known to emit."""

    def evaluate(self, name: str, step: Step) -> tuple[bool, object]:
        """Run an invariant once, as `call_invariant` does."""
        holds, result = call_invariant(
            self._methods[name], step, self._evaluators[name], self.used[name]
        )
        if result is None:
            self.add_warning(name, results.NONE_PROBLEM, results.NONE_HINT)
        elif type(result) is not bool and results.is_suspect(result):
            self.add_warning(name, results.describe_result(result), results.HINT)
        return holds, result

    def has_unreached_code(self, name: str) -> bool:
        """Return whether a part of an invariant has never run, and so may hide a mistake."""
        return bool(self._checkers[name].unreached_hooks)

    def check_deploy(self, deploy: deploys.ExecutedDeploy) -> None:
        """Warn of each invariant that this deploy would break if it were a step."""
        for invariant in self._unmonitored:
            if deploys.is_broken_by_start(
                self._chain, invariant, deploy, actions_mint=self._actions_mint
            ):
                self.add_warning(invariant.name, deploys.PROBLEM, deploys.HINT)

    @cached_property
    def _unmonitored(self) -> list[Invariant]:
        """The invariants without checks, since a made-up step must cause no other warning."""
        return [each for each in list_invariants(self._app) if each.name in self._methods]

    @cached_property
    def _actions_mint(self) -> bool:
        return deploys.has_minting_action(self._chain)

    def add_warning(self, name: str, problem: str, hint: str) -> None:
        """Add a warning at the first line of an invariant."""
        self._checkers[name].doubts.add(Doubt(locate_function(self._methods[name]), problem, hint))

    def list_doubts(self, name: str) -> list[Doubt]:
        """Return all warnings about an invariant so far."""
        for problem, hint in self._find_unknown_names(self.used[name]):
            self.add_warning(name, problem, hint)
        doubts = sorted(self._checkers[name].doubts)
        return [doubt._replace(what=f"the invariant {name}: {doubt.what}") for doubt in doubts]

    @cached_property
    def _actions(self) -> set[str]:
        """The app's actions, and those of its bases that it has removed on purpose."""
        members = (item for base in self._app.__mro__ for item in vars(base).items())
        return {*get_actions(self._app), *(name for name, member in members if is_action(member))}

    @cached_property
    def _events(self) -> set[str]:
        return self.emitted | Circuits(self._chain).list_events()

    def _find_unknown_names(self, used: UsedNames) -> Iterator[tuple[str, str]]:
        for action in used.find_unknown_actions(self._actions):
            hint = f"name one of its actions: {', '.join(get_actions(self._app))}"
            if action in {"start", "deploy"}:
                hint = "deployment is not a step; check the condition in every state, or in `start`"
            yield f"{self._app.__name__} has no action {action!r}", hint
        # Tracing the circuits is slow, so only an event that no sample has emitted needs them.
        for event in used.events - self.emitted:
            if event not in self._events:
                events = ", ".join(sorted(self._events)) or "it has none"
                hint = f"emit it, or name one of the events of its actions: {events}"
                yield f"no action of {self._app.__name__} emits {event!r}", hint
