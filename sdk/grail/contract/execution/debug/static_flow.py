"""Follows `static_values` through a function's source, to find the code that a call may reach."""

from __future__ import annotations

import ast
import builtins
import inspect
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from functools import cached_property, lru_cache, partial
from types import FunctionType, ModuleType, NoneType
from typing import Any, NamedTuple, get_args, get_origin

from grail.contract.app_class.call import Call
from grail.contract.app_class.utxo_classes import Held
from grail.contract.datatypes.composites.packed import is_record
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.maps.declared import Map
from grail.contract.execution.debug import static_values as static
from grail.contract.execution.debug.printed_effects import Comprehension
from grail.contract.execution.debug.static_values import (
    CONDITION,
    UNKNOWN,
    Instance,
    Interval,
    Values,
    combine,
    unite,
)
from grail.contract.execution.debug.value_classes import get_hint
from grail.contract.reflection import source
from grail.contract.reflection.source_match import FunctionNode
from grail.runtime.code_origin import is_compiler_class

Variables = Mapping[str, Values]

_MAX_VISITS = 20_000
"""After this many visits, a flow follows no more calls, and reads a loop's body only once."""

_UNSIGNED_METHODS = Held.holds, Call.burn_share, Call.collect


class KnownVariables(NamedTuple):
    """What is known at one point of a function. A missing variable is unknown."""

    function: Any  # mypy would bind a `FunctionType` as a method
    variables: Variables
    callers: tuple[FunctionType, ...] = ()
    is_certain: bool = True
    """Whether the compiler surely comes here. A test that is unknown may be a constant switch."""
    is_compiled: bool = True
    """False inside debug code, which computes with Python's own integers."""


class Visit(NamedTuple):
    """A node that a call may reach, with its values if it is an expression."""

    node: ast.AST
    frame: KnownVariables
    values: Values
    operands: Sequence[Values] = ()
    helper: KnownVariables | None = None
    """The first frame of the helper that the node runs, if that has been visited too."""


@dataclass(frozen=True)
class BoundMethod:
    """A function with the value of its `self` or `cls`."""

    function: object
    owner: object


