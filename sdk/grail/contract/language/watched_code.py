"""Watches the code that runs while an app is traced, for questions that get a wrong answer.

`grail.contract.syntax` reads the functions that an app names. But any code may run: a method of a
`NamedTuple`, a lambda in a dict, a library. There `flag is True` or `isinstance(n, int)` asks about
the compiler's placeholder, and not about the value. Such code may ask the same about constants, so
it is judged by the operands that it has when it runs.
"""

from __future__ import annotations

import ast
import linecache
import operator
import sys
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import date
from functools import lru_cache
from random import Random, SystemRandom, random
from types import CodeType, FrameType, FunctionType, MappingProxyType, MethodType, ModuleType
from typing import Any, NamedTuple

from grail.contract import source, syntax
from grail.contract.held import (
    Held,
    Layout,
    actions_of,
    attributes_of,
    is_invariant,
    maps_of,
    parameters,
    questions_of,
)
from grail.contract.language.text_length import length
from grail.contract.signed.parameter import MessageType
from grail.contract.values import Condition, Id, Number, Text
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import FieldRef
from grail.zk import location

_ASKING = frozenset({"type", "hasattr", "__class__", "is_", "is_not"})
"""Names in an app's own functions that the syntax check cannot judge."""

_SHOWING = frozenset({"logging", "warnings", "_pytest", "IPython", "ipykernel", "rich", "tqdm"})
"""Packages that only show things. What they ask, also through other code, changes no rule."""

_PLAIN: dict[type, object] = {Number: 1, Condition: True, Text: ""}
"""For each kind of placeholder, a value of the kind that it stands for."""

_SIMPLE = (
    *(ast.Name, ast.Attribute, ast.Subscript, ast.Constant, ast.expr_context),
    *(ast.Tuple, ast.List, ast.Set, ast.BinOp, ast.BitOr),  # the last two for `int | float`
)
_UNKNOWN, _ANY_PLACEHOLDER = object(), object()

_BY_VALUE = "compare with `==`, or test a condition as it is: `not flag`"
_NO_TYPES = "leave the test out: the app's annotations have fixed the type"

Fault = tuple[str, str]


class Scope(NamedTuple):
    """A running function. If it has just called a watched function: that code, and its result."""

    frame: FrameType
    called: CodeType | None = None
    result: object = None


def check(layout: Layout, run: Callable[[], object]) -> None:
    """Raise `InvalidInput` if code in `run` asks what a placeholder is, or reads a clock or chance.

    `run` traces all methods, and has succeeded before. It is skipped if no unread code can run.
    """
    if _is_all_read(layout):
        return
    found: list[InvalidInput] = []
    files: dict[str, dict[int, list[ast.AST]]] = {}
    showing: list[FrameType] = []

    def judge(scope: Scope) -> None:
        file, line = scope.frame.f_code.co_filename, scope.frame.f_lineno
        for node in files.get(file, {}).get(line, ()):
            if fault := _fault(node, scope):
                at = location.place(file, line)
                found.append(InvalidInput(f"{at}: {fault[0]}", hint=fault[1]))

    def step(frame: FrameType, event: str, result: object) -> Any:
        if showing:
            if event == "return":
                showing.clear()
            return step
        # Also when a generator yields, since its item is assigned after the line has begun.
        judge(Scope(frame))
        if event == "return" and frame.f_back is not None and frame.f_back.f_trace is step:
            judge(Scope(frame.f_back, frame.f_code, result))
        return step

    def enter(frame: FrameType, _event: str, _argument: object) -> Any:
        module = frame.f_globals.get("__name__") or ""
        file = frame.f_code.co_filename
        if found or showing:
            return None
        if module.partition(".")[0] in _SHOWING:
            showing.append(frame)
        elif source.is_foreign(module, file):
            return None
        elif file not in files:
            files[file] = _questions("".join(linecache.getlines(file, frame.f_globals)))
        return step

    before = sys.gettrace()
    sys.settrace(enter)
    try:
        with suppress(InvalidInput):  # to evaluate an operand again may have disturbed this run
            run()
    finally:
        sys.settrace(before)
    if found:
        raise found[0]


