"""Finds the rules in an app's source, and compiles its code without each of them, for the audit.

A rule is an `assert`, a call such as `tx.require(..)`, or an assignment to a field or a map. Each
side of an `and`, the condition of an `if`, and the limit in a `min` or `max` are rules too. An
assignment to a local variable is not a rule.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator, Sequence
from copy import copy, deepcopy
from dataclasses import dataclass
from functools import partial
from pathlib import PurePath
from types import CodeType, FunctionType
from typing import Any, TypeVar

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.declarations.app_code import AppCode
from grail.contract.held import Pooled, actions_of, code_of, maps_of, questions_of
from grail.contract.reflection.traced_code import Codes
from grail.contract.watching import endless_loops
from grail.errors import InvalidInput

T = TypeVar("T")

LONGEST = 70
"""Maximum number of characters of a rule in a report."""


@dataclass(frozen=True, eq=False)
class Rule:
    """One rule: its file and line, its source text, and the app's code without the rule.

    `name` is the only action or hook that runs the rule, or else the rule's function. A condition
    can be removed in two ways: by making it always true, or always false. `without` has each way.
    """

    name: str
    file: str
    line: int
    last_line: int
    text: str
    without: tuple[Codes, ...]

    @property
    def place(self) -> str:
        """File and line, as in errors."""
        return f"{PurePath(self.file).name}:{self.line}"


def rules(app: type[Pooled]) -> list[Rule]:
    """Return all rules of an app and of the functions that it calls, sorted by file and line."""
    code, maps = code_of(app), maps_of(app)
    called = {name: code.called_by(name) for name in (*source.OWN, *actions_of(app))}
    asked = code.called_by(*questions_of(app))  # an invariant may ask these after any step
    copies: dict[tuple[str, CodeType], list[FunctionType]] = {}  # a decorator makes several
    for function in _functions(code):
        own = printing.original_of(function.__code__)
        copies.setdefault((own.co_filename, own), []).append(function)
    found: list[Rule] = []
    for (_, own), functions in copies.items():
        callers = [name for name in called if any(each in called[name] for each in functions)]
        has_one = len(callers) == 1 and not any(each in asked for each in functions)
        found += _rules(callers[0] if has_one else own.co_name, functions, maps)
    return sorted(found, key=lambda rule: (rule.file, rule.line))


def _functions(code: AppCode) -> Iterator[FunctionType]:
    """Yield the functions that may have rules. A constructor only sets its object up."""
    printing.guard(code)
    printed = printing.only_printed(code.named)
    app: Any = code.app
    called = code.called_by(*source.OWN, *actions_of(app), *questions_of(app))
    methods = [f for f, of in code.named.items() if of and source.vars_of(of, f.__name__) is f]
    for function in dict.fromkeys([*methods, *called]):
        own = function.__code__
        is_python = source.is_foreign(function.__globals__.get("__name__", ""), own.co_filename)
        is_setup = own.co_name in {"<lambda>", "__init__", "__post_init__", "__new__"}
        is_needed = code.named.get(function) or source.tree_of(function)  # `_source` raises
        if is_needed and not (is_python or is_setup or function in printed):
            yield function


# ---------------------------------------------------------------------- reading the source


def _rules(name: str, functions: Sequence[FunctionType], maps: Collection[str]) -> Iterator[Rule]:
    """Yield the rules of some functions that have the same code."""
    function = functions[0]
    tree = _source(function)
    _WithoutLooks(printing.skipped_in(function, tree)).visit(tree)
    for node in ast.walk(tree):
        if _calls_wrapped(node, function):
            continue
        for place, text, changes in _left_out(node, maps):
            codes = (_compiled(tree, node, _with_names(node, each), function) for each in changes)
            without = tuple(dict.fromkeys(functions, code) for code in codes)
            words = " ".join(text.split())
            shown = words if len(words) <= LONGEST else f"{words[: LONGEST - 3]}..."
            last = place.end_lineno or place.lineno
            yield Rule(name, function.__code__.co_filename, place.lineno, last, shown, without)


def _calls_wrapped(node: ast.AST, function: FunctionType) -> bool:
    """Return whether this is the statement with which a decorator runs its method."""
    match node:
        case ast.Expr(ast.Call(ast.Name(name))) if hasattr(function, "__wrapped__"):
            return source.value_of(function, name) is vars(function)["__wrapped__"]
    return False


def _source(function: FunctionType) -> ast.FunctionDef:
    """Return the function's syntax tree without decorators and types.

    Raises `InvalidInput` if the source is not available.
    """
    found = deepcopy(source.tree_of(function))
    if not isinstance(found, ast.FunctionDef):
        raise InvalidInput(
            f"the source of {function.__qualname__} is not available", hint="save the app in a file"
        )
    found.decorator_list, found.returns = [], None
    for each in ast.walk(found.args):
        if isinstance(each, ast.arg):
            each.annotation = None
    # placeholders: the function keeps its own defaults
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
        case ast.If(test=test, body=[ast.Raise() as refusal], orelse=orelse):  # as an `assert`
            lines = ast.Pass(lineno=test.lineno, end_lineno=refusal.end_lineno)
            yield lines, f"if {ast.unparse(test)}", [_block(orelse)]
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


class _WithoutLooks(ast.NodeTransformer):
    """Takes out prints and breakpoints, which are no rules."""

    def __init__(self, looks: Collection[ast.AST]) -> None:
        self._looks = looks

    def visit(self, node: ast.AST) -> Any:
        if node in self._looks and isinstance(node, ast.stmt | ast.expr):
            return ast.Pass() if isinstance(node, ast.stmt) else ast.Constant(None)
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "print":
            node = ast.copy_location(ast.Tuple(node.args, ast.Load()), node)  # these have effects
        return self.generic_visit(node)


def _compiled(
    tree: ast.FunctionDef, old: ast.AST, new: ast.AST, function: FunctionType
) -> CodeType:
    """Return a function's code with one node replaced. Without a rule, a loop may never end."""
    own = function.__code__
    ast.fix_missing_locations(_Put(old, new).visit(tree))
    if endless_loops.open_loops([function]):
        code = endless_loops.counted(tree, own, partial(_in_place_of, own))
    else:
        code = _in_place_of(own, tree)
    _Put(new, old).visit(tree)
    return code


def _in_place_of(own: CodeType, tree: ast.FunctionDef) -> CodeType:
    """Compile a function so that it takes the same closure as its own code."""
    free = [ast.Expr(ast.Name(name, ast.Load())) for name in own.co_freevars]
    changed = copy(tree)
    changed.body = [*tree.body, ast.Return(), *free]
    around = ast.arguments([], [*map(ast.arg, own.co_freevars)], None, [], [], None, [])
    owner = own.co_qualname.split(".")[-2:-1]  # its name is part of each `self.__private`
    name = "___" + "".join(filter(str.isidentifier, owner))  # must not hide the class itself
    inside = ast.ClassDef(name, [], [], [changed], [])
    module = ast.Module([ast.FunctionDef("_", around, [inside], [])], [])
    code = compile(ast.fix_missing_locations(module), own.co_filename, "exec")
    return [*source.codes(code)][3]  # after the module, the function and the class around it