class StaticFlow:
    """Visits all code that may run. An `assert` counts as visited only if it may fail."""

    def __init__(
        self, code: AppCode, debug_nodes: Collection[ast.AST], skipped: Collection[ast.AST]
    ) -> None:
        """`skipped` has those of the `debug_nodes` that the compiler never runs."""
        self._code = code
        self._debug_nodes = debug_nodes
        self._skipped = skipped
        self.visits: list[Visit] = []

    def run_function(self, frame: KnownVariables) -> Values:
        """Visit a function's body, and return its results."""
        tree = source.parse_function(frame.function)
        assert isinstance(tree, ast.FunctionDef)
        start = len(self.visits)
        results = [[None]] if self._run_block(tree.body, frame) else []
        returns = (visit for visit in self.visits[start:] if isinstance(visit.node, ast.Return))
        results += (visit.values for visit in returns if visit.frame.function is frame.function)
        return unite(results)

    def _run_block(
        self, block: Sequence[ast.stmt], frame: KnownVariables | None
    ) -> KnownVariables | None:
        """Return the frame after these statements, or None if no call gets there."""
        for statement in block:
            frame = frame and self._run_statement(statement, frame)
        return frame

    def _run_statement(self, node: ast.stmt, frame: KnownVariables) -> KnownVariables | None:
        match node:
            case ast.Assign([target], value) | ast.AnnAssign(target, _, ast.expr() as value):
                values = self.evaluate(value, frame)
                self.evaluate(target, frame)
                return _assign(frame, target, values)
            case ast.AugAssign(ast.Name(name) as target, op, value):
                self.visits.append(Visit(node, frame, _read_variable(frame, name)))
                result = ast.copy_location(ast.BinOp(ast.Name(name, ast.Load()), op, value), node)
                return self._run_statement(ast.Assign([target], result), frame)
            case ast.Assert(test):
                if self._branch(test, frame)[1]:
                    self._visit_parts(node, frame)
                return frame
            case ast.If(test, body, orelse):
                if_true, if_false = self._branch(test, frame)
                ends = self._run_block(body, if_true), self._run_block(orelse, if_false)
                return _join(ends, frame, node)
            case ast.Match(subject, cases) if chain := _convert_to_ifs(subject, cases):
                return self._run_block(chain, frame)
            case ast.For(
                ast.Tuple([_, target]), ast.Call(ast.Name("enumerate"), [items], []), body, []
            ) | ast.For(target, items, body, []):
                after = _forget(frame, node)
                rounds = self._list_rounds(target, self.evaluate(items, frame), after)
                for index, each in enumerate(rounds):
                    may_be_over = index > 0 and list(map(type, body)) != [ast.Expr]
                    self._run_block(body, each._replace(is_certain=False) if may_be_over else each)
                return after
            case ast.Try(body, handlers, orelse, []):
                start = len(self.visits)
                end = self._run_block(body, frame)
                tried = self.visits[start:]
                caught = _forget(frame, node)._replace(is_certain=False)
                blocks = [each.body for each in handlers if _may_catch(each, tried)]
                other_ends = [self._run_block(block, caught) for block in blocks]
                return _join([self._run_block(orelse, end), *other_ends], frame, node)
            case ast.Return(result):
                values = self.evaluate(result or ast.Constant(None), frame)
                self.visits.append(Visit(node, frame, values))
                return None
            case ast.Break() | ast.Continue():
                return None
            case ast.Expr(value):
                self.evaluate(value, frame)
                return frame
        self._visit_parts(node, frame)
        return None if isinstance(node, ast.Raise) else _forget(frame, node)

    def _visit_parts(self, node: ast.AST, frame: KnownVariables) -> None:
        """Visit a node whose parts may run in any order, any number of times."""
        self.visits.append(Visit(node, frame, [UNKNOWN]))
        frame = _forget(frame, node)._replace(is_certain=False)
        if isinstance(node, FunctionNode | ast.ClassDef):  # it runs later
            frame = frame._replace(variables={})
        for part in ast.iter_child_nodes(node):
            if isinstance(part, ast.stmt):
                self._run_statement(part, frame)
            elif isinstance(part, ast.expr):
                self.evaluate(part, frame)
            else:
                self._visit_parts(part, frame)

    def _branch(
        self, test: ast.expr, frame: KnownVariables
    ) -> tuple[KnownVariables | None, KnownVariables | None]:
        """Return the frames in which a test is true and false; None if it never is."""
        if isinstance(test, ast.BoolOp) and isinstance(test.op, ast.And):
            first, *rest = test.values
            onward, if_false = self._branch(first, frame)
            if not (onward and rest):
                return onward, if_false
            if_true, later_false = self._branch(ast.BoolOp(test.op, rest), onward)
            return if_true, if_false or later_false
        return self._split(self.evaluate(test, frame), frame)

    def _split(
        self, values: Values, frame: KnownVariables
    ) -> tuple[KnownVariables | None, KnownVariables | None]:
        truths = set(map(static.get_truth, values))
        if truths in ({True}, {False}):
            return (frame, None) if True in truths else (None, frame)
        is_number = any(isinstance(each, Interval) for each in values)
        if truths != {CONDITION} or self._may_skip_sides or (is_number and self._may_know_zero):
            frame = frame._replace(is_certain=False)
        return frame, frame

    @cached_property
    def _may_know_zero(self) -> bool:
        """Whether another test may tell `language.path_condition` if a number is 0."""
        equalities = ast.Eq, ast.NotEq, ast.In, ast.NotIn, ast.Not, ast.Match
        tests = [node.test for node in self._nodes if hasattr(node, "test")]
        tests += (each for n in self._nodes if isinstance(n, ast.BoolOp) for each in n.values)
        calls = (node for node in self._nodes if isinstance(node, ast.Call) and node.args)
        tests += (call.args[0] for call in calls if getattr(call.func, "attr", "") == "require")
        truth_tests = [each for each in tests if not isinstance(each, ast.Compare | ast.BoolOp)]
        return len(truth_tests) > 1 or any(isinstance(node, equalities) for node in self._nodes)

    @cached_property
    def _may_skip_sides(self) -> bool:
        """Whether the compiler may try `MergePlan.is_fallback`, which skips impossible sides."""
        bases = (base for each in self._code.classes for base in each.__mro__)
        owners = [base for base in bases if not is_compiler_class(base)]
        hints = [
            get_hint(owner, name)
            for owner in (*owners, *self._code.functions)
            for name in getattr(owner, "__annotations__", ())
        ]
        for hint in hints:
            if get_origin(hint) is tuple or NoneType in get_args(hint):
                return True
            hints += get_args(hint)
        return self._code.has_enums or any(map(is_record, (*hints, *self._code.objects)))

    def _list_rounds(
        self, target: ast.expr, sequences: Values, frame: KnownVariables
    ) -> list[KnownVariables]:
        items = [item for sequence in sequences for item in static.list_items(sequence)]
        if len(self.visits) > _MAX_VISITS:
            items = [UNKNOWN]
        if len(sequences) > 1 or any(item is UNKNOWN for item in items):
            frame = frame._replace(is_certain=False)
        return [_assign(frame, target, [item]) for item in items]

    def evaluate(self, node: ast.expr, frame: KnownVariables) -> Values:
        """Visit an expression, and return its values."""
        if node in self._debug_nodes:
            is_certain = frame.is_certain and node not in self._skipped
            frame = frame._replace(is_compiled=False, is_certain=is_certain)
        match node:
            case ast.IfExp(test, body, orelse):
                sides = zip((body, orelse), self._branch(test, frame), strict=True)
                return unite(self.evaluate(side, start) for side, start in sides if start)
            case ast.BoolOp(op, [first, *rest]):
                values = self.evaluate(first, frame)
                is_or = isinstance(op, ast.Or)
                if not rest or not (onward := self._split(values, frame)[is_or]):
                    return values
                final = [each for each in values if static.get_truth(each) is not (not is_or)]
                last = self.evaluate(ast.BoolOp(op, rest), onward)
                return unite([final, last])
            case ast.Compare(left, [relation, *relations], [right, *others]) if others:
                halves = (
                    ast.Compare(left, [relation], [right]),
                    ast.Compare(right, relations, others),
                )
                located: list[ast.expr] = [ast.copy_location(half, node) for half in halves]
                return self.evaluate(ast.BoolOp(ast.And(), located), frame)
            case ast.ListComp(item, [loop]) | ast.GeneratorExp(item, [loop]) if not loop.ifs:
                self.visits.append(Visit(loop, frame, []))
                sequences = self.evaluate(loop.iter, frame)
                if isinstance(node, ast.GeneratorExp) and node not in self._debug_nodes:
                    frame = _forget(frame, *_list_later_statements(frame.function, node))
                for each in self._list_rounds(loop.target, sequences, frame):
                    self.evaluate(item, each)
                return [UNKNOWN]
        if isinstance(node, ast.Lambda | Comprehension):
            self._visit_parts(node, _forget(frame, *_list_later_statements(frame.function, node)))
            return [UNKNOWN]
        parts = (p.value if isinstance(p, ast.keyword) else p for p in ast.iter_child_nodes(node))
        operands = [self.evaluate(part, frame) for part in parts if isinstance(part, ast.expr)]
        helper = self._enter_helper(node, operands, frame)
        values = self.run_function(helper) if helper else self._compute(node, operands, frame)
        self.visits.append(Visit(node, frame, values, operands, helper))
        return values

    def _compute(self, node: ast.expr, operands: list[Values], frame: KnownVariables) -> Values:
        match node:
            case ast.Constant(value):
                return [value]
            case ast.Name(name):
                return _read_variable(frame, name)
            case ast.Attribute(_, name):
                members = combine(partial(self._get_member, frame, name), *operands)
                return [UNKNOWN if isinstance(each, property) else each for each in members]
            case ast.BinOp(op=op) | ast.Compare(ops=[op]):
                apply = partial(static.apply_operator, op, is_compiled=frame.is_compiled)
                return combine(apply, *operands)
            case ast.UnaryOp(ast.USub()):
                return combine(partial(static.apply_operator, ast.Sub(), 0), *operands)
            case ast.UnaryOp(ast.Not()):
                truths = map(static.get_truth, operands[0])
                return [not truth if isinstance(truth, bool) else UNKNOWN for truth in truths]
            case ast.Subscript(_, key) if not isinstance(key, ast.Slice):
                return combine(static.get_item, *operands)
            case ast.Tuple(items) | ast.List(items) | ast.Set(items) if not _has_star(items):
                return combine(partial(_build_container, node), *operands)
            case ast.Dict(keys) if None not in keys:
                return combine(partial(_build_container, node), *operands)
            case ast.Call(_, arguments, []) if not _has_star(arguments):
                match operands:
                    case [[builtins.min | builtins.max], _, _, *_]:
                        return unite(operands[1:])
                    case [[builtins.int], [Interval()] as number] if not frame.is_compiled:
                        return number
                    case [[BoundMethod(dict.get, entries)], _, default]:
                        return [static.get_item(entries, UNKNOWN), *default]
                    case [[BoundMethod(method)], *_] if method in _UNSIGNED_METHODS:
                        return [Interval()]
                return combine(static.call_function, *operands)
        return [UNKNOWN]

    def _get_member(self, frame: KnownVariables, name: str, owner: Any) -> Any:
        if isinstance(owner, Enum) and name in {"name", "value"}:
            return vars(owner)[f"_{name}_"]
        if type(owner) in {str, dict, tuple, list}:
            return getattr(owner, name, UNKNOWN)
        if isinstance(owner, Interval) or owner is UNKNOWN:
            return UNKNOWN
        namespace = owner
        if isinstance(owner, Instance):
            namespace = owner.hint
            if get_origin(namespace) is Map and name == "get":
                return BoundMethod(dict.get, owner)
            if namespace is Call and name in {"height", "blocks_since_last"}:
                return Interval()
            if namespace not in (Call, *self._code.classes) and not is_record(namespace):
                return UNKNOWN
            if hint := get_hint(namespace, name):
                is_deploy = any(
                    each.__name__ == "start" for each in (*frame.callers, frame.function)
                )
                is_input = namespace is self._code.app and name not in self._assigned_fields
                return static.from_hint(hint, is_input=is_input and not is_deploy)
        member = inspect.getattr_static(namespace, name, UNKNOWN)
        if isinstance(member, staticmethod):
            return member.__func__
        if isinstance(member, FunctionType) and not isinstance(owner, type | ModuleType):
            is_own_attribute = name in source.get_instance_attributes(owner)
            return member if is_own_attribute else BoundMethod(member, owner)
        if isinstance(member, classmethod) and isinstance(namespace, type):
            return BoundMethod(member.__func__, namespace)
        return member

    @cached_property
    def _nodes(self) -> list[ast.AST]:
        trees = filter(None, map(source.parse_function, self._code.functions))
        return [node for tree in trees for node in ast.walk(tree)]

    @cached_property
    def _assigned_fields(self) -> set[str]:
        """The fields that may hold a constant in a trace. `+=` cannot give them one."""
        if any(isinstance(node, ast.Name) and node.id == "setattr" for node in self._nodes):
            return {node.attr for node in self._nodes if isinstance(node, ast.Attribute)}
        updates = (node for node in self._nodes if isinstance(node, ast.AugAssign))
        increased = {node.target for node in updates if isinstance(node.op, ast.Add)}
        fields = (n for n in self._nodes if isinstance(n, ast.Attribute) and n not in increased)
        return {node.attr for node in fields if isinstance(node.ctx, ast.Store)}

    def _enter_helper(
        self, node: ast.expr, operands: list[Values], frame: KnownVariables
    ) -> KnownVariables | None:
        """Return the first frame of the helper that a call or a property surely runs."""
        helper: Any
        keywords: dict[Any, Values] = {}
        match node, operands:
            case ast.Attribute(_, name, ast.Load()), [[Instance() as owner]]:
                member = self._get_member(frame, name, owner)
                helper = member.fget if isinstance(member, property) else None
                arguments = operands
            case ast.Call(_, given, named), [[helper], *inputs] if not _has_star(given):
                arguments = inputs[: len(given)]
                keywords = dict(zip((k.arg for k in named), inputs[len(given) :], strict=True))
            case _:
                return None
        if isinstance(helper, BoundMethod):
            arguments = [[helper.owner], *arguments]
            helper = helper.function
        callers = (*frame.callers, frame.function)
        if not self.can_follow(helper) or helper in callers or len(self.visits) > _MAX_VISITS:
            return None
        signature = inspect.signature(helper, follow_wrapped=False)
        try:
            bound = signature.bind(*arguments, **keywords).arguments
        except TypeError:
            return None
        variables = {
            name: bound.get(name, [each.default])
            for name, each in signature.parameters.items()
            if each.kind not in {each.VAR_POSITIONAL, each.VAR_KEYWORD}
        }
        return KnownVariables(helper, variables, callers, frame.is_certain, frame.is_compiled)

    def can_follow(self, helper: object) -> bool:
        """Return whether this is a function of the app whose body runs at its call."""
        return (
            isinstance(helper, FunctionType)
            and helper in self._code.functions
            and isinstance(source.parse_function(helper), ast.FunctionDef)
            and not inspect.isgeneratorfunction(helper)
        )


