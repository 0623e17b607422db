"""Runs the source of the author's functions on the model's values."""

from __future__ import annotations

import ast
import copy
import dataclasses
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from inspect import Parameter, Signature
from types import FunctionType, MethodType
from typing import Any, NewType, NoReturn

from grail.contract import source
from grail.contract.audit.vacuity.names import ActionName
from grail.verification import functions, loops, objects, operators, paths, reach, stored
from grail.verification.coins import Cells
from grail.verification.containers import Pairs, container, dict_of, set_of
from grail.verification.model import this_run, unreadable
from grail.verification.numbers import Cond, Num
from grail.verification.operators import plain_bool
from grail.verification.paths import Refused, Unreadable, own
from grail.verification.smt import terms as t
from grail.verification.trees import Definition, Source, local_names, source_of
from grail.verification.values import (
    Arguments,
    Builtin,
    Id,
    Modelled,
    is_constant,
    is_dataclass,
    is_sequence,
    is_true,
    parts_of,
    truth,
)
from grail.zk import location

_OPERATORS: Mapping[type, str] = {
    ast.Add: "add",
    ast.Sub: "sub",
    ast.Mult: "mul",
    ast.FloorDiv: "floordiv",
    ast.Mod: "mod",
    ast.Div: "truediv",
    ast.Pow: "pow",
    ast.LShift: "lshift",
    ast.RShift: "rshift",
    ast.BitAnd: "and_",
    ast.BitOr: "or_",
    ast.BitXor: "xor",
    ast.USub: "neg",
    ast.UAdd: "pos",
    ast.Invert: "invert",
    ast.Eq: "eq",
    ast.NotEq: "ne",
    ast.Lt: "lt",
    ast.LtE: "le",
    ast.Gt: "gt",
    ast.GtE: "ge",
}


def call(function: Any, /, *given: Any, **named: Any) -> Any:
    """Return `function(..)`. Raises `Refused` and `Unreadable`."""
    if isinstance(function, Builtin):
        return function.run(*given, **named)
    if known := functions.model_of(function, [*given, *named.values()]):
        if named.get("key") is not None:
            named["key"] = partial(call, named["key"])
        given = (partial(call, given[0]), *given[1:]) if function is map else given
        return known(*given, **named)
    if function is print:
        if not named.keys() <= {"sep", "end"} or {*map(type, named.values())} - {str}:
            paths.may_refuse("this option of print()")
        _message([*given, *named.values()])
        return None
    if given[1:] and type(given[1]) in {str, ActionName} and not named:
        given = given[0], str(given[1]), *given[2:]  # a lookup compares it with any names
        if function is setattr:
            return objects.set_attribute(*given)
        if function is hasattr and isinstance(given[0], Arguments) and given[1][:2] != "__":
            return given[1] in given[0].parts
        if function is getattr and len(given) == 2:
            return objects.attribute(call, *given)
    if function is dataclasses.replace and is_dataclass(*given):
        return call(type(given[0]), **parts_of(given[0]) | named)
    if function is type and len(given) == 1 and is_dataclass(*given):
        return type(given[0])
    if function is copy.copy and is_dataclass(*given):
        return own(stored.record_of(type(given[0]), parts_of(given[0])))
    kind: Any = type(function)
    if kind is NewType and len(given) == 1:
        return given[0]
    if kind is MethodType:
        return call(function.__func__, function.__self__, *given, **named)
    if kind is partial:
        return call(function.func, *function.args, *given, **function.keywords | named)
    if isinstance(function, type):
        return objects.construct(call, function, *given, **named)
    if kind is not FunctionType or source.is_foreign(
        function.__globals__.get("__name__", ""), function.__code__.co_filename
    ):
        raise Unreadable(f"{getattr(function, '__name__', 'a call of this value')}()")
    model = this_run().model
    if function not in model.trees:
        model.trees[function] = source_of(function, model.chain.app)
    scope = Scope(model.trees[function], (), None)
    defaults = function.__defaults__ or (), function.__kwdefaults__ or {}
    return scope.function(scope.source.tree, *defaults).run(*given, **named)


