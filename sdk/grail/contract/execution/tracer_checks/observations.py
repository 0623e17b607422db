"""Records the values of an app's tests, comparisons, lookups and calls, in a trace of its own.

Python decides these without the compiler if no placeholder is among their operands, so an ordinary
trace does not show them. The observed trace is discarded, and so cannot change an id.
"""

from __future__ import annotations

import ast
import warnings
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import lru_cache
from types import CodeType, FunctionType
from typing import Any

from grail.contract.app_class.layout import Layout
from grail.contract.execution import function_syntax
from grail.contract.execution.debug import printing
from grail.contract.execution.debug.recompile import (
    build_hook_call,
    copy_locations,
    is_hook_call,
    recompile_function,
)
from grail.contract.execution.merging.plan import use_temporary_plans
from grail.contract.execution.tracer_checks.stand_ins import preserve_random_state
from grail.contract.language.running import current_traced_call
from grail.contract.reflection import debuggers, source, traced_code
from grail.contract.reflection.source_text import find_source, read_source_text, unwrap_code
from grail.errors import GrailError


class Observations:
    """The values that each observed expression has had in all execution paths."""

    def __init__(self, log: list[tuple[object, object]]) -> None:
        self._values = defaultdict[object, list[Any]](list)
        for site, value in log:
            self._values[site].append(value)

    def list_values(self, function: FunctionType, node: ast.expr | ast.arg) -> list[Any]:
        """Return the values of a node. There are none if it never ran, or only for a message."""
        if isinstance(node, ast.Constant):
            return [node.value]
        return self._values.get((function.__code__.co_filename, *source.get_span(node)), [])


NOTHING = Observations([])


def observe_methods(layout: Layout, trace_methods: Callable[[], object]) -> Observations:
    """Trace all methods with probes. If that fails, nothing counts as observed."""
    functions = layout.code.functions
    if not _add_probes(layout, functions):
        return NOTHING
    try:
        with (
            probe_functions(layout, functions) as log,
            use_temporary_plans(layout),
            preserve_random_state(),
            debuggers.suspend_breakpoints(),
            warnings.catch_warnings(action="ignore"),
        ):
            trace_methods()
    except GrailError:  # a part of the paths would make tests look constant
        return NOTHING
    return Observations(log)


@contextmanager
def probe_functions(
    layout: Layout, functions: Iterable[FunctionType]
) -> Iterator[list[tuple[object, object]]]:
    """Let a block's traces run these functions with probes. Yields the log for `Observations`."""
    codes = traced_code.replacements_by_layout.get(layout, {})
    traced_code.replacements_by_layout[layout] = {**codes, **_add_probes(layout, functions)}
    layout.observed = []
    try:
        yield layout.observed
    finally:
        layout.observed = None
        traced_code.replacements_by_layout[layout] = codes


def _add_probes(layout: Layout, functions: Iterable[FunctionType]) -> dict[FunctionType, CodeType]:
    codes = traced_code.replacements_by_layout.get(layout, {})
    probed_codes = {}
    for function in functions:
        code = codes.get(function, function.__code__)
        if probed_code := _compile_with_probes(code, code.co_filename, read_source_text(code)):
            probed_codes[function] = probed_code
    return probed_codes


def _get_log() -> list[tuple[object, object]]:
    call = current_traced_call.get(None)
    log = None if call is None else call._layout.observed  # noqa: SLF001 -- public names belong to the app's methods
    return [] if log is None else log


class Probes(printing.DebugGuard):
    """The hooks of a function with probes. Its prints stay guarded."""

    @staticmethod
    def observe(site: object, value: object) -> object:
        """Record the value of an expression."""
        _get_log().append((site, value))
        return value

    @staticmethod
    def count_observed() -> int:
        """Return the argument for `forget_observed`."""
        return len(_get_log())

    @staticmethod
    def forget_observed(count: int, message: object) -> object:
        """Forget what the code of a message has done, because it decides no rule."""
        del _get_log()[count:]
        return message


@lru_cache(256)
def _compile_with_probes(code: CodeType, file: str, text: str) -> CodeType | None:
    """Return a function's code with probes. None if it has no source, or nothing to observe."""
    guard = printing.find_print_guard(code)
    found = find_source(code)
    if found is None:
        return None
    if not any(_iter_observed_nodes(found.tree)) and not _list_annotated_arguments(found.tree):
        return None
    probes = Probes(unwrap_code(code), guard.effects if guard else printing.NO_EFFECTS)

    def insert_hooks(tree: ast.FunctionDef) -> None:
        printing.DebugCodeTransformer(tree, probes.effects).insert_guards()
        insert_probes(tree, file)

    return recompile_function(probes.original, text, insert_hooks, probes, as_imported=False)


