"""Finds each test of an app that has one outcome in all execution paths, and should not.

A test is a comparison, or an operand of `and`, `or`, `not`, `if` or a rule. One outcome is right
for an author's switch, a postcondition, and an `assert` that narrows a type. Those compare values
of one type, or test a number, a bool or a value that may be None. The other tests are reported.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from dataclasses import dataclass, is_dataclass
from enum import Enum, Flag
from functools import partial
from itertools import product
from types import FunctionType
from typing import Any, NamedTuple

from grail.contract.checks.source_index import SourceIndex, walk_source
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.composites.packed import is_record
from grail.contract.datatypes.list_fields import Cells
from grail.contract.datatypes.values import Condition, Number, Text
from grail.contract.execution.merging.states import MaybeNone
from grail.contract.execution.tracer_checks.observations import Observations, iter_tests
from grail.contract.reflection import source
from grail.contract.reflection.instructions import can_return_value

_PYTHON_TYPES: dict[type, tuple[type, ...]] = {
    int: (int, float, Number, Condition),
    str: (str, Text),
    bytes: (bytes, Bytes32),
    list: (list, Cells),
    tuple: (tuple,),
}
"""Each type of Python, with the classes whose values can equal its values."""

_OTHER_TYPES = "it compares different types. Hint: compare with a value of the same type"


class ConstantTest(NamedTuple):
    """A test, its only outcome, and the probable mistake with a hint."""

    node: ast.expr
    outcome: bool
    cause: str


class FunctionTests:
    """Judges the tests of one function by their observed values."""

    def __init__(
        self, function: FunctionType, index: SourceIndex, observations: Observations
    ) -> None:
        self._function = function
        self._index = index
        self._list_values = partial(observations.list_values, function)

    def iter_constant_tests(self) -> Iterator[ConstantTest]:
        """Yield the mistaken tests. One that belongs to several nodes comes several times."""
        nodes = list(walk_source(self._function))
        data = {part for node in filter(_holds_data, nodes) for part in ast.iter_child_nodes(node)}
        for node in nodes:
            if isinstance(node, ast.Compare) and node not in data:
                yield from self._judge_comparison(node)
            elif isinstance(node, ast.Match):
                yield from self._judge_cases(node)
                yield from self._judge_class_cases(node)
            elif isinstance(node, ast.BoolOp):
                yield from self._judge_alternatives(node)
            if not isinstance(node, ast.Call) or not self._index.calls_own_require(node):
                for test in iter_tests(node):
                    yield from self._judge_truth(test)

    def has_suspect_test(self) -> bool:
        """Return whether the source alone suggests a mistaken test, which a trace can confirm."""
        for node in walk_source(self._function):
            for test in iter_tests(node):
                is_method = inspect.isfunction(self._index.look_up(self._function, test))
                if is_method or self._is_tuple(self._function, test):
                    return True
            match node:
                case ast.BoolOp(
                    ast.Or(), [ast.Compare(ops=[ast.Eq()]), ast.Name() | ast.Attribute(), *_]
                ):
                    return True  # `tx.sender == self.admin or self.owner`
        return False

    def _is_tuple(self, function: FunctionType, node: ast.expr, depth: int = 0) -> bool:
        """Return whether each definition of a value spells out a tuple, as `return ok, reason`."""
        match node:
            case ast.Tuple(items):
                return any(not isinstance(item, ast.Starred) for item in items)
            case ast.IfExp(_, first, second):
                definitions = [(function, first), (function, second)]
            case _:
                definitions = self._index.list_definitions(function, node, depth)
        if isinstance(node, ast.Call) and definitions:
            helper = source.parse_function(definitions[0][0])
            if not isinstance(helper, ast.FunctionDef) or _can_reach_end(helper.body):
                return False  # with another switch, it may return None
        return bool(definitions) and all(self._is_tuple(*each, depth + 1) for each in definitions)

    def _find_only_outcome(self, test: ast.expr) -> bool | None:
        outcomes = set(map(_get_fixed_truth, self._list_values(test)))
        return outcomes.pop() if len(outcomes) == 1 else None

    def _is_switch(self, node: ast.expr) -> bool:
        return self._index.is_constant(self._function, node)

    def _is_in_rule(self, test: ast.expr) -> bool:
        return any(
            test in iter_tests(node)
            for node in walk_source(self._function)
            if isinstance(node, ast.Assert | ast.Call)
        )

    def _judge_comparison(self, test: ast.Compare) -> Iterator[ConstantTest]:
        outcome = self._find_only_outcome(test)
        if outcome is None or self._is_switch(test):
            return
        match test:
            case ast.Compare(value, _, [ast.Constant(None)]):
                # A helper may serve other apps, which pass None.
                is_passed = self._index.is_helper_parameter(self._function, value)
                if not is_passed and not self._index.may_be_none(self._function, value):
                    cause = "this value is never None. Hint: delete it, or test a key with `in`"
                    yield ConstantTest(test, outcome, cause)
            case ast.Compare(left, _, [right]) if self._are_same(left, right):
                if self._is_in_rule(test):  # elsewhere, generated code may well have it
                    yield ConstantTest(test, outcome, "both sides are the same. Hint: correct one")
            case ast.Compare(left, [ast.In() | ast.NotIn()], [right]):
                containers = self._list_values(right)
                if self._is_never_filled(right):
                    yield ConstantTest(
                        test, outcome, "nothing is ever added to it. Hint: add each item"
                    )
                if all(type(each) in {tuple, list, set, frozenset, dict} for each in containers):
                    items = [item for container in containers for item in container]
                    if _have_other_types(self._list_values(left), items):
                        yield ConstantTest(test, outcome, _OTHER_TYPES)
            case ast.Compare(left, _, [right]):
                if _have_other_types(self._list_values(left), self._list_values(right)):
                    yield ConstantTest(test, outcome, _OTHER_TYPES)

    def _are_same(self, left: ast.expr, right: ast.expr) -> bool:
        match left, right:
            case ast.Subscript(items, key), ast.Subscript(alias, other_key) if ast.dump(
                key
            ) == ast.dump(other_key) and not self._index.is_helper_parameter(self._function, alias):
                pairs = list(zip(self._list_values(items), self._list_values(alias), strict=False))
                if pairs and all(type(one) is list and one is other for one, other in pairs):
                    return True  # `old = items` makes no copy
        return ast.dump(left) == ast.dump(right)

    def _is_never_filled(self, items: ast.expr) -> bool:
        """Return whether a variable starts as `[]`, and has no use but this one."""
        name = getattr(items, "id", None)
        uses = [node for node in walk_source(self._function) if getattr(node, "id", "") == name]
        match self._index.list_definitions(self._function, items, 0):
            case [(scope, ast.List([]))]:
                return scope is self._function and set(uses[1:]) == {items}
        return False

    def _judge_cases(self, match: ast.Match) -> Iterator[ConstantTest]:
        subjects = [] if self._is_switch(match.subject) else self._list_values(match.subject)
        for case in match.cases:
            whole = case.pattern
            for pattern in whole.patterns if isinstance(whole, ast.MatchOr) else [whole]:
                if isinstance(pattern, ast.MatchValue):
                    value = self._index.look_up(self._function, pattern.value)
                    if _have_other_types(subjects, [value]):
                        test = ast.Compare(match.subject, [ast.Eq()], [pattern.value])
                        yield ConstantTest(ast.copy_location(test, pattern), False, _OTHER_TYPES)

    def _judge_class_cases(self, match: ast.Match) -> Iterator[ConstantTest]:
        """Find a `match` with records of which none can match, and a record's mistyped field."""
        subjects = self._list_values(match.subject)
        subjects = [each.value if isinstance(each, MaybeNone) else each for each in subjects]
        patterns = [
            case.pattern for case in match.cases if isinstance(case.pattern, ast.MatchClass)
        ]
        classes: list[Any] = [self._index.look_up(self._function, each.cls) for each in patterns]
        if not classes or not all(map(is_record, classes)):
            return
        # A helper may serve other apps, which pass other values.
        may_vary = self._index.is_helper_parameter(self._function, match.subject)
        may_vary = may_vary or self._is_switch(match.subject) or all(v is None for v in subjects)
        can_match = any(isinstance(value, tuple(classes)) for value in subjects)
        for pattern, record in zip(patterns, classes, strict=True):
            known_names = {*dir(record), *getattr(record, "__dataclass_fields__", ())}
            test = ast.Call(ast.Name("isinstance"), [match.subject, pattern.cls], [])
            if unknown := [name for name in pattern.kwd_attrs if name not in known_names]:
                test = ast.Call(ast.Name("hasattr"), [match.subject, ast.Constant(unknown[0])], [])
                cause = "this `case` names an unknown field. Hint: correct its name"
            elif not can_match and not may_vary:
                cause = "this `case` never matches. Hint: match a value of that class"
            else:
                continue
            yield ConstantTest(ast.copy_location(test, pattern), False, cause)

    def _judge_alternatives(self, chain: ast.BoolOp) -> Iterator[ConstantTest]:
        """Find `side == BUY or SELL`."""
        first, *others = chain.values
        if not isinstance(first, ast.Compare) or not self._list_values(first):
            return
        tests = {test for node in walk_source(self._function) for test in iter_tests(node)}
        for other in others:
            if other in tests and self._lacks_comparison(chain, first, other):
                cause = "a comparison is missing. Hint: write `x in (a, b)`"
                yield ConstantTest(other, bool(self._index.look_up(self._function, other)), cause)

    def _lacks_comparison(self, chain: ast.BoolOp, first: ast.Compare, other: ast.expr) -> bool:
        """Tell a second value from a switch, as in `n != 0 and FEE_BPS` or `n > 5 and 0`."""
        value = self._index.look_up(self._function, other)
        if type(value) not in {int, str}:
            return False
        compared = first.comparators[0]
        is_alike = (
            isinstance(first.ops[0], ast.Eq | ast.NotEq)
            and isinstance(compared, ast.Constant) == isinstance(other, ast.Constant)
            and type(self._index.look_up(self._function, compared)) is type(value)
        )
        if isinstance(other, ast.Constant):
            return is_alike or value not in {0, 1}
        is_choice = isinstance(chain.op, ast.Or) and isinstance(first.ops[0], ast.Eq)
        is_suspect = is_choice or self._is_in_rule(other)
        return is_alike and bool(value) and is_suspect and not self._is_switch(first.left)

    def _judge_truth(self, test: ast.expr) -> Iterator[ConstantTest]:
        outcome = self._find_only_outcome(test)
        if outcome is None or isinstance(test, ast.Compare):
            return
        value = self._list_values(test)[0]
        if cause := self._explain_result(test, value) or self._explain_object(test, value):
            yield ConstantTest(test, outcome, cause)

    def _explain_result(self, test: ast.expr, value: object) -> str:
        """Explain the constant result of a function that has no test of its own to blame."""
        if not isinstance(test, ast.Call):
            return ""
        callee = source.unwrap_function(self._index.look_up(self._function, test.func))
        if callee is None or not source.is_outside_sdk(callee):
            return ""
        if callee in self._index.functions:
            returns = (node for node in walk_source(callee) if isinstance(node, ast.Return))
            has_result = can_return_value(callee.__code__) or any(each.value for each in returns)
            lacks_result = value is None and not has_result
            return "this function returns nothing. Hint: add its `return`" if lacks_result else ""
        if isinstance(value, bool) and not self._is_switch(test):
            return "this library cannot see the app's values. Hint: write the test in the app"
        return ""

    def _explain_object(self, test: ast.expr, value: object) -> str:
        """Explain a test of an object that is true whatever it stands for."""
        if isinstance(test, ast.Constant | ast.JoinedStr) and isinstance(value, str):
            return "it is a string. Hint: put the condition before its message"
        if isinstance(value, str) and value and self._is_in_rule(test):
            is_option = self._is_switch(test) and len(set(self._list_values(test))) == 1
            if not is_option and not self._index.is_helper_parameter(self._function, test):
                return "it is a string. Hint: test a bool, or compare the string"
        if isinstance(test, ast.Lambda):
            return "it is a function. Hint: delete `lambda:`"
        if isinstance(test, ast.List | ast.Tuple | ast.ListComp) or isinstance(value, Iterator):
            is_filtered = any(loop.ifs for loop in getattr(test, "generators", ()))
            is_unconditional = isinstance(value, Iterator) or (bool(value) and not is_filtered)
            return (
                "it is a collection. Hint: write all(...) or any(...)" if is_unconditional else ""
            )
        has_answer = type(value) is tuple and any(isinstance(v, Condition | bool) for v in value)
        is_passed = has_answer and self._index.is_helper_parameter(self._function, test)
        if has_answer and not is_passed and self._is_tuple(self._function, test):
            return "it is a tuple. Hint: unpack it, and test its bool"
        if not _is_always_true(value):
            return ""
        own_name = value.name if isinstance(value, Enum) else ""
        if inspect.isroutine(value):
            own_name = value.__name__
        # Under another name, as in `if HOOK:`, the value may be an option.
        if getattr(test, "attr", getattr(test, "id", None)) != own_name and (
            self._index.look_up(self._function, test) is value
            or self._is_switch(test)
            or self._index.may_be_none(self._function, test)
        ):
            return ""
        if inspect.isroutine(value):
            return f"it is a function. Hint: call it, as in {own_name}()"
        return "such a value is never false. Hint: compare it, or test one of its parts"


