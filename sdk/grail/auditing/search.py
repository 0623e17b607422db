"""Searches for transactions that break an invariant. This is the core of `app.audit()`.

A step is a call of an action, or time passing. A game is a run of random steps. The search keeps
the states that it reaches, and the steps that each rule rejected, for `mutants.py`.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import Any

from grail.auditing.boundaries import find_rejection, move_to_boundary, replace_argument
from grail.auditing.deploy_arguments import FixedDeployArguments
from grail.auditing.earlier_arguments import (
    find_similar_actions,
    make_reverse_trade,
    reuse_arguments,
)
from grail.auditing.evidence import Evidence
from grail.auditing.examples import ExampleCalls, convert_examples
from grail.auditing.hill_climbing import HillClimber
from grail.auditing.leaves import flatten_arguments, get_amounts, get_leaf_name
from grail.auditing.locks import fit_to_bitcoin_supply, make_no_lock_invariant
from grail.auditing.random_steps import StepGenerator
from grail.auditing.violations import InvariantChecker, Violation
from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.audit.invariant import NO_LOCK, Step
from grail.contract.audit.other_apps import create_chain, omit_waiting_payments
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    SearchNode,
    StepInput,
    StepRejected,
    StepResult,
)
from grail.contract.datatypes.values import Condition
from grail.errors import InvalidInput

SEEDS, GAMES, TURNS = 6, 25, 16
"""Number of random seeds, number of games with each seed, and number of steps in a game."""

RESUME_RATE = 0.7
"""Fraction of games that continue from a state of an earlier game, instead of from a new
deployment."""

RARE, SHORT = 10, 3
"""If an action has worked fewer than `RARE` times with one seed, games of `SHORT` steps follow."""

CLIMBS = 600
"""Maximum number of tries, with each seed, to get nearer to an action that is still rare then."""

REPEATS = 300
"""Number of short games with earlier arguments, for each action that is rare after all seeds."""

ROUND_TRIPS = 30
"""Number of calls of each action after which the sender tries a round trip."""

REPEAT_RATE = 0.2
"""Fraction of steps in which somebody tries to repeat the last step."""

OUTDATED_HEIGHT_RATE = 0.1
"""Fraction of calls in which the app sees an outdated block height."""

OMIT_PAYMENTS_RATE = 0.25
"""Fraction of calls whose sender leaves out the payments that wait for the app."""

TRIES = 5
"""Maximum number of steps that are tried in one step, until the app allows one."""

MAX_HEIGHT_LAG = 3
"""Maximum number of blocks by which the app's height may be outdated. Operators allow one block.
The search tries more, as a safety margin."""

BOUNDARY_RATE = 0.2
"""Fraction of steps whose arguments are moved to the boundary of what the app allows."""


DEPLOYMENT_SAMPLES = 200
"""Number of deployments that are checked before anybody uses the app."""

DEPLOY_TRIES, DEPLOY_REPAIRS = 200, 30
"""Number of random deployments that are tried for one game. If all fail, `DEPLOY_REPAIRS` more are
tried, each with that many changes to each of its numbers."""

OVERFLOWS = 12
"""Number of overflows of each action and line, with each seed, that are tested for a lock."""

EXAMPLE_TRIES = 24
"""Number of tries of each example with random senders: at once, and again after random waits."""


class Search:
    """Searches for broken invariants of one app."""

    def __init__(
        self,
        app: type[MainUtxo],
        seed: int,
        deploy: Mapping[str, object] | None = None,
        examples: ExampleCalls = (),
    ) -> None:
        self.app = app
        self.chain = create_chain(app)
        self.chain.examples = convert_examples(self.chain, examples)
        self._accepted_examples: set[int] = set()
        self._example_rejections: dict[int, Counter[str]] = defaultdict(Counter)
        self.deploy = FixedDeployArguments(self.chain, {} if deploy is None else deploy)
        self.checker = InvariantChecker(self.chain, self.deploy.paths)
        self._checks_locks = all(invariant.name != NO_LOCK for invariant in self.checker.invariants)
        self._unbroken = self.checker.invariants
        self.begin(seed)
        self.accepted: dict[str, list[tuple[SearchNode, StepInput]]] = defaultdict(list)
        self.refused: dict[tuple[str, int], list[tuple[SearchNode, StepInput]]] = defaultdict(list)
        self.refused_late: dict[tuple[str, int], list[tuple[SearchNode, StepInput]]] = defaultdict(
            list
        )
        """The refused steps in which the app saw an outdated height."""
        self.reasons: dict[str, Counter[str]] = defaultdict(Counter)
        """For each action, how often it refused with each message."""
        types = self.chain.leaf_types[0].items()
        self._marks = [
            (index, type_ is Condition)
            for index, (name, type_) in enumerate(types)
            if type_ is Condition or get_leaf_name(name) in self.generator.deadline_names
        ]
        self._action_indexes = {name: index for index, name in enumerate(self.generator.actions)}
        self._deployments: list[StepInput] = []
        self.exits: set[str] = set()
        """The actions that have paid tokens or sats to somebody."""
        self.evidence = Evidence(self.chain)

    def begin(self, seed: int) -> None:
        """Start new games with this seed. The search keeps the steps that it already knows."""
        self.random = Random(seed)  # noqa: S311 -- the steps must be reproducible
        self.generator = StepGenerator(self.chain, self.random)
        self.deploy_generator = StepGenerator(self.chain, Random(seed))  # noqa: S311 -- reproducible too
        self.climber = HillClimber(self.generator)
        self.nodes: dict[tuple[object, ...], SearchNode] = {}
        self.reached: dict[str, list[SearchNode]] = defaultdict(list)
        """For each action, the nodes just after it has worked."""
        self.visits = Counter[tuple[object, ...]]()
        self.overflows: dict[tuple[str, int], list[tuple[SearchNode, StepInput]]] = defaultdict(
            list
        )

    def skip_invariant(self, name: str) -> None:
        """Stop checking a broken invariant, so that the search can find others."""
        self._unbroken = [invariant for invariant in self._unbroken if invariant.name != name]
        self.checker.invariants = self._unbroken
        self._checks_locks &= name != NO_LOCK

    @property
    def count(self) -> int:
        """Number of transactions that the app allowed."""
        return sum(len(steps) for name, steps in self.accepted.items() if name)

    def list_unused_actions(self) -> list[str]:
        """Return the actions that nobody managed to carry out, each with the reason."""
        return [
            self._explain_unused_action(name)
            for name in self.generator.actions
            if not self.accepted[name]
        ]

    def count_calls(self) -> list[tuple[str, int, int]]:
        """Return each action with its number of successful calls and of refused calls."""
        refused = Counter(step.action for steps in self.refused.values() for _, step in steps)
        return [(name, len(self.accepted[name]), refused[name]) for name in self.generator.actions]

    def _explain_unused_action(self, name: str) -> str:
        if reasons := self.reasons[name]:
            messages = [
                reason if len(reasons) == 1 else f"{reason} ({count:,} times)"
                for reason, count in reasons.most_common(3)
            ]
            return f"every call of {name} was rejected: {', '.join(messages)}"
        classes = self.chain.layout.classes
        coins = " and ".join(
            classes[kind].__name__ for kind in sorted(self.generator.coin_kinds[name])
        )
        return f"{name} was never called: no call opened the {coins} that it takes"

    def play(self) -> Iterator[Violation | None]:
        """Play games with all rules of the app in place.

        Yields None after each game that breaks no invariant, and stops after yielding a violation.
        """
        if violation := self.check_deployments(self.chain) or self._play_examples():
            yield violation
            return
        for _ in range(GAMES):
            violation = self._play_game()
            yield violation
            if violation:
                return
        if (
            violation := self._explore_rare_actions()
            or self._climb_to_rare_actions()
            or self._find_overflow_lock()
        ):
            yield violation

    def collect_more_calls(self, seeds: Iterable[int]) -> None:
        """Play games that check nothing, so that `accepted` has as many calls as a full search."""
        self.checker.invariants = []
        self._checks_locks = False
        for seed in seeds:
            self.begin(seed)
            for _ in self.play():
                pass

    def _play_examples(self) -> Violation | None:
        """Make the author's calls in order. Later games continue from the states between them."""
        if not self.chain.examples:
            return None
        node = self._deploy_app()
        for index in range(len(self.chain.examples)):
            for step in self._find_example_steps(index, node.state):
                if result := self._try_step(node, step):
                    if violation := self.checker.check_step(self.chain, node, step, result):
                        return violation
                    node = self._record_node(node, step, result.state)
                    self.reached[step.action].append(node)
        return None

    def _find_example_steps(self, index: int, state: AuditState) -> list[StepInput]:
        """Return an accepted call for an example, after a wait if it needs one; else no step."""
        action, arguments = self.chain.examples[index]
        waits = [self.generator.choose_wait(state) for _ in range(EXAMPLE_TRIES)]
        waits.sort(key=lambda wait: wait.blocks)  # a long wait may miss a later call's deadline
        for wait in (*[None] * EXAMPLE_TRIES, *waits):
            now = self.chain.execute(wait, state).state if wait else state
            call = self.generator.choose_call(action, now)
            call = replace(call, args={**call.args, **arguments})
            rejection = find_rejection(self.chain, now, call)
            if rejection is None:
                self._accepted_examples.add(index)
                return [wait, call] if wait else [call]
            self._example_rejections[index][rejection.message] += 1
        return []

    def describe_rejected_examples(self) -> Iterator[str]:
        """Yield a line for each example that was never accepted at its place in the list."""
        for index, reasons in sorted(self._example_rejections.items()):
            if index not in self._accepted_examples:
                [(reason, _)] = reasons.most_common(1)
                action = self.chain.examples[index].action
                yield f"examples[{index}] in the given order, where {action} was rejected: {reason}"

    def _explore_rare_actions(self) -> Violation | None:
        """If an action has hardly worked, play many short games from promising nodes.

        Such an action usually needs a chain of others: a proposal, a vote in time, a wait. So a
        game begins just after some action, or where some rule refused the rare one. Each action and
        each rule is chosen equally often, however few such nodes there are.
        """
        for _ in range(GAMES * TURNS // SHORT):
            rare = {
                name for name in self.generator.actions if self.generator.successes[name] < RARE
            }
            if not rare or not self.reached:
                break
            rejected = [calls for calls in self.refused.values() if calls[-1][1].action in rare]
            if rejected and self.random.random() < 0.6:
                node, _ = self.random.choice(self.random.choice(rejected))
            else:
                node = self.random.choice(self.random.choice(list(self.reached.values())))
            if violation := self._play_game(node, SHORT):
                return violation
        return None

    def _climb_to_rare_actions(self) -> Violation | None:
        """If an action is still rare, try it again and again near the calls that almost worked."""
        climber = self.climber
        successes = self.generator.successes
        for _ in range(CLIMBS):
            if not (rare := [name for name in self.generator.actions if successes[name] < RARE]):
                break
            if not (start := climber.choose_start(self.random.choice(rare))):
                continue
            node, step = start
            for is_last in (*[False] * self.random.randrange(4), True):
                choose = climber.vary_arguments if is_last else climber.choose_related_step
                candidate = choose(step, node.state)
                if self.random.random() < 0.5:
                    candidate = self._move_any_to_boundary(node, candidate)
                if result := self._try_step(node, candidate):
                    if violation := self.checker.check_step(self.chain, node, candidate, result):
                        return violation
                    node = self._record_node(node, candidate, result.state)
        return None

    def try_earlier_arguments(self) -> Violation | None:
        """Try each action that has hardly worked with the arguments of a call before it."""
        actions = self.generator.actions
        for name in (action for action in actions if len(self.accepted[action]) < RARE):
            used = [action for action in actions if self.accepted[action]]
            if violation := self._follow_calls(name, find_similar_actions(self.chain, name, used)):
                return violation
        # Any call may enable an action, also through a further one with the same key. An action
        # without parameters comes last: it usually collects what the others have earned.
        for name in sorted(actions, key=lambda action: not actions[action]):
            used = [action for action in actions if self.accepted[action]]
            if name not in used and (violation := self._follow_calls(name, used, between=used)):
                return violation
        return None

    def _follow_calls(
        self, name: str, others: Sequence[str], between: Sequence[str] = ()
    ) -> Violation | None:
        """Call an action, and those `between` its tries, with the arguments of the `others`."""
        generator = self.generator
        random = self.random
        for _ in range(REPEATS if others else 0):
            node, first = random.choice(self.accepted[random.choice(others)])
            node = SearchNode(self.chain.execute(first, node.state).state, first, node)
            for turn in range(3 * SHORT):  # twice in a row, since it may wrongly work twice
                if turn % 3 != 2:
                    step = reuse_arguments(generator, name, first, node.state)
                elif between and random.random() < 0.7:
                    step = reuse_arguments(generator, random.choice(between), first, node.state)
                else:
                    step = random.choice((generator.choose_wait, generator.choose_step))(node.state)
                if result := self._try_step(node, step):
                    if violation := self.checker.check_step(self.chain, node, step, result):
                        return violation
                    node = SearchNode(result.state, step, node)
        return None

    def try_round_trips(self) -> Violation | None:
        """Let the senders of some trades give back at once what they got."""
        chain = self.chain
        generator = StepGenerator(self.chain, Random(0))  # noqa: S311 -- reproducible
        for node, trade in (
            call for n in generator.actions for call in self.accepted[n][:ROUND_TRIPS]
        ):
            result = chain.execute(trade, node.state)
            gets = result.gets.get(trade.sender or 0, (0,))
            after = SearchNode(result.state, trade, node)
            for _ in range(TRIES if min(gets) < 0 < max(gets) else 0):
                back = make_reverse_trade(generator, trade, max(gets), result.state)
                with suppress(StepRejected):
                    if violation := self.checker.run_and_check(chain, after, back):
                        return violation
        return None

    def _move_any_to_boundary(self, node: SearchNode, step: StepInput) -> StepInput:
        """Move one of a step's amounts to the boundary of what the app allows."""
        arguments = flatten_arguments(self.chain, step)
        names = [name for name, value in arguments.items() if type(value) is int]
        if not names:
            return step
        return move_to_boundary(self.chain, node.state, step, self.random.choice(names))

    def _find_overflow_lock(self) -> Violation | None:
        """Return a counterexample in which an overflow locks the app, or None."""
        if not self._checks_locks:
            return None
        checked_invariants = self.checker.invariants
        for calls in self.overflows.values():
            stride = math.ceil(len(calls) / OVERFLOWS)
            self.evidence.attempted_checks.add(NO_LOCK)
            for node, step in calls[::stride]:
                accepted = [call for _, call in self.accepted[step.action]]
                invariant = make_no_lock_invariant(
                    self.generator, step, exits=self.exits, accepted=accepted
                )
                state = node.state
                last_step = Step(self.chain, node.step, state, state, StepResult(state, {}))
                if not invariant.find_failure(last_step):
                    continue
                steps = fit_to_bitcoin_supply(self.chain, node.list_steps())
                self.checker.invariants = [invariant]  # after a lock, until `skip_invariant`
                if steps and (violation := self.checker.find_violation(self.chain, steps)):
                    return self.checker.shrink_violation(self.chain, steps, violation)
                self.checker.invariants = checked_invariants
        return None

    def _play_game(self, node: SearchNode | None = None, turns: int = TURNS) -> Violation | None:
        if node is None:
            is_again = self.nodes and self.random.random() < RESUME_RATE
            node = self._choose_rare_node() if is_again else self._deploy_app()
        for _ in range(turns):
            for _ in range(TRIES):
                step = self.generator.choose_step(node.state)
                if node.step.action and self.random.random() < REPEAT_RATE:
                    step = node.step  # what worked once may wrongly work twice
                if self.random.random() < BOUNDARY_RATE:
                    names = list(flatten_arguments(self.chain, step))
                    for name in self.random.sample(names, len(names)):
                        step = move_to_boundary(self.chain, node.state, step, name)
                if step.action and self.random.random() < OUTDATED_HEIGHT_RATE:
                    step = _backdate_step(step, self.random.randint(1, MAX_HEIGHT_LAG))
                if node.state.waiting and step.action and self.random.random() < OMIT_PAYMENTS_RATE:
                    step = omit_waiting_payments(step)
                result = self._try_step(node, step)
                if result is None and step.action:
                    step = _backdate_step(step, MAX_HEIGHT_LAG)
                    result = self._try_step(node, step)
                if result is None:
                    continue
                if violation := self.checker.check_step(self.chain, node, step, result):
                    return violation
                node = self._record_node(node, step, result.state)
                self.reached[step.action].append(node)
                break
        return None

    def _record_node(self, before: SearchNode, step: StepInput, state: AuditState) -> SearchNode:
        """Return a game's next node. It may be stored, so that other games continue there."""
        count = len(self._action_indexes)
        fields = self.chain.flatten_fields(state.main_utxo)
        call_counts: list[Any] = list(before.mark[:count]) or [0] * count
        index = self._action_indexes.get(step.action)
        if index is not None and call_counts[index] < 2:
            call_counts[index] += 1
        marks = [
            fields[index] if is_bool else _get_deadline_phase(fields[index], state.height)
            for index, is_bool in self._marks
        ]
        node = SearchNode(state, step, before, (*call_counts, *marks), before.depth + 1)
        known = self.nodes.get(node.mark)
        # prefer short call sequences, but sometimes store a longer one, to vary the amounts
        if known is None or node.depth <= known.depth + self.random.randrange(4):
            self.nodes[node.mark] = node
        return node

    def _choose_rare_node(self) -> SearchNode:
        """Return a stored node from which few games have continued."""
        candidates = self.random.choices(list(self.nodes), k=8)
        mark = min(candidates, key=lambda candidate: self.visits[candidate])
        self.visits[mark] += 1
        return self.nodes[mark]

    def sample_deployment(self, generator: StepGenerator) -> StepInput:
        """Return a deployment that tests `start`. It stays near the author's arguments."""
        step = generator.choose_deployment(any_owners=True)
        return self.deploy.apply_all_but_one(step, generator.random)

    def check_deployments(self, chain: AuditChain) -> Violation | None:
        """Return a deployment that breaks an invariant before any call, or None."""
        for _ in range(DEPLOYMENT_SAMPLES):
            step = self.sample_deployment(self.deploy_generator)
            with suppress(StepRejected):
                first = SearchNode(chain.execute(step, None).state, step, None)
                market = self.deploy_generator.choose_first_prices()
                if violation := self.checker.run_and_check(chain, first, market):
                    return self._restore_deploy_arguments(chain, violation)
        return None

    def _restore_deploy_arguments(self, chain: AuditChain, violation: Violation) -> Violation:
        """Show the author's values, unless only another value breaks the invariant."""
        if not self.deploy.paths:
            return violation
        deployment, *rest = violation.steps
        steps = [self.deploy.apply_all(deployment), *rest]
        return self.checker.find_violation(chain, steps) or violation

    def _deploy_app(self) -> SearchNode:
        """Deploy the app for a new game. Raises `InvalidInput` if nobody can deploy it."""
        for step in self._generate_deployments():
            try:
                result = self.chain.execute(step, None)
            except StepRejected as exc:
                refusal = exc
                continue
            self._deployments.append(step)
            first = SearchNode(result.state, step, None)
            market = self.generator.choose_first_prices(result.state)
            return SearchNode(self.chain.execute(market, result.state).state, market, first)
        raise InvalidInput(
            f"nobody can deploy {self.app.__name__}: {refusal.message}",
            hint='pass valid arguments, as in audit(deploy={"fee": 30}) or --deploy fee=30; '
            f"the audit deploys at height {self.chain.first_block:,}",
        )

    def _generate_deployments(self) -> Iterator[StepInput]:
        """Yield random deployments, and then likelier ones, for a `start` with strict rules."""
        for _ in range(DEPLOY_TRIES):
            yield self.deploy.apply_all(self.generator.choose_deployment())
        if self._deployments:
            yield self.random.choice(self._deployments)
        for _ in range(DEPLOY_REPAIRS):
            step = self.deploy.apply_all(self.generator.choose_deployment(any_owners=True))
            yield self._repair_deployment(step)

    def _repair_deployment(self, step: StepInput) -> StepInput:
        """Change one number at a time, and keep each change unless it leads away from success."""
        chain = self.chain
        paths = [path for path in get_amounts(chain, step) if path not in self.deploy.paths]
        rejection = find_rejection(chain, None, step)
        for _ in range(DEPLOY_REPAIRS * len(paths)):
            if rejection is None:
                break
            path = self.random.choice(paths)
            old = get_amounts(chain, step)[path]
            difference = rejection.difference or 0
            limits = rejection.sides or self.generator.constants  # an `assert` reports no sides
            number = self.random.choice((old - difference, old + difference, *limits, 1))
            candidate = replace_argument(
                chain, step, path, number + self.random.choice((0, 0, 1, -1))
            )
            other = find_rejection(chain, None, candidate)
            if other is None or _rank_rejection(other) >= _rank_rejection(rejection):
                step = candidate
                rejection = other
        return step

    def _try_step(self, node: SearchNode, step: StepInput) -> StepResult | None:
        is_rare = self.generator.successes[step.action] < RARE
        try:
            result = self.chain.execute(step, node.state)
        except StepRejected as exc:
            if step.late:
                self.refused_late[exc.file, exc.line].append((node, step))
            else:
                self.refused[exc.file, exc.line].append((node, step))
                self.reasons[step.action][exc.message] += 1
                if is_rare:
                    self.climber.record_call(node, step, exc)
                if exc.is_overflow and step.action in self._action_indexes:
                    self.overflows[step.action, exc.line].append((node, step))
            return None
        self.accepted[step.action].append((node, step))
        self.generator.successes[step.action] += 1
        self.evidence.record_call(node, step, result)
        if is_rare:
            self.climber.record_call(node, step, None)
        is_known = step.action in self.exits
        if not is_known and any(max(gets[1:]) > 0 for gets in result.gets.values()):
            self.exits.add(step.action)
        return result


def _rank_rejection(rejection: StepRejected) -> tuple[int, float]:
    """Rank a rejection by its nearness to success. Rules usually run in the order of lines."""
    return rejection.line, -rejection.distance


def _get_deadline_phase(end: int, height: int) -> int:
    """Return 0 before the deadline `end`, 1 in the `MAX_HEIGHT_LAG` blocks from it, 2 later."""
    return (end <= height) + (end + MAX_HEIGHT_LAG <= height)


def _backdate_step(step: StepInput, blocks: int) -> StepInput:
    return type(step)(step.sender, step.action, step.args, late=blocks)