def _is_all_read(layout: Layout) -> bool:
    """Return whether the app can reach only data, the SDK, and functions that `syntax` has read."""
    read = {function for _, function in source.functions(layout.app)}
    waiting: list[object] = []
    for function in read:
        if any(_ASKING.intersection(code.co_names) for code in source.codes(function.__code__)):
            return False
        if source.imports(function) or _gets_by_name(function):
            return False
        waiting += [*source.used_by(function), function.__defaults__, function.__kwdefaults__]
    waiting += [*layout.classes, *(each.record for each in maps_of(layout.app).values())]
    for method in (actions_of(layout.app) | questions_of(layout.app)).values():
        hints = dict(parameters(method, layout.app)).values()
        waiting += [hint.record for hint in hints if isinstance(hint, MessageType)]
    seen: dict[int, object] = {}
    while waiting:
        each = waiting.pop()
        if id(each) in seen:
            continue
        seen[id(each)] = each
        if isinstance(each, staticmethod | classmethod | MethodType):
            waiting += [each.__func__, getattr(each, "__self__", None)]
        elif isinstance(each, property):
            waiting += [each.fget, each.fset]
        elif isinstance(each, FunctionType):
            is_ours = source.is_foreign(each.__module__ or "", each.__code__.co_filename)
            if each not in read and not is_ours and not is_invariant(each):
                return False
            if source.library_of(each) in syntax.CHANGING:
                return False
        elif isinstance(each, type) and issubclass(each, Held | tuple):
            attributes = attributes_of(each).items()  # type: ignore[arg-type]
            waiting += [value for name, value in attributes if _may_run(name, value)]
        elif isinstance(each, list | tuple | set | frozenset | dict):
            waiting += [type(each), *each, *(each.values() if isinstance(each, dict) else ())]
        elif not _is_known(each):
            return False
    return True


def _gets_by_name(function: FunctionType) -> bool:
    """Return whether a function uses `getattr` other than as `getattr(self, name)`."""
    if not any("getattr" in code.co_names for code in source.codes(function.__code__)):
        return False
    if (tree := source.tree_of(function)) is None:
        return True
    uses = 0
    for node in ast.walk(tree):
        match node:
            case ast.Name(id="getattr") | ast.Attribute(attr="getattr"):
                uses += 1
            case ast.Call(func=ast.Name(id="getattr"), args=[ast.Name(id="self"), _]):
                uses -= 1
    return uses > 0


def _may_run(name: str, value: object) -> bool:
    """Return whether an app may use an attribute of a class. Python itself adds many others."""
    return name[:2] != "__" or (isinstance(value, FunctionType) and name != "__new__")


def _is_known(value: object) -> bool:
    """Return whether a value is plain data, or a class or object of Python or of the SDK."""
    if isinstance(value, ModuleType):  # as in `package.module.function`, which nobody has read
        return source.is_foreign(value.__name__, "")
    if isinstance(value, MappingProxyType | deque):
        return False
    module = (value if isinstance(value, type) else type(value)).__module__.partition(".")[0]
    if callable(value) and source.library_of(value) in {*syntax.CHANGING, "_operator"}:
        return False
    return module in {"builtins", "grail", "typing", "collections", "_collections", "_abc"}


@lru_cache(maxsize=32)
def _questions(text: str) -> dict[int, list[ast.AST]]:
    """Return by line the nodes of a file that may ask what a value is, other than in a message."""
    try:
        tree = ast.parse(text)
    except SyntaxError:
        return {}
    skipped = {part for node in ast.walk(tree) for part in syntax.message_in(node)}
    found: dict[int, list[ast.AST]] = {}
    for node in ast.walk(tree):
        if node in skipped:
            continue
        if isinstance(node, ast.Compare):  # `type(x) is tuple` is right for every number
            skipped.update(side for side in (node.left, *node.comparators) if _type_of(side))
        if isinstance(node, ast.Compare | ast.Call | ast.Match) or _type_of(node):
            found.setdefault(getattr(node, "lineno", 0), []).append(node)
    return found


def _type_of(node: ast.AST) -> ast.expr | None:
    """Return x for `type(x)` and `x.__class__`."""
    match node:
        case ast.Call(func=ast.Name(id="type"), args=[of]):
            return of
        case ast.Attribute(value=of, attr="__class__"):
            return of
    return None


