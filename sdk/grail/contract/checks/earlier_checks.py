"""Collects from an app's source the conditions that hold when a call reaches an expression.

The result only silences warnings, so it errs towards too many conditions: it ignores that a value
may change after its check, and that a helper or a branch may skip one of its checks.
"""

from __future__ import annotations

import ast
import copy
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise, takewhile

from grail.contract.checks.function_values import contains_expression, iter_assignments


class EarlierChecks:
    """The checks in an app's functions. A call refers to all functions that have its name."""

    def __init__(self, functions: Sequence[ast.FunctionDef]) -> None:
        self._functions: dict[str, list[ast.FunctionDef]] = {}
        self._parents: dict[ast.AST, ast.AST] = {}
        for function in functions:
            self._functions.setdefault(function.name, []).append(function)
            for parent in ast.walk(function):
                self._parents |= dict.fromkeys(ast.iter_child_nodes(parent), parent)

    def list_conditions(self, node: ast.AST) -> list[ast.expr]:
        """Return the conditions that hold at a node. An assignment counts as an equation."""
        conditions: list[ast.expr] = []
        overwritten: set[str] = set()
        while (parent := self._parents.get(node)) is not None:
            conditions += _list_branch_conditions(parent, node)
            block_start = len(conditions)
            for statement in reversed(self.list_earlier_statements(node)):
                overwritten.update(self._iter_overwritten(statement, set()))
                equations = _iter_equations(statement, overwritten)
                conditions[block_start:block_start] = (
                    *self._iter_checks(statement, set()),
                    *equations,
                )
            node = parent
        assert isinstance(node, ast.FunctionDef)
        for name in ("before", *map(_get_name, node.decorator_list)):
            for function in self._functions.get(name, ()):
                if function is not node:
                    conditions += self._iter_all_checks(function, {function})
        for start in self._functions.get("start", ()):
            if start is not node:
                conditions += self._list_deploy_checks(start)
        return conditions

    def _iter_overwritten(self, tree: ast.AST, visited: set[ast.AST]) -> Iterator[str]:
        """Yield what a statement or its helpers assign, other than by adding to it."""
        for node in ast.walk(tree):
            for target, value in iter_assignments(node):
                is_sum = isinstance(value, ast.BinOp) and isinstance(value.op, ast.Add)
                if not (is_sum and contains_expression(value, target)):
                    yield ast.unparse(target)
            if isinstance(node, ast.Call):
                for function in set(self._functions.get(_get_name(node), ())) - visited:
                    visited.add(function)
                    targets = self._iter_overwritten(function, visited)
                    yield from (text for text in targets if not text.isidentifier())

    def _list_deploy_checks(self, start: ast.FunctionDef) -> list[ast.expr]:
        """Return the checks of `start`, with the fields that store its parameters."""
        replacements: dict[str, ast.expr] = {
            parameter.arg: ast.Name(f"start.{parameter.arg}") for parameter in start.args.args[1:]
        }
        for node in ast.walk(start):
            for target, value in iter_assignments(node):
                if isinstance(target, ast.Attribute) and isinstance(value, ast.Name):
                    replacements[value.id] = target
        replacer = _NameReplacer(replacements)
        return [
            replacer.visit(copy.deepcopy(test)) for test in self._iter_all_checks(start, {start})
        ]

    def list_earlier_statements(self, node: ast.AST) -> list[ast.stmt]:
        """Return the statements before a node in its block. An expression has none."""
        if isinstance(node, ast.stmt):
            for _, block in ast.iter_fields(self._parents[node]):
                if isinstance(block, list) and node in block:
                    return block[: block.index(node)]
        return []

    def list_calls(self, function: ast.FunctionDef) -> list[ast.expr]:
        """Return the calls of a function; for a property, its reads."""
        is_property = any(_get_name(node).endswith("property") for node in function.decorator_list)
        kind = ast.Attribute if is_property else ast.Call
        candidates = (node for node in self._parents if isinstance(node, ast.expr))
        return [
            node for node in candidates if type(node) is kind and _get_name(node) == function.name
        ]

    def get_function(self, node: ast.AST) -> ast.FunctionDef:
        """Return the outermost function around a node."""
        while node in self._parents:
            node = self._parents[node]
        assert isinstance(node, ast.FunctionDef)
        return node

    def inline_result(self, call: ast.expr) -> ast.expr | None:
        """Return what a helper or a property returns at its end, in the caller's names."""
        for function in self._functions.get(_get_name(call), ()):
            match function.body[-1]:
                case ast.Return(ast.expr() as result):
                    return substitute_arguments(result, function, call)
        return None

    def _iter_checks(self, statement: ast.AST, visited: set[ast.AST]) -> Iterator[ast.expr]:
        """Yield the conditions that hold after a statement."""
        if (rule := get_required_condition(statement)) is not None:
            yield rule
            return
        match statement:
            case ast.If(test, body, orelse) | ast.While(test, body, orelse):
                if _rules_out_case(body, test):
                    yield _negate(test)
                    for inner in orelse:
                        yield from self._iter_checks(inner, visited)
                elif _rules_out_case(orelse, test):
                    yield test
                elif orelse:  # each side may have its own check
                    for inner in (*body, *orelse):
                        yield from self._iter_checks(inner, visited)
            case ast.For(ast.Name(name) as variable, items, body):
                tests = [test for inner in body for test in self._iter_checks(inner, visited)]
                for item in items.elts if isinstance(items, ast.Tuple | ast.List) else [variable]:
                    yield from map(_NameReplacer({name: item}).visit, copy.deepcopy(tests))
            case ast.Expr(ast.Call() as call) | ast.Assign(value=ast.Call() as call):
                for function in self._functions.get(_get_name(call), ()):
                    if function not in visited:
                        visited.add(function)
                        for test in self._iter_all_checks(function, visited):
                            yield substitute_arguments(test, function, call)

    def _iter_all_checks(self, function: ast.AST, visited: set[ast.AST]) -> Iterator[ast.expr]:
        for node in ast.walk(function):
            yield from self._iter_checks(node, visited)


