"""Finds the rules in an app's source, and copies the app with one rule removed, for the audit.

A rule is an `assert`, a call such as `tx.require(..)`, or an assignment to a field or a map. Each
side of an `and`, the condition of an `if`, and the limit in a `min` or `max` are rules too. An
assignment to a local variable is not a rule.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Collection, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass
from pathlib import PurePath
from types import CodeType, FunctionType
from typing import Any, TypeVar

from grail.contract import source
from grail.contract.held import Pooled, maps_of
from grail.contract.list_fields import annotations_of
from grail.errors import InvalidInput

T = TypeVar("T")

LONGEST = 70
"""Maximum number of characters of a rule in a report."""


@dataclass(frozen=True, eq=False)
class Rule:
    """One rule: its file and line, its source text, and copies of its function without the rule.

    A condition can be removed in two ways: by making it always true, or always false. `without`
    then has one copy of the function for each way.
    """

    owner: type | None
    name: str
    file: str
    line: int
    last_line: int
    text: str
    without: tuple[FunctionType, ...]

    @property
    def place(self) -> str:
        """File and line, as in errors."""
        return f"{PurePath(self.file).name}:{self.line}"


def rules(app: type[Pooled]) -> list[Rule]:
    """Return all rules of an app and of the functions that it calls, sorted by file and line."""
    found = [rule for each in _functions(app) for rule in _rules(*each, maps_of(app))]
    return sorted(found, key=lambda rule: (rule.file, rule.line))


def without(app: type[Pooled], rule: Rule, function: FunctionType) -> type[Pooled]:
    """Copy the app, with this function in place of the function that contains the rule."""
    if rule.owner is None:
        return _with_helper(app, rule.name, function)
    if issubclass(rule.owner, Pooled):
        return type(app.__name__, (app,), {rule.name: function, "__module__": app.__module__})
    coin = type(rule.owner.__name__, (rule.owner,), {rule.name: function})
    return type(app.__name__, (app,), {coin.__name__: coin, "__module__": app.__module__})


def _with_helper(app: type[Pooled], name: str, function: FunctionType) -> type[Pooled]:
    """Copy the app, with this function in place of the module-level function `name`."""
    beside = dict(function.__globals__)
    for other, value in list(beside.items()):
        if isinstance(value, FunctionType) and value.__globals__ is function.__globals__:
            beside[other] = _copy(value, value.__code__, beside)
    beside[name] = _copy(function, function.__code__, beside)
    methods = {
        method.__name__: _copy(method, method.__code__, beside)
        for owner, method in _functions(app)
        if owner is app and method.__globals__ is function.__globals__
    }
    return type(app.__name__, (app,), {**methods, "__module__": app.__module__})


def _functions(app: type[Pooled]) -> Iterator[tuple[type | None, FunctionType]]:
    """Yield the methods of the app and of its coins, and their helpers in the app's module."""
    modules = {each.__module__ for each in app.__mro__}
    for owner, function in source.functions(app):
        name, there = function.__name__, None
        if owner is not None:
            there = source.vars_of(owner, name)
        elif function.__module__ in modules:
            there = function.__globals__.get(name)
        if there is function:  # a copy can replace only a function that is found by its name
            yield owner, function


def _copy(function: FunctionType, code: CodeType, beside: dict[str, Any]) -> FunctionType:
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    closure = tuple(cells[name] for name in code.co_freevars)
    made = FunctionType(code, beside, function.__name__, function.__defaults__, closure)
    made.__kwdefaults__, made.__annotations__ = function.__kwdefaults__, annotations_of(function)
    made.__dict__.update(function.__dict__)
    made.__module__, made.__qualname__ = function.__module__, function.__qualname__
    return made


# ---------------------------------------------------------------------- reading the source


