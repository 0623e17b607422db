"""Checks an app's invariants after a step, and shrinks a call sequence that breaks one."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from grail.auditing.boundaries import get_number_argument, replace_argument
from grail.auditing.exemptions import EXEMPTIONS, Exemption, FlaggedStep
from grail.auditing.leaves import flatten_arguments
from grail.contract.app_class.call import DEPLOY
from grail.contract.audit.invariant import Invariant, Step, list_invariants
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    CoinRef,
    SearchNode,
    StepInput,
    StepRejected,
    StepResult,
)
from grail.contract.datatypes.declarations.invariants import has_invariant


@dataclass(frozen=True)
class Violation:
    """A counterexample: its last step breaks an invariant. `results` has each step's result."""

    invariant: Invariant
    steps: Sequence[StepInput]
    results: Sequence[StepResult]


class InvariantChecker:
    """Checks steps on the chain of an app, or on that of a mutant, which lacks a rule.

    `original_chain` runs the complete app. A method's `chain` is that one, or a mutant's.
    """

    def __init__(self, original_chain: AuditChain, fixed_paths: Collection[str] = ()) -> None:
        """Shrinking keeps the deploy arguments in `fixed_paths`."""
        self.original_chain = original_chain
        self._fixed_paths = fixed_paths
        self.invariants = list_invariants(original_chain.app)
        self._exemptions = [
            e for e in EXEMPTIONS if not has_invariant(original_chain.app, e.invariant)
        ]
        self.used_exemptions: set[Exemption] = set()
        """The exemptions that the complete app has needed."""
        self.failed_sequences: list[list[StepInput]] = []
        """The call sequences with which the complete app has broken an invariant."""

    def find_failure(
        self,
        chain: AuditChain,
        state: AuditState,
        step: StepInput,
        result: StepResult,
        node: SearchNode | None = None,
    ) -> Invariant | None:
        """Return the invariant that a step on this chain breaks, or None.

        If the app saw an outdated height, the invariants are checked at that height and at the real
        one. The step breaks an invariant only if both checks fail. Exemptions need a `node`.
        """

        def find_between(was: AuditState, now: AuditState) -> Invariant | None:
            for failure in self._iter_failures(chain, step, was, now, result):
                flagged = node and FlaggedStep(chain, node, step, result, (was, now))
                if not (flagged and self._is_exempt(failure, flagged)):
                    return failure
            return None

        failure = find_between(state, result.state)
        if failure is None or not step.late:
            return failure
        was, now = (
            snapshot.copy_at_height(snapshot.height - step.late)
            for snapshot in (state, result.state)
        )
        return find_between(was, now)

    def _is_exempt(self, failure: Invariant, flagged: FlaggedStep) -> bool:
        for exemption in self._exemptions:
            # If only a mutant needs an exemption, then the missing rule has made a difference.
            is_available = flagged.chain is self.original_chain or exemption in self.used_exemptions
            is_relevant = exemption.invariant == failure.name and not failure.raised
            if is_available and is_relevant and exemption.applies(flagged):
                self.used_exemptions.add(exemption)
                return True
        return False

    def _iter_failures(
        self,
        chain: AuditChain,
        call: StepInput,
        was: AuditState,
        now: AuditState,
        result: StepResult,
    ) -> Iterator[Invariant]:
        """Check the invariants with the app's complete code, then with that of `chain`.

        An invariant may measure an action by a view method, which needs the complete view method.
        Or it may test the view method itself, which needs the view method without the removed rule.
        """
        original = self.original_chain
        view_invariants: list[Invariant] = []
        step = Step(
            original, call, original.get_visible_state(was), original.get_visible_state(now), result
        )
        for invariant in self.invariants:
            view_calls = original.view_calls
            if failure := invariant.find_failure(step):
                yield failure
            if chain is not original and original.view_calls > view_calls:
                view_invariants.append(invariant)
        for invariant in view_invariants:
            failure = invariant.find_failure(
                Step(
                    chain, call, chain.get_visible_state(was), chain.get_visible_state(now), result
                )
            )
            if failure and not failure.raised:  # an error may come from the copy's other classes
                yield failure

    def run_and_check(
        self, chain: AuditChain, node: SearchNode, step: StepInput
    ) -> Violation | None:
        """Execute a step and check it. Raises `StepRejected`."""
        result = chain.execute(step, node.state)
        return self.check_step(chain, node, step, result)

    def check_step(
        self, chain: AuditChain, node: SearchNode, step: StepInput, result: StepResult
    ) -> Violation | None:
        """Return the shrunk violation if an executed step breaks an invariant, else None."""
        invariant = self.find_failure(chain, node.state, step, result, node)
        if invariant is None:
            return None
        steps = [*node.list_steps(), step]
        if chain is self.original_chain:
            self.failed_sequences.append(steps)
        return self.shrink_violation(chain, steps, Violation(invariant, [step], [result]))

    def find_violation(self, chain: AuditChain, steps: Sequence[StepInput]) -> Violation | None:
        """Return the violation that these steps cause, or None. `steps[0]` must deploy the app."""
        if steps[0].action != DEPLOY:
            return None
        outcome = self.replay_steps(chain, steps)
        return outcome if isinstance(outcome, Violation) else None

    def replay_steps(
        self, chain: AuditChain, steps: Sequence[StepInput]
    ) -> Violation | StepInput | None:
        """Execute these steps. Returns the first violation or rejected step, or None."""
        node: SearchNode | None = None
        results: list[StepResult] = []
        for i, step in enumerate(steps):
            try:
                result = chain.execute(step, node.state if node else None)
            except StepRejected:
                return step
            results.append(result)
            if node and (invariant := self.find_failure(chain, node.state, step, result, node)):
                return Violation(invariant, steps[: i + 1], results)
            node = SearchNode(result.state, step, node)
        return None

    def shrink_violation(
        self, chain: AuditChain, steps: list[StepInput], violation: Violation
    ) -> Violation:
        """Return the violation without unnecessary steps, and with round numbers."""
        best = self.find_violation(chain, steps)
        if best is None:  # replayed without the rule, the steps do not reach this violation
            return violation
        count = len(best.steps) // 2
        while count:  # try to leave out many at once first
            index = len(best.steps) - 1 - count
            while index > 0:
                fewer = drop_steps(chain, best.steps, best.results, index, count)
                if shorter := self.find_violation(chain, fewer):
                    best = shorter
                index = min(index, len(best.steps) - 1) - count
            count //= 2
        for index, step in enumerate(best.steps):
            for path in flatten_arguments(chain, step):
                if index == 0 and path in self._fixed_paths:
                    continue
                if index < len(best.steps):  # a rounder number may break the invariant sooner
                    best = self._round_argument(chain, best, index, path)
        return best

    def _round_argument(
        self, chain: AuditChain, violation: Violation, index: int, path: str
    ) -> Violation:
        steps = list(violation.steps)
        step = steps[index]
        for rounder in list_rounder_numbers(get_number_argument(chain, step, path)):
            steps[index] = replace_argument(chain, step, path, rounder)
            if simpler := self.find_violation(chain, steps):
                return simpler
        return violation


