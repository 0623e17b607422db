"""Explains an undecided invariant: the values that make a step fail, in the author's names."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import Enum
from typing import Any, NamedTuple

from grail.contract.app_class.utxo_classes import get_list_fields
from grail.contract.audit.leaf_classes import get_leaf_classes
from grail.contract.datatypes import values
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.composites.packed import Packed
from grail.contract.datatypes.declarations.app_values import AppId
from grail.errors import GrailError
from grail.verification.arguments import ListParameter, build_parameters
from grail.verification.induction import Induction, ProofFailure, split_cases
from grail.verification.interface_calls import SymbolicInterfaceCall
from grail.verification.maps import KeySearch
from grail.verification.model import GOT, OTHER_BALANCES
from grail.verification.smt import solver
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms

MAX_CASES = 8
"""The number of parts of an invariant that are tried alone, to find one that fails."""


class FailingValue(NamedTuple):
    """A value as the solver has it, and as an author would write it."""

    number: int
    text: str


def explain_failure(
    proof: Induction, action: str, failure: ProofFailure
) -> dict[str, FailingValue]:
    """Return the fields, entries and arguments that matter to a failing step, by name."""
    if failure.example is None:
        return {}
    violation, example = _narrow_violation(failure.facts, failure.example)
    relevant = _select_relevant_terms(violation, failure.conditions, proof.state.main_utxo.cells)
    looped_columns = {term.data for term in relevant if term.free}
    formatter = _TermFormatter(proof, action, example)
    formatter.add_replies(failure.calls)
    state = {}
    for term, number in example.items():
        is_looped = term.data in looped_columns and formatter.is_stored_entry(term)
        if (term in relevant or is_looped) and not formatter.is_implied(term):
            state[formatter.format_name(term)] = FailingValue(number, formatter.format_value(term))
    return dict(sorted(state.items()))


def _narrow_violation(
    facts: Sequence[Term], example: Mapping[Term, int]
) -> tuple[Term, Mapping[Term, int]]:
    """Return one failing part of an invariant, with a readable example."""
    violation, *assumptions = facts
    for case in split_cases(violation)[:MAX_CASES]:
        if case is violation:
            break
        case_example = solver.solve([case, *assumptions]).example
        if case_example is not None:
            violation = case
            example = case_example
            break
    return violation, solver.shrink_example([violation, *assumptions], example)


def _is_entry(term: Term) -> bool:
    return term.op == "apply" and bool(term.data.table)


def _is_unknown(term: Term) -> bool:
    return term.op == "variable" or _is_entry(term) or isinstance(term.data, KeySearch)


def _find_operands(formula: Term) -> set[Term]:
    """Return the unknowns of a formula, without those that are only keys."""
    return set(filter(_is_unknown, t.walk([formula], lambda term: not _is_entry(term))))


def _select_relevant_terms(violation: Term, conditions: Iterable[Term], fields: Terms) -> set[Term]:
    """Return the unknowns of a violation, and of the step's conditions that bear on it."""
    violating = _find_operands(violation)
    relevant = set(violating)
    for condition in conditions:
        operands = _find_operands(condition)
        # A caller cannot satisfy a condition on the state alone, so a lemma may rule it out.
        is_about_state = all(term in fields or _is_entry(term) for term in operands)
        if is_about_state or operands & violating or not violating:
            relevant |= operands
    return relevant


def _list_leaves(types: Iterable[Any]) -> list[Any]:
    return [leaf for type_ in types for leaf in get_leaf_classes(type_).values()]


def _list_paths(coin_class: Any, types: Mapping[str, Any]) -> list[str]:
    """Return how an author reads each leaf of a coin's fields, such as `.votes[1]`."""
    items = {}
    for name, list_field in get_list_fields(coin_class).items():
        for index, item in enumerate(list_field.names):
            items[item] = f"{name}[{index}]"
    paths: list[str] = []
    for name, type_ in types.items():
        paths.extend(get_leaf_classes(type_, f".{items.get(name, name)}"))
    return paths


def _join_leaves(type_: Any, leaves: Iterator[FailingValue]) -> str:
    """Return the expression for a value of this type, which consists of the next leaves."""
    if not issubclass(type_, Packed):
        return next(leaves).text
    part_types = list(type_.PARTS.values())
    if type_.RECORD is None:  # an `X | None`, stored as a presence flag and a value
        is_present = next(leaves).number
        text = _join_leaves(part_types[1], leaves)
        return text if is_present else "None"
    parts = [_join_leaves(part_type, leaves) for part_type in part_types]
    constructor = "" if type_.RECORD is tuple else type_.RECORD.__name__
    return f"{constructor}({', '.join(parts)})"


class _TableColumn(NamedTuple):
    """A column of a table. The one that says whether a key exists has no `path`."""

    table: str | int
    path: str | None
    type: Any


