"""Rewrites a function's control flow into calls of `hooks.Hooks`.

Each block becomes a closure, so every variable is a cell that `states` can save and restore. Every
line keeps its number. A function with a statement that this module does not know, such as `try` or
`yield`, keeps its control flow, and so forks.
"""

from __future__ import annotations

import ast
import copy
from collections.abc import Iterator, Sequence
from itertools import count
from typing import Any

from grail.contract.debug.recompile import hook, is_hook, placed

_FUNCTIONS = ast.FunctionDef, ast.Lambda
_UNKNOWN = (
    *(ast.Try, ast.TryStar, ast.With, ast.Yield, ast.YieldFrom, ast.Global, ast.ClassDef),
    ast.AsyncFunctionDef,
)
_RETURN = -1
"""The label of a function's scope. Other scopes count from 0."""


def rewrite(function: ast.FunctionDef) -> None:
    """Change a function in place."""
    function.body = _Reads().generic_visit(ast.Module(function.body, [])).body  # type: ignore[attr-defined]
    _with_blocks(function)


def _lambda(body: ast.expr) -> ast.Lambda:
    return placed(ast.Lambda(ast.arguments([], [], None, [], [], None, []), body), body)


def _load(name: str) -> ast.Name:
    return ast.Name(name, ast.Load())


def _at(node: Any) -> ast.Pass:
    """Return a statement that stands on the first line of a node."""
    return ast.Pass(lineno=node.lineno, end_lineno=node.lineno, col_offset=0, end_col_offset=0)


