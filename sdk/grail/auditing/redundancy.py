"""Finds the rules that no invariant can need: those that others imply, and those that never fail.

A rule that changes no sample call may also just be hard to reach. So it is redundant only if it
changes no extreme sample either, and if there is a reason: another line rejects the same calls, it
is a comparison that always holds, or it has an effect once another rule is removed. For an
inherited rule, which the author cannot delete, an effect in its base class is a reason too.
"""

from __future__ import annotations

import ast
import inspect
import math
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import Any

from grail.auditing.boundaries import find_rejection
from grail.auditing.extreme_samples import ExtremeSampler
from grail.auditing.mutants import MutantSearch
from grail.auditing.random_steps import StepGenerator
from grail.auditing.search import DEPLOYMENT_SAMPLES, Search
from grail.auditing.violations import Violation
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    collect_app_code,
    get_actions,
    get_view_methods,
)
from grail.contract.audit.other_apps import create_mutant_chain
from grail.contract.audit.rules import Mutation, Rule, compile_mutations
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, Sample, StepInput, StepRejected, StepResult
from grail.contract.reflection import source
from grail.contract.reflection.traced_code import CodeReplacements
from grail.zk import location

NEVER_FAILS = "it never fails, even with extreme values"

STRICTER_SAMPLES = 40
"""Number of calls of each action and rejecting line that are tried without a pair of rules."""


