"""Finds code that inspects a string which was formatted from a runtime value.

In a trace, such a string has the name of the value, and not its digits. It may be joined, padded
and passed on until it ends in a message. Any other use would give one result for all calls.
"""

from __future__ import annotations

import ast
import dataclasses
import inspect
from collections.abc import Iterator
from types import FunctionType, ModuleType

from grail.contract.checks.source_index import UNKNOWN, SourceIndex, walk_source
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution import function_syntax
from grail.contract.execution.tracer_checks.observations import Observations, list_inputs
from grail.contract.language.texts import is_formatted
from grail.contract.reflection import source
from grail.errors import InvalidInput
from grail.zk import location

_CONTAINERS = tuple, list, set, frozenset, dict
_SEARCHING_METHODS = frozenset(
    {"get", "pop", "setdefault", "index", "count", "remove", "__getitem__", "__contains__"}
    | {"isdisjoint", "issubset", "issuperset", "intersection", "difference", "symmetric_difference"}
)
_MAX_DEPTH = 4


def check_formatted_text(code: AppCode, observations: Observations) -> None:
    """Raise `InvalidInput` at the first line that compares, looks up or parses such a string."""
    index = SourceIndex(code, code.functions)
    for function in code.functions:
        uses = _FunctionUses(function, index, observations).iter_inspecting_nodes()
        if node := min(uses, key=source.get_span, default=None):
            raise InvalidInput(
                f"{location.format_location(function.__code__.co_filename, node.lineno)}: "
                f"`{ast.unparse(node):.60}` uses a string that is formatted from a value which is "
                "unknown when the app is compiled, so only a message or a print can use it",
                hint="compare the values themselves. A key may be a tuple: PRICES[row, seat]",
            )


def _has_formatted(value: object, depth: int = 0) -> bool:
    """Return whether a value is such a string, or has one as an item, a key or a field."""
    if isinstance(value, _CONTAINERS):
        parts = list(value)
    elif dataclasses.is_dataclass(type(value)):
        parts = list(source.get_instance_attributes(value).values())
    else:
        return is_formatted(value)
    return depth < _MAX_DEPTH and any(_has_formatted(part, depth + 1) for part in parts)


def _has_formatted_value(value: object) -> bool:
    return isinstance(value, dict) and _has_formatted(list(value.values()))


def _is_empty(value: object) -> bool:
    return value is None or (type(value) in {str, *_CONTAINERS} and not value)


