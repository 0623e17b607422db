"""Mutation testing: searches for a broken invariant in a copy of the app that lacks one rule.

It begins with the steps that this rule rejected in the search with all rules.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from itertools import product
from random import Random

from grail.auditing.boundaries import (
    find_rejection,
    generate_boundary_steps,
    replace_argument,
)
from grail.auditing.constants import find_computed_constants
from grail.auditing.leaves import get_amounts
from grail.auditing.random_steps import StepGenerator
from grail.auditing.search import TURNS, Search
from grail.auditing.variations import vary_steps
from grail.auditing.violations import Violation
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.other_apps import create_mutant_chain
from grail.contract.audit.rules import Rule
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import PriceArgument, SearchNode, StepInput, StepRejected
from grail.contract.reflection.traced_code import CodeReplacements

REPLAYED = 150
"""Maximum number of known steps that are tried again after a rule is removed."""

FOLLOW_UP_GAMES = 60
"""Number of further games after a rule is removed, if the known steps broke no invariant."""

SELDOM, VARIATIONS = 0.04, 600
"""If no invariant misses a rule of an action with less than the fraction `SELDOM` of all allowed
calls, the search tries `VARIATIONS` variations of the call sequences in which it worked."""

RARE_STATES = 0.1
"""A field is seldom set if it differs from 0 in less than this fraction of all states."""

LIMIT_SAMPLES = 8
"""Number of call sequences of each action that are repeated with amounts at computed limits."""

WORKS = "works"
IDLE = "does nothing"
REFUSES = "rejects valid calls"
"""How an action behaves after a rule is removed, if the action breaks no invariant."""


class MutantSearch:
    """Reuses the steps and states of a finished `Search` on mutants of its app."""

    def __init__(self, search: Search) -> None:
        self.search = search
        self.chain = search.chain
        self.checker = search.checker

    def search_without_rule(self, rule: Rule) -> Violation | str | None:
        """Search without this rule. Returns a violation, what no longer works, or None."""
        summary: Violation | str | None = None
        for codes in rule.without:
            outcome = self._search_mutant(rule, codes)
            if isinstance(outcome, Violation):
                return outcome
            summary = summary or outcome
        return summary or self._try_computed_limits(rule)

    def _try_computed_limits(self, rule: Rule) -> Violation | None:
        """Try the amounts near a limit such as `10**10` that this rule rejects."""
        sequences = [
            steps
            for rejection, steps in self._rejections_at_limits
            if rejection.file == rule.file and rule.line <= rejection.line <= rule.last_line
        ]
        for codes in rule.without if sequences else ():
            chain = create_mutant_chain(self.chain, codes)
            for steps in sequences[:REPLAYED]:
                if violation := self.checker.find_violation(chain, steps):
                    return self.checker.shrink_violation(chain, list(violation.steps), violation)
        return None

    @cached_property
    def _rejections_at_limits(self) -> list[tuple[StepRejected, list[StepInput]]]:
        """Known sequences whose deploy or last call is rejected with an amount near a limit."""
        limits = find_computed_constants(self.search.app)
        amounts = sorted({limit + offset for limit in limits for offset in (-1, 0, 1)})
        random = Random(0)  # noqa: S311 -- leaves the search's own random numbers as they are
        groups = filter(None, self.search.accepted.values())
        samples = [call for calls in groups for call in random.choices(calls, k=LIMIT_SAMPLES)]
        rejections = []
        for node, last in samples:
            known = [*node.list_steps(), last]
            for index, state in (0, None), (-1, node.state):
                for path, amount in product(get_amounts(self.chain, known[index]), amounts):
                    steps = known.copy()
                    steps[index] = replace_argument(self.chain, known[index], path, amount)
                    if rejection := find_rejection(self.chain, state, steps[index]):
                        rejections.append((rejection, steps))
        return rejections

    def _search_mutant(self, rule: Rule, codes: CodeReplacements) -> Violation | str | None:
        chain = create_mutant_chain(self.chain, codes)
        if rule.name == "start":
            return self.search.check_deployments(chain) or self._replay_from_deployment(chain)
        own = [name for name in self.search.accepted if "." not in name]
        names = [rule.name] if rule.name in self.search.generator.actions else own
        lines = range(rule.line, rule.last_line + 1)
        rejected = [
            call for line in lines for call in self.search.refused.get((rule.file, line), ())
        ]
        allowed = [call for name in names for call in self.search.accepted[name]]
        for node, step in self._sample_calls(rejected):
            for tried in generate_boundary_steps(chain, node.state, step):
                with suppress(StepRejected):
                    if violation := self.checker.run_and_check(chain, node, tried):
                        return violation
        seen: Counter[str] = Counter()
        for node, step in self._sample_calls(allowed):
            outcome = self._repeat_step(chain, node, step)
            if isinstance(outcome, Violation):
                return outcome
            seen[outcome] += 1
            if earlier := self._try_older_prices(chain, node, step):
                return earlier
        if seen and not seen[WORKS]:
            return f"{rule.name} {max(seen, key=lambda behavior: seen[behavior])}"
        near = [node for node, _ in (*rejected, *allowed)]
        later = self._continue_games(chain, names, near) or self._retry_rejected_steps(chain, rule)
        later = later or self._try_other_senders(chain, allowed)
        if later or seen[REFUSES]:
            return later or f"{rule.name} {REFUSES}"
        return self._try_variations(chain, names) or self._try_rare_states(chain, names)

    @cached_property
    def _rare_nodes(self) -> list[list[SearchNode]]:
        """For each field that is seldom set, the nodes in which it is."""
        search = self.search
        groups = (*search.accepted.values(), *search.refused.values())
        nodes = {id(node): node for calls in groups for node, _ in calls}
        by_field: dict[tuple[int, int], list[SearchNode]] = defaultdict(list)
        for node in nodes.values():
            for coin in (node.state.main_utxo, *node.state.coins):
                for index, number in enumerate(self.chain.decode_fields(coin)):
                    if number:
                        by_field[coin.kind, index].append(node)
        return [group for group in by_field.values() if len(group) < RARE_STATES * len(nodes)]

    def _try_rare_states(self, chain: AuditChain, names: Sequence[str]) -> Violation | None:
        """Call these actions in rare states, also after a wait in which no price moves."""
        random = Random(0)  # noqa: S311 -- reproducible
        generator = StepGenerator(self.chain, random)
        actions = list(filter(None, names))
        for _ in range(VARIATIONS if actions and self._rare_nodes else 0):
            node = random.choice(random.choice(self._rare_nodes))
            if random.random() < 0.5:
                wait = replace(generator.choose_wait(node.state), prices=node.state.prices)
                node = SearchNode(self.chain.execute(wait, node.state).state, wait, node)
            step = generator.choose_call(random.choice(actions), node.state)
            with suppress(StepRejected):
                if violation := self.checker.run_and_check(chain, node, step):
                    return violation
        return None

    def _try_variations(self, chain: AuditChain, names: Sequence[str]) -> Violation | None:
        """If one of these actions has seldom worked, vary the call sequences where it did.

        A variation in which the action still works, or which another rule refuses, is varied again.
        """
        few = SELDOM * self.search.count
        rare = [
            self.search.accepted[name]
            for name in names
            if name and len(self.search.accepted[name]) < few
        ]
        rare_calls = [call for calls in rare for call in calls]
        if not rare_calls:
            return None
        generator = StepGenerator(self.chain, Random(len(rare_calls)))  # noqa: S311 -- reproducible
        calls_by_line = {-1: rare_calls}  # by the line that refuses the last step; -1 if it works
        for _ in range(VARIATIONS):
            node, step = generator.random.choice(
                generator.random.choice(list(calls_by_line.values()))
            )
            steps = vary_steps(generator, [*node.list_steps(), step], node.list_states())
            if not (last_call := self._replay_until_last(steps)):
                continue
            node, step = last_call
            refusal = find_rejection(self.chain, node.state, step)
            calls_by_line.setdefault(refusal.line if refusal else -1, []).append(last_call)
            with suppress(StepRejected):
                if violation := self.checker.run_and_check(chain, *last_call):
                    return violation
        return None

    def _replay_until_last(self, steps: Sequence[StepInput]) -> tuple[SearchNode, StepInput] | None:
        """Return the last step and the node before it; None if an earlier one fails."""
        node: SearchNode | None = None
        try:
            for step in steps[:-1]:
                result = self.chain.execute(step, node.state if node else None)
                node = SearchNode(result.state, step, node)
        except StepRejected:
            return None
        return (node, steps[-1]) if node else None

    def _retry_rejected_steps(self, chain: AuditChain, rule: Rule) -> Violation | None:
        """Repeat every step that this rule rejected, also with an outdated height."""
        for place in ((rule.file, line) for line in range(rule.line, rule.last_line + 1)):
            for node, step in (
                *self.search.refused.get(place, ()),
                *self.search.refused_late.get(place, ()),
            ):
                with suppress(StepRejected):
                    if violation := self.checker.run_and_check(chain, node, step):
                        return violation
        return None

    def _try_other_senders(
        self, chain: AuditChain, allowed: list[tuple[SearchNode, StepInput]]
    ) -> Violation | None:
        """Repeat allowed steps with each other sender. A rare action may have had only one."""
        for node, step in allowed[:REPLAYED]:
            for sender in OWNERS if step.action else ():
                with suppress(StepRejected):
                    if violation := self.checker.run_and_check(
                        chain, node, replace(step, sender=sender)
                    ):
                        return violation
        return None

    def _replay_from_deployment(self, chain: AuditChain) -> Violation | str | None:
        """Replay known call sequences on a copy of the app whose `start` lacks one rule."""
        allowed = [call for calls in self.search.accepted.values() for call in calls]
        refused: StepInput | None = None
        # A random sample may lack a rare action, which may be the only one that needs the rule.
        rare = [
            call
            for calls in self.search.accepted.values()
            if len(calls) < REPLAYED
            for call in calls
        ]
        for node, step in (*self._sample_calls(allowed), *rare):
            outcome = self.checker.replay_steps(chain, [*node.list_steps(), step])
            if isinstance(outcome, Violation):
                return self.checker.shrink_violation(chain, list(outcome.steps), outcome)
            refused = refused or outcome
        return f"{refused.action} {REFUSES}" if refused else None

    def _repeat_step(self, chain: AuditChain, node: SearchNode, step: StepInput) -> Violation | str:
        """Repeat a step that the complete app allowed, now with the rule removed."""
        try:
            result = chain.execute(step, node.state)
        except StepRejected:
            return REFUSES
        if violation := self.checker.check_step(chain, node, step, result):
            return violation
        state = node.state
        after = result.state
        flows = any(any(numbers) for numbers in result.gets.values())
        changes = (state.main_utxo, state.coins, state.maps) != (
            after.main_utxo,
            after.coins,
            after.maps,
        )
        changes = changes or after.others is not state.others  # it has called another app
        return WORKS if flows or changes or not step.action else IDLE

    def _try_older_prices(
        self, chain: AuditChain, node: SearchNode, step: StepInput
    ) -> Violation | None:
        """Repeat an allowed step with prices one block older. `chain` lacks one rule."""
        arguments = {
            name: replace(value, age=value.age + 1) if isinstance(value, PriceArgument) else value
            for name, value in step.args.items()
        }
        with suppress(StepRejected):
            if arguments != step.args:
                return self.checker.run_and_check(chain, node, replace(step, args=arguments))
        return None

    def _sample_calls(
        self, calls: list[tuple[SearchNode, StepInput]]
    ) -> list[tuple[SearchNode, StepInput]]:
        return calls if len(calls) <= REPLAYED else self.search.random.sample(calls, REPLAYED)

    def _continue_games(
        self, chain: AuditChain, names: Sequence[str], near: Sequence[SearchNode]
    ) -> Violation | None:
        """Continue known games without the rule, because some bugs appear only later."""
        used = [name for name in names if name and self.search.accepted[name]]
        for _ in range(FOLLOW_UP_GAMES if used else 0):
            node = self.search.random.choice(near)
            step = self.search.generator.choose_call(self.search.random.choice(used), node.state)
            for tried in generate_boundary_steps(chain, node.state, step):
                with suppress(StepRejected):
                    if violation := self.checker.run_and_check(chain, node, tried):
                        return violation
            for turn in range(TURNS):
                name = self.search.random.choice(used)
                state = node.state
                step = (
                    self.search.generator.choose_step(state)
                    if turn % 2
                    else self.search.generator.choose_call(name, state)
                )
                with suppress(StepRejected):
                    result = chain.execute(step, state)
                    if violation := self.checker.check_step(chain, node, step, result):
                        return violation
                    node = SearchNode(result.state, step, node)
        return None
