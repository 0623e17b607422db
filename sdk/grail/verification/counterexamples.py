"""Searches for calls from the deploy on that break an invariant. Only a real run confirms them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import combinations, islice, product
from typing import Any, cast

from grail.contract.app_class.call import DEPLOY, STATE
from grail.contract.app_class.utxo_classes import SATS
from grail.contract.audit import invariant
from grail.contract.audit.leaf_classes import get_leaf_classes
from grail.contract.audit.named_values import FURTHER_CALLEES, KEYS, OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    InitialEntries,
    ScriptedReply,
    StepInput,
    StepRejected,
    StepResult,
)
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.signed.keys import PublicKey
from grail.contract.datatypes.values import OracleKey, Owner, Token
from grail.contract.reflection import source
from grail.errors import InvalidInput
from grail.verification import model as modelled
from grail.verification import stored
from grail.verification.arguments import PriceParameter
from grail.verification.calls import TermCall
from grail.verification.induction import WAITING, Induction
from grail.verification.model import GOT
from grail.verification.paths import Unreadable, explore, require_fact
from grail.verification.smt import solver
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.steps import SymbolicStep, list_invariant_paths, translate_invariant
from grail.verification.values import SymbolicId

MAX_QUERIES = 150
"""The budget of solver queries for one invariant, with an effort of 1."""

MAX_BRANCH_QUERIES = 20
"""The budget for reaching the branches of one invariant, with an effort of 1."""

HARD = 15
"""The cost, in queries, of one that the solver does not refute."""

# The most that one user may pay in a counterexample, so that a simulation's wallets can pay it.
MAX_SATS = 10**14
MAX_UNITS = 1 << 62


def build_plain_step(
    chain: AuditChain, was: AuditState, step: StepInput, outcome: StepResult
) -> invariant.Step:
    """Return a real step, at the height that the app saw."""
    states = (
        state.copy_at_height(state.height - step.late) if step.late else state
        for state in (was, outcome.state)
    )
    before, after = map(chain.get_visible_state, states)
    return invariant.Step(chain, step, before, after, outcome)


def find_violation(
    chain: AuditChain, rule: invariant.Invariant, steps: Sequence[StepInput]
) -> invariant.Invariant | None:
    """Return the invariant if plain Python allows these calls and the last one breaks it."""
    try:
        outcome = chain.execute(steps[0], None)
        for step in steps[1:]:
            was = outcome.state
            outcome = chain.execute(step, was)
    except StepRejected:
        return None
    return rule.find_failure(build_plain_step(chain, was, steps[-1], outcome))


def shrink_counterexample(
    chain: AuditChain, rule: invariant.Invariant, steps: Sequence[StepInput]
) -> list[StepInput] | None:
    """Drop needless steps. Return None unless the undelayed calls break the invariant."""
    sequence = [
        StepInput(step.sender, step.action, step.args, step.blocks, replies=step.replies)
        for step in steps
    ]
    if not find_violation(chain, rule, sequence):
        return None
    for index in range(len(sequence) - 2, 0, -1):
        shorter = [*sequence[:index], *sequence[index + 1 :]]
        if find_violation(chain, rule, shorter):
            sequence = shorter
    at_once = [*sequence[:-1], replace(sequence[-1], blocks=0)]
    return at_once if find_violation(chain, rule, at_once) else sequence


def _restrict_to_known_ids(chain: AuditChain, type_: Any, row: Terms) -> None:
    ids: dict[type, Sequence[int]] = {
        Owner: OWNERS,
        Token: chain.tokens,
        OracleKey: chain.keys,
        PublicKey: KEYS,
    }
    for leaf, term in zip(get_leaf_classes(type_).values(), row, strict=True):
        known_ids = ids.get(leaf)
        if issubclass(leaf, AppId):
            known_ids = (*chain.plain.more_tokens, *FURTHER_CALLEES)
        if known_ids and term.op == "variable":
            require_fact(t.or_(*(t.equal(term, t.integer(known_id)) for known_id in known_ids)))


def _restrict_to_real_callees(chain: AuditChain, tx: TermCall) -> None:
    """Require replies that `callee_classes` can write, and a simulation can run."""
    for first, second in combinations(tx.interface_calls, 2):  # an app acts once in a transaction
        require_fact(t.not_(t.equal(first.app.term, second.app.term)))
    for call in tx.interface_calls:
        for type_, row in zip(call.signature.results, call.reply.results, strict=True):
            _restrict_to_known_ids(chain, type_, row)
        for token, gain in zip(call.tokens, call.reply.gains, strict=True):
            require_fact(t.at_most(gain, t.integer(MAX_SATS if token is SATS else MAX_UNITS)))
            if (
                isinstance(token, SymbolicId) and token.term.op != "int"
            ):  # the audit counts only these
                is_known = (t.equal(token.term, t.integer(known)) for known in chain.tokens)
                require_fact(t.or_(*is_known))


def _make_wait_variable(index: int) -> Term:
    return t.variable(f"{index}: step.blocks", range(10**8))


def _run_sequence(proof: Induction, actions: Sequence[str]) -> tuple[list[TermCall], SymbolicStep]:
    """Run the deploy and these actions. Blocks may pass before each."""
    model = proof.model
    chain = proof.model.chain
    calls = list[TermCall]()
    height = t.integer(chain.first_block)
    state = model.build_undeployed_state(
        modelled.SymbolicState(proof.state.main_utxo, model.empty), height
    )
    for name, type_ in model.types[0].items():
        _restrict_to_known_ids(chain, type_, state.main_utxo.fields[name])
    for index, action in enumerate((DEPLOY, *actions)):
        if index:
            earlier = height
            height = t.add(height, _make_wait_variable(index))
            if action == WAITING:
                was = proof.compute_visible_state(state, earlier)
                now = proof.compute_visible_state(state, height)
                return calls, SymbolicStep(now, was, height, blocks=_make_wait_variable(index))
            state = TermCall(model, STATE, state, height).state
        tx = TermCall(model, action, state, height, f"{index}: ")
        calls.append(tx)
        state = tx.state
        _restrict_to_known_ids(chain, Owner, (tx.sender_term,))
        _restrict_to_real_callees(chain, tx)
        for name, parameter in tx.parameters.items():
            for pair in zip(parameter.types, tx.rows[name], strict=True):
                _restrict_to_known_ids(chain, *pair)
            if isinstance(parameter, PriceParameter):
                require_fact(t.rows_equal(tx.rows[name][1], [height]))
        require_fact(t.and_(*(t.equal(amount, t.ZERO) for amount in tx.collected.values())))
        limits = 0, *[MAX_UNITS] * len(chain.tokens), MAX_SATS
        for limit, got in zip(
            limits, state.tables[GOT].get_row((tx.sender_term,))[1:], strict=True
        ):
            require_fact(t.at_most(t.integer(-limit), got))
    return calls, SymbolicStep(state, tx.was, height, tx.name, tx)


def read_stored_number(type_: Any, row: Terms, example: Mapping[Term, int]) -> int:
    """Return the stored number that an example gives to some variables and constants."""
    numbers = (term.data if term.op == "int" else example.get(term, 0) for term in row)
    return stored.unflatten(type_, numbers)


def concretize_call(tx: TermCall, example: Mapping[Term, int], height: int) -> StepInput:
    """Return a call with the solver's values."""
    model = tx.model
    chain = tx.model.chain
    arguments = {}
    if tx.name == DEPLOY:
        for name, type_ in model.types[0].items():
            if name not in model.defaults(0):
                number = read_stored_number(type_, tx.was.main_utxo.fields[name], example)
                arguments[name] = chain.make_argument(type_, number)
        for name, declaration in model.maps.items():
            if declaration.is_given:
                arguments[name] = InitialEntries({}, "{}")
    for name, parameter in tx.parameters.items():
        numbers = map(partial(read_stored_number, example=example), parameter.types, tx.rows[name])
        arguments[name] = parameter.from_numbers(list(numbers), height)
    replies = []
    for call in tx.interface_calls:
        gains = (example.get(gain, 0) for gain in call.reply.gains)
        results = map(
            partial(read_stored_number, example=example), call.signature.results, call.reply.results
        )
        replies.append(ScriptedReply(tuple(gains), tuple(results)))
    sender = chain.decode_value(Owner, example.get(tx.sender_term, OWNERS[0]))
    return StepInput(sender, tx.name, arguments, replies=replies)


