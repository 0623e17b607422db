"""Builds the error for a broken invariant.

To find the line and the values, it runs a copy of the invariant that records its operands, as
pytest does for an `assert`. An invariant that holds never pays for this.
"""

from __future__ import annotations

import ast
import inspect
import traceback
from contextlib import redirect_stdout, suppress
from copy import deepcopy
from io import StringIO
from types import FunctionType
from typing import Any

from grail.contract.audit.evaluation.evaluator import InvariantEvaluator
from grail.contract.audit.invariant import call_invariant
from grail.contract.audit.views import to_builtin_value
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_own_bytecode
from grail.errors import InvalidInput
from grail.simulation.invariants.errors import InvariantBroken
from grail.simulation.invariants.steps import SimulatedStep
from grail.zk import location

MAX_VALUES = 10
MAX_VALUE_LENGTH = 200


def build_error(
    app: str, method: FunctionType, step: SimulatedStep, cause: str, raised: BaseException | None
) -> InvariantBroken:
    """Return the error for an invariant that is false after a step, or that has `raised`."""
    function = inspect.unwrap(method)
    file = function.__code__.co_filename
    recorder = _Recorder(function.__code__.co_firstlineno, only_fields=step.has_secrets)
    try:
        recording_copy = _compile_recording_copy(function, recorder)
    except (OSError, SyntaxError):  # there is no source, as in `python -c`
        _record_fields(function, step, recorder)
    else:
        with suppress(InvalidInput), redirect_stdout(StringIO()):
            step.forget_reads()
            call_invariant(recording_copy, step, InvariantEvaluator(step.chain.app))
    line = recorder.line
    if raised is not None:
        for frame, number in traceback.walk_tb(raised.__traceback__):
            code = frame.f_code  # that of the evaluator's copy
            if (code.co_filename, code.co_qualname) == (file, function.__code__.co_qualname):
                line = number

    values = dict(list(recorder.values.items())[-MAX_VALUES:])
    name = method.__name__
    lines = [
        f"{location.format_location(file, line)}: {cause} breaks the invariant {name} of {app}"
    ]
    lines += (inspect.getdoc(method) or "").splitlines()[:1]
    if raised is not None:
        lines.append(f"it raised {type(raised).__name__ if step.has_secrets else repr(raised)}")
    lines += [f"{text} = {value}" for text, value in values.items()]
    error = InvariantBroken("\n  ".join(lines))
    error.add_note("hint: this step was reverted. Fix the app, or the invariant")
    error.app = app
    error.invariant = name
    error.file = file
    error.line = line
    error.values = values
    return error


class _Recorder:
    """Collects the latest value of each operand, and the line of the last `return`."""

    def __init__(self, line: int, *, only_fields: bool) -> None:
        """Set `only_fields` if the call has a secret, from which any other value may derive."""
        self.line = line
        self.values: dict[str, str] = {}
        self._only_fields = only_fields

    def record_operand(self, text: str, value: object) -> object:
        subject, _, name = text.rpartition(".")
        is_field = subject in {"self", "step.before"} and name.isidentifier()
        if is_field or not self._only_fields:
            builtin = to_builtin_value(value)
            formatted = f"{builtin:,}" if type(builtin) is int else repr(builtin)
            if len(formatted) > MAX_VALUE_LENGTH:
                formatted = f"{formatted[:MAX_VALUE_LENGTH]}.."
            self.values.pop(text, None)
            self.values[text] = formatted
        return value

    def record_return(self, line: int, value: object) -> object:
        self.line = line
        return value


def _record_fields(function: FunctionType, step: SimulatedStep, recorder: _Recorder) -> None:
    """Record the app's fields and maps that a function's bytecode names."""
    for name in summarize_own_bytecode(function.__code__).names:
        with suppress(Exception):  # most names are no fields, and a property may raise anything
            if not callable(value := getattr(step.after, name)):
                recorder.record_operand(f"step.before.{name}", getattr(step.before, name))
                recorder.record_operand(f"self.{name}", value)


def _compile_recording_copy(function: FunctionType, recorder: _Recorder) -> Any:
    """Return a copy of a function that reports to `recorder`. Raises `OSError` without source."""
    definition = deepcopy(source.parse_function(function))
    if not isinstance(definition, ast.FunctionDef):
        raise OSError("the function has no source")
    definition.decorator_list = []
    definition.args.defaults = []
    definition.args.kw_defaults = [None] * len(definition.args.kwonlyargs)
    module = ast.Module([_Instrumenter().visit(definition)], [])
    namespace = {**function.__globals__, **inspect.getclosurevars(function).nonlocals}
    namespace["@operand"] = recorder.record_operand
    namespace["@return"] = recorder.record_return
    code = compile(ast.fix_missing_locations(module), function.__code__.co_filename, "exec")
    defined: dict[str, Any] = {}
    exec(code, namespace, defined)  # noqa: S102 -- the author's own invariant
    copy = defined[definition.name]
    copy.__defaults__ = function.__defaults__
    copy.__kwdefaults__ = function.__kwdefaults__
    return copy


class _Instrumenter(ast.NodeTransformer):
    """Wraps each result, and each operand of a comparison or a result, in a recording call."""

    def visit_Return(self, node: ast.Return) -> ast.Return:
        result = self._wrap_operands(node.value or ast.Constant(None))
        node.value = _make_call("@return", node.lineno, result)
        return node

    def visit_Compare(self, node: ast.Compare) -> ast.expr:
        return self._wrap_operands(node)

    def _wrap_operands(self, node: ast.expr) -> ast.expr:
        wrap = self._wrap_operands
        match node:
            case ast.Constant() | ast.Starred():
                pass
            case ast.Compare():
                node.left = wrap(node.left)
                node.comparators = list(map(wrap, node.comparators))
            case ast.BoolOp():
                node.values = list(map(wrap, node.values))
            case ast.BinOp():
                node.left = wrap(node.left)
                node.right = wrap(node.right)
            case ast.UnaryOp():
                node.operand = wrap(node.operand)
            case ast.IfExp():
                node.body = wrap(node.body)
                node.orelse = wrap(node.orelse)
            case ast.Tuple() | ast.Set() | ast.List():
                node.elts = list(map(wrap, node.elts))
            case ast.GeneratorExp():  # `all` stops at the false item, so that is recorded last
                node.elt = wrap(node.elt)
            case ast.Call(func=ast.Name(id="all" | "any" | "bool") | ast.Attribute(attr="isclose")):
                node.args = list(map(wrap, node.args))
            case _:
                return _make_call("@operand", ast.unparse(node), node)
        return node


def _make_call(function: str, label: str | int, value: ast.expr) -> ast.Call:
    return ast.Call(ast.Name(function, ast.Load()), [ast.Constant(label), value], [])