class _TermFormatter:
    """Formats the unknowns of one step, and their values in an example."""

    def __init__(self, proof: Induction, action: str, example: Mapping[Term, int]) -> None:
        model = proof.model
        self._model = model
        self._example = example
        self._tables = proof.state.tables
        cells = (
            proof.state.main_utxo.cells
        )  # the holdings at its end need neither a name nor a type
        paths = _list_paths(model.classes[0], model.types[0])
        self._names = {cell: f"self{path}" for cell, path in zip(cells, paths, strict=False)}
        self._types = dict(zip(cells, _list_leaves(model.types[0].values()), strict=False))
        self._columns: dict[t.Function, _TableColumn] = {}
        for table in self._tables:
            self._add_columns(table)
        if action:
            self._add_parameters(action)

    def _add_parameters(self, action: str) -> None:
        for name, parameter in build_parameters(self._model.chain, action).items():
            variables = [term for row in parameter.make_variables(name) for term in row]
            self._types.update(zip(variables, _list_leaves(parameter.types), strict=True))
            if isinstance(parameter, ListParameter):
                self._names[variables[0]] = f"len({name})"

    def add_replies(self, calls: Iterable[SymbolicInterfaceCall]) -> None:
        """Name what the callees give and return."""
        for call in calls:
            self._names.update(list(call.iter_labels(self._names)))
            results = (term for row in call.reply.results for term in row)
            self._types.update(zip(results, _list_leaves(call.signature.results), strict=True))

    def _add_columns(self, name: str | int) -> None:
        model = self._model
        presence, *columns = self._tables[name].columns
        paths = list(self._tables[name].limits)
        leaves = []
        if isinstance(name, int):
            leaves = _list_leaves(model.types[name].values())
            paths[: len(leaves)] = _list_paths(model.classes[name], model.types[name])
        elif name == GOT:
            paths = [f"[{index}]" for index in range(len(columns))]
        elif name == OTHER_BALANCES:
            pass
        elif model.maps[name].shape.is_set:
            self._columns[columns.pop()] = _TableColumn(name, None, values.Condition)
        else:
            leaves = _list_leaves(model.maps[name].values)
        self._columns[presence] = _TableColumn(name, None, values.Condition)
        for index, column in enumerate(columns):
            leaf = leaves[index] if index < len(leaves) else values.Number
            self._columns[column] = _TableColumn(name, paths[index], leaf)

    def is_stored_entry(self, term: Term) -> bool:
        """Return whether an entry exists in the example, so that a loop visits it."""
        presence = self._tables[self._columns[term.data].table].columns[0]
        return bool(self._example.get(presence(*term.args)))

    def is_implied(self, term: Term) -> bool:
        """Return whether a term only says that a balance or a coin of the action exists."""
        if not _is_entry(term):
            return False
        table, path, _ = self._columns[term.data]
        if table == OTHER_BALANCES:
            return path is None
        is_argument = term.args[0].op == "variable" and term.args[0].data.endswith(".serial")
        return isinstance(table, int) and path is None and is_argument

    def format_value(self, term: Term) -> str:
        """Return the value of an unknown."""
        if _is_entry(term):
            return self._format_constant(self._columns[term.data].type, self._example[term])
        return self._format_constant(self._types.get(term, values.Number), self._example[term])

    def _format_constant(self, leaf: Any, number: int) -> str:
        if issubclass(leaf, values.Owner | AppId) and not number:
            return "NOBODY"
        if issubclass(leaf, AppId) and number == self._model.chain.token:
            return "self"
        if issubclass(leaf, AppId) and t.integer(number) in self._names:
            return f"the app that mints {self._names[t.integer(number)]}"
        if leaf is values.Token and t.integer(number) in self._names:
            return self._names[t.integer(number)]
        if issubclass(leaf, Choice | values.Condition | values.Text):
            # The solver may choose a number that encodes no value.
            with suppress(GrailError, ValueError, LookupError, OverflowError):
                value = self._model.chain.decode_value(leaf, number)
                if isinstance(value, Enum) and value.name:
                    return f"{type(value).__name__}.{value.name}"
                return repr(value)
        return f"{number:_}"

    def format_name(self, term: Term) -> str:
        """Return the expression that reads an unknown."""
        if term.op == "variable":
            return self._names.get(term, str(term.data))
        if isinstance(term.data, KeySearch):
            return term.data.name.format(self._format_key(values.Number, term.args[0]))
        table, path, _ = self._columns[term.data]
        keys = list(map(self._format_key, self._tables[table].keys, self._name_keys(term)))
        if table == GOT:
            return f"{GOT}({keys[0]}){path}"
        if table == OTHER_BALANCES:
            is_app = issubclass(self._types.get(term.args[0], values.Token), AppId)
            return f"self.holds({keys[0]}{'.token' * is_app})"
        if isinstance(table, str):
            numbers = [self._example[key] for key in term.args]
            return self._format_map_entry(table, map(FailingValue, numbers, keys), path)
        coin = f"{self._model.classes[table].__name__}[{keys[0]}]"
        if keys[0].endswith(".serial"):
            coin = keys[0].removesuffix(".serial")
        return f"{coin} exists" if path is None else coin + path

    def _name_keys(self, entry: Term) -> Terms:
        """Return an entry's keys. Those of a loop give way to equal ones that the code names."""
        if all(key.op == "int" or _is_unknown(key) for key in entry.args):
            return entry.args
        numbers = [self._example[key] for key in entry.args]
        for other in self._example:
            is_named = other.data is entry.data and all(map(_is_unknown, other.args))
            if is_named and [self._example[key] for key in other.args] == numbers:
                return other.args
        return entry.args

    def _format_key(self, leaf: Any, key: Term) -> str:
        if _is_unknown(key):
            return self.format_name(key)
        if key.op == "ite":  # such as a search with its default
            for branch in key.args[1:]:
                if _is_unknown(branch) and self._example[branch] == self._example[key]:
                    return self.format_name(branch)
        return self._format_constant(leaf, self._example[key])

    def _format_map_entry(self, name: str, leaves: Iterator[FailingValue], path: str | None) -> str:
        declaration = self._model.maps[name]
        keys = [_join_leaves(type_, leaves) for type_ in declaration.keys]
        levels = []
        start = 0
        for end in declaration.shape.levels:
            levels.append(keys[start:end])
            start = end
        *outer, last = map(", ".join, levels)
        inner_map = f"self.{name}" + "".join(f"[{key}]" for key in outer)
        if path is not None:
            return f"{inner_map}[{last}]{path}"
        return f"({last}) in {inner_map}" if len(levels[-1]) > 1 else f"{last} in {inner_map}"