def _rules(owner: type | None, function: FunctionType, maps: Collection[str]) -> Iterator[Rule]:
    tree = _source(function)
    for node in ast.walk(tree):
        for place, text, changes in _left_out(node, maps):
            made = tuple(
                _copy(function, _compiled(tree, node, change, function), function.__globals__)
                for change in (_with_names(node, each) for each in changes)
            )
            words = " ".join(text.split())
            shown = words if len(words) <= LONGEST else f"{words[: LONGEST - 3]}..."
            last = place.end_lineno or place.lineno
            file = function.__code__.co_filename
            yield Rule(owner, function.__name__, file, place.lineno, last, shown, made)


def _source(function: FunctionType) -> ast.FunctionDef:
    """Return the function's syntax tree without decorators and types.

    Raises `InvalidInput` if the source is not available.
    """
    found = deepcopy(source.tree_of(inspect.unwrap(function)))
    if not isinstance(found, ast.FunctionDef):
        raise InvalidInput(
            f"the source of {function.__qualname__} is not available", hint="save the app in a file"
        )
    found.decorator_list, found.returns = [], None
    for each in ast.walk(found.args):
        if isinstance(each, ast.arg):
            each.annotation = None
    # placeholders: `_copy` takes the defaults from the function itself
    found.args.defaults = [ast.Constant(None) for _ in found.args.defaults]
    found.args.kw_defaults = [each and ast.Constant(None) for each in found.args.kw_defaults]
    return found


LeftOut = tuple[Any, str, Sequence[ast.AST]]
"""A rule that `_left_out` found in a syntax node: the part of the node that has the rule's line
number, the rule's text, and replacements for the node that lack the rule."""


def _left_out(node: ast.AST, maps: Collection[str]) -> Iterator[LeftOut]:
    """Yield the rules in a node, each with versions of the node without the rule."""
    match node:
        case ast.Expr(value=ast.Call(func=ast.Attribute(value=ast.Name(id="tx"), attr="emit"))):
            pass  # an event protects nothing
        case (
            ast.Assign(targets=[ast.Subscript(value=ast.Attribute(attr=name))], value=value)
            | ast.AugAssign(target=ast.Subscript(value=ast.Attribute(attr=name)), value=value)
        ) if name in maps:
            yield node, ast.unparse(node), [_effects([value])]
        case ast.Expr(value=ast.Call(args=args, keywords=keywords)):
            yield node, ast.unparse(node), [_effects([*args, *(each.value for each in keywords)])]
        case ast.Delete(targets=[ast.Subscript(value=ast.Attribute(attr=name))]) if name in maps:
            yield node, ast.unparse(node), [ast.Pass()]
        case ast.Assert():
            yield node, ast.unparse(node), [ast.Pass()]
        case ast.Assign(targets=[ast.Attribute()], value=value):
            yield node, ast.unparse(node), [_effects([value])]
        case ast.AugAssign(target=ast.Attribute(), value=value):
            yield node, ast.unparse(node), [_effects([value])]
        case ast.If(test=test, body=body, orelse=orelse):
            yield test, f"if {ast.unparse(test)}", [_block(body), _block(orelse)]
        case ast.IfExp(test=test, body=yes, orelse=no):
            yield test, f"if {ast.unparse(test)}", [yes, no]
        case ast.BoolOp(op=ast.And(), values=sides):
            for i, side in enumerate(sides):
                rest = _less(sides, i)
                others = rest[0] if len(rest) == 1 else ast.BoolOp(ast.And(), rest)
                yield side, ast.unparse(side), [others]
        case ast.BinOp(op=ast.BitAnd(), left=left, right=right) if not _is_number(node):
            yield left, ast.unparse(left), [right]
            yield right, ast.unparse(right), [left]
        case ast.Compare(left=left, ops=[first, second], comparators=[middle, right]):
            lower, upper = (
                ast.Compare(left, [first], [middle]),
                ast.Compare(middle, [second], [right]),
            )
            yield left, ast.unparse(lower), [upper]
            yield right, ast.unparse(upper), [lower]
        case ast.Call():
            yield from _left_out_of_call(node)