class _FunctionUses:
    """Judges the expressions of one function by their observed operands."""

    def __init__(
        self, function: FunctionType, index: SourceIndex, observations: Observations
    ) -> None:
        self._function = function
        self._index = index
        self._observations = observations

    def _list_values(self, node: ast.expr) -> list[object]:
        """Return a node's values. Slices and comprehensions have no probes, but their parts do."""
        match node:
            case ast.Subscript(whole, ast.Slice()):
                return self._list_values(whole)
            case ast.ListComp(item) | ast.GeneratorExp(item):
                return [[value] for value in self._list_values(item)]
        return self._observations.list_values(self._function, node)

    def iter_inspecting_nodes(self) -> Iterator[ast.expr]:
        nodes = list(walk_source(self._function))
        unused_results = self._find_unused_results(nodes)
        message_code = self._find_message_code(nodes)
        for node in (node for node in nodes if node not in message_code):
            match node:
                case ast.Compare(left, _, others) if self._compares([left, *others]):
                    yield node
                case ast.BinOp(left, ast.BitAnd() | ast.BitXor() | ast.Sub(), right) if (
                    self._compares([left, right])
                ):
                    yield node
                case ast.Subscript(items, key) if self._looks_up(items, key):
                    yield node
                case ast.Match(subject) if self._has_formatted(subject):
                    yield subject
                case ast.For(iter=text) | ast.comprehension(iter=text) if self._is_formatted(text):
                    yield text
                case ast.Call(ast.Attribute(items, name), [key, *_]) if (
                    name in _SEARCHING_METHODS and self._searches(items, key)
                ):
                    yield node
                case ast.Call() if node not in unused_results and self._parses(node):
                    yield node

    def _find_unused_results(self, nodes: list[ast.AST]) -> set[ast.expr | None]:
        calls = list(self._index.iter_calls(self._function))
        is_procedure = bool(calls) and all(
            any(isinstance(node, ast.Expr) and node.value is call for node in walk_source(caller))
            for caller, call in calls
        )
        own_returns = getattr(nodes[0], "body", []) if nodes and is_procedure else []
        return {
            node.value
            for node in nodes
            if isinstance(node, ast.Expr) or (isinstance(node, ast.Return) and node in own_returns)
        }

    def _find_message_code(self, nodes: list[ast.AST]) -> set[ast.AST]:
        """Return the nodes of the statements whose only effect is on the text of a message."""
        messages = {part for node in nodes for part in function_syntax.iter_message_nodes(node)}
        reads = [n for n in nodes if isinstance(n, ast.Name) and isinstance(n.ctx, ast.Load)]
        names = set(self._function.__code__.co_varnames)
        while True:
            statements = (node for node in nodes if self._only_assigns(node, names))
            code = {part for statement in statements for part in ast.walk(statement)}
            needed = names & {
                each.id for each in reads if each not in code and each not in messages
            }
            if not needed:
                return code
            names -= needed

    def _only_assigns(self, node: ast.AST, names: set[str]) -> bool:
        match node:
            case ast.Assign([ast.Name(name)], value) | ast.AugAssign(ast.Name(name), _, value):
                is_assignment = name in names
            case ast.If(value, body, orelse):
                is_assignment = all(self._only_assigns(each, names) for each in (*body, *orelse))
            case _:
                return False
        calls = (part for part in ast.walk(value) if isinstance(part, ast.Call))
        return is_assignment and all(self._is_unobserved(call.func) for call in calls)

    def _is_formatted(self, node: ast.expr) -> bool:
        return any(map(is_formatted, self._list_values(node)))

    def _has_formatted(self, node: ast.expr) -> bool:
        return any(map(_has_formatted, self._list_values(node)))

    def _compares(self, sides: list[ast.expr]) -> bool:
        # `error is None` and `errors == []` only ask whether there is a message.
        values = list(map(self._list_values, sides))
        if any(side and all(map(_is_empty, side)) for side in values):
            return False
        # Two dicts compare their values too, while `in` looks only at keys.
        compares_dicts = all(any(isinstance(each, dict) for each in side) for side in values)
        has_text = _has_formatted_value if compares_dicts else is_formatted
        return any(_has_formatted(each) or has_text(each) for side in values for each in side)

    def _looks_up(self, items: ast.expr, key: ast.expr) -> bool:
        if self._is_formatted(items):
            return not isinstance(key, ast.Slice) or key.lower is not None  # `message[:80]` is fine
        return self._searches(items, key)

    def _searches(self, items: ast.expr, key: ast.expr) -> bool:
        containers = [each for each in self._list_values(items) if isinstance(each, _CONTAINERS)]
        is_text_key = any(isinstance(each, (str, *_CONTAINERS)) for each in self._list_values(key))
        has_formatted_items = is_text_key and any(map(_has_formatted, containers))
        return bool(containers) and (self._has_formatted(key) or has_formatted_items)

    def _parses(self, call: ast.Call) -> bool:
        """Return whether code without probes turns such a string into anything but a message."""
        inputs = [value for node in list_inputs(call) for value in self._list_values(node)]
        in_sets = (item for each in inputs if isinstance(each, set | frozenset) for item in each)
        if not any(map(is_formatted, (*inputs, *in_sets))) or not self._is_unobserved(call.func):
            return False
        results = self._list_values(call)
        is_plain = any(isinstance(each, int | float | str | bytes | None) for each in results)
        return is_plain and not any(map(_has_formatted, results))

    def _is_unobserved(self, callee: ast.expr) -> bool:
        value = self._index.look_up(self._function, callee)
        if value is not UNKNOWN:
            function = source.unwrap_function(value)
            is_lambda = getattr(function, "__name__", "") == "<lambda>"
            return is_lambda or function not in self._index.functions
        if isinstance(callee, ast.Name):  # as after `get = PRICES.get`
            definitions = self._index.list_definitions(self._function, callee, 0)
            values = (self._index.look_up(*definition) for definition in definitions)
            return any(
                inspect.ismethoddescriptor(each) or inspect.isbuiltin(each) for each in values
            )
        owners = self._list_values(callee.value) if isinstance(callee, ast.Attribute) else []
        return any(
            isinstance(owner, str | ModuleType) or type(owner).__module__ == "re"
            for owner in owners
        )
