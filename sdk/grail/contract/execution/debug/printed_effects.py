"""Finds the expressions of debug code that reach a rule of the app, or a write to it.

It reads only source, so it finds a method of a record by its name. If several functions have that
name and only some have an effect, or a function is passed around, it cannot tell.
"""

from __future__ import annotations

import ast
import builtins
import inspect
from collections.abc import Collection, Iterable, Iterator
from dataclasses import is_dataclass
from enum import Flag, auto
from functools import cached_property, partial, reduce
from operator import or_
from types import FunctionType

from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode

_APP_OPERATIONS = frozenset(
    {"pay_in", "pay_out", "leave", "mint", "burn", "buy_shares", "mint_share", "burn_share"}
    | {"open", "close", "give", "emit", "require", "require_signed"}
)
_MUTATING_METHODS = frozenset(
    {"append", "extend", "insert", "pop", "remove", "clear", "add", "discard", "update"}
    | {"setdefault", "popitem", "sort", "reverse"}
)
MUTATING_FUNCTIONS = _APP_OPERATIONS | _MUTATING_METHODS | {"setattr", "next"}
"""The functions and methods of Python and of the SDK that change something, or state a rule."""

_CONSTRUCTORS = "__init__", "__post_init__"
_COMPREHENSIONS = ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp
_CONDITIONAL_NODES = ast.IfExp, ast.BoolOp, *_COMPREHENSIONS


class _Effect(Flag):
    NONE = 0
    RULE = auto()
    WRITE = auto()
    """A change of an object that the function was given."""
    MAYBE_RULE = auto()
    MAYBE_WRITE = auto()

    def weaken(self) -> _Effect:
        """Return the effect of a function that may not be the one that runs."""
        rule = _Effect.MAYBE_RULE if self & (_Effect.RULE | _Effect.MAYBE_RULE) else _Effect.NONE
        return rule | (_Effect.MAYBE_WRITE if self & _WRITES else _Effect.NONE)


_WRITES = _Effect.WRITE | _Effect.MAYBE_WRITE
_SURE = _Effect.RULE | _Effect.WRITE


