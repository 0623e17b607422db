"""Tells from the source whether an author's own constant may have switched a rule off.

In `if CAP is not None: assert total <= CAP`, a dead rule is no mistake. No app code runs here: a
test counts as a switch if it reads nothing but constants.
"""

from __future__ import annotations

import ast
from enum import Enum
from types import FunctionType

from grail.contract.checks.guarding_tests import iter_guards
from grail.contract.checks.source_index import MAX_DEPTH, UNKNOWN, SourceIndex, walk_source
from grail.contract.reflection import source

_COLLECTIONS = str, bytes, tuple, list, dict, set, frozenset, range
_ORDERINGS = ast.Lt, ast.LtE, ast.Gt, ast.GtE


class ConstantSwitches:
    """The forms in which a constant switches a rule off."""

    def __init__(self, index: SourceIndex) -> None:
        self._index = index

    def may_disable(
        self, function: FunctionType, node: ast.AST, condition: ast.expr | None
    ) -> bool:
        """Return whether a constant may satisfy a rule's condition, or keep all calls from it."""
        guards = list(iter_guards(function, node))
        deciding_test = condition or (guards[-1][0] if guards else None)
        if deciding_test and self._lacks_parentheses(function, deciding_test):
            return False  # no value of a constant would make this rule work
        if condition is None:
            outcomes = [outcome for _, outcome in guards]
            if len(outcomes) > 1 and not any(outcomes[-2:]):
                return True  # the default after a list of cases, which covers all values
        elif self._may_force(function, condition, 0, outcome=True):
            return True
        if _is_ordering(deciding_test) and self._is_always_reached(function, node, 0):
            return True  # a trace keeps each `<` of a runtime value, so this one checks constants
        return self._gets_only_constants(function) or self._may_skip(function, node, 0)

    def _lacks_parentheses(self, function: FunctionType, test: ast.expr) -> bool:
        match test:
            case ast.UnaryOp(ast.Not(), operand):
                return self._lacks_parentheses(function, operand)
            case ast.Attribute():
                return isinstance(self._index.look_up(function, test), FunctionType | staticmethod)
        return False

    def _is_always_reached(self, function: FunctionType, node: ast.AST, depth: int) -> bool:
        tree = source.parse_function(function)
        for statement in tree.body if isinstance(tree, ast.FunctionDef) else ():
            is_if_raise = isinstance(node, ast.Raise) and node in getattr(statement, "body", ())
            if is_if_raise or node in (statement, getattr(statement, "value", None)):
                calls = self._index.iter_calls(function) if depth < MAX_DEPTH else ()
                return self._index.is_entry_point(function) or any(
                    self._is_always_reached(caller, call, depth + 1) for caller, call in calls
                )
            if any(isinstance(part, ast.Return) for part in ast.walk(statement)):
                break
        return False

    def _gets_only_constants(self, helper: FunctionType) -> bool:
        """Recognize a function that validates its input, in a call such as `factorial(3)`."""
        calls = [pair for pair in self._index.iter_calls(helper) if pair[0] is not helper]
        return bool(calls) and all(
            isinstance(call.func, ast.Name) and self._index.is_constant(caller, part, 0)
            for caller, call in calls
            for part in (*call.args, *call.keywords) or [call]
        )

    def _may_skip(self, function: FunctionType, node: ast.AST, depth: int) -> bool:
        if self._may_be_unselected(function):
            return True
        for test, outcome in iter_guards(function, node):
            if self._may_force(function, test, depth, outcome=not outcome):
                return True
        return depth < MAX_DEPTH and any(
            self._may_skip(caller, call, depth + 1)
            for caller, call in self._index.iter_calls(function)
        )

    def _may_be_unselected(self, helper: FunctionType) -> bool:
        """Recognize the functions of `CURVES[MODE](x)` and of `(strict if ON else lax)(x)`."""
        for caller in self._index.functions:
            for node in walk_source(caller):
                match node:
                    case ast.Subscript(table, choice):
                        value = self._index.look_up(caller, table)
                        options = list(value.values()) if isinstance(value, dict) else value
                    case ast.IfExp(choice, first, second):
                        options = [
                            self._index.look_up(caller, first),
                            self._index.look_up(caller, second),
                        ]
                    case _:
                        continue
                is_option = isinstance(options, list | tuple) and id(helper) in map(id, options)
                if is_option and self._index.is_constant(caller, choice, 0):
                    return True
        return False

    def _may_force(
        self, function: FunctionType, test: ast.expr, depth: int, *, outcome: bool
    ) -> bool:
        """Return whether a constant may give a test this outcome for all calls."""

        def any_forces(*parts: ast.expr, outcome: bool = outcome) -> bool:
            return any(self._may_force(function, part, depth, outcome=outcome) for part in parts)

        match test:
            case ast.UnaryOp(ast.Not() | ast.Invert(), operand):
                return any_forces(operand, outcome=not outcome)
            case ast.BoolOp(ast.Or(), [ast.Compare(), *others]) if any(
                self._is_bare_value(function, other) for other in others
            ):
                return False  # `kind == BUY or SELL`
            case ast.BoolOp(_, operands):
                return any_forces(*operands)
            case ast.BinOp(left, ast.BitAnd() | ast.BitOr(), right) if any_forces(left, right):
                return True
            case ast.IfExp(choice) if self._index.is_constant(function, choice, depth):
                return True
            case ast.Call(ast.Name("all" | "any"), [ast.GeneratorExp() | ast.ListComp() as items]):
                sources = (loop.iter for loop in items.generators)
                return any_forces(items.elt) or any_forces(*sources, outcome=False)
            case ast.Call(ast.Name("range"), [stop]):
                return any_forces(stop)
            case ast.Compare(left, _, others) if any(
                self._is_unset(function, operand, depth) for operand in (left, *others)
            ):
                return True
            case ast.Constant(literal):
                return not isinstance(literal, str) and bool(literal) == outcome
        value = self._index.look_up(function, test)
        if isinstance(value, Enum):
            return False  # `assert Phase.OPEN` lacks its comparison
        if value is None or isinstance(value, (int, *_COLLECTIONS)):
            return bool(value) == outcome
        if definitions := self._index.list_definitions(function, test, depth):
            return any(
                self._may_force(scope, expression, depth + 1, outcome=outcome)
                for scope, expression in definitions
            )
        return not callable(value) and self._index.is_constant(function, test, depth)

    def _is_bare_value(self, function: FunctionType, node: ast.expr) -> bool:
        value = (
            node.value if isinstance(node, ast.Constant) else self._index.look_up(function, node)
        )
        return isinstance(value, int | str | Enum) and not isinstance(value, bool)

    def _is_unset(self, function: FunctionType, node: ast.expr, depth: int) -> bool:
        """Recognize the constants of `x not in EMPTY` and `x != UNSET`, where `UNSET` is None."""
        values = [self._index.look_up(function, node)]
        match node:
            case ast.Attribute(ast.Name("self"), name):
                owners = self._index.list_constant_owners(function)
                values += [getattr(owner, "__dict__", {}).get(name, UNKNOWN) for owner in owners]
        if any(each is None or (isinstance(each, _COLLECTIONS) and not each) for each in values):
            return True
        definitions = self._index.list_definitions(function, node, depth)
        return bool(definitions) and all(
            self._is_unset(scope, expression, depth + 1) for scope, expression in definitions
        )


def _is_ordering(test: ast.expr | None) -> bool:
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return _is_ordering(operand)
        case ast.BoolOp(_, operands):
            return all(map(_is_ordering, operands))
    return isinstance(test, ast.Compare) and all(isinstance(each, _ORDERINGS) for each in test.ops)
