"""Finds in an app's source what a name stands for, and who calls a function. No app code runs."""

from __future__ import annotations

import ast
import builtins
import inspect
import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from types import FunctionType
from typing import Any

from grail.contract.app_class.utxo_classes import get_fields, get_maps
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.type_hints import resolve_type_hints
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.reflection import source
from grail.contract.reflection.source_match import FunctionNode

UNKNOWN = object()

_DECLARED_PROPERTIES = frozenset({"len", "isinstance", "type", "hasattr", "callable"})
"""If a call of these has one result, that follows from a declared type or length."""

_MAY_BE_NONE = r"\b(None|NoneType|Optional|Any)\b"

MAX_DEPTH = 6
"""How many variables and calls are followed. This also ends a recursion."""


class SourceIndex:
    """The source of the functions that an app's calls may run."""

    def __init__(
        self, code: AppCode, functions: Sequence[FunctionType], entry_points: Collection[str] = ()
    ) -> None:
        self._code = code
        self.functions = functions
        self._entry_points = entry_points

    def is_constant(self, function: FunctionType, node: ast.AST, depth: int = 0) -> bool:
        """Return whether an expression reads neither the app's state nor a call's arguments."""
        if definitions := self.list_definitions(function, node, depth):
            return all(self.is_constant(scope, value, depth + 1) for scope, value in definitions)
        parts = list(ast.iter_child_nodes(node))
        match node:
            case ast.Call(ast.Name(name)) if name in _DECLARED_PROPERTIES:
                return True
            case ast.Call(ast.Name("getattr"), [owner, ast.Constant(str(name)), *_]):
                return self.is_constant(function, ast.Attribute(owner, name, ast.Load()), depth)
            case ast.Call(ast.Name()):
                parts = [*node.args, *node.keywords]
            case ast.Lambda():
                return False
            case ast.Name() | ast.Attribute():
                value = self.look_up(function, node)
                if value is not UNKNOWN:
                    # A method lacks its parentheses, and a global iterator is soon exhausted.
                    is_method = isinstance(value, FunctionType) and value in self.functions
                    return not is_method and not isinstance(value, Iterator | property)
                if isinstance(node, ast.Name):
                    return node.id == "self" and bool(self.list_constant_owners(function))
        return all(self.is_constant(function, part, depth) for part in parts)

    def may_be_none(self, function: FunctionType, node: ast.expr, depth: int = 0) -> bool:
        """Return False only if the source shows that neither a value nor its items are None."""
        hints: list[object] = []
        match node:
            case ast.Constant(value):
                return value is None
            case ast.BinOp() | ast.Compare() | ast.UnaryOp():
                return False
            case ast.Subscript(inner) | ast.NamedExpr(_, inner):
                return self.may_be_none(function, inner, depth)
            case ast.Attribute(_, name):
                hints = self._hints_by_field.get(name, [])
                if not hints and isinstance(self.look_up(function, node), FunctionType):
                    return False
            case ast.Name(name):
                hints = list(_iter_variable_hints(function, name))
            case ast.Call(callee):
                helper = source.unwrap_function(self.look_up(function, callee))
                last = getattr(helper and source.parse_function(helper), "body", None)
                if not isinstance(last, list) or not isinstance(last[-1], ast.Return):
                    return True
                if re.search(_MAY_BE_NONE, str(_resolve_hints(helper).get("return", ""))):
                    return True
        if hints:
            return any(re.search(_MAY_BE_NONE, str(hint)) for hint in hints)
        definitions = self.list_definitions(function, node, depth)
        return not definitions or any(
            self.may_be_none(scope, value, depth + 1) for scope, value in definitions
        )

    @cached_property
    def _hints_by_field(self) -> dict[str, list[object]]:
        hints = defaultdict[str, list[object]](list)
        for owner in (each for each in self._code.objects if isinstance(each, type)):
            for name, hint in _resolve_hints(owner).items():
                hints[name].append(
                    None if inspect.getattr_static(owner, name, "") is None else hint
                )
        return hints

    def is_helper_parameter(self, function: FunctionType, node: ast.expr, depth: int = 0) -> bool:
        """Return whether a node names a value that other code passes to a helper or a closure."""
        if not isinstance(node, ast.Name):
            return False
        owners = [each for each in walk_source(function) if isinstance(each, FunctionNode)]
        helpers = owners[1:] if self.is_entry_point(function) else owners
        parts = (part for helper in helpers for part in ast.walk(helper.args))
        aliased = _iter_assigned_values(function, node.id) if depth < MAX_DEPTH else ()
        return any(isinstance(part, ast.arg) and part.arg == node.id for part in parts) or any(
            self.is_helper_parameter(function, value, depth + 1) for value in aliased
        )

    def calls_own_require(self, call: ast.Call) -> bool:
        """Return whether this `x.require(..)` may be the author's, and so take other arguments."""
        names = {function.__name__ for function in self._code.functions}
        return getattr(call.func, "attr", "") == "require" and "require" in names

    def list_constant_owners(self, method: FunctionType) -> list[object]:
        """Return the objects such as `LIMITS = Limits(cap=None)` that have this method."""
        return [
            value
            for value in self._code.objects
            if source.get_static_attribute(type(value), method.__name__) is method
        ]

    def look_up(self, function: FunctionType, node: ast.AST) -> object:
        """Return the value of a global, a closure's variable, or an attribute that is no field."""
        match node:
            case ast.Constant(value):
                return value
            case ast.Name(name) if name in function.__code__.co_freevars:
                return source.resolve_name(function, name)
            case ast.Name(name) if name not in _list_local_names(function):
                return function.__globals__.get(name, getattr(builtins, name, UNKNOWN))
            case ast.Attribute(ast.Name("self" | "cls"), name):
                owner: Any = self._code.named.get(function) or self._code.app
                fields = (re.split(r"\W", field)[0] for field in get_fields(owner))
                if name not in {*fields, *get_maps(owner)}:
                    return inspect.getattr_static(owner, name, UNKNOWN)
            case ast.Attribute(parent, name):
                return inspect.getattr_static(self.look_up(function, parent), name, UNKNOWN)
            case ast.Subscript(parent, ast.Constant(key)):
                if type(table := self.look_up(function, parent)) is dict:
                    return table.get(key, UNKNOWN)
        return UNKNOWN

    def list_definitions(
        self, function: FunctionType, node: ast.AST, depth: int
    ) -> list[tuple[FunctionType, ast.expr]]:
        """Return what a local variable is set to, or what an author's function returns."""
        if depth >= MAX_DEPTH:
            return []
        if isinstance(node, ast.Name):
            values = [(function, value) for value in _iter_assigned_values(function, node.id)]
            if node.id not in _get_parameters(function):
                return values
            arguments = list(self._iter_arguments(function, node.id))
            return arguments and arguments + values
        member = self.look_up(function, node.func if isinstance(node, ast.Call) else node)
        callee = source.unwrap_function(member)
        is_called = isinstance(node, ast.Call) or isinstance(member, property)
        if callee is None or not is_called or callee not in self.functions:
            return []
        returns = (part for part in walk_source(callee) if isinstance(part, ast.Return))
        return [(callee, part.value or ast.Constant(None)) for part in returns]

    def is_entry_point(self, function: FunctionType) -> bool:
        """Return whether users call this function, as an action or a view."""
        if function.__name__ not in self._entry_points:
            return False
        member: Any = getattr(self._code.app, function.__name__, None)
        return inspect.unwrap(member) is inspect.unwrap(function)

    def iter_calls(self, helper: FunctionType) -> Iterator[tuple[FunctionType, ast.Call]]:
        """Yield each call of a helper, with the function that makes it."""
        if self.is_entry_point(helper):
            return  # users call it too, with any arguments
        for caller in self.functions:
            for node in walk_source(caller):
                match node:
                    case ast.Call(ast.Name(name) | ast.Attribute(attr=name)):
                        if name == helper.__name__ or self.look_up(caller, node.func) is helper:
                            yield caller, node

    def _iter_arguments(
        self, helper: FunctionType, name: str
    ) -> Iterator[tuple[FunctionType, ast.expr]]:
        parameters = _get_parameters(helper)
        positions = [parameter for parameter in parameters if parameter not in {"self", "cls"}]
        for caller, call in self.iter_calls(helper):
            arguments = dict(zip(positions, call.args, strict=False))
            arguments |= {keyword.arg or "": keyword.value for keyword in call.keywords}
            if name in arguments:
                yield caller, arguments[name]
            elif parameters[name].default is not inspect.Parameter.empty:
                yield helper, ast.Constant(parameters[name].default)


