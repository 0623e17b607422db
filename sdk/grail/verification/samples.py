"""Checks the model against plain Python: computes its formulas for calls that have really run."""

from __future__ import annotations

import math
import operator
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import product

from grail.contract.app_class.call import DEPLOY
from grail.contract.audit.steps import AuditState, StepInput, StepResult
from grail.contract.execution.plain.around import InterfaceCall
from grail.contract.execution.plain.coins import Coin
from grail.verification import stored
from grail.verification.arguments import build_parameters
from grail.verification.calls import make_sender_variable
from grail.verification.induction import BLOCKS, HEIGHT, WAITING, Induction, StepPath
from grail.verification.interface_calls import ReplyVariables, make_call_name
from grail.verification.maps import KeySearch
from grail.verification.model import GOT, OTHER_BALANCES, Model, SymbolicState
from grail.verification.paths import Unreadable
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term

Row = tuple[int, ...]


def _divide(a: int, b: int) -> int:
    return b and a // b


def _take_root(a: int) -> int:
    return math.isqrt(max(0, a))


def _choose(test: int, a: int, b: int) -> int:
    return a if test else b


_OPERATORS: Mapping[str, Callable[..., int]] = {
    "+": lambda *addends: sum(addends),
    "*": lambda *factors: math.prod(factors),
    "//": _divide,
    "%": operator.mod,
    "root": _take_root,
    "ite": _choose,
    "not": operator.not_,
    "and": lambda *tests: all(tests),
    "<=": operator.le,
    "=": operator.eq,
}


class ModelMismatch(Exception):
    """The model disagrees with concrete execution, which is a bug in the SDK."""


class TermEvaluator:
    """Evaluates terms. Unassigned variables are 0; loops run over the `keys` of each sort."""

    def __init__(self) -> None:
        self.known: dict[Term, int] = {}
        self.columns: dict[t.Function, Mapping[Row, int]] = {}
        self.keys: dict[str, set[int]] = defaultdict(set)

    def __call__(self, whole: Term, keys: Mapping[Term, int] | None = None) -> int:
        """Compute a term. Raises `ModelMismatch` for a value outside the limits of its term."""
        known = self.known
        inner = {**(keys or {})}
        for term in t.walk([whole], lambda each: each not in known and t.is_no_loop(each)):
            into = inner if term.free else known
            if term in into:
                pass
            elif term.op in t.BINDERS:
                into[term] = self._evaluate_loop(term, keys or {})
            elif isinstance(term.data, KeySearch):
                into[term] = self._search_key(term.data, known[term.args[0]])
            elif term.op in {"int", "bool", "variable"}:
                into[term] = 0 if term.op == "variable" else term.data
            else:
                args = tuple((inner if operand.free else known)[operand] for operand in term.args)
                compute = _OPERATORS.get(term.op) or term.data.compute
                into[term] = compute(*args) if compute else self.columns[term.data][args]
            if not term.low <= into[term] <= term.high:
                raise ModelMismatch("a number is outside its limits")
        return (inner if whole.free else known)[whole]

    def _search_key(self, search: KeySearch, start: int) -> int:
        entries = search.entries
        written = {self(key) for (key,), _ in entries.writes}
        candidates = self.keys[entries.sorts[0]] | written
        keys = [key for key in candidates if self(entries.has((t.integer(key),)))]
        if search.is_upward:
            return min((key for key in keys if key > start), default=int(search.low))
        return max((key for key in keys if key <= start), default=int(search.low))

    def _evaluate_loop(self, loop: Term, outer: Mapping[Term, int]) -> int:
        guard, body = loop.args
        rows = product(*(self.keys[key.data[0]] for key in loop.data))
        rounds = ({**outer, **dict(zip(loop.data, row, strict=True))} for row in rows)
        results = (self(body, keys) for keys in rounds if self(guard, keys))
        return all(results) if loop.op == "all" else sum(results)

    def assign(self, terms: Iterable[Term], numbers: Iterable[int]) -> None:
        """Give values to those of some terms that are variables."""
        pairs = zip(terms, numbers, strict=True)
        self.known |= {term: int(number) for term, number in pairs if term.op == "variable"}


def _flatten_coin(model: Model, coin: Coin) -> Row:
    fields = dict(zip(model.chain.names[coin.kind], coin.fields, strict=True))
    types = model.types[coin.kind]
    return *stored.flatten(types.values(), map(fields.__getitem__, types)), *coin.holds


