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

from grail.contract.execution.debug.recompile import build_hook_call, copy_locations, is_hook_call

_FUNCTION_NODES = ast.FunctionDef, ast.Lambda
_UNSUPPORTED_NODES = (
    *(ast.Try, ast.TryStar, ast.With, ast.Yield, ast.YieldFrom, ast.Global, ast.ClassDef),
    ast.AsyncFunctionDef,
)
_RETURN_LABEL = -1
"""The label of a function's scope. Other scopes count from 0."""


def rewrite_control_flow(function: ast.FunctionDef) -> None:
    """Replace a function's reads and control flow by hook calls, in place."""
    function.body = _ReadRewriter().generic_visit(ast.Module(function.body, [])).body  # type: ignore[attr-defined]
    _rewrite_into_closures(function)


def _wrap_in_lambda(body: ast.expr) -> ast.Lambda:
    return copy_locations(ast.Lambda(ast.arguments([], [], None, [], [], None, []), body), body)


def _build_name_load(name: str) -> ast.Name:
    return ast.Name(name, ast.Load())


def _build_line_anchor(node: Any) -> ast.Pass:
    """Return a `pass` statement that is located on the first line of a node."""
    return ast.Pass(lineno=node.lineno, end_lineno=node.lineno, col_offset=0, end_col_offset=0)


