"""Tells from the source whether an author's own constant may have switched a rule off.

In `if CAP is not None: assert total <= CAP`, a dead rule is no mistake. No app code runs here: a
test counts as a switch if it reads nothing but constants.
"""

from __future__ import annotations

import ast
import builtins
import inspect
import re
from collections.abc import Collection, Iterator, Sequence
from enum import Enum
from types import FunctionType
from typing import Any

from grail.contract import source
from grail.contract.checks.guarding_tests import iter_guards
from grail.contract.declarations.app_code import AppCode
from grail.contract.held import fields_of, maps_of

_UNKNOWN = object()
_COLLECTIONS = str, bytes, tuple, list, dict, set, frozenset, range
_ORDERINGS = ast.Lt, ast.LtE, ast.Gt, ast.GtE

_DECLARED_PROPERTIES = frozenset({"len", "isinstance", "type", "hasattr", "callable"})
"""If a call of these has one result, that follows from a declared type or length."""

_MAX_DEPTH = 6
"""How many variables and calls are followed. This also ends a recursion."""


class ConstantSwitches:
    """The source of the functions that an app's calls may run."""

    def __init__(
        self, code: AppCode, functions: Sequence[FunctionType], entry_points: Collection[str]
    ) -> None:
        self._code = code
        self._functions = functions
        self._entry_points = entry_points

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
                return isinstance(self._look_up(function, test), FunctionType | staticmethod)
        return False

    def _is_always_reached(self, function: FunctionType, node: ast.AST, depth: int) -> bool:
        tree = source.parse_function(function)
        for statement in tree.body if isinstance(tree, ast.FunctionDef) else ():
            is_if_raise = isinstance(node, ast.Raise) and node in getattr(statement, "body", ())
            if is_if_raise or node in (statement, getattr(statement, "value", None)):
                calls = self._iter_calls(function) if depth < _MAX_DEPTH else ()
                return self._is_entry_point(function) or any(
                    self._is_always_reached(caller, call, depth + 1) for caller, call in calls
                )
            if any(isinstance(part, ast.Return) for part in ast.walk(statement)):
                break
        return False

    def _gets_only_constants(self, helper: FunctionType) -> bool:
        """Recognize a function that validates its input, in a call such as `factorial(3)`."""
        calls = [pair for pair in self._iter_calls(helper) if pair[0] is not helper]
        return bool(calls) and all(
            isinstance(call.func, ast.Name) and self._is_constant(caller, part, 0)
            for caller, call in calls
            for part in (*call.args, *call.keywords) or [call]
        )

    def _may_skip(self, function: FunctionType, node: ast.AST, depth: int) -> bool:
        if self._may_be_unselected(function):
            return True
        for test, outcome in iter_guards(function, node):
            if self._may_force(function, test, depth, outcome=not outcome):
                return True
        return depth < _MAX_DEPTH and any(
            self._may_skip(caller, call, depth + 1) for caller, call in self._iter_calls(function)
        )

    def _may_be_unselected(self, helper: FunctionType) -> bool:
        """Recognize the functions of `CURVES[MODE](x)` and of `(strict if ON else lax)(x)`."""
        for caller in self._functions:
            for node in _walk(caller):
                match node:
                    case ast.Subscript(table, choice):
                        value = self._look_up(caller, table)
                        options = list(value.values()) if isinstance(value, dict) else value
                    case ast.IfExp(choice, first, second):
                        options = [self._look_up(caller, first), self._look_up(caller, second)]
                    case _:
                        continue
                is_option = isinstance(options, list | tuple) and id(helper) in map(id, options)
                if is_option and self._is_constant(caller, choice, 0):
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
            case ast.IfExp(choice) if self._is_constant(function, choice, depth):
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
        value = self._look_up(function, test)
        if isinstance(value, Enum):
            return False  # `assert Phase.OPEN` lacks its comparison
        if value is None or isinstance(value, (int, *_COLLECTIONS)):
            return bool(value) == outcome
        if definitions := self._list_definitions(function, test, depth):
            return any(
                self._may_force(scope, expression, depth + 1, outcome=outcome)
                for scope, expression in definitions
            )
        return not callable(value) and self._is_constant(function, test, depth)

    def _is_bare_value(self, function: FunctionType, node: ast.expr) -> bool:
        value = node.value if isinstance(node, ast.Constant) else self._look_up(function, node)
        return isinstance(value, int | str | Enum) and not isinstance(value, bool)

    def _is_unset(self, function: FunctionType, node: ast.expr, depth: int) -> bool:
        """Recognize the constants of `x not in EMPTY` and `x != UNSET`, where `UNSET` is None."""
        values = [self._look_up(function, node)]
        match node:
            case ast.Attribute(ast.Name("self"), name):
                owners = self._list_constant_owners(function)
                values += [getattr(owner, "__dict__", {}).get(name, _UNKNOWN) for owner in owners]
        if any(each is None or (isinstance(each, _COLLECTIONS) and not each) for each in values):
            return True
        definitions = self._list_definitions(function, node, depth)
        return bool(definitions) and all(
            self._is_unset(scope, expression, depth + 1) for scope, expression in definitions
        )

    def _is_constant(self, function: FunctionType, node: ast.AST, depth: int) -> bool:
        """Return whether an expression reads neither the app's state nor a call's arguments."""
        if definitions := self._list_definitions(function, node, depth):
            return all(self._is_constant(scope, value, depth + 1) for scope, value in definitions)
        parts = list(ast.iter_child_nodes(node))
        match node:
            case ast.Call(ast.Name(name)) if name in _DECLARED_PROPERTIES:
                return True
            case ast.Call(ast.Name("getattr"), [owner, ast.Constant(str(name)), *_]):
                return self._is_constant(function, ast.Attribute(owner, name, ast.Load()), depth)
            case ast.BinOp(left, ast.Mult(), right) if any(
                isinstance(factor, int) and factor == 0
                for factor in (self._look_up(function, left), self._look_up(function, right))
            ):
                return True  # such as a fee whose rate is 0
            case ast.Call(ast.Name()):
                parts = [*node.args, *node.keywords]
            case ast.Subscript(ast.Name(name), ast.Slice()) if _is_variadic(function, name):
                return True  # `ignored_code` explains why a decorator's `args[2:]` is empty
            case ast.Lambda():
                return False
            case ast.Name() | ast.Attribute():
                value = self._look_up(function, node)
                if value is not _UNKNOWN:
                    # A method lacks its parentheses, and a global iterator is soon exhausted.
                    is_method = isinstance(value, FunctionType) and value in self._functions
                    return not is_method and not isinstance(value, Iterator | property)
                if isinstance(node, ast.Name):
                    return node.id == "self" and bool(self._list_constant_owners(function))
        return all(self._is_constant(function, part, depth) for part in parts)

    def _list_constant_owners(self, method: FunctionType) -> list[object]:
        """Return the objects such as `LIMITS = Limits(cap=None)` that have this method."""
        return [
            value
            for value in self._code.objects
            if source.get_static_attribute(type(value), method.__name__) is method
        ]

    def _look_up(self, function: FunctionType, node: ast.AST) -> object:
        """Return the value of a global, a closure's variable, or an attribute that is no field."""
        match node:
            case ast.Name(name) if name in function.__code__.co_freevars:
                return source.resolve_name(function, name)
            case ast.Name(name) if name not in _list_local_names(function):
                return function.__globals__.get(name, getattr(builtins, name, _UNKNOWN))
            case ast.Attribute(ast.Name("self" | "cls"), name):
                owner: Any = self._code.named.get(function) or self._code.app
                fields = (re.split(r"\W", field)[0] for field in fields_of(owner))
                if name not in {*fields, *maps_of(owner)}:
                    return inspect.getattr_static(owner, name, _UNKNOWN)
            case ast.Attribute(parent, name):
                return inspect.getattr_static(self._look_up(function, parent), name, _UNKNOWN)
            case ast.Subscript(parent, ast.Constant(key)):
                if type(table := self._look_up(function, parent)) is dict:
                    return table.get(key, _UNKNOWN)
        return _UNKNOWN

    def _list_definitions(
        self, function: FunctionType, node: ast.AST, depth: int
    ) -> list[tuple[FunctionType, ast.expr]]:
        """Return what a local variable is set to, or what an author's function returns."""
        if depth >= _MAX_DEPTH:
            return []
        if isinstance(node, ast.Name):
            values = [(function, value) for value in _iter_assigned_values(function, node.id)]
            if node.id not in _get_parameters(function):
                return values
            arguments = list(self._iter_arguments(function, node.id))
            return arguments and arguments + values
        member = self._look_up(function, node.func if isinstance(node, ast.Call) else node)
        callee = source.unwrap_function(member)
        is_called = isinstance(node, ast.Call) or isinstance(member, property)
        if callee is None or not is_called or callee not in self._functions:
            return []
        returns = (part for part in _walk(callee) if isinstance(part, ast.Return))
        return [(callee, part.value) for part in returns if part.value]

    def _iter_arguments(
        self, helper: FunctionType, name: str
    ) -> Iterator[tuple[FunctionType, ast.expr]]:
        parameters = _get_parameters(helper)
        positions = [parameter for parameter in parameters if parameter not in {"self", "cls"}]
        for caller, call in self._iter_calls(helper):
            arguments = dict(zip(positions, call.args, strict=False))
            arguments |= {keyword.arg or "": keyword.value for keyword in call.keywords}
            if name in arguments:
                yield caller, arguments[name]
            elif parameters[name].default is not inspect.Parameter.empty:
                yield helper, ast.Constant(parameters[name].default)

    def _is_entry_point(self, function: FunctionType) -> bool:
        if function.__name__ not in self._entry_points:
            return False
        member: Any = getattr(self._code.app, function.__name__, None)
        return inspect.unwrap(member) is inspect.unwrap(function)

    def _iter_calls(self, helper: FunctionType) -> Iterator[tuple[FunctionType, ast.Call]]:
        if self._is_entry_point(helper):
            return  # users call it too, with any arguments
        for caller in self._functions:
            for node in _walk(caller):
                match node:
                    case ast.Call(ast.Name(name) | ast.Attribute(attr=name)):
                        if name == helper.__name__ or self._look_up(caller, node.func) is helper:
                            yield caller, node