def _flatten_tables(model: Model, state: AuditState) -> dict[str | int, dict[Row, Row]]:
    tables: dict[str | int, dict[Row, Row]] = {name: {} for name in model.empty}
    for (name, declaration), content in zip(model.maps.items(), state.maps, strict=True):
        for key, row in content.items():
            cells = (1, *stored.flatten(declaration.values, row))  # 1 marks the key as present
            flat_key = tuple(stored.flatten(declaration.keys, key))
            tables[name][flat_key] = cells
    for coin in state.coins:
        tables[coin.kind][model.chain.get_serial(coin),] = 1, *_flatten_coin(model, coin)
    tables[GOT] = {(int(owner),): (1, *got) for owner, got in state.net_flows.items()}
    for token, amount in zip(model.token_keys, state.main_utxo.holds, strict=True):
        if isinstance(token, Term):
            tables[OTHER_BALANCES][token.data,] = 1, amount
    return tables


def build_evaluator(
    proof: Induction, was: AuditState, step: StepInput, *later: AuditState
) -> TermEvaluator:
    """Return an evaluator for a concrete step. Loops also cover the keys of `later` states."""
    model = proof.model
    values = TermEvaluator()
    values.assign(proof.state.main_utxo.cells, _flatten_coin(model, was.main_utxo))
    values.assign(
        [HEIGHT, BLOCKS, make_sender_variable()], [was.height, step.blocks, step.sender or 1]
    )
    for state in (*later, was):
        for name, rows in _flatten_tables(model, state).items():
            table = proof.state.tables[name]
            for key in rows:
                for sort, number in zip(table.sorts, key, strict=True):
                    values.keys[sort].add(number)
            for index, missing in enumerate((t.ZERO, *table.missing)):
                cells = {key: row[index] for key, row in rows.items()}
                values.columns[table.columns[index]] = defaultdict(missing.data.__int__, cells)
    if not step.action:
        return values
    for name, parameter in build_parameters(model.chain, step.action).items():
        numbers = stored.flatten(parameter.types, parameter.to_numbers(step.args[name], was.height))
        values.assign((term for row in parameter.make_variables(name) for term in row), numbers)
    return values


def _assign_replies(values: TermEvaluator, calls: Sequence[InterfaceCall]) -> None:
    for position, (_, request, reply) in enumerate(calls):
        signature = request.signature
        name = make_call_name(position)
        variables = ReplyVariables.from_signature(name, signature, len(request.least))
        values.assign(variables.gains, (reply.gets.get(token, 0) for token in request.least))
        results = (term for row in variables.results for term in row)
        values.assign(results, stored.flatten(signature.results, reply.results))


def _matches_state(
    model: Model, values: TermEvaluator, state: SymbolicState, real: AuditState
) -> bool:
    if tuple(map(values, state.main_utxo.cells)) != _flatten_coin(model, real.main_utxo):
        return False
    for name, rows in _flatten_tables(model, real).items():
        if name == OTHER_BALANCES:  # the main UTXO's cells have its rows
            continue
        table = state.tables[name]
        columns = [values.columns[column] for column in table.columns]
        keys = [key for key, is_present in columns[0].items() if is_present] if columns else []
        model_rows = {key: tuple(column[key] for column in columns) for key in keys}
        for key_terms, row_terms in table.writes:
            written_key = tuple(map(values, key_terms))
            model_rows[written_key] = tuple(map(values, row_terms))
        if {key: row for key, row in model_rows.items() if row[0]} != rows:
            return False
    return True


def _find_matching_path(
    proof: Induction, values: TermEvaluator, step_paths: Iterable[StepPath], real: AuditState
) -> StepPath:
    allowed = [step_path for step_path in step_paths if all(map(values, step_path.path.facts))]
    for step_path in allowed:
        if _matches_state(proof.model, values, step_path.step.now, real):
            return step_path
    raise ModelMismatch("the model has another result" if allowed else "the model refuses it")


def evaluate_invariants(
    proof: Induction, state: AuditState, step: StepInput, outcome: StepResult
) -> Iterator[tuple[str, bool]]:
    """Yield what the model says of each invariant for a real step. Raises `ModelMismatch`."""
    chain = proof.model.chain
    action = step.action
    after = outcome.state
    was = state if action == DEPLOY else chain.get_visible_state(state)
    now = chain.get_visible_state(after)
    if was is not state:
        _find_matching_path(
            proof,
            build_evaluator(proof, state, StepInput(None), was),
            proof.step_paths(WAITING, True),
            was,
        )
    with suppress(Unreadable):
        step_paths = proof.step_paths(action, action == DEPLOY)
        if action in proof.unreadable:
            return
        values = build_evaluator(proof, was if action else state, step, was, now, after)
        _assign_replies(values, outcome.interface_calls)
        if action:
            _find_matching_path(proof, values, proof.step_paths(action, True), after)
        if action == DEPLOY:
            return
        if not action:
            step_paths = [
                candidate
                for candidate in step_paths
                if _matches_state(proof.model, values, candidate.assumed[1], was)
            ]
        step_path = _find_matching_path(proof, values, step_paths, now)
        for name in proof.invariants:
            with suppress(Unreadable):
                yield name, bool(values(proof.goal(name, step_path)))
