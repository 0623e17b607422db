"""Decides whether a printed call that reaches a check is debug code all the same.

It is if the call cannot compile, and constants and types show that none of its checks can fail.
Both answers err toward keeping the call: dropping one that compiles would change its app's id, and
dropping a check that can fail would lose a rule.
"""

from __future__ import annotations

import ast
import builtins
import inspect
import math
import re
from collections.abc import Collection, Iterator
from dataclasses import is_dataclass
from enum import EnumType
from functools import cached_property
from itertools import chain
from types import BuiltinFunctionType, FunctionType, ModuleType, NoneType
from typing import Any, get_args, get_origin

from grail.contract.app_class.call import Call
from grail.contract.app_class.utxo_classes import is_view_method
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.datatypes.maps.declared import Map, Set
from grail.contract.datatypes.values import Number, Owner, Wide, ceil_div, mul_div
from grail.contract.execution.debug.printed_effects import EffectFinder, has_alias, list_variables
from grail.contract.execution.debug.static_flow import (
    BoundMethod,
    KnownVariables,
    StaticFlow,
    Visit,
)
from grail.contract.execution.debug.static_values import (
    UNKNOWN,
    Instance,
    Interval,
    Values,
    from_hint,
    get_item,
    is_constant,
    is_unsigned,
)
from grail.contract.execution.debug.value_classes import get_hint
from grail.contract.execution.function_syntax import FunctionChecker
from grail.contract.reflection import source
from grail.zk.gadgets.wide import MAX_UINT

_NUMBER_FORMAT = re.compile(r"[^%]*%[-+ #\d.]*[defgx]")
_CONVERSIONS = bin, float, hex, round, math.sqrt
_SAFE_CALLS = frozenset(
    {"abs", "bin", "bool", "divmod", "float", "hex", "int", "isinstance", "len", "round", "Decimal"}
    | {"format", "print", "repr", "str", "join", "lower", "upper", "replace", "get", "holds"}
    | {"center", "ljust", "rjust", "zfill", "lstrip", "rstrip", "strip"}
)
"""The functions and methods whose success does not depend on the size of a number."""
_PLAIN_TYPES = Interval, NoneType, bool, float, int, str
_CODE_TYPES = BoundMethod, BuiltinFunctionType, FunctionType, ModuleType
_BRANCHES = ast.If, ast.IfExp, ast.Match, ast.BoolOp, ast.Try


