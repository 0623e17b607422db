"""Finds a rule whose forks reveal a parameter that the action hides in a hash with a note.

`assert ship in range(6)` has a circuit for each value, and the chain shows which one a call proves.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Collection, Iterator, Mapping, Sequence

from grail.contract import source
from grail.contract.held import Pooled, actions_of, parameters
from grail.contract.maps.hashes import Note
from grail.contract.traced.call import TracedCall

Line = tuple[str, int]


def findings(
    app: type[Pooled], runs: Mapping[str, Sequence[TracedCall]]
) -> Iterator[tuple[Line, str]]:
    """Yield the line and the warning of each such rule. `runs` has the paths that accept calls."""
    for name, method in actions_of(app).items():
        if not (forks := _forks(runs.get(name, ()))):
            continue
        types, function = dict(parameters(method, app)), inspect.unwrap(method)
        notes = {each for each, type_ in types.items() if type_ is Note}
        if not notes or (tree := source.tree_of(function)) is None:
            continue
        file, hidden = function.__code__.co_filename, _hidden(tree, notes) & types.keys()
        for rule in filter(None, map(_condition, ast.walk(tree))):
            lines = {(file, at) for at in range(rule.lineno, (rule.end_lineno or 0) + 1)}
            for shown in sorted(hidden & _names(rule)) if lines & forks else ():
                text = (
                    f"{name} hides {shown} in a hash, but this rule has several circuits, and the "
                    "chain shows which one a call uses. Write the rule without `in` and `or`, as "
                    f"in `{shown} < 6` or `({shown} == 1) | ({shown} == 5)`"
                )
                yield (file, rule.lineno), text


def _forks(calls: Sequence[TracedCall]) -> set[Line]:
    """Return the lines of the branches whose sides both accept calls."""
    sides = {
        (tuple(call.went[:at]), call.went[at]): line
        for call in calls
        for at, line in enumerate(call.asked, len(call.went) - len(call.asked))
    }
    return {line for (before, side), line in sides.items() if (before, not side) in sides}


def _hidden(tree: ast.AST, notes: Collection[str]) -> set[str]:
    """Return the names that are hashed with a note, and otherwise only checked by rules."""
    hashes = (_names(*_hashed(node)) for node in ast.walk(tree))
    hashed = {name for names in hashes if names.intersection(notes) for name in names}
    return hashed - _names(tree) - {*notes}


def _names(*nodes: ast.AST) -> set[str]:
    """Return the names that these nodes use outside hashes and rules."""
    names = {node.id for node in nodes if isinstance(node, ast.Name)}
    others = (node for node in nodes if not _hashed(node) and not _condition(node))
    return names.union(*(_names(*ast.iter_child_nodes(node)) for node in others))


def _hashed(node: ast.AST) -> Sequence[ast.expr]:
    match node:
        case ast.Call(ast.Attribute(attr="hash") | ast.Name("hash"), arguments):
            return arguments
    return ()


def _condition(node: ast.AST) -> ast.expr | None:
    match node:
        case ast.Assert(test) | ast.Call(ast.Attribute(attr="require"), [test, *_]):
            return test
    return None
