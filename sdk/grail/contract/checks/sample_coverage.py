"""Tracks which branches, rules and execution paths of a method its sample calls cover."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from operator import itemgetter
from typing import NamedTuple

from grail.contract.checks.draws import ComparisonHint
from grail.contract.checks.sample_runs import REJECTED, CircuitRun
from grail.contract.compiled.claims import Claim, Terms
from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import ExecutionPath, Outcome
from grail.contract.execution.merging.flow import MergeLog
from grail.contract.language.running import BRANCH_MESSAGE
from grail.errors import RefusalKind
from grail.zk import location

_ACCEPTED = "an accepted call"


class CoverageGoal(NamedTuple):
    """A side of a branch or rule, or an execution path. `variant` tells equal goals apart."""

    what: str
    line: tuple[str, int] = ("", 0)
    variant: object = None


class _DecisionPoint(NamedTuple):
    """A branch or a rule of a path. `sides` has the bits of its goals: if it holds, and if not."""

    claim: Claim
    sides: tuple[int, int]
    comparison: Claim
    guard: Terms = ((0, 1),)


class SampleCoverage:
    """The coverage goals of a method. A set of goals is a bit mask."""

    def __init__(self, method: Method, logs: Sequence[MergeLog], strings: Collection[str]) -> None:
        """`logs` has each path's merge log, and `strings` the string literals of the app."""
        self._user_messages = {*strings, "does not hold"}
        self._sdk_goals = 0
        self._message_fragments = tuple(
            string for string in strings if " " in string and string.strip()
        )
        self.depths: dict[tuple[str, int], int] = {}
        """For each line, how many constraints precede it."""
        self._bits: dict[CoverageGoal, int] = {}
        self._paired_goals: dict[int, int] = {}
        self.reached = 0
        self.branch_goals = 0
        """`branch_goals` has the goals that only a circuit shows: branches and paths."""
        self.has_merged_branches = False
        paths = (path for path in method.paths if isinstance(path, ExecutionPath))
        self._points = {
            path.answers: list(self._find_decision_points(path, log))
            for path, log in zip(paths, logs, strict=True)
        }

    def _register_goal(self, goal: CoverageGoal) -> int:
        return self._bits.setdefault(goal, 1 << len(self._bits))

    def _find_decision_points(self, path: ExecutionPath, log: MergeLog) -> Iterator[_DecisionPoint]:
        self.branch_goals |= self._register_goal(CoverageGoal(_ACCEPTED, variant=path.answers))
        branch_counts = Counter[object]()
        request_starts = {request.first for request in path.links.requests}
        previous_claims = (*path.claims[:1], *path.claims)
        for previous_claim, claim in zip(previous_claims, path.claims, strict=False):
            line = (claim.file, claim.line)
            constraint = claim.first
            self.depths.setdefault(line, constraint)
            if (
                not claim.file
                or any(start <= constraint < end for start, end in path.links.spans)
                or constraint in request_starts
            ):
                continue  # a callee has its own comparison
            if claim.message == BRANCH_MESSAGE or constraint in path.branch_constraints:
                branch_counts[line] += 1
                sides = self._register_branch(path, claim, branch_counts[line])
                yield _DecisionPoint(claim, sides, previous_claim)
            elif _is_rule(claim):
                sides = self._register_rule(claim, log)
                comparison = claim if len(claim.sides) == 2 else previous_claim
                point = _DecisionPoint(claim, sides, comparison)
                # In a merged branch, a rule applies only if the side entered last is taken.
                entry_index = bisect_right(log.entered, constraint, key=itemgetter(0)) - 1
                _, guard = log.entered[entry_index]
                if guard:
                    point = point._replace(guard=tuple(guard.field.terms.items()))
                yield point

    def _register_branch(
        self, path: ExecutionPath, claim: Claim, occurrence: int
    ) -> tuple[int, int]:
        """Add a branch's goals, and return their bits: if its claim holds, and if not."""
        line = (claim.file, claim.line)
        true_bit = self._register_goal(CoverageGoal("the True branch", line, occurrence))
        false_bit = self._register_goal(CoverageGoal("the False branch", line, occurrence))
        self.branch_goals |= true_bit | false_bit
        if claim.message == BRANCH_MESSAGE:
            self.has_merged_branches = True
        # On a path that takes the False side, the claim holds if the condition does not.
        if (
            claim.first in path.branch_constraints
            and not path.answers[path.branch_constraints.index(claim.first)]
        ):
            return false_bit, true_bit
        return true_bit, false_bit

    def _register_rule(self, claim: Claim, log: MergeLog) -> tuple[int, int]:
        """Add a rule's goals, and return their bits: if it holds, and if not."""
        line = (claim.file, claim.line)
        false_bit = self._register_goal(CoverageGoal(f"the refusal {claim.message!r}", line))
        true_bit = 0
        if (line, claim.message) not in log.dead_ends:  # no call can pass a dead end
            passing_goal = CoverageGoal(f"a call that passes {claim.message!r}", line)
            true_bit = self._register_goal(passing_goal)
        if not self._is_user_message(claim.message):
            self._sdk_goals |= true_bit | false_bit
        return true_bit, false_bit

    def _is_user_message(self, message: str) -> bool:
        """Return whether the app's author wrote this rule. Most SDK rules can never fail."""
        fragments = self._message_fragments  # of f-strings
        return (
            message in self._user_messages
            or message.startswith(fragments)
            or message.endswith(fragments)
        )

    @property
    def open(self) -> int:
        """The goals that no sample has reached."""
        all_goals = (1 << len(self._bits)) - 1
        return all_goals & ~self.reached & ~self._sdk_goals

    def note(
        self, run: CircuitRun, *, count_pairs: bool
    ) -> tuple[bool, list[tuple[int, ComparisonHint]]]:
        """Return whether a run has a new goal or pair, and a hint for each side that it missed."""
        outcome = run.outcome
        if outcome is None:
            return False, []
        path = outcome.way
        hints = []
        goals: list[int] = []
        if REJECTED not in run.result:
            goals.append(self._bits[CoverageGoal(_ACCEPTED, variant=path.answers)])
        for claim, sides, comparison, guard in self._points[path.answers]:
            if run.failed_constraint is not None and claim.first > run.failed_constraint:
                break
            if claim.message == BRANCH_MESSAGE:
                holds, fails = (outcome.evaluate_terms(terms) for _, _, terms in claim.sides)
                if not holds and not fails:
                    continue
            elif not outcome.evaluate_terms(guard):
                continue
            else:
                fails = (
                    run.failed_constraint is not None
                    and path.find_claim(run.failed_constraint) is claim
                )
            goals.append(sides[fails])
            if self.has_merged_branches or not sides[not fails] & self.reached:
                hints.append((sides[not fails], _evaluate_comparison_sides(comparison, outcome)))
        return self._record_goals(goals, count_pairs=count_pairs), hints

    def _record_goals(self, goals: Sequence[int], *, count_pairs: bool) -> bool:
        """Mark the goals of one run as reached. Returns whether a goal or a counted pair is new."""
        goal_mask = sum(set(goals))
        is_new = bool(goal_mask & ~self.reached)
        self.reached |= goal_mask
        if self.has_merged_branches:
            for goal in goals:
                paired_goals = self._paired_goals.get(goal, 0)
                self._paired_goals[goal] = paired_goals | goal_mask
                if count_pairs and goal_mask & ~paired_goals:
                    is_new = True
        return is_new

    def describe_unreached_goals(self) -> Sequence[str]:
        """Describe the goals that no sample has reached."""
        total_counts = Counter(goal[:2] for goal in self._bits)
        missed_counts = Counter(goal[:2] for goal, bit in self._bits.items() if bit & self.open)
        descriptions = []
        for (label, line), count in missed_counts.items():
            location_text = f" at {location.format_location(*line)}" if line[0] else ""
            unit = "paths" if label == _ACCEPTED else "branches there"
            total = total_counts[label, line]
            count_text = f" ({count} of {total} {unit})" if count < total else ""
            descriptions.append(label + location_text + count_text)
        return descriptions


def _is_rule(claim: Claim) -> bool:
    """Return whether a claim states a condition, or that a difference is not negative."""
    is_condition = not claim.sides or claim.sides[0][0] == "got"
    return claim.kind is RefusalKind.UNDERFLOW or (is_condition and claim.kind is RefusalKind.RULE)


def _evaluate_comparison_sides(claim: Claim, outcome: Outcome) -> ComparisonHint:
    """Return the values of a comparison's two sides. An `==` records only their difference."""
    sides = [terms for _, _, terms in claim.sides[:2]] or [()]
    if len(sides) == 1:
        difference = sides[0]
        subtracted_terms = tuple((wire, -factor) for wire, factor in difference[1:])
        sides = [difference[:1], subtracted_terms]
    left, right = (location.center_field_element(outcome.evaluate_terms(terms)) for terms in sides)
    return left, right