def _concretize_steps(
    calls: Sequence[TermCall], step: SymbolicStep, example: Mapping[Term, int]
) -> Iterator[StepInput]:
    height = AuditChain.first_block
    for index, tx in enumerate(calls):
        yield concretize_call(tx, example, height)
        if tx is not step.tx:
            blocks = example.get(_make_wait_variable(index + 1), 0)
            yield StepInput(None, blocks=blocks)
            height += blocks


def _iter_action_sequences(
    actions: Sequence[str], failing: Sequence[str], depth: int
) -> Iterator[tuple[str, ...]]:
    """Yield the shortest sequences first, and among them those with the most different actions."""
    if DEPLOY in failing:
        yield (WAITING,)
    for length in range(depth):
        lasts = [action for action in failing if action != DEPLOY]
        orders = islice(product(*[actions] * length, lasts), 10_000)
        yield from sorted(orders, key=lambda order: -len(set(order)))


def solve_counterexamples(
    proof: Induction, name: str, failing: Sequence[str], depth: int
) -> Iterator[list[StepInput]]:
    """Yield sequences of at most `depth` steps that break an invariant in the model."""
    budget = MAX_QUERIES * proof.effort
    readable = [action for action in proof.actions if action not in proof.unreadable]
    for order in _iter_action_sequences(readable, failing, depth):
        budget -= 1
        if budget < 0:
            return
        with suppress(Unreadable, OverflowError, RecursionError):
            explored = explore(partial(_run_sequence, proof, order))
            for index, (path, (calls, step)) in enumerate(explored):
                facts = list(path.facts)
                holds = translate_invariant(proof.model, name, step, path.known)
                facts.append(t.not_(holds))
                answer = solver.solve(facts)
                if answer.example is not None:
                    for example in solver.shrink_example(facts, answer.example), answer.example:
                        with suppress(InvalidInput, ValueError):  # such as a number that is no text
                            yield list(_concretize_steps(calls, step, example))
                if not answer.is_impossible:
                    budget -= HARD
                elif index > 0:  # the first path was counted with its sequence
                    budget -= 1
                if budget < 0:
                    return