def _fault(node: ast.AST, scope: Scope) -> Fault | None:
    """Return what is wrong with a node that is about to run, and what to write instead."""
    if (of := _type_of(node)) is not None:
        return _wrong_type(node) if _plain(of, scope) else None
    match node:
        case ast.Compare(left=left, ops=ops, comparators=others):
            for a, op, b in zip((left, *others), ops, others, strict=False):
                if _compares_types(a, b, scope) or _compares_types(b, a, scope):
                    return _wrong_type(node)
                if isinstance(op, ast.Is | ast.IsNot) and _is_identity(a, b, scope):
                    return _wrong_identity(node)
        case ast.Call():
            return _wrong_call(node, scope)
        case ast.Match(subject=subject, cases=cases):
            value = _matched(subject, scope)
            faults = (each for case in cases for each in _wrong_cases(case.pattern, value, scope))
            return next(faults, None)
    return None


def _matched(subject: ast.expr, scope: Scope) -> object:
    """Return the subject of a `match`, as far as it is known."""
    if isinstance(subject, ast.Tuple):
        return tuple(_matched(each, scope) for each in subject.elts)
    value = _value(subject, scope)
    return _ANY_PLACEHOLDER if value is _UNKNOWN and _plain(subject, scope) else value


def _wrong_cases(pattern: ast.pattern, value: object, scope: Scope) -> Iterator[Fault]:
    """Yield the parts of a pattern that ask what a placeholder in this value is."""
    inner: list[tuple[ast.pattern, object]] = []
    unknown = value is _ANY_PLACEHOLDER
    match pattern:
        case ast.MatchSingleton(value=True | False) if _stands_for(value):
            yield _wrong_identity(pattern)
        case ast.MatchClass(cls, patterns, names, named):
            kind = _value(cls, scope)
            if _is_any(_stands_for(value), kind):
                yield _wrong_type(pattern)
            elif unknown:
                inner = [(each, value) for each in (*patterns, *named)]
            elif _is_any([value], kind):
                by_place = zip(patterns, getattr(kind, "__match_args__", ()), strict=False)
                parts = (*by_place, *zip(named, names, strict=True))
                inner = [(each, getattr(value, name, None)) for each, name in parts]
        case ast.MatchSequence(patterns) if unknown:
            inner = [(each, value) for each in patterns]
        case ast.MatchSequence(patterns) if isinstance(value, tuple | list):
            stars = (i for i, each in enumerate(patterns) if isinstance(each, ast.MatchStar))
            star = next(stars, len(patterns))
            inner = [*zip(patterns[:star], value, strict=False)]
            inner += zip(patterns[:star:-1], value[::-1], strict=False)
        case ast.MatchOr(patterns):
            inner = [(each, value) for each in patterns]
        case ast.MatchAs(pattern=ast.pattern() as only):
            inner = [(only, value)]
    for each, part in inner:
        yield from _wrong_cases(each, part, scope)


def _wrong_call(node: ast.Call, scope: Scope) -> Fault | None:
    called = _value(node.func, scope)
    if _changes(called) or called is SystemRandom:
        text = f"{ast.unparse(node.func)}() would return the same for ever: {syntax.FROZEN}"
        return text, "take the value as a parameter"
    match node.args:
        case [ast.Call(func=ast.Name("str" | "repr" | "format"), args=[of, *_])]:
            if (called is len or called is length) and isinstance(
                _value(of, scope), Number | Condition | Id
            ):
                return _wrong_type(node)[0], "compare numbers, not their digits: n >= 1_000"
    if len(node.args) < 2:
        return None
    first, second = node.args[:2]
    if called is operator.is_ or called is operator.is_not:
        return _wrong_identity(node) if _is_identity(first, second, scope) else None
    if called is isinstance:
        kinds = _value(second, scope)
        is_wrong = _is_any(_plain(first, scope), kinds)
        return (
            _wrong_type(node) if is_wrong and not _is_any([_value(first, scope)], kinds) else None
        )
    if (called is hasattr or called is getattr) and isinstance(name := _value(second, scope), str):
        has = any(hasattr(each, name) for each in _plain(first, scope))
        return _wrong_type(node) if has and not hasattr(_value(first, scope), name) else None
    return None


def _changes(called: object) -> bool:
    """Return whether a function reads a clock or chance. A generator with its own seed does not."""
    owner, name = getattr(called, "__self__", None), getattr(called, "__name__", "")
    if isinstance(owner, Random):
        return owner is random.__self__ or isinstance(owner, SystemRandom)  # type: ignore[attr-defined]
    if isinstance(owner, type) and issubclass(owner, date):
        return name in {"now", "utcnow", "today"}
    library = source.library_of(called) if callable(called) else ""
    return library == "secrets" or (library, name.removesuffix("_ns")) in {
        *(("time", "time"), ("uuid", "uuid1"), ("uuid", "uuid4"), ("posix", "urandom"))
    }


