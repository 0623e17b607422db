"""Finds a rule whose forks reveal a parameter that the action hides in a hash with a note.

`assert ship in range(6)` has a circuit for each value, and the chain shows which one a call proves.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Collection, Iterator, Mapping, Sequence

from grail.contract import source
from grail.contract.held import Pooled, actions_of
from grail.contract.maps.hashes import Note
from grail.contract.parameters import parameters
from grail.contract.traced.call import TracedCall

Line = tuple[str, int]


def find_revealing_rules(
    app: type[Pooled], runs: Mapping[str, Sequence[TracedCall]]
) -> Iterator[tuple[Line, str]]:
    """Yield the line and the warning of each such rule. `runs` has the paths that accept calls."""
    for name, method in actions_of(app).items():
        fork_lines = _find_fork_lines(runs.get(name, ()))
        if not fork_lines:
            continue
        types = dict(parameters(method, app))
        function = inspect.unwrap(method)
        notes = {parameter for parameter, type_ in types.items() if type_ is Note}
        if not notes:
            continue
        tree = source.parse_function(function)
        if tree is None:
            continue
        file = function.__code__.co_filename
        hidden_parameters = _find_hidden_names(tree, notes) & types.keys()
        for rule in filter(None, map(_get_rule_condition, ast.walk(tree))):
            lines = {(file, line) for line in range(rule.lineno, (rule.end_lineno or 0) + 1)}
            if lines.isdisjoint(fork_lines):
                continue
            for revealed_name in sorted(hidden_parameters & _collect_exposed_names(rule)):
                text = (
                    f"{name} hides {revealed_name} in a hash, but this rule has several circuits, "
                    "and the chain shows which one a call uses. "
                    "Write the rule without `in` and `or`, as "
                    f"in `{revealed_name} < 6` or `({revealed_name} == 1) | ({revealed_name} == 5)`"
                )
                yield (file, rule.lineno), text


def _find_fork_lines(calls: Sequence[TracedCall]) -> set[Line]:
    """Return the lines of the branches whose sides both accept calls."""
    sides: dict[tuple[tuple[bool, ...], bool], Line] = {}
    for call in calls:
        first_index = len(call.went) - len(call.asked)
        for index, line in enumerate(call.asked, first_index):
            prefix = tuple(call.went[:index])
            sides[prefix, call.went[index]] = line
    return {line for (prefix, side), line in sides.items() if (prefix, not side) in sides}


def _find_hidden_names(tree: ast.AST, notes: Collection[str]) -> set[str]:
    """Return the names that are hashed with a note, and otherwise only checked by rules."""
    hashed_names: set[str] = set()
    for node in ast.walk(tree):
        names = _collect_exposed_names(*_get_hash_arguments(node))
        if names.intersection(notes):
            hashed_names |= names
    return hashed_names - _collect_exposed_names(tree) - set(notes)


def _collect_exposed_names(*nodes: ast.AST) -> set[str]:
    """Return the names that these nodes use outside hashes and rules."""
    names = {node.id for node in nodes if isinstance(node, ast.Name)}
    for node in nodes:
        if not _get_hash_arguments(node) and not _get_rule_condition(node):
            names |= _collect_exposed_names(*ast.iter_child_nodes(node))
    return names


def _get_hash_arguments(node: ast.AST) -> Sequence[ast.expr]:
    match node:
        case ast.Call(ast.Attribute(attr="hash") | ast.Name("hash"), arguments):
            return arguments
    return ()


def _get_rule_condition(node: ast.AST) -> ast.expr | None:
    match node:
        case ast.Assert(test) | ast.Call(ast.Attribute(attr="require"), [test, *_]):
            return test
    return None