class EffectFinder:
    """The effects of an app's functions. Those of libraries and of the SDK do not count."""

    def __init__(self, code: AppCode) -> None:
        self._code = code
        self._running: list[ast.AST] = []

    def iter_effects(
        self, function: FunctionType, debug_nodes: Collection[ast.AST]
    ) -> Iterator[tuple[ast.expr, bool]]:
        """Yield the outermost expressions with an effect, each with whether that is sure."""
        pending: list[ast.AST] = [tree] if (tree := source.parse_function(function)) else []
        for node in pending:
            is_debug = node in debug_nodes
            if isinstance(node, ast.expr) and is_debug:
                effect = self._find_printed_effect(function, node)
                if effect:
                    yield node, bool(effect & _SURE)
                if effect & _SURE:
                    continue
            if not (is_debug and isinstance(node, ast.Lambda | ast.GeneratorExp)):
                pending += ast.iter_child_nodes(node)

    def _find_printed_effect(self, function: FunctionType, node: ast.expr) -> _Effect:
        """Return the effect of an expression that can run apart from the print around it."""
        arguments = getattr(node, "args", ()) if isinstance(node, ast.Call) else ()
        has_generator = any(isinstance(argument, ast.GeneratorExp) for argument in arguments)
        is_print = getattr(getattr(node, "func", None), "id", "") == "print"
        is_unpacked = isinstance(node, ast.Starred) and isinstance(node.value, ast.GeneratorExp)
        if isinstance(node, ast.Lambda | ast.GeneratorExp):  # they run only when they are used
            return self._combine(function, ast.walk(node), in_print=True).weaken()
        if isinstance(node, _CONDITIONAL_NODES) or is_unpacked or (has_generator and not is_print):
            return self._combine(function, ast.walk(node), in_print=True) & _SURE
        return self._find_node_effect(function, node, in_print=True)

    def _combine(
        self, function: FunctionType, nodes: Iterable[ast.AST], *, in_print: bool = False
    ) -> _Effect:
        effects = (self._find_node_effect(function, node, in_print=in_print) for node in nodes)
        return reduce(or_, effects, _Effect.NONE)

    def _find_node_effect(
        self, function: FunctionType, node: ast.AST, *, in_print: bool
    ) -> _Effect:
        """Return a node's own effect. In a print, a write to any local variable counts."""
        effect = _Effect.NONE
        targets: list[ast.expr] = []
        match node:
            case ast.Assert() | ast.Raise():
                return _Effect.RULE
            case ast.Attribute(owner, ctx=ast.Store()) | ast.Subscript(
                owner, ctx=ast.Store() | ast.Del()
            ):
                effect = _Effect.WRITE
                targets = [owner]
            case ast.Attribute(owner, _, ast.Load()):
                members = self._list_members(function, node)
                getters = (each for each in members if isinstance(each, property | cached_property))
                effect = self._find_common_effect(list(getters))
                targets = [owner]
            case ast.Call(callee, arguments, keywords):
                inputs = [*arguments, *(keyword.value for keyword in keywords)]
                owners = [callee.value] if isinstance(callee, ast.Attribute) else []
                effect, targets = self._find_call_effect(function, callee, owners, inputs)
                for callback in inputs:  # as in `map(self.check, items)`
                    members = self._list_members(function, callback)
                    functions = [each for each in members if inspect.isroutine(each)]
                    effect |= self._find_common_effect(functions).weaken()
        is_shared = any(_may_be_shared(function, each, in_print=in_print) for each in targets)
        return effect if is_shared else effect & ~_WRITES

    def _find_call_effect(
        self,
        function: FunctionType,
        callee: ast.expr,
        owners: list[ast.expr],
        inputs: list[ast.expr],
    ) -> tuple[_Effect, list[ast.expr]]:
        """Return the effect of a call, and the expressions whose values it may change."""
        name = getattr(callee, "attr", getattr(callee, "id", ""))
        members = self._list_members(function, callee)
        if name == "setattr":
            return _Effect.WRITE, inputs[:1]
        if not members and name in MUTATING_FUNCTIONS and owners:
            return (_Effect.RULE if name.startswith("require") else _Effect.WRITE), owners
        tree = source.parse_function(function)
        for node in ast.walk(tree) if tree and not owners else ():
            if isinstance(node, ast.FunctionDef) and node.name == name and node is not tree:
                effect = self._find_tree_effect(function, node)
                return effect, [ast.Name("self"), *inputs]
        if not members and not owners:  # a variable, an item of a table, or a result of `getattr`
            values = _list_assigned_values(function, name) or [callee]
            return self._find_indirect_effect(function, values), [callee, *values, *inputs]
        return self._find_common_effect(members), [*owners, *inputs]

    def _find_indirect_effect(self, function: FunctionType, values: list[ast.expr]) -> _Effect:
        """Return the possible effect of calling what these expressions give."""
        nodes = [node for value in values for node in ast.walk(value)]
        members = [member for node in nodes for member in self._list_members(function, node)]
        for table in (each for each in members[:] if isinstance(each, dict | list | tuple)):
            members += table.values() if isinstance(table, dict) else table
        if any(member is getattr for member in members):
            members += (each for each in self._code.functions if not _is_entry_point(each))
        effects = map(self._find_member_effect, members)
        return reduce(or_, effects, self._combine(function, nodes)).weaken()

    def _find_common_effect(self, members: Iterable[object]) -> _Effect:
        """Return the effect of running one of these, where it is unknown which."""
        effects = list(map(self._find_member_effect, members)) or [_Effect.NONE]
        if all(effect & _SURE for effect in effects):
            return reduce(or_, effects)
        return reduce(or_, effects).weaken()

    def _find_member_effect(self, member: object) -> _Effect:
        if isinstance(member, type):  # a constructor writes only to its new object
            constructors = (inspect.getattr_static(member, name, None) for name in _CONSTRUCTORS)
            return reduce(or_, map(self._find_member_effect, constructors)) & ~_WRITES
        function = source.unwrap_function(
            getattr(member, "func", member) if _is_wrapper(member) else member
        )
        wrapped = getattr(function or member, "__dict__", {}).get("__wrapped__")
        effect = _Effect.NONE if wrapped is None else self._find_member_effect(wrapped)
        if function is None or function not in self._code.functions:
            return effect
        if (tree := source.parse_function(function)) is None:
            has_raise = "RAISE_VARARGS" in summarize_bytecode(function.__code__).opnames
            return effect | (_Effect.RULE if has_raise else _Effect.NONE)
        effect |= self._find_tree_effect(function, tree)
        if effect & _Effect.WRITE and function in self._helper_methods:
            return effect & ~_Effect.WRITE | _Effect.MAYBE_WRITE  # it may wrap the app, or not
        return effect

    def _find_tree_effect(self, function: FunctionType, tree: source.FunctionNode) -> _Effect:
        if tree in self._running:
            return _Effect.NONE
        self._running.append(tree)
        body = tree.body if isinstance(tree.body, list) else [tree.body]
        effect = self._combine(function, (node for part in body for node in ast.walk(part)))
        self._running.pop()
        return effect

    @cached_property
    def _classes(self) -> list[type]:
        modules = source.find_defining_modules(self._code.classes)
        classes = (each for each in self._code.objects if isinstance(each, type))
        others = {*self._code.other_apps, *self._code.app.__mro__[1:]}
        return [
            each
            for each in classes
            if source.is_user_module(each.__module__, modules) and each not in others
        ]

    @cached_property
    def _helper_methods(self) -> set[FunctionType | None]:
        """The methods of the classes whose objects an app cannot store."""
        storable = (
            each
            for each in self._classes
            if each in self._code.classes or is_dataclass(each) or issubclass(each, tuple)
        )
        bases = {base for each in storable for base in each.__mro__}
        others = (each for each in self._classes if each not in bases)
        return {source.unwrap_function(member) for each in others for member in vars(each).values()}

    def _list_members(self, function: FunctionType, node: ast.AST) -> list[object]:
        """Return what a name or an attribute may stand for. A local variable gives nothing."""
        match node:
            case ast.Name(name) if name not in _list_variables(function):
                value = source.resolve_name(function, name)
                return [getattr(builtins, name, None) if value is None else value]
            case ast.Attribute(ast.Name("self"), name) if self._code.named.get(function):
                return [inspect.getattr_static(self._code.named[function], name, None)]
            case ast.Attribute(ast.Call(ast.Name("super")), name):
                owner_class = source.resolve_name(function, "__class__")
                mros = (each.__mro__ for each in self._classes if owner_class in each.__mro__)
                bases = (base for mro in mros for base in mro[mro.index(owner_class) + 1 :])
                return [vars(base)[name] for base in bases if name in vars(base)][:1]
            case ast.Attribute(ast.Constant() | ast.JoinedStr()):
                return [None]
            case ast.Attribute(owner, name):
                if not _is_variable(function, owner) and (
                    owners := self._list_members(function, owner)
                ):
                    return [inspect.getattr_static(each, name, None) for each in owners]
                # Only a variable can be the app itself: `self.pool.quote` is another app's.
                classes = (
                    each
                    for each in self._classes
                    if each is not self._code.app or isinstance(owner, ast.Name)
                )
                members = (inspect.getattr_static(each, name, None) for each in classes)
                return [member for member in members if member is not None]
        return []


