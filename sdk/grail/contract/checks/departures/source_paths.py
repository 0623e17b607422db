"""Follows a method's source along its execution paths, and into its helpers. No app code runs.

The result serves only warnings, so it approximates: a loop has at most two rounds, a large method
gets a sample of its paths, and syntax without a case here gives an unknown value.
"""

from __future__ import annotations

import ast
import inspect
import operator
from collections import ChainMap, Counter, deque
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import Enum, EnumType
from types import FunctionType
from typing import Any, cast

from grail.contract.app_class.utxo_classes import get_fields, get_list_fields, get_maps
from grail.contract.checks.departures.operations import (
    BranchSite,
    Invocation,
    Opcode,
    SourcePath,
    TracedOperation,
)
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.execution.debug import printing
from grail.contract.reflection import source
from grail.contract.reflection.source_match import FunctionNode

Trees = Mapping[FunctionType, FunctionNode]

_EXHAUSTIVE_PATHS = 8
"""After this many paths of a method, a path must take a side that no other has taken."""

_MAX_OPERATIONS = 20_000
"""The search of a method ends after this many operations."""

_LOOP_ROUNDS = 2

# These stand for the SDK's calls of the app, so that all paths name a branch alike.
_BEFORE_CALL = ast.Name("before")
_METHOD_CALL = ast.Name("method")

_CONSTANT_OPERATORS: Mapping[str, Callable[..., object]] = {
    "Add": operator.add,
    "Sub": operator.sub,
    "Mult": operator.mul,
    "FloorDiv": operator.floordiv,
    "Pow": operator.pow,
    "LShift": operator.lshift,
    "RShift": operator.rshift,
    "USub": operator.neg,
    "Eq": operator.eq,
    "NotEq": operator.ne,
    "Is": operator.is_,
    "IsNot": operator.is_not,
    "Lt": operator.lt,
    "LtE": operator.le,
    "Gt": operator.gt,
    "GtE": operator.ge,
}
_OPPOSITES = {"NotEq": "Eq", "GtE": "Lt", "LtE": "Gt", "IsNot": "Is", "NotIn": "In"}
_SCALARS = int | str | Enum | None


class _PathRejected(Exception):
    """The path rejects every call."""


def list_source_paths(code: AppCode, trees: Trees, method: str) -> list[SourcePath]:
    """Return the paths of a method that may succeed. An action's paths begin with `before`."""
    debug_nodes = {node for item in trees.items() for node in printing.find_skipped_nodes(*item)}
    paths = []
    pending = deque[dict[BranchSite, bool]]([{}])
    covered_sides: set[tuple[BranchSite, bool]] = set()
    path_count = 1
    operation_count = 0
    while pending and operation_count < _MAX_OPERATIONS:
        fixed_sides = pending.popleft()
        walker = _PathWalker(code, trees, debug_nodes, fixed_sides)
        with suppress(_PathRejected, RecursionError):
            walker.walk_method(method)
            paths.append(walker.path)
        operation_count += len(walker.path.operations)
        sides = list(walker.path.sides.items())
        covered_sides.update(sides)
        for index in range(len(fixed_sides), len(sides)):
            site, side = sides[index]
            if path_count < _EXHAUSTIVE_PATHS or (site, not side) not in covered_sides:
                covered_sides.add((site, not side))
                pending.append({**dict(sides[:index]), site: not side})
                path_count += 1
    return paths