def _has_star(nodes: Iterable[ast.expr]) -> bool:
    return any(isinstance(node, ast.Starred) for node in nodes)


def _is_mutable(value: object) -> bool:
    return not value.is_stored if isinstance(value, Instance) else type(value) in {list, dict, set}


def _build_container(node: ast.expr, *parts: object) -> object:
    if any(map(_is_mutable, parts)):
        return UNKNOWN
    if isinstance(node, ast.Tuple | ast.List):
        return parts if isinstance(node, ast.Tuple) else list(parts)
    if not static.is_constant(parts):
        return UNKNOWN
    half = len(parts) // 2  # a dict's keys come before its values
    return set(parts) if isinstance(node, ast.Set) else dict(zip(parts, parts[half:], strict=False))


def list_bound_names(tree: ast.AST) -> set[str]:
    """Return the variables that any part of a tree assigns."""
    names = set()
    for node in ast.walk(tree):
        match node:
            case ast.Name(name, ast.Store() | ast.Del()) | ast.arg(name):
                names.add(name)
            case ast.alias(name, alias):
                names.add(alias or name.partition(".")[0])
            case object(name=str(name)) | object(rest=str(name)):  # a definition or a pattern
                names.add(name)
    return names


@lru_cache(256)
def _classify_names(tree: ast.FunctionDef) -> tuple[set[str], set[str], set[str]]:
    """Return all variables, those that change mid-statement, and those whose objects may change."""
    volatile = set[str]()
    reads = set[ast.AST]()
    callees = {node.func for node in ast.walk(tree) if isinstance(node, ast.Call)}
    for node in ast.walk(tree):
        match node:
            case ast.NamedExpr(ast.Name(name)):
                volatile.add(name)
            case ast.Nonlocal(names) | ast.Global(names):
                volatile.update(names)
            case ast.Attribute(owner, name, ast.Load()):
                reads.update(
                    [owner] if node not in callees or name in static.READING_METHODS else []
                )
            case (
                ast.Subscript(owner, _, ast.Load())
                | ast.For(iter=owner)
                | ast.comprehension(iter=owner)
                | ast.Compare(comparators=[owner])
                | ast.Call(ast.Name("len" | "sum"), [owner])
                | ast.Assign([owner])
            ):
                reads.add(owner)
    changing = {n.id for n in ast.walk(tree) if isinstance(n, ast.Name) and n not in reads}
    return set().union(*map(list_bound_names, (tree.args, *tree.body))), volatile, changing