def insert_probes(tree: ast.FunctionDef, file: str) -> None:
    """Pass each observed expression and parameter through the hook `observe`, in place."""
    inserter = _ObservationInserter(tree, file)
    tree.body = list(map(inserter.visit, tree.body))
    for function in [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)]:
        for argument in _list_annotated_arguments(function.args):
            site: Any = file, *source.get_span(argument)
            value = ast.Name(argument.arg, ast.Load())
            probe = build_hook_call("observe", ast.Constant(site), value, anchor=function.body[0])
            function.body.insert(0, copy_locations(ast.Expr(probe), function.body[0]))


def _list_annotated_arguments(tree: ast.AST) -> list[ast.arg]:
    """Return the parameters that may be `Private`."""
    return [node for node in ast.walk(tree) if isinstance(node, ast.arg) and node.annotation]


class _ObservationInserter(ast.NodeTransformer):
    def __init__(self, tree: ast.FunctionDef, file: str) -> None:
        self._file = file
        self._observed = set(_iter_observed_nodes(tree))
        self._messages = {
            part for node in ast.walk(tree) for part in function_syntax.list_messages(node)
        }

    def visit(self, node: ast.AST) -> Any:
        if isinstance(node, ast.pattern | ast.Constant | ast.Starred):
            return node
        if isinstance(node, ast.expr) and node in self._messages:
            count = build_hook_call("count_observed", anchor=node)
            return build_hook_call("forget_observed", count, node, anchor=node)
        self.generic_visit(node)
        if not isinstance(node, ast.expr) or node not in self._observed or is_hook_call(node):
            return node
        site: Any = self._file, *source.get_span(node)
        return build_hook_call("observe", ast.Constant(site), node, anchor=node)


def _iter_observed_nodes(tree: ast.AST) -> Iterator[ast.expr]:
    for node in ast.walk(tree):
        yield from iter_tests(node)
        match node:
            case ast.Compare(left, _, others):
                parts = [node, left, *others]
            case ast.Subscript(items, key, ast.Load()):
                parts = [items, key]
            case ast.BinOp(left, ast.BitAnd() | ast.BitXor() | ast.Sub(), right):  # of sets
                parts = [left, right]
            case (
                ast.ListComp(item)
                | ast.GeneratorExp(item)
                | ast.AnnAssign(value=ast.expr() as item)
            ):
                parts = [item]
            case ast.Match(subject) | ast.For(iter=subject) | ast.comprehension(iter=subject):
                parts = [subject]
            case ast.Call() if not is_hook_call(node):
                parts = [node, *list_inputs(node)]
            case _:
                continue
        yield from filter(_can_probe, parts)


def _can_probe(node: ast.expr) -> bool:
    """A slice cannot be an argument, and merging recognizes `sum(items[a:b])` and its like."""
    match node:
        case ast.Tuple(parts):
            return not any(isinstance(part, ast.Slice) for part in parts)
        case ast.Subscript(slice=ast.Slice()) | ast.Slice() | ast.GeneratorExp() | ast.ListComp():
            return False
    return True


def list_inputs(call: ast.Call) -> list[ast.expr]:
    """Return the object whose method is called, if there is one, and the arguments."""
    owners = [call.func.value] if isinstance(call.func, ast.Attribute) else []
    return [*owners, *call.args, *(keyword.value for keyword in call.keywords)]


def iter_tests(node: ast.AST) -> Iterator[ast.expr]:
    """Yield the expressions whose truth a node asks for, without `and`, `or` and `not`."""
    tests: list[ast.expr] = []
    match node:
        case ast.If(test) | ast.IfExp(test) | ast.While(test) | ast.Assert(test):
            tests = [test]
        case ast.UnaryOp(ast.Not(), test) | ast.match_case(guard=ast.expr() as test):
            tests = [test]
        case ast.BoolOp(_, [*operands, _]):  # the last one is a test only if the whole is
            tests = operands
        case ast.comprehension(ifs=filters):
            tests = filters
        case ast.Call(ast.Name("all" | "any"), [ast.GeneratorExp(test) | ast.ListComp(test)]):
            tests = [test]
        case ast.Call(ast.Attribute(attr="require"), arguments, keywords):
            tests = [*arguments[:1], *(each.value for each in keywords if each.arg == "condition")]
    for test in tests:
        yield from _iter_operands(test)


def _iter_operands(test: ast.expr) -> Iterator[ast.expr]:
    match test:
        case ast.BoolOp(_, operands):
            for operand in operands:
                yield from _iter_operands(operand)
        case ast.UnaryOp(ast.Not(), operand):
            yield from _iter_operands(operand)
        case _:
            yield test