def _message(parts: Sequence[object]) -> Modelled:
    """Return a text that shows these values. Nothing can be computed from it."""
    for part in parts:
        if isinstance(part, Num):
            part.in_doubt = True
        elif type(part) not in {Cond, Id, Modelled} and not is_constant(part):
            raise Unreadable("this value in a text")
    return Modelled()


def _signature(args: ast.arguments, last: Sequence[Any], named: Mapping[str, Any]) -> Signature:
    positional = [each.arg for each in (*args.posonlyargs, *args.args)]
    defaults = {**dict(zip(positional[::-1], last[::-1], strict=False)), **named}
    groups: Mapping[Any, Sequence[ast.arg | None]] = {
        Parameter.POSITIONAL_ONLY: args.posonlyargs,
        Parameter.POSITIONAL_OR_KEYWORD: args.args,
        Parameter.VAR_POSITIONAL: [args.vararg],
        Parameter.KEYWORD_ONLY: args.kwonlyargs,
        Parameter.VAR_KEYWORD: [args.kwarg],
    }
    kinds = {each.arg: kind for kind, group in groups.items() for each in group if each}
    return Signature(
        [Parameter(n, kinds[n], default=defaults.get(n, Parameter.empty)) for n in kinds]
    )


@dataclass
class _Jump:
    """A `return`, a `break` or a `continue` on its way out."""

    kind: type
    value: object = None


def _unknown(node: ast.AST) -> NoReturn:
    raise Unreadable(f"`{ast.unparse(node).splitlines()[0]:.40}`")