def _wrong_type(node: ast.AST) -> Fault:
    return f"`{ast.unparse(node):.60}` sees the compiler's placeholder, not the value", _NO_TYPES


def _wrong_identity(node: ast.AST) -> Fault:
    return f"`{ast.unparse(node):.60}` compares identity, not the value", _BY_VALUE


def _is_identity(a: ast.expr, b: ast.expr, scope: Scope) -> bool:
    """Return whether `a is b` compares a placeholder with what could be its value."""
    x, y = _value(a, scope), _value(b, scope)
    if isinstance(x, Id) and isinstance(y, Id):  # two fields never hold the same token
        return x is not y and not all(isinstance(each.ref, FieldRef) for each in (x, y))
    return any(
        _plain(one, scope) and (_plain(other, scope) or isinstance(_value(other, scope), int | str))
        for one, other in ((a, b), (b, a))
    )


def _compares_types(a: ast.expr, b: ast.expr, scope: Scope) -> bool:
    """Return whether a is a placeholder's type, and b may be the type of its value."""
    of = _type_of(a)
    plain = [] if of is None else _plain(of, scope)
    kinds = _value(b, scope) if plain else ()
    return kinds is _UNKNOWN or _is_any(plain, kinds)


def _is_any(values: list[object], kinds: Any) -> bool:
    with suppress(TypeError):
        kinds = tuple(kinds) if isinstance(kinds, list | set | frozenset | dict) else kinds
        return any(isinstance(each, kinds) for each in values)
    return False


def _plain(node: ast.expr, scope: Scope) -> list[object]:
    """Return a value of each kind for which an expression may be a placeholder."""
    value = _value(node, scope)
    if value is not _UNKNOWN:
        return _stands_for(value)
    if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not):
        return []
    if isinstance(node, ast.Call):
        called = _value(node.func, scope)
        if called is bool or called is len or _watched_code(called):  # judged when it returns
            return []
        if called is length and not any(isinstance(part, Text) for part in _parts(node, scope)):
            return []
    has_one = any(_has_placeholder(part) for part in _parts(node, scope))
    return [*_PLAIN.values()] if has_one else []


def _stands_for(value: object) -> list[object]:
    is_any = value is _ANY_PLACEHOLDER
    return [plain for kind, plain in _PLAIN.items() if is_any or isinstance(value, kind)]


def _watched_code(called: object) -> CodeType | None:
    """Return the code of a function or a method, unless it belongs to the SDK or to Python."""
    function = called.__func__ if isinstance(called, MethodType) else called
    if not isinstance(function, FunctionType):
        return None
    code, module = function.__code__, function.__globals__.get("__name__") or ""
    return None if source.is_foreign(module, code.co_filename) else code


def _parts(node: ast.AST, scope: Scope) -> Iterator[object]:
    """Yield the values of the largest parts of an expression that can be evaluated."""
    for child in ast.iter_child_nodes(node):
        value = _value(child, scope) if isinstance(child, ast.expr) else _UNKNOWN
        yield from _parts(child, scope) if value is _UNKNOWN else [value]


def _has_placeholder(value: object) -> bool:
    if isinstance(value, MethodType):
        return _has_placeholder(value.__self__)
    if isinstance(value, tuple | list):
        return any(isinstance(each, Number | Condition | Id) for each in value)
    return isinstance(value, Number | Condition | Id | Held)


def _value(node: ast.expr, scope: Scope) -> object:
    """Return the value of names, attributes and items. No call runs: it might have an effect."""
    if isinstance(node, ast.Call) and scope.called is not None:
        is_it = _watched_code(_value(node.func, scope)) is scope.called
        return scope.result if is_it else _UNKNOWN
    if code := _compiled(node):
        with suppress(Exception):  # such as a name that the line has yet to assign
            return eval(code, scope.frame.f_globals, dict(scope.frame.f_locals))  # noqa: S307 -- the app's own
    return _UNKNOWN


@lru_cache(maxsize=1024)
def _compiled(node: ast.expr) -> CodeType | None:
    is_simple = all(isinstance(part, _SIMPLE) for part in ast.walk(node))
    return compile(ast.Expression(node), "<operand>", "eval") if is_simple else None