class PrintedChecks:
    """Judges the expressions in an app's debug code that reach a check.

    `debug_nodes` has all debug code, and `skipped` the part that reaches no check.
    """

    def __init__(
        self, code: AppCode, debug_nodes: Collection[ast.AST], skipped: Collection[ast.AST]
    ) -> None:
        self._code = code
        self._debug_nodes = debug_nodes
        self._skipped = skipped
        self._finder = EffectFinder(code)
        self._visits: dict[FunctionType, list[list[Visit]]] = {}

    def can_drop(self, function: FunctionType, node: ast.expr) -> bool:
        """Return whether an expression cannot compile, and cannot reject a call either."""
        if not self._make_flow().can_follow(function):
            return False
        calls = self._visit_expression(function, node)
        visits = list(chain(*calls))
        if any(map(self._may_fail, visits)) or any(map(self._may_raise, visits)):
            return False
        if any(map(self._list_simulated_effects, calls)):
            return False
        # One call is not enough: a rule that always fails may keep the compiler from it.
        if calls and all(any(_mixes_floats(v) or _needs_value(v) for v in call) for call in calls):
            return True
        return self._has_banned_syntax(function, node)

    def _list_simulated_effects(self, visits: list[Visit]) -> list[Visit]:
        """Return the operations that count in a simulation, unless a float stops it anyway."""
        has_plain_numbers = any(v is int or v is float for each in visits for v in each.values)
        floats = [] if has_plain_numbers else list(filter(_mixes_floats, visits))
        helpers = {each.helper.function for each in visits if each.helper}
        nodes = [node for each in helpers for node in _walk(each)]
        if floats and not any(isinstance(node, _BRANCHES) for node in nodes):
            return []
        stopped = {part for each in floats for part in ast.walk(each.node)}
        iterates = any(map(_iterates, nodes))
        running = (each for each in visits if each.node not in stopped)
        return [
            each
            for each in running
            if _may_leave_range(each)
            or _may_divide_by_zero(each, has_plain_numbers=has_plain_numbers)
            or (iterates and _may_be_iterator(each, visits[-1].frame))
        ]

    def find_check(self, function: FunctionType, node: ast.expr) -> tuple[FunctionType, ast.AST]:
        """Return the check or the write that keeps an expression in the app."""
        can_follow = self._make_flow().can_follow(function)
        calls = self._visit_expression(function, node) if can_follow else []
        visits = list(chain(*calls))
        suspects = [*filter(self._may_fail, visits), *filter(self._may_raise, visits)]
        suspects += chain(*map(self._list_simulated_effects, calls))
        checks = [(each.frame.function, each.node) for each in suspects if each.node is not node]
        for helper in self.list_helpers(function, node):
            rules = (each for each in _walk(helper) if isinstance(each, ast.Assert | ast.Raise))
            checks += ((helper, rule) for rule in rules)
        return next((each for each in checks if hasattr(each[1], "lineno")), (function, node))

    def list_helpers(self, function: FunctionType, node: ast.expr) -> list[FunctionType]:
        """Return the app's functions that are compiled with an expression."""
        helpers: list[FunctionType] = []
        pending = [(function, part) for part in ast.walk(node)]
        for caller, part in pending:
            members = [] if part in self._skipped else self._finder.list_members(caller, part)
            for helper in filter(None, map(source.unwrap_function, members)):
                if helper in self._code.functions and helper not in helpers:
                    helpers.append(helper)
                    pending += ((helper, inner) for inner in _walk(helper))
        return helpers

    def _has_banned_syntax(self, function: FunctionType, node: ast.expr) -> bool:
        return function in self._code.named and any(
            FunctionChecker(helper, tree, self._code, self._skipped, is_strict=True).find_errors()
            for helper in self.list_helpers(function, node)
            if helper in self._code.named and (tree := source.parse_function(helper))
        )

    def _may_fail(self, visit: Visit) -> bool:
        if visit.helper is not None:
            return False  # its own nodes have visits
        if any(map(_is_authors_function, chain(*visit.operands))):
            return True  # it runs, or is passed on, without visits
        match visit.node:
            case ast.Call(ast.Name(name)):
                if name in list_variables(visit.frame.function):
                    return True  # its name does not tell what runs
            case ast.Call(callee) if not isinstance(callee, ast.Attribute):
                return True
            case ast.AugAssign(ast.Name(name), ast.Add() | ast.Mult() | ast.BitOr()):
                is_parameter = name in inspect.getargs(visit.frame.function.__code__).args
                if is_parameter and any(isinstance(each, Instance) for each in visit.values):
                    return True  # it may extend the caller's list
        return bool(self._finder.find_node_effect(visit.frame.function, visit.node, in_print=False))

    def _may_raise(self, visit: Visit) -> bool:
        """Return whether an operation may reject some values, also in code that has no visits."""
        if visit.helper is not None:
            return False
        match visit.node, visit.operands:
            case ast.Attribute(attr=name), [owners] if not all(map(_is_known, visit.values)):
                is_typed = all(isinstance(getattr(each, "hint", None), type) for each in owners)
                is_own = any(name in names for names in self._methods.values())
                if is_own or not (is_typed or name in _SAFE_CALLS):
                    return True  # it may be a property or a method, or its owner None
            case (ast.Subscript(), [tables, keys]) | (ast.Compare(), [keys, tables]) if any(
                map(_is_map, tables)
            ):
                return not all(self._can_read(table, keys) for table in tables)
            case ast.Call(), [[BoundMethod(dict.get, table)], keys, *_]:
                return not self._can_read(table, keys)
        if isinstance(visit.node, ast.Name | ast.Attribute):  # every object enters through these
            return any(map(self._may_have_special_method, visit.values))
        return _may_reject_operands(visit)

    def _can_read(self, table: Any, keys: Values) -> bool:
        """A map rejects a key outside its type, and a missing enum that has no member for 0."""
        if not _is_map(table):
            return False
        has_default = isinstance(get_item(table, UNKNOWN), Interval) or not self._code.has_enums
        hint = get_args(table.hint)[0]
        if isinstance(bounds := from_hint(hint), Interval):
            fits = (is_unsigned(key) and _get_upper_bound(key) <= bounds.high for key in keys)
        else:
            fits = (hint is Owner or getattr(key, "hint", None) is hint for key in keys)
        return has_default and all(fits)

    @cached_property
    def _methods(self) -> dict[type, set[str]]:
        """The names of the author's code in each class. No call runs the app's constructor."""
        written = set(filter(_is_written, self._code.reachable))
        return {
            class_: {
                name
                for base in class_.__mro__
                for name, member in vars(base).items()
                if isinstance(member, cached_property) or source.unwrap_function(member) in written
                if not (name.startswith("__init") and class_ in self._code.app.__mro__)
            }
            for class_ in self._code.objects
            if isinstance(class_, type)
        }

    def _may_have_special_method(self, value: Any) -> bool:
        """Return whether Python may run the author's code for a value, as `f"{value}"` does."""
        hint = getattr(value, "hint", None)
        if type(value) in _PLAIN_TYPES or isinstance(value, _CODE_TYPES) or hint is Call:
            return False
        app = self._code.app
        names = self._methods[app] if hint is app else chain(*self._methods.values())
        return any(name.startswith("__") for name in names)

    def _make_flow(self) -> StaticFlow:
        return StaticFlow(self._code, self._debug_nodes, self._skipped)

    def _visit_expression(self, function: FunctionType, node: ast.expr) -> list[list[Visit]]:
        """Return an expression's visits in each call of its function that may reach it."""
        flow = self._make_flow()
        calls = []
        for call in self._visit_function(function):
            start = len(flow.visits)
            for visit in call:
                if visit.node is node:
                    flow.evaluate(node, visit.frame)
            calls.append(flow.visits[start:])
        return list(filter(None, calls))

    def _visit_function(
        self, function: FunctionType, callees: tuple[FunctionType, ...] = ()
    ) -> list[list[Visit]]:
        """Return the visits of each call of a function."""
        if function not in self._visits:
            flow = self._make_flow()
            unknown = self._make_frame(function, is_entry=False)
            starts = list(self._iter_starts(function, (*callees, function)))
            calls = []
            for frame in starts or [unknown._replace(is_certain=False)]:
                start = len(flow.visits)
                flow.run_function(frame or unknown)
                calls.append(flow.visits[start:])
            self._visits[function] = calls
        return self._visits[function]

    def _iter_starts(
        self, function: FunctionType, callees: tuple[FunctionType, ...]
    ) -> Iterator[KnownVariables | None]:
        """Yield the first frame of each call of a function; None for unknown arguments."""
        name = function.__name__
        member: Any = getattr(self._code.app, name, None)
        is_public = is_action(member) or is_view_method(name, member) or name in source.APP_HOOKS
        if is_public and inspect.unwrap(member) is function:
            yield self._make_frame(function, is_entry=_forwards_arguments(member))
        elif self._code.has_dynamic_lookup or has_alias(self._code, function):
            yield None
        for caller in self._code.functions:
            nodes = _walk(caller)
            uses = {n for n in nodes if getattr(n, "attr", getattr(n, "id", "")) == name}
            calls = {n for n in nodes if isinstance(n, ast.Call) and n.func in uses}
            is_known = caller not in callees and self._make_flow().can_follow(caller)
            if not nodes or (uses and not is_known):
                yield None
            elif uses:
                sites = calls | (uses - {call.func for call in calls})
                for visit in chain(*self._visit_function(caller, callees)):
                    is_data = all(isinstance(each, Interval) for each in visit.values)
                    if visit.node in sites and (visit.helper or not is_data):
                        is_followed = visit.helper and visit.helper.function is function
                        yield visit.helper if is_followed else None

    def _make_frame(self, function: FunctionType, *, is_entry: bool) -> KnownVariables:
        """Only the parameters of an entry point have their annotations enforced."""
        variables = {}
        for name in inspect.getargs(function.__code__).args:
            hint = get_hint(function, name)
            if name == "self" and self._code.named.get(function) is self._code.app:
                variables[name] = [Instance(self._code.app)]
            elif name == "tx":
                variables[name] = [Instance(Call)]
            elif is_entry and hint is not None:
                is_mutable = get_origin(hint) is list or is_dataclass(hint)
                variables[name] = [from_hint(hint, is_input=True, is_stored=not is_mutable)]
        return KnownVariables(function, variables)