def _is_number(node: ast.expr) -> bool:
    """Return whether the syntax shows that an operand of `&` is a number, and so no rule."""
    match node:
        case ast.BinOp(op=ast.BitAnd() | ast.BitOr() | ast.BitXor(), left=left, right=right):
            return _is_number(left) or _is_number(right)
        case ast.UnaryOp(op=ast.Invert(), operand=operand):
            return _is_number(operand)
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name.isupper()
    return isinstance(node, ast.BinOp) or type(getattr(node, "value", None)) is int


def _left_out_of_call(call: ast.Call) -> Iterator[LeftOut]:
    keywords = call.keywords
    match call.func, call.args:
        case ast.Name(id="where"), [test, yes, no]:
            yield test, ast.unparse(call), [yes, no]
        case ast.Name(id="min" | "max"), [_, _, *_]:
            yield call, ast.unparse(call), call.args
        case ast.Attribute(attr="pay_in" | "pay_out"), _:
            for i, each in enumerate(keywords):
                if each.arg in {"to", "out_of"}:
                    rest = ast.Call(call.func, call.args, _less(keywords, i))
                    yield each, ast.unparse(each), [rest]
        case ast.Attribute(attr="open"), [coin, ast.Dict(keys=keys, values=values)]:
            for i, (key, value) in enumerate(zip(keys, values, strict=True)):
                held = ast.Dict(_less(keys, i), _less(values, i))
                text = ast.unparse(ast.Dict([key], [value]))
                yield value, text, [ast.Call(call.func, [coin, held], keywords)]


def _with_names(old: ast.AST, new: ast.AST) -> ast.AST:
    """Return `new`, after those assignments by `:=` in `old` that it lacks."""
    kept = [*ast.walk(new)]
    inside = ast.walk(old.test if isinstance(old, ast.If | ast.IfExp) else old)
    lost: list[ast.expr] = [n for n in inside if isinstance(n, ast.NamedExpr) and n not in kept]
    if not lost:
        return new
    if isinstance(new, ast.expr):
        return ast.Subscript(ast.Tuple([*lost, new], ast.Load()), ast.Constant(-1), ast.Load())
    assert isinstance(new, ast.stmt)
    return _block([*map(ast.Expr, lost), new])


def _less(several: list[T], i: int) -> list[T]:
    return several[:i] + several[i + 1 :]


def _effects(values: Sequence[ast.expr]) -> ast.stmt:
    """Return what remains of a removed statement: its expressions that call a method of `tx`."""
    kept = [value for value in values if any(map(_acts, ast.walk(value)))]
    return ast.Expr(ast.Tuple(kept, ast.Load())) if kept else ast.Pass()


def _acts(node: ast.AST) -> bool:
    """Return whether this is a call such as `tx.burn(..)`."""
    match node:
        case ast.Call(func=ast.Attribute(value=ast.Name(id="tx"))):
            return True
    return False


def _block(body: Sequence[ast.stmt]) -> ast.stmt:
    return ast.If(ast.Constant(value=True), list(body) or [ast.Pass()], [])


class _Put(ast.NodeTransformer):
    """Replaces one node by another node."""

    def __init__(self, old: ast.AST, new: ast.AST) -> None:
        self.old, self.new = old, new

    def visit(self, node: ast.AST) -> Any:
        return self.new if node is self.old else self.generic_visit(node)


def _compiled(
    tree: ast.FunctionDef, old: ast.AST, new: ast.AST, function: FunctionType
) -> CodeType:
    _Put(old, new).visit(tree)
    free = [ast.arg(name) for name in function.__code__.co_freevars if name != "__class__"]
    around = ast.arguments([], free, None, [], [], None, [])
    inside = ast.ClassDef("_", [], [], [tree], [])  # super() works only in a class
    module = ast.Module([ast.FunctionDef("_", around, [inside], [])], [])
    code = compile(ast.fix_missing_locations(module), function.__code__.co_filename, "exec")
    _Put(new, old).visit(tree)
    while code.co_name != function.__name__:
        code = next(each for each in code.co_consts if isinstance(each, CodeType))
    return code