class Scope:
    """The variables of a function or a comprehension, and the code that runs with them."""

    def __init__(self, of: Source, names: Collection[str], outer: Scope | None) -> None:
        self.source, self.names, self.outer = of, names, outer
        self.variables: dict[str, Any] = {}
        self.path = paths.current()

    def _home(self, name: str) -> Scope | None:
        if name.startswith("__"):
            raise Unreadable(f"the name {name}")
        scope: Scope | None = self
        while scope is not None and name not in scope.names:
            scope = scope.outer
        return scope

    def _load(self, name: str) -> Any:
        function = self.source.function
        if home := self._home(name):
            return home.variables[name]
        if name in (free := function.__code__.co_freevars):
            return (function.__closure__ or ())[free.index(name)].cell_contents
        return (function.__globals__ if name in function.__globals__ else function.__builtins__)[
            name
        ]

    def _store(self, name: str, value: object) -> None:
        home = self._home(name)
        if home is None or home.path is not paths.current():
            raise Unreadable(f"a change of {name}, which other calls or rounds of a loop share")
        home.variables[name] = value

    def _at(self, node: Any, run: Callable[[Any], Any]) -> Any:
        """Run a node, and give its line to an error."""
        try:
            paths.count_step()
            if node in self.source.skipped:
                self._check_print(node)
                if not self.path.in_invariant:
                    return None
            return run(node)
        except Refused:
            raise
        except Exception as cause:  # noqa: BLE001 -- it is raised again, as "not decided"
            error, file = unreadable(cause), self.source.function.__code__.co_filename
        error.place = error.place or location.place(file, node.lineno)
        raise error

    def _check_print(self, look: ast.AST) -> None:
        values = reach.classes_of(this_run().model.chain.plain)
        for name in (each.id for each in ast.walk(look) if isinstance(each, ast.Name)):
            with suppress(KeyError):  # a variable of the print's own loop
                values.append(self._load(name))
        reach.check_print(look, values, lambda function: functions.model_of(function, []))

    # ---- functions

    def function(self, tree: Definition, last: Sequence[Any], named: Mapping[str, Any]) -> Builtin:
        """Return a function that is defined in this scope, with these defaults."""
        signature, names = _signature(tree.args, last, named), self._at(tree, local_names)

        def run(*given: Any, **keywords: Any) -> Any:
            if not self.path.is_running:
                raise Unreadable("a function that outlives its round of a loop")
            arguments = signature.bind(*given, **keywords)
            arguments.apply_defaults()
            scope = Scope(self.source, names or (), self)
            scope.variables |= arguments.arguments
            if isinstance(tree, ast.Lambda):
                return scope.value(tree.body)
            jump = scope.block(tree.body)
            return None if jump is None else jump.value

        return Builtin(run)

    def _define(self, tree: Definition) -> Builtin:
        hints = [each.annotation for each in ast.walk(tree.args) if isinstance(each, ast.arg)]
        for hint in filter(None, (*hints, getattr(tree, "returns", None))):
            for each in ast.walk(hint):  # whether Python computes these depends on its version
                if type(each) is ast.Call or (type(each) is ast.Name and self._home(each.id)):
                    _unknown(hint)
        pairs = zip(tree.args.kwonlyargs, tree.args.kw_defaults, strict=True)
        last = [*map(self.value, tree.args.defaults)]
        return self.function(tree, last, {name.arg: self.value(e) for name, e in pairs if e})

    def _call(self, node: ast.Call) -> Any:
        function, given, named = self.value(node.func), self._values(node.args), dict[str, Any]()
        for each in node.keywords:
            value = self.value(each.value)
            more = container({each.arg: value} if each.arg else value)
            if not isinstance(more, Pairs) or named.keys() & more.keys:
                _unknown(node)
            named.update(more.items())
        if function is super and not given and self.outer and not self.outer.outer:
            first = next(iter(self.variables.values()))
            return objects.Super(first, source.resolve_name(self.source.function, "__class__"))
        return call(function, *given, **named)

    # ---- statements

    def block(self, body: Sequence[ast.stmt]) -> _Jump | None:
        """Run statements until one jumps."""
        for node in body:
            jump: _Jump | None = self._at(node, self._statement)
            if jump is not None:
                return jump
        return None

    def _statement(self, node: ast.stmt) -> _Jump | None:
        match node:
            case ast.Expr():
                self.value(node.value)
            case ast.Assign():
                value = self.value(node.value)
                for target in node.targets:
                    self.assign(target, value)
            case ast.AnnAssign(value=ast.expr() as given):
                self.assign(node.target, self.value(given))
            case ast.AugAssign():
                read, write = self._place(node.target)
                write(operators.in_place(_OPERATORS[type(node.op)], read(), self.value(node.value)))
            case ast.Return():
                return _Jump(ast.Return, node.value and self.value(node.value))
            case ast.Break() | ast.Continue():
                return _Jump(type(node))
            case ast.If():
                return self.block(node.body if self.holds(node.test) else node.orelse)
            case ast.For() | ast.While():
                for _ in self._rounds(node):
                    if (jump := self.block(node.body)) and jump.kind is not ast.Continue:
                        return jump if jump.kind is ast.Return else None
                return self.block(node.orelse)
            case ast.Match():
                subject = self.value(node.subject)
                for case in node.cases:
                    names: dict[str, Any] = {}
                    if self._matches(case.pattern, subject, names):
                        for name, value in names.items():
                            self._store(name, value)
                        if case.guard is None or self.holds(case.guard):
                            return self.block(case.body)
            case ast.Assert():
                if node.msg is None or isinstance(node.msg, ast.Constant):
                    paths.need(truth(self.value(node.test)))
                elif not self.holds(node.test):
                    raise paths.Raised
            case ast.Raise():
                raise paths.Raised
            case ast.Delete():
                for target in node.targets:
                    if not isinstance(target, ast.Subscript):
                        _unknown(node)
                    container(self.value(target.value)).delete(self.value(target.slice))
            case ast.FunctionDef(decorator_list=[]):
                self._store(node.name, self._define(node))
            case ast.Pass() | ast.Nonlocal() | ast.AnnAssign(target=ast.Name()):
                pass
            case _:
                _unknown(node)
        return None

    def _rounds(self, node: ast.For | ast.While) -> Iterator[None]:
        if isinstance(node, ast.For):
            for item in loops.each(self.value(node.iter)):
                self.assign(node.target, item)
                yield
        else:
            while self.holds(node.test):
                yield

    def _matches(self, pattern: ast.pattern, value: Any, names: dict[str, Any]) -> bool:
        match pattern:
            case ast.MatchValue():
                return is_true(operators.compare("eq", value, self.value(pattern.value)))
            case ast.MatchSingleton(value=None):
                return value is None
            case ast.MatchOr():
                return any(self._matches(each, value, names) for each in pattern.patterns)
            case ast.MatchAs():
                names |= {pattern.name: value} if pattern.name else {}
                return pattern.pattern is None or self._matches(pattern.pattern, value, names)
            case ast.MatchSequence(parts) if is_sequence(value) or isinstance(value, Cells):
                if not any(isinstance(each, ast.MatchStar) for each in parts):
                    items = [*loops.each(value)]
                    tests = map(partial(self._matches, names=names), parts, items)
                    return len(items) == len(parts) and all(tests)
        _unknown(pattern)

    def _place(self, node: ast.expr) -> tuple[Callable[[], Any], Callable[[Any], None]]:
        """Return the functions that read and write a variable, an attribute or an item."""
        match node:
            case ast.Name():
                return partial(self._load, node.id), partial(self._store, node.id)
            case ast.Attribute():
                at = self.value(node.value), node.attr
                return partial(objects.attribute, call, *at), partial(objects.set_attribute, *at)
            case ast.Subscript():
                whole, key = container(self.value(node.value)), self.value(node.slice)
                return partial(whole.item, key), partial(whole.set_item, key)
        _unknown(node)

    def assign(self, target: ast.expr, value: object) -> None:
        """`target = value`."""
        if not isinstance(target, ast.Tuple | ast.List):
            self._place(target.value if isinstance(target, ast.Starred) else target)[1](value)
            return
        items, count = [*loops.stream(value)], len(target.elts)
        stars = [at for at, each in enumerate(target.elts) if isinstance(each, ast.Starred)]
        if count == len(items) == 1 and not stars and isinstance(items[0], loops.Spread):
            items = [operators.only_item(items[0])]
        items = [*map(loops.single, items)]
        if stars and len(items) >= count - 1:
            rest = slice(stars[0], stars[0] + len(items) - count + 1)
            items[rest] = [own(items[rest])]
        if len(items) != count:
            raise Refused
        for each, item in zip(target.elts, items, strict=True):
            self.assign(each, item)

    # ---- expressions

    def value(self, node: ast.expr) -> Any:
        """Return the value of an expression."""
        return self._at(node, self._expression)

    def holds(self, node: ast.expr) -> bool:
        """Branch on an expression."""
        return is_true(self.value(node))

    def _values(self, nodes: Sequence[ast.expr]) -> list[Any]:
        return [*map(loops.single, self._stream(nodes))]

    def _stream(self, nodes: Sequence[ast.expr]) -> Iterator[Any]:
        for node in nodes:
            if isinstance(node, ast.Starred):
                yield from loops.stream(self.value(node.value))
            else:
                yield self.value(node)

    def _expression(self, node: ast.expr) -> Any:
        match node:
            case ast.Constant():
                return node.value
            case ast.Name() | ast.Attribute() | ast.Subscript():
                return self._place(node)[0]()
            case ast.Call():
                return self._call(node)
            case ast.BinOp():
                sides = self.value(node.left), self.value(node.right)
                return operators.binary(_OPERATORS[type(node.op)], *sides)
            case ast.UnaryOp(op=ast.Not()):
                return plain_bool(t.not_(truth(self.value(node.operand))))
            case ast.UnaryOp():
                return operators.unary(_OPERATORS[type(node.op)], self.value(node.operand))
            case ast.BoolOp():
                for each in node.values[:-1]:
                    if is_true(value := self.value(each)) == isinstance(node.op, ast.Or):
                        return value
                return self.value(node.values[-1])
            case ast.Compare():
                left, result = self.value(node.left), True
                for op, each in zip(node.ops, node.comparators, strict=True):
                    if not is_true(result):
                        break
                    right = self.value(each)
                    left, result = right, _compared(op, left, right)
                return result
            case ast.IfExp():
                return self.value(node.body if self.holds(node.test) else node.orelse)
            case ast.NamedExpr():
                self.assign(node.target, value := self.value(node.value))
                return value
            case ast.Lambda():
                return self._define(node)
            case ast.Tuple() | ast.List():
                kind = list if isinstance(node, ast.List) else tuple
                return loops.listed(self._stream(node.elts), kind)
            case ast.Set():
                return set_of(self._values(node.elts))
            case ast.Dict() if all(node.keys):
                pairs = zip(filter(None, node.keys), node.values, strict=True)
                return dict_of([*map(self._values, pairs)])
            case ast.Slice():
                ends = [each and self.value(each) for each in (node.lower, node.upper, node.step)]
                if all(map(is_constant, ends)):
                    return slice(*ends)
            case ast.GeneratorExp():
                return loops.Lazy(self._comprehension(node.generators, node.elt))
            case ast.ListComp():
                return loops.listed(self._comprehension(node.generators, node.elt))
            case ast.SetComp():
                return set_of(map(loops.single, self._comprehension(node.generators, node.elt)))
            case ast.DictComp():
                pair = ast.copy_location(ast.Tuple([node.key, node.value], ast.Load()), node)
                return dict_of(map(loops.single, self._comprehension(node.generators, pair)))
            case ast.JoinedStr():
                return _message(self._values(node.values))
            case ast.FormattedValue():
                if node.format_spec and self.path.in_invariant:
                    _unknown(node)
                return _message(self._values([*filter(None, (node.value, node.format_spec))]))
        _unknown(node)

    def _comprehension(self, clauses: Sequence[ast.comprehension], item: ast.expr) -> Iterator[Any]:
        """As in Python, only the first iterable is computed at once."""
        targets = (node for each in clauses for node in ast.walk(each.target))
        names = {n.id for n in targets if isinstance(n, ast.Name) and type(n.ctx) is ast.Store}

        def one_round(scope: Scope, at: int, value: object) -> Iterator[Any]:
            if scope.path is not paths.current():  # a round for any key of a map
                earlier, scope = scope.variables, Scope(self.source, names, self)
                later = (node for each in clauses[at:] for node in ast.walk(each.target))
                changing = {node.id for node in later if isinstance(node, ast.Name)}
                scope.variables |= {n: v for n, v in earlier.items() if n not in changing}
                if changing & earlier.keys():
                    raise Unreadable("a variable that two loops of one comprehension assign")
            scope.assign(clauses[at].target, value)
            if not all(map(scope.holds, clauses[at].ifs)):
                return
            if at + 1 == len(clauses):
                yield scope.value(item)
            else:
                inner = loops.stream(scope.value(clauses[at + 1].iter))
                yield from loops.flat_map(partial(one_round, scope, at + 1), inner)

        first = loops.stream(self.value(clauses[0].iter))
        return loops.flat_map(partial(one_round, Scope(self.source, names, self), 0), first)


def _compared(op: ast.cmpop, left: object, right: object) -> Any:
    if isinstance(op, ast.Is | ast.IsNot):
        return operators.is_same(left, right) == isinstance(op, ast.Is)
    if isinstance(op, ast.In | ast.NotIn):
        test = operators.contains(right, left)
        return plain_bool(test if isinstance(op, ast.In) else t.not_(test))
    return operators.compare(_OPERATORS[type(op)], left, right)