def _walk(function: FunctionType) -> list[ast.AST]:
    tree = source.parse_function(function)
    return list(ast.walk(tree)) if tree else []


def _forwards_arguments(method: Any) -> bool:
    """Return whether a method's decorators only pass its arguments on, as `**kwargs`."""
    while hasattr(method, "__wrapped__"):
        arguments = inspect.getargs(method.__code__)
        nodes = _walk(method)
        uses = {n for n in nodes if isinstance(n, ast.Name) and n.id == arguments.varkw}
        passed = {n.value for n in nodes if isinstance(n, ast.keyword) and n.arg is None}
        if len(arguments.args) > 2 or not uses or uses != passed:
            return False
        method = method.__wrapped__
    return True


def _surely_gets_number(visit: Visit) -> bool:
    """Return whether an operation gets a number of the app, and no object that may overload it."""
    inputs = visit.operands[1:] if isinstance(visit.node, ast.Call) else visit.operands
    has_number = any(all(isinstance(v, Interval) for v in values) for values in inputs)
    is_plain = all(type(value) in _PLAIN_TYPES for value in chain(*inputs))
    return has_number and is_plain and visit.frame.is_certain


def _mixes_floats(visit: Visit) -> bool:
    """Return whether both the compiler and a simulation fail here."""
    match visit.node, visit.operands:
        case (ast.BinOp(op=ast.Div()), _) | (
            ast.BinOp() | ast.Compare(),
            [[float()], _] | [_, [float()]],
        ):
            return _surely_gets_number(visit)
    return False