class RedundancyFinder:
    """Decides for one unneeded rule after another whether it is redundant."""

    def __init__(self, search: Search, seeds: range, rules: Sequence[Rule]) -> None:
        """`rules` has all rules of the app."""
        self._search = search
        self._chain = search.chain
        self._seeds = seeds
        self._rules = rules
        self._extremes = ExtremeSampler(search.chain)
        # Redundant rules stay removed, so that two equal rules do not excuse each other.
        self._removed: list[Mutation] = []
        self._base_searches: dict[tuple[type, int], Search] = {}
        self.unreached_rules: set[Rule] = set()
        """The explained rules that only seem redundant, since too few samples reached them."""

    def explain_rule(self, rule: Rule) -> str:
        """Say why a rule is redundant, or return an empty string."""
        is_own = not _is_inherited(self._search.app, rule)
        if not is_own and _is_never_called(self._chain, rule):
            return f"{self._chain.app.__name__} never calls its method"
        if _is_untested(self._search, rule):
            return ""
        samples = _collect_samples(self._search, rule)
        for mutation, codes in zip(rule.mutations, rule.without, strict=True):
            mutant = self._create_mutant(*self._removed, mutation)
            if _has_different_effects(self._chain, mutant, samples):
                continue
            accepted = [sample for sample in samples if _run_sample(self._chain, sample)]
            extremes = list(self._extremes.generate_variants(accepted))
            reason = ""
            if not self._has_valid_difference(mutant, extremes):
                reason = (
                    self._find_later_check(mutation, mutant, samples)
                    or self._explain_idle_comparison(mutation, accepted)
                    or self._find_stricter_rule(rule, mutation)
                )
            elif not is_own:
                reason = self._find_stricter_rule(rule, mutation)
            if not reason and not is_own:
                reason = self._find_base(rule, codes)
            if reason:
                if not self._is_reached(rule, mutation, accepted, extremes):
                    self.unreached_rules.add(rule)
                self._removed.append(mutation)
                return reason
        return ""

    def _is_reached(
        self, rule: Rule, mutation: Mutation, accepted: Sequence[Sample], extremes: Sequence[Sample]
    ) -> bool:
        """Return whether the samples have tested a rule.

        If an unrelated check rejects nearly all of them, it seems to imply every other rule.
        """
        callers = _list_callers(self._search, rule)
        if not {step.action for step, _ in accepted}.issuperset(callers):
            return False
        # An example's changed argument fails its commitment, although a user could commit to it.
        if any(example.action in callers for example in self._chain.examples):
            return False
        real_states = {state for _, state in accepted}
        possible = [(step, state) for step, state in extremes if state in real_states]
        if self._has_valid_difference(self._create_mutant(*self._removed, mutation), possible):
            return False
        # A subclass may rule out a branch of its base, so that no call can run it.
        return _is_inherited(self._search.app, rule) or self._is_executed(mutation, accepted)

    def join_implied_rules(self, rule: Rule) -> Rule | None:
        """Return a rule whose removal includes the redundant rules, if they stand in for it."""
        if not self._removed:
            return None
        samples = _collect_samples(self._search, rule)
        for mutation in rule.mutations:
            codes = compile_mutations([*self._removed, mutation])
            without_all = create_mutant_chain(self._chain, codes)
            if _has_different_effects(self._create_mutant(mutation), without_all, samples):
                return replace(rule, without=(codes,))
        return None

    def _create_mutant(self, *mutations: Mutation) -> AuditChain:
        return create_mutant_chain(self._chain, compile_mutations(mutations))

    def _has_valid_difference(self, mutant: AuditChain, extremes: Iterable[Sample]) -> bool:
        # The app's own code may raise anything in a state that no calls lead to, as a mutant's may.
        complete = self._create_mutant()
        return any(
            _has_different_effects(complete, mutant, [(step, state)])
            and self._is_valid_state(state)
            for step, state in extremes
        )

    def _is_valid_state(self, state: AuditState | None) -> bool:
        """Return whether the invariants allow a state. One that raises excludes nothing."""
        if state is None:
            return True
        result = StepResult(state, {})
        failure = self._search.checker.find_failure(self._chain, state, StepInput(None), result)
        return failure is None or failure.raised

    def _find_later_check(
        self, mutation: Mutation, mutant: AuditChain, samples: Iterable[Sample]
    ) -> str:
        """Name the line that rejects the calls which the rule has rejected, if there are any."""
        # Without its redundant sides, `tx.require((a > 0) & (b > 0))` would reject nothing.
        parts = set(ast.walk(mutation.old)) - {mutation.old}
        previous = self._create_mutant(*(each for each in self._removed if each.old not in parts))
        for step, state in samples:
            first = find_rejection(previous, state, step)
            later = first and find_rejection(mutant, state, step)
            if first and later and (first.line, first.message) != (later.line, later.message):
                place = (
                    location.format_location(later.file, later.line)
                    if later.line
                    else "another check"
                )
                return f"{place} rejects the same calls"
        return ""

    def _explain_idle_comparison(self, mutation: Mutation, accepted: Sequence[Sample]) -> str:
        """Return `NEVER_FAILS` for a check of bounds that some successful calls have run."""
        never_fails = _is_bounds_check(mutation) and self._is_executed(mutation, accepted)
        return NEVER_FAILS if never_fails else ""

    def _is_executed(self, mutation: Mutation, accepted: Sequence[Sample]) -> bool:
        failing: Any = ast.parse("[][0]").body[0]
        probe = failing if isinstance(mutation.old, ast.stmt) else failing.value
        mutant = self._create_mutant(mutation._replace(new=probe))
        return _has_different_effects(self._chain, mutant, accepted)

    def _find_stricter_rule(self, rule: Rule, mutation: Mutation) -> str:
        """Name a rule without which this one has an effect."""
        samples = _collect_samples(self._search, rule, STRICTER_SAMPLES)
        is_own = not _is_inherited(self._search.app, rule)
        for other in self._rules:
            actions = _list_callers(self._search, other)
            shared = [sample for sample in samples if sample[0].action in actions]
            # A rule in a rare branch has an effect once that branch is always taken. So only a
            # check or a limit can excuse a rule that the author could delete.
            if other is rule or not shared or (is_own and not _is_check_or_limit(other)):
                continue
            for loosening in other.mutations:
                looser = self._create_mutant(*self._removed, loosening)
                without_both = self._create_mutant(*self._removed, loosening, mutation)
                if _has_different_effects(looser, without_both, shared):
                    return f"{other.place} makes it redundant"
        return ""

    def _find_base(self, rule: Rule, codes: CodeReplacements) -> str:
        for base in reversed(self._search.app.__mro__[1:]):
            if not _is_in_app_code(base, codes):
                continue
            # An incomplete base may raise anything, as for a field that only its subclasses have.
            with suppress(Exception):
                if any(_has_effect(self._play_base(base, n), rule, codes) for n in self._seeds):
                    return f"it has an effect only in {base.__name__}"
        return ""

    def _play_base(self, base: type[MainUtxo], seed: int) -> Search:
        if (base, seed) not in self._base_searches:
            search = Search(base, seed)
            while violation := next(filter(None, search.play()), None):
                search.skip_invariant(violation.invariant.name)
            self._base_searches[base, seed] = search
        return self._base_searches[base, seed]


def _is_inherited(app: type[MainUtxo], rule: Rule) -> bool:
    """Return whether a rule comes from a base. A helper that no base uses is the class's own."""
    if _is_in_class(app, rule):
        return False
    return any(
        _is_in_class(base, rule) or _is_in_app_code(base, rule.without[0])
        for base in app.__mro__[1:]
    )


def _is_in_app_code(class_: type, codes: CodeReplacements) -> bool:
    if not issubclass(class_, MainUtxo):
        return False
    return not codes.keys().isdisjoint(collect_app_code(class_).functions)


def _is_in_class(class_: type, rule: Rule) -> bool:
    members = list(vars(class_).values())
    inner_classes = [member for member in members if isinstance(member, type)]
    members += [member for inner in inner_classes for member in vars(inner).values()]
    methods = filter(None, map(source.unwrap_function, members))
    return any(inspect.unwrap(method) in rule.without[0] for method in methods)


