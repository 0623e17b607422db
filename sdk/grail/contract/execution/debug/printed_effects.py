"""Finds the expressions of debug code that reach a rule of the app, or a write to it.

It reads only source. Where that does not show a value's class, it finds a method by its name. If
several classes have that name and only some have an effect, or a function is passed around, it
cannot tell.
"""

from __future__ import annotations

import ast
import builtins
import dataclasses
import inspect
from collections.abc import Callable, Collection, Iterable, Iterator
from enum import Flag, auto
from functools import cached_property, partial, reduce
from operator import or_
from types import FunctionType, MethodType, ModuleType

from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.execution.debug import option_checks, value_classes
from grail.contract.reflection import source
from grail.contract.reflection.instructions import iter_code_objects, summarize_bytecode
from grail.contract.reflection.source_match import FunctionNode

_APP_OPERATIONS = frozenset(
    {"pay_in", "pay_out", "leave", "mint", "burn", "buy_shares", "mint_share", "burn_share"}
    | {"open", "close", "give", "emit", "require", "require_signed"}
)
MUTATING_METHODS = frozenset(
    {"append", "extend", "insert", "pop", "remove", "clear", "add", "discard", "update"}
    | {"setdefault", "popitem", "sort", "reverse"}
)
MUTATING_FUNCTIONS = _APP_OPERATIONS | MUTATING_METHODS | {"setattr", "next"}
"""The functions and methods of Python and of the SDK that change something, or state a rule."""

_CONSTRUCTORS = "__init__", "__post_init__"
_EXHAUSTING_FUNCTIONS = frozenset(
    {"dict", "join", "list", "max", "min", "set", "sorted", "sum", "tuple"}
)

Comprehension = ast.ListComp | ast.SetComp | ast.DictComp | ast.GeneratorExp


@dataclasses.dataclass(frozen=True)
class _Parameters:
    """What a call tells about the parameters of its helper."""

    options: frozenset[str] = frozenset()
    """Those that hold a constant."""
    foreign: frozenset[str] = frozenset()
    """Those that get a value of Python or of the SDK, such as a number."""


