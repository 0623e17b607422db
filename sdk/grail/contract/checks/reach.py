"""What the sample calls of a method should reach, and what they have reached."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from operator import itemgetter
from typing import NamedTuple

from grail.contract.checks.draws import Hint
from grail.contract.checks.sample_runs import REFUSED, CircuitRun
from grail.contract.description import Claim, ExecutionPath, Method, Outcome, Terms
from grail.contract.language.running import BRANCH
from grail.contract.merging.flow import Log
from grail.errors import RefusalKind
from grail.zk import location

_ACCEPTED = "an accepted call"


class Goal(NamedTuple):
    """A side of a branch or of a rule, or an execution path. `which` tells equal ones apart."""

    what: str
    line: tuple[str, int] = ("", 0)
    which: object = None


class _Point(NamedTuple):
    """A branch or a rule of a path. `sides` has the bits of its goals: if it holds, and if not."""

    claim: Claim
    sides: tuple[int, int]
    compared: Claim
    guard: Terms = ((0, 1),)


class Reach:
    """The goals of a method. A set of goals is a number with a bit for each."""

    def __init__(self, method: Method, logs: Sequence[Log], texts: Collection[str]) -> None:
        """`logs` has what each path's trace has met, and `texts` are those of the app's code."""
        self._texts, self._implicit = {*texts, "does not hold"}, 0
        self._parts = tuple(each for each in texts if " " in each and each.strip())
        self.depths: dict[tuple[str, int], int] = {}
        """For each line, how many constraints precede it."""
        self._bits: dict[Goal, int] = {}
        self._partners: dict[int, int] = {}
        self.reached = self.sides = 0
        """`sides` has the goals that only a circuit shows: branches and paths."""
        self.merges = False
        paths = (way for way in method.ways if isinstance(way, ExecutionPath))
        self._points = {
            way.answers: [*self._points_of(way, log)] for way, log in zip(paths, logs, strict=True)
        }

    def _bit(self, goal: Goal) -> int:
        return self._bits.setdefault(goal, 1 << len(self._bits))

    def _points_of(self, way: ExecutionPath, log: Log) -> Iterator[_Point]:
        self.sides |= self._bit(Goal(_ACCEPTED, which=way.answers))
        seen, marks = Counter[object](), {each.first for each in way.links.requests}
        for before, claim in zip((*way.claims[:1], *way.claims), way.claims, strict=False):
            line, at = (claim.file, claim.line), claim.first
            self.depths.setdefault(line, at)
            if not claim.file or any(a <= at < b for a, b in way.links.spans) or at in marks:
                continue  # a callee has its own comparison
            if claim.message == BRANCH or at in way.questions:
                seen[line] += 1
                yes, no = (
                    self._bit(Goal(f"the side {n}", line, seen[line])) for n in (True, False)
                )
                self.sides, self.merges = (
                    self.sides | yes | no,
                    self.merges or claim.message == BRANCH,
                )
                is_swapped = at in way.questions and not way.answers[way.questions.index(at)]
                yield _Point(claim, (no, yes) if is_swapped else (yes, no), before)
            elif _is_rule(claim):
                no = self._bit(Goal(f"the refusal {claim.message!r}", line))
                ends_a_side = (line, claim.message) in log.dead_ends
                yes = (
                    0
                    if ends_a_side
                    else self._bit(Goal(f"a call that passes {claim.message!r}", line))
                )
                self._implicit |= 0 if self._is_authors(claim.message) else yes | no
                point = _Point(claim, (yes, no), claim if len(claim.sides) == 2 else before)
                _, guard = log.entered[bisect_right(log.entered, at, key=itemgetter(0)) - 1]
                yield point._replace(guard=(*guard.field.terms.items(),)) if guard else point

    def _is_authors(self, message: str) -> bool:
        """The SDK's own rules count where a sample reaches them, but most can never refuse."""
        parts = self._parts  # of f-strings
        return message in self._texts or message.startswith(parts) or message.endswith(parts)

    @property
    def open(self) -> int:
        """The goals that no sample has reached."""
        return (1 << len(self._bits)) - 1 & ~self.reached & ~self._implicit

    def note(self, run: CircuitRun, *, pairs: bool) -> tuple[bool, list[tuple[int, Hint]]]:
        """Return whether a run has a new goal or pair, and a hint for each side that it missed."""
        if (outcome := run.outcome) is None:
            return False, []
        way, hints = outcome.way, []
        goals = [] if REFUSED in run.ending else [self._bits[Goal(_ACCEPTED, which=way.answers)]]
        for claim, sides, compared, guard in self._points[way.answers]:
            if run.failed is not None and claim.first > run.failed:
                break
            if claim.message == BRANCH:
                yes, fails = (outcome.value(terms) for _, _, terms in claim.sides)
                if not yes and not fails:
                    continue
            elif not outcome.value(guard):
                continue
            else:
                fails = run.failed is not None and way.claim_at(run.failed) is claim
            goals.append(sides[fails])
            if self.merges or not sides[not fails] & self.reached:
                hints.append((sides[not fails], _hint(compared, outcome)))
        together = sum({*goals})
        is_new = bool(together & ~self.reached)
        self.reached |= together
        for each in goals if self.merges else ():
            known = self._partners.get(each, 0)
            self._partners[each], is_new = (
                known | together,
                is_new or (pairs and bool(together & ~known)),
            )
        return is_new, hints

    def missed(self) -> Sequence[str]:
        """Describe the goals that no sample has reached."""
        total = Counter(goal[:2] for goal in self._bits)
        left = Counter(goal[:2] for goal, bit in self._bits.items() if bit & self.open)
        texts = []
        for (what, line), count in left.items():
            at = f" at {location.place(*line)}" if line[0] else ""
            of = "paths" if what == _ACCEPTED else "branches there"
            share = f" ({count} of {total[what, line]} {of})" * (count < total[what, line])
            texts.append(what + at + share)
        return texts


def _is_rule(claim: Claim) -> bool:
    """Return whether a claim states a condition, or that a difference is not negative."""
    is_condition = not claim.sides or claim.sides[0][0] == "got"
    return claim.kind is RefusalKind.UNDERFLOW or (is_condition and claim.kind is RefusalKind.RULE)


def _hint(claim: Claim, outcome: Outcome) -> Hint:
    """Return the sides of a comparison. That of `==` has only their difference."""
    sides = [terms for _, _, terms in claim.sides[:2]] or [()]
    if len(sides) == 1:
        sides = [sides[0][:1], tuple((wire, -factor) for wire, factor in sides[0][1:])]
    left, right = (location.centered(outcome.value(terms)) for terms in sides)
    return left, right