def _holds_data(node: ast.AST) -> bool:
    """Return whether a comparison inside this node is a value, and so decides nothing."""
    is_arithmetic = isinstance(node, ast.BinOp) and not isinstance(node.op, ast.BitAnd | ast.BitOr)
    return is_arithmetic or isinstance(node, ast.Tuple | ast.Compare)


def _can_reach_end(block: list[ast.stmt]) -> bool:
    match block:
        case [*_, ast.Return() | ast.Raise()]:
            return False
        case [*_, ast.If(_, body, otherwise)]:
            return _can_reach_end(body) or _can_reach_end(otherwise)
    return True


def _is_always_true(value: Any) -> bool:
    kind = type(value)
    if issubclass(kind, Choice | Enum):
        enum = _get_enum(value)
        return not issubclass(enum, Flag) and all(map(bool, enum))
    if issubclass(kind, tuple) and getattr(kind, "_fields", None):
        return not hasattr(kind, "__bool__") and kind.__len__ is tuple.__len__
    has_own_truth = hasattr(kind, "__bool__") or hasattr(kind, "__len__")
    is_record = is_dataclass(kind) and kind is not MaybeNone and not has_own_truth
    is_iterator = issubclass(kind, Iterator) and not has_own_truth
    return is_record or is_iterator or kind is Cells or inspect.isroutine(value)