_UNKNOWN = _Parameters()
_Binder = Callable[[object], _Parameters]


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

    def __init__(self, code: AppCode, dropped: Collection[ast.AST] = ()) -> None:
        """The nodes in `dropped` count as free of effects."""
        self._code = code
        self._dropped = dropped
        self._running: list[tuple[ast.AST, _Parameters]] = []
        """The functions that are being read, each with what its call tells."""

    def iter_effects(
        self, function: FunctionType, debug_nodes: Collection[ast.AST]
    ) -> Iterator[tuple[ast.expr, bool]]:
        """Yield the outermost expressions with an effect, each with whether that is sure.

        What decides whether a sure effect happens, or how often, counts as one too.
        """
        pending: list[ast.AST] = [tree] if (tree := source.parse_function(function)) else []
        exhausted = set[ast.AST]()
        for node in pending:
            parts = list(ast.iter_child_nodes(node))
            if isinstance(node, ast.expr) and node in debug_nodes:
                exhausted.update(parts if _exhausts_generators(node) else ())
                if isinstance(node, ast.Lambda | ast.GeneratorExp) and node not in exhausted:
                    if self._combine(function, ast.walk(node), in_print=True):
                        yield node, False  # it runs only when it is used
                    continue
                conditions, results = split_conditional(
                    node, lambda operand: self._has_sure_effect(function, [operand])
                )
                if conditions and self._has_sure_effect(function, [*conditions[1:], *results]):
                    yield from ((condition, True) for condition in conditions)
                    parts = [*results]
                elif effect := self._find_printed_effect(function, node):
                    yield node, bool(effect & _SURE)
                    parts = [] if effect & _SURE else parts
            pending += parts

    def _has_sure_effect(self, function: FunctionType, parts: Iterable[ast.expr]) -> bool:
        nodes = (node for part in parts for node in ast.walk(part))
        return bool(self._combine(function, nodes, in_print=True) & _SURE)

    def _find_printed_effect(self, function: FunctionType, node: ast.expr) -> _Effect:
        """Return the effect of an expression that can run apart from the print around it."""
        optional_parts: list[ast.expr] = []
        match node:
            case ast.Compare(_, _, [_, *optional_parts]):
                pass
            case ast.Call(ast.Name("all" | "any" | "next"), [ast.GeneratorExp() as items, *_]):
                optional_parts = [items]
            case ast.Name(name, ast.Load()):  # an iterator does its work in the print
                values = value_classes.list_plain_values(function, name)
                lazy = (each for each in values if self._is_lazy(function, each))
                nodes = (part for each in lazy for part in ast.walk(each))
                return self._combine(function, nodes, in_print=True).weaken()
        if self._has_sure_effect(function, optional_parts):
            return _Effect.RULE  # only the whole expression knows whether they run
        effect = self.find_node_effect(function, node, in_print=True)
        return effect.weaken() if self._is_lazy(function, node) else effect

    def _is_lazy(self, function: FunctionType, node: ast.expr) -> bool:
        callees = self.list_members(function, node.func) if isinstance(node, ast.Call) else []
        return isinstance(node, ast.GeneratorExp) or any(
            each is map
            or each is filter
            or inspect.isgeneratorfunction(source.unwrap_function(each))
            for each in callees
        )

    def _combine(
        self, function: FunctionType, nodes: Iterable[ast.AST], *, in_print: bool = False
    ) -> _Effect:
        effects = (self.find_node_effect(function, node, in_print=in_print) for node in nodes)
        return reduce(or_, effects, _Effect.NONE)

    def may_write(self, function: FunctionType, node: ast.AST) -> bool:
        """Return whether a node itself may change the app, or pay."""
        return bool(self.find_node_effect(function, node, in_print=False) & _WRITES)

    def find_node_effect(self, function: FunctionType, node: ast.AST, *, in_print: bool) -> _Effect:
        """Return a node's own effect. In a print, a write to any local variable counts."""
        effect = _Effect.NONE
        targets: list[ast.expr] = []
        match node:
            case _ if node in self._dropped:
                return effect
            case ast.Assert() | ast.Raise():
                return _Effect.RULE
            case ast.Attribute(owner, ctx=ast.Store()) | ast.Subscript(
                owner, ctx=ast.Store() | ast.Del()
            ):
                effect = _Effect.WRITE
                targets = [owner]
            case ast.Attribute(owner, _, ast.Load()):
                members = self.list_members(function, node)
                getters = (each if _is_getter(each) else None for each in members)
                effect = self._find_common_effect(getters)
                targets = [owner]
            case ast.Call(callee, arguments, keywords):
                inputs = [*arguments, *(keyword.value for keyword in keywords)]
                owners = [callee.value] if isinstance(callee, ast.Attribute) else []
                effect, targets = self._find_call_effect(function, node, owners, inputs)
                for callback in inputs:  # as in `map(self.check, items)`
                    members = self.list_members(function, callback)
                    functions = [each for each in members if inspect.isroutine(each)]
                    effect |= self._find_common_effect(functions).weaken()
        for method in value_classes.iter_operator_methods(node):
            effect |= self._find_common_effect(self.list_members(function, method))
            targets.append(method.value)
        for method in value_classes.iter_possible_methods(node):
            effect |= self._find_common_effect(self.list_members(function, method)).weaken()
            targets.append(method.value)
        if not effect & _WRITES:
            return effect
        is_shared = any(self._may_be_shared(function, each, in_print=in_print) for each in targets)
        return effect if is_shared else effect & ~_WRITES

    def _find_call_effect(
        self,
        function: FunctionType,
        call: ast.Call,
        owners: list[ast.expr],
        inputs: list[ast.expr],
    ) -> tuple[_Effect, list[ast.expr]]:
        """Return the effect of a call, and the expressions whose values it may change."""
        callee = call.func
        name = _get_name(callee)
        members = self.list_members(function, callee)
        if inputs and any(each is dataclasses.replace for each in members):
            hooks = self.list_members(function, ast.Attribute(inputs[0], "__post_init__"))
            is_known = self._find_value_class(function, inputs[0]) is not None
            effect = self._find_common_effect(hooks)
            return (effect if is_known else effect.weaken()), []
        if name == "setattr":
            return _Effect.WRITE, inputs[:1]
        if not any(map(callable, members)) and name in MUTATING_FUNCTIONS and owners:
            return (_Effect.RULE if name.startswith("require") else _Effect.WRITE), owners
        tree = source.parse_function(function)
        for node in ast.walk(tree) if tree and not owners else ():
            if isinstance(node, ast.FunctionDef) and node.name == name and node is not tree:
                effect = self._find_tree_effect(function, node)
                return effect, [ast.Name("self"), *inputs]
        if not members and not owners:  # a variable, an item of a table, or a result of `getattr`
            values = _list_assigned_values(function, name) or [callee]
            values += _list_defaults(function, name)
            methods = self.list_members(function, ast.Attribute(callee, "__call__"))
            effect = self._find_common_effect(methods).weaken()
            effect |= self._find_indirect_effect(function, values)
            return effect, [callee, *values, *inputs]
        bind = partial(self._bind_parameters, function, call)
        return self._find_common_effect(members, bind), [*owners, *inputs]

    def _bind_parameters(self, caller: FunctionType, call: ast.Call, member: object) -> _Parameters:
        helper = source.unwrap_function(member)
        if helper is None or (tree := source.parse_function(helper)) is None:
            return _UNKNOWN
        is_bound = isinstance(member, classmethod | MethodType)
        if member is helper and isinstance(call.func, ast.Attribute):
            owner = call.func.value
            values = value_classes.list_plain_values(caller, getattr(owner, "id", "")) or [owner]
            owners = (each for value in values for each in self.list_members(caller, value))
            is_bound = not any(isinstance(each, type | ModuleType) for each in owners)
        arguments = option_checks.map_arguments(helper, call, is_bound=is_bound).items()
        constant = (name for name, each in arguments if not each or self._is_constant(caller, each))
        foreign = (
            name
            for name, each in arguments
            if each and self._find_value_class(caller, each) is value_classes.Foreign
        )
        options = frozenset(constant) - option_checks.list_assigned_names(tree)
        return _Parameters(options, frozenset(foreign))

    def _get_parameters(self, function: FunctionType) -> _Parameters:
        tree = source.parse_function(function)
        return dict(self._running).get(tree, _UNKNOWN) if tree else _UNKNOWN

    def _is_constant(self, function: FunctionType, argument: ast.expr) -> bool:
        """Return whether an argument has only literals, globals and the function's own options."""
        values = getattr(argument, "value", None), *self.list_members(function, argument)
        if any(isinstance(each, bool) for each in values):
            return False  # a flag such as `allow_debt=False` may switch a rule on
        variables = list_variables(function) - self._get_parameters(function).options
        return not any(
            isinstance(node, ast.Call) or (isinstance(node, ast.Name) and node.id in variables)
            for node in ast.walk(argument)
        )

    def _find_indirect_effect(self, function: FunctionType, values: list[ast.expr]) -> _Effect:
        """Return the possible effect of calling what these expressions give."""
        nodes = [node for value in values for node in ast.walk(value)]
        members = [member for node in nodes for member in self.list_members(function, node)]
        for table in (each for each in members[:] if isinstance(each, dict | list | tuple)):
            members += table.values() if isinstance(table, dict) else table
        if any(member is getattr for member in members):
            members += (each for each in self._code.functions if not _is_entry_point(each))
        effects = map(self.find_member_effect, members)
        return reduce(or_, effects, self._combine(function, nodes)).weaken()

    def _find_common_effect(
        self, members: Iterable[object], bind: _Binder | None = None
    ) -> _Effect:
        """Return the effect of running one of these, where it is unknown which."""
        effects = [self.find_member_effect(each, bind) for each in members]
        combined = reduce(or_, effects, _Effect.NONE)
        return combined if all(effect & _SURE for effect in effects) else combined.weaken()

    def find_member_effect(self, member: object, bind: _Binder | None = None) -> _Effect:
        """Return the effect of running a function, a property or a constructor."""
        if isinstance(member, type):  # a constructor writes only to its new object
            constructors = (inspect.getattr_static(member, name, None) for name in _CONSTRUCTORS)
            return reduce(or_, map(self.find_member_effect, constructors)) & ~_WRITES
        function = source.unwrap_function(
            getattr(member, "func", member) if _is_wrapper(member) else member
        )
        wrapped = getattr(function or member, "__dict__", {}).get("__wrapped__")
        effect = _Effect.NONE if wrapped is None else self.find_member_effect(wrapped)
        if function is None or not self._is_app_function(function):
            return effect
        if (tree := source.parse_function(function)) is None:
            has_raise = "RAISE_VARARGS" in summarize_bytecode(function.__code__).opnames
            return effect | (_Effect.RULE if has_raise else _Effect.NONE)
        effect |= self._find_tree_effect(function, tree, bind(member) if bind else _UNKNOWN)
        if effect & _Effect.WRITE and function in self._helper_methods:
            return effect & ~_Effect.WRITE | _Effect.MAYBE_WRITE  # it may wrap the app, or not
        return effect

    def _is_app_function(self, function: FunctionType) -> bool:
        # No call runs `__str__`, but a print does.
        is_special = function.__name__.startswith("__") and not source.is_generated(function)
        return function in (self._code.reachable if is_special else self._code.functions)

    def _find_tree_effect(
        self,
        function: FunctionType,
        tree: FunctionNode,
        parameters: _Parameters = _UNKNOWN,
    ) -> _Effect:
        if (tree, parameters) in self._running:
            return _Effect.NONE
        self._running.append((tree, parameters))
        checks = option_checks.iter_option_checks(
            tree, parameters.options, list_variables(function)
        )
        skipped = {node for check in checks for node in ast.walk(check)}
        body = tree.body if isinstance(tree.body, list) else [tree.body]
        nodes = (node for part in body for node in ast.walk(part) if node not in skipped)
        effect = self._combine(function, nodes)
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
            if each in self._code.classes
            or dataclasses.is_dataclass(each)
            or issubclass(each, tuple)
        )
        bases = {base for each in storable for base in each.__mro__}
        others = (each for each in self._classes if each not in bases)
        return {source.unwrap_function(member) for each in others for member in vars(each).values()}

    def list_members(self, function: FunctionType, node: ast.AST) -> list[object]:
        """Return what a name or an attribute may stand for. A local variable gives nothing."""
        match node:
            case ast.Name(name) if name not in list_variables(function):
                value = source.resolve_name(function, name)
                return [getattr(builtins, name, None) if value is None else value]
            case (
                ast.Name("cls")
                | ast.Call(ast.Name("type"), [ast.Name("self")])
                | ast.Attribute(ast.Name("self"), "__class__")
            ):
                return [*self._list_owners(function)]
            case ast.Attribute(ast.Name("self"), name) if self._code.named.get(function):
                return [inspect.getattr_static(self._code.named[function], name, None)]
            case ast.Attribute(ast.Call(ast.Name("super")), name):
                owner_class = source.resolve_name(function, "__class__")
                mros = (each.__mro__ for each in self._classes if owner_class in each.__mro__)
                bases = (base for mro in mros for base in mro[mro.index(owner_class) + 1 :])
                return [vars(base)[name] for base in bases if name in vars(base)][:1]
            case ast.Attribute(owner, name):
                if not _is_variable(function, owner) and (
                    owners := self.list_members(function, owner)
                ):
                    return [inspect.getattr_static(each, name, None) for each in owners]
                return self._list_attributes(function, owner, name)
        return []

    def _list_attributes(self, function: FunctionType, owner: ast.expr, name: str) -> list[object]:
        """Return the attribute in each class that a value may have. None stands for plain ones."""
        # Only a variable can be the app itself: `self.pool.quote` is another app's.
        classes = [
            each
            for each in self._classes
            if each is not self._code.app or isinstance(owner, ast.Name)
            if any(name in {*vars(base), *get_own_annotations(base)} for base in each.__mro__)
        ]
        if classes and (known := self._find_value_class(function, owner)):
            classes = [each for each in classes if known in each.__mro__]
        elif classes and any(hasattr(each, name) for each in value_classes.PYTHON_CLASSES):
            classes.append(value_classes.Foreign)
        return [inspect.getattr_static(each, name, None) for each in classes]

    def _list_owners(self, method: FunctionType) -> list[type]:
        members = (
            (each, inspect.getattr_static(each, method.__name__, None)) for each in self._classes
        )
        return [each for each, member in members if source.unwrap_function(member) is method]

    def _find_value_class(self, function: FunctionType, node: ast.expr) -> type | None:
        owner = self._code.named.get(function)
        owners = [owner] if owner else self._list_owners(function)
        foreign = self._get_parameters(function).foreign
        return value_classes.FunctionScope(function, owners, foreign).find_class(node)

    def _may_be_shared(
        self,
        function: FunctionType,
        node: ast.expr,
        *,
        in_print: bool = False,
        callers: tuple[FunctionType, ...] = (),
    ) -> bool:
        """Return whether an object may come from the function's caller, and so be the app's."""
        pending = [node]
        seen = set[str]()
        for root in map(_get_root, pending):
            match root:
                case ast.Call(ast.Name("super")):
                    return True
                case ast.Call(ast.Name(name), arguments, keywords):
                    if self._returns_input(source.resolve_name(function, name), callers):
                        pending += *arguments, *(keyword.value for keyword in keywords)
                case ast.IfExp(_, first, second):
                    pending += first, second
                case ast.Name(name) if name in list_variables(function) and name not in seen:
                    seen.add(name)
                    values = _list_assigned_values(function, name)
                    if in_print or not values:
                        return True
                    pending += values
        return False

    def _returns_input(self, helper: object, callers: tuple[FunctionType, ...]) -> bool:
        """Return whether a function of the app may return a part of its arguments."""
        if not isinstance(helper, FunctionType) or helper in callers:
            return False
        tree = source.parse_function(helper) if helper in self._code.functions else None
        return any(
            self._may_be_shared(helper, node.value, callers=(*callers, helper))
            for node in (ast.walk(tree) if tree else ())
            if isinstance(node, ast.Return) and node.value
        )