def solve_branches(proof: Induction, name: str, depth: int) -> Iterator[list[StepInput]]:
    """Yield sequences of at most `depth` steps that take different paths through an invariant."""
    budget = MAX_BRANCH_QUERIES * proof.effort
    readable = [action for action in proof.actions if action not in proof.unreadable]
    for order in islice(_iter_action_sequences(readable, [*readable, WAITING], depth), budget):
        with suppress(Unreadable, OverflowError, RecursionError):
            for path, (calls, step) in explore(partial(_run_sequence, proof, order)):
                for branch in list_invariant_paths(proof.model, name, step, path.known):
                    answer = solver.solve([*path.facts, *branch.facts])
                    if answer.example is not None:
                        with suppress(InvalidInput, ValueError):  # such as an invalid string
                            yield list(_concretize_steps(calls, step, answer.example))
                    budget -= 1
                    has_given_up = answer.example is None and not answer.is_impossible
                    if has_given_up or not budget:
                        return


def solve_deploys(proof: Induction) -> Iterator[StepInput]:
    """Yield deploys that would break an invariant about steps, if the deploy were a step."""
    if not source.is_outside_sdk(cast(Any, proof.model.chain.app.start)):
        return
    for name in proof.invariants:
        if name in proof.state_invariants:
            continue
        with suppress(Unreadable, OverflowError, RecursionError):
            for path, ([deploy], step) in explore(partial(_run_sequence, proof, ()))[:MAX_QUERIES]:
                holds = translate_invariant(proof.model, name, replace(step, action=""), path.known)
                if holds is t.TRUE:
                    continue
                example = solver.solve([*path.facts, t.not_(holds)]).example
                if example is not None:
                    with suppress(InvalidInput, ValueError):  # such as a number that is no text
                        yield concretize_call(deploy, example, AuditChain.first_block)