def _is_ordering(test: ast.expr | None) -> bool:
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return _is_ordering(operand)
        case ast.BoolOp(_, operands):
            return all(map(_is_ordering, operands))
    return isinstance(test, ast.Compare) and all(isinstance(each, _ORDERINGS) for each in test.ops)


def _walk(function: FunctionType) -> Iterator[ast.AST]:
    if tree := source.parse_function(function):
        yield from ast.walk(tree)


def _get_parameters(function: FunctionType) -> dict[str, inspect.Parameter]:
    # A copy has no annotations, which Python 3.14 would evaluate, and no `__wrapped__`.
    bare = FunctionType(function.__code__, {}, None, function.__defaults__, function.__closure__)
    bare.__kwdefaults__ = function.__kwdefaults__
    return dict(inspect.signature(bare).parameters)


def _is_variadic(function: FunctionType, name: str) -> bool:
    parameter = _get_parameters(function).get(name)
    return parameter is not None and parameter.kind is inspect.Parameter.VAR_POSITIONAL


def _list_local_names(function: FunctionType) -> tuple[str, ...]:
    return function.__code__.co_varnames + function.__code__.co_cellvars


def _iter_assigned_values(function: FunctionType, name: str) -> Iterator[ast.expr]:
    for node in _walk(function):
        match node:
            case ast.Assign([target, *_], value) | ast.NamedExpr(target, value):
                pass
            case ast.AnnAssign(target, _, ast.expr() as value) | ast.AugAssign(target, _, value):
                pass
            case ast.For(target, items) | ast.comprehension(target, items):
                value = ast.Subscript(items, ast.Constant(0), ast.Load())
            case _:
                continue
        yield from _iter_unpacked_values(target, value, name)


def _iter_unpacked_values(target: ast.expr, value: ast.expr, name: str) -> Iterator[ast.expr]:
    match target, value:
        case ast.Tuple(targets), ast.Tuple(values) if len(targets) == len(values):
            for pair in zip(targets, values, strict=True):
                yield from _iter_unpacked_values(*pair, name)
        case _:
            variables = (part for part in ast.walk(target) if isinstance(part, ast.Name))
            if any(part.id == name and isinstance(part.ctx, ast.Store) for part in variables):
                yield value
