"""Finds rules that an app's other rules imply, such as a base's limit below a stricter subclass.

No invariant can need such a rule. A rule that changes no sample call may also just be hard to
reach, so it counts as redundant only if it does have an effect somewhere else: in a base class, or
once a needed rule is removed.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Sequence
from contextlib import suppress
from random import Random

from grail.contract import source
from grail.contract.audit.mutants import REPLAYED, MutantSearch
from grail.contract.audit.other_apps import create_mutant_chain
from grail.contract.audit.random_steps import StepGenerator
from grail.contract.audit.rules import Rule
from grail.contract.audit.search import DEPLOYMENT_SAMPLES, Search
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, StepInput, StepRejected
from grail.contract.audit.violations import Violation
from grail.contract.held import Pooled, collect_app_code
from grail.contract.reflection.traced_code import CodeReplacements

Sample = tuple[StepInput, AuditState | None]
"""A call and the state before it. A deploy has no state."""


def find_redundant_rules(
    search: Search, seeds: range, unneeded: Sequence[Rule], needed: Sequence[Rule]
) -> dict[Rule, str]:
    """Return the redundant ones among the `unneeded` rules, each with the reason.

    Rules in the app's own class are left out, since its author can delete them.
    """
    candidates = [rule for rule in unneeded if not _is_in_own_class(search.app, rule)]
    if not candidates:
        return {}
    finder = _Finder(search, seeds, needed)
    reasons = {}
    for rule in reversed(candidates):  # a subclass usually stands below its base
        if reason := finder.explain_rule(rule):
            reasons[rule] = reason
    return reasons


def _is_in_own_class(app: type[Pooled], rule: Rule) -> bool:
    members = list(vars(app).values())
    inner_classes = [member for member in members if isinstance(member, type)]
    members += [member for inner in inner_classes for member in vars(inner).values()]
    methods = filter(None, map(source.unwrap_function, members))
    return any(inspect.unwrap(method) in rule.without[0] for method in methods)


class _Finder:
    """Decides for one rule after another whether it is redundant."""

    def __init__(self, search: Search, seeds: range, needed: Sequence[Rule]) -> None:
        self._search = search
        self._seeds = seeds
        self._samples = _collect_samples(search)
        self._stricter = [(rule, codes) for rule in needed for codes in rule.without]
        self._removed: CodeReplacements = {}
        self._base_searches: dict[tuple[type, int], Search] = {}

    def explain_rule(self, rule: Rule) -> str:
        """Say why a rule is redundant, or return an empty string."""
        chain = self._search.chain
        for codes in rule.without:
            # Redundant rules stay removed, so that two equal rules do not excuse each other.
            removed = {**self._removed, **codes}
            if _has_different_effects(chain, create_mutant_chain(chain, removed), self._samples):
                continue
            if reason := self._find_stricter_rule(codes) or self._find_base(rule, codes):
                self._removed = removed
                return reason
        return ""

    def _find_stricter_rule(self, codes: CodeReplacements) -> str:
        chain = self._search.chain
        samples = _collect_samples(self._search, REPLAYED)
        for rule, without_rule in self._stricter:
            if not without_rule.keys().isdisjoint(codes):
                continue  # a function can lack only one rule at a time
            without_both = {**without_rule, **codes}
            looser = create_mutant_chain(chain, without_rule)
            if _has_different_effects(looser, create_mutant_chain(chain, without_both), samples):
                self._stricter.append((rule, without_both))  # a third rule may lie behind both
                return f"{rule.place} makes it redundant"
        return ""

    def _find_base(self, rule: Rule, codes: CodeReplacements) -> str:
        for base in reversed(self._search.app.__mro__[1:]):
            if not issubclass(base, Pooled) or codes.keys().isdisjoint(
                collect_app_code(base).functions
            ):
                continue
            # An incomplete base may raise anything, as for a field that only its subclasses have.
            with suppress(Exception):
                if any(_has_effect(self._play_base(base, n), rule, codes) for n in self._seeds):
                    return f"it has an effect only in {base.__name__}"
        return ""

    def _play_base(self, base: type[Pooled], seed: int) -> Search:
        if (base, seed) not in self._base_searches:
            search = Search(base, seed)
            while violation := next(filter(None, search.play()), None):
                search.skip_invariant(violation.invariant.name)
            self._base_searches[base, seed] = search
        return self._base_searches[base, seed]


def _has_effect(search: Search, rule: Rule, codes: CodeReplacements) -> bool:
    chain = search.chain
    if _has_different_effects(chain, create_mutant_chain(chain, codes), _collect_samples(search)):
        return True
    violation = MutantSearch(search).search_without_rule(
        rule
    )  # only an invariant notices a rule of a view method
    return isinstance(violation, Violation) and not search.checker.find_violation(
        chain, violation.steps
    )


def _collect_samples(search: Search, limit: int | None = None) -> list[Sample]:
    """Return the calls of a search, and some deploys. `limit` is for each action and each rule."""
    groups = (*search.refused.values(), *search.refused_late.values(), *search.accepted.values())
    samples: list[Sample] = [(call, node.state) for group in groups for node, call in group[:limit]]
    deploy_generator = StepGenerator(search.chain, Random(0))  # noqa: S311 -- reproducible
    samples += [
        (deploy_generator.choose_deployment(any_owners=True), None)
        for _ in range(DEPLOYMENT_SAMPLES)
    ]
    return samples


def _has_different_effects(one: AuditChain, other: AuditChain, samples: Iterable[Sample]) -> bool:
    return any(_run_sample(one, sample) != _run_sample(other, sample) for sample in samples)


def _run_sample(chain: AuditChain, sample: Sample) -> object:
    """Return the effects of a call, or None if the app rejects it."""
    try:
        result = chain.execute(*sample)
    except StepRejected:
        return None
    return _snapshot_state(result.state), result.gets, result.paid, list(result.events)


def _snapshot_state(state: AuditState) -> object:
    others = {field: _snapshot_state(other.state) for field, other in state.others.items()}
    return state.pool, state.coins, list(state.maps), state.waiting, others