def split_conditional(
    node: ast.AST, has_effect: Callable[[ast.expr], bool]
) -> tuple[list[ast.expr], list[ast.expr]]:
    """Return the conditions of `a if b else c`, `and`, `or` or a comprehension, and the results.

    The conditions of `and` and `or` are the operands before the last one that has an effect.
    """
    if isinstance(node, ast.BoolOp):
        last = max((i for i, each in enumerate(node.values) if has_effect(each)), default=0)
        return (node.values[:last], node.values[last:]) if last else ([], [])
    if isinstance(node, ast.IfExp):
        return [node.test], [node.body, node.orelse]
    if isinstance(node, Comprehension):
        conditions = [part for loop in node.generators for part in (loop.iter, *loop.ifs)]
        return conditions, [node.key, node.value] if isinstance(node, ast.DictComp) else [node.elt]
    return [], []


def replace_results(
    node: ast.AST, results: Collection[ast.expr], convert: Callable[[ast.expr], ast.expr]
) -> None:
    """Convert the results that `split_conditional` has found, in place."""
    if isinstance(node, ast.BoolOp):
        node.values = [convert(each) if each in results else each for each in node.values]
    for name, child in ast.iter_fields(node):
        if child in results:
            setattr(node, name, convert(child))


def _exhausts_generators(node: ast.expr) -> bool:
    is_call = isinstance(node, ast.Call) and _get_name(node.func) in _EXHAUSTING_FUNCTIONS
    return is_call or isinstance(node, ast.Starred)