def _get_fixed_truth(value: Any) -> bool | None:
    """Return a value's truth, or None if it may depend on the call."""
    if isinstance(value, Condition):
        return bool(value.element.value) if value.element.is_constant else None
    if value is None or type(value) in {bool, str, list, tuple}:
        return bool(value)
    return True if _is_always_true(value) else None


def _get_enum(value: Choice | Enum) -> Any:
    return value.ENUM if isinstance(value, Choice) else type(value)


def _list_types(value: object) -> set[object]:
    """Return the types whose values can equal this one. It is empty if they are unknown."""
    if inspect.isroutine(value):
        return {FunctionType}
    if _is_plain_record(type(value)):
        return {dataclass}
    enums = {_get_enum(value)} if isinstance(value, Choice | Enum) else set()
    kind = next(iter(enums), type(value))
    return enums | {name for name, classes in _PYTHON_TYPES.items() if issubclass(kind, classes)}


def _is_plain_record(kind: type) -> bool:
    """Return whether a class is an author's dataclass that equals only its own instances."""
    equals = source.unwrap_function(kind.__eq__)
    is_generated = is_dataclass(kind) and equals is not None and source.is_generated(equals)
    return is_generated and source.is_user_module(kind.__module__)


def _have_other_types(lefts: list[Any], rights: list[Any]) -> bool:
    """Return whether there are values on both sides, and none can equal one of the other side."""
    pairs = product(lefts, rights)
    return bool(lefts and rights) and all(_cannot_equal(left, right) for left, right in pairs)


def _cannot_equal(left: Any, right: Any) -> bool:
    if type(left) is type(right) is tuple:
        return any(map(_cannot_equal, left, right))
    left_types = _list_types(left)
    right_types = _list_types(right)
    return bool(left_types and right_types) and left_types.isdisjoint(right_types)