def walk_source(function: FunctionType) -> Iterator[ast.AST]:
    """Yield the nodes of a function's source, if it has one."""
    if tree := source.parse_function(function):
        yield from ast.walk(tree)


def _resolve_hints(annotated: object) -> dict[str, object]:
    try:
        return resolve_type_hints(annotated)
    except Exception:  # noqa: BLE001 -- only type checkers may know a helper's annotations
        return dict.fromkeys(get_own_annotations(annotated), Any)


def _iter_variable_hints(function: FunctionType, name: str) -> Iterator[object]:
    """Yield a parameter's type, and None if a default or a local's annotation has that."""
    if (hint := _resolve_hints(function).get(name)) is not None:
        yield hint
        if getattr(_get_parameters(function).get(name), "default", "") is None:
            yield None
    for node in walk_source(function):
        match node:
            case ast.AnnAssign(ast.Name(target), annotation) if target == name:
                if re.search(_MAY_BE_NONE, ast.unparse(annotation)):
                    yield None


def _get_parameters(function: FunctionType) -> dict[str, inspect.Parameter]:
    # A copy has no annotations, which Python 3.14 would evaluate, and no `__wrapped__`.
    bare = FunctionType(function.__code__, {}, None, function.__defaults__, function.__closure__)
    bare.__kwdefaults__ = function.__kwdefaults__
    return dict(inspect.signature(bare).parameters)


def _list_local_names(function: FunctionType) -> tuple[str, ...]:
    return function.__code__.co_varnames + function.__code__.co_cellvars


def _iter_assigned_values(function: FunctionType, name: str) -> Iterator[ast.expr]:
    for node in walk_source(function):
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