def get_required_condition(statement: ast.AST) -> ast.expr | None:
    """Return the condition of an `assert` or a `tx.require`, or None for another node."""
    match statement:
        case ast.Assert(test) | ast.Expr(ast.Call(ast.Attribute(attr="require"), [test, *_])):
            return test
        case ast.Expr(ast.Call(ast.Attribute(attr="require"), [], keywords)):
            return {keyword.arg: keyword.value for keyword in keywords}.get("condition")
    return None


def substitute_arguments(node: ast.expr, function: ast.FunctionDef, call: ast.expr) -> ast.expr:
    """Return an expression of a function, with a call's arguments in place of its parameters."""
    if not isinstance(call, ast.Call):  # a property
        call = ast.Call(call, [], [])
    names = [parameter.arg for parameter in (*function.args.posonlyargs, *function.args.args)]
    values = list(call.args)
    if isinstance(call.func, ast.Attribute) and names[:1] in (["self"], ["cls"]):
        owner = call.func.value
        values.insert(0, ast.Name("self") if _get_name(owner) == "super" else owner)
    arguments = dict(zip(names, values, strict=False))
    arguments |= {keyword.arg: keyword.value for keyword in call.keywords if keyword.arg}
    result: ast.expr = _NameReplacer(arguments).visit(copy.deepcopy(node))
    return result


class _NameReplacer(ast.NodeTransformer):
    def __init__(self, replacements: Mapping[str, ast.expr]) -> None:
        self._replacements = replacements

    def visit_Name(self, node: ast.Name) -> ast.expr:
        return self._replacements.get(node.id, node)


def _get_name(node: ast.expr) -> str:
    match node:
        case ast.Call(callee):
            return _get_name(callee)
        case ast.Name(name) | ast.Attribute(attr=name):
            return name
    return ""


def _negate(test: ast.expr) -> ast.expr:
    return ast.UnaryOp(ast.Not(), test)


def _list_branch_conditions(parent: ast.AST, child: ast.AST) -> Iterable[ast.expr]:
    """Return the conditions under which a node evaluates one of its children."""
    match parent:
        case ast.If(test, body) | ast.While(test, body) if child is not test:
            return [test if child in body else _negate(test)]
        case ast.IfExp(test, if_true) if child is not test:
            return [test if child is if_true else _negate(test)]
        case ast.BoolOp(op, operands):
            earlier = takewhile(lambda operand: operand is not child, operands)
            return earlier if isinstance(op, ast.And) else map(_negate, earlier)
        case ast.GeneratorExp(item, loops) | ast.ListComp(item, loops) if child is item:
            return [test for loop in loops for test in loop.ifs]
        case ast.match_case(guard=ast.expr() as guard) if child is not guard:
            return [guard]
        case ast.Match(subject, cases) if isinstance(child, ast.match_case):
            return [
                ast.Compare(
                    subject, [ast.Eq() if case is child else ast.NotEq()], [case.pattern.value]
                )
                for case in cases[: cases.index(child) + 1]
                if isinstance(case.pattern, ast.MatchValue)
            ]
    return []


def _rules_out_case(side: Sequence[ast.stmt], test: ast.expr) -> bool:
    """Return whether a side leaves its block, or corrects a tested value: `if a < b: a += 7`."""
    if side and isinstance(side[-1], ast.Return | ast.Raise | ast.Break | ast.Continue):
        return True
    rules = map(get_required_condition, side)
    if any(isinstance(rule, ast.Constant) and not rule.value for rule in rules):
        return True
    targets = (target for statement in side for target, _ in iter_assignments(statement))
    return any(contains_expression(test, target) for target in targets)


def _iter_orderings(targets: Sequence[ast.expr], value: ast.expr) -> Iterator[ast.expr]:
    """Yield `low <= high` for `low, high = sorted(..)`, or `(a, b) if a < b else (b, a)`."""
    match value:
        case ast.Call(ast.Name("sorted"), _, []):
            yield from (ast.Compare(low, [ast.LtE()], [high]) for low, high in pairwise(targets))
        case ast.IfExp(ast.Compare(left, ops, [right]), ast.Tuple(items)):
            targets_by_item = dict(zip(map(ast.unparse, items), targets, strict=False))
            first = targets_by_item.get(ast.unparse(left))
            second = targets_by_item.get(ast.unparse(right))
            if first and second:
                yield ast.Compare(first, ops, [second])


def _iter_equations(statement: ast.stmt, overwritten: set[str]) -> Iterator[ast.expr]:
    for target, value in iter_assignments(statement):
        match value:
            case _ if isinstance(target, ast.Tuple):
                yield from _iter_orderings(target.elts, value)
            case _ if ast.unparse(value) in overwritten:
                pass  # a copy of an earlier value, such as of an accumulator before it wraps
            case _ if not contains_expression(value, target):
                yield ast.Compare(target, [ast.Eq()], [value])
            case ast.BinOp(_, ast.Add(), increment):  # `count += 1`
                yield ast.Compare(target, [ast.GtE()], [increment])
            case ast.Call(ast.Name("max" | "min" as name), limits):  # `count = max(count, 1)`
                relation = ast.GtE() if name == "max" else ast.LtE()
                yield from (ast.Compare(target, [relation], [limit]) for limit in limits)
