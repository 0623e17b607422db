"""Searches for calls from the deploy on that break an invariant. Only a real run confirms them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import islice, product
from typing import Any, cast

from grail.contract import source
from grail.contract.audit import invariant
from grail.contract.audit.simulation import (
    KEYS,
    OWNERS,
    Chain,
    Deed,
    Done,
    FirstEntries,
    Refusal,
    State,
)
from grail.contract.call import DEPLOY, STATE
from grail.contract.signed.keys import PublicKey
from grail.contract.values import OracleKey, Owner, Token
from grail.errors import InvalidInput
from grail.verification import model as modelled
from grail.verification import stored
from grail.verification.arguments import PriceParameter, for_deed
from grail.verification.calls import TermCall
from grail.verification.induction import WAITING, Induction
from grail.verification.model import GOT
from grail.verification.paths import Unreadable, explore, need
from grail.verification.smt import solver
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.steps import Step, formula

MAX_QUERIES, HARD = 150, 15
"""The queries for one invariant with an effort of 1. One without an answer counts as `HARD`."""

MAX_SATS, MAX_UNITS = 10**14, 1 << 62
"""What one user may have paid in a story, so that the wallets of a simulation can pay it."""


def step_of(chain: Chain, was: State, deed: Deed, done: Done) -> invariant.Step:
    """Return a real step, at the height that the app saw."""
    states = (each.at(each.height - deed.late) if deed.late else each for each in (was, done.state))
    before, after = map(chain.now, states)
    return invariant.Step(chain, deed, before, after, done)


def breach(
    chain: Chain, promise: invariant.Promise, deeds: Sequence[Deed]
) -> invariant.Promise | None:
    """Return the promise if plain Python allows these calls, and the last step breaks it."""
    try:
        done = chain.act(deeds[0], None)
        for deed in deeds[1:]:
            was, done = done.state, chain.act(deed, done.state)
    except Refusal:
        return None
    return promise.broken(step_of(chain, was, deeds[-1], done))


def shortened(chain: Chain, promise: invariant.Promise, deeds: Sequence[Deed]) -> list[Deed] | None:
    """Return a story without needless steps, or None if it does not break the promise in time."""
    story = [Deed(each.by, each.action, each.given, each.blocks) for each in deeds]
    if not breach(chain, promise, story):
        return None
    for at in range(len(story) - 2, 0, -1):
        if breach(chain, promise, shorter := [*story[:at], *story[at + 1 :]]):
            story = shorter
    at_once = [*story[:-1], replace(story[-1], blocks=0)]
    return at_once if breach(chain, promise, at_once) else story


def _playable(chain: Chain, type_: Any, row: Terms) -> None:
    ids = {Owner: OWNERS, Token: chain.tokens, OracleKey: chain.keys, PublicKey: KEYS}
    for leaf, term in zip(stored.leaves(type_).values(), row, strict=True):
        if ids.get(leaf) and term.op == "variable":
            need(t.or_(*(t.equal(term, t.integer(each)) for each in ids[leaf])))


def _wait(at: int) -> Term:
    return t.variable(f"{at}: step.blocks", range(10**8))


def _play(proof: Induction, actions: Sequence[str]) -> tuple[list[TermCall], Step]:
    """Run the deploy and these actions. Blocks may pass before each."""
    model, chain, calls = proof.model, proof.model.chain, list[TermCall]()
    height = t.integer(chain.first_block)
    state = model.undeployed(modelled.State(proof.state.pool, model.empty), height)
    for name, type_ in model.types[0].items():
        _playable(chain, type_, state.pool.fields[name])
    for at, action in enumerate((DEPLOY, *actions)):
        if at:
            earlier, height = height, t.add(height, _wait(at))
            if action == WAITING:
                was, now = proof.seen(state, earlier), proof.seen(state, height)
                return calls, Step(now, was, height, blocks=_wait(at))
            state = TermCall(model, STATE, state, height).state
        calls.append(tx := TermCall(model, action, state, height, f"{at}: "))
        state = tx.state
        _playable(chain, Owner, (tx.by,))
        for name, parameter in tx.parameters.items():
            for pair in zip(parameter.types, tx.rows[name], strict=True):
                _playable(chain, *pair)
            if isinstance(parameter, PriceParameter):
                need(t.same(tx.rows[name][1], [height]))
        need(t.and_(*(t.equal(each, t.ZERO) for each in tx.collected.values())))
        limits = 0, *[MAX_UNITS] * len(chain.tokens), MAX_SATS
        for most, got in zip(limits, state.tables[GOT].row((tx.by,))[1:], strict=True):
            need(t.at_most(t.integer(-most), got))
    return calls, Step(state, tx.was, height, tx.name, tx)


def stored_number(type_: Any, row: Terms, example: Mapping[Term, int]) -> int:
    """Return the stored number that an example gives to some variables and constants."""
    return stored.joined(type_, (e.data if e.op == "int" else example.get(e, 0) for e in row))


def deed_of(tx: TermCall, example: Mapping[Term, int], height: int) -> Deed:
    """Return a call with the solver's values."""
    model, chain, given = tx.model, tx.model.chain, {}
    if tx.name == DEPLOY:
        for name in (name for name in model.types[0] if name not in model.defaults(0)):
            type_ = model.types[0][name]
            given[name] = for_deed(
                chain, type_, stored_number(type_, tx.was.pool.fields[name], example)
            )
        given |= {name: FirstEntries({}, "{}") for name, of in model.maps.items() if of.is_given}
    for name, each in tx.parameters.items():
        numbers = map(partial(stored_number, example=example), each.types, tx.rows[name])
        given[name] = each.given([*numbers], height)
    return Deed(chain.shown(Owner, example.get(tx.by, OWNERS[0])), tx.name, given)