class _PathWalker:
    """Records the operations of the path that takes `fixed_sides`."""

    def __init__(
        self,
        code: AppCode,
        trees: Trees,
        debug_nodes: set[ast.AST],
        fixed_sides: Mapping[BranchSite, bool],
    ) -> None:
        self.path = SourcePath()
        self._code = code
        self._app = cast(Any, code.app)
        self._trees = trees
        self._debug_nodes = debug_nodes
        self._fixed_sides = fixed_sides
        self._fields = {*get_fields(self._app), *get_maps(self._app), *get_list_fields(self._app)}
        self._keys: dict[Hashable, int] = {}
        self._write_counts = Counter[str]()
        self._known_tests: dict[Hashable, bool] = {}
        self._known_constants: dict[int, int] = {}
        self._invocation = Invocation(self._app.start)
        self._self = self._record(Opcode.UNKNOWN, ast.Name("self"))
        self._tx = self._record(Opcode.UNKNOWN, ast.Name("tx"))

    def walk_method(self, name: str) -> None:
        node = _METHOD_CALL
        method = getattr(self._app, name)
        if is_action(method):
            before = self._read_attribute(node, self._self, "before")
            self._call(_BEFORE_CALL, before, [self._tx], {})
        callee = self._read_attribute(node, self._self, name)
        if callee.opcode is Opcode.FUNCTION:
            arguments = [self._tx] if is_action(method) or name == "start" else []
            names = [*inspect.signature(method).parameters][len(callee.operands) + len(arguments) :]
            parameters = {n: self._record(Opcode.PARAMETER, node, n) for n in names}
            result = self._call(node, callee, arguments, parameters)
            self._record(Opcode.RESULT, node, "", [result])

    def _record(
        self,
        opcode: Opcode,
        node: ast.AST,
        name: str = "",
        operands: Sequence[TracedOperation] = (),
        *,
        keywords: dict[str, TracedOperation] | None = None,
        constant: object = None,
        receiver: TracedOperation | None = None,
    ) -> TracedOperation:
        operation = TracedOperation(
            opcode,
            name,
            (*operands,),
            keywords or {},
            0,
            node,
            self._invocation,
            constant,
            receiver,
        )
        inputs = operation.inputs
        input_keys = [op.key for op in inputs]
        if name in {"Add", "Mult"}:
            input_keys.sort()
        constant_key = constant if type(constant) in {int, str} else id(constant)
        identity = opcode, name, constant_key, self._write_counts[name], *input_keys
        operation.key = self._keys.setdefault(
            operation if opcode is Opcode.UNKNOWN else identity, len(self._keys)
        )
        if opcode is not Opcode.COLLECTION:  # putting a quotient into a tuple does not round it
            for used in inputs:  # grows
                used.uses.append(operation)
                if used.opcode is Opcode.COLLECTION:
                    inputs += [item for item in used.inputs if item not in inputs]
        self.path.operations.append(operation)
        return operation

    def _record_constant(
        self, node: ast.AST, value: object, *bound: TracedOperation
    ) -> TracedOperation:
        function = source.unwrap_function(value)
        if function is None or function not in self._trees:
            return self._record(Opcode.CONSTANT, node, constant=value)
        definition = function, self._trees[function], ChainMap[str, TracedOperation]()
        bound = () if isinstance(value, staticmethod) else bound
        if isinstance(value, classmethod) and not bound:
            bound = (self._record(Opcode.UNKNOWN, node),)
        callee = self._record(Opcode.FUNCTION, node, "", bound, constant=definition)
        return self._call(node, callee, [], {}) if isinstance(value, property) else callee

    # ---- statements

    def _run_block(self, block: Sequence[ast.stmt]) -> ast.stmt | None:
        """Returns the `return`, `break` or `continue` that leaves the block, if any."""
        compiled = (statement for statement in block if statement not in self._debug_nodes)
        return next(filter(None, map(self._run_statement, compiled)), None)

    def _run_statement(self, node: ast.stmt) -> ast.stmt | None:
        match node:
            case ast.Expr(value):
                self._evaluate(value)
            case ast.Assign(targets, value):
                result = self._evaluate(value)
                for target in targets:
                    self._assign(target, result)
            case ast.AnnAssign(target, _, ast.expr() as value):
                self._assign(target, self._evaluate(value))
            case ast.AugAssign(target, op, value):
                operands = [self._evaluate(target), self._evaluate(value)]
                self._assign(target, self._apply(node, op, operands), operands[0])
            case ast.FunctionDef(name):
                self._invocation.variables[name] = self._evaluate(node)
            case ast.Assert(test):
                self._require(test, self._evaluate(test))
            case ast.Raise():
                raise _PathRejected
            case ast.Return(value):
                self._invocation.result = self._evaluate(value) if value else None
                return node
            case ast.Break() | ast.Continue():
                return node
            case ast.For() | ast.While():
                return self._run_loop(node)
            case _:
                return self._run_block(self._select_block(node))
        return None

    def _select_block(self, node: ast.stmt) -> Sequence[ast.stmt]:
        match node:
            case ast.If(test, body, orelse):
                continues = not isinstance(body[-1], ast.Return | ast.Raise)
                return (
                    body if self._decide(test, self._evaluate(test), default=continues) else orelse
                )
            case ast.Match(subject, cases):
                value = self._evaluate(subject)
                for case in cases:
                    matches = self._record(Opcode.UNKNOWN, case.pattern, "", [value])
                    # The cases may be exhaustive, so assume that one of them matches.
                    if case is cases[-1] or self._decide(case.pattern, matches):
                        return case.body
            case ast.With(body=body) | ast.Try(body=body):
                return body
        return ()

    def _run_loop(self, node: ast.For | ast.While) -> ast.stmt | None:
        for _ in self._iter_rounds([node]) if isinstance(node, ast.For) else range(_LOOP_ROUNDS):
            if isinstance(node, ast.While) and not self._decide(node, self._evaluate(node.test)):
                break
            jump = self._run_block(node.body)
            if isinstance(jump, ast.Return | ast.Break):
                return jump if isinstance(jump, ast.Return) else None
        return self._run_block(node.orelse)

    def _iter_rounds(self, loops: Sequence[ast.For | ast.comprehension]) -> Iterator[None]:
        """Assign the variables of nested loops, and yield for each round."""
        loop, *inner_loops = loops
        iterable = self._evaluate(loop.iter)
        count = _LOOP_ROUNDS
        if iterable.opcode is Opcode.COLLECTION and not iterable.keywords:
            count = len(iterable.operands)
        elif isinstance(iterable.constant, tuple | list | range):
            count = len(iterable.constant[:count])
        elif iterable.is_call("range"):
            bounds = [op.constant for op in iterable.operands if isinstance(op.constant, int)]
            if len(bounds) == len(iterable.operands) and len(bounds) in {1, 2}:
                count = len(range(*bounds)[:count])
        for index in range(count):
            if len(self.path.operations) > _MAX_OPERATIONS:
                return
            position = self._record_constant(loop.iter, index)
            if iterable.keywords:
                position = self._record(Opcode.UNKNOWN, loop.iter)
            self._assign(loop.target, self._read_item(loop.iter, iterable, position))
            if all(self._decide(test, self._evaluate(test)) for test in getattr(loop, "ifs", ())):
                yield from self._iter_rounds(inner_loops) if inner_loops else [None]

    def _assign(
        self, target: ast.expr, value: TracedOperation, place: TracedOperation | None = None
    ) -> None:
        match target:
            case ast.Name(name):
                self._invocation.variables[name] = value
            case ast.Tuple(items) | ast.List(items):
                if any(isinstance(item, ast.Starred) for item in items):
                    value = self._record(Opcode.UNKNOWN, target, "", [value])
                for index, item in enumerate(items):
                    self._assign(
                        item, self._read_item(item, value, self._record_constant(item, index))
                    )
            case ast.Attribute(owner) | ast.Subscript(owner):
                place = place or self._evaluate(target)
                self._forget_items(self._invocation.values.get(owner))
                self._record(Opcode.STORE, target, "", [place, value])
                if place.field_name:
                    self._write_counts[place.field_name] += 1

    @staticmethod
    def _forget_items(changed: TracedOperation | None) -> None:
        if changed and changed.opcode is Opcode.COLLECTION:
            changed.opcode = Opcode.UNKNOWN

    # ---- branches

    def _require(self, node: ast.AST, test: TracedOperation) -> None:
        if not self._decide(node, test, can_fork=False):
            raise _PathRejected

    def _decide(
        self, node: ast.AST, test: TracedOperation, *, default: bool = True, can_fork: bool = True
    ) -> bool:
        """Return the side that this path takes. It agrees with earlier tests of the same values."""
        if test.opcode is Opcode.CONSTANT and isinstance(test.constant, int | str | None):
            return bool(test.constant)
        if test.operator == "Not":
            return not self._decide(node, test.operands[0], default=not default, can_fork=can_fork)
        branch = self._record(Opcode.BRANCH, node, "", [test])
        is_negated = test.operator in _OPPOSITES
        relation = _OPPOSITES.get(test.operator, test.operator)
        keys = [operand.key for operand in test.operands]
        fact = (relation, *keys) if test.opcode is Opcode.COMPARISON else test.key
        tests_constant = relation in {"Eq", "Is"} and test.operands[1].opcode is Opcode.CONSTANT
        if tests_constant and keys[0] in self._known_constants:
            return (self._known_constants[keys[0]] == keys[1]) != is_negated
        if fact not in self._known_tests:
            side = default
            if can_fork:
                site = (*self._invocation.call_nodes, node)
                side = self.path.sides.setdefault(site, self._fixed_sides.get(site, default))
                self.path.branches.setdefault(site, branch)
            self._known_tests[fact] = side != is_negated
        if tests_constant and self._known_tests[fact]:
            self._known_constants[keys[0]] = keys[1]
            if type(constant := test.operands[1].constant) is int and constant == 0:
                self.path.zeros.append(test.operands[0])
        elif not self._known_tests[fact] and test.opcode is Opcode.ARITHMETIC:
            self.path.zeros.append(test)
        return self._known_tests[fact] != is_negated

    # ---- expressions

    def _evaluate(self, node: ast.AST) -> TracedOperation:
        match node:
            case _ if node in self._debug_nodes:
                value = self._record(Opcode.UNKNOWN, node)
            case ast.Constant(constant):
                value = self._record_constant(node, constant)
            case ast.Name(name):
                value = self._invocation.variables.get(name) or self._read_global(node)
            case ast.Attribute(ast.Call(ast.Name("super")), name):
                value = self._read_inherited(node, name)
            case ast.Attribute(owner, name):
                value = self._read_attribute(node, self._evaluate(owner), name)
            case ast.Subscript(container, key):
                value = self._read_item(node, self._evaluate(container), self._evaluate(key))
            case ast.BinOp(left, op, right) | ast.Compare(left, [op], [right]):
                value = self._apply(node, op, [self._evaluate(left), self._evaluate(right)])
            case ast.Compare(left, _, others):
                operands = list(map(self._evaluate, [left, *others]))
                value = self._record(Opcode.COMPARISON, node, "", operands)
            case ast.UnaryOp(ast.UAdd(), operand):
                value = self._evaluate(operand)
            case ast.UnaryOp(unary_op, operand):
                value = self._apply(node, unary_op, [self._evaluate(operand)])
            case ast.Call():
                value = self._evaluate_call(node)
            case _:
                value = self._evaluate_compound(node)
        self._invocation.values[node] = value
        return value

    def _evaluate_compound(self, node: ast.AST) -> TracedOperation:
        invocation = self._invocation
        match node:
            case ast.IfExp(test, body, orelse):
                return self._evaluate(body if self._decide(test, self._evaluate(test)) else orelse)
            case ast.BoolOp(op, [*tests, last]):
                is_and = isinstance(op, ast.And)
                for test in tests:
                    if self._decide(test, value := self._evaluate(test), default=is_and) != is_and:
                        return value
                return self._evaluate(last)
            case ast.NamedExpr(target, expression):
                self._assign(target, value := self._evaluate(expression))
                return value
            case ast.Tuple(items) | ast.List(items):
                return self._record(Opcode.COLLECTION, node, "", self._evaluate_items(items))
            case ast.ListComp(item, loops) | ast.GeneratorExp(item, loops):
                invocation.variables = invocation.variables.new_child()
                values = [self._evaluate(item) for _ in self._iter_rounds(loops)]
                invocation.variables = invocation.variables.parents
                return self._record(Opcode.COLLECTION, node, "", values)
            case ast.Lambda() | ast.FunctionDef():
                definition = invocation.function, node, invocation.variables
                return self._record(Opcode.FUNCTION, node, constant=definition)
            case ast.FormattedValue(ast.Name()):  # formatting does not round a quotient
                return self._record(Opcode.UNKNOWN, node)
        children = [child for child in ast.iter_child_nodes(node) if isinstance(child, ast.expr)]
        return self._record(Opcode.UNKNOWN, node, "", list(map(self._evaluate, children)))

    def _evaluate_items(self, nodes: Sequence[ast.expr]) -> list[TracedOperation]:
        items: list[TracedOperation] = []
        for node in nodes:
            value = self._evaluate(node.value if isinstance(node, ast.Starred) else node)
            is_unpacked = isinstance(node, ast.Starred) and value.opcode is Opcode.COLLECTION
            items += value.operands if is_unpacked else [value]
        return items

    def _apply(
        self, node: ast.AST, op: ast.AST, operands: Sequence[TracedOperation]
    ) -> TracedOperation:
        name = type(op).__name__
        constants = [operand.constant for operand in operands if operand.opcode is Opcode.CONSTANT]
        if len(constants) == len(operands) and all(isinstance(c, _SCALARS) for c in constants):
            with suppress(KeyError, ArithmeticError, TypeError, ValueError):
                if name not in {"Pow", "LShift"} or constants[1] <= 256:
                    return self._record_constant(node, _CONSTANT_OPERATORS[name](*constants))
        opcode = Opcode.COMPARISON if isinstance(op, ast.cmpop | ast.Not) else Opcode.ARITHMETIC
        return self._record(opcode, node, name, operands)

    def _read_global(self, node: ast.Name) -> TracedOperation:
        value = source.resolve_name(self._invocation.function, node.id)
        if value is None:
            return self._record(Opcode.UNKNOWN, node, node.id)
        return self._record_constant(node, value)

    def _read_inherited(self, node: ast.AST, name: str) -> TracedOperation:
        bases = self._app.__mro__
        owner = source.resolve_name(self._invocation.function, "__class__")
        for base in bases[bases.index(owner) + 1 :] if owner in bases else ():
            if name in vars(base):
                return self._record_constant(node, vars(base)[name], self._self)
        return self._record(Opcode.UNKNOWN, node)

    def _read_attribute(self, node: ast.AST, owner: TracedOperation, name: str) -> TracedOperation:
        if owner.opcode is Opcode.COLLECTION and name in owner.keywords:
            return owner.keywords[name]
        member = None
        bound = [owner]
        if owner.opcode is Opcode.CONSTANT:
            member = inspect.getattr_static(owner.constant, name, None)
            if isinstance(owner.constant, EnumType):
                member = owner.constant.__members__.get(name, member)
            if inspect.isclass(owner.constant) or inspect.ismodule(owner.constant):
                bound = []
        elif owner is self._self and name not in self._fields:
            member = source.get_static_attribute(self._app, name)
        elif owner.access_chain[-1].opcode is Opcode.PARAMETER:
            members = (getattr(coin, name, None) for coin in self._code.classes[1:])
            methods = list(filter(source.unwrap_function, members))
            member = methods[0] if len(methods) == 1 else None
        is_constant = member is not None and not hasattr(type(member), "__get__")
        if is_constant or source.unwrap_function(member) in self._trees:
            return self._record_constant(node, member, *bound)
        return self._record(Opcode.ATTRIBUTE, node, name, [owner])

    def _read_item(
        self, node: ast.AST, container: TracedOperation, key: TracedOperation
    ) -> TracedOperation:
        with suppress(IndexError, TypeError):
            if container.opcode is Opcode.COLLECTION:
                item: TracedOperation = container.operands[key.constant]
                return item
            if container.opcode is Opcode.CONSTANT and type(container.constant) in {tuple, list}:
                return self._record_constant(node, container.constant[key.constant])
        return self._record(Opcode.ITEM, node, "", [container, key])

    # ---- calls

    def _evaluate_call(self, node: ast.Call) -> TracedOperation:
        callee = self._evaluate(node.func)
        if callee.name == "print":  # the compiler skips its arguments
            return callee
        arguments = self._evaluate_items(node.args)
        keywords: dict[str, TracedOperation] = {}
        for keyword in node.keywords:
            value = self._evaluate(keyword.value)
            keywords |= {keyword.arg: value} if keyword.arg else value.keywords
        return self._call(node, callee, arguments, keywords)

    def _call(
        self,
        node: ast.AST,
        callee: TracedOperation,
        arguments: list[TracedOperation],
        keywords: dict[str, TracedOperation],
    ) -> TracedOperation:
        if callee.opcode is Opcode.FUNCTION:
            if node in self._invocation.call_nodes or len(self.path.operations) > _MAX_OPERATIONS:
                return self._record(Opcode.UNKNOWN, node, "", [*arguments, *keywords.values()])
            return self._inline(node, callee, [*callee.operands, *arguments], keywords)
        target = callee.constant
        name = callee.name
        if inspect.isroutine(target) or inspect.isclass(target):
            name = getattr(target, "__name__", name)  # a `partial` is a routine since Python 3.14
        if name == "divmod" and len(arguments) == 2:
            results = [self._apply(node, op, arguments) for op in (ast.FloorDiv(), ast.Mod())]
            return self._record(Opcode.COLLECTION, node, "", results)
        if inspect.isclass(target) and (names := getattr(target, "_fields", ())):
            parts = dict(zip(names, arguments, strict=False)) | keywords
            if parts.keys() == set(names):
                items = [parts[part] for part in names]
                return self._record(Opcode.COLLECTION, node, "", items, keywords=parts)
        receiver = callee.operands[0] if callee.opcode is Opcode.ATTRIBUTE else None
        if receiver is self._tx:
            name = f"tx.{name}"
            if name == "tx.require" and arguments:
                self._require(node, arguments[0])
            elif name != "tx.emit":
                self._write_counts.update(["holds", "shares", name])
        self._forget_items(receiver)
        return self._record(
            Opcode.CALL,
            node,
            name,
            arguments,
            keywords=keywords,
            constant=target,
            receiver=receiver,
        )

    def _inline(
        self,
        node: ast.AST,
        callee: TracedOperation,
        arguments: list[TracedOperation],
        keywords: dict[str, TracedOperation],
    ) -> TracedOperation:
        function, tree, outer_variables = callee.constant
        caller = self._invocation
        variables = outer_variables.new_child()
        invocation = Invocation(function, caller, (*caller.call_nodes, node), variables)
        self._invocation = invocation
        signature = tree.args
        names = [parameter.arg for parameter in (*signature.posonlyargs, *signature.args)]
        defaults = dict(zip(reversed(names), reversed(signature.defaults), strict=False))
        defaults.update(
            zip((p.arg for p in signature.kwonlyargs), signature.kw_defaults, strict=True)
        )
        variables.update({name: self._evaluate(value) for name, value in defaults.items() if value})
        variables.update(dict(zip(names, arguments, strict=False)) | keywords)
        if signature.vararg:
            rest = arguments[len(names) :]
            variables[signature.vararg.arg] = self._record(Opcode.COLLECTION, tree, "", rest)
        if signature.kwarg:
            extra = {name: value for name, value in keywords.items() if name not in names}
            variables[signature.kwarg.arg] = self._record(Opcode.COLLECTION, tree, keywords=extra)
        self._run_block([ast.Return(tree.body)] if isinstance(tree, ast.Lambda) else tree.body)
        self._invocation = caller
        return invocation.result or self._record(Opcode.UNKNOWN, node)