def _read_variable(frame: KnownVariables, name: str) -> Values:
    function = frame.function
    variables, volatile, changing = _classify_names(source.parse_function(function))
    if name in variables:
        values = frame.variables.get(name, [UNKNOWN])
        may_differ = name in volatile or (name in changing and any(map(_is_mutable, values)))
        # The compiler remembers the side that it has taken for a condition.
        return [UNKNOWN] if may_differ or any(each is CONDITION for each in values) else values
    if name in function.__globals__ or name in function.__code__.co_freevars:
        return [source.resolve_name(function, name)]
    return [getattr(builtins, name, UNKNOWN)]


def _list_later_statements(function: FunctionType, node: ast.expr) -> list[ast.stmt]:
    """Return the statements that may run between a generator's creation and its use."""
    tree = source.parse_function(function)
    assert isinstance(tree, ast.FunctionDef)
    return [each for each in tree.body if (each.end_lineno or 0) >= node.lineno]


def _assign(frame: KnownVariables, target: ast.expr, values: Values) -> KnownVariables:
    if isinstance(target, ast.Name):
        return frame._replace(variables={**frame.variables, target.id: values})
    is_tuple = all(type(value) is tuple for value in values)
    if not isinstance(target, ast.Tuple) or _has_star(target.elts) or not is_tuple:
        return _forget(frame, target)
    for index, part in enumerate(target.elts):
        frame = _assign(frame, part, combine(static.get_item, values, [index]))
    return frame