def _walk_own_scope(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes inside a node, but nothing inside another function."""
    for child in ast.iter_child_nodes(node):
        if not (isinstance(node, ast.comprehension) and child is node.target):
            yield child
            if not isinstance(child, _FUNCTION_NODES):
                yield from _walk_own_scope(child)


def _get_bound_name(node: ast.AST) -> str | None:
    match node:
        case ast.Name(name, ast.Store()) | ast.FunctionDef(name):
            return name
        case ast.MatchAs() | ast.MatchStar():
            return node.name
        case ast.MatchMapping():
            return node.rest
        case ast.alias(name, alias):
            return alias or name.partition(".")[0]
    return None


class _ReadRewriter(ast.NodeTransformer):
    """Passes each name, attribute and item that is read, and what is called, through a hook."""

    def visit(self, node: ast.AST) -> Any:
        if isinstance(node, ast.pattern):
            return node
        if is_hook_call(node):
            assert isinstance(node, ast.Call)
            node.args = list(map(self.visit, node.args))
            return node
        if isinstance(node, ast.arg | ast.AnnAssign | ast.FunctionDef):  # not their annotations
            return self._strip_annotations(node)
        is_rule = isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "require"
        self.generic_visit(node)
        if is_rule or isinstance(node, ast.Assert | ast.Raise):
            _mark_message(node)
        match node:
            case ast.Name(name, ast.Load()) if name != "super":
                return build_hook_call("read", node, anchor=node)
            case ast.Call(function) if getattr(function, "id", "") != "super":
                node.func = build_hook_call("called", function, anchor=function)
            case ast.Attribute(value, name, ast.Load()) if not name.startswith("__"):
                return build_hook_call("attribute", value, ast.Constant(name), anchor=node)
            case ast.Attribute(value, _, ast.Store() | ast.Del()):
                node.value = build_hook_call("changing", value, anchor=value)
            case ast.UnaryOp(ast.Invert(), operand):
                return build_hook_call("inverted", operand, anchor=node)
            case ast.Subscript(value, index, ast.Load()) if not _has_slice(index):
                return build_hook_call("item", value, index, anchor=node)
            case ast.AugAssign(ast.Name(name)):
                reassignment = ast.Assign(
                    [ast.Name(name, ast.Store())],
                    build_hook_call("read", _build_name_load(name), anchor=node),
                )
                return [copy_locations(reassignment, node), node]
        return node

    def _strip_annotations(self, node: ast.arg | ast.AnnAssign | ast.FunctionDef) -> Any:
        if isinstance(node, ast.AnnAssign):
            statement = ast.Assign([node.target], node.value) if node.value else ast.Pass()
            return self.visit(copy_locations(statement, node))
        if isinstance(node, ast.arg):
            node.annotation = None
            return node
        node.returns = None
        return self.generic_visit(node)


def _mark_message(rule: ast.AST) -> None:
    def wrap_message(message: Any) -> Any:
        if message is None or isinstance(message, ast.Constant | ast.Starred):
            return message
        return build_hook_call(
            "end_message", build_hook_call("begin_message", anchor=message), message, anchor=message
        )

    match rule:
        case ast.Assert():
            rule.msg = wrap_message(rule.msg)
        case ast.Raise():
            rule.exc = wrap_message(rule.exc)
        case ast.Call():
            rule.args[1:] = map(wrap_message, rule.args[1:])
            for keyword in (keyword for keyword in rule.keywords if keyword.arg == "message"):
                keyword.value = wrap_message(keyword.value)


def _has_slice(index: ast.expr) -> bool:
    return any(isinstance(node, ast.Slice) for node in (index, *getattr(index, "elts", ())))


def _rewrite_into_closures(function: ast.FunctionDef) -> ast.FunctionDef:
    nodes = list(_walk_own_scope(ast.Module(function.body, [])))
    if any(isinstance(node, _UNSUPPORTED_NODES) for node in nodes):
        return function
    signature = function.args
    argument_nodes = [*signature.posonlyargs, *signature.args, *signature.kwonlyargs]
    parameters = [node.arg for node in (*argument_nodes, signature.vararg, signature.kwarg) if node]
    nonlocal_statements = [node for node in nodes if isinstance(node, ast.Nonlocal)]
    names = {*parameters, *filter(None, map(_get_bound_name, nodes))}
    local_names = names - {name for node in nonlocal_statements for name in node.names}
    nested_scopes = (
        node for node in nodes if isinstance(node, (*_FUNCTION_NODES, ast.GeneratorExp))
    )
    captured_names = {
        n.id for node in nested_scopes for n in ast.walk(node) if isinstance(n, ast.Name)
    }
    rewriter = _BlockRewriter(sorted(names), parameters[:1])
    anchor = _build_line_anchor(function)
    body = rewriter.rewrite_block(function.body, anchor, is_function_body=True)
    declarations = [
        copy_locations(ast.AnnAssign(ast.Name(name, ast.Store()), ast.Constant(0), None, 1), anchor)
        for name in sorted(local_names - set(parameters))
    ]
    dead_names = ast.Constant(tuple(sorted(local_names - captured_names)))  # type: ignore[arg-type]
    return_statement = ast.Return(
        build_hook_call(
            "function", _RETURN_LABEL, _build_name_load(body.name), dead_names, anchor=anchor
        )
    )
    function.body = [
        *nonlocal_statements,
        *declarations,
        body,
        copy_locations(return_statement, anchor),
    ]
    return function


class _BlockRewriter(ast.NodeTransformer):
    """Rewrites the body of one function. `names` are its variables."""

    def __init__(self, names: list[str], first_parameter: Sequence[str]) -> None:
        self._names = names
        self._first_parameter = first_parameter
        self._counter = count()
        self._loops: list[dict[type, int]] = []
        self._depth = 0

    def rewrite_block(
        self, body: Sequence[Any], anchor: ast.AST, *, is_function_body: bool = False
    ) -> ast.FunctionDef:
        """Rewrite statements into a closure."""
        self._depth += not is_function_body
        closure = self._build_closure(self._rewrite_statements(body), anchor)
        self._depth -= not is_function_body
        return closure

    def _rewrite_statements(self, body: Sequence[Any]) -> list[Any]:
        module: Any = self.generic_visit(ast.Module(list(body), []))
        return list(module.body)

    def _build_closure(self, body: Sequence[Any], anchor: ast.AST) -> ast.FunctionDef:
        definition: Any = ast.parse(f"def _block{next(self._counter)}__(): pass").body[0]
        definition.body = [ast.Nonlocal(self._names) if self._names else ast.Pass(), *body]
        closure: ast.FunctionDef = copy_locations(definition, _build_line_anchor(anchor))
        return closure

    @staticmethod
    def _build_hook_statement(name: str, *arguments: Any, anchor: ast.AST) -> ast.stmt:
        return copy_locations(
            ast.Expr(build_hook_call(name, *arguments, anchor=_build_line_anchor(anchor))),
            _build_line_anchor(anchor),
        )

    def _build_scope(self, label: int, body: Sequence[Any], anchor: ast.AST) -> list[ast.stmt]:
        block = self._build_closure(body, anchor)
        return [
            block,
            self._build_hook_statement("scope", label, _build_name_load(block.name), anchor=anchor),
        ]

    def _rewrite_condition(self, node: ast.expr) -> ast.expr:
        """Rewrite an expression of which only the truth counts."""
        if isinstance(node, ast.BoolOp):
            return build_hook_call(
                "decided",
                self._build_boolean_chain(node, list(map(self._rewrite_condition, node.values))),
                anchor=node,
            )
        if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not):
            return build_hook_call("negated", self._rewrite_condition(node.operand), anchor=node)
        return build_hook_call("truth", _allow_optional(self.visit(node)), anchor=node)

    @staticmethod
    def _build_boolean_chain(node: ast.BoolOp, values: list[ast.expr]) -> ast.expr:
        chain = values.pop()
        for value in reversed(values):
            name = "both" if isinstance(node.op, ast.And) else "either"
            chain = build_hook_call(name, value, _wrap_in_lambda(chain), anchor=node)
        return chain

    # ---- statements

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        return _rewrite_into_closures(node)

    def visit_Nonlocal(self, node: ast.Nonlocal) -> ast.AST:
        return _build_line_anchor(node)

    def visit_Assign(self, node: ast.Assign) -> ast.AST:
        self.generic_visit(node)
        match node:
            case ast.Assign([ast.Name()], value):
                node.value = _allow_optional_field(value)
            case ast.Assign([ast.Tuple(targets)], ast.Tuple(values) as row):
                if all(isinstance(target, ast.Name) for target in targets):
                    row.elts = list(map(_allow_optional_field, values))
        return node

    def visit_If(self, node: ast.If) -> list[ast.stmt]:
        arms = [node]
        while len(else_body := arms[-1].orelse) == 1 and isinstance(else_body[0], ast.If):
            arms.append(else_body[0])
        if len(arms) == 1:
            sides = self.rewrite_block(node.body, node), self.rewrite_block(else_body, node)
            names = (_build_name_load(closure.name) for closure in sides)
            test = self._rewrite_condition(node.test)
            return [*sides, self._build_hook_statement("branch", test, *names, anchor=node)]
        # The arms stay flat, or a long chain would nest too deep.
        label = next(self._counter)
        body: list[ast.stmt] = []
        self._depth += 1
        for arm in arms:
            side = self.rewrite_block(arm.body, arm)
            side.body.append(self._build_hook_statement("jump", label, anchor=arm))
            test = self._rewrite_condition(arm.test)
            side_name = _build_name_load(side.name)
            body += [side, self._build_hook_statement("branch", test, side_name, anchor=arm)]
        body += self._rewrite_statements(else_body)
        self._depth -= 1
        return self._build_scope(label, body, node)

    def visit_Match(self, node: ast.Match) -> Any:
        subject = f"_subject{next(self._counter)}__"
        tests = [_case_to_condition(case, subject) for case in node.cases]
        if None in tests:
            return self.generic_visit(node)
        arms: list[ast.stmt] = []
        for case, test in reversed(list(zip(node.cases, tests, strict=True))):
            assert test is not None
            arms = [copy_locations(ast.If(test, case.body, arms), case.pattern)]
        subject_assignment = ast.Assign([ast.Name(subject, ast.Store())], self.visit(node.subject))
        return [
            copy_locations(subject_assignment, _build_line_anchor(node)),
            *self._rewrite_statements(arms),
        ]

    def visit_For(self, node: ast.For | ast.While) -> list[ast.stmt]:
        break_label, continue_label, end_label = (next(self._counter) for _ in range(3))
        self._depth += 1
        self._loops.append({ast.Break: break_label, ast.Continue: continue_label})
        body = self._build_scope(continue_label, self._rewrite_statements(node.body), node)
        self._loops.pop()
        else_body = self._rewrite_statements(node.orelse)
        self._depth -= 1
        anchor = _build_line_anchor(node)
        loop: list[ast.stmt]
        if isinstance(node, ast.For):
            for_loop = ast.For(node.target, self.visit(node.iter), body, [])
            loop = [copy_locations(for_loop, anchor)]
        else:
            test = _wrap_in_lambda(self._rewrite_condition(node.test))
            rounds = build_hook_call("rounds", end_label, test, anchor=anchor)
            for_loop = ast.For(ast.Name("_round__", ast.Store()), rounds, body, [])
            loop = self._build_scope(end_label, [copy_locations(for_loop, anchor)], node)
        return self._build_scope(break_label, [*loop, *else_body], node)

    visit_While = visit_For  # noqa: N815 -- a name of `ast`

    def visit_Break(self, node: ast.Break | ast.Continue) -> ast.AST:
        return self._build_hook_statement("jump", self._loops[-1][type(node)], anchor=node)

    visit_Continue = visit_Break  # noqa: N815 -- a name of `ast`

    def visit_Return(self, node: ast.Return) -> ast.AST:
        if not self._depth:
            return self.generic_visit(node)
        return self._build_hook_statement(
            "jump", _RETURN_LABEL, self.visit(node.value or ast.Constant(None)), anchor=node
        )

    def visit_Assert(self, node: ast.Assert) -> ast.AST:
        message = node.msg or ast.Constant("")
        message_argument = (
            message if isinstance(message, ast.Constant) else _wrap_in_lambda(self.visit(message))
        )
        return self._build_hook_statement(
            "check", self._rewrite_condition(node.test), message_argument, anchor=node
        )

    # ---- expressions

    def visit_IfExp(self, node: ast.IfExp) -> ast.AST:
        sides = (_wrap_in_lambda(self.visit(side)) for side in (node.body, node.orelse))
        return build_hook_call("branch", self._rewrite_condition(node.test), *sides, anchor=node)

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.AST:
        return self._build_boolean_chain(node, list(map(self.visit, node.values)))

    def visit_UnaryOp(self, node: ast.UnaryOp) -> ast.AST:
        if isinstance(node.op, ast.Not):
            return build_hook_call("boolean", self._rewrite_condition(node), anchor=node)
        return self.generic_visit(node)

    def visit_Compare(self, node: ast.Compare) -> ast.AST:
        self.generic_visit(node)
        match node:
            case ast.Compare(left, [ast.Is() | ast.IsNot()], [ast.Constant(None)]):
                node.left = _allow_optional(left)
        ops = ast.Constant(tuple(type(op).__name__ for op in node.ops))  # type: ignore[arg-type]
        right, *rest = node.comparators
        return build_hook_call(
            "compare", ops, node.left, right, *map(_wrap_in_lambda, rest), anchor=node
        )

    def visit_NamedExpr(self, node: ast.NamedExpr) -> ast.AST:
        name = _wrap_in_lambda(copy_locations(_build_name_load(node.target.id), node))
        return build_hook_call("assign", name, self.visit(node.value), anchor=node)

    def visit_Lambda(self, node: ast.Lambda) -> ast.AST:
        has_own_variables = any(isinstance(child, ast.NamedExpr) for child in ast.walk(node))
        return node if has_own_variables else self.generic_visit(node)

    def visit_Call(self, node: ast.Call) -> ast.AST:
        match node:
            case ast.Call(ast.Name("super"), []) if self._first_parameter:
                node.args = [
                    copy_locations(_build_name_load(name), node)
                    for name in ("__class__", *self._first_parameter)
                ]
            case ast.Call(
                ast.Call(args=[ast.Call(args=[ast.Name("sum" | "any" | "all")])]) as function,
                [ast.GeneratorExp() | ast.ListComp() as items],
                [],
            ) if items.generators[-1].ifs:
                # an item that is left out becomes one without effect
                _rewrite_filter(function, items, node)
        return self.generic_visit(node)


def _allow_optional(node: ast.expr) -> ast.expr:
    """Let the read of a variable or a field give a `MaybeNone`. Other expressions stay."""
    match node:
        case ast.Call(ast.Attribute(attr="read"), [name]) if is_hook_call(node):
            return build_hook_call("read_optional", name, anchor=name)
        case ast.Call(ast.Attribute(attr="observe"), [site, value]) if is_hook_call(node):
            return build_hook_call("observe", site, _allow_optional(value), anchor=node)
    return _allow_optional_field(node)


def _allow_optional_field(node: ast.expr) -> ast.expr:
    match node:
        case ast.Call(ast.Attribute(attr="attribute"), arguments) if is_hook_call(node):
            return build_hook_call("attribute_optional", *arguments, anchor=node)
    return node


def _rewrite_filter(
    function: ast.expr, items: ast.GeneratorExp | ast.ListComp, call: ast.Call
) -> None:
    """Pass the last `if` of a comprehension to the hooks `passes` and `kept`, in place."""
    generator = items.generators[-1]
    test = generator.ifs[0] if len(generator.ifs) == 1 else ast.BoolOp(ast.And(), generator.ifs)

    def build_filter_hook(name: str, *arguments: ast.expr) -> ast.expr:
        # Each hook needs its own nodes, because later rewrites change them in place.
        function_copy, test_copy = copy.deepcopy((function, copy_locations(test, call)))
        test_block = _wrap_in_lambda(test_copy)
        return build_hook_call(name, function_copy, test_block, *arguments, anchor=call)

    generator.ifs = [build_filter_hook("passes")]
    items.elt = build_filter_hook("kept", _wrap_in_lambda(items.elt))


def _pattern_to_condition(
    pattern: ast.pattern, subject: ast.expr, captures: list[ast.expr]
) -> ast.expr | None:
    """Return the comparisons that a pattern stands for, or None if it does more.

    `captures` gets an expression for each name, which assigns it and is true.
    """
    subject = copy.deepcopy(subject)
    subtests = list[ast.expr | None]()
    bool_op: ast.boolop = ast.And()
    match pattern:
        case ast.MatchValue(value):
            return ast.Compare(subject, [ast.Eq()], [value])
        case ast.MatchSingleton(None):
            return ast.Compare(subject, [ast.Is()], [ast.Constant(None)])
        case ast.MatchAs(inner, name):
            if name is not None:
                assignment = ast.NamedExpr(ast.Name(name, ast.Store()), subject)
                captures.append(ast.Tuple([assignment], ast.Load()))
            if inner is None:
                return ast.Constant(value=True)
            return _pattern_to_condition(inner, subject, captures)
        case ast.MatchOr(patterns) if not any(map(_get_bound_name, ast.walk(pattern))):
            bool_op = ast.Or()
            subtests = [
                _pattern_to_condition(subpattern, subject, captures) for subpattern in patterns
            ]
        case ast.MatchSequence([_, *_] as patterns):
            subtests.append(build_hook_call("is_row", subject, len(patterns), anchor=pattern))
            for index, subpattern in enumerate(patterns):
                item = ast.Subscript(subject, ast.Constant(index), ast.Load())
                subtests.append(_pattern_to_condition(subpattern, item, captures))
    tests = [subtest for subtest in subtests if subtest is not None]
    return ast.BoolOp(bool_op, tests) if tests and len(tests) == len(subtests) else None


def _case_to_condition(case: ast.match_case, subject: str) -> ast.expr | None:
    captures: list[ast.expr] = []
    if (test := _pattern_to_condition(case.pattern, _build_name_load(subject), captures)) is None:
        return None
    extra_tests = [*captures, *filter(None, [case.guard])]
    if extra_tests:
        test = ast.BoolOp(ast.And(), [test, *extra_tests])
    return copy_locations(test, case.pattern)