def drop_steps(
    chain: AuditChain,
    steps: Sequence[StepInput],
    results: Sequence[StepResult],
    start: int,
    count: int,
) -> list[StepInput]:
    """Leave out some steps. Coins that are opened later get smaller serial numbers."""
    place = chain.names[0].index("opened")
    ends = (start - 1, start + count - 1)
    before, last = (results[i].state.main_utxo.fields[place] for i in ends)
    later = (_renumber_coins(step, last, last - before) for step in steps[start + count :])
    return [*steps[:start], *later]


def _renumber_coins(step: StepInput, last: int, offset: int) -> StepInput:
    """Return the step with `offset` subtracted from each serial number above `last`."""

    def renumber(value: Any) -> Any:
        if isinstance(value, tuple):
            return tuple(map(renumber, value))
        if isinstance(value, CoinRef) and value.serial > last:
            return replace(value, serial=value.serial - offset)
        return value

    if "." in step.action:  # its coins are another app's
        return step
    return replace(step, args={name: renumber(value) for name, value in step.args.items()})


def list_rounder_numbers(value: int) -> list[int]:
    """Return numbers that are easier to read than this number, beginning with the easiest."""
    if value < 0:
        return [-number for number in list_rounder_numbers(-value)]
    if value < 10:
        return []
    size = 10 ** (len(str(value)) - 1)
    return [size, value // size * size, value // size * size + size]