def _has_jump(node: ast.AST) -> bool:
    jumps = ast.Return | ast.Raise | ast.Break | ast.Continue
    return any(isinstance(part, jumps) for part in ast.walk(node))


def _forget(frame: KnownVariables, *nodes: ast.AST) -> KnownVariables:
    """Return the frame after code of which any part may have run."""
    changed = set().union(*map(list_bound_names, nodes))
    variables = {name: each for name, each in frame.variables.items() if name not in changed}
    is_certain = frame.is_certain and not any(map(_has_jump, nodes))
    return frame._replace(variables=variables, is_certain=is_certain)


def _join(
    ends: Iterable[KnownVariables | None], before: KnownVariables, node: ast.If | ast.Try
) -> KnownVariables | None:
    if not (frames := list(filter(None, ends))):
        return None
    variables = {
        name: unite(each.variables.get(name, [UNKNOWN]) for each in frames)
        for name in frames[0].variables
    }
    is_rule = before.is_compiled and isinstance(node.body[-1], ast.Raise) and not node.orelse
    may_leave = _has_jump(node) and not is_rule
    is_certain = any(each.is_certain for each in frames) if may_leave else before.is_certain
    return before._replace(variables=variables, is_certain=is_certain)


def _may_catch(handler: ast.ExceptHandler, tried: Sequence[Visit]) -> bool:
    """Return False if all operations that could raise a handler's error have known results."""
    is_lookup = getattr(handler.type, "id", "") in {"KeyError", "IndexError", "LookupError"}
    risky = (ast.Subscript, ast.Call, ast.Attribute, ast.Raise, ast.Mod) if is_lookup else ast.AST
    return any(
        isinstance(getattr(visit.node, "op", visit.node), risky)
        and not isinstance(visit.node, ast.Name)
        and (
            isinstance(getattr(visit.node, "ctx", None), ast.Store)
            or any(isinstance(value, Instance | Interval) for value in visit.values)
        )
        for visit in tried
    )


def _convert_to_ifs(subject: ast.expr, cases: Sequence[ast.match_case]) -> list[ast.stmt]:
    """Return a `match` of a variable with values as `if` and `elif`; for any other, nothing."""
    chain: list[ast.stmt] = []
    for case in reversed(cases) if isinstance(subject, ast.Name) else ():
        match case:
            case ast.match_case(ast.MatchAs(None, None), None):
                chain = case.body
            case ast.match_case(ast.MatchValue(value), None):
                test = ast.copy_location(ast.Compare(subject, [ast.Eq()], [value]), value)
                chain = [ast.If(test, case.body, chain)]
            case _:
                return []
    return chain
