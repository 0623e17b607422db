"""Finds handlers that never run, in the code that the syntax check does not read.

An app's numbers never raise Python's errors: a division by zero rejects the call. Nor do its maps.
"""

from __future__ import annotations

import ast
import contextlib
from collections.abc import Iterable, Iterator, Sequence
from types import FunctionType

from grail.contract.checks.source_index import SourceIndex, walk_source
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution.tracer_checks.observations import Observations
from grail.contract.language.public_names import is_map
from grail.contract.reflection.instructions import summarize_bytecode
from grail.errors import RefusalKind
from grail.zk.circuit import Circuit
from grail.zk.refusal_kinds import classify_rule_message

SourceLine = tuple[str, int]

_EXPECTED_ERRORS = {
    RefusalKind.DIVISION: (ZeroDivisionError, ArithmeticError, Exception, BaseException),
    RefusalKind.UNDERFLOW: (OverflowError, ArithmeticError, Exception, BaseException),
    RefusalKind.OVERFLOW: (OverflowError, ArithmeticError),  # any use of a number may have one
}
"""The errors that an author may catch for each kind of rejection."""

_ARITHMETIC_WARNING = (
    "this handler does not run for a division by zero or a number out of range, which reject the "
    "call. Hint: test the case first, as in `a // b if b else 0`"
)
_MAP_WARNING = (
    "this handler does not run for a missing map key, because a missing entry reads as 0. "
    "Hint: write `.get(key, default)`"
)


def find_dead_handlers(
    code: AppCode, circuits: Iterable[Circuit], observations: Observations
) -> Iterator[tuple[SourceLine, str]]:
    """Yield a warning for each handler around an operation that these circuits reject."""
    unread = (function for function in code.functions if function not in code.named)
    functions = [each for each in unread if summarize_bytecode(each.__code__).has_handler]
    if not functions:
        return
    errors = {
        ((rule.file, rule.line), error)
        for circuit in circuits
        for rule in circuit.statements
        if not any(role == "divisor" and value.is_constant for role, value in rule.operands)
        for error in _EXPECTED_ERRORS.get(classify_rule_message(rule.message), ())
    }
    index = SourceIndex(code, code.functions)
    for function in functions:
        for line, names, body in _iter_handlers(index, function):
            caught = [index.look_up(function, name) for name in names]
            lines = _list_lines(code, function, body)
            handler_line = function.__code__.co_filename, line
            if any(place in lines and error in caught for place, error in errors):
                yield handler_line, _ARITHMETIC_WARNING
            elif caught == [KeyError] and _reads_only_maps(function, body, observations):
                yield handler_line, _MAP_WARNING


def _reads_only_maps(
    function: FunctionType, body: Sequence[ast.stmt], observations: Observations
) -> bool:
    nodes = (node for statement in body for node in ast.walk(statement))
    tables = (node.value for node in nodes if isinstance(node, ast.Subscript))
    values = [value for table in tables for value in observations.list_values(function, table)]
    return bool(values) and all(map(is_map, values))


def _iter_handlers(
    index: SourceIndex, function: FunctionType
) -> Iterator[tuple[int, Sequence[ast.expr], Sequence[ast.stmt]]]:
    """Yield the line, the error classes and the protected code of each handler that goes on."""
    for node in walk_source(function):
        match node:
            case ast.Try(body, handlers):
                for handler in handlers:
                    names = handler.type or ast.Name("BaseException")
                    if not isinstance(handler.body[0], ast.Raise):  # that rejects the call too
                        yield handler.lineno, getattr(names, "elts", [names]), body
            case ast.With([ast.withitem(ast.Call(callee, arguments))], body):
                if index.look_up(function, callee) is contextlib.suppress:
                    yield node.lineno, arguments, body


def _list_lines(code: AppCode, function: FunctionType, body: Sequence[ast.stmt]) -> set[SourceLine]:
    """Return the lines of these statements, and of the app's functions that they name."""
    nodes = [(function, node) for statement in body for node in ast.walk(statement)]
    unseen = set(code.functions) - {function}
    for _, node in nodes:  # grows
        name = getattr(node, "attr", getattr(node, "id", ""))
        callees = {each for each in unseen if each.__name__ == name}
        unseen -= callees
        nodes += ((callee, part) for callee in callees for part in walk_source(callee))
    return {(owner.__code__.co_filename, getattr(node, "lineno", 0)) for owner, node in nodes}