def _is_wrapper(member: object) -> bool:
    return isinstance(member, cached_property | partial)


def _is_entry_point(function: FunctionType) -> bool:
    return is_action(function) or function.__name__ in source.APP_HOOKS


def _list_variables(function: FunctionType) -> set[str]:
    codes = source.iter_code_objects(function.__code__)
    return {name for code in codes for name in (*code.co_varnames, *code.co_cellvars)}


def _is_variable(function: FunctionType, node: ast.expr) -> bool:
    """Return whether an expression begins with a parameter or a local variable."""
    return getattr(_get_root(node), "id", "") in _list_variables(function)


def _get_root(node: ast.expr) -> ast.expr:
    """Return the `a` of `a.b[c].get(d)`."""
    match node:
        case ast.Call(ast.Attribute(_, "copy" | "_replace")):
            return node
        case ast.Attribute(inner) | ast.Subscript(inner) | ast.Starred(inner):
            return _get_root(inner)
        case ast.Call(ast.Attribute(inner)) | ast.Call(ast.Name(_), [inner, *_]) if _is_view(node):
            return _get_root(inner)
    return node


def _is_view(call: ast.Call) -> bool:
    """Return whether a call may give a part of its object or of its first argument."""
    return getattr(call.func, "id", "getattr") in {"getattr", "enumerate", "zip", "reversed"}


def _list_assigned_values(function: FunctionType, name: str) -> list[ast.expr]:
    values = []
    for node in ast.walk(tree) if (tree := source.parse_function(function)) else ():
        match node:
            case (
                ast.Assign([target, *_], value)
                | ast.AnnAssign(target, _, ast.expr() as value)
                | ast.NamedExpr(target, value)
                | ast.For(target, value)
                | ast.comprehension(target, value)
            ):
                names = (part for part in ast.walk(target) if isinstance(part, ast.Name))
                if any(each.id == name and isinstance(each.ctx, ast.Store) for each in names):
                    values += value.elts if isinstance(value, ast.Tuple) else [value]
    return values


def _may_be_shared(function: FunctionType, node: ast.expr, *, in_print: bool) -> bool:
    """Return whether an object may come from the function's caller, and so be the app's."""
    pending = [node]
    seen = set[str]()
    for root in map(_get_root, pending):
        match root:
            case ast.Call(ast.Name("super")):
                return True
            case ast.IfExp(_, first, second):
                pending += first, second
            case ast.Name(name) if name in _list_variables(function) and name not in seen:
                seen.add(name)
                values = _list_assigned_values(function, name)
                if in_print or not values:
                    return True
                pending += values
    return False