def _deeds(calls: Sequence[TermCall], step: Step, example: Mapping[Term, int]) -> Iterator[Deed]:
    height = Chain.first_block
    for at, tx in enumerate(calls):
        yield deed_of(tx, example, height)
        if tx is not step.tx:
            yield Deed(None, blocks=(blocks := example.get(_wait(at + 1), 0)))
            height += blocks


def _orders(
    actions: Sequence[str], failing: Sequence[str], depth: int
) -> Iterator[tuple[str, ...]]:
    """Yield the shortest sequences first, and among them those with the most different actions."""
    if DEPLOY in failing:
        yield (WAITING,)
    for length in range(depth):
        lasts = [each for each in failing if each != DEPLOY]
        orders = islice(product(*[actions] * length, lasts), 10_000)
        yield from sorted(orders, key=lambda order: -len({*order}))


def solved(proof: Induction, name: str, failing: Sequence[str], depth: int) -> Iterator[list[Deed]]:
    """Yield stories of at most `depth` steps that break an invariant in the model."""
    budget = MAX_QUERIES * proof.effort
    readable = [each for each in proof.actions if each not in proof.unreadable]
    for order in _orders(readable, failing, depth):
        if (budget := budget - 1) < 0:
            return
        with suppress(Unreadable, OverflowError, RecursionError):
            for at, (path, (calls, step)) in enumerate(explore(partial(_play, proof, order))):
                facts = [*path.facts, t.not_(formula(proof.model, name, step, path.known))]
                answer = solver.ask(facts)
                if answer.example is not None:
                    for example in solver.small_example(facts, answer.example), answer.example:
                        with suppress(InvalidInput, ValueError):  # such as a number that is no text
                            yield [*_deeds(calls, step, example)]
                if (budget := budget - (bool(at) if answer.is_impossible else HARD)) < 0:
                    return


def solve_deploys(proof: Induction) -> Iterator[Deed]:
    """Yield deploys that would break an invariant about steps, if the deploy were a step."""
    if not source.is_outside_sdk(cast(Any, proof.model.chain.app.start)):
        return
    for name in proof.invariants:
        if name in proof.of_state:
            continue
        with suppress(Unreadable, OverflowError, RecursionError):
            for path, ([deploy], step) in explore(partial(_play, proof, ()))[:MAX_QUERIES]:
                holds = formula(proof.model, name, replace(step, action=""), path.known)
                if holds is t.TRUE:
                    continue
                example = solver.ask([*path.facts, t.not_(holds)]).example
                if example is not None:
                    with suppress(InvalidInput, ValueError):  # such as a number that is no text
                        yield deed_of(deploy, example, Chain.first_block)