def _needs_value(visit: Visit) -> bool:
    """Return whether the compiler surely fails here, because a number is converted."""
    match visit.node, visit.operands:
        case ast.BinOp(op=ast.Mod()), [[str(template)], _] if _NUMBER_FORMAT.match(template):
            return _surely_gets_number(visit)
        case ast.BinOp(op=ast.Mult()), [[str()], _] | [_, [str()]]:
            return _surely_gets_number(visit)
        case ast.Call(), [[callee], *_] if any(callee is each for each in _CONVERSIONS):
            return _surely_gets_number(visit)
    return False


def _may_leave_range(visit: Visit) -> bool:
    """Return whether a result may be negative or too large, or an argument out of range."""
    match visit.node, visit.operands:
        case ast.BinOp(op=ast.Sub() | ast.Pow() | ast.LShift()), _:
            return not is_constant(visit.values)
        case ast.BinOp(op=ast.RShift()), [_, shifts]:
            return not is_constant(shifts)
        case ast.BinOp(op=ast.Add() | ast.Mult() as op), sides:
            highs = [max(map(_get_upper_bound, side)) for side in sides]
            is_number = any(isinstance(each, Interval) for each in visit.values)
            if isinstance(op, ast.Add):
                return is_number and sum(highs) > MAX_UINT
            return (is_number or not any(map(is_constant, sides))) and math.prod(highs) > MAX_UINT
        case ast.Subscript(slice=key), [tables, _] if not isinstance(key, ast.Slice):
            return any(each is UNKNOWN for each in tables)
        case ast.Call(keywords=[]), [[builtins.min | builtins.max], _, _, *_]:
            return False
        case ast.Call(), [[math.sqrt], squares]:
            return not all(map(is_unsigned, squares))
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name)), _:
            return not (name in _SAFE_CALLS or visit.helper or is_constant(visit.values))
    return False


def _get_upper_bound(value: object) -> float:
    return abs(value) if isinstance(value, int) else getattr(value, "high", math.inf)


def _iterates(node: ast.AST) -> bool:
    match node:
        case ast.Attribute(attr="join") | ast.Assign([ast.Tuple() | ast.List()], ast.Name()):
            return True
    return isinstance(node, ast.For | ast.comprehension | ast.Starred | ast.In | ast.NotIn)


def _may_be_iterator(visit: Visit, printing: KnownVariables) -> bool:
    """Return whether the printing function passes a variable that a helper may consume."""
    is_passed = isinstance(visit.node, ast.Name) and visit.frame.function is printing.function
    return is_passed and any(each is UNKNOWN for each in visit.values)


def _may_divide_by_zero(visit: Visit, *, has_plain_numbers: bool) -> bool:
    """A simulation runs `/` only between Python's own numbers."""
    match visit.node, visit.operands:
        case ast.BinOp(op=ast.Div()), [dividends, divisors] if not is_constant(divisors):
            return has_plain_numbers or not any(
                isinstance(v, Interval) for v in dividends + divisors
            )
    return False


def _is_authors_function(value: object) -> bool:
    function = value.function if isinstance(value, BoundMethod) else value
    return isinstance(function, FunctionType) and source.is_outside_sdk(function)


def _is_written(function: FunctionType) -> bool:
    """A dataclass wraps the `__repr__` that it generates."""
    return not source.is_generated(source.unwrap_function(inspect.unwrap(function)) or function)


def _is_known(member: object) -> bool:
    return member is not UNKNOWN and not isinstance(member, cached_property)


def _is_map(value: object) -> bool:
    return get_origin(getattr(value, "hint", None)) in {Map, Set}


def _may_reject_operands(visit: Visit) -> bool:
    """Return whether an operation rejects some values of the app."""
    match visit.node, visit.operands:
        case (ast.BinOp(op=ast.FloorDiv() | ast.Mod()), [dividends, divisors]) | (
            ast.Call(),
            [[builtins.divmod], dividends, divisors],
        ):
            is_nonzero = is_constant(divisors) and all(divisors)
            return not (is_nonzero or all(type(each) is str for each in dividends))
        case ast.Call(), [[callee], *_, divisors] if callee is mul_div or callee is ceil_div:
            return not is_constant(divisors)
        case ast.Call(ast.Attribute(attr="index")), _:
            return not is_constant(visit.values)
        case ast.Subscript(slice=key), [_, keys] if not isinstance(key, ast.Slice):
            return not is_constant(keys)
        case ast.Call(), [[callee], *arguments]:
            is_conversion = callee is Number or callee is Wide or isinstance(callee, EnumType)
            return is_conversion and not is_constant(arguments)
    return False
