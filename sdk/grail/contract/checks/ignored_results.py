"""Finds the calls of helpers whose yes or no nobody reads, as after a forgotten `assert`.

The traced results show whether a helper answers yes or no. A simulated deploy does not trace a
large class. There, the values that the helper's `return` statements spell out stand in for them.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator, Sequence
from types import FunctionType

from grail.contract.checks.source_index import MAX_DEPTH, UNKNOWN, SourceIndex, walk_source
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.datatypes.values import Condition
from grail.contract.execution.debug.printed_effects import EffectFinder
from grail.contract.execution.debug.static_values import is_constant
from grail.contract.execution.debug.value_classes import get_hint
from grail.contract.execution.merging.states import MaybeNone
from grail.contract.execution.tracer_checks.observations import Observations
from grail.contract.reflection import source

_YES_OR_NO = True, False


class IgnoredResults:
    """Judges the calls of one app's helpers."""

    def __init__(self, code: AppCode, index: SourceIndex, observations: Observations) -> None:
        self._code = code
        self._index = index
        self._observations = observations
        self._effects = EffectFinder(code)

    def iter_calls(self, function: FunctionType) -> Iterator[ast.Call]:
        """Yield the calls in a function that discard a yes or no."""
        for call in _iter_discarded_calls(function):
            if self._answers_yes_or_no(function, call) and self._is_query(function, call):
                yield call

    def _answers_yes_or_no(self, function: FunctionType, call: ast.Call) -> bool:
        traced = self._observations.list_values(function, call)
        if _is_yes_or_no(traced):
            return True
        if traced and all(map(is_constant, traced)):
            return False
        # Merging hides some answers: 1 and 0 become a number.
        return _is_yes_or_no(list(self._iter_spelled_values(function, call, 0)))

    def _list_helpers(self, function: FunctionType, callee: ast.expr) -> list[FunctionType]:
        members = map(source.unwrap_function, self._effects.list_members(function, callee))
        return [inspect.unwrap(each) for each in members if each in self._code.functions and each]

    def _is_query(self, function: FunctionType, call: ast.Call) -> bool:
        """Return whether a call is made for its result. One that writes may only report on that."""
        match call:
            case ast.Call(ast.Name("next"), [items, *_]):
                return not isinstance(items, ast.Name)  # it may only advance an iterator
            case ast.Call(ast.Name(name)) if not self._effects.list_members(function, call.func):
                inner = [n for n in walk_source(function) if getattr(n, "name", None) == name]
                if inner:
                    return not any(self._writes(function, tree) for tree in inner)
                aliased = self._index.list_definitions(function, call.func, 0)
                helpers = [each for pair in aliased for each in self._list_helpers(*pair)]
                if not helpers:
                    return any(isinstance(value, ast.Lambda) for _, value in aliased)
            case _:
                helpers = self._list_helpers(function, call.func)
        trees = ((helper, source.parse_function(helper)) for helper in helpers)
        return bool(helpers) and not any(
            is_action(helper) or tree is None or self._writes(helper, tree)
            for helper, tree in trees
        )

    def _writes(self, function: FunctionType, tree: ast.AST) -> bool:
        """Return whether this code itself writes or pays. A query may call a helper that does."""
        return any(
            self._effects.may_write(function, node)
            for node in ast.walk(tree)
            if not isinstance(node, ast.Call) or not self._list_helpers(function, node.func)
        )

    def _iter_spelled_values(
        self, function: FunctionType, node: ast.expr, depth: int
    ) -> Iterator[object]:
        """Yield the values that an expression may have, or `UNKNOWN` if its source hides them."""
        match node:
            case _ if depth >= MAX_DEPTH:
                yield UNKNOWN
            case ast.Constant(value):
                yield value
            case (
                ast.Compare() | ast.UnaryOp(ast.Not()) | ast.Call(ast.Name("all" | "any" | "bool"))
            ):
                yield from _YES_OR_NO
            case ast.Tuple([answer, ast.Constant(str() | None) | ast.JoinedStr()]):
                yield from self._iter_spelled_values(function, answer, depth)
            case ast.BoolOp(_, operands):
                for operand in operands:
                    yield from self._iter_spelled_values(function, operand, depth)
            case ast.IfExp(_, left, right) | ast.BinOp(left, ast.BitAnd() | ast.BitOr(), right):
                yield from self._iter_spelled_values(function, left, depth)
                yield from self._iter_spelled_values(function, right, depth)
            case ast.Call(callee) if helpers := self._list_helpers(function, callee):
                for helper in helpers:
                    yield from self._iter_spelled_results(helper, depth + 1)
            case _ if definitions := self._index.list_definitions(function, node, depth):
                for scope, definition in definitions:
                    yield from self._iter_spelled_values(scope, definition, depth + 1)
            case _:
                yield UNKNOWN

    def _iter_spelled_results(self, helper: FunctionType, depth: int) -> Iterator[object]:
        is_declared = get_hint(helper, "return") is bool
        for result in _iter_returned(source.parse_function(helper)):
            for value in self._iter_spelled_values(helper, result, depth):
                yield from _YES_OR_NO if is_declared and value is UNKNOWN else [value]


def _iter_returned(node: ast.AST | None) -> Iterator[ast.expr]:
    """Yield what a function returns, and not what the functions inside it do."""
    for child in ast.iter_child_nodes(node) if node else ():
        if isinstance(child, ast.Return):
            yield child.value or ast.Constant(None)
        elif not isinstance(child, source.FunctionNode):
            yield from _iter_returned(child)


def _is_yes_or_no(results: Sequence[object]) -> bool:
    """Return whether results are bools, or stand for them: 1 and 0, or an error and None."""
    answers = [answer for result in results for answer in _list_answers(result)]
    if any(answer is False for answer in answers):
        return True
    are_verdicts = all(
        isinstance(answer, str | Exception | None) or (isinstance(answer, int) and answer in {0, 1})
        for answer in answers
    )
    return are_verdicts and len(set(map(bool, answers))) == 2


def _list_answers(result: object) -> Sequence[object]:
    """Return the plain values that a traced result stands for."""
    if isinstance(result, Condition):
        return [bool(result.element.value)] if result.element.is_constant else _YES_OR_NO
    if isinstance(result, MaybeNone):
        return [None, *_list_answers(result.value)]
    if type(result) is tuple and len(result) == 2 and isinstance(result[1], str | None):
        return _list_answers(result[0])  # an answer with its reason
    return [result]


def _iter_discarded_calls(function: FunctionType) -> Iterator[ast.Call]:
    nodes = list(walk_source(function))
    names = (node for node in nodes if isinstance(node, ast.Name))
    read_names = {name.id for name in names if isinstance(name.ctx, ast.Load)}
    for node in nodes:
        match node:
            case ast.Expr(value):
                yield from _iter_final_calls(value)
            case ast.Assign(
                [ast.Name(name) | ast.Tuple([ast.Name(name), _])], value
            ) | ast.AnnAssign(ast.Name(name), _, ast.expr() as value) if (
                name not in read_names and not name.startswith("_")
            ):
                yield from _iter_final_calls(value)


def _iter_final_calls(node: ast.expr) -> Iterator[ast.Call]:
    """Yield the calls whose results become the value of an expression, and decide nothing."""
    match node:
        case ast.Call():
            yield node
        case ast.BoolOp(_, [*_, last]) | ast.ListComp(last):
            yield from _iter_final_calls(last)
        case ast.IfExp(_, first, second):
            yield from _iter_final_calls(first)
            yield from _iter_final_calls(second)