def _is_never_called(chain: AuditChain, rule: Rule) -> bool:
    methods = (*source.APP_HOOKS, *get_actions(chain.app), *get_view_methods(chain.app))
    return rule.without[0].keys().isdisjoint(chain.layout.code.find_called_functions(*methods))


def _get_condition(node: ast.AST) -> ast.expr | None:
    """Return what must hold, if a node is a `require`, an `assert`, or an `if` that only raises."""
    match node:
        case ast.Expr(ast.Call(ast.Attribute(attr="require"), [test, *_])) | ast.Assert(test):
            return test
        case ast.If(test, [ast.Raise()]):
            return ast.UnaryOp(ast.Not(), test)
    return None


def _is_check_or_limit(rule: Rule) -> bool:
    match rule.mutations[0].old:
        case ast.Call(ast.Name("min" | "max")) | ast.Compare() | ast.BoolOp():
            return True
        case node:
            return _get_condition(node) is not None


def _is_bounds_check(mutation: Mutation) -> bool:
    """Return whether a rule is a check, or a side of one, that compares by order or `==`."""
    for node in ast.walk(mutation.tree):
        condition = _get_condition(node)
        if condition and mutation.old in (node, *ast.walk(condition)):
            return _fails_for_many_values(condition, is_negated=False)
    return False


def _fails_for_many_values(test: ast.expr, *, is_negated: bool) -> bool:
    """Return whether samples would notice that a test can fail. They may miss one of `x != y`."""
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return _fails_for_many_values(operand, is_negated=not is_negated)
        case ast.BoolOp(operator, sides) if isinstance(operator, ast.Or) == is_negated:
            return all(_fails_for_many_values(side, is_negated=is_negated) for side in sides)
        case ast.Compare(ops=operators):
            narrow = (ast.Eq, ast.In) if is_negated else (ast.NotEq, ast.NotIn)
            # No sample has a large map.
            counts_items = any(getattr(node, "id", "") == "len" for node in ast.walk(test))
            return not counts_items and not any(isinstance(each, narrow) for each in operators)
    return isinstance(test, ast.Constant)


def _has_effect(search: Search, rule: Rule, codes: CodeReplacements) -> bool:
    chain = search.chain
    if _has_different_effects(
        chain, create_mutant_chain(chain, codes), _collect_samples(search, rule)
    ):
        return True
    violation = MutantSearch(search).search_without_rule(
        rule
    )  # only an invariant notices a rule of a view method
    return isinstance(violation, Violation) and not search.checker.find_violation(
        chain, violation.steps
    )


def _list_callers(search: Search, rule: Rule) -> list[str]:
    """Return the actions that may run a rule, including `DEPLOY`."""
    code = search.chain.layout.code
    methods = {action: (action, "before") for action in search.generator.actions}
    return [
        action
        for action, names in {**methods, DEPLOY: ("start",)}.items()
        if not rule.without[0].keys().isdisjoint(code.find_called_functions(*names))
    ]


def _is_untested(search: Search, rule: Rule) -> bool:
    """Whether only actions that never succeeded run a rule, so that its effect is unknown."""
    callers = _list_callers(search, rule)
    if not callers or DEPLOY in callers:
        return False
    return not any(search.accepted[action] for action in callers)


def _collect_samples(search: Search, rule: Rule, limit: int | None = None) -> list[Sample]:
    """Return the calls that may run a rule. `limit` is for each action and each rejecting line."""
    actions = _list_callers(search, rule)
    groups = (*search.refused.values(), *search.refused_late.values(), *search.accepted.values())
    samples: list[Sample] = []
    for group in groups:
        samples += [(call, node.state) for node, call in group if call.action in actions][:limit]
    if DEPLOY in actions:
        generator = StepGenerator(search.chain, Random(0))  # noqa: S311 -- reproducible
        deploys = (search.sample_deployment(generator) for _ in range(DEPLOYMENT_SAMPLES))
        samples += [(deploy, None) for deploy in deploys]
    return samples


def _has_different_effects(one: AuditChain, other: AuditChain, samples: Sequence[Sample]) -> bool:
    # Similar calls stand together, so passes with a wide stride meet a difference sooner.
    stride = math.isqrt(len(samples))
    spread = (sample for first in range(stride) for sample in samples[first::stride])
    return any(_run_sample(one, sample) != _run_sample(other, sample) for sample in spread)


def _run_sample(chain: AuditChain, sample: Sample) -> object:
    """Return the effects of a call, or None if the app rejects it."""
    try:
        result = chain.execute(*sample)
    except StepRejected:
        return None
    return _snapshot_state(result.state), result.gets, result.paid, list(result.events)


def _snapshot_state(state: AuditState) -> object:
    others = {field: _snapshot_state(other.state) for field, other in state.others.items()}
    return state.main_utxo, state.coins, list(state.maps), state.waiting, others