def _own(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes inside a node, but nothing inside another function."""
    for child in ast.iter_child_nodes(node):
        if not (isinstance(node, ast.comprehension) and child is node.target):
            yield child
            yield from () if isinstance(child, _FUNCTIONS) else _own(child)


def _bound(node: ast.AST) -> str | None:
    match node:
        case ast.Name(name, ast.Store()) | ast.FunctionDef(name):
            return name
        case ast.MatchAs() | ast.MatchStar():
            return node.name
        case ast.MatchMapping():
            return node.rest
        case ast.alias(name, other):
            return other or name.partition(".")[0]
    return None


class _Reads(ast.NodeTransformer):
    """Passes each name, attribute and item that is read, and what is called, through a hook."""

    def visit(self, node: ast.AST) -> Any:
        if isinstance(node, ast.pattern):
            return node
        if is_hook(node):
            assert isinstance(node, ast.Call)
            node.args = [*map(self.visit, node.args)]
            return node
        if isinstance(node, ast.arg | ast.AnnAssign | ast.FunctionDef):  # not their annotations
            return self._without_annotations(node)
        is_rule = isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "require"
        self.generic_visit(node)
        if is_rule or isinstance(node, ast.Assert | ast.Raise):
            _mark_message(node)
        match node:
            case ast.Name(name, ast.Load()) if name != "super":
                return hook("read", node, at=node)
            case ast.Call(function) if getattr(function, "id", "") != "super":
                node.func = hook("called", function, at=function)
            case ast.Attribute(value, name, ast.Load()) if not name.startswith("__"):
                return hook("attribute", value, ast.Constant(name), at=node)
            case ast.Attribute(value, _, ast.Store() | ast.Del()):
                node.value = hook("changing", value, at=value)
            case ast.UnaryOp(ast.Invert(), operand):
                return hook("inverted", operand, at=node)
            case ast.Subscript(value, index, ast.Load()) if not _has_slice(index):
                return hook("item", value, index, at=node)
            case ast.AugAssign(ast.Name(name)):
                again = ast.Assign(
                    [ast.Name(name, ast.Store())], hook("read", _load(name), at=node)
                )
                return [placed(again, node), node]
        return node

    def _without_annotations(self, node: ast.arg | ast.AnnAssign | ast.FunctionDef) -> Any:
        if isinstance(node, ast.AnnAssign):
            return self.visit(
                placed(ast.Assign([node.target], node.value) if node.value else ast.Pass(), node)
            )
        if isinstance(node, ast.arg):
            node.annotation = None
            return node
        node.returns = None
        return self.generic_visit(node)


def _mark_message(rule: ast.AST) -> None:
    def marked(text: Any) -> Any:
        if text is None or isinstance(text, ast.Constant | ast.Starred):
            return text
        return hook("end_message", hook("begin_message", at=text), text, at=text)

    match rule:
        case ast.Assert():
            rule.msg = marked(rule.msg)
        case ast.Raise():
            rule.exc = marked(rule.exc)
        case ast.Call():
            rule.args[1:] = map(marked, rule.args[1:])
            for each in (each for each in rule.keywords if each.arg == "message"):
                each.value = marked(each.value)


def _has_slice(index: ast.expr) -> bool:
    return any(isinstance(each, ast.Slice) for each in (index, *getattr(index, "elts", ())))


def _with_blocks(function: ast.FunctionDef) -> ast.FunctionDef:
    nodes = [*_own(ast.Module(function.body, []))]
    if any(isinstance(each, _UNKNOWN) for each in nodes):
        return function
    signature = function.args
    given = [*signature.posonlyargs, *signature.args, *signature.kwonlyargs]
    parameters = [each.arg for each in (*given, signature.vararg, signature.kwarg) if each]
    outer = [each for each in nodes if isinstance(each, ast.Nonlocal)]
    names = {*parameters, *filter(None, map(_bound, nodes))}
    own = names - {name for each in outer for name in each.names}
    inner = (each for each in nodes if isinstance(each, (*_FUNCTIONS, ast.GeneratorExp)))
    kept = {n.id for each in inner for n in ast.walk(each) if isinstance(n, ast.Name)}
    blocks, at = _Blocks(sorted(names), parameters[:1]), _at(function)
    body = blocks.block(function.body, at, is_whole=True)
    declared = [
        placed(ast.AnnAssign(ast.Name(name, ast.Store()), ast.Constant(0), None, 1), at)
        for name in sorted(own - {*parameters})
    ]
    dead = ast.Constant(tuple(sorted(own - kept)))  # type: ignore[arg-type]
    run = ast.Return(hook("function", _RETURN, _load(body.name), dead, at=at))
    function.body = [*outer, *declared, body, placed(run, at)]
    return function


class _Blocks(ast.NodeTransformer):
    """Rewrites the body of one function. `names` are its variables."""

    def __init__(self, names: list[str], first: Sequence[str]) -> None:
        self._names, self._first, self._numbers = names, first, count()
        self._loops: list[dict[type, int]] = []
        self._depth = 0

    def block(self, body: Sequence[Any], at: ast.AST, *, is_whole: bool = False) -> ast.FunctionDef:
        """Rewrite statements into a closure."""
        self._depth += not is_whole
        made = self._closure(self._statements(body), at)
        self._depth -= not is_whole
        return made

    def _statements(self, body: Sequence[Any]) -> list[Any]:
        found: Any = self.generic_visit(ast.Module([*body], []))
        return [*found.body]

    def _closure(self, body: Sequence[Any], at: ast.AST) -> ast.FunctionDef:
        made: Any = ast.parse(f"def _block{next(self._numbers)}__(): pass").body[0]
        made.body = [ast.Nonlocal(self._names) if self._names else ast.Pass(), *body]
        found: ast.FunctionDef = placed(made, _at(at))
        return found

    @staticmethod
    def _run(name: str, *given: Any, at: ast.AST) -> ast.stmt:
        return placed(ast.Expr(hook(name, *given, at=_at(at))), _at(at))

    def _scope(self, label: int, body: Sequence[Any], at: ast.AST) -> list[ast.stmt]:
        block = self._closure(body, at)
        return [block, self._run("scope", label, _load(block.name), at=at)]

    def _test(self, node: ast.expr) -> ast.expr:
        """Rewrite an expression of which only the truth counts."""
        if isinstance(node, ast.BoolOp):
            return hook("decided", self._chain(node, [*map(self._test, node.values)]), at=node)
        if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not):
            return hook("negated", self._test(node.operand), at=node)
        return hook("truth", self.visit(node), at=node)

    @staticmethod
    def _chain(node: ast.BoolOp, values: list[ast.expr]) -> ast.expr:
        found = values.pop()
        for value in reversed(values):
            name = "both" if isinstance(node.op, ast.And) else "either"
            found = hook(name, value, _lambda(found), at=node)
        return found

    # ---- statements

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        return _with_blocks(node)

    def visit_Nonlocal(self, node: ast.Nonlocal) -> ast.AST:
        return _at(node)

    def visit_If(self, node: ast.If) -> list[ast.stmt]:
        arms = [node]
        while len(rest := arms[-1].orelse) == 1 and isinstance(rest[0], ast.If):
            arms.append(rest[0])
        if len(arms) == 1:
            sides = self.block(node.body, node), self.block(rest, node)
            names = (_load(each.name) for each in sides)
            return [*sides, self._run("branch", self._test(node.test), *names, at=node)]
        label, body = next(self._numbers), list[ast.stmt]()  # flat, or a long chain nests too deep
        self._depth += 1
        for arm in arms:
            side = self.block(arm.body, arm)
            side.body.append(self._run("jump", label, at=arm))
            body += side, self._run("branch", self._test(arm.test), _load(side.name), at=arm)
        body += self._statements(rest)
        self._depth -= 1
        return self._scope(label, body, node)

    def visit_Match(self, node: ast.Match) -> Any:
        subject = f"_subject{next(self._numbers)}__"
        tests = [_case_test(case, subject) for case in node.cases]
        if None in tests:
            return self.generic_visit(node)
        arms: list[ast.stmt] = []
        for case, test in reversed([*zip(node.cases, tests, strict=True)]):
            assert test is not None
            arms = [placed(ast.If(test, case.body, arms), case.pattern)]
        first = ast.Assign([ast.Name(subject, ast.Store())], self.visit(node.subject))
        return [placed(first, _at(node)), *self._statements(arms)]

    def visit_For(self, node: ast.For | ast.While) -> list[ast.stmt]:
        stop, skip, end = (next(self._numbers) for _ in range(3))
        self._depth += 1
        self._loops.append({ast.Break: stop, ast.Continue: skip})
        body = self._scope(skip, self._statements(node.body), node)
        self._loops.pop()
        rest = self._statements(node.orelse)
        self._depth -= 1
        if isinstance(node, ast.For):
            loop = [placed(ast.For(node.target, self.visit(node.iter), body, []), _at(node))]
        else:
            rounds = hook("rounds", end, _lambda(self._test(node.test)), at=_at(node))
            each = ast.For(ast.Name("_round__", ast.Store()), rounds, body, [])
            loop = self._scope(end, [placed(each, _at(node))], node)  # type: ignore[assignment]
        return self._scope(stop, [*loop, *rest], node)

    visit_While = visit_For  # noqa: N815 -- a name of `ast`

    def visit_Break(self, node: ast.Break | ast.Continue) -> ast.AST:
        return self._run("jump", self._loops[-1][type(node)], at=node)

    visit_Continue = visit_Break  # noqa: N815 -- a name of `ast`

    def visit_Return(self, node: ast.Return) -> ast.AST:
        if not self._depth:
            return self.generic_visit(node)
        return self._run("jump", _RETURN, self.visit(node.value or ast.Constant(None)), at=node)

    def visit_Assert(self, node: ast.Assert) -> ast.AST:
        message = node.msg or ast.Constant("")
        given = message if isinstance(message, ast.Constant) else _lambda(self.visit(message))
        return self._run("check", self._test(node.test), given, at=node)

    # ---- expressions

    def visit_IfExp(self, node: ast.IfExp) -> ast.AST:
        sides = (_lambda(self.visit(each)) for each in (node.body, node.orelse))
        return hook("branch", self._test(node.test), *sides, at=node)

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.AST:
        return self._chain(node, [*map(self.visit, node.values)])

    def visit_UnaryOp(self, node: ast.UnaryOp) -> ast.AST:
        if isinstance(node.op, ast.Not):
            return hook("boolean", self._test(node), at=node)
        return self.generic_visit(node)

    def visit_Compare(self, node: ast.Compare) -> ast.AST:
        self.generic_visit(node)
        ops = ast.Constant(tuple(type(op).__name__ for op in node.ops))  # type: ignore[arg-type]
        right, *rest = node.comparators
        return hook("compare", ops, node.left, right, *map(_lambda, rest), at=node)

    def visit_NamedExpr(self, node: ast.NamedExpr) -> ast.AST:
        name = _lambda(placed(_load(node.target.id), node))
        return hook("assign", name, self.visit(node.value), at=node)

    def visit_Lambda(self, node: ast.Lambda) -> ast.AST:
        has_own_variables = any(isinstance(each, ast.NamedExpr) for each in ast.walk(node))
        return node if has_own_variables else self.generic_visit(node)

    def visit_Call(self, node: ast.Call) -> ast.AST:
        match node:
            case ast.Call(ast.Name("super"), []) if self._first:
                node.args = [placed(_load(name), node) for name in ("__class__", *self._first)]
            case ast.Call(
                ast.Call(args=[ast.Call(args=[ast.Name("sum" | "any" | "all")])]) as function,
                [ast.GeneratorExp() | ast.ListComp() as items],
                [],
            ) if items.generators[-1].ifs:
                last = items.generators[-1]  # an item that is left out becomes one without effect
                test = last.ifs[0] if len(last.ifs) == 1 else ast.BoolOp(ast.And(), last.ifs)
                first, again = (copy.deepcopy((function, placed(test, node))) for _ in range(2))
                last.ifs = [hook("passes", first[0], _lambda(first[1]), at=node)]
                items.elt = hook("kept", again[0], _lambda(again[1]), _lambda(items.elt), at=node)
        return self.generic_visit(node)


def _as_test(pattern: ast.pattern, subject: ast.expr, captures: list[ast.expr]) -> ast.expr | None:
    """Return the comparisons that a pattern stands for, or None if it does more.

    `captures` gets an expression for each name, which assigns it and is true.
    """
    subject, found = copy.deepcopy(subject), list[ast.expr | None]()
    join: ast.boolop = ast.And()
    match pattern:
        case ast.MatchValue(value):
            return ast.Compare(subject, [ast.Eq()], [value])
        case ast.MatchSingleton(None):
            return ast.Compare(subject, [ast.Is()], [ast.Constant(None)])
        case ast.MatchAs(inner, name):
            if name is not None:
                assigned = ast.NamedExpr(ast.Name(name, ast.Store()), subject)
                captures.append(ast.Tuple([assigned], ast.Load()))
            return ast.Constant(value=True) if inner is None else _as_test(inner, subject, captures)
        case ast.MatchOr(patterns) if not any(map(_bound, ast.walk(pattern))):
            join, found = ast.Or(), [_as_test(each, subject, captures) for each in patterns]
        case ast.MatchSequence([_, *_] as patterns):
            found.append(hook("is_row", subject, len(patterns), at=pattern))
            for at, each in enumerate(patterns):
                item = ast.Subscript(subject, ast.Constant(at), ast.Load())
                found.append(_as_test(each, item, captures))
    tests = [each for each in found if each is not None]
    return ast.BoolOp(join, tests) if tests and len(tests) == len(found) else None


def _case_test(case: ast.match_case, subject: str) -> ast.expr | None:
    captures: list[ast.expr] = []
    if (test := _as_test(case.pattern, _load(subject), captures)) is None:
        return None
    more = [*captures, *filter(None, [case.guard])]
    return placed(ast.BoolOp(ast.And(), [test, *more]) if more else test, case.pattern)