def _map_defaults(tree: FunctionNode) -> dict[str, ast.expr]:
    parameters = tree.args
    positional = reversed(parameters.posonlyargs + parameters.args)
    pairs = (
        *zip(positional, reversed(parameters.defaults), strict=False),
        *zip(parameters.kwonlyargs, parameters.kw_defaults, strict=True),
    )
    return {parameter.arg: default for parameter, default in pairs if default}


def _list_defaults(function: FunctionType, name: str) -> list[ast.expr]:
    defaults = _map_defaults(tree) if (tree := source.parse_function(function)) else {}
    return [defaults[name]] if name in defaults else []


def _get_name(callee: ast.expr) -> str:
    return getattr(callee, "attr", getattr(callee, "id", ""))


def _is_getter(member: object) -> bool:
    return isinstance(member, property | cached_property)


def _is_wrapper(member: object) -> bool:
    return isinstance(member, cached_property | partial)


def _is_entry_point(function: FunctionType) -> bool:
    return is_action(function) or function.__name__ in source.APP_HOOKS


def list_variables(function: FunctionType) -> set[str]:
    """Return the local names of a function, and of the functions inside it."""
    codes = iter_code_objects(function.__code__)
    return {name for code in codes for name in (*code.co_varnames, *code.co_cellvars)}


