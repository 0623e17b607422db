"""Decides whether `strategies: list[Strategy] = [...] * 2` declares app fields or app values.

An app value offers only its token and the actions of its interfaces. The items are app fields if a
method uses any other member of one. That would be an error for a value, so a class that works with
values keeps them, and keeps its id. For that reason the search follows only certain uses.
"""

from __future__ import annotations

import ast
import inspect
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from types import FunctionType

from grail.contract.datatypes.declarations.app_values import AppId, has_interface
from grail.contract.datatypes.declarations.methods import get_parameter_names
from grail.contract.reflection import source


def needs_app_fields(
    app: type, name: str, item_class: type, functions: Iterable[FunctionType]
) -> bool:
    """Return whether a method uses a member of an item of the list `name` that a value lacks."""
    value_members = {"token", "own_token", *dir(AppId)} - {"read"}
    for base in item_class.__mro__:
        if has_interface(base) and not hasattr(base, "_grail_as_owner"):
            value_members.update(dir(base))
    methods = {
        inspect.unwrap(function)
        for base in app.__mro__
        for member in vars(base).values()
        if not isinstance(member, staticmethod | classmethod)
        and (function := source.unwrap_function(member))
    }
    search = _ItemSearch(app, name)
    for function in methods.intersection(functions):
        search.visit_method(function, frozenset())
    return not search.members <= value_members


class _ItemSearch:
    """Collects the `members` that methods read from the items of one list field."""

    def __init__(self, app: type, name: str) -> None:
        self._app = app
        self._name = name
        self._visited: set[tuple[FunctionType, frozenset[str]]] = set()
        self.members: set[str] = set()

    def visit_method(self, method: FunctionType, item_parameters: frozenset[str]) -> None:
        """Search a method, and the methods to which it passes an item."""
        tree = source.parse_function(method)
        if (
            tree is None
            or not get_parameter_names(method)
            or (method, item_parameters) in self._visited
        ):
            return
        self._visited.add((method, item_parameters))
        self_name = get_parameter_names(method)[0]
        items = _ItemExpressions(tree, f"{self_name}.{self._name}", item_parameters)
        for node in _walk_without_prints(tree):
            match node:
                case ast.Attribute(value, member) if items.is_item(value):
                    self.members.add(member)
                case ast.Call(ast.Attribute(ast.Name(owner), helper)) if owner == self_name:
                    self._visit_call(helper, node, items)

    def _visit_call(self, name: str, call: ast.Call, items: _ItemExpressions) -> None:
        helper = inspect.getattr_static(self._app, name, None)
        if not isinstance(helper, FunctionType) or _has_star(call.args):
            return
        arguments = dict(zip(get_parameter_names(helper)[1:], call.args, strict=False))
        arguments |= {keyword.arg: keyword.value for keyword in call.keywords if keyword.arg}
        passed = frozenset(key for key, value in arguments.items() if items.is_item(value))
        if passed:
            self.visit_method(inspect.unwrap(helper), passed)


class _ItemExpressions:
    """Knows which expressions of one method are always an item of the list."""

    def __init__(self, tree: ast.AST, list_text: str, item_parameters: Collection[str]) -> None:
        self._list_text = list_text
        self._variables: set[str] = set()
        bindings = Counter[str]()
        item_bindings = Counter(item_parameters)
        for node in ast.walk(tree):
            match node:
                case ast.Name(name, ast.Store()) | ast.arg(name) | ast.MatchAs(_, str(name)):
                    bindings[name] += 1
                case ast.For(target, iterable) | ast.comprehension(target, iterable):
                    item_bindings.update(self._find_loop_variables(target, iterable))
                case (
                    ast.Assign([target], value)
                    | ast.NamedExpr(target, value)
                    | ast.AnnAssign(target, _, ast.expr() as value)
                ):
                    item_bindings.update(self._find_assigned_variables(target, value))
        self._variables = {name for name, count in item_bindings.items() if count == bindings[name]}

    def is_item(self, node: ast.expr) -> bool:
        match node:
            case ast.Name(name):
                return name in self._variables
            case ast.Subscript(value, index):
                return not isinstance(index, ast.Slice) and self._is_list(value)
        return False

    def _is_list(self, node: ast.expr) -> bool:
        match node:
            case ast.Subscript(inner, ast.Slice()):
                return self._is_list(inner)
            case ast.Call(ast.Name("reversed" | "list" | "tuple"), [inner]):
                return self._is_list(inner)
        return isinstance(node, ast.Attribute) and ast.unparse(node) == self._list_text

    def _find_loop_variables(self, target: ast.expr, iterable: ast.expr) -> Iterator[str]:
        match target, iterable:
            case ast.Name(name), _ if self._is_list(iterable):
                yield name
            case ast.Tuple([_, inner_target]), ast.Call(ast.Name("enumerate"), [inner, *_]):
                yield from self._find_loop_variables(inner_target, inner)
            case ast.Tuple(targets), ast.Call(ast.Name("zip"), iterables):
                for pair in _pair_up(targets, iterables):
                    yield from self._find_loop_variables(*pair)

    def _find_assigned_variables(self, target: ast.expr, value: ast.expr) -> Iterator[str]:
        match target, value:
            case ast.Name(name), _ if self.is_item(value):
                yield name
            case ast.Tuple(targets), ast.Tuple(values):
                for pair in _pair_up(targets, values):
                    yield from self._find_assigned_variables(*pair)
            case ((ast.Tuple(targets) | ast.List(targets)), _) if self._is_list(value):
                yield from (node.id for node in targets if isinstance(node, ast.Name))


def _has_star(nodes: Iterable[ast.expr]) -> bool:
    return any(isinstance(node, ast.Starred) for node in nodes)


def _pair_up(targets: list[ast.expr], values: list[ast.expr]) -> list[tuple[ast.expr, ast.expr]]:
    return [] if _has_star(targets + values) else list(zip(targets, values, strict=False))


def _walk_without_prints(node: ast.AST) -> Iterator[ast.AST]:
    """As `ast.walk`. What `print` computes is no part of an app, so it must not change its id."""
    match node:
        case ast.Call(ast.Name("print")):
            return
    yield node
    for child in ast.iter_child_nodes(node):
        yield from _walk_without_prints(child)