def _is_variable(function: FunctionType, node: ast.expr) -> bool:
    """Return whether an expression begins with a parameter or a local variable."""
    return getattr(_get_root(node), "id", "") in list_variables(function)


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
    values: list[ast.expr] = []
    nodes = list(ast.walk(tree)) if (tree := source.parse_function(function)) else []
    for node in nodes:
        match node:
            case ast.FunctionDef(helper, ast.arguments(args=parameters)) if node is not tree:
                if any(each.arg == name for each in parameters):
                    calls = (each for each in nodes if isinstance(each, ast.Call))
                    own_calls = (each for each in calls if _get_name(each.func) == helper)
                    values += (argument for call in own_calls for argument in call.args)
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


def has_alias(code: AppCode, function: FunctionType) -> bool:
    """Return whether code may call a function without naming it."""
    name = function.__name__
    return name.startswith("__") or any(
        key != name and source.unwrap_function(member) is function
        for value in code.objects
        for key, member in _iter_references(value)
    )


def _iter_references(value: object) -> Iterator[tuple[str, object]]:
    """Yield what an object refers to, each with its name if it has one."""
    yield from getattr(value, "__dict__", {}).items()
    if isinstance(value, FunctionType):
        names = *summarize_bytecode(value.__code__).globals, *value.__code__.co_freevars
        yield from ((name, source.resolve_name(value, name)) for name in names)
    elif isinstance(value, partial):
        yield "", value.func
    elif isinstance(value, dict | list | tuple):
        yield from (("", item) for item in (value.values() if isinstance(value, dict) else value))
